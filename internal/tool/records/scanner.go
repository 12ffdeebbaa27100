package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// A page is read in rounds. Each round fetches a window of offsets from every partition that may still contribute.
	// The first window is one batch, because batches may be huge. Windows grow until a round has about roundBytes.
	windowGrowth  = 8
	roundBytes    = 8 << 20
	minRoundBytes = 1 << 20 // a lower Selection.MaxBytes shrinks the rounds down to this
	// pageCandidates is roughly how many records are held before the partitions are merged.
	pageCandidates      = 5000
	minPartitionMatches = 8
	// stallTimeout is how long a scan that has something to return waits for the next batch.
	stallTimeout = 2 * time.Second
)

// scanner reads ranges of offsets into a Page.
type scanner struct {
	Selection
	wire       *kgo.Client
	decoder    decoder
	topic      topicRef
	backward   bool
	maxMatches int // maximum matches of one partition
	deadline   time.Time
	scans      []*partitionScan
	progressed bool // some partition's unread range has shrunk
	page       *Page
	// The contexts of Match: with progress it may run until the deadline, and without for lookupTimeout longer.
	untilDeadline, untilOvertime context.Context
}

// partitionScan is the progress of a page in one partition.
type partitionScan struct {
	partitionState
	unread  OffsetRange
	matches []*Record // in reading order
	window  int64     // number of offsets to fetch in the next round
	// pending holds the matches of the current window. Reading backward, they count only once it is complete.
	pending     []*Record
	windowBytes int64

	// Reading forward collects these for a tail. They may extend into the final unread range.
	gaps    []Gap
	markers map[int64]Marker // the first of each producer ID
}

func newScanner(adm client.Client, selection Selection, topic *topicState, backward bool) *scanner {
	r := &scanner{
		Selection: selection, wire: adm.Wire, topic: topic.topicRef, backward: backward,
		page: &Page{Remaining: map[int32]OffsetRange{}, Unavailable: map[int32]error{}},
	}
	r.decoder = decoder{committed: selection.Committed, decompressor: r}
	return r
}

// addRange selects the part of a range that is in the partition's log. The range of an unavailable partition remains.
func (r *scanner) addRange(p partitionState, unread OffsetRange) {
	if p.err != nil {
		r.page.Unavailable[p.id] = p.err
	} else {
		unread = OffsetRange{max(unread.From, p.start), min(unread.To, p.end)}
	}
	if unread.From < unread.To {
		r.scans = append(r.scans, &partitionScan{partitionState: p, unread: unread, window: 1})
	}
}

// run reads the selected ranges within the limits. It fails if a broker rejects the user, with errTooSlow or
// errSlowRecord, and with the error of ctx or Interrupt.
func (r *scanner) run(ctx context.Context) (*Page, error) {
	r.maxMatches = min(r.Limit, max(minPartitionMatches, max(pageCandidates, 2*r.Limit)/max(len(r.scans), 1)))
	r.deadline = time.Now().Add(r.MaxTime)
	r.Interrupt = cmp.Or(r.Interrupt, ctx)
	untilOvertime, cancel := context.WithDeadline(r.Interrupt, r.deadline.Add(lookupTimeout))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	untilDeadline, cancel := context.WithDeadline(untilOvertime, r.deadline)
	defer cancel()
	r.untilDeadline = untilDeadline
	r.untilOvertime = untilOvertime
	for slices.ContainsFunc(r.scans, r.needsRecords) {
		err := r.readRound(ctx)
		if errors.Is(err, ErrStop) {
			r.page.LimitReached = true
			break
		}
		if err != nil {
			return nil, err
		}
	}
	r.merge()
	r.resolveTransactions(ctx)
	return r.page, nil
}

// needsRecords reports whether a partition may contribute further records to this page.
func (r *scanner) needsRecords(s *partitionScan) bool {
	return s.err == nil && s.unread.From < s.unread.To && len(s.matches) < r.maxMatches
}

// readRound reads the next window of each partition that needs one. It returns ErrStop when a limit is reached.
func (r *scanner) readRound(ctx context.Context) error {
	active := map[int32]*partitionScan{}
	var windows []window
	for _, s := range r.scans {
		if r.needsRecords(s) {
			active[s.id] = s
			windows = append(windows, r.beginWindow(s))
		}
	}
	share := min(roundBytes, max(r.MaxBytes, minRoundBytes)) / int64(len(active))
	f := windowFetcher{
		wire: r.wire, topic: &r.topic, partitionMaxBytes: int32(min(max(share/2, 8<<10), 256<<10)),
		maxBytes: r.MaxBytes / 2, stallTimeout: r.stallTimeout,
	}
	failures, err := f.fetch(ctx, windows, func(in batches) error { return r.decode(ctx, active[in.partition], in, share) })
	for id, failure := range failures {
		active[id].err = failure
		r.page.Unavailable[id] = failure
	}
	return err
}

