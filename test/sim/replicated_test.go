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

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

const (
	replicatedTopic      = "replicated"
	replicatedPartitions = 3
	trimmedPartition     = 0 // the one whose records are deleted
)

// TestReplicatedCampaign injects faults into clusters of three to five nodes while clients produce, consume and
// commit offsets, with and without transactions, and an administrator moves partitions. The replication
// invariants must hold after every event. After the faults end, all replicas must rejoin the ISR, all clients must
// make progress and all transactions must complete. Finally the cluster must make progress under a slowdown.
//
// Three seeds of four have the default settings. Their faults include power cuts of all machines, and once the cluster has recovered,
// one more cut must fall inside one of replicatedActivities. The other seeds have log.write.caching=true.
func TestReplicatedCampaign(t *testing.T) {
	tier.Integration(t)
	for n := range uint64(cmp.Or(*chaos.ClustersFlag, 8)) {
		runSeed(t, *chaos.SeedFlag+n, replicatedHistory)
	}
}

// replicated is one run of TestReplicatedCampaign.
type replicated struct {
	*Cluster
	r         *rand.Rand // of the faults
	checker   *logChecker
	outcomes  *outcomes
	successes map[string]*atomic.Int64 // by client

	durable      bool     // the default, in which power loss loses nothing committed; otherwise log.write.caching is set
	lossyReplica *Machine // lost records and has not been in sync since, or nil
	wiped        bool     // a disk was lost; losing another could lose the voter majority
}

func replicatedHistory(t *testing.T, seed uint64, trace io.Writer) {
	r := rand.New(rand.NewPCG(seed, 11))
	h := &replicated{r: r, durable: seed%4 != 0, successes: map[string]*atomic.Int64{}}
	h.Cluster = New(t, seed, []int{3, 3, 4, 5}[r.IntN(4)], config.Map{
		"metadata.log.max.record.bytes.between.snapshots": []string{"1000", fiftyEntries}[r.IntN(2)],
		"replica.lag.time.max.ms":                         []string{"2000", "30000"}[r.IntN(2)],
		"min.insync.replicas":                             "2", // also when the offsets' topic is moved to two replicas
		// The coordinators' logs are compacted several times in a history.
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		"log.roll.ms": "5000", "log.cleaner.backoff.ms": "2000", "log.cleaner.min.cleanable.ratio": "0.01",
	})
	h.configs["log.dirs"] = "/data,/more"
	if !h.durable {
		h.configs["log.write.caching"] = "true"
	}
	defer h.traced(trace)()
	h.checker = newLogChecker(h.checkImages())
	h.outcomes = newOutcomes(h.checker.images.fail)
	h.configureEnv = h.injectProcessFaults
	h.startNumbered(t)
	h.create()

	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	running.Go(func() { h.checker.watch(ctx) })
	h.startClients(ctx, &running)
	faultCtx, stopFaults := context.WithCancel(ctx)
	administrator := h.client(trimmedPartition)
	running.Go(func() { administrator.administer(faultCtx) })

	h.randomizeLatency()
	for n := 0; n < 40 && !t.Failed(); n++ {
		// Short delays let a fault overlap the startup, election or truncation caused by the previous one.
		time.Sleep(time.Duration(r.IntN([]int{30, 500, 1000, 4000}[r.IntN(4)])) * time.Millisecond)
		h.injectReplicaFault()
	}
	stopFaults()
	if r.IntN(4) == 0 {
		time.Sleep(40 * time.Second) // let anything waiting for a stopped broker time out
	}
	h.heal()
	h.awaitServing(t)
	h.await("all replicas are in sync", h.fullyReplicated)
	h.checkClients()
	if h.durable {
		h.checkOutage(replicatedActivities[seed%uint64(len(replicatedActivities))])
	}
	h.checkProgressWhileSlow(r, h.durable)
}

// replicatedActivities lacks repairs, because the checker requires every replica to be readable at all times.
var replicatedActivities = []activity{truncating, moving, compacting, reusingJournal, replaying}

