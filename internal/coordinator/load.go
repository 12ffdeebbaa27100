package coordinator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// loadBytes is the read size used when replaying the log.
const loadBytes = 1 << 20

// loadBuffers double-buffers a load: one chunk is read while the previous one is replayed.
type loadBuffers [2][loadBytes]byte

// loadPool shares buffers between loads, so a broker needs them only for concurrent loads rather than for every
// partition it leads.
var loadPool = pool.NewPool(nil, func(b *loadBuffers) {
	pool.PoisonBytes(b[0][:])
	pool.PoisonBytes(b[1][:])
})

// loadProgress is the load state that other goroutines may read.
type loadProgress struct {
	bytes atomic.Int64 // replayed so far
	ns    atomic.Int64 // duration of the last complete load
	// outage is nil while the state is loaded.
	outage atomic.Pointer[Outage]
}

// An Outage describes a shard that has no state, and therefore rejects all operations.
type Outage struct {
	Index int32 // of the partition
	Since time.Time
	Err   error // of the last attempt to load the state; nil during the first one
}

// recordOutage records that the shard has no state, and why.
func (s *Shard) recordOutage(err error) {
	next := Outage{Index: s.Index, Since: time.Now(), Err: err}
	if current := s.loaded.outage.Load(); current != nil {
		next.Since = current.Since
	}
	s.loaded.outage.Store(&next)
}

// Outages returns the shards that are loading their state or have failed to, in no particular order. It does not block.
func (r *Runtime) Outages() (outages []Outage) {
	for _, s := range r.Shards() {
		if o := s.loaded.outage.Load(); o != nil {
			outages = append(outages, *o)
		}
	}
	return outages
}

// load replays the log into a new state machine. Meanwhile operations fail with COORDINATOR_LOAD_IN_PROGRESS.
func (s *Shard) load(ctx context.Context) error {
	s.unavailableErr = protocol.ErrCoordinatorLoadInProgress
	s.loaded.bytes.Store(0)
	if err := s.awaitLeadership(ctx); err != nil {
		return err
	}
	if err := s.acquireLoadSlot(ctx); err != nil {
		return err
	}
	defer func() { <-s.options.loads }()
	start := time.Now()
	m := s.options.New(s)
	next, err := s.replayInto(ctx, m)
	if err != nil {
		s.cancelTimers()
		m.Unloaded()
		return err
	}
	s.machine, s.next, s.unavailableErr = m, next, nil
	s.loaded.ns.Store(int64(time.Since(start)))
	s.loaded.outage.Store(nil)
	if n := s.loaded.bytes.Load(); n > 0 {
		s.logger.Info("coordinator loaded", "bytes", n, "ms", time.Since(start).Milliseconds())
	}
	return nil
}

// replayInto replays the log into m and returns the log end offset. A panic in the state machine becomes an error.
func (s *Shard) replayInto(ctx context.Context, m StateMachine) (next record.Offset, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic during log replay: %v", r)
		}
	}()
	if next, err = s.replay(ctx, m); err == nil {
		s.current = actor{}
		m.Loaded()
	}
	return next, err
}

// leadershipWait is how long operations wait for the local replica to become leader before they get a retriable
// error. A partition that was just created for them opens in less time.
const leadershipWait = time.Second

