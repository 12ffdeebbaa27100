package console

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// Embedded is the console of a broker's admin endpoint. It is mounted before the broker starts, and serves once
// the broker's addresses are known.
type Embedded struct {
	opt      Options
	listener config.Endpoint
	tls      *certs.Client // from console.client.config
	exposed  bool          // the admin endpoint is reachable from other hosts
	// disabled is the reason why there is no console, or nil.
	disabled atomic.Pointer[string]
	running  atomic.Pointer[Console]
}

// dialTimeout bounds a connection attempt of an embedded console.
const dialTimeout = 5 * time.Second

// EmbeddedOptions holds what an embedded console needs besides the broker's configs.
type EmbeddedOptions struct {
	Version string // of Jocko
	Log     *slog.Logger
	// NewRegistry returns a client for schema.registry.* client properties, or nil if they have no URL.
	NewRegistry func(properties config.Map, timeout time.Duration, warn certs.Warn) (*schemaregistry.Client, error)
}

// NewEmbedded decides from a broker's configs whether to serve the console, and to whom. The caller must close the
// result. It fails if the listeners or the console's configs are invalid, or if console.client.config is unreadable.
func NewEmbedded(cfg *config.Broker, o EmbeddedOptions) (*Embedded, error) {
	if config.RoleOf(cfg) == config.ControllerOnly {
		s := new(Embedded)
		s.disabled.Store(new("this node is a dedicated controller; the brokers serve it"))
		return s, nil
	}
	listener, err := selectListener(cfg)
	if err != nil {
		return nil, err
	}
	admin := config.AdminListener.In(cfg)
	s := &Embedded{listener: listener, exposed: !IsLoopback(admin), opt: Options{
		ReadOnly: config.ConsoleReadOnly.In(cfg), Hosts: append(config.ConsoleAllowedHosts.In(cfg), admin),
		HostsSetting: "the broker config " + config.ConsoleAllowedHosts.Name, Version: o.Version, Log: o.Log,
	}}
	s.opt.BehindProxy = config.ConsoleBehindProxy.In(cfg)
	switch enable := config.ConsoleEnable.In(cfg); {
	case enable == "false" || admin == "":
		s.disabled.Store(new("console.enable is false"))
		return s, nil
	case listener.Protocol.UsesSASL() && !acceptsConsoleLogins(cfg, listener):
		s.disabled.Store(new("listener " + listener.Name + " enables only GSSAPI, with which a browser cannot log in; " +
			"enable another mechanism too, or run `jocko console` after kinit"))
		return s, nil
	case enable == "auto" && s.exposed && !listener.Protocol.UsesSASL():
		s.disabled.Store(new("admin.listener is not on loopback and there is no SASL listener to log in with; " +
			"console.enable=true serves it without login"))
		return s, nil
	case enable == "auto" && s.exposed && IsLoopback(listener.Addr()):
		s.disabled.Store(new("admin.listener is not on loopback, but listener " + listener.Name + " is; " +
			"console.enable=true lets other hosts log in to it"))
		return s, nil
	case enable == "auto" && !listener.Protocol.UsesSASL(): // a proxy may already publish the port for its metrics
		s.opt.RejectProxied = "The console has no login, so it rejects requests from a proxy unless console.enable is true."
	}
	if s.opt.Provider, err = newEmbeddedProvider(cfg, listener, o.Log); err != nil {
		return nil, fmt.Errorf("console single sign-on (console.oidc.*): %w", err)
	}
	if usesTLS(cfg) && !s.opt.BehindProxy {
		s.opt.RejectPlainHTTP = "The cluster uses TLS, so the console requires it too. Set admin.ssl.enable=true or, if " +
			"a proxy terminates TLS, console.behind.proxy=true."
	}
	if err := s.loadClientConfig(cfg, o); err != nil {
		return nil, fmt.Errorf("%s: %v", config.ConsoleClientConfig.Name, client.ErrorText(err))
	}
	return s, nil
}

// usesTLS reports whether any client listener uses TLS.
func usesTLS(cfg *config.Broker) bool {
	endpoints, err := config.ParseEndpoints(cfg)
	return err != nil || slices.ContainsFunc(endpoints.Listen, func(e config.Endpoint) bool { return e.Protocol.UsesTLS() })
}

