package chaos

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// halfOpen is a flood of connections that never complete their handshake.
type halfOpen struct {
	mu    sync.Mutex
	conns []net.Conn
}

// open opens n connections as fast as they are accepted.
func (h *halfOpen) open(t *testing.T, addr string, n int) {
	var all sync.WaitGroup
	for worker := range 20 {
		all.Go(func() {
			for i := range n / 20 {
				conn, err := net.DialTimeout("tcp", addr, 10*time.Second)
				if err != nil {
					t.Errorf("connection %d of worker %d: %v", i, worker, err)
					return
				}
				if i%2 == 0 {
					_, _ = conn.Write([]byte{22, 3, 1, 1, 0}) // TLS header of a 256-byte record
				}
				h.mu.Lock()
				h.conns = append(h.conns, conn)
				h.mu.Unlock()
			}
		})
	}
	all.Wait()
}

func (h *halfOpen) close() {
	for _, conn := range h.conns {
		_ = conn.Close()
	}
}

// TestHalfOpenConnections floods the active controller's inter-node port with 10,000 connections that send nothing
// or a partial handshake. No broker may be fenced, and a broker killed during the flood must rejoin.
func TestHalfOpenConnections(t *testing.T) {
	tier.Integration(t)
	c := NewCluster(t, t.TempDir(), 3, config.Map{"cluster.secret": "of this test alone"})
	at := c.createSpreadTopic("t")
	controllerIndex := c.Controller()
	other, victim := (controllerIndex+1)%3, (controllerIndex+2)%3
	stop := make(chan struct{})
	gap := c.measureMaxGap(other, at[other], stop)
	addr := c.Brokers[controllerIndex].configs["cluster.listener"]

	var flood halfOpen
	defer flood.close()
	began := time.Now()
	flood.open(t, addr, 5000)
	t.Logf("5,000 connections in %v", time.Since(began))
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if ids := c.Brokers[other].alive(); ids != nil && len(ids) != len(c.Brokers) {
			t.Fatalf("got live brokers %v, want all\n%s", ids, Tail(c.Brokers[controllerIndex].Log.String()))
		}
	}
	c.Brokers[victim].Kill()
	c.Await(other, victim, false)
	var more sync.WaitGroup
	more.Go(func() { flood.open(t, addr, 5000) })
	t.Logf("broker started in %v", c.Brokers[victim].Start())
	more.Wait()
	c.Await(other, victim, true)
	close(stop)
	t.Logf("longest producer stall on another broker: %v", <-gap)
	if n := strings.Count(c.Brokers[controllerIndex].Log.String(), "concurrent TLS handshakes"); n == 0 || n > 5 {
		t.Errorf("the flood was logged %d times\n%s", n, Tail(c.Brokers[controllerIndex].Log.String()))
	}
}
