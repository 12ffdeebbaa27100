package kerberos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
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

func newCredential(owner Principal, reply *messages.KDCRepFields) credential {
	return credential{
		client: owner, service: Principal{reply.Ticket.SName.NameString, reply.Ticket.Realm},
		ticket: reply.Ticket, sessionKey: reply.DecryptedEncPart.Key, expiry: reply.DecryptedEncPart.EndTime,
	}
}

// ticketGrantingService returns the principal for which the realm issuer issues the tickets that are presented to the KDC of realm.
func ticketGrantingService(realm, issuer string) Principal {
	return Principal{[]string{"krbtgt", realm}, issuer}
}

// login is the current contents of a client's files.
type login struct {
	config *krb5Config
	client Principal
	keys   *keytab.Keytab // empty with a ticket cache
	cache  *ticketCache   // nil with a keytab
}

func loadLogin(options InitiatorOptions) (l login, err error) {
	if l.config, err = loadConfig(options.ConfigFile); err != nil {
		return l, err
	}
	if options.Keytab != "" {
		if l.client, err = parsePrincipal(options.Principal, l.config.defaultRealm); err != nil {
			return l, err
		}
		l.keys, err = readKeytab(trimFilePrefix(options.Keytab), l.client, l.config)
		return l, err
	}
	if l.cache, err = readTicketCache(options.TicketCache, l.config); err != nil {
		return l, err
	}
	l.client, l.keys = l.cache.owner, keytab.New()
	if wanted, _ := parsePrincipal(options.Principal, l.client.Realm); options.Principal != "" && !wanted.equalFold(l.client) {
		return l, fmt.Errorf("the ticket cache %s belongs to %s, and not to %s: run kinit %[3]s", l.cache.path, l.client, wanted)
	}
	return l, nil
}

// requestServiceTicket returns a ticket for the broker on a host, from the ticket cache or else from the KDC. The library gives up
// on each KDC after five seconds.
func requestServiceTicket(options InitiatorOptions, host string) (_ credential, err error) {
	defer recoverFromMalformed("the response of the Kerberos KDC", &err)
	l, err := loadLogin(options)
	if err != nil {
		return credential{}, err
	}
	cfg := l.config.forLibrary()
	serviceOn := func(host string) Principal {
		return Principal{[]string{options.ServiceName, host}, cmp.Or(cfg.ResolveRealm(host), l.config.defaultRealm, l.client.Realm)}
	}
	service := serviceOn(host)
	ticket, isCached := l.cache.find(service)
	if !isCached {
		service = serviceOn(qualifyHost(host))
		if ticket, err = l.requestTicket(cfg, service); err != nil {
			return credential{}, err
		}
	}
	if err := l.config.checkSessionKeyType(ticket.sessionKey.KeyType); err != nil {
		return credential{}, fmt.Errorf("the Kerberos ticket for %s is unusable: %w", service, err)
	}
	return ticket, nil
}