// loadClientConfig sets the console's TLS settings, isolation level and schema registry.
func (s *Embedded) loadClientConfig(cfg *config.Broker, o EmbeddedOptions) (err error) {
	p := make(config.Map)
	if path := config.ConsoleClientConfig.In(cfg); path != "" {
		if p, err = clientconfig.ReadProperties(path); err != nil {
			return err
		}
		if p[clientconfig.SASLJAASConfig] != "" {
			return fmt.Errorf("%s has SASL credentials, but users log in with their own", path)
		}
	}
	if s.tls, err = certs.NewClient(p, certs.LogTo(o.Log)); err != nil {
		return err
	}
	committed, err := clientconfig.ReadsCommitted(p)
	if err != nil {
		return err
	}
	s.opt.ReadUncommitted = !committed
	const registryURL = clientconfig.SchemaRegistryPrefix + "url"
	p[registryURL] = cmp.Or(config.ConsoleSchemaRegistryURL.In(cfg), p[registryURL])
	s.opt.Registry, err = o.NewRegistry(p, brokerTimeout, certs.LogTo(o.Log))
	return err
}

// newEmbeddedProvider returns the provider for single sign-on, or nil if that is not configured.
func newEmbeddedProvider(cfg *config.Broker, listener config.Endpoint, log *slog.Logger) (*Provider, error) {
	opt := ProviderOptions{
		Issuer: config.ConsoleOIDCIssuerURL.In(cfg), ClientID: config.ConsoleOIDCClientID.In(cfg),
		ClientSecret: config.ConsoleOIDCClientSecret.In(cfg), Scopes: config.ConsoleOIDCScopes.In(cfg),
		Parameters: config.ConsoleOIDCParameters.In(cfg), Truststore: config.ConsoleOIDCTruststoreLocation.In(cfg),
		Warn: certs.LogTo(log),
	}
	mechanisms := config.SASLEnabledMechanisms.In(config.ForListener(cfg, listener.Name))
	switch {
	case opt.ClientID == "" && opt.Issuer+opt.ClientSecret != "":
		return nil, fmt.Errorf("%s is not set", config.ConsoleOIDCClientID.Name)
	case opt.ClientID == "":
		return nil, nil
	case !listener.Protocol.UsesSASL() || !slices.Contains(mechanisms, sasl.OAuthBearer):
		return nil, fmt.Errorf("the console's listener %s does not enable OAUTHBEARER", listener.Name)
	}
	opt.Issuer = cmp.Or(opt.Issuer, config.OAuthExpectedIssuer.In(config.ForMechanism(cfg, listener.Name, sasl.OAuthBearer)))
	return NewProvider(opt)
}

// selectListener prefers a listener that authenticates users. Otherwise it selects the inter-broker listener,
// whose advertised addresses are meant to be reachable from a broker.
func selectListener(cfg *config.Broker) (config.Endpoint, error) {
	endpoints, err := config.ParseEndpoints(cfg)
	if err != nil {
		return config.Endpoint{}, err
	}
	name := config.ConsoleListenerName.In(cfg)
	if name != "" {
		i := slices.IndexFunc(endpoints.Listen, func(e config.Endpoint) bool { return strings.EqualFold(e.Name, name) })
		if i < 0 {
			return config.Endpoint{}, fmt.Errorf("%s: there is no listener %s", config.ConsoleListenerName.Name, name)
		}
		return endpoints.Listen[i], nil
	}
	preferences := []func(config.Endpoint) bool{
		func(e config.Endpoint) bool { return acceptsConsoleLogins(cfg, e) },
		func(e config.Endpoint) bool { return e.Protocol.UsesSASL() },
	}
	for _, isPreferred := range preferences {
		if i := slices.IndexFunc(endpoints.Listen, isPreferred); i >= 0 {
			return endpoints.Listen[i], nil
		}
	}
	return endpoints.Listen[endpoints.InterBrokerIndex()], nil
}

// acceptsConsoleLogins reports whether a listener has a SASL mechanism that the console's login form supports.
func acceptsConsoleLogins(cfg *config.Broker, listener config.Endpoint) bool {
	mechanisms := config.SASLEnabledMechanisms.In(config.ForListener(cfg, listener.Name))
	return listener.Protocol.UsesSASL() && len(withoutKerberos(mechanisms)) > 0
}

func withoutKerberos(mechanisms []string) []string {
	return slices.DeleteFunc(slices.Clone(mechanisms), func(name string) bool { return name == sasl.GSSAPI })
}

