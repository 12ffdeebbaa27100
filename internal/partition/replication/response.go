package replication

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// responseBuilder builds the response to a follower's fetch.
type responseBuilder struct {
	*session
	topics           []protocol.FetchResponseFetchableTopicResponse
	remainingBytes   int  // remaining byte budget for records
	catchUpBytes     int  // the part of it that partitions that are catching up may use; see catchUpLimit
	sentCatchUp      bool // it has records of such a partition
	uncommittedBytes int  // of the records of all other partitions
}

// collect applies the follower's new fetch positions and adds the changed partitions to the response.
func (a *responseBuilder) collect() {
	s := a.session
	for _, pos := range s.drainPending() {
		sp := s.partitions[pos.key]
		if sp == nil {
			sp = &sessionPartition{}
			sp.watch = s.watcher.NewWatch(sp)
			sp.watch.OnAppend = true
			s.partitions[pos.key] = sp
		} else if pos.Epoch < sp.Epoch {
			continue // superseded by a position from a later epoch
		}
		if pos.Epoch != sp.Epoch {
			sp.sentRound = 0
		}
		pos.Round = sp.sentRound
		sp.dropLateCalls()
		sp.report = pos
		sp.awaitingResponse = true
		sp.positionRecorded = false
		sp.watch.Mark()
	}
	if s.queue.wasSkipped {
		a.collectQueued()
	}
	s.marked = s.watcher.Drain(s.marked[:0])
	defer clear(s.marked)
	for _, wt := range s.marked {
		switch sp := wt.Tag.(*sessionPartition); {
		case !sp.awaitingResponse:
			if sp.partition != nil && sp.partition.Removed() {
				s.remove(sp) // the follower may never report it again
			}
		case a.remainingBytes <= 0:
			wt.Mark() // defer to the next fetch
		default:
			a.collectPartition(sp, onChange)
		}
	}
	a.collectQueued()
	s.queue.wasSkipped = s.queue.len() > 0 && !a.sentCatchUp
}

// flushOffsetUpdates adds the partitions whose only change is the high watermark or log start offset.
func (a *responseBuilder) flushOffsetUpdates() {
	for _, sp := range a.offsetUpdates {
		sp.offsetUpdateQueued = false
		if sp.awaitingResponse {
			a.collectPartition(sp, onOffsetsDue)
		}
	}
	clear(a.offsetUpdates)
	a.offsetUpdates = a.offsetUpdates[:0]
}

// trigger is the reason for which a partition is collected.
type trigger int

const (
	onChange     trigger = iota // its watch was marked
	onDequeue                   // it has left the catchUpQueue
	onOffsetsDue                // it is added even without records
)

// collectPartition adds a partition to the response if there is anything to report, or queues it if it is catching up.
func (a *responseBuilder) collectPartition(sp *sessionPartition, why trigger) {
	p := protocol.FetchResponsePartitionData{}
	p.Default()
	p.PartitionIndex = sp.key.Partition
	p.CurrentLeader.LeaderEpoch = int32(sp.Epoch)
	err := a.recordPosition(sp, &p)
	switch {
	case errors.Is(err, errDiskBlocked):
		return
	case errors.Is(err, protocol.ErrUnknownLeaderEpoch) && !sp.partition.Removed(): // no epoch will begin for a removed replica
		return // the metadata for this epoch will arrive soon
	case err != nil:
		p.ErrorCode = protocol.CodeOf(err)
	case p.DivergingEpoch.EndOffset >= 0:
	case why == onChange && sp.catchingUp && sp.late == nil:
		a.queue.push(sp)
		return
	default:
		if !a.read(sp, &p, why == onOffsetsDue) {
			return
		}
	}
	a.add(sp, p)
	if p.ErrorCode != 0 {
		a.remove(sp) // look the partition up again on the next fetch
	}
}

