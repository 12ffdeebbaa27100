// Package jockotest starts real brokers inside a Go test.
//
//	broker := jockotest.Start(t)
//	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
//
// Each Broker has its own port, limits and data, which is kept in memory unless a directory is given. A process can
// run any number of them; they share its CPUs and the limit on concurrent batch decompression. A broker can be
// stopped or killed and then restarted on the same data. It stops when its test ends.
//
// StartCluster starts a cluster of brokers. Each can be stopped, killed, paused or isolated from the others:
//
//	cluster := jockotest.StartCluster(t, 3)
//	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...))
//	...
//	cluster.Brokers[1].Kill()
//	...
//	cluster.Brokers[1].Start()
//
// A test needs no client of its own to arrange the input and to check the output:
//
//	broker.Produce("orders", "tea", jockotest.Key("alice"))
//	invoices := broker.WaitForRecords("invoices", 1)
//
// AddFault makes requests fail. Here a record is stored, but its acknowledgement is lost:
//
//	fault := broker.AddFault(jockotest.FaultRule{API: "Produce", Topic: "orders", DropResponse: true})
//
// # Virtual time
//
// Inside a [testing/synctest] bubble, brokers use the bubble's clock and an in-memory network. Clients connect with
// Dial, and timeouts and retention periods pass without real waiting:
//
//	synctest.Test(t, func(t *testing.T) {
//		broker := jockotest.Start(t)
//		broker.CreateTopic("orders", 1, jockotest.TopicConfig("retention.ms", "3600000"))
//		client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.Dialer(broker.Dial))
//		...
//		time.Sleep(2 * time.Hour) // the records expire
//	})
//
// The clock stops while a goroutine waits for a sync.Mutex, so a client that holds one across a request can hang the
// test. For franz-go, run the tests with -tags synctests.
//
// # Setup
//
// This version is not published. Add these lines to your go.mod, with the path of your checkout:
//
//	require github.com/travisjeffery/jocko v0.0.0
//	replace github.com/travisjeffery/jocko => ../jocko
package jockotest

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/provider"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
)

// A Broker is a running broker.
type Broker struct {
	tb      testing.TB
	cluster *Cluster // a standalone broker has one of its own
	local   *localcluster.Broker
}

// An Option configures a broker.
type Option func(*options)

type options struct {
	overrides config.Map
	dir       string
	logger    *slog.Logger
	users     map[string]string                // passwords by name
	authority func() (*certs.Authority, error) // nil without TLS

	inMemoryNetwork bool
	neighbor        *Broker // whose network to use, or nil
}

// newOptions applies opts to the defaults. It fails the test if a config key is unknown or its value is invalid.
func newOptions(tb testing.TB, opts []Option) options {
	tb.Helper()
	o := options{overrides: config.Map{config.AdminListener.Name: ""}, inMemoryNetwork: timing.IsVirtual()}
	for _, opt := range opts {
		opt(&o)
	}
	var err error
	if o.overrides, err = provider.Resolve(o.overrides, os.Environ()); err != nil {
		tb.Fatalf("jockotest: config %v", err)
	}
	for _, key := range slices.Sorted(maps.Keys(o.overrides)) {
		if config.BrokerKey(key) == nil {
			tb.Fatalf("jockotest: config %s: %s", key, config.NoEffectReason(key))
		}
		if err := config.CheckValue(key, o.overrides[key]); err != nil {
			tb.Fatalf("jockotest: config %s: %v", key, err)
		}
	}
	if _, isSet := o.overrides[config.SASLJAASConfig.Name]; !isSet && len(o.users) > 0 {
		o.overrides[config.SASLJAASConfig.Name] = formatPlainUsers(o.users)
	}
	return o
}

// Dir stores the data in a directory, which outlives the broker, instead of in memory. The broker ignores how full
// the disk is. To test a full disk, set log.dir.capacity.bytes.
func Dir(dir string) Option { return func(o *options) { o.dir = dir } }

// Config sets a key of server.properties. An unknown key or an invalid value fails the test when the broker starts.
func Config(key, value string) Option {
	return func(o *options) { o.overrides[key] = value }
}

// Authorizer enables authorization with ACLs. Everything is denied until an ACL allows it, except to the super users,
// which are principals such as "User:admin". A client that does not authenticate is "User:ANONYMOUS".
func Authorizer(superUsers ...string) Option {
	return func(o *options) {
		Config(config.AuthorizerClassName.Name, config.StandardAuthorizer)(o)
		Config(config.SuperUsers.Name, strings.Join(superUsers, ";"))(o)
	}
}

// SchemaRegistry serves a schema registry with Confluent's REST API on every broker; see Broker.SchemaRegistryURL. It
// has the broker's TLS settings and users.
func SchemaRegistry() Option { return Config(config.SchemaRegistryListener.Name, "0") }

// Logger sets the broker's logger. By default logs are discarded.
func Logger(l *slog.Logger) Option { return func(o *options) { o.logger = l } }

// waitTimeout bounds each method that waits for the cluster.
const waitTimeout = 30 * time.Second

// withWaitTimeout calls f with a context that ends after waitTimeout, and fails the test if f fails.
func withWaitTimeout(tb testing.TB, f func(context.Context) error) {
	tb.Helper()
	ctx, cancel := context.WithTimeoutCause(context.Background(), waitTimeout, fmt.Errorf("timed out after %v", waitTimeout))
	defer cancel()
	must(tb, f(ctx))
}

// must fails the test if err is not nil.
func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatalf("jockotest: %v", err)
	}
}

// Start starts a broker on a free port of 127.0.0.1 and stops it when the test ends. It fails the test if the broker
// cannot start. The configuration is the default, except that group.initial.rebalance.delay.ms is 0, so a new group
// does not wait for more members.
func Start(tb testing.TB, opts ...Option) *Broker {
	tb.Helper()
	return startCluster(tb, localcluster.Options{Nodes: 1, Standalone: true}, opts).Brokers[0]
}

// Start restarts a stopped or killed broker with the same data and address. It does nothing if the broker is running.
func (b *Broker) Start() {
	b.tb.Helper()
	err := b.local.Start(context.Background())
	if err != nil {
		_ = b.local.Stop() // err describes the failure
	}
	must(b.tb, err)
}

// SchemaRegistryURL returns the URL of the broker's schema registry, or "" without the option SchemaRegistry. On an
// in-memory network, an HTTP client must connect with Dial.
func (b *Broker) SchemaRegistryURL() string { return b.local.SchemaRegistryURL() }

// Addr returns the broker's client host:port. On an in-memory network, only Dial can connect to it.
func (b *Broker) Addr() string { return b.local.Addr() }

// Stop shuts the broker down cleanly, resuming it first if it is paused. It may be called more than once.
func (b *Broker) Stop() {
	b.tb.Helper()
	if err := b.local.Stop(); err != nil {
		b.tb.Errorf("jockotest: broker exited with error: %v", err)
	}
}

// Kill terminates an in-memory broker like kill -9: its connections break, written data is kept, and there is no
// clean shutdown. It may be called more than once.
func (b *Broker) Kill() {
	b.tb.Helper()
	must(b.tb, b.local.Kill())
}

// Restart stops the broker and starts it again on the same data and address.
func (b *Broker) Restart() {
	b.tb.Helper()
	b.Stop()
	b.Start()
}
