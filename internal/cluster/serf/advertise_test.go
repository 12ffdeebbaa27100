package serf

import (
	"net"
	"strings"
	"testing"
)

func TestSelectIP(t *testing.T) {
	parse := func(list string) (ips []net.IP) {
		for s := range strings.FieldsSeq(list) {
			ips = append(ips, net.ParseIP(s))
		}
		return ips
	}
	for name, c := range map[string]struct{ host, resolved, local, transport, want string }{
		"localhost":         {"localhost", "::1 127.0.0.1", "10.0.0.1", "10.0.0.1", "127.0.0.1"},
		"Debian":            {"a", "127.0.1.1", "127.0.0.1 10.0.0.1", "10.0.0.1", "10.0.0.1"},
		"bound to loopback": {"a", "127.0.1.1", "10.0.0.1", "127.0.1.1", "127.0.1.1"},
		"no network":        {"a", "127.0.1.1", "127.0.0.1", "", "127.0.1.1"},
		"late DNS, IPv6":    {"a", "", "::1 fe80::1 2001:db8::1", "", "2001:db8::1"},
		"old and new":       {"a", "10.0.0.9 10.0.0.1", "10.0.0.1", "", "10.0.0.1"},
		"NAT":               {"a", "192.0.2.1", "10.0.0.1", "10.0.0.1", "192.0.2.1"},
	} {
		got := selectIP(c.host, parse(c.resolved), parse(c.local), func() net.IP { return net.ParseIP(c.transport) })
		if got.String() != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
