package kerberos

import (
	"cmp"
	"context"
	"crypto/sha256"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// credential is a ticket, together with what its owner needs in order to use it.
type credential struct {
	client, service Principal
	ticket          messages.Ticket
	sessionKey      types.EncryptionKey
	expiry          time.Time
}

func (c credential) isValid() bool { return time.Now().Before(c.expiry) }

// encodeAPReq returns the message that presents the ticket to its service.
func (c credential) encodeAPReq(authenticator types.Authenticator) ([]byte, error) {
	request, err := messages.NewAPReq(c.ticket, c.sessionKey, authenticator)
	if err != nil {
		return nil, err
	}
	return request.Marshal()
}

// clientFiles is the current contents of the files with which a client gets tickets. Either keys or cache is nil.
type clientFiles struct {
	config  *krb5Config
	client  Principal
	keys    *keytab.Keytab
	cache   *ticketCache
	version string // of the keys or the ticket cache; see renewal.Request
}

func readClientFiles(options InitiatorOptions) (f clientFiles, err error) {
	if f.config, err = loadConfig(options.ConfigFile); err != nil {
		return f, err
	}
	if options.UseTicketCache {
		if f.cache, err = readTicketCache(options.TicketCache, options.Principal, f.config); err == nil {
			f.client, f.version = f.cache.owner, f.cache.version
		}
		if err == nil || !options.UseKeytab || options.Principal == "" {
			return f, err
		}
	}
	if f.client, err = parsePrincipal(options.Principal, f.config.defaultRealm); err != nil {
		return f, err
	}
	path, err := f.config.findKeytab(options.Keytab)
	if err != nil {
		return f, err
	}
	if f.keys, err = readKeytab(path, f.client, f.config); err != nil {
		return f, err
	}
	// Only another key deserves another attempt, and not a new export of a rejected one.
	version := sha256.New()
	for _, entry := range f.keys.Entries {
		version.Write(entry.Key.KeyValue)
	}
	f.version = string(version.Sum(nil))
	return f, nil
}

// findService returns the principal of the broker on a host.
func (f clientFiles) findService(name, host string) Principal {
	return Principal{[]string{name, host}, cmp.Or(f.config.realmOfHost(host), f.config.defaultRealm, f.client.Realm)}
}

// qualifyHost returns the host name in a broker's principal. As in Kafka's Java client, DNS supplies the name for an IP address,
// and the domain for a name without one.
func qualifyHost(ctx context.Context, host string) string {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	_, err := netip.ParseAddr(host)
	isAddress := err == nil
	if !isAddress && strings.Contains(host, ".") {
		return host
	}
	ctx, cancel := context.WithTimeout(ctx, ticketTimeout/3)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return host
	}
	names, _ := net.DefaultResolver.LookupAddr(ctx, addresses[0])
	if len(names) == 0 {
		return host
	}
	name := strings.ToLower(strings.TrimSuffix(names[0], "."))
	if isAddress || strings.HasPrefix(name, host+".") {
		return name
	}
	return host
}
