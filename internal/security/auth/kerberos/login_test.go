package kerberos

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/travisjeffery/jocko/test/kerberostest"
)

const alice = "alice@" + kerberostest.Realm

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func expectError(t testing.TB, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want one with %q", err, want)
	}
}

// broker is an Acceptor, together with the service that issues its tickets.
type broker struct {
	*kerberostest.Service
	*Acceptor
	log bytes.Buffer
}

func newBroker(t testing.TB, settings ...string) *broker {
	b := &broker{Service: kerberostest.NewService(t, "broker.example.com", settings...)}
	b.Acceptor = must(NewAcceptor(AcceptorOptions{
		Principal: b.Key.Name, Keytab: "FILE:" + b.Keytab, ConfigFile: b.ConfigFile,
		Replays: new(ReplayCache), Now: time.Now, Logger: slog.New(slog.NewTextHandler(&b.log, nil)),
	}))
	return b
}

// attempt is a client's login before it is encoded. A test can change it.
type attempt struct {
	ticket        kerberostest.Ticket
	authenticator types.Authenticator
	// changeRequest and changeSelection alter the AP-REQ and the client's last message.
	changeRequest   func(*messages.APReq)
	changeSelection func([]byte) []byte
}

func (b *broker) newAttempt() *attempt {
	a := &attempt{ticket: b.NewTicket(alice), changeRequest: func(*messages.APReq) {}, changeSelection: slices.Clone[[]byte]}
	a.authenticator = must(types.NewAuthenticator(a.ticket.CRealm, a.ticket.CName))
	a.authenticator.Cksum = encodeContextFlags(gssapi.ContextFlagInteg)
	return a
}

func (b *broker) encode(a *attempt) []byte {
	request := must(messages.NewAPReq(b.Encrypt(a.ticket), a.ticket.Key, a.authenticator))
	a.changeRequest(&request)
	return encodeContextToken(apReqPrefix, must(request.Marshal()))
}

// login runs an attempt without mutual authentication, and returns the broker's error.
func (b *broker) login(a *attempt) error {
	server := b.NewLogin()
	offer, _, err := server.Next(b.encode(a))
	if err != nil {
		return err
	}
	client := ClientLogin{securityContext{key: a.ticket.Key}}
	if a.authenticator.SubKey.KeyType != 0 {
		client.context.key = a.authenticator.SubKey
	}
	_, isComplete, err := server.Next(a.changeSelection(must(client.Finish(offer))))
	if err == nil && (!isComplete || server.Client().String() != alice) {
		return errors.New("the login did not complete as alice")
	}
	return err
}

// sealSelection returns a client's last message in encrypted form (RFC 4121, section 4.2.4).
func sealSelection(key types.EncryptionKey) []byte {
	header := append([]byte{0x05, 0x04, sealedFlag, 0xff}, make([]byte, 12)...)
	return append(header, must(crypto.GetEncryptedData(append([]byte(noSecurityLayerBytes), header...), key, sentByInitiator.keyUsage, 0)).Cipher...)
}

func TestAcceptsEveryStrongEncryptionType(t *testing.T) {
	for id, keyBytes := range map[int32]int{
		etypeID.AES128_CTS_HMAC_SHA1_96: 16, etypeID.AES256_CTS_HMAC_SHA1_96: 32,
		etypeID.AES128_CTS_HMAC_SHA256_128: 16, etypeID.AES256_CTS_HMAC_SHA384_192: 32,
	} {
		b := newBroker(t)
		b.Key.Type = id
		b.WriteKeytab(b.Key)
		ticket := b.NewTicket(alice)
		ticket.Key = types.EncryptionKey{KeyType: id, KeyValue: ticket.Key.KeyValue[:keyBytes]}
		initiator := must(NewInitiator(InitiatorOptions{UseTicketCache: true, TicketCache: b.WriteTicketCache(ticket), ServiceName: "kafka", ConfigFile: b.ConfigFile}))
		client, token, err := initiator.Begin(t.Context(), "broker.example.com")
		if err != nil {
			t.Fatal(err)
		}
		server := b.NewLogin()
		offer, _, err := server.Next(token)
		if err != nil {
			t.Fatalf("type %d: %v", id, err)
		}
		if _, isComplete, err := server.Next(must(client.Finish(offer))); !isComplete || server.Client().String() != alice {
			t.Errorf("type %d: the login as %v failed: %v", id, server.Client(), err)
		}
		offer[len(offer)-1] ^= 1
		_, err = client.Finish(offer)
		expectError(t, err, "the broker did not prove its Kerberos identity")
	}
}

