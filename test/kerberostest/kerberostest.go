// Package kerberostest writes keytabs and issues Kerberos tickets, so that tests need no KDC. The tests in the module interop use
// a real KDC.
package kerberostest

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Realm is the default realm of a Service.
const Realm = "EXAMPLE.COM"

// Key describes a long-term key of a principal in Realm.
type Key struct {
	Name     string // the principal without its realm
	Password string // from which the key is derived
	Version  uint8
	Type     int32 // the encryption type
}

// Service is a service principal, with its files in a temporary directory.
type Service struct {
	Key        Key    // with which NewTicket encrypts
	Keytab     string // path of the keytab
	ConfigFile string // path of krb5.conf, which names no KDC

	t testing.TB
}

// NewService writes the files for the principal kafka/host. settings are further lines for the section libdefaults of krb5.conf.
func NewService(t testing.TB, host string, settings ...string) *Service {
	dir := t.TempDir()
	s := &Service{
		Key:    Key{Name: "kafka/" + host, Password: "first", Version: 1, Type: etypeID.AES256_CTS_HMAC_SHA1_96},
		Keytab: filepath.Join(dir, "kafka.keytab"), ConfigFile: filepath.Join(dir, "krb5.conf"), t: t,
	}
	text := "[libdefaults]\ndefault_realm = " + Realm + "\ndns_lookup_kdc = false\n" + strings.Join(settings, "\n")
	s.check(os.WriteFile(s.ConfigFile, []byte(text), 0o600))
	s.WriteKeytab(s.Key)
	return s
}

func (s *Service) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// JAAS returns the service's value of sasl.jaas.config.
func (s *Service) JAAS() string {
	return `com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab="` +
		filepath.ToSlash(s.Keytab) + `" principal="` + s.Key.Name + "@" + Realm + `";`
}

// WriteKeytab replaces the contents of the keytab.
func (s *Service) WriteKeytab(keys ...Key) {
	data, err := s.deriveKeys(keys...).Marshal()
	s.check(err)
	s.check(os.WriteFile(s.Keytab, data, 0o600))
}

func (s *Service) deriveKeys(keys ...Key) *keytab.Keytab {
	derived := keytab.New()
	for _, key := range keys {
		s.check(derived.AddEntry(key.Name, Realm, key.Password, time.Now(), key.Version, key.Type))
	}
	return derived
}

// Ticket is a ticket before its encryption. A test can change it.
type Ticket struct {
	messages.EncTicketPart
	ServiceKey Key
}

// NewTicket returns a ticket that is valid for an hour. client has the form name@REALM. All tickets have the same session key.
func (s *Service) NewTicket(client string) Ticket {
	name, realm := types.ParseSPNString(client)
	now := time.Now().UTC()
	return Ticket{ServiceKey: s.Key, EncTicketPart: messages.EncTicketPart{
		Flags: types.NewKrbFlags(), CName: name, CRealm: realm, AuthTime: now, StartTime: now, EndTime: now.Add(time.Hour),
		Key: types.EncryptionKey{KeyType: etypeID.AES256_CTS_HMAC_SHA1_96, KeyValue: bytes.Repeat([]byte("k"), 32)},
	}}
}

// Encrypt returns a ticket as a KDC would issue it.
func (s *Service) Encrypt(ticket Ticket) messages.Ticket {
	plain, err := asn1.Marshal(ticket.EncTicketPart)
	s.check(err)
	encrypted, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(plain, asnAppTag.EncTicketPart),
		s.deriveKeys(ticket.ServiceKey).Entries[0].Key, keyusage.KDC_REP_TICKET, int(ticket.ServiceKey.Version))
	s.check(err)
	name, _ := types.ParseSPNString(ticket.ServiceKey.Name)
	return messages.Ticket{TktVNO: iana.PVNO, Realm: Realm, SName: name, EncPart: encrypted}
}

// WriteTicketCache writes a file with one ticket, as kinit and kvno would, and returns the file's path. The format is version 4 of
// MIT's credential cache.
func (s *Service) WriteTicketCache(ticket Ticket) string {
	encrypted := s.Encrypt(ticket)
	encoded, err := encrypted.Marshal()
	s.check(err)
	file := []byte{5, 4, 0, 0} // the version, and an empty header
	addNumbers := func(numbers ...int64) {
		for _, n := range numbers {
			file = binary.BigEndian.AppendUint32(file, uint32(n))
		}
	}
	addBytes := func(data []byte) {
		addNumbers(int64(len(data)))
		file = append(file, data...)
	}
	addPrincipal := func(name types.PrincipalName, realm string) {
		addNumbers(int64(name.NameType), int64(len(name.NameString)))
		for _, part := range append([]string{realm}, name.NameString...) {
			addBytes([]byte(part))
		}
	}
	addPrincipal(ticket.CName, ticket.CRealm) // the owner of the cache
	addPrincipal(ticket.CName, ticket.CRealm)
	addPrincipal(encrypted.SName, encrypted.Realm)
	file = binary.BigEndian.AppendUint16(file, uint16(ticket.Key.KeyType))
	addBytes(ticket.Key.KeyValue)
	addNumbers(ticket.AuthTime.Unix(), ticket.StartTime.Unix(), ticket.EndTime.Unix(), 0) // not renewable
	file = append(file, 0)                                                                // not a user-to-user ticket
	addNumbers(0, 0, 0)                                                                   // no flags, addresses or authorization data
	addBytes(encoded)
	addBytes(nil) // no second ticket
	path := filepath.Join(s.t.TempDir(), "krb5cc")
	s.check(os.WriteFile(path, file, 0o600))
	return path
}
