package sharepartition

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A partition is one group's share of a topic partition during one leader epoch. It has no goroutine while idle.
type partition struct {
	manager *Manager
	key     share.Key
	log     *replica.Partition
	epoch   record.LeaderEpoch

	mu         sync.Mutex   // never held during I/O
	closed     error        // why the partition was discarded, or nil
	references int          // sessions
	tasks      int          // background goroutines
	window     *window      // nil until loaded
	stateEpoch int32        // of the loaded state; the share coordinator rejects writes with any other
	config     *groupConfig // refreshed by checkLocked
	verifying  int          // running checks of the state epoch; nothing is acquired meanwhile

	// queue holds the fetches that want records, in arrival order. Only the first reads the log and acquires.
	queue []*replica.Watch
	// bytesPerOffset and batchBytes describe the last batch read, to size the next read.
	bytesPerOffset, batchBytes int64

	expiry   *time.Timer // one timer for all locks, armed for the earliest deadline
	expiryAt time.Time   // zero unless expiry is armed

	writing       *Commit // the write in flight, or nil
	pending       *Commit // the write that follows it, or nil
	writerRunning bool    // writeChanges is running
	deadLettering bool    // writeDeadLetters is running

	// deadLetterFailure is why writeDeadLetters has been unable to proceed for a while, or nil. It does not need mu.
	deadLetterFailure atomic.Pointer[error]
}

// A Commit is a write to the share coordinator.
type Commit struct {
	done chan struct{}
	err  error
}

// Wait blocks until the write is committed or has failed, or until abort is closed. A nil Commit has nothing to write.
//
// It fails with REQUEST_TIMED_OUT if abort is closed, NOT_LEADER_OR_FOLLOWER if this leader was fenced or has stopped,
// COORDINATOR_NOT_AVAILABLE, UNKNOWN_TOPIC_OR_PARTITION or UNKNOWN_SERVER_ERROR. After any of them, the outcome of the
// write is unknown.
func (c *Commit) Wait(abort <-chan struct{}) error {
	if c == nil {
		return nil
	}
	select {
	case <-c.done:
		return c.err
	case <-abort:
		return protocol.ErrRequestTimedOut
	}
}

// errReload closes a partition whose state must be loaded again. Fetches do not report it.
var errReload = protocol.Reject(protocol.ErrCoordinatorNotAvailable, "The share coordinator is not available.")

// clientError maps a share coordinator's error as Kafka does.
func clientError(err error) error {
	switch protocol.Error(protocol.CodeOf(err)) {
	case protocol.ErrCoordinatorNotAvailable:
		return errReload
	case protocol.ErrFencedLeaderEpoch, protocol.ErrFencedStateEpoch:
		return protocol.ErrNotLeaderOrFollower
	case protocol.ErrUnknownTopicOrPartition:
		return err
	}
	_, text := protocol.CodeAndText(err)
	return protocol.Reject(protocol.ErrUnknownServerError, *text)
}

// startLocked runs a task in the background, unless the manager has stopped.
func (p *partition) startLocked(task func()) {
	m := p.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() == nil {
		p.tasks++
		m.running.Go(func() { p.runTask(task) })
	}
}

// runTask runs a task that was counted in p.tasks.
func (p *partition) runTask(task func()) {
	task()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tasks--
	p.closeIfUnusedLocked()
}

// closeIfUnusedLocked unloads a partition that no session uses. Tasks keep it loaded, so the locks that a closing
// session released are written first.
func (p *partition) closeIfUnusedLocked() {
	if p.references == 0 && p.tasks == 0 {
		p.closeLocked(errReload)
	}
}

// closeLocked discards the partition, including its locks and unwritten changes. A write in flight still completes.
func (p *partition) closeLocked(err error) {
	if p.closed != nil {
		return
	}
	p.closed = err
	if p.window != nil { // sessions keep a closed partition until they next use it
		p.window.spans = nil
		p.window.changes = nil
		p.window.dirty = false
	}
	if p.expiry != nil {
		p.expiry.Stop()
	}
	if c := p.pending; c != nil {
		p.pending = nil
		c.err = err
		close(c.done)
	}
	for _, w := range p.queue {
		w.Mark()
	}
	p.manager.mu.Lock()
	defer p.manager.mu.Unlock()
	delete(p.manager.partitions, p.key)
}

