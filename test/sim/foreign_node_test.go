package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestMisconfiguredNodeIsRejected starts a node that must not join the cluster. It must not disrupt clients, and the
// log must explain the problem in a few lines without repeating itself.
func TestMisconfiguredNodeIsRejected(t *testing.T) {
	tier.Integration(t)
	for _, test := range []struct {
		name        string
		prepare     func(c, other *Cluster, bad *Machine)
		wantMessage string
	}{
		{"another secret", func(_, _ *Cluster, bad *Machine) {
			bad.Configs = config.Map{"cluster.secret": "the secret of another cluster somewhere"}
		}, "cluster.secret"},
		{"the disk of another cluster", func(_, other *Cluster, bad *Machine) {
			bad.CopyDisk(other.Machines[0])
		}, "log directories belong to cluster"},
		{"a copied disk", func(c, _ *Cluster, bad *Machine) {
			bad.CopyDisk(c.Machines[1])
			bad.MayFail = true
		}, "cloned disk"},
		{"the id of another node", func(_, _ *Cluster, bad *Machine) {
			bad.Configs = config.Map{"node.id": "2"}
			bad.MayFail = true
		}, "has the same node.id"},
		{"a clock that is a year ahead", func(_, _ *Cluster, bad *Machine) {
			bad.ClockSkew = 365 * 24 * time.Hour
		}, "clock"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				other := New(t, 2, 3, config.Map{})
				for _, m := range other.Machines {
					m.Start()
				}
				other.awaitServing(t)
				other.Close()
				c := New(t, 1, 3, config.Map{})
				defer c.Close()
				for _, m := range c.Machines {
					m.Start()
				}
				c.awaitServing(t)
				bad := c.NewMachine(9)
				defer bad.Kill()
				test.prepare(c, other, bad)
				before := len(c.Log())
				bad.Start()
				l := c.NewLoad()
				select {
				case <-bad.Ready():
					t.Error("the misconfigured node became ready")
				case <-time.After(30 * time.Second):
				}
				select {
				case <-bad.process.node.Done():
					if err := bad.process.node.Wait(); err == nil || !strings.Contains(err.Error(), test.wantMessage) {
						t.Errorf("node exited with %v, want the expected error message", err)
					}
				default:
					if bad.MayFail {
						t.Error("the node is still waiting to replace a member")
					}
				}
				l.Finish()
				time.Sleep(time.Second)
				l.Check(t)
				if l.failed > 0 {
					t.Errorf("%d client requests failed", l.failed)
				}
				var lines []string
				for line := range strings.Lines(c.Log()[before:]) {
					if strings.Contains(line, " cluster bootstrap pending ") || strings.Contains(line, " WARN ") || strings.Contains(line, " ERROR ") {
						lines = append(lines, line)
					}
				}
				output := strings.Join(lines, "")
				if !strings.Contains(output, test.wantMessage) || len(lines) > 12 {
					t.Errorf("got %d lines, want at most 12 that mention %q", len(lines), test.wantMessage)
				}
				if t.Failed() || testing.Verbose() {
					t.Log("\n" + output)
				}
			})
		})
	}
}
