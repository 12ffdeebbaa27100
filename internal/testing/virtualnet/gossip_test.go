package virtualnet_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// TestGossip checks that packets arrive with their sender's address after the link's delay, and never across a cut
// link or from a killed process.
func TestGossip(t *testing.T) {
	inBubble(t, func(t *testing.T, n *virtualnet.Network) {
		listen := func(host string) memberlist.Transport {
			g, err := n.Host(host).Gossip(":7946")
			if err != nil {
				t.Fatal(err)
			}
			return g
		}
		a, b := listen(hostA), listen(hostB)
		send := func(text string) {
			if _, err := a.WriteTo([]byte(text), hostB+":7946"); err != nil {
				t.Error(err)
			}
		}
		send("at once")
		n.Cut(hostA, hostB)
		send("lost")
		n.Heal(hostA, hostB)
		n.Delay(hostA, hostB, time.Second)
		began := time.Now()
		send("late")
		for _, want := range []struct {
			text  string
			after time.Duration
		}{{"at once", 0}, {"late", time.Second}} {
			p := <-b.PacketCh()
			if string(p.Buf) != want.text || p.From.String() != hostA+":7946" ||
				time.Since(began) != want.after {
				t.Errorf("%q from %v after %v", p.Buf, p.From, time.Since(began))
			}
		}
		n.Host(hostA).Kill()
		send("of the dead")
		synctest.Wait()
		time.Sleep(2 * time.Second)
		select {
		case p := <-b.PacketCh():
			t.Errorf("got %q", p.Buf)
		default:
		}
		for _, g := range []memberlist.Transport{a, b} {
			if err := g.Shutdown(); err != nil {
				t.Error(err)
			}
		}
	})
}