// checkOutage cuts the power of a healthy cluster inside an activity, and checks that the cluster recovers.
func (h *replicated) checkOutage(a activity) {
	h.interrupt(h.r, a, func(change int) bool {
		hasInterrupted := h.provokeAndCutPower(h.r, a, change, chaos.TP(replicatedTopic, h.r.Int32N(replicatedPartitions)))
		h.heal()
		h.awaitServing(h.t)
		h.await("all replicas are in sync", h.fullyReplicated)
		return hasInterrupted
	})
	h.checkClients()
}

// injectOutage cuts the power of all machines amid the other faults, inside an activity if that occurs soon, and starts most of them again.
func (h *replicated) injectOutage() {
	a := replicatedActivities[h.r.IntN(len(replicatedActivities))]
	h.cutPower(h.r, powerCut{during: a, change: 1 + h.r.IntN(a.changes), timeout: 3 * time.Second, trigger: h.heal})
	h.randomizeLatency()
	startOneByOne(h.r, h.shuffled(h.r)[h.r.IntN(2):])
}

// checkClients checks that all clients make progress, and that all transactions complete.
func (h *replicated) checkClients() {
	for name, count := range h.successes {
		before := count.Load()
		h.await(name+" makes progress", func() bool { return count.Load() > before })
	}
	for _, i := range txnPartitions {
		h.readEverywhere(i)
	}
}

func (h *replicated) startClients(ctx context.Context, running *sync.WaitGroup) {
	start := func(name string, run func(context.Context, func())) {
		count := new(atomic.Int64)
		h.successes[name] = count
		running.Go(func() { run(ctx, func() { count.Add(1) }) })
	}
	for i := range int32(replicatedPartitions) {
		start(fmt.Sprint("the producer of partition ", i), h.client(i).produce)
		acksOneProducer, consumer := h.client(i), h.client(i)
		running.Go(func() { acksOneProducer.produceAcksOne(ctx) })
		running.Go(func() { consumer.consume(ctx) })
	}
	start("transactional producer a", h.transactor("a").run)
	start("transactional producer b", h.transactor("b").run)
	start("the group", h.clientOf(offsetsLog).commit)
}

// readEverywhere reads the partition's current contents from each replica with read_committed.
func (h *replicated) readEverywhere(partition int32) {
	c, end := h.client(partition), int64(h.checker.end(partition))
	replicas := func() []metadata.BrokerID {
		return h.checker.images.image().Topic(replicatedTopic).Partitions[partition].Replicas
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
			return next >= end || !slices.Contains(replicas(), id) // the last reassignment may complete late
		})
	}
}

// newRand returns a random source for one goroutine.
func (h *replicated) newRand() *rand.Rand { return rand.New(rand.NewPCG(h.r.Uint64(), 0)) }

// injectProcessFaults gives a process a drifting wall clock that is up to a minute off, and delayed or duplicated
// RPCs.
func (h *replicated) injectProcessFaults(r *nodeProcess, env *node.Env) {
	calls, began := h.newRand(), time.Now()
	off, percent := time.Duration(h.r.IntN(121)-60)*time.Second, time.Duration(h.r.IntN(21)-10)
	env.Now = func() time.Time { return time.Now().Add(off + time.Since(began)*percent/100) }
	chaos.InjectCallFaults(h.t.Context(), env, calls)
	h.checker.attach(r, env)
}

// create creates the topic and triggers creation of the coordinators' topics.
func (h *replicated) create() {
	h.Note("the brokers have %v", h.configs)
	c := h.client(0)
	defer c.close()
	h.await("the topics are there", func() bool {
		h.Note("the topics are created: %v", c.try(func(conn *chaos.Client) error {
			return errors.Join(
				conn.CreateTopic(replicatedTopic, replicatedPartitions, map[string]string{"min.insync.replicas": h.configs["min.insync.replicas"]}),
				conn.Call(&protocol.FindCoordinatorRequest{CoordinatorKeys: []string{"a"}}, 4, &protocol.FindCoordinatorResponse{}),
				conn.Call(&protocol.FindCoordinatorRequest{CoordinatorKeys: []string{"a"}, KeyType: 1}, 4, &protocol.FindCoordinatorResponse{}))
		}))
		return h.leader(c.tp) != nil && h.leader(offsetsLog) != nil && h.leader(transactionsLog) != nil
	})
}

