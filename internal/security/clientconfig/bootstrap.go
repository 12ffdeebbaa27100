package clientconfig

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// The property client.dns.lookup and its values. Go's dialer always tries all addresses of a name.
const (
	dnsLookup          = "client.dns.lookup"
	dnsLookupAll       = "use_all_dns_ips"
	dnsLookupCanonical = "resolve_canonical_bootstrap_servers_only"
)

// canonicalNamesTimeout limits all lookups of ResolveBootstrap.
const canonicalNamesTimeout = 5 * time.Second

// ResolveBootstrap returns the host:port addresses at which a client begins. With client.dns.lookup set for that, it replaces each host
// with the names of its IP addresses, so that Kerberos and TLS work behind an alias (KIP-235). It keeps an address for which DNS has no such
// names, and connecting to that address then reports the cause. It fails for an unknown value of the property.
func ResolveBootstrap(ctx context.Context, p config.Map, addrs []string) (resolved []string, _ error) {
	switch strings.ToLower(strings.TrimSpace(p[dnsLookup])) {
	case "", "default", dnsLookupAll: // Kafka had the value "default" until version 3.0.
		return addrs, nil
	case dnsLookupCanonical:
	default:
		return nil, fmt.Errorf("%s=%s: want %s or %s", dnsLookup, p[dnsLookup], dnsLookupAll, dnsLookupCanonical)
	}
	ctx, cancel := context.WithTimeout(ctx, canonicalNamesTimeout)
	defer cancel()
	for _, addr := range addrs {
		for _, canonical := range findCanonicalAddresses(ctx, addr) {
			if !slices.Contains(resolved, canonical) {
				resolved = append(resolved, canonical)
			}
		}
	}
	return resolved, nil
}

func findCanonicalAddresses(ctx context.Context, addr string) (found []string) {
	host, port, _ := net.SplitHostPort(addr) // An invalid address has no host, and so no names.
	ips, _ := net.DefaultResolver.LookupHost(ctx, host)
	for _, ip := range ips {
		names, _ := net.DefaultResolver.LookupAddr(ctx, ip)
		if len(names) == 0 {
			continue
		}
		// As in Java, a name counts only if it leads back to the IP address.
		if ipsOfName, _ := net.DefaultResolver.LookupHost(ctx, names[0]); slices.Contains(ipsOfName, ip) {
			found = append(found, net.JoinHostPort(strings.TrimSuffix(names[0], "."), port))
		}
	}
	if len(found) == 0 {
		return []string{addr}
	}
	return found
}
