package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/chaos"
)

const (
	replicatedTopic      = "replicated"
	replicatedPartitions = 3
	trimmedPartition     = 0 // the one whose records are deleted
)

// TestReplicatedCampaign disturbs clusters of three to five nodes whose partitions have replicas, while clients write, read
// and commit offsets, in transactions and without, and an administrator moves partitions. The invariants of docs/faults.md
// have to hold after every event. When all is well again, all replicas have to come in sync, all clients have to go on,
// and all transactions have to end. Finally the cluster has to make progress under a slowdown.
func TestReplicatedCampaign(t *testing.T) {
	for n := range uint64(cmp.Or(*chaos.ClustersFlag, 8)) {
		play(t, *chaos.SeedFlag+n, replicatedHistory)
	}
}

// replicated is one history.
type replicated struct {
	*Cluster
	r         *rand.Rand // of the faults
	judge     *logJudge
	outcomes  *outcomes
	successes map[string]*atomic.Int64 // by client

	durable   bool     // all topics have flush.messages=1, so a power cut takes nothing that is committed
	forgetful *Machine // has lost records, and wasn't seen in sync since; nil: none
	wiped     bool     // a disk was lost. A second one could cost the majority of votes
}

func replicatedHistory(t *testing.T, seed uint64, trace io.Writer) {
	r := rand.New(rand.NewPCG(seed, 11))
	h := &replicated{r: r, durable: r.IntN(4) == 0, successes: map[string]*atomic.Int64{}}
	h.Cluster = New(t, seed, []int{3, 3, 4, 5}[r.IntN(4)], config.Map{
		"metadata.log.max.record.bytes.between.snapshots": []string{"1000", fiftyEntries}[r.IntN(2)],
		"replica.lag.time.max.ms":                         []string{"2000", "30000"}[r.IntN(2)],
		"min.insync.replicas":                             "2", // also when the offsets' topic is moved to two replicas
		// The coordinators' logs are compacted several times in a history.
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		"log.roll.ms": "5000", "log.cleaner.backoff.ms": "2000", "log.cleaner.min.cleanable.ratio": "0.01",
	})
	if h.durable {
		h.configs["log.flush.interval.messages"] = "1"
	}
	defer h.traced(trace)()
	h.judge = newLogJudge(h.judgeImages())
	h.outcomes = newOutcomes(h.judge.images.fail)
	h.equip = h.roughen
	h.startNumbered(t)
	h.create()

	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	running.Go(func() { h.judge.watch(ctx) })
	h.startClients(ctx, &running)
	disturbed, calm := context.WithCancel(ctx)
	administrator := h.client(trimmedPartition)
	running.Go(func() { administrator.administer(disturbed) })

	h.spread()
	for n := 0; n < 40 && !t.Failed(); n++ {
		// Short pauses let a fault meet the start, the election or the truncation that the last one has caused.
		time.Sleep(time.Duration(r.IntN([]int{30, 500, 1000, 4000}[r.IntN(4)])) * time.Millisecond)
		h.disturb()
	}
	calm()
	if r.IntN(4) == 0 {
		time.Sleep(40 * time.Second) // whatever waits for a broker that is down has time to give up
	}
	h.heal()
	h.serves(t)
	h.await("all replicas are in sync", h.whole)
	for name, count := range h.successes {
		before := count.Load()
		h.await(name+" goes on", func() bool { return count.Load() > before })
	}
	for _, i := range transacted {
		h.readEverywhere(i)
	}
	h.checkProgressWhileSlow(r)
}

func (h *replicated) startClients(ctx context.Context, running *sync.WaitGroup) {
	start := func(name string, run func(context.Context, func())) {
		count := new(atomic.Int64)
		h.successes[name] = count
		running.Go(func() { run(ctx, func() { count.Add(1) }) })
	}
	for i := range int32(replicatedPartitions) {
		start(fmt.Sprint("the producer of partition ", i), h.client(i).produce)
		scribbler, consumer := h.client(i), h.client(i)
		running.Go(func() { scribbler.scribble(ctx) })
		running.Go(func() { consumer.consume(ctx) })
	}
	start("transactional producer a", h.transactor("a").run)
	start("transactional producer b", h.transactor("b").run)
	start("the group", h.clientOf(offsetsLog).commit)
}

// readEverywhere reads all that a partition has now from each of its replicas, with read_committed.
func (h *replicated) readEverywhere(partition int32) {
	c, end := h.client(partition), int64(h.judge.end(partition))
	replicas := func() []metadata.BrokerID {
		return h.judge.images.image().Topic(replicatedTopic).Partitions[partition].Replicas
	}
	for _, id := range replicas() {
		c.at = h.Machines[id-1]
		conn, err := c.at.connect()
		chaos.Must(h.t, err)
		defer conn.Close()
		next := int64(0)
		h.await(fmt.Sprintf("all transactions of %v have ended at broker %d", c.tp, id), func() bool {
			for from := int64(-1); from < next; {
				from = next
				next, _ = c.readCommitted(conn, from) // an error reads nothing
			}
			return next >= end || !slices.Contains(replicas(), id) // the administrator's last word may come late
		})
	}
}

