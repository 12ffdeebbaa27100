package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/test/chaos"
)

// logChecker keeps a ledger of everything committed in one topic. After each event it waits until all nodes are idle
// and compares their replicas with the ledger. An event is an applied image, an inter-node response or a client
// response.
type logChecker struct {
	images *imageChecker
	events chan struct{}

	mu        sync.Mutex
	processes []*process
	ledgers   [replicatedPartitions]ledger
}

// ledger holds the committed batches of a partition, as observed by any broker or client.
type ledger struct {
	batches   map[record.Offset]entry
	sequences map[[3]int64]record.Offset // by producer id, epoch and sequence number
	end       record.Offset
	// requestedStart is the highest DeleteRecords offset requested, and confirmedStart the highest acknowledged.
	requestedStart, confirmedStart record.Offset
}

// entry identifies a batch. Producers do not know the leader epoch and use -1.
type entry struct {
	crc   uint32
	epoch record.LeaderEpoch
}

// process is the checker's view of a node.
type process struct {
	*nodeProcess
	store    *metadata.Store
	replicas *replica.Replicas
	compared [replicatedPartitions]cursor
}

// cursor is how far a log was compared with the ledger.
type cursor struct {
	log        *commitlog.Log
	generation int64
	next       record.Offset
}

func newLogChecker(images *imageChecker) *logChecker {
	j := &logChecker{images: images, events: make(chan struct{}, 1)}
	for i := range j.ledgers {
		j.ledgers[i] = ledger{batches: map[record.Offset]entry{}, sequences: map[[3]int64]record.Offset{}}
	}
	return j
}

// attach connects the checker to a process.
func (j *logChecker) attach(r *nodeProcess, env *node.Env) {
	calls, fetches := env.Calls, env.Fetches
	env.Fetches = func(transport rpc.Fetcher) rpc.Fetcher { return watchedFetches{fetches(transport), j} }
	env.Calls = func(transport rpc.Caller) rpc.Caller { return watchedCalls{calls(transport), j} }
	env.Observe = func(store *metadata.Store, replicas *replica.Replicas) {
		j.images.follow(r, store)
		store.Subscribe(func(_, _ *metadata.Image, _ *metadata.Delta) { j.event() })
		j.mu.Lock()
		defer j.mu.Unlock()
		j.processes = append(j.processes, &process{nodeProcess: r, store: store, replicas: replicas})
	}
}

type watchedCalls struct {
	transport rpc.Caller
	checker   *logChecker
}

func (w watchedCalls) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (rpc.Response, error) {
	defer w.checker.event()
	return w.transport.Call(ctx, to, m)
}

type watchedFetches struct {
	transport rpc.Fetcher
	checker   *logChecker
}

func (w watchedFetches) Fetch(ctx context.Context, to metadata.BrokerID, m *protocol.FetchRequest, next rpc.NextFetch) error {
	defer w.checker.event()
	return w.transport.Fetch(ctx, to, m, func(r *protocol.FetchResponse, f *protocol.Frame) *protocol.FetchRequest {
		defer w.checker.event()
		return next(r, f)
	})
}

func (j *logChecker) event() {
	select {
	case j.events <- struct{}{}:
	default:
	}
}

// watch checks all replicas after each event until ctx is done.
func (j *logChecker) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-j.events:
			synctest.Wait()
			j.checkAll()
		}
	}
}

func (j *logChecker) checkAll() {
	topic := j.images.image().Topic(replicatedTopic)
	if topic == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.processes = slices.DeleteFunc(j.processes, func(p *process) bool { return p.killed.Load() || closed(p.node.Done()) })
	for i, state := range topic.Partitions {
		for _, p := range j.processes {
			if !closed(p.node.Ready()) {
				continue // the metadata may still describe the previous process
			}
			if err := p.check(state, &j.ledgers[i]); err != nil {
				j.images.fail("%v: broker %d, partition %d with %s", err, p.store.Self(), i, describe(state))
			}
		}
	}
}

