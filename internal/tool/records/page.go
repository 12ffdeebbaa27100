package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// A page is read in rounds. Each round fetches a window of offsets from every partition that may still contribute.
	// The first window is one batch, because batches may be huge. Windows grow until a round has about roundBytes.
	windowGrowth = 8
	roundBytes   = 8 << 20
	// pageCandidates is roughly how many records are held before the partitions are merged.
	pageCandidates      = 5000
	minPartitionMatches = 8
)

// OffsetRange is the half-open range [From, To).
type OffsetRange struct{ From, To int64 }

// PageQuery selects one page of a topic's records.
type PageQuery struct {
	Topic      string
	Partitions []int32 // nil selects all
	// Start is where to begin. AtLatest reads backward from the end of the log; any other position reads forward. An
	// offset outside a partition's log is clamped to it.
	Start Start
	// Remaining, if not nil, continues an earlier page in the same direction. It is that page's Remaining.
	Remaining map[int32]OffsetRange
	// After excludes the records below these offsets. The Ends of an earlier page select only newer records.
	After     map[int32]int64
	Committed bool               // skip records of open and aborted transactions
	Match     func(*Record) bool // nil matches every record
	Limit     int                // maximum number of records; must be positive
	// MaxBytes and MaxTime bound the scan. MaxBytes counts fetched and decompressed bytes, and may be exceeded by
	// one fetch response and one decompressed batch.
	MaxBytes int64
	MaxTime  time.Duration
}

// Page is the result of ReadPage.
type Page struct {
	// Records are in offset order within a partition, descending if read backward. Partitions are merged by timestamp.
	Records []*Record
	// Remaining holds the offsets that later pages must cover. It is empty on the last page.
	Remaining    map[int32]OffsetRange
	Ends         map[int32]int64 // end offsets of the available partitions
	Scanned      int64           // records examined
	Bytes        int64           // as counted for MaxBytes
	LimitReached bool            // MaxBytes or MaxTime ended the scan
	Warnings     []string        // about skipped partitions without a leader, and batches that cannot be decoded
}

// ReadPage reads a bounded number of records without joining a group. Following Remaining until it is empty returns
// each matching record exactly once, except for those that Warnings reports as skipped. It fails with
// kerr.UnknownTopicOrPartition for a missing topic or partition, with any error of a lookup or a fetch that retrying
// does not fix, and if MaxTime passes without progress.
func ReadPage(ctx context.Context, adm client.Client, q PageQuery) (*Page, error) {
	r := &pageReader{
		PageQuery: q, wire: adm.Wire, backward: q.Start == Start{At: client.AtLatest},
		page: &Page{Remaining: map[int32]OffsetRange{}, Ends: map[int32]int64{}, Warnings: []string{}},
	}
	r.decoder = decoder{committed: q.Committed, decompressor: r}
	if err := r.findRanges(ctx); err != nil {
		return nil, err
	}
	r.maxMatches = min(q.Limit, max(minPartitionMatches, max(pageCandidates, 2*q.Limit)/max(len(r.scans), 1)))
	scanCtx, cancel := context.WithTimeout(ctx, q.MaxTime)
	defer cancel()
	for !r.page.LimitReached {
		more, err := r.readRound(scanCtx)
		if errors.Is(err, ErrStop) || err != nil && scanCtx.Err() != nil && ctx.Err() == nil && r.progressed {
			r.page.LimitReached = true
		} else if err != nil {
			return nil, err
		} else if !more {
			break
		}
	}
	r.merge()
	return r.page, nil
}

// pageReader holds the state of ReadPage.
type pageReader struct {
	PageQuery
	wire       *kgo.Client
	decoder    decoder
	topic      topicRef
	backward   bool
	maxMatches int // maximum matches of one partition
	scans      []*partitionScan
	progressed bool // some partition's unread range has shrunk
	page       *Page
}

// partitionScan is the progress of a page in one partition.
type partitionScan struct {
	partition int32
	unread    OffsetRange
	matches   []*Record // in reading order
	window    int64     // number of offsets to fetch in the next round
	// pending holds the matches of the current window. Reading backward, they count only once it is complete.
	pending     []*Record
	windowBytes int64
}

// findRanges sets up a scan for each partition that has a leader.
func (r *pageReader) findRanges(ctx context.Context) error {
	topics, err := requestTopics(ctx, r.wire, []string{r.Topic}, false)
	if err != nil {
		return err
	}
	r.topic = topicRef{r.Topic, topics[0].TopicID}
	for _, id := range r.Partitions {
		if id < 0 || int(id) >= len(topics[0].Partitions) {
			return fmt.Errorf("topic %s has no partition %d: %w", r.Topic, id, kerr.UnknownTopicOrPartition)
		}
	}
	lister := offsetLister{r.wire, r.Topic, r.onlinePartitions(topics[0].Partitions), isolationLevel(r.Committed)}
	if len(lister.partitions) == 0 {
		return nil
	}
	starts, ends, err := lister.bounds(ctx)
	if err != nil {
		return err
	}
	from := starts
	if r.Remaining == nil && !r.backward {
		if from, err = lister.resolve(ctx, r.Start, starts, ends); err != nil {
			return err
		}
	}
	r.page.Ends = ends
	for _, id := range lister.partitions {
		unread := OffsetRange{from[id], ends[id]}
		if r.Remaining != nil {
			unread = r.Remaining[id]
		}
		unread = OffsetRange{max(unread.From, starts[id], r.After[id]), min(unread.To, ends[id])}
		if unread.From < unread.To {
			r.scans = append(r.scans, &partitionScan{partition: id, unread: unread, window: 1})
		}
	}
	return nil
}