// stream returns randomness for one goroutine.
func (h *replicated) stream() *rand.Rand { return rand.New(rand.NewPCG(h.r.Uint64(), 0)) }

// roughen gives a process a wall clock that is up to a minute off and drifts, and calls that come late or twice.
func (h *replicated) roughen(r *run, env *node.Env) {
	calls, began := h.stream(), time.Now()
	off, percent := time.Duration(h.r.IntN(121)-60)*time.Second, time.Duration(h.r.IntN(21)-10)
	env.Now = func() time.Time { return time.Now().Add(off + time.Since(began)*percent/100) }
	env.Calls = func(plane rpc.Caller) rpc.Caller { return chaos.RoughCalls(plane, calls) }
	h.judge.equip(r, env)
}

// create makes the topic, and has those of the coordinators made.
func (h *replicated) create() {
	h.Note("the brokers have %v", h.configs)
	c := h.client(0)
	defer c.close()
	h.await("the topics are there", func() bool {
		h.Note("the topics are created: %v", c.try(func(conn *chaos.Client) error {
			return errors.Join(
				conn.CreateTopic(replicatedTopic, replicatedPartitions, map[string]string{"min.insync.replicas": "2"}),
				conn.Call(&protocol.FindCoordinatorRequest{CoordinatorKeys: []string{"a"}}, 4, &protocol.FindCoordinatorResponse{}),
				conn.Call(&protocol.FindCoordinatorRequest{CoordinatorKeys: []string{"a"}, KeyType: 1}, 4, &protocol.FindCoordinatorResponse{}))
		}))
		return h.leader(c.tp) != nil && h.leader(offsetsLog) != nil && h.leader(transactionsLog) != nil
	})
}

// spread lets each message take a few milliseconds, so that the judge sees the states between two of them.
func (h *replicated) spread() {
	for _, m := range h.Machines {
		for _, o := range h.Machines {
			h.Net.Delay(m.IP, o.IP, time.Duration(1+h.r.IntN(10))*time.Millisecond)
		}
	}
}

func (h *replicated) await(what string, is func() bool) {
	h.t.Helper()
	for began := time.Now(); !is(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			h.t.Fatalf("after a minute it isn't true that %s", what)
		}
	}
}

// leader returns the machine that leads a partition, nil if none does.
func (h *replicated) leader(tp chaos.Partition) *Machine {
	t := h.judge.images.image().Topic(tp.Topic)
	if t == nil || t.Partitions[tp.Index].Leader == metadata.NoLeader {
		return nil
	}
	return h.Machines[t.Partitions[tp.Index].Leader-1]
}

// whole reports whether all replicas are in sync, and no partition moves.
func (h *replicated) whole() bool {
	for t := range h.judge.images.image().Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
			return len(p.ISR) < len(p.Replicas) || len(p.Adding)+len(p.Removing) > 0
		}) {
			return false
		}
	}
	return true
}

// disturb does one thing to a machine, or to the network.
func (h *replicated) disturb() {
	if m := h.forgetful; m != nil && m.Up() && closed(m.Ready()) && h.whole() {
		h.forgetful = nil
	}
	m := h.Machines[h.r.IntN(len(h.Machines))]
	// With min.insync.replicas=2, one replica at a time may lose what it has (I8).
	mayForget := h.forgetful == nil || h.forgetful == m
	switch what := h.r.IntN(20); {
	case !m.Up():
		h.Note("machine %d starts", m.Number)
		m.Start()
	case what < 3 && (mayForget || h.durable):
		keeps := vfs.Policies()[h.r.IntN(len(vfs.Policies()))]
		h.Note("machine %d loses its power, and keeps: %v", m.Number, keeps)
		m.crash(keeps, h.r.Uint64())
		if !h.durable {
			h.forgetful = m
		}
	case what == 3 && mayForget && !h.wiped:
		h.Note("machine %d loses its disk", m.Number)
		m.Kill()
		m.Wipe()
		h.forgetful, h.wiped = m, true
	case what < 6:
		h.Note("machine %d is killed, and starts at once", m.Number)
		m.Kill()
		m.Start()
	case what < 8:
		h.Note("machine %d is stopped", m.Number)
		m.Stop()
	case what == 8:
		h.bridge(m)
	case what < 12:
		h.heal()
		h.spread()
	default:
		h.fault(h.r)
	}
}

// bridge splits the other machines into two sides, which both reach only this one.
func (h *replicated) bridge(between *Machine) {
	h.Note("machine %d is the bridge between two sides", between.Number)
	others := slices.DeleteFunc(slices.Clone(h.Machines), func(m *Machine) bool { return m == between })
	for _, m := range others[:len(others)/2] {
		for _, o := range others[len(others)/2:] {
			h.Net.Cut(m.IP, o.IP)
			h.Net.Cut(o.IP, m.IP)
		}
	}
}