// check compares the process's replica with the latest partition state and with the ledger.
func (p *process) check(state *metadata.Partition, l *ledger) error {
	candidates := slices.Concat(state.ISR, state.ELR)
	mayLead := slices.Contains(candidates, p.store.Self())
	own, err := p.replicas.ByName(replicatedTopic, state.ID)
	if err != nil || own.Stats().Offline {
		if mayLead && l.end > 0 && !p.stopping.Load() {
			return fmt.Errorf("leader completeness: an ISR or ELR member has no log")
		}
		return nil
	}
	s := own.Stats()
	until := s.HighWatermark
	if mayLead {
		until = max(until, l.end)
	}
	switch {
	case s.Log.End() < until:
		return fmt.Errorf("leader completeness: log ends at %d, but offsets below %d are committed", s.Log.End(), until)
	case s.Log.Start() > l.requestedStart:
		return fmt.Errorf("data loss: log starts at %d, but only records below %d were deleted", s.Log.Start(), l.requestedStart)
	}
	if !mayLead && !s.Leading {
		_, epoch := own.Leader()
		if _, _, err := own.NextFetch(epoch); err != nil {
			return nil // on a slow disk a truncation spans several events, and the log is compared after it
		}
	}
	if err := p.compared[state.ID].compare(s.Log, until, l); err != nil {
		return err
	}
	if _, epoch := own.Leader(); !s.Leading || epoch != state.LeaderEpoch {
		return nil
	}
	for _, id := range candidates {
		if !s.ISRState.InMaximalISR(id) {
			return fmt.Errorf("maximal ISR: the leader commits without broker %d", id)
		}
	}
	if latest, err := own.ListOffset(-1, -1, false); err == nil && latest.Offset < l.end {
		return fmt.Errorf("stale read: the leader reports latest offset %d, but offsets below %d are committed", latest.Offset, l.end)
	}
	if s.Log.Start() < l.confirmedStart {
		return fmt.Errorf("deleted records are back: the leader's log starts at %d, not at %d", s.Log.Start(), l.confirmedStart)
	}
	return nil
}

// compare checks the log's batches below until against the ledger and adds new ones.
func (c *cursor) compare(log *commitlog.Log, until record.Offset, l *ledger) error {
	if c.log != log || c.generation != log.Generation() {
		*c = cursor{log: log, generation: log.Generation()}
	}
	for c.next = max(c.next, log.Start()); c.next < until; {
		batches, _, err := log.ReadBytes(nil, c.next, 1<<20, log.End(), true)
		if err != nil || len(batches) == 0 {
			return fmt.Errorf("log matching: cannot read offset %d: %v", c.next, err)
		}
		if c.next, err = l.enter(batches, c.next, until); err != nil {
			return fmt.Errorf("log matching: %w", err)
		}
	}
	return nil
}

// enter records the batches from next to until as committed and returns the following offset. It returns an error if
// they contradict the ledger.
func (l *ledger) enter(batches []byte, next, until record.Offset) (record.Offset, error) {
	for len(batches) > 0 && next < until {
		b, rest, err := record.Next(batches)
		if err != nil {
			return next, err
		}
		at, got := b.BaseOffset(), entry{b.Checksum(), b.LeaderEpoch()}
		if at > next {
			return next, fmt.Errorf("the offsets from %d to %d are missing", next, at)
		}
		was, known := l.batches[at]
		if known && (was.crc != got.crc || was.epoch != got.epoch && min(was.epoch, got.epoch) >= 0) {
			return next, fmt.Errorf("offset %d has the batch %+v, and %+v was committed there", at, got, was)
		}
		if !known || was.epoch < 0 {
			l.batches[at] = got
		}
		if b.HasProducerID() && !b.IsControl() {
			sequence := [3]int64{int64(b.ProducerID()), int64(b.ProducerEpoch()), int64(b.BaseSequence())}
			if first, ok := l.sequences[sequence]; ok && first != at {
				return next, fmt.Errorf("one batch of an idempotent producer is at the offsets %d and %d", first, at)
			}
			l.sequences[sequence] = at
		}
		batches, next = rest, b.NextOffset()
		l.end = max(l.end, next)
	}
	return next, nil
}

// withLedger calls f with a partition's ledger on behalf of a client. An error from f is a violation.
func (j *logChecker) withLedger(partition int32, f func(*ledger) error) {
	defer j.event()
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := f(&j.ledgers[partition]); err != nil {
		j.images.fail("client consistency: partition %d: %v", partition, err)
	}
}

// end returns the offset below which a partition is committed.
func (j *logChecker) end(partition int32) record.Offset {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.ledgers[partition].end
}

// currentLeader returns the partition's leader if it has applied its leader epoch, or NoLeader.
func (j *logChecker) currentLeader(tp chaos.Partition) metadata.BrokerID {
	state := j.images.image().Topic(tp.Topic).Partitions[tp.Index]
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, p := range j.processes {
		if own, err := p.replicas.ByName(tp.Topic, tp.Index); err == nil && p.store.Self() == state.Leader {
			if _, epoch := own.Leader(); epoch == state.LeaderEpoch {
				return state.Leader
			}
		}
	}
	return metadata.NoLeader
}
