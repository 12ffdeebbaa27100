package controller

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// term is one term in which this node is the active controller, and everything that lasts no longer
// than that. It decides on one goroutine, and ends with the leadership.
type term struct {
	c      *Controller
	number uint64 // of Raft
	queue  chan *decision
	urgent chan *decision // goes before queue: who is alive, and who leads instead
	over   chan struct{}  // closed when the leadership is lost

	// settled: the image holds all that was committed before, and all that this term proposed.
	settled bool

	began    chan struct{} // closed when the image holds all that was committed before the term
	sessions *sessions
	looks    chan struct{}          // holds one token when the brokers are to be looked at now,
	changes  chan struct{}          // or soon
	spaces   atomic.Pointer[spaces] // the brokers' disks, by their heartbeats; nil before the first
}

// A decision is one request on its way: decide runs on the term's goroutine, once or not at all.
type decision struct {
	decide    func(*metadata.Image) []metadata.Record
	committed func() // is called when the records are, before done is closed; may be nil
	err       error
	done      chan struct{}
}

const (
	// maxQueued bounds the requests that wait for their turn.
	maxQueued = 1024
	// maxEntryRecords bounds what is proposed as one entry of the log. A single decision may be
	// larger: it is never split.
	maxEntryRecords = 16 << 10
	// maxEntryBytes closes an entry early enough for one more request (maxRecordBytes) to fit into the
	// log's 16 MiB. An oversized entry would fail every decision in it, including a fencing.
	maxEntryBytes = 4 << 20
)

func newTerm(c *Controller, number uint64) *term {
	return &term{
		c: c, number: number, over: make(chan struct{}),
		queue: make(chan *decision, maxQueued), urgent: make(chan *decision, maxQueued),
		began: make(chan struct{}), sessions: newSessions(c.Session + confirmedFor),
		looks: make(chan struct{}, 1), changes: make(chan struct{}, 1),
	}
}

// run decides until the term is over or ctx ends, and watches the brokers meanwhile.
func (t *term) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer cancel()
	if !t.c.Alone {
		watch.Go(func() { t.watch(ctx) })
	}
	for {
		first := t.wait(ctx)
		if first == nil {
			return
		}
		if err := t.settle(ctx); err != nil {
			first.answer(err)
			continue
		}
		t.settled = t.batch(ctx, first)
	}
}

// wait returns the next decision, nil when the term is over or ctx ends.
func (t *term) wait(ctx context.Context) *decision {
	select {
	case d := <-t.urgent:
		return d
	default:
	}
	select {
	case <-ctx.Done():
	case <-t.over:
	case d := <-t.urgent:
		return d
	case d := <-t.queue:
		return d
	}
	return nil
}

// do has a decision made and waits until its records are committed. The error is one to answer with.
func (t *term) do(ctx context.Context, queue chan<- *decision,
	decide func(*metadata.Image) []metadata.Record,
) error {
	d := &decision{decide: decide, done: make(chan struct{})}
	select {
	case queue <- d:
	case <-t.over:
		return protocol.ErrNotController
	case <-ctx.Done():
		return protocol.ErrRequestTimedOut
	}
	if err := t.await(ctx, d.done); err != nil {
		return err
	}
	return answerable(d.err)
}

// await returns when a channel of the term is closed, or with an error to answer with.
func (t *term) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-t.over:
		return protocol.ErrNotController
	case <-ctx.Done():
		return protocol.ErrRequestTimedOut
	}
}

// settle makes sure that the image is complete.
func (t *term) settle(ctx context.Context) error {
	if t.settled {
		return nil
	}
	return t.c.Log.Barrier(ctx)
}

// batch decides for first and for whoever else waits, proposes it all as one entry and answers. It
// returns false when nobody knows what became of it.
func (t *term) batch(ctx context.Context, first *decision) bool {
	image := t.c.Log.Image()
	var records []metadata.Record
	var decided []*decision
	var unclean []uncleanResult
	bytes := 0
	for d := first; d != nil; d = t.next(len(records), bytes) {
		rs, next, err := complete(image, d.decide(image), t.c.Broker)
		if err != nil {
			t.c.Logger.Error("a decision made records that can't be applied", "error", err)
			d.answer(protocol.ErrUnknownServerError)
			continue
		}
		unclean = append(unclean, findUncleanElections(image, rs)...)
		image, records, decided = next, append(records, rs...), append(decided, d)
		bytes += encodedSize(rs)
	}
	err := t.commit(ctx, records)
	t.c.reportUncleanElections(unclean, err)
	if err != nil {
		t.c.Logger.Warn("the metadata log took no decision", "requests", len(decided), "error", err)
	}
	for _, d := range decided {
		d.answer(err)
	}
	if len(records) > 0 {
		t.lookSoon()
	}
	return err == nil
}

// commit makes a batch's decisions those of the cluster. Without records nothing is proposed, so
// nothing else would find out that another node has decided since.
func (t *term) commit(ctx context.Context, records []metadata.Record) error {
	if len(records) > 0 {
		_, err := t.c.Log.ProposeIn(ctx, t.number, records)
		return err
	}
	confirmed, err := t.c.Log.Verify(ctx, time.Now())
	if err == nil && confirmed != t.number {
		return protocol.ErrNotController
	}
	return err
}

// next returns the next decision for an entry of n records and the given size, or nil if the entry
// is full or no decision is queued.
func (t *term) next(n, bytes int) *decision {
	if n >= maxEntryRecords || bytes >= maxEntryBytes {
		return nil
	}
	select {
	case d := <-t.urgent:
		return d
	default:
	}
	select {
	case d := <-t.queue:
		return d
	default:
		return nil
	}
}

// answer lets whoever asked go on, with an error or nil.
func (d *decision) answer(err error) {
	if d.err = err; err == nil && d.committed != nil {
		d.committed()
	}
	close(d.done)
}
