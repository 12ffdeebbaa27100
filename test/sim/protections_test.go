package sim

import (
	"bytes"
	"context"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

const retentionKey, month = "log.retention.ms", 30 * 24 * time.Hour

// withLedger runs a test on n brokers whose own configs have these values. The topic "ledger" has 10 records.
func withLedger(t *testing.T, n int, own config.Map, test func(*testing.T, *Cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, n, config.Map{
			"log.retention.check.interval.ms": "1000", "offsets.retention.check.interval.ms": "1000", "offsets.topic.num.partitions": "1",
		})
		defer c.Close()
		for _, m := range c.Machines {
			m.Configs = config.Map{}
			maps.Copy(m.Configs, own)
		}
		if n == 1 {
			maps.DeleteFunc(c.configs, func(key, _ string) bool { return strings.HasPrefix(key, "cluster.") })
		}
		c.startNumbered(t)
		c.createFilled("ledger", 1, int16(n), 10)
		test(t, c)
	})
}

func (c *Cluster) expectLedger(want int64) {
	c.t.Helper()
	c.awaitServing(c.t)
	time.Sleep(10 * time.Second)
	if got := c.countRecords("ledger"); got != want {
		c.t.Fatalf("the topic has %d records, want %d\n%s", got, want, chaos.Tail(c.Log()))
	}
}

// skipTime leaves a stopped machine as if it had run for a time, so that it trusts its later clock.
func (m *Machine) skipTime(d time.Duration) {
	m.ClockSkew = d
	chaos.Must(m.c.t, vfs.WriteAtomic(m.disk, trustedTimePath, []byte(time.Now().Add(d).Format(time.RFC3339))))
}

func TestForgottenLineStopsNode(t *testing.T) {
	withLedger(t, 1, config.Map{retentionKey: "-1"}, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		m.Stop()
		m.skipTime(month)
		delete(m.Configs, retentionKey)
		for range 2 { // as under a supervisor that restarts it
			m.expectStartError("To keep the protection, add:\n  log.retention.ms=-1\nTo accept the default instead, add:\n  log.retention.ms=604800000")
		}
		m.Configs[retentionKey] = "-1"
		m.Start()
		c.expectLedger(10)

		m.Stop()
		m.Configs[retentionKey] = "604800000"
		m.Start()
		c.expectLedger(0)
		m.Stop()
		delete(m.Configs, retentionKey)
		m.Start()
		c.awaitServing(t)
	})
}

func TestNewNodeMustKeepAsMuchAsCluster(t *testing.T) {
	withLedger(t, 3, config.Map{retentionKey: "-1"}, func(t *testing.T, c *Cluster) {
		replaced := c.Machines[2]
		replaced.Stop()
		replaced.Wipe()
		delete(replaced.Configs, retentionKey)
		replaced.expectStartError("lacks log.retention.ms, which this node had at its last start")
		replaced.Configs[retentionKey] = "-1"
		replaced.Start()

		added := c.NewMachine(4)
		added.Configs = config.Map{"node.id": "4"}
		c.Machines = append(c.Machines, added)
		added.expectStartError("lacks log.retention.ms, which the other nodes of the cluster have")
		added.Configs["log.retention.hours"] = "720"
		added.Start()
		c.expectLedger(10)
	})
}

// The configs of a node that has not been upgraded are unknown, so the upgraded ones speak for the cluster.
func TestNewNodeIsComparedWithUpgradedNodes(t *testing.T) {
	withLedger(t, 3, config.Map{retentionKey: "-1"}, func(t *testing.T, c *Cluster) {
		c.configureEnv = func(_ *nodeProcess, env *node.Env) { env.ForgetsProtections = true } // like version 1.0
		c.Machines[0].Stop()
		c.Machines[0].Start()
		c.awaitHealthy(t)
		c.configureEnv = nil
		added := c.NewMachine(4)
		c.Machines = append(c.Machines, added)
		added.expectStartError("lacks log.retention.ms, which the other nodes of the cluster have")
	})
}

// The node without the line exits whether it registers first or last.
func TestBootstrapNodeMustKeepAsMuchAsCluster(t *testing.T) {
	t.Parallel()
	for forgetful := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c := New(t, 1, 3, nil)
			defer c.Close()
			for i, m := range c.Machines {
				if m.MayFail = i == forgetful; !m.MayFail {
					m.Configs = config.Map{retentionKey: "-1"}
				}
				m.Start()
			}
			for range 2 {
				c.Machines[forgetful].checkExits("lacks log.retention.ms, which the other nodes of the cluster have")
			}
		})
	}
}

// While a default is raised and lowered on one node after another, any node can restart, and a node with either value can join.
func TestRollingChangeOfDefault(t *testing.T) {
	withLedger(t, 3, nil, func(t *testing.T, c *Cluster) {
		restart := func(m *Machine) {
			m.Stop()
			m.Start()
			c.awaitHealthy(t)
		}
		for _, value := range []string{"-1", "86400000"} {
			for _, m := range c.Machines[:2] {
				m.Configs[retentionKey] = value
				restart(m)
			}
			restart(c.Machines[2])
			unchanged := maps.Clone(c.Machines[2].Configs)
			delete(unchanged, "node.id")
			added := c.addBroker(unchanged)
			for _, m := range []*Machine{c.Machines[2], added} {
				m.Configs[retentionKey] = value
				restart(m)
			}
		}
		c.expectLedger(10)
	})
}