// stallTimeout returns how long to wait for the next batch.
func (r *scanner) stallTimeout() time.Duration {
	if r.progressed {
		return stallTimeout
	}
	return lookupTimeout
}

// beginWindow returns the next offsets to fetch from a partition. A window never spans the last stable offset, because
// only a read_committed fetch lists the aborted transactions, and it ends there.
func (r *scanner) beginWindow(s *partitionScan) window {
	size := min(s.window, s.unread.To-s.unread.From)
	offsets := OffsetRange{s.unread.From, s.unread.From + size}
	if r.backward {
		offsets = OffsetRange{s.unread.To - size, s.unread.To}
	}
	spansStable := offsets.From < s.stable && s.stable < offsets.To
	if spansStable && r.backward {
		offsets.From = s.stable
	} else if spansStable {
		offsets.To = s.stable
	}
	s.window = offsets.To - offsets.From
	s.windowBytes = 0
	s.pending = nil
	return window{OffsetRange: offsets, partition: s.id, leader: s.leader, stable: offsets.To <= s.stable}
}

// decode examines batches of a window. share is the number of bytes that the next window should not exceed.
func (r *scanner) decode(ctx context.Context, s *partitionScan, in batches, share int64) error {
	r.page.Bytes += int64(len(in.records))
	if !r.needsRecords(s) {
		return r.checkLimits(ctx)
	}
	// Whole batches were fetched, so the window is extended to cover them.
	if r.backward && in.from == s.unread.To-s.window {
		first, _, _ := record.Next(in.records)
		in.from = max(min(in.from, int64(first.BaseOffset())), s.unread.From)
		s.window = s.unread.To - in.from
	} else if !r.backward && in.next >= in.end {
		in.end = min(in.next, s.unread.To)
	}
	switch err := r.decodeRecords(ctx, s, in); {
	case errors.Is(err, errEnoughMatches):
		return r.checkLimits(ctx)
	case err != nil:
		return err
	}
	r.skipTo(s, min(in.next, in.end), GapCompacted)
	if in.next >= in.end {
		r.completeWindow(s, share)
	}
	return r.checkLimits(ctx)
}

var (
	errEnoughMatches = errors.New("partition has enough matches")
	errTooSlow       = errors.New("one batch takes too long to search: read forward instead, from an offset")
	errSlowRecord    = errors.New("one record takes too long to search: simplify the filter, or start after it")
)

// decodeRecords examines each record, and skips the batches that cannot be decoded with a warning.
func (r *scanner) decodeRecords(ctx context.Context, s *partitionScan, in batches) error {
	r.decoder.onError = func(err error, next int64) error {
		isLimit := errors.Is(err, ErrStop) || errors.Is(err, errTooSlow) || errors.Is(err, errSlowRecord)
		if isLimit || errors.Is(err, errEnoughMatches) || r.interruption(ctx) != nil {
			return err
		}
		r.page.Warnings = append(r.page.Warnings, "skipped a batch: "+err.Error())
		r.skipTo(s, min(next, s.unread.To), GapUnreadable)
		return r.checkLimits(ctx)
	}
	r.decoder.onSkip = func(b record.Batch) {
		r.advance(s, OffsetRange{int64(b.BaseOffset()), int64(b.NextOffset())})
		s.noteMarker(b)
	}
	return r.decoder.decode(in, func(record *Record) error {
		matches, err := r.match(ctx, record)
		if err != nil {
			return err
		}
		r.accept(s, record, matches)
		if len(s.matches) >= r.maxMatches {
			return errEnoughMatches
		}
		return r.checkLimits(ctx)
	})
}

// advance moves a forward scan past offsets that it has read. Only compaction leaves a gap before them.
func (r *scanner) advance(s *partitionScan, read OffsetRange) {
	if r.backward {
		return
	}
	r.skipTo(s, read.From, GapCompacted)
	s.unread.From = max(s.unread.From, read.To)
	r.progressed = true
}