// awaitLeadership waits until the local replica leads in the shard's epoch. With a slow disk, the replica's role
// change can lag behind the metadata.
func (s *Shard) awaitLeadership(ctx context.Context) error {
	var inbox chan *op // while nil, operations stay queued
	timeout := time.NewTimer(leadershipWait)
	defer timeout.Stop()
	for {
		_, _, err := s.log.BoundsAsLeader(s.Epoch)
		switch protocol.Error(protocol.CodeOf(err)) {
		case protocol.ErrUnknownLeaderEpoch, protocol.ErrNotLeaderOrFollower,
			protocol.ErrFencedLeaderEpoch: // not yet the leader, or deposed, in which case ctx ends
		default:
			return err
		}
		select {
		case <-s.watcher.C:
			s.marked = s.watcher.Drain(s.marked[:0])
		case <-timeout.C:
			inbox = s.inbox
		case o := <-inbox:
			s.runOp(o)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// acquireLoadSlot waits for a load slot, which bounds buffer memory. If the log is empty, operations stay queued
// instead of failing, since the topic was probably just created for them.
func (s *Shard) acquireLoadSlot(ctx context.Context) error {
	inbox := s.inbox
	if start, end, err := s.log.BoundsAsLeader(s.Epoch); err == nil && start == end {
		inbox = nil
	}
	for {
		select {
		case s.options.loads <- struct{}{}:
			return nil
		case o := <-inbox:
			s.runOp(o)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// replay replays the log into m and returns the log end offset. On every path it keeps the buffers until the reader
// has exited and the last chunk is replayed.
func (s *Shard) replay(ctx context.Context, m StateMachine) (record.Offset, error) {
	next, end, err := s.log.BoundsAsLeader(s.Epoch)
	if err != nil || next == end {
		return end, err
	}
	bufs := loadPool.Get()
	defer loadPool.Put(bufs)
	ctx, cancel := context.WithCancel(ctx)
	chunks := make(chan chunk)
	go s.readAhead(ctx, bufs, chunks, next, end)
	defer func() {
		cancel()
		for range chunks { // wait for the reader to exit
		}
	}()
	r := newReplayer(s, m)
	for c := range chunks {
		if c.err != nil {
			return 0, c.err
		}
		if err := r.batches(c.batches); err != nil {
			return 0, err
		}
		s.loaded.bytes.Add(int64(len(c.batches)))
		s.rejectQueued()
	}
	return end, ctx.Err()
}

// followMirror replays the records that the shard did not write. A failure discards the state machine.
func (s *Shard) followMirror() {
	s.writeErr = cmp.Or(s.writeErr, s.options.CheckNotBeingCopied()) // first, because a promotion fixes the end
	start, end, err := s.log.BoundsAsLeader(s.Epoch)
	if err != nil || s.next >= end {
		return
	}
	buffers := loadPool.Get()
	defer loadPool.Put(buffers)
	r := newReplayer(s, s.machine)
	for s.next = max(s.next, start); s.next < end; {
		batches, next, err := s.read(buffers[0][:], s.next)
		if err == nil {
			err = r.batches(batches)
		}
		if err != nil {
			s.discardState(err)
			return
		}
		if next <= s.next { // compaction removed the last records
			next = end
		}
		s.next = next
	}
}

// chunk is a contiguous part of the log.
type chunk struct {
	batches []byte // valid until the next chunk is received or the buffers are released
	err     error
}

// readAhead reads the log from next to end, one chunk ahead of the replay. It closes chunks when it finishes, fails
// or ctx ends, and does not touch the buffers afterwards.
func (s *Shard) readAhead(ctx context.Context, bufs *loadBuffers, chunks chan<- chunk, next,
	end record.Offset,
) {
	defer close(chunks)
	for i := 0; next < end; i++ {
		batches, after, err := s.read(bufs[i%2][:], next)
		select {
		case chunks <- chunk{batches, err}:
		case <-ctx.Done():
			return
		}
		if err != nil || after <= next { // after <= next: compaction removed the last records
			return
		}
		next = after
	}
}

// read reads one chunk. A panic becomes an error, so an unreadable log does not crash the process.
func (s *Shard) read(buf []byte,
	from record.Offset,
) (batches []byte, next record.Offset, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
		if err != nil {
			err = fmt.Errorf("read at offset %d: %w", from, err)
		}
	}()
	return s.log.ReadInternal(buf, from)
}

// replayer applies batches to a state machine.
type replayer struct {
	shard   *Shard
	machine StateMachine
	decoder protocol.Decoder
	unknown int // number of records with an unknown type
}

// newReplayer returns a replayer that copies decoded data, because the state machine retains it beyond the chunk's
// lifetime.
func newReplayer(s *Shard, m StateMachine) *replayer {
	return &replayer{shard: s, machine: m, decoder: protocol.Decoder{Copy: true}}
}

func (r *replayer) batches(data []byte) error {
	for len(data) > 0 {
		b, tail, err := record.Next(data)
		if err != nil {
			return err
		}
		if err := r.batch(b); err != nil {
			return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
		}
		data = tail
	}
	return nil
}

func (r *replayer) batch(b record.Batch) error {
	at := Position{ProducerID: record.NoProducerID, ProducerEpoch: record.NoProducerEpoch}
	if b.IsControl() {
		m, ok, err := record.ReadMarker(b)
		if err != nil || !ok {
			return err
		}
		at = Position{Offset: b.BaseOffset(), ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch}
		r.machine.EndTxn(at, m.Type == record.Commit)
		return nil
	}
	if b.IsTransactional() {
		at.ProducerID, at.ProducerEpoch = b.ProducerID(), b.ProducerEpoch()
	}
	rd := record.Read(b, record.NoLimits)
	defer rd.Close()
	for rd.Next() {
		rec := rd.Record()
		at.Offset = rec.Offset
		if err := r.record(at, rec); err != nil {
			return err
		}
	}
	return rd.Err()
}

// record applies one record. As in Kafka, unknown types are skipped, since a newer version may have written them.
func (r *replayer) record(at Position, rec *record.Record) error {
	if r.shard.options.RawRecords {
		var value protocol.Record
		if rec.Value != nil {
			value = Raw(rec.Value)
		}
		r.machine.Replay(at, Raw(rec.Key), value)
		return nil
	}
	key, value, err := decode(&r.decoder, r.machine.RecordFor, rec.Key, rec.Value)
	if errors.Is(err, errUnknownType) {
		if r.unknown++; r.unknown == 1 {
			r.shard.logger.Warn("skipping record of unknown type", "offset", at.Offset)
		}
		return nil
	}
	if err != nil {
		return err
	}
	r.machine.Replay(at, key, value)
	return nil
}
