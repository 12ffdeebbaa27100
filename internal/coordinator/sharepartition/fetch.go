package sharepartition

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// FetchParams holds the limits of a fetch.
type FetchParams struct {
	MaxRecords int64
	Strict     bool  // never exceed MaxRecords (KIP-1206); otherwise the last batch is acquired whole
	BatchSize  int64 // preferred number of records per acquired range
	MinBytes   int64
	MaxBytes   int64 // the first batch may exceed it
	Deadline   time.Time
	Stopping   <-chan struct{} // ends the wait
	// Authorize is called before every attempt to acquire from a topic. An error becomes the partition's result.
	Authorize func(topic protocol.UUID) error
	// Charge is called after every poll with the time at which it started.
	Charge func(start time.Time)
	// Throttled, if set, is called after every wait. If it returns true, the fetch ends without records.
	Throttled func() bool
}

// Fetched is the result of a fetch for one partition.
type Fetched struct {
	protocol.TopicIDPartition
	// Records has the batches that contain the acquired records. The caller must send or unpin them.
	Records  protocol.Records
	Acquired []protocol.ShareFetchResponseAcquiredRecords
	Err      error
	// WasPolled is false if the fetch has ended before it examined the partition. Err is then nil, although the client may not be authorized.
	WasPolled bool

	partition *partition     // nil until the first poll
	watch     *replica.Watch // marked when the fetch should poll the partition again
	queued    bool           // watch is in the partition's queue
	watching  bool           // watch is attached to the log
	available int64          // bytes found while waiting for MinBytes
	limited   bool           // the fetch has waited for record locks
}

// fetch is a fetch in progress.
type fetch struct {
	FetchParams
	session   *Session
	records   int64 // acquired so far
	bytes     int64 // in the results
	available int64 // sum of Fetched.available
	done      bool  // there is something to respond with
}

// Fetch acquires records from the session's partitions and returns a result for each partition. It waits until it
// has acquired records, a partition has an error, or the deadline passes. Fetches that wait for the same partition
// are served in arrival order, and each fetch of a session starts with a different partition.
func (s *Session) Fetch(ctx context.Context, params FetchParams) []Fetched {
	f := fetch{FetchParams: params, session: s}
	results := s.startFetch()
	watcher := replica.NewWatcher()
	watches := make([]*replica.Watch, len(results))
	for i := range results {
		results[i].watch = watcher.NewWatch(&results[i])
		watches[i] = results[i].watch
	}
	defer s.endFetch(results)
	var timeout <-chan time.Time
	last := !time.Now().Before(f.Deadline) // the next poll is the last one
	for ctx.Err() == nil {
		if last {
			f.MinBytes = 0
		}
		f.poll(ctx, watches)
		if f.done || last {
			break
		}
		if timeout == nil {
			timer := time.NewTimer(time.Until(f.Deadline))
			defer timer.Stop()
			timeout = timer.C
		}
		s.manager.stats.waitingFetches.Add(1)
		select {
		case <-watcher.C:
		case <-timeout:
			last = true
		case <-f.Stopping:
			last = true
		case <-ctx.Done():
		}
		s.manager.stats.waitingFetches.Add(-1)
		if f.Throttled != nil && f.Throttled() {
			break
		}
		if f.available > 0 { // these partitions count toward MinBytes, so they belong in the response
			markAvailable(results)
		}
		select {
		case <-watcher.C: // covered by this Drain
		default:
		}
		watches = watcher.Drain(watches[:0])
	}
	return results
}

// markAvailable makes the next poll include the partitions whose data was left unacquired while the fetch waited for
// MinBytes.
func markAvailable(results []Fetched) {
	for i := range results {
		if results[i].available > 0 {
			results[i].watch.Mark()
		}
	}
}

// startFetch returns an empty result for each partition, in the order in which to read them.
func (s *Session) startFetch() []Fetched {
	s.mu.Lock()
	defer s.mu.Unlock()
	results := make([]Fetched, len(s.fetched))
	for i := range results {
		results[i].TopicIDPartition = s.fetched[(s.rotation+i)%len(results)]
	}
	s.rotation = (s.rotation + 1) % max(len(results), 1)
	return results
}

// endFetch leaves all queues. If the session was closed meanwhile, it releases the new locks too.
func (s *Session) endFetch(results []Fetched) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range results {
		r := &results[i]
		if s.closed && len(r.Acquired) > 0 {
			p := r.partition
			p.mu.Lock()
			p.releaseLocked(s.key.member)
			p.mu.Unlock()
			// The response carries no records whose locks were released.
			r.Records.Unpin()
			r.Records = nil
			r.Acquired = nil
		}
		r.detach()
	}
}

// poll tries to acquire from the partitions of watches.
func (f *fetch) poll(ctx context.Context, watches []*replica.Watch) {
	defer f.Charge(time.Now())
	for _, w := range watches {
		if f.records > 0 && (f.records >= f.MaxRecords || f.bytes >= f.MaxBytes) {
			return
		}
		r := w.Tag.(*Fetched)
		r.WasPolled = true
		r.Err = f.Authorize(r.TopicID)
		if r.Err == nil {
			r.Err = f.pollPartition(ctx, r)
		}
		if len(r.Acquired) > 0 {
			r.Err = nil    // a persistent error is reported by the next fetch
			f.MinBytes = 0 // the fetch responds now, so the other partitions need not wait
		}
		f.done = f.done || r.Err != nil || len(r.Acquired) > 0
	}
}

// pollPartition opens the partition if necessary and tries to acquire from it. The fetch keeps its place in the queue
// between polls, so that later fetches cannot overtake it.
func (f *fetch) pollPartition(ctx context.Context, r *Fetched) (err error) {
	if r.partition == nil {
		if r.partition, err = f.session.openPartition(r.TopicIDPartition, true); err != nil {
			return err
		}
	}
	if f.MaxRecords <= 0 {
		return nil
	}
	r.enqueue()
	err = r.partition.acquire(ctx, f, r)
	switch {
	case len(r.Acquired) > 0:
	case errors.Is(err, errReload): // the next poll opens its replacement
		r.detach()
		r.watch.Mark()
		return nil
	case r.available > 0: // others may want fewer bytes; the next append marks the watch
		r.dequeue()
	}
	return err
}

// enqueue adds the fetch to the partition's queue, unless it is there.
func (r *Fetched) enqueue() {
	if r.queued {
		return
	}
	r.queued = true
	r.partition.mu.Lock()
	defer r.partition.mu.Unlock()
	r.partition.queue = append(r.partition.queue, r.watch)
}

// dequeue removes the fetch from the partition's queue and, if it was first, wakes the next one.
func (r *Fetched) dequeue() {
	if !r.queued {
		return
	}
	r.queued = false
	p := r.partition
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.queue, r.watch)
	p.queue = slices.Delete(p.queue, i, i+1)
	if i == 0 {
		p.wakeLocked()
	}
}

// detach ends the fetch's use of the partition.
func (r *Fetched) detach() {
	if r.watching {
		r.partition.log.Unwatch(r.watch)
	}
	r.dequeue()
	r.partition = nil
	r.watching = false
}