// recordPosition passes a new fetch position to the partition, and fills in p if it is out of range or diverges.
func (a *responseBuilder) recordPosition(sp *sessionPartition, p *protocol.FetchResponsePartitionData) error {
	if sp.partition == nil {
		found, err := a.replicas.ByID(sp.key.TopicID, sp.key.Partition)
		if err != nil {
			return err
		}
		found.Watch(sp.watch)
		sp.partition = found
	}
	// The follower of an idle partition does not repeat its position while the leader epoch stays the same.
	if n := sp.partition.LeadershipCount(); n != sp.leaderships {
		sp.dropLateCalls()
		sp.leaderships = n
		sp.positionRecorded = false
		sp.sentRound = 0
		sp.Round = 0
	}
	if sp.positionRecorded {
		return nil
	}
	dir := sp.partition.Health()
	res, ok := a.updateIsolated(sp, dir)
	if !ok {
		return errDiskBlocked
	}
	switch diverging, err := res.diverging, res.err; {
	case errors.Is(err, protocol.ErrOffsetOutOfRange):
		switch start, end := sp.partition.Bounds(); {
		case sp.Position.Offset <= start, sp.Position.IsEmpty():
			p.LogStartOffset = int64(start) // the follower restarts its log here
		case sp.Position.Offset > end:
			p.DivergingEpoch.EndOffset = int64(end)
			return nil
		}
		return err
	case err != nil:
		return err
	case diverging != nil:
		p.DivergingEpoch.Epoch = int32(diverging.Epoch)
		p.DivergingEpoch.EndOffset = int64(diverging.End)
		return nil
	}
	sp.positionRecorded = true
	sp.catchingUp = res.catchingUp
	sp.urgent = res.urgent
	if pr := a.proposers[dir]; res.changesISR && pr != nil {
		pr.enqueue(sp.partition)
	}
	return nil
}

// errDiskBlocked means that a partition is skipped until its watch is marked. It is not sent.
var errDiskBlocked = errors.New("log directory is blocked")

type followerPosition struct {
	partition *replica.Partition
	report    isr.FollowerFetch
}

type updateResult struct {
	changesISR bool
	catchingUp bool
	urgent     bool
	diverging  *isr.EpochEnd
	err        error
}

// updateFollower records a follower's position. It may block on the leader's disk.
func updateFollower(f followerPosition) (res updateResult) {
	res.changesISR, res.diverging, res.err = f.partition.UpdateFollowerState(f.report)
	res.catchingUp = f.report.Position.Offset < f.partition.HighWatermark()
	res.urgent = res.catchingUp && f.partition.IsBelowMinISR()
	return res
}

// updateIsolated returns the result of recording the fetch position and reports whether there is one yet. A late
// result is used by the next attempt, because on a slow disk every attempt is late.
func (a *responseBuilder) updateIsolated(sp *sessionPartition, dir *commitlog.DirHealth) (res updateResult, ok bool) {
	if sp.lateUpdate == nil {
		res, sp.lateUpdate, ok = commitlog.Isolate(a.disks, dir, sp.watch, updateFollower,
			followerPosition{sp.partition, sp.FollowerFetch})
	} else if ok = sp.lateUpdate.Done(); ok {
		res = sp.lateUpdate.Wait()
		sp.lateUpdate = nil
	}
	return res, ok
}

type readRequest struct {
	followerPosition
	maxBytes  int
	minOne    bool // return the first batch even if it exceeds maxBytes
	throttles *Throttles
	logger    *slog.Logger
}

type readResult struct {
	replica.ReadResult
	err           error
	throttle      *throttle.Rate // that the records are charged to, or nil
	enforced      bool           // see replica.Partition.ReplicationThrottle
	throttleDelay time.Duration  // until the throttle admits more records
}

// readForFollower reads the records that a follower lacks. It may block on the leader's disk. A panic fails only the
// read, which may run on a goroutine of its own.
func readForFollower(r readRequest) (res readResult) {
	defer func() {
		if v := recover(); v != nil {
			logPanic(r.logger, r.report.Follower, v)
			res = readResult{err: protocol.ErrUnknownServerError}
		}
	}()
	kind, enforced := r.partition.ReplicationThrottle(r.report.Follower)
	enforced = enforced && r.report.Position.Offset < r.partition.HighWatermark() // otherwise producers wait for the follower
	res.throttle = r.throttles.sent(kind)
	res.enforced = enforced
	if enforced {
		if res.throttleDelay = res.throttle.Delay(); res.throttleDelay > 0 {
			r.minOne, r.maxBytes = false, 0
		}
	}
	res.ReadResult, res.err = r.partition.ReadForFollower(nil, r.report, r.maxBytes, r.minOne)
	if res.err == nil && r.partition.Health().NeedsIsolation() {
		res.err = loadFileRanges(res.Records)
	}
	return res
}

// loadFileRanges replaces file ranges by their bytes. They would otherwise be read while the response
// is sent, and a stalled disk would block the connection that all partitions share.
func loadFileRanges(records protocol.Records) error {
	for i, r := range records {
		if r.File == nil {
			continue
		}
		b := make([]byte, r.Len)
		if n, err := r.File.ReadAt(b, r.Pos); n < len(b) {
			records.Unpin()
			return fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
		}
		records[i : i+1].Unpin()
		records[i] = protocol.Range{Bytes: b}
	}
	return nil
}

