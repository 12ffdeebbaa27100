package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
)

// reloadInterval is how often certificates and secret files are read. Comparing contents works with every way of
// replacing a file, including the symbolic link swaps of Kubernetes.
const reloadInterval = time.Second

// adminListener is the name of the admin endpoint in listener.name.<name>.ssl.* configs, logs and metrics.
const adminListener = "ADMIN"

// listenerCerts holds the TLS configurations of a node.
type listenerCerts struct {
	byName  map[string]*certs.Server // of the Kafka listeners that use TLS
	admin   *certs.Server            // nil unless admin.ssl.enable is set
	changed timing.Signal            // the dynamic configs changed

	reloading sync.Mutex // held from selecting a configuration until it is loaded
	dynamic   bool       // the dynamic configs apply; guarded by reloading
}

// all yields every configuration with its listener's name.
func (c *listenerCerts) all(yield func(string, *certs.Server) bool) {
	for name, s := range c.byName {
		if !yield(name, s) {
			return
		}
	}
	if c.admin != nil {
		yield(adminListener, c.admin)
	}
}

// loadCertificates loads the static TLS configuration of every listener and starts watching it.
func (n *Node) loadCertificates(comps *components) (err error) {
	c := &n.certs
	c.byName = make(map[string]*certs.Server)
	for _, e := range n.endpoints.Listen {
		if !e.Protocol.UsesTLS() {
			continue
		}
		opt := certs.ServerOptions{
			Listener: e.Name, PrefixedClientAuth: e.Protocol.UsesSASL(), ResolveSecret: n.resolveSecret, Log: n.env.Logger,
		}
		if c.byName[e.Name], err = certs.NewServer(opt, n.static); err != nil {
			return err
		}
	}
	if config.AdminSSLEnable.In(n.static) && config.AdminListener.In(n.static) != "" {
		if c.byName[adminListener] != nil {
			return fmt.Errorf("%s: the name %s is reserved for the admin endpoint; rename the listener",
				config.AdminSSLEnable.Name, adminListener)
		}
		opt := certs.ServerOptions{
			Listener: adminListener, PrefixedClientAuth: true, DeferClientAuth: true, ResolveSecret: n.resolveSecret, Log: n.env.Logger,
		}
		if c.admin, err = certs.NewServer(opt, n.static); err != nil {
			return fmt.Errorf("%s: %w", config.AdminSSLEnable.Name, err)
		}
	}
	if len(c.byName) == 0 && c.admin == nil {
		return nil
	}
	c.changed = timing.NewSignal()
	comps.add("certificates", poll(c.changed, n.reloadCertificates), nil)
	n.metrics.Collect(c.collect)
	return nil
}

// resolveSecret resolves a dynamic TLS secret that refers to a config provider. It implements
// certs.ServerOptions.ResolveSecret, so files are read neither while metadata is applied nor before a request is
// authorized. Static values were resolved when they were loaded.
func (n *Node) resolveSecret(name, value string) (string, error) {
	if static, _ := n.static.Lookup(&config.Key{Name: name}); value == static {
		return value, nil
	}
	return n.providers.ResolveDynamic(value)
}

// poll returns a component that calls reload every reloadInterval and whenever wake, which may be nil, is signaled.
func poll(wake <-chan struct{}, reload func()) func(context.Context) error {
	return func(ctx context.Context) error {
		ticker := time.NewTicker(reloadInterval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
			case <-wake:
			case <-ctx.Done():
				return nil
			}
			reload()
		}
	}
}

// tlsConfigLocked returns the static configuration until the listeners open, and then includes the dynamic configs. Stale
// metadata from an earlier run must not select a truststore.
func (n *Node) tlsConfigLocked() *config.Broker {
	if n.certs.dynamic {
		return n.brokerConfig(n.store.Image())
	}
	return n.static
}

func (n *Node) reloadCertificates() {
	n.certs.reloading.Lock()
	defer n.certs.reloading.Unlock()
	for _, s := range n.certs.all {
		s.Reload(n.tlsConfigLocked())
	}
}

// loadDynamicCertificates applies the dynamic ssl.* configs before the listeners open. An error stops startup, because
// the static configs may be less strict.
func (n *Node) loadDynamicCertificates(img *metadata.Image) error {
	n.certs.reloading.Lock()
	defer n.certs.reloading.Unlock()
	n.certs.dynamic = true
	for _, s := range n.certs.all {
		if err := s.Load(n.brokerConfig(img)); err != nil {
			return fmt.Errorf("applying this broker's dynamic configs: %w", err)
		}
	}
	return nil
}

// notify starts a reload without blocking, so that applying metadata never waits for a file.
func (c *listenerCerts) notify() {
	c.changed.Notify()
}

// check validates a change of this broker's dynamic configs, reading the files that it names.
func (c *listenerCerts) check(before, after *config.Broker) error {
	for _, s := range c.all {
		if err := s.Check(before, after); err != nil {
			return err
		}
	}
	return nil
}

func (c *listenerCerts) collect(emit metrics.Emit) {
	for name, s := range c.all {
		expiry, failing := s.Expiry(), 0.0
		emit(metrics.CertificateExpiry, float64(expiry.Keystore.Unix()), name, "keystore")
		if !expiry.Truststore.IsZero() {
			emit(metrics.CertificateExpiry, float64(expiry.Truststore.Unix()), name, "truststore")
		}
		if s.ReloadFailing() {
			failing = 1
		}
		emit(metrics.CertificateReloadFailing, failing, name)
	}
}
