package sim

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

const (
	distantBroker = 4
	// rejoinBound is how long a running broker may take to join the ISRs of its small logs.
	rejoinBound = 5 * time.Second
)

// TestDistantCampaign operates a cluster whose last broker is farther from the others than they are from each other.
// A move, a rolling restart, leadership transfers and a decommission must finish although one partition is never idle
// for a round trip. The clients and invariants are those of TestReplicatedCampaign. Any six consecutive seeds cover
// all distances with two and with three replicas.
func TestDistantCampaign(t *testing.T) {
	tier.Integration(t)
	for n := range uint64(cmp.Or(*chaos.ClustersFlag, 6)) {
		runSeed(t, *chaos.SeedFlag+n, distantHistory)
	}
}

func distantHistory(t *testing.T, seed uint64, trace io.Writer) {
	roundTrip := []time.Duration{2, 30, 150}[seed%3] * time.Millisecond
	replicas := [][]int32{{1, distantBroker}, {1, 2, distantBroker}}[seed%2]
	h := &replicated{r: rand.New(rand.NewPCG(seed, 12)), successes: map[string]*atomic.Int64{}}
	h.Cluster = New(t, seed, distantBroker, config.Map{
		"default.replication.factor": fmt.Sprint(len(replicas)), "min.insync.replicas": fmt.Sprint(len(replicas) - 1),
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		"admin.listener": "0.0.0.0:9680", "auto.balance.enable": "false", "auto.balance.delay.ms": "0",
	})
	defer h.traced(trace)()
	h.checker = newLogChecker(h.checkImages())
	h.outcomes = newOutcomes(h.checker.images.fail)
	h.configureEnv = func(r *nodeProcess, env *node.Env) {
		env.Calls = func(transport rpc.Caller) rpc.Caller { return transport }
		env.Fetches = func(transport rpc.Fetcher) rpc.Fetcher { return transport }
		h.checker.attach(r, env)
	}
	h.setDistance(roundTrip)
	h.startNumbered(t)
	h.create()
	h.moveBusyPartition([]int32{1, 2, 3}[:len(replicas)])

	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	running.Go(func() { h.checker.watch(ctx) })
	h.startClients(ctx, &running)
	producer := h.client(trimmedPartition)
	running.Go(func() { producer.repeat(ctx, roundTrip/3, producer.sendAcksOne) })
	if h.r.IntN(2) == 0 { // like Kafka Streams, which deletes what it has processed
		deleter := h.client(trimmedPartition)
		running.Go(func() { deleter.repeat(ctx, max(roundTrip/3, 10*time.Millisecond), deleter.deleteRecords) })
	}

	h.moveBusyPartition(replicas)
	for _, m := range slices.Backward(h.Machines) {
		h.restartSafely(m)
	}
	slices.Reverse(replicas)
	h.moveBusyPartition(replicas)
	h.transferLeadership(distantBroker)
	h.complete(decommission(1))
	h.awaitWithin(rejoinBound, "all replicas are in sync", h.fullyReplicated)
	h.checkClients()
}

// setDistance gives the links of the distant broker the round trip, and each other link at most a tenth of it.
func (h *replicated) setDistance(roundTrip time.Duration) {
	h.Note("broker %d is %v from the others", distantBroker, roundTrip)
	for _, m := range h.Machines {
		h.eachOther(m, func(o *Machine) {
			delay := upTo(h.r, roundTrip/20)
			if m.Number == distantBroker || o.Number == distantBroker {
				delay = roundTrip / 2
			}
			h.Net.Delay(m.IP, o.IP, delay)
		})
	}
}

// repeat sends a request after each interval until ctx ends.
func (c *stickyClient) repeat(ctx context.Context, interval time.Duration, request func(*chaos.Client) error) {
	defer c.close()
	for wait(ctx, interval) {
		_ = c.try(request) // it fails while leadership moves
	}
}

func (h *replicated) busyPartition() *metadata.Partition {
	return h.checker.images.image().Topic(replicatedTopic).Partitions[trimmedPartition]
}

func (h *replicated) moveBusyPartition(to []int32) {
	h.t.Helper()
	h.operate(balance.Start, balance.Operation{
		Kind: balance.Assignment, Topic: replicatedTopic, Partition: trimmedPartition, Replicas: to,
	})
	h.awaitWithin(rejoinBound, fmt.Sprint("the partition has moved to ", to), func() bool {
		return fmt.Sprint(h.busyPartition().Replicas) == fmt.Sprint(to) && h.fullyReplicated()
	})
}

// restartSafely is one step of a rolling restart.
func (h *replicated) restartSafely(m *Machine) {
	h.t.Helper()
	h.awaitWithin(rejoinBound, fmt.Sprint("it is safe to stop broker ", m.Number), func() bool {
		var check *client.StopCheck
		err := h.command(func(ctx context.Context, adm client.Client) (err error) {
			check, err = client.CheckStop(ctx, adm, []int32{int32(m.Number)}, false)
			return err
		})
		return err == nil && check.Safe
	})
	began := time.Now()
	m.Stop()
	if took := time.Since(began); took > rejoinBound {
		h.t.Errorf("broker %d took %v to stop", m.Number, took)
	}
	time.Sleep(upTo(h.r, time.Second))
	m.Start()
	h.awaitServing(h.t)
	h.awaitWithin(rejoinBound, fmt.Sprint("broker ", m.Number, " is ready and in sync"), func() bool {
		return h.fullyReplicated() && m.metric(h.t, "jocko_ready") == 1
	})
}

// transferLeadership elects the preferred leaders, of which the busy partition's is the given broker.
func (h *replicated) transferLeadership(to metadata.BrokerID) {
	h.t.Helper()
	c := h.client(trimmedPartition)
	defer c.close()
	h.awaitWithin(rejoinBound, fmt.Sprint("broker ", to, " leads"), func() bool {
		return c.try(c.elect) == nil && h.busyPartition().Leader == to
	})
}
