package sim

import (
	"context"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
)

// limitedMoves are configs under which only requested moves run, at 100 kB/s.
var limitedMoves = config.Map{
	"reassignment.throttled.rate": "100000", "auto.balance.enable": "false", "log.retention.ms": "-1",
}

// writeTo writes the given bytes per second to each partition of the topic "t" that a broker leads now. stop ends that,
// and returns the number of acknowledged records.
func (c *Cluster) writeTo(broker int32, rate int) (stop func() int64) {
	var partitions []int32
	for i, replicas := range c.assignments("t") {
		if replicas[0] == broker {
			partitions = append(partitions, int32(i))
		}
	}
	producer := c.Client(c.Machines, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite())
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	var acknowledged int64
	wg.Go(func() {
		for wait(ctx, time.Second) {
			for _, p := range partitions {
				r := &kgo.Record{Topic: "t", Partition: p, Value: make([]byte, rate)}
				if producer.ProduceSync(c.t.Context(), r).FirstErr() == nil {
					acknowledged++
				}
			}
		}
	})
	return sync.OnceValue(func() int64 {
		cancel()
		wg.Wait()
		producer.Close()
		return acknowledged
	})
}

func (c *Cluster) countReverts() int { return strings.Count(c.Log(), "reassignment reverted") }

// The partitions are written at 120 kB/s together, so their moves cannot run at the same time.
func TestMovesAllowForWrites(t *testing.T) {
	t.Parallel()
	withBrokers(t, 3, limitedMoves, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 12, 1, 50)
		stop := c.writeTo(3, 30_000)
		defer stop()
		c.complete(decommission(3))
		if written := stop(); c.countRecords("t") < 600+written || c.countReverts() > 0 {
			t.Errorf("got %d of %d records and %d reverted moves", c.countRecords("t"), 600+written, c.countReverts())
		}
	})
}

func TestMoveFasterThanLimitIsBlocked(t *testing.T) {
	t.Parallel()
	withBrokers(t, 2, limitedMoves, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 2, 1, 50)
		stop := c.writeTo(2, 150_000)
		defer stop()
		op := decommission(2)
		c.operate(balance.Start, op)
		c.awaitState(op, balance.StateBlocked)
		if s := c.operate(balance.Describe, op); !strings.Contains(fmt.Sprint(s.Blocked), "reassignment.throttled.rate is 100") {
			t.Errorf("got %+v, want the rate limit as the cause", s)
		}
		c.expectCounts("t", map[int32]int{1: 1, 2: 1}, nil)
		c.setClusterConfig("reassignment.throttled.rate", "5000000")
		c.awaitState(op, balance.StateDone)
		if written := stop(); c.countRecords("t") < 100+written {
			t.Errorf("got %d of %d records", c.countRecords("t"), 100+written)
		}
	})
}

// Both brokers reach the controller, but not each other.
func TestStalledMoveGoesToAnotherBroker(t *testing.T) {
	t.Parallel()
	withBrokers(t, 3, limitedMoves, nil, func(t *testing.T, c *Cluster) {
		c.createFilled("t", 6, 1, 10)
		controller := c.Controller()
		source := c.Machines[controller.Number%3]
		unreachable := c.Machines[source.Number%3]
		c.Net.Cut(source.IP, unreachable.IP)
		c.Net.Cut(unreachable.IP, source.IP)
		c.operate(balance.Start, decommission(int32(source.Number)))
		time.Sleep(2 * time.Minute)
		c.expectCounts("t", map[int32]int{int32(controller.Number): 4, int32(unreachable.Number): 2}, nil)
		if n := c.countRecords("t"); n != 60 || c.countReverts() != 1 {
			t.Errorf("got %d records and %d reverted moves, want 60 and 1", n, c.countReverts())
		}
	})
}

// separateDisks makes each top-level directory a file system of its own.
type separateDisks struct{ vfs.FS }

func (separateDisks) Device(dir string) (id uint64, err error) {
	for _, c := range path.Base(dir) {
		id = id<<8 | uint64(c)
	}
	return id, nil
}

// Broker 2 has two disks of 10 MB. The one with fewer partitions, which is its first choice, has less space.
func TestNewReplicaGoesToTheDiskWhereItFits(t *testing.T) {
	t.Parallel()
	configs := config.Map{"auto.balance.enable": "false", "log.retention.ms": "-1"}
	withBrokers(t, 1, configs, nil, func(t *testing.T, c *Cluster) {
		for name, records := range map[string]int{"huge": 1100, "first": 500, "second": 500} {
			c.createFilled(name, 1, 1, records)
		}
		c.createFilled("small", 1, 1, 1)
		c.configureEnv = func(_ *nodeProcess, env *node.Env) { env.FS = separateDisks{env.FS} }
		c.addBroker(config.Map{"log.dirs": "/a,/b", "log.dir.capacity.bytes": "10000000"})
		move := func(topic string) balance.Operation {
			return balance.Operation{Kind: balance.Assignment, Topic: topic, Replicas: []int32{2}}
		}
		if _, err := c.tryOperation(balance.Start, move("huge")); err == nil {
			t.Fatal("a replica that fits only in both disks together was accepted")
		}
		for _, topic := range []string{"first", "small", "second"} {
			c.complete(move(topic))
		}
		if a, b := c.countRecords("first"), c.countRecords("second"); a != 500 || b != 500 {
			t.Errorf("got %d and %d records, want 500 each", a, b)
		}
	})
}

// The operator takes longer than auto.balance.delay.ms for each broker.
func TestRacksAreIntroducedByRollingRestart(t *testing.T) {
	t.Parallel()
	for _, before := range []string{"", "old"} {
		setRack := func(m *Machine) {
			if before != "" {
				m.Configs["broker.rack"] = before
			}
		}
		withBrokers(t, 4, config.Map{"auto.balance.delay.ms": "5000"}, setRack, func(t *testing.T, c *Cluster) {
			c.createFilled("t", 12, 2, 1)
			time.Sleep(10 * time.Second)
			original := c.assignments()
			rackOf := func(id int32) int32 { return id % 2 }
			for _, m := range c.Machines {
				if now := c.assignments(); !reflect.DeepEqual(now, original) {
					t.Fatalf("from %q, before broker %d: replicas moved from %v to %v", before, m.Number, original, now)
				}
				m.Stop()
				m.Configs["broker.rack"] = fmt.Sprint(rackOf(int32(m.Number)))
				m.Start()
				time.Sleep(30 * time.Second)
			}
			if now := c.assignments(); slices.ContainsFunc(now, func(ids []int32) bool { return rackOf(ids[0]) == rackOf(ids[1]) }) {
				t.Errorf("from %q: replicas share a rack: %v", before, now)
			}
		})
	}
}
