package localcluster

import (
	"net"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

// A broker in a test may accept any number of connections.
func TestClosedConnectionsAreReleased(t *testing.T) {
	cluster, err := New(Options{Nodes: 1, Standalone: true, Config: config.Map{"admin.listener": ""}})
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Stop()
	if err := cluster.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	b := cluster.Brokers[0]
	for range 1000 {
		c, err := net.Dial("tcp", b.Addr())
		if err != nil {
			t.Fatal(err)
		}
		if _, err = c.Write(make([]byte, 4)); err == nil { // a zero-length request is invalid
			_, _ = c.Read(make([]byte, 1)) // wait for the broker to disconnect
		}
		c.Close()
	}
	b.killSwitch.mu.Lock()
	defer b.killSwitch.mu.Unlock()
	if n := len(b.killSwitch.conns); n > 200 {
		t.Errorf("got %d tracked connections, want at most 200", n)
	}
}
