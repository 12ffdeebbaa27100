package broker_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/auth"
	"github.com/travisjeffery/jocko/internal/broker"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/script"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/jockotest"
)

// TestAccess runs the scripts in testdata/access against brokers with an authorizer. "deny TOPIC GROUP" denies all
// operations on those resource types; "all" and "nothing" are also accepted. The error codes in denied.txt are
// Apache Kafka 4.4's for the same requests.
//
// Every API must check all the permissions that it declares, and return an error on denial unless it declares why
// not.
func TestAccess(t *testing.T) {
	rejected, checked := make(map[protocol.Key]bool), make(map[protocol.Key][]string)
	script.Run(t, "testdata/access/*.txt", func(t *testing.T, file *script.Script) {
		g := &authorizingBroker{denied: make(map[string]bool), checked: checked, rejected: rejected}
		runScript(t, file, func(...jockotest.Option) server { return g.start(t) })
	})
	for _, row := range broker.Rows() {
		if row.Key == protocol.CreateDelegationToken || row.Key == protocol.DescribeDelegationToken {
			continue // they need an authenticated client: see TestDelegationTokenAuthorization
		}
		for _, perm := range row.Permissions {
			if !slices.Contains(checked[row.Key], perm) {
				t.Errorf("%v never checked %s", row.Key, perm)
			}
		}
		if len(row.Permissions) > 0 && rejected[row.Key] == row.Silent {
			t.Errorf("%v returns an error on denial: %v, but is declared silent: %v", row.Key,
				rejected[row.Key], row.Silent)
		}
	}
}

// authorizingBroker is a broker with an authorizer.
type authorizingBroker struct {
	node     *node.Node
	rejected map[protocol.Key]bool

	mu      sync.Mutex
	denied  map[string]bool // types of resources, or "all"
	key     protocol.Key    // of the current request
	checked map[protocol.Key][]string
}

func (g *authorizingBroker) start(t *testing.T) *authorizingBroker {
	n, err := node.New(config.Map{
		"listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": "", "log.dirs": "/jocko",
	}, node.Env{
		FS: vfs.NewVolatile(), Logger: slog.New(slog.DiscardHandler), Authorizer: g,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	select {
	case <-n.Ready():
	case err := <-done:
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	g.node = n
	return g
}

func (g *authorizingBroker) Addr() string { return g.node.Addr() }
func (g *authorizingBroker) Restart()     { panic("BUG: Restart is not supported") }

func (g *authorizingBroker) deny(types []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.denied)
	for _, w := range types {
		g.denied[w] = true
	}
}

// setCurrentAPI records the API of the next request.
func (g *authorizingBroker) setCurrentAPI(key protocol.Key) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.key = key
}

func (g *authorizingBroker) Allows(c auth.Client, op auth.Operation, r auth.Resource) bool {
	if c.Principal != auth.Anonymous || c.Host != "127.0.0.1" {
		panic("unexpected authorization for " + c.Principal.String() + " at " + c.Host)
	}
	if (r.Type == auth.Cluster) != (r.Name == auth.ClusterName) {
		panic("unexpected authorization of " + r.Type.String() + " " + r.Name)
	}
	return g.AllowsAny(c, op, r.Type)
}

func (g *authorizingBroker) AllowsAny(_ auth.Client, op auth.Operation, t auth.ResourceType) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.checked[g.key] = append(g.checked[g.key], op.String()+" "+t.String())
	return !g.denied["all"] && !g.denied[t.String()]
}