// expectHold checks that the cluster reports a hold of its retention once, with a reason and the command that ends it.
func (c *Cluster) expectHold(reason string) {
	c.t.Helper()
	c.mustCommand(func(ctx context.Context, adm client.Client) error {
		h, err := client.CheckHealth(ctx, adm)
		if err != nil {
			return err
		}
		cause := h.Find(health.RetentionHeld)
		if cause == nil || len(cause.Subjects) != 1 || !strings.Contains(cause.Subjects[0].Detail, reason) ||
			!strings.Contains(cause.Subjects[0].Detail, "jocko config unset cluster log.retention.hold") {
			c.t.Errorf("the health report has %+v, want a hold because of %q", cause, reason)
		}
		return nil
	})
}

func (c *Cluster) commitInLedger(offset int64) {
	c.mustCommand(func(ctx context.Context, adm client.Client) error {
		var offsets kadm.Offsets
		offsets.AddOffset("ledger", 0, offset, -1)
		return adm.CommitAllOffsets(ctx, "billing", offsets)
	})
}

func (c *Cluster) hasOffsetInLedger() (found bool) {
	c.mustCommand(func(ctx context.Context, adm client.Client) error {
		offsets, _ := adm.FetchOffsets(ctx, "billing") // an expired group is unknown
		_, found = offsets.Lookup("ledger", 0)
		return nil
	})
	return found
}

// The last entry of a sole voter's metadata log raises the retention, and then one of its bits flips.
func TestLostEndOfMetadataLog(t *testing.T) {
	for name, isClean := range map[string]bool{"clean stop": true, "crash": false} {
		t.Run(name, func(t *testing.T) {
			withLedger(t, 1, nil, func(t *testing.T, c *Cluster) {
				m := c.Machines[0]
				c.commitInLedger(4)
				c.setClusterConfig(retentionKey, "315360000000")
				if isClean {
					m.Stop()
				} else {
					m.Kill()
				}
				m.skipTime(month)
				m.rewriteFile(t, "__raft/*.wal", func(b []byte) { b[bytes.LastIndex(b, []byte("315360000000"))] ^= 1 })
				if isClean {
					for range 2 {
						m.expectStartError("rename /data/__raft/clean-stop to /data/__raft/lost-end")
					}
					chaos.Must(t, m.disk.Rename("/data/__raft/clean-stop", "/data/__raft/lost-end"))
				}
				for range 2 { // The hold survives a restart.
					m.Start()
					c.expectLedger(10)
					c.expectHold("may have lost its latest changes")
					if !c.hasOffsetInLedger() {
						t.Error("the group's offset has expired")
					}
					m.Stop()
				}
				m.Start()
				c.awaitServing(t)
				c.mustCommand(endRetentionHold)
				c.expectLedger(0)
				if c.hasOffsetInLedger() {
					t.Error("the group's offset has not expired after the hold")
				}
				m.Stop()
				m.Start()
				c.awaitHealthy(t)
			})
		})
	}
}

// Other voters have the lost entry, so nothing is in doubt.
func TestLostEndOfOneVoterNeedsNoHold(t *testing.T) {
	withLedger(t, 3, nil, func(t *testing.T, c *Cluster) {
		c.setClusterConfig(retentionKey, "315360000000")
		time.Sleep(time.Second)
		m := c.Machines[0]
		m.Kill()
		m.rewriteFile(t, "__raft/*.wal", func(b []byte) { b[bytes.LastIndex(b, []byte("315360000000"))] ^= 1 })
		m.Start()
		c.awaitServing(t)
		c.awaitHealthy(t)
	})
}

func TestCrashOfSoleVoterNeedsNoHold(t *testing.T) {
	withLedger(t, 1, nil, func(t *testing.T, c *Cluster) {
		for _, end := range []func(*Machine){(*Machine).Stop, (*Machine).Kill, (*Machine).Stop, (*Machine).LosePower} {
			end(c.Machines[0])
			c.Machines[0].Start()
			c.awaitServing(t)
			c.awaitHealthy(t)
		}
	})
}

func TestCorruptCheckpointKeepsRecordsDeleted(t *testing.T) {
	withLedger(t, 1, nil, func(t *testing.T, c *Cluster) {
		c.mustCommand(func(ctx context.Context, adm client.Client) error {
			var before kadm.Offsets
			before.AddOffset("ledger", 0, 4, -1)
			_, err := adm.DeleteRecords(ctx, before)
			return err
		})
		m := c.Machines[0]
		for i, corruption := range chaos.Corruptions {
			for _, file := range []string{"log-start-offset-checkpoint", "jocko-log-start-offsets"} {
				m.Kill()
				m.startCorrupted(t, rand.New(rand.NewPCG(uint64(i), 1)), file, corruption)
				c.expectLedger(6)
			}
		}
	})
}

// rewriteFile changes the contents of a file on a stopped machine.
func (m *Machine) rewriteFile(t *testing.T, pattern string, change func([]byte)) {
	name := m.pickFile(t, rand.New(rand.NewPCG(1, 1)), pattern)
	contents, err := vfs.ReadFile(m.disk, name)
	chaos.Must(t, err)
	change(contents)
	chaos.Must(t, vfs.WriteAtomic(m.disk, name, contents))
}
