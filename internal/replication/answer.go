package replication

import (
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/replica/isr"
	"github.com/travisjeffery/jocko/internal/throttle"
)

// answer is the answer to a follower's fetch, in the making.
type answer struct {
	*Replication
	session *session
	out     *protocol.FetchResponse
	room    int // bytes of records that it may still take
}

// look takes in what the follower says, and answers for the partitions that moved.
func (a *answer) look() {
	s := a.session
	for _, said := range s.take() {
		sh := s.by[said.key]
		if sh == nil {
			sh = &share{}
			sh.watch = s.watcher.NewWatch(sh)
			sh.watch.Ends = true
			s.by[said.key] = sh
		} else if said.Epoch < sh.Epoch {
			continue // it was overtaken by what the follower said later
		}
		if said.Epoch != sh.Epoch {
			sh.sentRound = 0
		}
		said.Round = sh.sentRound
		sh.dropLateRead()
		sh.report, sh.asked, sh.heard = said, true, false
		sh.watch.Mark()
	}
	for _, wt := range s.watcher.Take(nil) {
		sh, ok := wt.Tag.(*share)
		switch {
		case !ok || !sh.asked:
		case a.room <= 0:
			wt.Mark() // with the next fetch
		default:
			a.lookAt(sh, false)
		}
	}
}

// tellNews answers for the partitions that only have more committed, or another start.
func (a *answer) tellNews() {
	for _, sh := range a.session.news {
		if sh.news = false; sh.asked {
			a.lookAt(sh, true)
		}
	}
	clear(a.session.news)
	a.session.news = a.session.news[:0]
}

// lookAt answers for one partition, if there is something to say. With news set that may be as little
// as that more is committed.
func (a *answer) lookAt(sh *share, news bool) {
	p := protocol.FetchResponsePartitionData{}
	p.Default()
	p.PartitionIndex, p.CurrentLeader.LeaderEpoch = sh.key.index, int32(sh.Epoch)
	err := a.hear(sh, &p)
	switch {
	case errors.Is(err, errDiskBlocked):
		return
	case errors.Is(err, protocol.ErrUnknownLeaderEpoch) && !sh.partition.Gone(): // none begins for one that moved away
		return // the epoch begins here soon: its metadata is on the way
	case err != nil:
		sh.leave() // whatever is there the next time
		p.ErrorCode = protocol.CodeOf(err)
	case p.DivergingEpoch.EndOffset >= 0:
	default:
		if !a.read(sh, &p, news) {
			return
		}
	}
	a.add(sh, p)
}

