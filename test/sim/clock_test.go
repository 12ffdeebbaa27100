package sim

import (
	"context"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

const trustedTimePath = "/data/__raft/trusted-time"

// restartWithJumps restarts machines one at a time, with a wall clock that is ahead by the result's value in nanoseconds.
func (c *Cluster) restartWithJumps(machines ...*Machine) *atomic.Int64 {
	ahead := new(atomic.Int64)
	c.configureEnv = func(_ *nodeProcess, env *node.Env) {
		env.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	}
	for _, m := range machines {
		m.Stop()
		m.Start()
		c.awaitHealthy(c.t)
	}
	c.configureEnv = nil
	return ahead
}

// produceAhead appends a record to the ledger, from a producer whose clock is ahead.
func (c *Cluster) produceAhead(ahead time.Duration) {
	wire := c.Client(c.running())
	defer wire.Close()
	chaos.Must(c.t, wire.ProduceSync(c.t.Context(), &kgo.Record{Topic: "ledger", Timestamp: time.Now().Add(ahead)}).FirstErr())
}

// expectClockFaults checks how many brokers report each kind of a clock's fault.
func (c *Cluster) expectClockFaults(want map[health.Kind]int) {
	c.t.Helper()
	got := map[health.Kind]int{}
	c.mustCommand(func(ctx context.Context, adm client.Client) error {
		h, err := client.CheckHealth(ctx, adm)
		if err != nil {
			return err
		}
		for _, cause := range h.Causes {
			got[cause.Kind] = len(cause.Subjects)
		}
		return nil
	})
	if !maps.Equal(got, want) {
		c.t.Errorf("the health report has %v, want %v", got, want)
	}
}

func (c *Cluster) expectLedgerAndOffset(records int64) {
	c.t.Helper()
	c.expectLedger(records)
	if !c.hasOffsetInLedger() {
		c.t.Error("the group's offset has expired")
	}
}

func TestWrongClockOfSoleBrokerDeletesNothing(t *testing.T) {
	withLedger(t, 1, nil, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		c.commitInLedger(4)
		c.restartWithJumps(m).Store(int64(month))
		c.produceAhead(0)
		c.expectLedgerAndOffset(11)
		time.Sleep(timing.ClockProbation)
		c.expectLedgerAndOffset(11)
		c.expectClockFaults(map[health.Kind]int{health.ClockUnconfirmed: 1})

		m.ClockSkew = month
		for _, end := range []func(*Machine){(*Machine).Stop, (*Machine).Kill} {
			end(m)
			m.Start()
			c.expectLedgerAndOffset(11)
		}

		m.Stop()
		m.ClockSkew = 0
		m.Start()
		c.expectLedgerAndOffset(11)
		c.expectClockFaults(nil)
	})
}

// A jump expires neither the records in the bucket nor a tombstone, until it is confirmed.
func TestJumpKeepsTieredRecordsAndTombstones(t *testing.T) {
	own := config.Map{"remote.storage.url": "file://" + t.TempDir(), "log.cleaner.backoff.ms": "1000"}
	withLedger(t, 1, own, func(t *testing.T, c *Cluster) {
		ahead := c.restartWithJumps(c.Machines[0])
		wire := c.Client(c.running())
		defer wire.Close()
		for topic, configs := range map[string]map[string]*string{
			"tiered":    {"remote.storage.enable": new("true"), "local.retention.ms": new("1000"), "segment.ms": new("1000")},
			"compacted": {"cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0"), "segment.ms": new("1000")},
		} {
			_, err := kadm.NewClient(wire).CreateTopic(t.Context(), 1, 1, configs, topic)
			chaos.Must(t, err)
		}
		// write appends a record to both topics, which rolls their segments, and waits for the cleaner and the upload.
		write := func(key string, value []byte, timestamp time.Time) {
			for _, topic := range []string{"tiered", "compacted"} {
				r := &kgo.Record{Topic: topic, Key: []byte(key), Value: value, Timestamp: timestamp}
				chaos.Must(t, wire.ProduceSync(t.Context(), r).FirstErr())
			}
			time.Sleep(2 * time.Minute)
		}
		expectFirstRecords := func(isKept bool) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			for _, topic := range []string{"tiered", "compacted"} {
				consumer := c.Client(c.running(), kgo.ConsumeTopics(topic))
				records := consumer.PollRecords(ctx, 1).Records()
				consumer.Close()
				if len(records) == 0 || (records[0].Offset == 0) != isKept {
					t.Errorf("%s begins with %+v", topic, records)
				}
			}
		}
		write("deleted", nil, time.Now())
		write("other", []byte("before"), time.Now())
		ahead.Store(int64(month))
		for range 2 {
			write("other", []byte("unconfirmed"), time.Now())
		}
		expectFirstRecords(true)
		time.Sleep(timing.ClockProbation)
		for range 2 {
			write("other", []byte("confirmed"), time.Now().Add(month))
		}
		expectFirstRecords(false)
	})
}

