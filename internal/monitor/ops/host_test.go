package ops

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/travisjeffery/jocko/internal/security/hostcheck"
)

// TestForeignHost checks which endpoints reject a request that names another host.
func TestForeignHost(t *testing.T) {
	const accepted, rejected = http.StatusOK, http.StatusMisdirectedRequest
	ok := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for name, c := range map[string]struct {
		ip   string
		opt  Options
		want int
	}{
		"loopback":           {"127.0.0.1", Options{}, rejected},
		"IPv6 loopback":      {"::1", Options{}, rejected},
		"own handler":        {"127.0.0.1", Options{Handler: ok}, rejected},
		"handler with login": {"127.0.0.1", Options{Handler: ok, HasLogin: true}, accepted},
		"allowed name":       {"127.0.0.1", Options{Hosts: hostcheck.Rule{Hosts: []string{"other.example"}}}, accepted},
		"TLS":                {"127.0.0.1", Options{TLS: new(tls.Config)}, accepted},
		"all interfaces":     {"::", Options{}, accepted},
		"network":            {"10.1.2.3", Options{}, accepted},
	} {
		c.opt.Metrics, c.opt.Pprof = ok, true
		h := guardHost(c.opt, &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 9680}, handler(c.opt))
		for _, path := range []string{"/metrics", "/healthz", "/debug/pprof/cmdline"} {
			for host, want := range map[string]int{"other.example:9680": c.want, "localhost:19680": accepted, "": accepted} {
				response := httptest.NewRecorder()
				request := httptest.NewRequest(http.MethodGet, path, nil)
				request.Host = host
				h.ServeHTTP(response, request)
				if response.Code != want {
					t.Errorf("%s: %s%s: got status %d, want %d", name, host, path, response.Code, want)
				}
			}
		}
	}
}
