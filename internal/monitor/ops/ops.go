// Package ops implements the admin HTTP endpoint: metrics, health checks, profiles and mounted handlers. The schema
// registry uses the same server on another port.
//
// Only a mounted handler may change state. Connections are bounded without delaying health checks, and stalled ones
// time out.
package ops

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/security/hostcheck"
)

const (
	// maxHeaderBytes is far above what a browser or a scraper sends.
	maxHeaderBytes = 32 << 10

	readTimeout = 10 * time.Second
	// writeTimeout allows scraping 100,000 partitions over a slow link. pprof adds the duration of its profile.
	writeTimeout    = 60 * time.Second
	idleTimeout     = 2 * time.Minute
	shutdownTimeout = 2 * time.Second
)

// Options configures the endpoint.
type Options struct {
	Addr     string                                           // host:port
	AddrName string                                           // the setting that errors name for Addr; admin.listener by default
	Listen   func(network, addr string) (net.Listener, error) // net.Listen, except in tests
	Metrics  http.Handler                                     // served at /metrics, unless nil
	Exporter http.Handler                                     // served at /metrics/kafka-exporter, unless nil
	// Ready returns nil if the broker is ready, and otherwise the reason.
	Ready func() error
	Pprof bool // serve /debug/pprof
	Log   *slog.Logger
	Mount map[string]http.Handler // additional http.ServeMux patterns, such as the console's
	// Handler, if set, serves every request instead of all of the above, and authenticates its clients itself. Name then
	// replaces ListenerName.
	Handler http.Handler
	Name    string
	// HasLogin means that Handler requires credentials, which a web page does not have.
	HasLogin bool
	// Hosts applies to an endpoint on loopback that has neither TLS nor a login. The host of Addr is always accepted.
	Hosts hostcheck.Rule
	// MaxConnections limits the connections without credentials; default 256. Half as many more may have credentials.
	MaxConnections int
	Reporter       *admission.Reporter // may be nil

	TLS *tls.Config // nil serves plain HTTP
	// RequireCertificate and Credentials, if set, protect every path except /healthz and /readyz. They are called for
	// each request. TLS must verify the client certificates that it receives.
	RequireCertificate func() bool
	Credentials        func() *Credentials
}

// Server is the bound endpoint.
type Server struct {
	opt       Options
	limiter   *admission.Limiter
	listeners []net.Listener
	http      *http.Server
}

// Listen binds the address without serving, so that Addr is available early. The error names the config key and wraps
// that of Options.Listen.
func Listen(opt Options) (*Server, error) {
	s := &Server{
		opt:     opt,
		limiter: newLimiter(opt),
		http: &http.Server{
			ConnContext:       withConn,
			ConnState:         refundIdle,
			ReadTimeout:       readTimeout,
			ReadHeaderTimeout: readTimeout,
			WriteTimeout:      writeTimeout,
			IdleTimeout:       idleTimeout,
			MaxHeaderBytes:    maxHeaderBytes,
			ErrorLog:          slog.NewLogLogger(opt.Log.Handler(), slog.LevelDebug),
		},
	}
	if err := s.AddAddress(opt.Addr); err != nil {
		return nil, fmt.Errorf("%s %s: %w", cmp.Or(opt.AddrName, "admin.listener"), opt.Addr, err)
	}
	s.http.Handler = guardHost(opt, s.Addr(), handler(opt))
	return s, nil
}

// guardHost adds the check of the Host header if only its loopback address protects the endpoint. Other endpoints are reached
// under names that the node cannot know, such as that of a Kubernetes service. With TLS, a browser checks the name itself.
func guardHost(opt Options, bound net.Addr, next http.Handler) http.Handler {
	ip := net.ParseIP(hostcheck.Name(bound.String()))
	if !ip.IsLoopback() || opt.TLS != nil || opt.HasLogin || opt.Credentials != nil {
		return next
	}
	opt.Hosts.Hosts = append(slices.Clone(opt.Hosts.Hosts), opt.Addr)
	return opt.Hosts.Guard(next)
}

