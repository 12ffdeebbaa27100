package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/jcmturner/gokrb5/v8/credentials"

	"github.com/travisjeffery/jocko/internal/security/renewal"
)

// ticketCache is the contents of a file that kinit wrote.
type ticketCache struct {
	path    string
	version string // see renewal.FileVersion
	owner   Principal
	tickets []credential // only those that have not expired
}

// readTicketCache reads the cache with the given name or, if that is "", the user's default cache. It fails if the cache has no
// valid ticket, or if principal is neither "" nor the cache's owner. As in Java, the cache must be a file.
func readTicketCache(name, principal string, cfg *krb5Config) (_ *ticketCache, err error) {
	uid := strconv.Itoa(os.Getuid())
	configured := strings.NewReplacer("%{uid}", uid, "%{euid}", uid, "%{TEMP}", os.TempDir()).
		Replace(cfg.profile.first("libdefaults default_ccache_name"))
	if !isFileCache(configured) {
		configured = "" // Users of Java have a file in the traditional place, whatever krb5.conf selects.
	}
	name = cmp.Or(name, os.Getenv("KRB5CCNAME"), configured)
	advice := "run kinit"
	if name == "" || !isFileCache(name) { // kinit may write to another place than the file that is read here
		advice = "run `export KRB5CCNAME=FILE:$HOME/.krb5cc` and then kinit, or log in with a keytab"
	}
	name = cmp.Or(name, "/tmp/krb5cc_"+uid)
	if !isFileCache(name) {
		return nil, fmt.Errorf("the Kerberos ticket cache %s is not a file, and other types are not supported: %s", name, advice)
	}
	cache := &ticketCache{path: trimFilePrefix(name)}
	cache.version = renewal.FileVersion(cache.path)
	defer recoverFromMalformed("the Kerberos ticket cache "+cache.path, &err)
	data, err := os.ReadFile(cache.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no Kerberos ticket cache at %s: %s", cache.path, advice)
	}
	var file credentials.CCache
	if err == nil {
		err = file.Unmarshal(slices.Clip(data)) // The library would read past the end of a truncated file, up to the slice's capacity.
	}
	if err != nil {
		return nil, fmt.Errorf("reading the Kerberos ticket cache %s: %w", cache.path, err)
	}
	cache.owner = Principal{file.DefaultPrincipal.PrincipalName.NameString, file.DefaultPrincipal.Realm}
	for _, entry := range file.GetEntries() {
		c := credential{client: cache.owner, sessionKey: entry.Key, expiry: entry.EndTime}
		if c.isValid() && c.ticket.Unmarshal(entry.Ticket) == nil {
			c.service = Principal{c.ticket.SName.NameString, c.ticket.Realm}
			cache.tickets = append(cache.tickets, c)
		}
	}
	if len(cache.tickets) == 0 {
		return nil, fmt.Errorf("the Kerberos tickets of %s in %s have expired: %s", cache.owner, cache.path, advice)
	}
	if wanted, _ := parsePrincipal(principal, cache.owner.Realm); principal != "" && !wanted.equalFold(cache.owner) {
		return nil, fmt.Errorf("the ticket cache %s belongs to %s, and not to %s: run kinit %[3]s", cache.path, cache.owner, wanted)
	}
	return cache, nil
}

// isFileCache reports whether the name of a ticket cache has no type, or the type FILE.
func isFileCache(name string) bool {
	kind, _, hasType := strings.Cut(name, ":")
	return !hasType || !slices.Contains([]string{"API", "DIR", "KCM", "KEYRING", "MEMORY", "MSLSA"}, kind)
}

// find returns the newest ticket for a service. c may be nil.
func (c *ticketCache) find(service Principal) (credential, bool) {
	if c == nil {
		return credential{}, false
	}
	for _, ticket := range slices.Backward(c.tickets) {
		if ticket.service.equal(service) {
			return ticket, true
		}
	}
	return credential{}, false
}