func TestChecksEachPartOfALogin(t *testing.T) {
	rc4Key := types.EncryptionKey{KeyType: etypeID.RC4_HMAC, KeyValue: make([]byte, 16)}
	setFlag := func(flag int) func(*attempt) { return func(a *attempt) { types.SetFlag(&a.ticket.Flags, flag) } }
	shift := func(t *time.Time, minutes time.Duration) { *t = time.Now().UTC().Add(minutes * time.Minute) }
	for name, c := range map[string]struct {
		change func(*attempt)
		want   string // "" if the login succeeds
	}{
		"unchanged":               {func(*attempt) {}, ""},
		"service in upper case":   {func(a *attempt) { a.changeRequest = func(r *messages.APReq) { r.Ticket.SName.NameString[0] = "KAFKA" } }, ""},
		"alias with the same key": {func(a *attempt) { a.changeRequest = func(r *messages.APReq) { r.Ticket.SName.NameString[1] = "alias" } }, ""},
		"wrong key version":       {func(a *attempt) { a.ticket.ServiceKey.Version = 7 }, ""},
		"expired within skew":     {func(a *attempt) { shift(&a.ticket.EndTime, -4) }, ""},
		"clock within skew":       {func(a *attempt) { shift(&a.authenticator.CTime, 4) }, ""},
		"rotated as by Windows": {func(a *attempt) {
			a.changeSelection = func(m []byte) []byte {
				m[7] = 12
				return slices.Concat(m[:16], m[len(m)-12:], m[16:len(m)-12])
			}
		}, ""},
		"encrypted selection": {func(a *attempt) {
			a.changeSelection = func([]byte) []byte { return sealSelection(a.ticket.Key) }
		}, ""},

		"expired":                {func(a *attempt) { shift(&a.ticket.EndTime, -6) }, "the ticket expired at"},
		"not yet valid":          {func(a *attempt) { shift(&a.ticket.StartTime, 6) }, "the ticket is not valid until"},
		"postdated":              {setFlag(flags.Invalid), "postdated"},
		"anonymous":              {setFlag(anonymousFlag), "anonymous"},
		"clock ahead":            {func(a *attempt) { shift(&a.authenticator.CTime, 6) }, "ahead of the broker's"},
		"clock behind":           {func(a *attempt) { shift(&a.authenticator.CTime, -6) }, "behind the broker's"},
		"clock centuries behind": {func(a *attempt) { a.authenticator.CTime = time.Date(1601, 1, 1, 0, 0, 0, 0, time.UTC) }, "behind the broker's"},
		"other service":          {func(a *attempt) { a.ticket.ServiceKey.Name = "HTTP/broker.example.com" }, `for the service "HTTP/broker.example.com@`},
		"other issuer": {func(a *attempt) {
			a.ticket.ServiceKey.Password = "guess"
			a.changeRequest = func(r *messages.APReq) { r.Ticket.Realm = "EVIL" }
		}, `@EVIL", and this listener`},
		"through a foreign realm": {func(a *attempt) { a.ticket.Transited.Contents = []byte("EVIL") }, `through the realm "EVIL"`},
		"forged":                  {func(a *attempt) { a.ticket.ServiceKey.Password = "guess" }, "no key in the keytab decrypts"},
		"missing key type":        {func(a *attempt) { a.ticket.ServiceKey.Type = etypeID.AES128_CTS_HMAC_SHA1_96 }, "no key of that type"},
		"weak ticket":             {func(a *attempt) { a.ticket.ServiceKey.Type = etypeID.RC4_HMAC }, "rc4-hmac is weak"},
		"weak session key":        {func(a *attempt) { a.ticket.Key = rc4Key }, "session key is unusable"},
		"weak subkey":             {func(a *attempt) { a.authenticator.SubKey = rc4Key }, "subkey is unusable"},
		"claims a realm":          {func(a *attempt) { a.authenticator.CRealm = "ADMIN" }, `claims to be "alice@ADMIN"`},
		"claims a name":           {func(a *attempt) { a.authenticator.CName = types.NewPrincipalName(1, "admin") }, `claims to be "admin@`},
		"not for GSSAPI":          {func(a *attempt) { a.authenticator.Cksum = types.Checksum{} }, "no GSSAPI checksum"},
		"stolen ticket": {func(a *attempt) {
			a.changeRequest = func(r *messages.APReq) { r.EncryptedAuthenticator.Cipher[0] ^= 1 }
		}, "not encrypted with the ticket's session key"},
		// The library accepts the decrypted part of a ticket as a field of the message.
		"ticket in the clear": {func(a *attempt) {
			a.ticket.ServiceKey.Password = "guess"
			a.changeRequest = func(r *messages.APReq) { r.Ticket.DecryptedEncPart = a.ticket.EncTicketPart }
		}, "no key in the keytab decrypts"},
		"library panics": {func(a *attempt) {
			a.changeRequest = func(r *messages.APReq) { r.Ticket.EncPart.Cipher = []byte{1} }
		}, "the Kerberos token is malformed"},
		"unsigned selection": {func(a *attempt) {
			a.changeSelection = func(m []byte) []byte { return append(m[:len(m)-1], ^m[len(m)-1]) }
		}, "invalid signature"},
		"security layer": {func(a *attempt) {
			a.changeSelection = func([]byte) []byte {
				return must(must(gssapi.NewInitiatorWrapToken([]byte{4, 0, 0, 0}, a.ticket.Key)).Marshal())
			}
		}, "use SASL_SSL"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t)
			a := b.newAttempt()
			c.change(a)
			err := b.login(a)
			if c.want != "" {
				expectError(t, err, c.want)
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}

func TestMutualAuthentication(t *testing.T) {
	b := newBroker(t)
	a := b.newAttempt()
	a.authenticator.Cksum = encodeContextFlags(gssapi.ContextFlagMutual)
	server := b.NewLogin()
	token, _, err := server.Next(b.encode(a))
	message, isReply := decodeContextToken(apRepPrefix, token)
	var reply messages.APRep
	if !isReply || reply.Unmarshal(message) != nil {
		t.Fatalf("the broker sent no AP-REP: %v", err)
	}
	var part messages.EncAPRepPart
	err = part.Unmarshal(must(crypto.DecryptEncPart(reply.EncPart, a.ticket.Key, keyusage.AP_REP_ENCPART)))
	if err != nil || part.CTime.Unix() != a.authenticator.CTime.Unix() || part.Cusec != a.authenticator.Cusec {
		t.Errorf("the AP-REP has %+v instead of the authenticator's time: %v", part, err)
	}
	offer, _, _ := server.Next(nil)
	client := ClientLogin{securityContext{key: a.ticket.Key}}
	selection := must(client.Finish(offer))
	if _, isComplete, err := server.Next(selection); !isComplete {
		t.Error(err)
	}
	_, _, err = server.Next(selection)
	expectError(t, err, "the login has ended")
}

func TestReplayIsRejectedUntilTheClockSkewRejectsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		a := b.newAttempt()
		a.authenticator.CTime = a.authenticator.CTime.Add(5 * time.Minute) // it stays acceptable for ten minutes
		recorded := b.encode(a)
		if _, _, err := b.NewLogin().Next(recorded); err != nil {
			t.Fatal(err)
		}
		for minute := range 30 {
			_, _, err := b.NewLogin().Next(recorded)
			if minute <= 10 {
				expectError(t, err, "replay")
			} else {
				expectError(t, err, "clock skew")
			}
			// Two logins in the same microsecond are not replays of each other.
			honest := b.newAttempt()
			for range 2 {
				if err := b.login(honest); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Minute)
		}
		if groups := len(b.options.Replays.byExpiry); groups > 7 {
			t.Errorf("the cache still has the logins of %d minutes", groups)
		}
	})
}

func TestRenewedKeytabNeedsNoRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		go b.Run(t.Context())
		oldKey := b.Key
		loginWithOldKey := func() error {
			a := b.newAttempt()
			a.ticket.ServiceKey = oldKey
			return b.login(a)
		}
		b.Key.Password, b.Key.Version = "second", 2
		expectError(t, b.login(b.newAttempt()), "key version 2, but the keytab has only the versions [1]")

		b.WriteKeytab(oldKey, b.Key)
		if err := errors.Join(b.login(b.newAttempt()), loginWithOldKey()); err != nil {
			t.Errorf("with both keys: %v", err)
		}
		b.WriteKeytab(b.Key)
		expectError(t, loginWithOldKey(), "key version 1, but the keytab has only the versions [2]")

		if err := os.Truncate(b.Keytab, 30); err != nil {
			t.Fatal(err)
		}
		if err := b.login(b.newAttempt()); err != nil {
			t.Errorf("with a truncated keytab: %v", err)
		}
		expectError(t, b.KeytabError(), "is not a keytab, or is empty or truncated")
		b.WriteKeytab(b.Key)
		time.Sleep(keytabCheckInterval + time.Second)
		if err := b.KeytabError(); err != nil {
			t.Errorf("after the repair: %v", err)
		}
		if log := b.log.String(); strings.Count(log, "keytab is unusable") != 1 || !strings.Contains(log, `key_versions="[2 1]"`) {
			t.Errorf("unexpected log:\n%s", log)
		}
	})
}