// hear takes in how far the follower is, if that is new.
func (a *answer) hear(sh *share, p *protocol.FetchResponsePartitionData) error {
	if sh.partition == nil {
		found, err := a.session.replicas.ByID(sh.key.topic, sh.key.index)
		if err != nil {
			return err
		}
		found.Watch(sh.watch)
		sh.partition = found
	}
	if sh.heard {
		return nil
	}
	dir := sh.partition.Health()
	res, _, ok := commitlog.Isolate(a.session.disks, dir, sh.watch, updateFollower, followerPosition{sh.partition, sh.Report})
	if !ok {
		return errDiskBlocked
	}
	switch diverging, err := res.diverging, res.err; {
	case errors.Is(err, protocol.ErrOffsetOutOfRange):
		switch start, end := sh.partition.Bounds(); {
		case sh.At.Offset <= start, sh.At.Blank():
			p.LogStartOffset = int64(start) // from where the follower begins anew
		case sh.At.Offset > end:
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
	sh.heard = true
	if pr := a.proposers[dir]; res.changesISR && pr != nil {
		pr.look(sh.partition)
	}
	return nil
}

// errDiskBlocked means that a partition is skipped until its watch is marked. It is not sent.
var errDiskBlocked = errors.New("log directory is blocked")

type followerPosition struct {
	partition *replica.Partition
	report    isr.Report
}

type updateResult struct {
	changesISR bool
	diverging  *isr.EpochEnd
	err        error
}

// updateFollower records a follower's position. It may block on the leader's disk.
func updateFollower(f followerPosition) (res updateResult) {
	res.changesISR, res.diverging, res.err = replica.Feed{Partition: f.partition}.Hear(f.report)
	return res
}

type readRequest struct {
	followerPosition
	maxBytes int
	minOne   bool // return the first batch even if it exceeds maxBytes
	throttle *throttle.Rate
}

type readResult struct {
	replica.ReadResult
	err           error
	counts, waits bool          // see replica.Feed.Throttled
	rest          time.Duration // until the throttle admits more records
}

// readForFollower reads the records that a follower lacks. It may block on the leader's disk.
func readForFollower(r readRequest) (res readResult) {
	feed := replica.Feed{Partition: r.partition}
	if res.counts, res.waits = feed.Throttled(r.report.Follower); res.waits {
		if res.rest = r.throttle.Rest(); res.rest > 0 {
			r.minOne, r.maxBytes = false, 0
		}
	}
	res.ReadResult, res.err = feed.Read(nil, r.report, r.maxBytes, r.minOne)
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
func (a *answer) readIsolated(sh *share) (res readResult, ok bool) {
	first := len(a.out.Responses) == 0
	if sh.late == nil {
		res, sh.late, ok = commitlog.Isolate(a.session.disks, sh.partition.Health(), sh.watch, readForFollower,
			readRequest{followerPosition{sh.partition, sh.Report}, min(sh.maxBytes, a.room), first && !sh.Paused, &a.Leading})
		return res, ok
	}
	if !sh.late.Done() {
		return res, false
	}
	sh.watch.Mark() // the log may have grown since the read
	if res = sh.late.Wait(); !first && res.Bytes > int64(a.room) {
		return res, false
	}
	sh.late = nil
	return res, true
}

// read fills in what the follower lacks, and reports whether that is something.
func (a *answer) read(sh *share, p *protocol.FetchResponsePartitionData, news bool) bool {
	res, ok := a.readIsolated(sh)
	if !ok {
		return false
	}
	if err := res.err; err != nil {
		if errors.Is(err, protocol.ErrUnknownLeaderEpoch) {
			return false
		}
		sh.leave()
		p.ErrorCode = protocol.CodeOf(err)
		return true
	}
	p.Records, p.HighWatermark = res.Records, int64(res.HighWatermark)
	p.LogStartOffset, p.LastStableOffset = int64(res.LogStart), int64(res.LastStable)
	p.CompactedTo, p.PurgedTo = int64(res.Compaction.CompactedTo), int64(res.Compaction.PurgedTo)
	p.CompactedEpoch = int32(res.Compaction.Epoch)
	p.LeaderLogBytes = res.LogBytes
	a.room -= int(res.Bytes)
	if res.counts {
		charge(&a.Leading, int(res.Bytes), res.waits)
	}
	sh.partition.Traffic.ReplicaBytesOut.Add(int(res.Bytes))
	sh.sentRound = res.Round
	switch at := sh.At; {
	case res.Bytes > 0 || news || sh.Paused || res.Round > sh.Round:
		return true
	case res.More && res.rest > 0:
		return sh.rest(res.rest) // once in each rest it hears of the high watermark and the log start offset
	case res.More: // there was no room for a batch
		sh.watch.Mark()
	case min(res.HighWatermark, at.Offset) > at.HighWatermark ||
		min(res.LogStart, at.Offset) > at.LogStart:
		if !sh.news {
			sh.news = true
			a.session.news = append(a.session.news, sh)
		}
	}
	return false
}

// add puts a partition into the answer. The follower says next how far it is.
func (a *answer) add(sh *share, p protocol.FetchResponsePartitionData) {
	sh.asked = false
	if n := len(a.out.Responses); n > 0 && a.out.Responses[n-1].TopicId == sh.key.topic {
		a.out.Responses[n-1].Partitions = append(a.out.Responses[n-1].Partitions, p)
		return
	}
	a.out.Responses = append(a.out.Responses, protocol.FetchResponseFetchableTopicResponse{
		TopicId: sh.key.topic, Partitions: []protocol.FetchResponsePartitionData{p},
	})
}