// checkLocked closes the partition if its leader epoch has ended, refreshes its configuration, and returns why it is
// closed, or nil.
func (p *partition) checkLocked() error {
	if leader, epoch := p.log.Leader(); epoch != p.epoch || leader != p.manager.options.Store.Self() || p.log.Removed() {
		p.closeLocked(protocol.ErrNotLeaderOrFollower)
	}
	p.config = p.manager.configOf(p.key.Group, p.config)
	return p.closed
}

func (p *partition) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.checkLocked() != nil
}

// addReference adds a reference and reports whether the partition is still open.
func (p *partition) addReference() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checkLocked() != nil {
		return false
	}
	p.references++
	return true
}

// releaseReference releases a member's locks and drops a reference.
func (p *partition) releaseReference(member string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.releaseLocked(member)
	p.references--
	p.closeIfUnusedLocked()
}

// releaseLocked releases all of a member's record locks. That counts as a failed delivery, like an expiry.
func (p *partition) releaseLocked(member string) {
	if p.checkLocked() == nil && p.window != nil {
		p.window.releaseIf(p.config, func(s *span) bool { return s.member == member })
		p.handleStateChangeLocked()
	}
}

// loadState reads the state, which fences earlier leaders.
func (p *partition) loadState() {
	m := p.manager
	entries := []share.Entry{{Key: p.key, State: share.State{LeaderEpoch: int32(p.epoch)}}}
	m.options.State.Read(m.ctx, entries)
	e := &entries[0]
	var err error
	if e.Err == nil && e.StartOffset < 0 {
		// Unlike Kafka, store the initial offset before delivering anything. Otherwise the next leader would choose a
		// later one and skip records.
		if e.StartOffset, err = p.initialOffset(); err == nil {
			e.LeaderEpoch = int32(p.epoch)
			e.DeliveryCompleteCount = 0
			m.options.State.Write(p.manager.ctx, entries)
		}
	}
	if e.Err != nil {
		err = clientError(e.Err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.closeLocked(err)
	}
	if p.checkLocked() == nil {
		p.window = newWindow(e.StartOffset, e.Batches, p.config.deliveryLimit)
		p.stateEpoch = e.StateEpoch
		p.handleStateChangeLocked()
	}
}

// initialOffset applies share.auto.offset.reset. It retries while a new leader cannot list offsets yet, because its
// high watermark may still be behind (KIP-207).
func (p *partition) initialOffset() (int64, error) {
	m := p.manager
	timestamp := protocol.LatestTimestamp
	reset := config.GroupShareAutoOffsetReset.In(m.lookupOf(p.key.Group))
	if age, ok := config.ParseByDuration(reset); ok {
		timestamp = max(m.options.Now().UnixMilli()-age.Milliseconds(), 0)
	} else if reset == "earliest" {
		timestamp = protocol.EarliestTimestamp
	}
	var at replica.OffsetAt
	err := rpc.Retry(m.ctx, func() (retry bool, err error) {
		at, err = p.log.ListOffset(timestamp, p.epoch, false)
		if err == nil && !at.Found { // every record is older
			at, err = p.log.ListOffset(protocol.LatestTimestamp, p.epoch, false)
		}
		return errors.Is(err, protocol.ErrOffsetNotAvailable), err
	})
	return int64(at.Offset), err
}

// verifyStateEpoch starts checking that the stored state has not been reset or deleted since it was loaded. That
// requires an empty group, but the session of a former member may have kept the partition loaded.
func (p *partition) verifyStateEpoch() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.window == nil {
		return
	}
	p.verifying++
	p.startLocked(func() {
		entries := []share.Entry{{Key: p.key}}
		p.manager.options.State.ReadSummary(p.manager.ctx, entries)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.verifying--
		// An initialization also resets the leader epoch.
		e := &entries[0]
		if e.Err != nil || e.StateEpoch != p.stateEpoch || e.LeaderEpoch != int32(p.epoch) || e.StartOffset < 0 {
			p.closeLocked(errReload)
		}
		p.wakeLocked()
	})
}