func TestConfigSelectsEncryptionTypesAndClockSkew(t *testing.T) {
	weak := newBroker(t, "allow_weak_crypto = true")
	weak.Key.Type = etypeID.RC4_HMAC
	weak.WriteKeytab(weak.Key)
	if err := weak.login(weak.newAttempt()); err != nil {
		t.Errorf("with allow_weak_crypto: %v", err)
	}

	strict := newBroker(t, "permitted_enctypes = DEFAULT -aes128-cts", "clockskew = 30")
	a := strict.newAttempt()
	a.ticket.ServiceKey.Type = etypeID.AES128_CTS_HMAC_SHA1_96
	expectError(t, strict.login(a), "aes128-cts-hmac-sha1-96 is not among the permitted_enctypes")
	a = strict.newAttempt()
	a.authenticator.CTime = a.authenticator.CTime.Add(time.Minute)
	expectError(t, strict.login(a), "the clock skew exceeds 30s")
}

// newFuzzBroker returns a broker whose tickets never expire, because each process of a fuzz test receives the seeds of the first.
func newFuzzBroker(f *testing.F) (*broker, *attempt) {
	b := newBroker(f, "clockskew = 999999999")
	return b, b.newAttempt()
}

// FuzzLogin is an attacker who has recorded the start of alice's logins, and messages of other sessions, but has no session key.
func FuzzLogin(f *testing.F) {
	b, a := newFuzzBroker(f)
	otherKey := types.EncryptionKey{KeyType: a.ticket.Key.KeyType, KeyValue: make([]byte, 32)}
	otherSelection := must(securityContext{key: otherKey}.signNoSecurityLayer(sentByInitiator))
	reflectedOffer := must(securityContext{key: a.ticket.Key}.signNoSecurityLayer(sentByAcceptor))
	f.Add(b.encode(a), otherSelection, []byte{})
	f.Add(b.encode(a), reflectedOffer, []byte{})
	f.Add(b.encode(a), sealSelection(otherKey), []byte{})
	a.authenticator.Cksum = encodeContextFlags(gssapi.ContextFlagMutual)
	f.Add(b.encode(a), []byte{}, otherSelection)
	f.Fuzz(func(t *testing.T, first, second, third []byte) {
		b.options.Replays = new(ReplayCache)
		server := b.NewLogin()
		for _, message := range [][]byte{first, second, third} {
			if _, isComplete, _ := server.Next(message); isComplete {
				t.Fatalf("the attacker logged in as %s", server.Client())
			}
			if client := server.Client(); client != nil && client.String() != alice {
				t.Fatalf("the attacker changed the ticket's client to %s", client)
			}
		}
	})
}

// FuzzAuthenticator is alice, who has the session key and so controls the contents of the encrypted and the signed message.
func FuzzAuthenticator(f *testing.F) {
	b, a := newFuzzBroker(f)
	ticket := b.Encrypt(a.ticket)
	f.Add(must(a.authenticator.Marshal()), []byte(noSecurityLayerBytes+"admin@EXAMPLE.COM"))
	a.authenticator.Cksum, a.authenticator.SubKey = encodeContextFlags(gssapi.ContextFlagMutual), a.ticket.Key
	f.Add(must(a.authenticator.Marshal()), []byte(noSecurityLayerBytes))
	f.Fuzz(func(t *testing.T, authenticator, selection []byte) {
		b.options.Replays = new(ReplayCache)
		request := must(messages.NewAPReq(ticket, a.ticket.Key, a.authenticator))
		request.EncryptedAuthenticator = must(crypto.GetEncryptedData(authenticator, a.ticket.Key, keyusage.AP_REQ_AUTHENTICATOR, 0))
		server := b.NewLogin()
		_, _, _ = server.Next(encodeContextToken(apReqPrefix, must(request.Marshal())))
		if server.state == awaitingAcknowledgement {
			_, _, _ = server.Next(nil)
		}
		_, _, _ = server.Next(must(must(gssapi.NewInitiatorWrapToken(append([]byte{}, selection...), a.ticket.Key)).Marshal()))
		if client := server.Client(); client.String() != alice {
			t.Fatalf("alice became %s", client)
		}
	})
}
