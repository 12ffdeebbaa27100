package chaos

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// halfOpen is a flood of connections to an address, which begin a handshake and never end it.
type halfOpen struct {
	mu    sync.Mutex
	conns []net.Conn
}

// open adds n connections, as fast as they are taken.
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
					_, _ = conn.Write([]byte{22, 3, 1, 1, 0}) // a record of 256 bytes follows, says TLS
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

// TestHalfOpenConnections floods the port for other nodes of the active controller with 10,000 connections
// that say nothing, or half a word. No broker is fenced, and one that is killed meanwhile gets in again.
func TestHalfOpenConnections(t *testing.T) {
	c := NewCluster(t, t.TempDir(), 3, config.Map{"cluster.secret": "of this test alone"})
	at := c.place("t")
	leads := c.Controller()
	other, dies := (leads+1)%3, (leads+2)%3
	stop := make(chan struct{})
	gap := c.gaps(other, at[other], stop)
	addr := c.Brokers[leads].configs["cluster.listener"]

	var flood halfOpen
	defer flood.close()
	began := time.Now()
	flood.open(t, addr, 5000)
	t.Logf("5,000 connections in %v", time.Since(began))
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if ids := c.Brokers[other].alive(); ids != nil && len(ids) != len(c.Brokers) {
			t.Fatalf("only %v are alive\n%s", ids, Tail(c.Brokers[leads].Log.String()))
		}
	}
	c.Brokers[dies].Kill()
	c.Await(other, dies, false)
	var more sync.WaitGroup
	more.Go(func() { flood.open(t, addr, 5000) })
	t.Logf("a broker starts in %v", c.Brokers[dies].Start())
	more.Wait()
	c.Await(other, dies, true)
	close(stop)
	t.Logf("a producer of another broker waited %v at most", <-gap)
	if n := strings.Count(c.Brokers[leads].Log.String(), "handshakes at a time"); n == 0 || n > 5 {
		t.Errorf("the log speaks of the flood %d times\n%s", n, Tail(c.Brokers[leads].Log.String()))
	}
}