// readIsolated returns the result of a read and reports whether there is one yet. A late result is
// kept for a later response, so that replication makes progress on a slow disk.
func (a *responseBuilder) readIsolated(sp *sessionPartition) (res readResult, ok bool) {
	first := len(a.topics) == 0
	if sp.late == nil {
		minOne := (first || sp.catchingUp && !a.sentCatchUp) && !sp.Paused // a batch may exceed either limit
		isolator := a.disks
		if sp.catchingUp && a.Pacer.HasProducers() {
			isolator = a.catchUpReads
		}
		position := followerPosition{sp.partition, sp.FollowerFetch}
		res, sp.late, ok = commitlog.Isolate(isolator, sp.partition.Health(), sp.watch, readForFollower,
			readRequest{position, a.maxBytesFor(sp), minOne, &a.Throttles, a.Logger})
		return res, ok
	}
	if !sp.late.Done() {
		return res, false
	}
	sp.watch.Mark() // the log may have grown since the read
	if res = sp.late.Wait(); !first && res.Bytes > int64(a.remainingBytes) {
		return res, false
	}
	sp.late = nil
	return res, true
}

// read fills in p with records and offsets, and reports whether it should be sent.
func (a *responseBuilder) read(sp *sessionPartition, p *protocol.FetchResponsePartitionData, offsetsOnly bool) bool {
	res, ok := a.readIsolated(sp)
	if !ok {
		return false
	}
	if err := res.err; err != nil {
		if errors.Is(err, protocol.ErrUnknownLeaderEpoch) {
			return false
		}
		p.ErrorCode = protocol.CodeOf(err)
		return true
	}
	p.Records = res.Records
	p.HighWatermark = int64(res.HighWatermark)
	p.LogStartOffset, p.LastStableOffset = int64(res.LogStart), int64(res.LastStable)
	p.CompactedTo, p.PurgedTo = int64(res.Compaction.CompactedTo), int64(res.Compaction.PurgedTo)
	p.CompactedEpoch = int32(res.Compaction.Epoch)
	p.LeaderLogBytes = res.LogBytes
	a.chargeRead(sp, &res)
	if res.throttle != nil {
		charge(res.throttle, int(res.Bytes), res.enforced)
	}
	sp.partition.Traffic.ReplicaBytesOut.Add(int(res.Bytes))
	sp.sentRound = res.Round
	switch at := sp.Position; {
	case res.Bytes > 0 || offsetsOnly || sp.Paused || res.Round > sp.Round:
		return true
	case res.More && res.throttleDelay > 0:
		return sp.throttleFor(res.throttleDelay) // send the high watermark and log start offset once per throttle delay
	case res.More: // the next batch did not fit
		sp.watch.Mark()
	case min(res.LogStart, at.Offset) > at.LogStart:
		a.queueOffsetUpdate(sp, minOffsetDelay)
	case min(res.HighWatermark, at.Offset) <= at.HighWatermark:
	case a.Limits.FollowerReads:
		a.queueOffsetUpdate(sp, minOffsetDelay)
	default:
		a.queueOffsetUpdate(sp, maxOffsetDelay)
	}
	return false
}

// queueOffsetUpdate sends a partition's high watermark and log start offset after at most delay.
func (a *responseBuilder) queueOffsetUpdate(sp *sessionPartition, delay time.Duration) {
	if due := time.Now().Add(delay); len(a.offsetUpdates) == 0 || due.Before(a.offsetsDue) {
		a.offsetsDue = due
	}
	if !sp.offsetUpdateQueued {
		sp.offsetUpdateQueued = true
		a.offsetUpdates = append(a.offsetUpdates, sp)
	}
}

// add appends a partition to the response. It is not sent again until the follower reports a new position.
func (a *responseBuilder) add(sp *sessionPartition, p protocol.FetchResponsePartitionData) {
	sp.awaitingResponse = false
	if n := len(a.topics); n > 0 && a.topics[n-1].TopicId == sp.key.TopicID {
		a.topics[n-1].Partitions = append(a.topics[n-1].Partitions, p)
		return
	}
	a.topics = append(a.topics, protocol.FetchResponseFetchableTopicResponse{
		TopicId: sp.key.TopicID, Partitions: []protocol.FetchResponsePartitionData{p},
	})
}