// randomizeLatency gives each link a few milliseconds of latency, so that the checker sees the states between
// messages.
func (h *replicated) randomizeLatency() {
	for _, m := range h.Machines {
		for _, o := range h.Machines {
			h.Net.Delay(m.IP, o.IP, time.Duration(1+h.r.IntN(10))*time.Millisecond)
		}
	}
}

func (h *replicated) await(what string, cond func() bool) {
	h.t.Helper()
	h.awaitWithin(time.Minute, what, cond)
}

func (h *replicated) awaitWithin(limit time.Duration, what string, cond func() bool) {
	h.t.Helper()
	for began := time.Now(); !cond(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > limit {
			h.t.Fatalf("timed out after %v waiting until %s", limit, what)
		}
	}
}

// leader returns the machine that leads a partition, nil if none does.
func (h *replicated) leader(tp chaos.Partition) *Machine {
	t := h.checker.images.image().Topic(tp.Topic)
	if t == nil || t.Partitions[tp.Index].Leader == metadata.NoLeader {
		return nil
	}
	return h.Machines[t.Partitions[tp.Index].Leader-1]
}

// fullyReplicated reports whether all replicas are in sync and no reassignment is in progress.
func (h *replicated) fullyReplicated() bool {
	for t := range h.checker.images.image().Topics() {
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
			return len(p.ISR) < len(p.Replicas) || len(p.Adding)+len(p.Removing) > 0
		}) {
			return false
		}
	}
	return true
}

// injectReplicaFault applies one random fault to a machine or the network.
func (h *replicated) injectReplicaFault() {
	if m := h.lossyReplica; m != nil && m.Up() && closed(m.Ready()) && h.fullyReplicated() {
		h.lossyReplica = nil
	}
	h.disturbFetchers()
	m := h.Machines[h.r.IntN(len(h.Machines))]
	// With min.insync.replicas=2, only one replica at a time may lose data.
	mayLoseData := h.lossyReplica == nil || h.lossyReplica == m
	switch what := h.r.IntN(20); {
	case !m.Up():
		h.Note("machine %d starts", m.Number)
		m.Start()
	case what < 3 && (mayLoseData || h.durable):
		policy := vfs.Policies()[h.r.IntN(len(vfs.Policies()))]
		h.Note("machine %d loses its power, and keeps: %v", m.Number, policy)
		m.crash(policy, h.r.Uint64())
		if !h.durable {
			h.lossyReplica = m
		}
	case what == 3 && mayLoseData && !h.wiped:
		h.Note("machine %d loses its disk", m.Number)
		m.Kill()
		m.Wipe()
		h.lossyReplica, h.wiped = m, true
	case what < 6:
		h.Note("machine %d is killed, and starts at once", m.Number)
		m.Kill()
		m.Start()
	case what < 8:
		h.Note("machine %d is stopped", m.Number)
		m.Stop()
	case what == 8:
		h.bridge(m)
	case what == 12 && h.durable:
		h.injectOutage()
	case what < 12:
		h.heal()
		h.randomizeLatency()
	default:
		h.injectFault(h.r)
	}
}

// disturbFetchers may stall one of a machine's connections, about half of which carry replica fetches, or change the number
// of fetchers with which a machine starts next. That overlaps with the other faults.
func (h *replicated) disturbFetchers() {
	m := h.Machines[h.r.IntN(len(h.Machines))]
	switch what := h.r.IntN(6); {
	case what < 2:
		d := upTo(h.r, 10*time.Second)
		h.Note("one connection of machine %d stalls for %v", m.Number, d)
		h.Net.StallConnection(m.IP, h.r.IntN(1000), d)
	case what == 2:
		m.Configs["num.replica.fetchers"] = fmt.Sprint(1 + h.r.IntN(4))
	}
}

// bridge partitions the other machines into two sides that are connected only through between.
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
