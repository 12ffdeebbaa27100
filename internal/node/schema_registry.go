package node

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
	"sync"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/ops"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
)

// maxRegistryConnections is far above the admin endpoint's, because every serializer keeps a connection.
const maxRegistryConnections = 1024

// registryEndpoint is the schema registry's HTTP server.
type registryEndpoint struct {
	*ops.Server
	host     string // as configured; "" means all interfaces
	listener int    // index of the Kafka listener whose security it has
}

// bindRegistry reserves the schema registry's address, if it is enabled.
func (n *Node) bindRegistry(comps *components) error {
	index, addr, err := n.findRegistryAddress()
	if addr == "" {
		return err
	}
	host, _, _ := net.SplitHostPort(addr)
	listener := n.endpoints.Listen[index]
	security := registry.Security{SASL: n.sasl.servers[listener.Name], TLS: n.certs.byName[listener.Name]}
	handler := sync.OnceValue(func() http.Handler { return n.registry.Handler(security, n.newHostRule()) }) // the registry is created later
	opt := ops.Options{
		Addr: addr, AddrName: config.SchemaRegistryListener.Name, Name: registry.ListenerName, Listen: n.env.Listen,
		Handler:        http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handler().ServeHTTP(w, r) }),
		MaxConnections: unauthenticatedPeers(n.env.Files, maxRegistryConnections), Reporter: n.newReporter(), Log: n.env.Logger,
		HasLogin: security.SASL != nil, Hosts: n.newHostRule(),
	}
	if security.TLS != nil {
		opt.TLS = security.TLS.TLSConfig()
	}
	server, err := ops.Listen(opt)
	if err != nil {
		return err
	}
	n.addIPv6Loopback(server.Addr(), server.AddAddress)
	n.registryEndpoint = &registryEndpoint{Server: server, host: host, listener: index}
	comps.add("schema registry address", nil, func() error {
		_ = server.Close() // Run has closed it, unless startup failed
		return nil
	})
	return nil
}

// findRegistryAddress returns the listener whose security the registry has, and the address to bind. That is "" without a registry.
func (n *Node) findRegistryAddress() (listenerIndex int, addr string, _ error) {
	addr = config.SchemaRegistryListener.In(n.static)
	if addr == "" || n.role == config.ControllerOnly {
		return 0, "", nil
	}
	index, err := n.selectRegistryListener()
	if err != nil {
		return 0, "", err
	}
	listener := n.endpoints.Listen[index]
	if n.hasOnlyKerberos(listener) {
		n.env.Logger.Warn("schema registry accepts no HTTP login, because its listener enables only GSSAPI", "listener", listener.Name)
	}
	if _, err := strconv.ParseUint(addr, 10, 16); err == nil {
		addr = net.JoinHostPort(listener.Host, addr)
	}
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return 0, "", fmt.Errorf("%s: %q is neither a port nor host:port", config.SchemaRegistryListener.Name, addr)
	}
	return index, addr, nil
}

// selectRegistryListener returns the index of the listener whose security the registry has. The default is the first of
// the strictest, so that enabling the registry does not open a secured cluster.
func (n *Node) selectRegistryListener() (int, error) {
	listeners := n.endpoints.Listen
	if name := config.SchemaRegistrySecurityListenerName.In(n.static); name != "" {
		index := slices.IndexFunc(listeners, func(e config.Endpoint) bool { return strings.EqualFold(e.Name, name) })
		if index < 0 {
			return 0, fmt.Errorf("%s: %s is not in listeners", config.SchemaRegistrySecurityListenerName.Name, name)
		}
		return index, nil
	}
	strictest := slices.MaxFunc(listeners, func(a, b config.Endpoint) int { return n.strictness(a) - n.strictness(b) })
	return slices.Index(listeners, strictest), nil
}

// strictness ranks a listener by authentication, then by encryption, and then by whether HTTP clients can log in.
func (n *Node) strictness(e config.Endpoint) (rank int) {
	certificates := n.certs.byName[e.Name]
	if e.Protocol.UsesSASL() || certificates != nil && certificates.RequiresClientCertificate() {
		rank += 4
	}
	if certificates != nil {
		rank += 2
	}
	if !n.hasOnlyKerberos(e) {
		rank++
	}
	return rank
}

// hasOnlyKerberos reports whether GSSAPI is a listener's only SASL mechanism. The registry cannot accept that mechanism.
func (n *Node) hasOnlyKerberos(e config.Endpoint) bool {
	return e.Protocol.UsesSASL() && slices.Equal(n.sasl.servers[e.Name].Names(), []string{sasl.GSSAPI})
}

// newRegistry creates the schema registry and registers its handler. It is idle unless some broker has enabled it.
func (n *Node) newRegistry() *registry.Registry {
	r := registry.New(registry.Options{
		Enabled: n.registryEndpoint != nil, Store: n.store, Config: n.brokerConfig, Nodes: n.transport,
		Log:         n.internalLog(registry.Topic),
		Build:       buildInfo(),
		CreateTopic: func(ctx context.Context) error { return n.broker.CreateSchemasTopic(ctx) },
		Authorizer:  n.authorizer, Lockouts: n.lockouts, Metrics: n.metrics, Now: n.env.Now, Logger: n.env.Logger,
		Audit: cmp.Or(n.audit.events, slog.New(slog.DiscardHandler)), Changes: cmp.Or(n.audit.changes, n.env.Logger),
	})
	r.Register(n.transport)
	if r.Enabled() {
		n.registerLoadMetrics("schema", r.Runtime)
	}
	return r
}

// reportRegistry describes the registry's endpoint, given the Kafka listeners. It returns nil if there is none.
func (n *Node) reportRegistry(listeners []ListenerReport) *ListenerReport {
	e := n.registryEndpoint
	if e == nil {
		return nil
	}
	_, port, _ := net.SplitHostPort(e.Addr().String())
	report := describeRegistry(listeners[e.listener], net.JoinHostPort(e.host, port))
	report.Addr = e.Addr().String()
	return report
}

// describeRegistry returns the report of a registry that is bound to addr, and has the security of a listener.
func describeRegistry(listener ListenerReport, addr string) *ListenerReport {
	report := listener
	boundHost, port, _ := net.SplitHostPort(addr)
	report.Host = boundHost
	host, _, _ := net.SplitHostPort(report.Advertised)
	if ip := net.ParseIP(boundHost); boundHost != "" && !ip.IsUnspecified() {
		host = boundHost
	}
	scheme := "http://"
	if report.TLS != nil {
		scheme = "https://"
	}
	report.Advertised = scheme + net.JoinHostPort(host, port)
	return &report
}
