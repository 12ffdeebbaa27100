// Package console serves the web console: a single-page application and the JSON API behind it.
//
// The console is an ordinary Kafka client. It sends each request with the credentials of the user who logged in, so
// the cluster's ACLs, quotas and audit log apply, and it works with any Kafka cluster. It starts no goroutine and
// opens no connection until a browser calls the API, and closes its connections when they are idle.
//
// The main type is Console, an http.Handler. Embedded serves one on a broker's admin endpoint where that is safe.
// The application's source is in the directory ui, and `make console`
// builds it into assets.
package console

import (
	"embed"
	"io/fs"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/monitor/ops"
	"github.com/travisjeffery/jocko/internal/security/hostcheck"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

//go:embed assets
var embedded embed.FS

// Patterns are the http.ServeMux patterns that a Console serves.
var Patterns = []string{"/{$}", "/assets/", "/api/"}

// contentSecurityPolicy allows only the console's own files. Trusted Types make the browser reject any string that is
// assigned to an HTML or script sink.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types 'none'"

// Options configures a Console.
type Options struct {
	// Seeds returns the host:port of brokers to bootstrap from. It is called for each new client.
	Seeds func() []string
	// Client holds the TLS and dialing options of every client and, if Mechanisms is empty, its SASL credentials.
	Client []kgo.Opt
	// TLS and ClientMechanism describe Client, for the examples that show how to connect. ClientMechanism is the SASL
	// mechanism of its credentials, or empty.
	TLS             bool
	ClientMechanism string
	// Mechanisms, if not empty, requires users to log in with one of these SASL mechanisms.
	Mechanisms []string
	// Token, if not empty, is a secret that every API call must have. It is for a console without Mechanisms, whose users act
	// with the credentials of Client.
	Token string
	// WatchUser, if not nil, is called before a password is verified. Its result reports whether the user's credentials
	// for the mechanism have been changed or deleted since. That is called for each request, and must not block.
	WatchUser func(mechanism, user string) (isRevoked func() bool)
	// Provider, if not nil, offers single sign-on. Mechanisms must include OAUTHBEARER.
	Provider *Provider
	ReadOnly bool // reject every request that changes the cluster
	// ReadUncommitted includes the records of open and aborted transactions, unless a request selects an isolation level.
	ReadUncommitted bool
	// Hosts are the names that the Host header may have, besides localhost and IP addresses. "*" allows any.
	Hosts []string
	// HostsSetting names the config or flag that sets Hosts, for error messages.
	HostsSetting string
	// RejectProxied, if not empty, is the response to requests that evidently came through a reverse proxy.
	RejectProxied string
	// RejectPlainHTTP, if not empty, is the response to requests without TLS, unless they come directly from loopback.
	RejectPlainHTTP string
	// BehindProxy declares that every request comes from a proxy that appends its client's address to X-Forwarded-For.
	BehindProxy bool
	// Registry is an external schema registry, whose credentials all users share. If it is nil, each user reaches the
	// cluster's own, if there is one.
	Registry *schemaregistry.Client
	Version  string // of Jocko
	Log      *slog.Logger
	// Memory is the process's memory limit in bytes. The limits on sizes are in proportion to it. 0 selects the highest.
	Memory int64
}

// Console is the console's http.Handler.
type Console struct {
	opt      Options
	mux      *http.ServeMux
	sessions *sessions
	sizes    sizes
	decoder  *schemaregistry.Decoder // of Options.Registry; without that, only for sessions to fork

	changes *changeLog

	classes      map[routeClass]*classLimits
	limitsByPath map[string]*classLimits // of the routes, by URL path
	requests     *pool                   // the requests in flight that have a session, except the waits of tails
	buffers      *pool                   // the bytes of request bodies and of responses that browsers have yet to read
	refreshes    *pool                   // the requests that wait for a new access token
	admin        *adminThrottle
	scanRate     throttle.Rate

	// The owners in these pools are the browsers' networks. Single sign-on is separate, because its provider may hang.
	addressLogins, addressSignOns *pool // the requests in flight
	passwordLogins, tokenLogins   *pool // slots for verifying credentials
	signOns                       *pool // slots for calling the provider
}

// New returns a console. The caller must close it.
func New(opt Options) *Console {
	c := &Console{opt: opt, mux: http.NewServeMux(), sizes: newSizes(opt.Memory), admin: newAdminThrottle()}
	c.opt.Client = append(slices.Clone(opt.Client), kgo.WithHooks(c.admin), kgo.MaxDecompressBatchBytes(c.sizes.batch),
		kgo.BrokerMaxReadBytes(int32(c.sizes.kafkaResponse)),
		kgo.FetchMaxBytes(int32(c.sizes.kafkaResponse))) // unused, but kgo rejects a value above BrokerMaxReadBytes
	c.sessions = newSessions(&c.opt)
	c.decoder = schemaregistry.NewDecoder(opt.Registry)
	c.changes = newChangeLog()
	c.initLimits()
	c.scanRate.Set(scanBytesPerSec)
	assets, _ := fs.Sub(embedded, "assets") // the name is valid
	c.mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, assets, "index.html") })
	c.mux.HandleFunc("GET /assets/{name}", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFileFS(w, r, assets, r.PathValue("name"))
	})
	c.addRoutes()
	return c
}

