package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// TestBadNeighbours starts a node that doesn't belong to a cluster beside it. It must not get in, nobody
// may be held up, and the log must say what is wrong, in a line or two and not again and again.
func TestBadNeighbours(t *testing.T) {
	for _, test := range []struct {
		name    string
		prepare func(c, other *Cluster, bad *Machine)
		says    string
	}{
		{"another secret", func(_, _ *Cluster, bad *Machine) {
			bad.Configs = config.Map{"cluster.secret": "the secret of another cluster somewhere"}
		}, "cluster.secret"},
		{"the disk of another cluster", func(_, other *Cluster, bad *Machine) {
			bad.CopyDisk(other.Machines[0])
		}, "are of the cluster"},
		{"a copied disk", func(c, _ *Cluster, bad *Machine) {
			bad.CopyDisk(c.Machines[1])
			bad.MayRefuse = true
		}, "copied"},
		{"the id of another node", func(_, _ *Cluster, bad *Machine) {
			bad.Configs = config.Map{"node.id": "2"}
			bad.MayRefuse = true
		}, "has the same node.id"},
		{"a clock that is a year ahead", func(_, _ *Cluster, bad *Machine) {
			bad.Clock = 365 * 24 * time.Hour
		}, "clock"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				other := New(t, 2, 3, config.Map{})
				for _, m := range other.Machines {
					m.Start()
				}
				other.serves(t)
				other.Close()
				c := New(t, 1, 3, config.Map{})
				defer c.Close()
				for _, m := range c.Machines {
					m.Start()
				}
				c.serves(t)
				bad := c.Stranger(9)
				defer bad.Kill()
				test.prepare(c, other, bad)
				before := len(c.Log())
				bad.Start()
				l := c.NewLoad()
				select {
				case <-bad.Ready():
					t.Error("it serves")
				case <-time.After(30 * time.Second):
				}
				select {
				case <-bad.run.ended:
					if err := bad.run.err; err == nil || !strings.Contains(err.Error(), test.says) {
						t.Errorf("it ended with %v", err)
					}
				default:
					if bad.MayRefuse {
						t.Error("it still waits to take a member's place")
					}
				}
				l.Finish()
				time.Sleep(time.Second)
				l.Check(t)
				if l.failed > 0 {
					t.Errorf("%d requests of clients failed", l.failed)
				}
				var lines []string
				for line := range strings.Lines(c.Log()[before:]) {
					if strings.Contains(line, " isn't ") || strings.Contains(line, " WARN ") || strings.Contains(line, " ERROR ") {
						lines = append(lines, line)
					}
				}
				said := strings.Join(lines, "")
				if !strings.Contains(said, test.says) || len(lines) > 12 {
					t.Errorf("%d lines, which should speak of %q", len(lines), test.says)
				}
				if t.Failed() || testing.Verbose() {
					t.Log("\n" + said)
				}
			})
		})
	}
}
