package kerberos

import (
	"cmp"
	"context"
	"fmt"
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
	config *krb5Config
	client Principal
	keys   *keytab.Keytab
	cache  *ticketCache
}

func readClientFiles(options InitiatorOptions) (f clientFiles, err error) {
	if f.config, err = loadConfig(options.ConfigFile); err != nil {
		return f, err
	}
	if options.UseTicketCache {
		if f.cache, err = readTicketCache(options.TicketCache, options.Principal, f.config); err == nil {
			f.client = f.cache.owner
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
	f.keys, err = readKeytab(path, f.client, f.config)
	return f, err
}

// ticketTimeout limits all requests to DNS and to KDCs for one service ticket.
const ticketTimeout = 15 * time.Second

// getServiceTicket returns a ticket for the broker on a host, from the ticket cache or else from the KDC.
func getServiceTicket(options InitiatorOptions, host string) (_ credential, err error) {
	defer recoverFromMalformed("the reply of the Kerberos KDC", &err)
	f, err := readClientFiles(options)
	if err != nil {
		return credential{}, err
	}
	serviceOn := func(host string) Principal {
		return Principal{[]string{options.ServiceName, host}, cmp.Or(f.config.realmOfHost(host), f.config.defaultRealm, f.client.Realm)}
	}
	ticket, isCached := f.cache.find(serviceOn(host))
	if !isCached {
		ctx, cancel := context.WithTimeout(context.Background(), ticketTimeout)
		defer cancel()
		if ticket, err = f.requestTicket(ctx, serviceOn(qualifyHost(ctx, host))); err != nil {
			return credential{}, err
		}
	}
	if err := f.config.checkSessionKeyType(ticket.sessionKey.KeyType); err != nil {
		return credential{}, fmt.Errorf("the Kerberos ticket for %s is unusable: %w", ticket.service, err)
	}
	return ticket, nil
}

// requestTicket gets a ticket-granting ticket from the ticket cache or with the keytab, and exchanges it for a service's ticket.
func (f *clientFiles) requestTicket(ctx context.Context, service Principal) (_ credential, err error) {
	kdc := kdcClient{kdcTransport{config: f.config}, f.client}
	tgt, isCached := f.cache.find(ticketGrantingService(f.client.Realm, f.client.Realm))
	switch {
	case isCached:
	case f.keys == nil:
		return credential{}, fmt.Errorf("the ticket cache %s has no valid ticket-granting ticket: run kinit", f.cache.path)
	default:
		if tgt, err = kdc.requestTGT(ctx, f.keys); err != nil {
			return credential{}, fmt.Errorf("logging in to Kerberos as %s: %w", f.client, err)
		}
	}
	return kdc.requestServiceTicket(ctx, tgt, service)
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