// Close ends all sessions and closes their connections.
func (c *Console) Close() { c.sessions.close() }

// ServeHTTP implements http.Handler. It sets the security headers first, so that rejections have them too. Above
// a limit on requests it responds with status 503 at once and closes the connection, which leaves the admin endpoint's
// connections to health checks and metrics.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-store")
	if !(hostcheck.Rule{Hosts: c.opt.Hosts}).Allows(r.Host) {
		http.Error(w, "The console does not accept the host name "+hostName(r.Host)+". Add it to "+c.opt.HostsSetting+".",
			http.StatusMisdirectedRequest)
		return
	}
	if c.opt.RejectProxied != "" && isProxied(r) {
		http.Error(w, c.opt.RejectProxied, http.StatusForbidden)
		return
	}
	if c.opt.RejectPlainHTTP != "" && r.TLS == nil && (!IsLoopback(r.RemoteAddr) || isProxied(r)) {
		ops.ReportRejection(r, "plain_http")
		http.Error(w, c.opt.RejectPlainHTTP, http.StatusForbidden)
		return
	}
	if strings.HasPrefix(r.URL.Path, "/api/") && isCrossOrigin(r) {
		writeError(w, statusErrorf(http.StatusForbidden, "cross-origin requests are not allowed"))
		return
	}
	release, err := c.admitRequest(r)
	if err != nil {
		h.Set("Connection", "close")
		c.failCall(w, r, err)
		return
	}
	defer release()
	c.mux.ServeHTTP(w, r)
}

// hostName returns the host of host[:port] in lower case, without brackets or a trailing dot.
func hostName(hostPort string) string { return hostcheck.Name(hostPort) }

// isProxied reports whether a request has a forwarding header or, as by default from nginx, uses HTTP/1.0.
func isProxied(r *http.Request) bool {
	return !r.ProtoAtLeast(1, 1) || slices.ContainsFunc([]string{"Forwarded", "Via", "X-Forwarded-For", "X-Real-Ip"},
		func(name string) bool { return r.Header.Get(name) != "" })
}

// browserAddress returns the IP address of a request's sender, or the zero Addr if it has none. Behind a declared proxy,
// that is the last entry of X-Forwarded-For, if it is valid: the proxy appended it, whereas the sender chose the others.
func (c *Console) browserAddress(r *http.Request) netip.Addr {
	if c.opt.BehindProxy {
		entries := strings.Join(r.Header.Values("X-Forwarded-For"), ",")
		last := strings.TrimSpace(entries[strings.LastIndexByte(entries, ',')+1:])
		if address, err := netip.ParseAddr(hostName(last)); err == nil {
			return address
		}
	}
	address, _ := netip.ParseAddr(hostName(r.RemoteAddr))
	return address
}

// isCrossOrigin reports whether another site caused the request. Reads are checked like writes, because they make
// the cluster work.
func isCrossOrigin(r *http.Request) bool {
	asWrite := *r
	asWrite.Method = http.MethodPost
	return new(http.CrossOriginProtection).Check(&asWrite) != nil
}

// IsLoopback reports whether a host:port to listen on is reachable only from this host.
func IsLoopback(addr string) bool {
	ip, err := netip.ParseAddr(hostName(addr))
	return hostName(addr) == "localhost" || err == nil && ip.IsLoopback()
}