// qualifyHost returns the host name in a broker's principal. As in Kafka's Java client, DNS supplies the name for an IP address,
// and the domain for a name without one.
func qualifyHost(host string) string {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	_, err := netip.ParseAddr(host)
	isAddress := err == nil
	if !isAddress && strings.Contains(host, ".") {
		return host
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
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

// requestTicket gets a ticket-granting ticket (TGT), exchanges it for one of the service's realm if that is another realm, and
// exchanges the result for a ticket for the service.
//
// The library's own Login and GetServiceTicket would keep a goroutine for renewals, and would not read a renewed keytab.
func (l *login) requestTicket(cfg *config.Config, service Principal) (credential, error) {
	// Active Directory does not support the library's negotiation of FAST (RFC 6113).
	kdc := client.NewWithKeytab(strings.Join(l.client.Components, "/"), l.client.Realm, acceptAnyKeyVersion(l.keys), cfg,
		client.DisablePAFXFAST(true))
	defer kdc.Destroy()
	ticket, err := l.getTGT(kdc)
	if err != nil {
		return credential{}, err
	}
	path := []Principal{service}
	if service.Realm != l.client.Realm {
		path = []Principal{ticketGrantingService(service.Realm, l.client.Realm), service}
	}
	for _, next := range path {
		_, reply, err := kdc.TGSREQGenerateAndExchange(next.nameWithoutRealm(), next.Realm, ticket.ticket, ticket.sessionKey, false)
		if err != nil {
			return credential{}, fmt.Errorf("requesting a Kerberos ticket for %s: %w", next, shortenLibraryError(err))
		}
		ticket = newCredential(l.client, &reply.KDCRepFields)
	}
	return ticket, nil
}

// getTGT returns a TGT for the client's own realm, from the ticket cache or with the keytab.
func (l *login) getTGT(kdc *client.Client) (credential, error) {
	if l.cache != nil {
		tgt, ok := l.cache.find(ticketGrantingService(l.client.Realm, l.client.Realm))
		if !ok {
			return tgt, fmt.Errorf("the ticket cache %s has no valid ticket-granting ticket: run kinit", l.cache.path)
		}
		return tgt, nil
	}
	request, err := messages.NewASReqForTGT(l.client.Realm, kdc.Config, l.client.nameWithoutRealm())
	if err != nil {
		return credential{}, err
	}
	// The KDC encrypts its reply with the first of these types for which the client has a key, so the keytab's types come first. The
	// KDC may need one of the other types for the session key.
	var inKeytab, others []int32
	for _, id := range l.config.permitted {
		if _, _, err := kdc.Credentials.Keytab().GetEncryptionKey(l.client.nameWithoutRealm(), l.client.Realm, 0, id); err == nil {
			inKeytab = append(inKeytab, id)
		} else {
			others = append(others, id)
		}
	}
	request.ReqBody.EType = append(inKeytab, others...)
	reply, err := kdc.ASExchange(l.client.Realm, request, 0)
	if err != nil {
		return credential{}, fmt.Errorf("logging in to Kerberos as %s: %w", l.client, shortenLibraryError(err))
	}
	return newCredential(l.client, &reply.KDCRepFields), nil
}

// maxKeyVersion exceeds the key version of any real account, which rises by one with each change of the key.
const maxKeyVersion = 1000

// acceptAnyKeyVersion returns a keytab that has the newest of the keys under every key version. The library demands that the
// version in a keytab is the KDC's version. kinit and Java do not, so keytabs for Active Directory often have a wrong version.
func acceptAnyKeyVersion(keys *keytab.Keytab) *keytab.Keytab {
	result := keytab.New()
	for _, entry := range keys.Entries {
		if entry.KVNO != keys.Entries[0].KVNO {
			break
		}
		result.Entries = append(result.Entries, entry)
		for version := range uint32(maxKeyVersion) {
			entry.KVNO = version
			result.Entries = append(result.Entries, entry)
		}
	}
	return result
}

// forLibrary returns the settings that the library needs to find KDCs and to request tickets.
func (c *krb5Config) forLibrary() *config.Config {
	cfg := config.New()
	cfg.LibDefaults.Clockskew = c.clockSkew
	cfg.LibDefaults.DNSLookupKDC = c.isEnabled("dns_lookup_kdc", true)
	cfg.LibDefaults.DefaultTGSEnctypeIDs = slices.DeleteFunc(slices.Clone(c.permitted), isWeak)
	// Every KDC must accept TCP (RFC 4120, section 7.2.2), while each request over a blocked UDP port would take five seconds.
	const onlyTCP = 1
	cfg.LibDefaults.UDPPreferenceLimit = onlyTCP
	if limit, err := strconv.Atoi(c.profile.first("libdefaults udp_preference_limit")); err == nil {
		cfg.LibDefaults.UDPPreferenceLimit = limit
	}
	for key, values := range c.profile {
		switch path := strings.Fields(key); {
		case len(path) == 2 && path[0] == "domain_realm":
			// As in MIT Kerberos and Java, a name without a leading dot also covers the hosts below it.
			domain := strings.ToLower(path[1])
			cfg.DomainRealm[domain] = values[0]
			cfg.DomainRealm["."+domain] = cmp.Or(c.profile.first("domain_realm ."+path[1]), values[0])
		case len(path) == 3 && path[0] == "realms" && path[2] == "kdc":
			realm := config.Realm{Realm: path[1]}
			for _, address := range values {
				realm.KDC = append(realm.KDC, addKDCPort(address))
			}
			cfg.Realms = append(cfg.Realms, realm)
		}
	}
	return cfg
}

// addKDCPort returns the address of a KDC as host:port.
func addKDCPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), "88")
}

// shortenLibraryError removes the library's chain of categories from an error, and keeps the innermost cause.
func shortenLibraryError(err error) error {
	text := err.Error()
	_, fromKDC, isFromKDC := strings.Cut(text, "KRB Error: ")
	switch {
	case strings.Contains(text, "matching key not found"):
		return errors.New("the keytab has no key of the encryption type that the KDC uses for this principal")
	case strings.Contains(text, "KDC_ERR_PREAUTH_FAILED"), strings.Contains(text, "error decrypting AS_REP"):
		return errors.New("the key in the keytab differs from the key that the KDC has: export the keytab again")
	case isFromKDC:
		return errors.New("the KDC responded with the error " + fromKDC)
	}
	categories := regexp.MustCompile(`\[Root cause: \w+\] |\w+_Error: |(AS|TGS) Exchange Error: `)
	return errors.New(categories.ReplaceAllString(text, ""))
}