// skipTo moves a forward scan to an offset, and records why it has no records for the offsets before it.
func (r *scanner) skipTo(s *partitionScan, offset int64, reason GapReason) {
	if r.backward || offset <= s.unread.From {
		return
	}
	s.gaps = append(s.gaps, newGap(s.id, reason, s.unread.From, offset))
	s.unread.From = offset
	r.progressed = true
}

// checkLimits returns ErrStop if a limit is exceeded and the next page would not start where this one did. Reading
// backward makes progress only with a whole batch, which a producer can make arbitrarily slow to match.
func (r *scanner) checkLimits(ctx context.Context) error {
	overtime := time.Since(r.deadline)
	switch {
	case r.progressed && (r.page.Bytes > r.MaxBytes || overtime > 0):
		return ErrStop
	case overtime > lookupTimeout:
		return errTooSlow
	}
	return r.interruption(ctx)
}

// interruption returns the error of ctx or of Interrupt.
func (r *scanner) interruption(ctx context.Context) error {
	return cmp.Or(ctx.Err(), r.Interrupt.Err())
}

// match calls Match within the limits on time. If they end it, the record stays unread, and the error is ErrStop if the
// page has made progress.
func (r *scanner) match(ctx context.Context, record *Record) (bool, error) {
	if r.Match == nil {
		return true, nil
	}
	limit := r.untilOvertime
	if r.progressed {
		limit = r.untilDeadline
	}
	matches, err := r.Match(limit, record)
	switch {
	case err == nil:
		return matches, nil
	case r.interruption(ctx) != nil:
		return false, r.interruption(ctx)
	case r.progressed:
		return false, ErrStop
	}
	return false, fmt.Errorf("offset %d: %w", record.Offset, errSlowRecord)
}

// accept moves past a record, and keeps a copy if it matches.
func (r *scanner) accept(s *partitionScan, record *Record, matches bool) {
	r.page.Scanned++
	s.windowBytes += int64(len(record.Key) + len(record.Value) + len(record.rawHeaders) + 16)
	r.advance(s, OffsetRange{record.Offset, record.Offset + 1})
	switch {
	case !matches:
	case !r.backward:
		s.matches = append(s.matches, record.clone())
	case len(s.matches)+len(s.pending) >= r.maxMatches:
		s.pending[0] = nil
		s.pending = append(s.pending[1:], record.clone())
	default:
		s.pending = append(s.pending, record.clone())
	}
}

// completeWindow accepts the matches of a window that was read backward, and sizes the next window.
func (r *scanner) completeWindow(s *partitionScan, share int64) {
	if r.backward {
		slices.Reverse(s.pending)
		s.matches = append(s.matches, s.pending...)
		s.unread.To -= s.window
		r.progressed = true
		if len(s.matches) >= r.maxMatches { // older matches of the window may have been dropped
			s.unread.To = s.matches[len(s.matches)-1].Offset
		}
	}
	if s.windowBytes*windowGrowth <= share && s.window < 1<<48 {
		s.window *= windowGrowth
	}
}

// Decompress implements kgo.Decompressor with the client's limit on a batch's size, and counts the result. It fails for
// corrupt data, and with kgo.ErrMaxDecompress above the limit.
func (r *scanner) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	out, err := r.wire.OptValue(kgo.WithDecompressor).(kgo.Decompressor).Decompress(src, codec)
	r.page.Bytes += int64(len(out))
	if errors.Is(err, kgo.ErrMaxDecompress) {
		r.page.Bytes += int64(r.wire.OptValue(kgo.MaxDecompressBatchBytes).(int))
	}
	return out, err
}

// merge moves up to Limit matches to the page, and returns the others to the unread ranges.
func (r *scanner) merge() {
	for len(r.page.Records) < r.Limit {
		var next *partitionScan
		for _, s := range r.scans {
			if len(s.matches) > 0 && (next == nil || (s.matches[0].timestamp < next.matches[0].timestamp) != r.backward) {
				next = s
			}
		}
		if next == nil {
			break
		}
		r.page.Records = append(r.page.Records, next.matches[0])
		next.matches = next.matches[1:]
	}
	for _, s := range r.scans {
		if len(s.matches) > 0 && r.backward {
			s.unread.To = s.matches[0].Offset + 1
		} else if len(s.matches) > 0 {
			s.unread.From = s.matches[0].Offset
		}
		if s.unread.From < s.unread.To {
			r.page.Remaining[s.id] = s.unread
		}
	}
	r.page.LimitReached = r.page.LimitReached && len(r.page.Remaining) > 0
}