// AddAddress makes the endpoint serve addr (host:port) too, within the same limits. It must be called before Run. If
// Options.Listen fails, it returns that error and changes nothing.
func (s *Server) AddAddress(addr string) error {
	l, err := s.opt.Listen("tcp", addr)
	if err != nil {
		return err
	}
	l = admittingListener{l, cmp.Or(s.opt.Name, ListenerName), s.limiter}
	if s.opt.TLS != nil {
		l = tls.NewListener(l, s.opt.TLS)
	}
	s.listeners = append(s.listeners, l)
	return nil
}

// Addr returns the address that Options.Addr was bound to.
func (s *Server) Addr() net.Addr { return s.listeners[0].Addr() }

// Run serves until ctx ends or a listener stops accepting connections, then gives in-flight requests shutdownTimeout
// to finish. It returns nil if ctx ended, and otherwise the listener's error.
func (s *Server) Run(ctx context.Context) error {
	serving, ctx := errgroup.WithContext(ctx)
	for _, l := range s.listeners {
		serving.Go(func() error { return s.http.Serve(l) })
	}
	<-ctx.Done()
	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if s.http.Shutdown(shutdownCtx) != nil {
		_ = s.http.Close() // timed out on a profile or a stuck reader
	}
	if err := serving.Wait(); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("%s listener: %w", cmp.Or(s.opt.Name, ListenerName), err)
	}
	return nil
}

// Close releases the ports of a Server that was never run. The error wraps the listeners', such as net.ErrClosed on a
// second call.
func (s *Server) Close() (err error) {
	for _, l := range s.listeners {
		err = errors.Join(err, l.Close())
	}
	return err
}

func handler(opt Options) http.Handler {
	if opt.Handler != nil {
		return opt.Handler
	}
	mux := http.NewServeMux()
	if opt.Metrics != nil {
		mux.Handle("GET /metrics", opt.Metrics)
	}
	if opt.Exporter != nil {
		mux.Handle("GET /metrics/kafka-exporter", opt.Exporter)
	}
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		writeText(w, http.StatusOK, "ok")
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		serveReady(w, opt.Ready)
	})
	if opt.Pprof {
		mux.HandleFunc("GET /debug/pprof/", pprof.Index)
		mux.HandleFunc("GET /debug/pprof/cmdline", func(w http.ResponseWriter, _ *http.Request) {
			writeText(w, http.StatusOK, os.Args[0]) // the arguments may hold secrets
		})
		mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	}
	for pattern, h := range opt.Mount {
		mux.Handle(pattern, h)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.EscapedPath() == "/healthz" || r.URL.EscapedPath() == "/readyz": // probes have no credentials
		case opt.RequireCertificate != nil && opt.RequireCertificate() && (r.TLS == nil || len(r.TLS.PeerCertificates) == 0):
			ReportRejection(r, "certificate")
			writeText(w, http.StatusForbidden, "a client certificate is required")
			return
		case opt.Credentials != nil && !opt.Credentials().Match(r):
			ReportRejection(r, "credentials")
			w.Header()["Www-Authenticate"] = []string{`Basic realm="jocko"`, `Bearer realm="jocko"`}
			writeText(w, http.StatusUnauthorized, "missing or invalid credentials")
			return
		case opt.Credentials != nil || r.TLS != nil && len(r.TLS.PeerCertificates) > 0:
			SetAuthenticated(r)
		}
		mux.ServeHTTP(w, r)
	})
}

// serveReady responds with 503 and the reason until the broker is ready.
func serveReady(w http.ResponseWriter, check func() error) {
	if err := check(); err != nil {
		writeText(w, http.StatusServiceUnavailable, err.Error())
		return
	}
	writeText(w, http.StatusOK, "ok")
}

func writeText(w http.ResponseWriter, code int, body string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, body+"\n") // fails only if the client has disconnected
}