// Start begins to serve the console of a broker that is ready.
func (s *Embedded) Start(n *node.Node, r node.Report) {
	if s.disabled.Load() != nil {
		return
	}
	own := r.Listeners[slices.IndexFunc(r.Listeners, func(l node.ListenerReport) bool { return l.Name == s.listener.Name })]
	if own.TLS != nil && own.TLS.RequiresClientCertificate() && !s.tls.HasCertificate() {
		s.disabled.Store(new("listener " + own.Name + " requires a client certificate; set console.client.config"))
		return
	}
	switch {
	case !s.exposed:
	case !r.AdminTLS && s.opt.RejectPlainHTTP != "":
		s.opt.Log.Info("console is available only from loopback; set admin.ssl.enable or console.behind.proxy",
			"admin", n.AdminAddr())
	case len(own.Mechanisms) == 0:
		s.opt.Log.Warn("console is exposed without login", "admin", n.AdminAddr())
	case !r.AdminTLS && !s.opt.BehindProxy:
		s.opt.Log.Warn("console is exposed without TLS; passwords and records are not encrypted", "admin", n.AdminAddr())
	}
	for _, l := range r.Listeners {
		s.opt.Hosts = append(s.opt.Hosts, l.Advertised)
	}
	s.opt.Memory = r.Memory
	s.opt.WatchUser = func(mechanism, user string) func() bool {
		return watchStoredKeys(func() sasl.Credentials { return n.Image() }, mechanism, user)
	}
	s.opt.Mechanisms = withoutKerberos(own.Mechanisms) // not empty on a SASL listener, or the console would be disabled
	s.opt.TLS = own.TLS != nil
	s.opt.Client = []kgo.Opt{kgo.Dialer(s.newDialer(own))}
	s.opt.Seeds = func() []string { // the others can describe the cluster while this broker is fenced
		seeds := []string{own.Advertised}
		for b := range n.Image().Brokers() {
			if l, ok := b.Listener(own.Name); ok && int(b.ID) != r.Node && !b.Fenced {
				seeds = append(seeds, net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port))))
			}
		}
		return seeds
	}
	s.running.Store(New(s.opt))
}

// scramTypesByMechanism lists the SCRAM credentials that a login may have proved.
var scramTypesByMechanism = map[string][]int8{
	sasl.SCRAMSHA256: {sasl.SCRAMSHA256Type},
	sasl.SCRAMSHA512: {sasl.SCRAMSHA512Type},
	sasl.Plain:       sasl.SCRAMTypes,
}

// watchStoredKeys implements Options.WatchUser with the cluster's metadata. A stored key depends on a random salt, so it
// differs even if a user is created again with the same password. A user without one is never revoked.
func watchStoredKeys(current func() sasl.Credentials, mechanism, user string) (isRevoked func() bool) {
	storedKeys := make(map[int8]string)
	for _, scramType := range scramTypesByMechanism[mechanism] {
		if credential := current().SCRAMCredential(user, scramType); credential != nil {
			storedKeys[scramType] = string(credential.StoredKey)
		}
	}
	return func() bool {
		for scramType, storedKey := range storedKeys {
			credential := current().SCRAMCredential(user, scramType)
			if credential == nil || string(credential.StoredKey) != storedKey {
				return true
			}
		}
		return false
	}
}

// newDialer returns a dialer that reaches this broker at its bound address, because in a container the advertised one
// is often valid only outside.
func (s *Embedded) newDialer(own node.ListenerReport) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		host, _, _ := net.SplitHostPort(addr)
		if addr == own.Advertised {
			addr = own.Addr
		}
		if own.TLS == nil {
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
		return s.tls.ForPeersOf(own.TLS).Dial(ctx, network, addr, host)
	}
}

// ServeHTTP implements http.Handler.
func (s *Embedded) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if c := s.running.Load(); c != nil {
		c.ServeHTTP(w, r)
	} else if reason := s.disabled.Load(); reason != nil {
		http.Error(w, "The console is disabled: "+*reason+".", http.StatusNotFound)
	} else {
		w.Header().Set("Refresh", "2")
		http.Error(w, "The broker is starting. /readyz shows what it is waiting for.", http.StatusServiceUnavailable)
	}
}

// Describe returns the console's URL for the startup banner, or the reason why it has none.
func (s *Embedded) Describe(scheme, admin string) string {
	if reason := s.disabled.Load(); reason != nil {
		return "disabled: " + *reason
	}
	return URL(scheme, admin)
}

// Close ends all sessions and closes their connections.
func (s *Embedded) Close() {
	if c := s.running.Load(); c != nil {
		c.Close()
	}
}

// URL returns the URL that a browser on this host can open.
func URL(scheme, bound string) string {
	if host, port, _ := net.SplitHostPort(bound); net.ParseIP(host).IsUnspecified() {
		bound = net.JoinHostPort("localhost", port)
	}
	return scheme + "://" + bound + "/"
}
