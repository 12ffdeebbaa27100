package serf

import (
	"log/slog"
	"net"
	"slices"

	"github.com/hashicorp/memberlist"
)

// AdvertiseIP returns Options.AdvertiseIP for a node that advertises host and gossips on t. An IP literal
// is used as is. If a name does not resolve yet, or only to loopback (Debian maps the host name to
// 127.0.1.1), a local address is used instead. The result is nil if there is no usable address.
func AdvertiseIP(host string, t memberlist.Transport, log *slog.Logger) net.IP {
	if ip := net.ParseIP(host); ip != nil {
		return ip
	}
	resolved, err := net.LookupIP(host)
	local := interfaceIPs()
	ip := selectIP(host, resolved, local, func() net.IP {
		ip, _, _ := t.FinalAdvertiseAddr("", 0) // nil if bound to all interfaces and none is private
		return ip
	})
	if err != nil {
		log.Warn("advertised host lookup failed; using a local address for gossip", "host", host, "address", ip,
			"error", err)
	} else if !ip.IsLoopback() && !slices.ContainsFunc(local, ip.Equal) {
		log.Warn("advertised host resolves to a non-local address; expected only behind NAT", "host", host,
			"address", ip)
	}
	return ip
}

// selectIP chooses among the addresses that host resolved to, the transport's default address (which may
// be nil) and the addresses of the local interfaces.
func selectIP(host string, resolved, local []net.IP, transportIP func() net.IP) net.IP {
	if host == "localhost" {
		return preferIPv4(resolved)
	}
	routable := filterIPs(resolved, net.IP.IsGlobalUnicast)
	own := filterIPs(routable, func(ip net.IP) bool { return slices.ContainsFunc(local, ip.Equal) })
	if ip := preferIPv4(own, routable); ip != nil {
		return ip
	}
	if ip := transportIP(); ip != nil {
		return ip
	}
	return preferIPv4(filterIPs(local, net.IP.IsGlobalUnicast), resolved)
}

// preferIPv4 returns an address from the first non-empty list, or nil.
func preferIPv4(lists ...[]net.IP) net.IP {
	for _, ips := range lists {
		if len(ips) > 0 {
			return ips[max(0, slices.IndexFunc(ips, func(ip net.IP) bool { return ip.To4() != nil }))]
		}
	}
	return nil
}

func filterIPs(ips []net.IP, keep func(net.IP) bool) []net.IP {
	return slices.DeleteFunc(slices.Clone(ips), func(ip net.IP) bool { return !keep(ip) })
}

func interfaceIPs() (ips []net.IP) {
	addrs, _ := net.InterfaceAddrs() // on error, the caller's other candidates remain
	for _, addr := range addrs {
		if n, ok := addr.(*net.IPNet); ok {
			ips = append(ips, n.IP)
		}
	}
	return ips
}
