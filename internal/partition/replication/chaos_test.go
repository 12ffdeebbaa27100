package replication

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/test/sim/replay"
)

var (
	seeds = flag.Int("seeds", 12, "number of fault histories to run")
	first = flag.Uint64("first", 1, "the seed of the first")
)

// values adds the values of batches to out, by offset.
func values(b []byte, out map[int64]string) error {
	for len(b) > 0 {
		batch, rest, err := record.Next(b)
		if err != nil {
			return err
		}
		r := record.Read(batch, record.Limits{})
		for r.Next() {
			out[int64(r.Record().Offset)] = string(r.Record().Value)
		}
		err = r.Err()
		r.Close()
		if err != nil {
			return err
		}
		b = rest
	}
	return nil
}

// history holds the values of the records that clients had acknowledged or read.
type history struct {
	mu    sync.Mutex
	acked map[int32]map[int64]string
	read  map[int32]map[int64]string
}

// awaitActivity waits until a fault is imminent or the controller has made a decision, or occasionally for less.
// Records written at other times would only slow the test.
func (w *testCluster) awaitActivity(ctx context.Context) bool {
	w.mu.Lock()
	decided, stirred := w.logGrew, w.faultImminent
	w.mu.Unlock()
	select {
	case <-decided:
		time.Sleep(time.Duration(w.n(40_000)) * time.Microsecond) // the change reaches the brokers meanwhile
	case <-stirred:
	case <-time.After(time.Duration(w.n([]int{5, 4000, 4000}[w.n(3)])) * time.Millisecond):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// wakeClients wakes all clients and returns while their records are in flight.
func (w *testCluster) wakeClients() {
	w.mu.Lock()
	close(w.faultImminent)
	w.faultImminent = make(chan struct{})
	w.mu.Unlock()
	time.Sleep(time.Duration(w.n(6000)) * time.Microsecond)
}

// anyClaimedLeader returns one of the replicas that consider themselves leader, or nil.
func (w *testCluster) anyClaimedLeader(index int32) *replica.Partition {
	var all []*replica.Partition
	for _, b := range w.alive() {
		if p, err := b.replicas.ByName("t", index); err == nil && p.Stats().Leading {
			all = append(all, p)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all[w.n(len(all))]
}

// produce writes records sequentially to any replica that claims to lead.
func (w *testCluster) produce(ctx context.Context, producer int, partitions int, h *history) {
	build := record.NewBuilder(record.None, 0)
	for i := 0; w.awaitActivity(ctx); i++ {
		index := int32(w.n(partitions))
		p := w.anyClaimedLeader(index)
		if p == nil {
			continue
		}
		value := fmt.Sprint(producer, "-", i)
		all := w.n(4) > 0 // with acks=1 a leader takes records though too few are in sync
		build.Reset()
		build.Append(1000, nil, []byte(value))
		a, err := p.Append(slices.Clone(build.Build()), nil, replica.AppendOptions{
			Version: 12, AllISR: all, Now: time.UnixMilli(1000), Verified: commitlog.NotOngoing,
		})
		if err != nil || !all {
			continue
		}
		if p.AwaitCommitted(ctx, a, time.Now().Add(time.Duration(w.n(3000))*time.Millisecond)) == nil {
			h.mu.Lock()
			h.acked[index][int64(a.First)] = value
			h.mu.Unlock()
		}
	}
}

// consume reads from leaders and records the values for later verification.
func (w *testCluster) consume(ctx context.Context, partitions int, h *history) {
	at := make([]record.Offset, partitions)
	for w.awaitActivity(ctx) {
		index := w.n(partitions)
		p := w.anyClaimedLeader(int32(index))
		if p == nil {
			continue
		}
		if w.n(20) == 0 {
			at[index] = 0
		}
		res, err := p.Read(nil, replica.ReadParams{
			Offset: at[index], MaxBytes: 1 << 16, MinOne: true, CurrentEpoch: -1, LastFetchedEpoch: -1,
		})
		if err != nil {
			continue
		}
		got := make(map[int64]string)
		if b, err := bytesOf(res.Records); err == nil && values(b, got) == nil {
			h.mu.Lock()
			for o, v := range got {
				if o < int64(at[index]) || o >= int64(res.HighWatermark) {
					continue
				}
				if was, ok := h.read[int32(index)][o]; ok && was != v {
					w.Errorf("value at offset %d changed from %s to %s", o, was, v)
				}
				h.read[int32(index)][o] = v
			}
			h.mu.Unlock()
			at[index] = min(at[index]+record.Offset(len(got)), res.HighWatermark)
		}
	}
}

// TestAcknowledgedRecordsSurviveFaults injects kills, power failures, network partitions, message loss, stalled
// connections and changes of the number of fetchers. Every acknowledged or consumed record must end up on
// all replicas.
func TestAcknowledgedRecordsSurviveFaults(t *testing.T) {
	for seed := *first; seed < *first+uint64(*seeds); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			replay.Test(t, seed, func(t *testing.T, trace io.Writer) { runHistory(t, seed, trace) })
		})
	}
}

const partitions = 2

func runHistory(t *testing.T, seed uint64, trace io.Writer) {
	w := newTestCluster(t, seed)
	w.trace = trace
	w.fetcherCount = 4
	for id := 1; id <= 3; id++ {
		w.start(metadata.BrokerID(id), vfs.NewMem())
	}
	w.waitFor("unfenced", func() bool {
		n := 0
		for b := range w.store.Image().Brokers() {
			if !b.Fenced {
				n++
			}
		}
		return n == 3
	})
	durable := seed%4 == 0
	w.create(w.alive()[0], partitions, durable)
	h := &history{acked: make(map[int32]map[int64]string), read: make(map[int32]map[int64]string)}
	for i := range int32(partitions) {
		h.acked[i], h.read[i] = make(map[int64]string), make(map[int64]string)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for producer := range 3 {
		clients.Go(func() { w.produce(ctx, producer, partitions, h) })
	}
	clients.Go(func() { w.consume(ctx, partitions, h) })
	clients.Go(func() { w.monitorInvariants(ctx) })
	w.injectFaults(durable)
	w.waitFor("whole", func() bool { return w.fullyReplicated(partitions) && w.allRegistered() })
	w.wakeClients()
	cancel()
	clients.Wait()
	w.waitFor("alike", w.replicasMatch)
	w.check(h)
}

// injectFaults injects faults for a while and then heals them. A topic in durable mode must survive a power failure
// of all brokers; otherwise only one replica may lose data at a time.
func (w *testCluster) injectFaults(durable bool) {
	off := make(map[int]*vfs.Mem)
	lossy := 0 // the broker that lost power and has not rejoined the ISR
	for range 12 {
		// Short pauses let a fault meet the election or the truncation that the last one has caused.
		time.Sleep(time.Duration(w.n([]int{50, 500, 1000, 5000}[w.n(4)])) * time.Millisecond)
		w.wakeClients()
		if w.fullyReplicated(partitions) && w.allRegistered() {
			lossy = 0
		}
		w.disturbFetchers()
		id := 1 + w.n(3)
		fs, dead := off[id]
		switch what := w.n(10); {
		case dead:
			delete(off, id)
			w.start(metadata.BrokerID(id), fs)
		case durable && what < 6 || what < 3 && (lossy == 0 || lossy == id):
			policies := vfs.Policies()
			off[id], lossy = w.kill(metadata.BrokerID(id), policies[w.n(len(policies))]), id
		case what < 5:
			off[id] = w.kill(metadata.BrokerID(id), vfs.Written)
		case what < 6:
			w.start(metadata.BrokerID(id), w.kill(metadata.BrokerID(id), vfs.Written))
		case what < 7: // leadership moves without a fault
			if b := w.anyLiveBroker(); b != nil {
				b.client.ElectLeaders(w.Context(), &protocol.ElectLeadersRequest{TimeoutMs: 1000})
			}
		case what < 8:
			w.isolate(metadata.BrokerID(id))
		default:
			w.heal(metadata.BrokerID(id))
		}
	}
	w.lossless.Store(true)
	for id := 1; id <= 3; id++ {
		w.heal(metadata.BrokerID(id))
		if fs, dead := off[id]; dead {
			w.start(metadata.BrokerID(id), fs)
		}
	}
}

// disturbFetchers may stall one of a broker's fetchers, or change their number. That overlaps with the other faults.
func (w *testCluster) disturbFetchers() {
	b := w.anyLiveBroker()
	switch what := w.n(4); {
	case b == nil:
	case what == 0:
		b.stallFetcher(w.n(partitions), time.Duration(w.n(8000))*time.Millisecond)
	case what == 1:
		b.moves.SetFetcherCount(1 + w.n(4))
	}
}

// allRegistered reports whether all three brokers are running and registered with their current epochs.
func (w *testCluster) allRegistered() bool {
	img := w.store.Image()
	return len(slices.DeleteFunc(w.alive(), func(b *broker) bool { return !b.registeredIn(img) })) == 3
}

func (b *broker) registeredIn(img *metadata.Image) bool {
	known := img.Broker(b.id)
	return known != nil && known.Epoch == b.client.BrokerEpoch()
}

// checkInvariants checks that every electable replica has all committed records and is in the leader's maximal ISR.
func (w *testCluster) checkInvariants(committed *[partitions]record.Offset) {
	img, alive := w.store.Image(), w.alive()
	for i, decided := range img.Topic("t").Partitions {
		candidates := slices.Concat(decided.ISR, decided.ELR)
		for _, b := range alive {
			p, err := b.replicas.ByName("t", decided.ID)
			if err != nil || p.Log() == nil || !b.registeredIn(img) {
				continue
			}
			s := p.Stats()
			committed[i] = max(committed[i], s.HighWatermark)
			if slices.Contains(candidates, b.id) && s.Log.End() < committed[i] {
				w.Errorf("broker %d has log end offset %d, below committed offset %d, but is a leader candidate in %+v", b.id, s.Log.End(), committed[i], decided)
			}
			if _, epoch := p.Leader(); s.Leading && epoch == decided.LeaderEpoch &&
				slices.ContainsFunc(candidates, func(id metadata.BrokerID) bool { return !s.ISRState.InMaximalISR(id) }) {
				w.Errorf("broker %d: maximal ISR of %+v omits a leader candidate of %+v", b.id, s.ISRState, decided)
			}
		}
	}
}

// monitorInvariants checks the invariants after each event, once the brokers are quiescent, until ctx is done or a
// check fails.
func (w *testCluster) monitorInvariants(ctx context.Context) {
	var committed [partitions]record.Offset
	for !w.Failed() {
		select {
		case <-ctx.Done():
			return
		case <-w.events:
			synctest.Wait()
			w.checkInvariants(&committed)
		}
	}
}

// replicasMatch reports whether all replicas store and expose the same records.
func (w *testCluster) replicasMatch() bool {
	for i := range int32(partitions) {
		for _, b := range w.alive() {
			p, err := b.replicas.ByName("t", i)
			if err != nil || p.Log() == nil || p.HighWatermark() != p.Log().End() {
				return false
			}
			if q, err := w.alive()[0].replicas.ByName("t", i); err != nil || q.Log().End() != p.Log().End() {
				return false
			}
		}
	}
	return true
}

func (w *testCluster) check(h *history) {
	acked := 0
	for i := range int32(partitions) {
		var one map[int64]string
		for _, b := range w.alive() {
			p, err := b.replicas.ByName("t", i)
			if err != nil {
				w.Fatal(err)
			}
			all, err := contents(p.Log())
			if err != nil {
				w.Fatal(err)
			}
			if one == nil {
				one = all
			} else if fmt.Sprint(one) != fmt.Sprint(all) {
				w.Errorf("partition %d: records on broker %d differ from the first replica", i, b.id)
			}
			for what, observed := range map[string]map[int64]string{"acknowledged": h.acked[i], "read": h.read[i]} {
				for o, v := range observed {
					if all[o] != v {
						w.Errorf("partition %d, broker %d: %s was %s at offset %d, but the log has %q", i, b.id, v,
							what, o, all[o])
					}
				}
			}
		}
		acked += len(h.acked[i])
	}
	w.Logf("%d records were acknowledged", acked)
}
