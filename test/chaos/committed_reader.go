package chaos

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// CommittedReader reads topics with read_committed from their start on and keeps a fingerprint of
// what it was served.
type CommittedReader struct {
	client   *kgo.Client
	cancel   context.CancelFunc
	done     chan struct{}
	onRecord func(*kgo.Record) // nil, or called for each record

	mu         sync.Mutex
	progress   map[Partition]*progress
	progressed chan struct{} // capacity 1; signaled after each poll
}

// progress is how far a partition was read.
type progress struct {
	next         int64 // offset after the last record or marker
	records      int64
	fingerprints []fingerprint
}

// fingerprint is a fingerprint of all records up to an offset.
type fingerprint struct {
	offset int64
	sum    uint64
}

// fingerprintEvery is the number of records between saved fingerprints.
const fingerprintEvery = 500

// NewCommittedReader starts consuming topics from addr, a comma-separated broker list. It calls onRecord, if not
// nil, for each record.
func NewCommittedReader(t *testing.T, addr string, onRecord func(*kgo.Record),
	names ...string,
) *CommittedReader {
	cl, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(addr, ",")...), kgo.ConsumeTopics(names...),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }))
	Must(t, err)
	r := &CommittedReader{
		client: cl, onRecord: onRecord, progress: map[Partition]*progress{},
		progressed: make(chan struct{}, 1), done: make(chan struct{}),
	}
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	go r.read(ctx)
	t.Cleanup(r.Close)
	return r
}

// Close ends the reading.
func (r *CommittedReader) Close() {
	r.cancel()
	<-r.done
	r.client.Close()
}

func (r *CommittedReader) read(ctx context.Context) {
	defer close(r.done)
	for {
		fetches := r.client.PollFetches(ctx)
		if ctx.Err() != nil {
			return
		}
		r.mu.Lock()
		fetches.EachRecord(r.recordLocked)
		r.mu.Unlock()
		select {
		case r.progressed <- struct{}{}:
		default:
		}
	}
}

func (r *CommittedReader) recordLocked(rec *kgo.Record) {
	tp := Partition{rec.Topic, rec.Partition}
	p := r.progress[tp]
	if p == nil {
		p = &progress{fingerprints: []fingerprint{{}}}
		r.progress[tp] = p
	}
	p.next = rec.Offset + 1
	if rec.Attrs.IsControl() {
		return
	}
	h := fnv.New64a()
	last := &p.fingerprints[len(p.fingerprints)-1]
	fmt.Fprint(h, last.sum, rec.Offset)
	h.Write(rec.Value)
	p.records++
	if p.records%fingerprintEvery == 0 {
		p.fingerprints = append(p.fingerprints, *last)
		last = &p.fingerprints[len(p.fingerprints)-1]
	}
	*last = fingerprint{rec.Offset, h.Sum64()}
	if r.onRecord != nil {
		r.onRecord(rec)
	}
}

// WaitUntil waits up to d for the reader to reach ends. If it does not, the error describes the missing range.
func (r *CommittedReader) WaitUntil(ends map[Partition]int64, d time.Duration) error {
	deadline := time.NewTimer(d)
	defer deadline.Stop()
	for {
		missing := r.missing(ends)
		if missing == "" {
			return nil
		}
		select {
		case <-r.progressed:
		case <-deadline.C:
			return fmt.Errorf("not read within %v: %s", d, missing)
		}
	}
}

func (r *CommittedReader) missing(ends map[Partition]int64) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for tp, end := range ends {
		var next int64
		if p := r.progress[tp]; p != nil {
			next = p.next
		}
		if next < end {
			return fmt.Sprintf("%v from %d to %d", tp, next, end)
		}
	}
	return ""
}

// Differences compares the records of two readers that have reached the same end offsets.
func (r *CommittedReader) Differences(other *CommittedReader) []Violation {
	r.mu.Lock()
	defer r.mu.Unlock()
	other.mu.Lock()
	defer other.mu.Unlock()
	var out []Violation
	for _, tp := range slices.SortedFunc(maps.Keys(r.progress), func(a, b Partition) int {
		return int(a.Index - b.Index)
	}) {
		a, b := r.progress[tp], other.progress[tp]
		if b == nil {
			out = append(out, Violation{
				Unstable,
				fmt.Sprintf("%v: %d records, and none the second time", tp, a.records),
			})
			continue
		}
		for i := range min(len(a.fingerprints), len(b.fingerprints)) {
			if a.fingerprints[i] != b.fingerprints[i] {
				out = append(out, Violation{
					Unstable,
					fmt.Sprintf("%v: differs between records %d and %d: offset %d the first time, %d the second; %d and %d records in all",
						tp, i*fingerprintEvery, (i+1)*fingerprintEvery, a.fingerprints[i].offset,
						b.fingerprints[i].offset,
						a.records, b.records),
				})
				break
			}
		}
	}
	return out
}