// onlinePartitions returns the selected partitions that have a leader, sorted, and reports the others.
func (r *pageReader) onlinePartitions(all []kmsg.MetadataResponseTopicPartition) []int32 {
	var online, offline []int32
	for _, p := range all {
		rest, continues := r.Remaining[p.Partition]
		switch {
		case r.Partitions != nil && !slices.Contains(r.Partitions, p.Partition), r.Remaining != nil && !continues:
		case p.Leader >= 0:
			online = append(online, p.Partition)
		default:
			offline = append(offline, p.Partition)
			if continues {
				r.page.Remaining[p.Partition] = rest
			}
		}
	}
	slices.Sort(offline)
	if len(offline) > 0 {
		r.page.Warnings = append(r.page.Warnings, "skipped for lack of a leader: "+client.NameIDs("partition", offline...))
	}
	slices.Sort(online)
	return online
}

// isDone reports whether a partition needs no further records for this page.
func (r *pageReader) isDone(s *partitionScan) bool {
	return s.unread.From >= s.unread.To || len(s.matches) >= r.maxMatches
}

// readRound reads the next window of each partition that needs one, and reports whether there was any. It returns
// ErrStop when the byte limit is reached.
func (r *pageReader) readRound(ctx context.Context) (bool, error) {
	fetcher := newFetcher(r.wire, r.Committed, r.MaxTime)
	fetcher.maxWait = 100 * time.Millisecond
	fetcher.out = make(chan batches, fetchQueueBatches)
	active := make(map[int32]*partitionScan)
	for _, s := range r.scans {
		if r.isDone(s) {
			continue
		}
		size := min(s.window, s.unread.To-s.unread.From)
		p := &position{topic: &r.topic, partition: s.partition, offset: s.unread.From, end: s.unread.From + size}
		if r.backward {
			p.offset, p.end = s.unread.To-size, s.unread.To
		}
		s.window, s.windowBytes, s.pending = size, 0, nil
		active[s.partition], fetcher.positions = s, append(fetcher.positions, p)
	}
	if len(active) == 0 {
		return false, nil
	}
	share := int64(roundBytes / len(active))
	fetcher.partitionMaxBytes = int32(min(max(share/2, 8<<10), 256<<10))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	fetched := make(chan error, 1)
	go func() { fetched <- fetcher.run(ctx) }()
	for in := range fetcher.out {
		if err := r.decode(ctx, active[in.partition], in, share); err != nil {
			cancel()
			<-fetched
			return true, err
		}
	}
	return true, <-fetched
}

// decode examines batches of a window. share is the number of bytes that the next window should not exceed.
func (r *pageReader) decode(ctx context.Context, s *partitionScan, in batches, share int64) error {
	r.page.Bytes += int64(len(in.records))
	if r.isDone(s) {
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
	case !r.backward:
		s.unread.From, r.progressed = min(in.next, in.end), true
	}
	if in.next >= in.end {
		r.completeWindow(s, share)
	}
	return r.checkLimits(ctx)
}

var errEnoughMatches = errors.New("partition has enough matches")

// decodeRecords examines each record, and skips the batches that cannot be decoded with a warning.
func (r *pageReader) decodeRecords(ctx context.Context, s *partitionScan, in batches) error {
	r.decoder.onError = func(err error, next int64) error {
		if errors.Is(err, errEnoughMatches) || errors.Is(err, ErrStop) || ctx.Err() != nil {
			return err
		}
		r.page.Warnings = append(r.page.Warnings, "skipped a batch: "+err.Error())
		if !r.backward {
			s.unread.From, r.progressed = next, true
		}
		return r.checkLimits(ctx)
	}
	return r.decoder.decode(in, func(record *Record) error {
		r.examine(s, record)
		if len(s.matches) >= r.maxMatches {
			return errEnoughMatches
		}
		return r.checkLimits(ctx)
	})
}

// checkLimits returns ErrStop if the byte limit is exceeded and the next page would not start where this one did.
func (r *pageReader) checkLimits(ctx context.Context) error {
	if r.page.Bytes > r.MaxBytes && r.progressed {
		return ErrStop
	}
	return ctx.Err()
}

// examine keeps a copy of the record if it matches.
func (r *pageReader) examine(s *partitionScan, record *Record) {
	r.page.Scanned++
	s.windowBytes += int64(len(record.Key) + len(record.Value) + len(record.rawHeaders) + 16)
	if !r.backward {
		s.unread.From, r.progressed = record.Offset+1, true
	}
	switch {
	case r.Match != nil && !r.Match(record):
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
func (r *pageReader) completeWindow(s *partitionScan, share int64) {
	if r.backward {
		slices.Reverse(s.pending)
		s.matches, s.unread.To, r.progressed = append(s.matches, s.pending...), s.unread.To-s.window, true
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
func (r *pageReader) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	out, err := r.wire.OptValue(kgo.WithDecompressor).(kgo.Decompressor).Decompress(src, codec)
	r.page.Bytes += int64(len(out))
	if errors.Is(err, kgo.ErrMaxDecompress) {
		r.page.Bytes += int64(r.wire.OptValue(kgo.MaxDecompressBatchBytes).(int))
	}
	return out, err
}

// merge moves up to Limit matches to the page, and returns the others to the unread ranges.
func (r *pageReader) merge() {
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
		r.page.Records, next.matches = append(r.page.Records, next.matches[0]), next.matches[1:]
	}
	for _, s := range r.scans {
		if len(s.matches) > 0 && r.backward {
			s.unread.To = s.matches[0].Offset + 1
		} else if len(s.matches) > 0 {
			s.unread.From = s.matches[0].Offset
		}
		if s.unread.From < s.unread.To {
			r.page.Remaining[s.partition] = s.unread
		}
	}
	r.page.LimitReached = r.page.LimitReached && len(r.page.Remaining) > 0
}
