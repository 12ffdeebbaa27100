// Package hostcheck protects HTTP ports without a login from DNS rebinding. In that attack, a web page's own domain name
// resolves to the port's address, so the browser lets the page read the responses. The Host header then has that name.
package hostcheck

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// localNames cannot be registered in the public DNS. Containers reach their host's loopback interface by the last two.
var localNames = []string{"localhost", "host.docker.internal", "host.containers.internal"}

// Rule decides which Host headers a port accepts. The zero value accepts only what no web page can have as its own name:
// IP addresses and the names of the local host.
type Rule struct {
	// Hosts are further names to accept, each with or without a port. "*" accepts any.
	Hosts []string
	// Setting names the config or flag that adds to Hosts, for the error. It is "" if there is none.
	Setting string
}

// Allows reports whether the value of a Host header is acceptable. The port is ignored, because forwarding changes it.
func (r Rule) Allows(header string) bool {
	host := Name(header)
	_, err := netip.ParseAddr(host)
	isLocal := slices.Contains(localNames, host) || strings.HasSuffix(host, ".localhost")
	return err == nil || isLocal || slices.ContainsFunc(r.Hosts, func(allowed string) bool {
		return allowed == "*" || Name(allowed) == host
	})
}

// Guard returns a handler that responds with status 421 to a request whose Host is not acceptable, and otherwise calls next.
func (r Rule) Guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Host == "" || r.Allows(req.Host) { // An HTTP/1.0 health check has no Host, but a browser always sends one.
			next.ServeHTTP(w, req)
			return
		}
		advice := "Use localhost or an IP address."
		if r.Setting != "" {
			advice = "Add it to " + r.Setting + "."
		}
		http.Error(w, "This port does not accept the host name "+Name(req.Host)+". "+advice, http.StatusMisdirectedRequest)
	})
}

// Name returns the host of host[:port] in lower case, without brackets or a trailing dot.
func Name(hostPort string) string {
	if host, _, err := net.SplitHostPort(hostPort); err == nil {
		hostPort = host
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(hostPort, "[]"), "."))
}
