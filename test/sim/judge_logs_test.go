package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/test/chaos"
)

// logJudge keeps a ledger of all that was committed in one topic. After each event it waits until all nodes are at
// rest, and compares their replicas with the ledger. An event is an image that was applied, an answer of a node
// to another one, or an answer to a client.
type logJudge struct {
	images *imageJudge
	events chan struct{}

	mu        sync.Mutex
	processes []*process
	ledgers   [replicatedPartitions]ledger
}

// ledger is what was committed in a partition, as any broker or client has learned it.
type ledger struct {
	batches   map[record.Offset]entry
	sequences map[[3]int64]record.Offset // by producer id, epoch and sequence number
	end       record.Offset
	// An administrator has asked to delete the records below mayStart, and was told that those below mustStart are gone.
	mayStart, mustStart record.Offset
}

// entry tells one batch from another. A producer doesn't know the epoch, and says -1.
type entry struct {
	crc   uint32
	epoch record.LeaderEpoch
}

// process is what the judge sees of a node.
type process struct {
	*run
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

func newLogJudge(images *imageJudge) *logJudge {
	j := &logJudge{images: images, events: make(chan struct{}, 1)}
	for i := range j.ledgers {
		j.ledgers[i] = ledger{batches: map[record.Offset]entry{}, sequences: map[[3]int64]record.Offset{}}
	}
	return j
}

// equip lets the judge see a process.
func (j *logJudge) equip(r *run, env *node.Env) {
	calls := env.Calls
	env.Calls = func(plane rpc.Caller) rpc.Caller { return watchedCalls{calls(plane), j} }
	env.Observe = func(store *metadata.Store, replicas *replica.Replicas) {
		j.images.follow(r, store)
		store.Subscribe(func(_, _ *metadata.Image, _ *metadata.Delta) { j.event() })
		j.mu.Lock()
		defer j.mu.Unlock()
		j.processes = append(j.processes, &process{run: r, store: store, replicas: replicas})
	}
}

type watchedCalls struct {
	plane rpc.Caller
	judge *logJudge
}

func (w watchedCalls) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (rpc.Answer, error) {
	defer w.judge.event()
	return w.plane.Call(ctx, to, m)
}

func (j *logJudge) event() {
	select {
	case j.events <- struct{}{}:
	default:
	}
}

// watch judges until ctx ends.
func (j *logJudge) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-j.events:
			synctest.Wait()
			j.look()
		}
	}
}

func (j *logJudge) look() {
	topic := j.images.image().Topic(replicatedTopic)
	if topic == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.processes = slices.DeleteFunc(j.processes, func(p *process) bool { return p.killed.Load() || closed(p.ended) })
	for i, decided := range topic.Partitions {
		for _, p := range j.processes {
			if !closed(p.node.Ready()) {
				continue // the metadata may still speak of the process before it
			}
			if err := p.check(decided, &j.ledgers[i]); err != nil {
				j.images.fail("%v: broker %d, partition %d with %s", err, p.store.Self(), i, describe(decided))
			}
		}
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// check compares the process's replica of a partition with what the controller has decided last, and with the ledger.
func (p *process) check(decided *metadata.Partition, l *ledger) error {
	candidates := slices.Concat(decided.ISR, decided.ELR)
	mayLead := slices.Contains(candidates, p.store.Self())
	own, err := p.replicas.ByName(replicatedTopic, decided.ID)
	if err != nil || own.Stats().Offline {
		if mayLead && l.end > 0 && !p.stopping.Load() {
			return fmt.Errorf("I2: a broker may lead and has no log")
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
		return fmt.Errorf("I1, I2, I9: a log ends at %d, and all below %d is committed", s.Log.End(), until)
	case s.Log.Start() > l.mayStart:
		return fmt.Errorf("I8: a log starts at %d, and only records below %d were deleted", s.Log.Start(), l.mayStart)
	}
	if err := p.compared[decided.ID].compare(s.Log, until, l); err != nil {
		return err
	}
	if _, epoch := own.Leader(); !s.Leading || epoch != decided.LeaderEpoch {
		return nil
	}
	for _, id := range candidates {
		if !s.InSync.Counts(id) {
			return fmt.Errorf("I3: the leader commits without broker %d", id)
		}
	}
	if latest, err := own.ListOffset(-1, -1, false); err == nil && latest.Offset < l.end {
		return fmt.Errorf("I11: the leader says that the log ends at %d, and all below %d is committed", latest.Offset, l.end)
	}
	if s.Log.Start() < l.mustStart {
		return fmt.Errorf("deleted records are back: the leader's log starts at %d, not at %d", s.Log.Start(), l.mustStart)
	}
	return nil
}

// compare enters the batches of a log's files into the ledger, up to an offset.
func (c *cursor) compare(log *commitlog.Log, until record.Offset, l *ledger) error {
	if c.log != log || c.generation != log.Generation() {
		*c = cursor{log: log, generation: log.Generation()}
	}
	for c.next = max(c.next, log.Start()); c.next < until; {
		batches, _, err := log.ReadBytes(nil, c.next, 1<<20, log.End(), true)
		if err != nil || len(batches) == 0 {
			return fmt.Errorf("I4: nothing can be read at offset %d: %v", c.next, err)
		}
		if c.next, err = l.enter(batches, c.next, until); err != nil {
			return fmt.Errorf("I4: %w", err)
		}
	}
	return nil
}

// enter notes that the batches between two offsets are committed, and returns the offset behind them. It returns an
// error if they contradict the ledger.
func (l *ledger) enter(batches []byte, next, until record.Offset) (record.Offset, error) {
	for len(batches) > 0 && next < until {
		b, rest, err := record.Next(batches)
		if err != nil {
			return next, err
		}
		at, is := b.BaseOffset(), entry{b.Checksum(), b.LeaderEpoch()}
		if at > next {
			return next, fmt.Errorf("the offsets from %d to %d are missing", next, at)
		}
		was, known := l.batches[at]
		if known && (was.crc != is.crc || was.epoch != is.epoch && min(was.epoch, is.epoch) >= 0) {
			return next, fmt.Errorf("offset %d has the batch %+v, and %+v was committed there", at, is, was)
		}
		if !known || was.epoch < 0 {
			l.batches[at] = is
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

// with runs a client's part on the ledger of a partition. An error is a broken invariant.
func (j *logJudge) with(partition int32, f func(*ledger) error) {
	defer j.event()
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := f(&j.ledgers[partition]); err != nil {
		j.images.fail("I6: what a client was told of partition %d: %v", partition, err)
	}
}

// end returns the offset below which a partition is committed.
func (j *logJudge) end(partition int32) record.Offset {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.ledgers[partition].end
}

// knowingLeader returns the leader of a partition if that has heard of its leader epoch, or else NoLeader.
func (j *logJudge) knowingLeader(tp chaos.Partition) metadata.BrokerID {
	decided := j.images.image().Topic(tp.Topic).Partitions[tp.Index]
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, p := range j.processes {
		if own, err := p.replicas.ByName(tp.Topic, tp.Index); err == nil && p.store.Self() == decided.Leader {
			if _, epoch := own.Leader(); epoch == decided.LeaderEpoch {
				return decided.Leader
			}
		}
	}
	return metadata.NoLeader
}