// handleStateChangeLocked starts the work that follows from a change of the window.
func (p *partition) handleStateChangeLocked() {
	p.commitLocked()
	if !p.deadLettering && slices.ContainsFunc(p.window.spans, func(s span) bool { return s.state == share.Archiving }) {
		p.deadLettering = true
		p.startLocked(p.writeDeadLetters)
	}
	if _, ok := p.window.nextAvailable(0, p.config); ok {
		p.wakeLocked()
	}
}

// wakeLocked wakes the first waiting fetch.
func (p *partition) wakeLocked() {
	if len(p.queue) > 0 {
		p.queue[0].Mark()
	}
}

// commitLocked schedules a write of the window's changes and returns the write after which all are durable. The result
// is nil if they already are.
func (p *partition) commitLocked() *Commit {
	if !p.window.dirty {
		return p.writing
	}
	if p.pending == nil {
		p.pending = &Commit{done: make(chan struct{})}
	}
	if !p.writerRunning {
		p.writerRunning = true
		p.startLocked(p.writeChanges)
	}
	return p.pending
}

// writeChanges writes until no changes are left. All changes made during one write share the next.
func (p *partition) writeChanges() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.pending != nil {
		c := p.pending
		p.writing = c
		p.pending = nil
		entries := []share.Entry{{Key: p.key, State: p.window.takeChanges()}}
		entries[0].StateEpoch = p.stateEpoch
		entries[0].LeaderEpoch = int32(p.epoch)
		p.mu.Unlock()
		p.manager.options.State.Write(p.manager.ctx, entries)
		if err := entries[0].Err; err != nil {
			c.err = clientError(err)
			p.logWriteFailure(err)
		}
		p.mu.Lock()
		if c.err == nil && errors.Is(p.closed, errReload) {
			// The replacement has the same epochs, so it does not fence this write and may have loaded without it.
			c.err = errReload
		}
		p.writing = nil
		close(c.done)
		if c.err != nil {
			p.closeLocked(errReload)
		}
	}
	p.writerRunning = false
}

// logWriteFailure logs a failed write, unless a shutdown or a change of leader explains it, or the audit log has it. The
// caller must not hold p.mu.
func (p *partition) logWriteFailure(err error) {
	if p.manager.ctx.Err() == nil && !p.isClosed() && !errors.Is(err, protocol.ErrPolicyViolation) {
		p.manager.options.Logger.Warn("failed to write share partition state; reloading it",
			"group", p.key.Group, "topic", p.log.Topic, "partition", p.key.Partition, "error", err)
	}
}

// acknowledge applies a member's acknowledgements and returns the write to wait for. That includes the changes of
// others, because an offset below the window's start counts as acknowledged.
func (p *partition) acknowledge(member string, acks []Acknowledgement) (*Commit, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkLocked(); err != nil {
		return nil, err
	}
	if p.window == nil {
		return nil, errNotAcquired
	}
	now := time.Now()
	counts, err := p.window.acknowledge(member, acks, now, p.config)
	if err != nil {
		return nil, err
	}
	for t, n := range counts {
		if n > 0 {
			p.manager.stats.acknowledged[t].Add(n)
		}
	}
	if counts[Renew] > 0 {
		p.armExpiryLocked(now.Add(p.config.lockDuration))
	}
	p.handleStateChangeLocked()
	return p.commitLocked(), nil
}

// armExpiryLocked makes expireLocks run no later than at, unless at is zero.
func (p *partition) armExpiryLocked(at time.Time) {
	if at.IsZero() || !p.expiryAt.IsZero() && !at.Before(p.expiryAt) {
		return
	}
	p.expiryAt = at
	if p.expiry == nil {
		p.expiry = time.AfterFunc(time.Until(at), p.expireLocks)
	} else {
		p.expiry.Reset(time.Until(at))
	}
}

// expireLocks releases the records whose lock has expired. It may find none, because acknowledgements and renewals do
// not postpone the timer.
func (p *partition) expireLocks() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checkLocked() != nil {
		return
	}
	now := time.Now()
	expired := p.window.releaseIf(p.config, func(s *span) bool { return !s.deadline.After(now) })
	p.manager.stats.expired.Add(expired)
	p.expiryAt = time.Time{}
	p.armExpiryLocked(p.window.nextExpiry())
	p.handleStateChangeLocked()
}