// The file is as version 1.1 writes it. Virtual time begins on 2000-01-01.
func TestTrustedTimeIsRead(t *testing.T) {
	withLedger(t, 1, nil, func(t *testing.T, c *Cluster) {
		m := c.Machines[0]
		m.ClockSkew = month
		for _, step := range []struct {
			contents string
			records  int64
		}{{"2000-01-02T03:04:05Z\n", 10}, {"\x00\x00", 0}} {
			m.Stop()
			chaos.Must(t, vfs.WriteAtomic(m.disk, trustedTimePath, []byte(step.contents)))
			m.Start()
			c.expectLedger(step.records)
		}
	})
}

// The broker was really stopped for a month. It stays healthy, and its retention catches up without an operator.
func TestRetentionCatchesUpAfterLongStop(t *testing.T) {
	withLedger(t, 1, nil, func(t *testing.T, c *Cluster) {
		c.restartAfter(month)
		c.expectLedger(10)
		c.awaitHealthy(t)
		c.createFilled("other", 1, 1, 1)
		time.Sleep(timing.ClockProbation)
		c.expectLedger(0)
		c.expectClockFaults(nil)
	})
}

func TestShortRetentionAppliesToNewRecordsAfterLongStop(t *testing.T) {
	withLedger(t, 1, config.Map{retentionKey: "60000"}, func(t *testing.T, c *Cluster) {
		c.restartAfter(month)
		c.produceAhead(0)
		c.expectLedger(11)
		time.Sleep(time.Minute)
		c.expectLedger(0)
	})
}

func (c *Cluster) restartAfter(pause time.Duration) {
	c.Machines[0].Stop()
	time.Sleep(pause)
	c.Machines[0].Start()
	c.awaitServing(c.t)
}

func TestWrongClockOfLeaderDeletesNothing(t *testing.T) {
	withLedger(t, 3, nil, func(t *testing.T, c *Cluster) {
		c.commitInLedger(4)
		leader := c.Machines[c.partitions("ledger")[0].Replicas[0]-1]
		ahead := c.restartWithJumps(leader)
		for deadline := time.Now().Add(10 * time.Minute); c.partitions("ledger")[0].Leader != int32(leader.Number); time.Sleep(time.Second) {
			if time.Now().After(deadline) {
				t.Fatal("the preferred replica does not lead again")
			}
		}
		ahead.Store(int64(month))
		c.produceAhead(month)
		time.Sleep(time.Minute)
		c.expectLedgerAndOffset(11)
		c.expectClockFaults(map[health.Kind]int{health.ClockAhead: 1})
		ahead.Store(0)
		c.expectLedgerAndOffset(11)
		c.expectClockFaults(nil)
	})
}

// One time server misleads all nodes.
func TestWrongClocksOfClusterDeleteNothing(t *testing.T) {
	withLedger(t, 3, nil, func(t *testing.T, c *Cluster) {
		c.commitInLedger(4)
		c.restartWithJumps(c.Machines...).Store(int64(month))
		time.Sleep(2 * time.Minute)
		c.expectLedgerAndOffset(10)
		c.expectClockFaults(map[health.Kind]int{health.ClockUnconfirmed: 3})
	})
}

func TestOtherNodesConfirmClockAfterLongStop(t *testing.T) {
	withLedger(t, 3, nil, func(t *testing.T, c *Cluster) {
		m := c.Machines[2]
		m.Stop()
		chaos.Must(t, vfs.WriteAtomic(m.disk, trustedTimePath, []byte("1999-12-01T00:00:00Z\n")))
		m.Start()
		c.awaitHealthy(t)
		c.expectClockFaults(nil)
	})
}
