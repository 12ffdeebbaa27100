package controller

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// activeController holds the state of one Raft term in which this node leads. It processes operations on a single
// goroutine.
type activeController struct {
	c        *Controller
	raftTerm uint64
	queue    chan *operation
	priority chan *operation // served before queue; for fencing and failover
	resigned chan struct{}   // closed when leadership is lost

	// caughtUp means that the image includes all earlier commits and everything this term has proposed.
	caughtUp bool

	ready     chan struct{} // closed when the image includes all commits of earlier terms
	sessions  *sessions
	checkNow  timing.Signal              // wakes the monitor immediately
	checkSoon timing.Signal              // wakes the monitor within minCheckInterval
	disks     atomic.Pointer[diskStates] // reported in heartbeats; nil before the first
	balancer  *balancer
}

// An operation is a queued request. decide runs at most once, on the active controller's goroutine.
type operation struct {
	decide    func(*metadata.Image) []metadata.Record
	committed func()           // if not nil, called after the commit and before done is closed
	account   *tenant.Account  // whose write rate the records count against; nil for none
	abandoned <-chan struct{}  // closed when nobody waits for the result any longer; may be nil
	requestID protocol.UUID    // of the request on whose behalf it runs, or zero
	respond   rpc.ResponseFunc // not nil if it completes that request; see rpc.WithResponse
	err       error
	done      chan struct{}
}

const (
	// maxQueued is the capacity of each operation queue.
	maxQueued = 1024
	// maxEntryRecords limits the records batched into one log entry. A single operation is never split and may
	// exceed it.
	maxEntryRecords = 16 << 10
	// maxEntryBytes closes an entry early enough for one more request (maxRecordBytes and its receipt) to fit into the
	// log's 16 MiB. An oversized entry would fail every operation in it, including a fencing.
	maxEntryBytes = 4 << 20
	// maxBatchTime closes an entry whose operations take long but write little, because it may hold an election.
	maxBatchTime = 20 * time.Millisecond
)

func newActiveController(c *Controller, raftTerm uint64) *activeController {
	t := &activeController{
		c: c, raftTerm: raftTerm, resigned: make(chan struct{}),
		queue: make(chan *operation, maxQueued), priority: make(chan *operation, maxQueued),
		ready: make(chan struct{}), sessions: newSessions(c.Session + confirmationTTL),
		checkNow: timing.NewSignal(), checkSoon: timing.NewSignal(),
	}
	t.balancer = newBalancer(t)
	return t
}

// run processes operations and monitors the brokers until leadership is lost or ctx is done.
func (t *activeController) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	if !t.c.Standalone {
		wg.Go(func() { t.monitor(ctx) })
		wg.Go(func() { t.balancer.run(ctx) })
	}
	sweepInterval := config.TokenExpiryCheckIntervalMs.In(t.c.Broker(t.c.Log.Image()))
	wg.Go(func() { t.sweepTokens(ctx, sweepInterval) })
	for {
		first := t.awaitOperation(ctx)
		if first == nil {
			return
		}
		if err := t.catchUp(ctx); err != nil {
			first.finish(err)
			continue
		}
		t.caughtUp = t.processBatch(ctx, first)
	}
}

// awaitOperation returns the next operation, or nil when leadership is lost or ctx is done.
func (t *activeController) awaitOperation(ctx context.Context) *operation {
	select {
	case d := <-t.priority:
		return d
	default:
	}
	select {
	case <-ctx.Done():
	case <-t.resigned:
	case d := <-t.priority:
		return d
	case d := <-t.queue:
		return d
	}
	return nil
}

// submit queues an operation and waits until its records are committed. The error is suitable for a response.
func (t *activeController) submit(ctx context.Context, queue chan<- *operation,
	decide func(*metadata.Image) []metadata.Record,
) error {
	d := &operation{
		decide: decide, abandoned: ctx.Done(), requestID: rpc.RequestIDOf(ctx), respond: rpc.ResponseFuncOf(ctx),
		done: make(chan struct{}),
	}
	if principal := rpc.TenantOf(ctx); principal != "" {
		d.account = t.c.Tenants.Account(principal)
	}
	select {
	case queue <- d:
	case <-t.resigned:
		return protocol.ErrNotController
	case <-ctx.Done():
		return protocol.ErrRequestTimedOut
	}
	if err := t.await(ctx, d.done); err != nil {
		return err
	}
	return toResponseError(d.err)
}

// await waits until done is closed. It fails if leadership is lost or ctx is done first.
func (t *activeController) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-t.resigned:
		return protocol.ErrNotController
	case <-ctx.Done():
		return protocol.ErrRequestTimedOut
	}
}

// catchUp ensures that the image includes every committed entry.
func (t *activeController) catchUp(ctx context.Context) error {
	if t.caughtUp {
		return nil
	}
	return t.c.Log.Barrier(ctx)
}

// processBatch runs first and any other queued operations, proposes their records as one entry and completes them.
// It returns false if the outcome is unknown.
func (t *activeController) processBatch(ctx context.Context, first *operation) bool {
	image := t.c.Log.Image()
	var records []metadata.Record
	var receipts []metadata.Receipt
	var ops []*operation
	var unclean []uncleanResult
	bytes := 0
	start := time.Now()
	for d := first; d != nil; d = t.pollOperation(len(records), bytes, start) {
		if t.isRepeated(d, receipts) {
			d.finish(errAlreadyApplied)
			continue
		}
		if err := d.admit(); err != nil {
			d.finish(err)
			continue
		}
		rs, next, err := withDerivedRecords(image, d.decide(image), t.c.Broker)
		if err != nil {
			t.c.Logger.Error("controller operation produced invalid records", "error", err)
			d.finish(protocol.ErrUnknownServerError)
			continue
		}
		if err := t.c.checkConfigBytes(image, next, rs); err != nil {
			t.c.Tenants.Report(d.account.Principal(), tenant.Configs, err)
			d.finish(err)
			continue
		}
		unclean = append(unclean, findUncleanElections(image, rs)...)
		image = next
		records = append(records, rs...)
		ops = append(ops, d)
		size := encodedSize(rs)
		d.account.CountMetadataWrite(size)
		bytes += size
		if len(rs) > 0 && d.wantsReceipt() {
			response := encodeReceiptResponse(d.respond(next))
			receipts = append(receipts, metadata.Receipt{RequestID: d.requestID, Response: response})
			bytes += len(response)
		}
	}
	err := t.commit(ctx, records, receipts)
	t.c.reportUncleanElections(unclean, err)
	if err != nil {
		t.c.Logger.Warn("metadata commit failed", "requests", len(ops), "error", err)
	}
	for _, d := range ops {
		d.finish(err)
	}
	if len(records) > 0 {
		t.scheduleCheck()
	}
	return err == nil
}

// commit commits a batch's records. If there are none, it verifies leadership instead, because nothing else would
// detect that the image is stale.
func (t *activeController) commit(ctx context.Context, records []metadata.Record, receipts []metadata.Receipt) error {
	if len(records) > 0 {
		_, err := t.c.Log.ProposeIn(ctx, t.raftTerm, records, receipts...)
		return err
	}
	confirmed, err := t.c.Log.Verify(ctx, time.Now())
	if err == nil && confirmed != t.raftTerm {
		return protocol.ErrNotController
	}
	return err
}

// pollOperation returns the next operation for an entry of n records and the given size, or nil if the entry is full,
// was started too long ago, or the queues are empty.
func (t *activeController) pollOperation(n, bytes int, start time.Time) *operation {
	if n >= maxEntryRecords || bytes >= maxEntryBytes || time.Since(start) >= maxBatchTime {
		return nil
	}
	select {
	case d := <-t.priority:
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

// admit returns an error if the operation must not run. A request that has timed out no longer holds one of its tenant's
// slots, so running it would let one client fill the queue with work.
func (d *operation) admit() error {
	select {
	case <-d.abandoned:
		return protocol.ErrRequestTimedOut
	default:
		return d.account.AdmitMetadataWrite()
	}
}

// finish completes the operation with err, which may be nil, and wakes its submitter.
func (d *operation) finish(err error) {
	d.err = err
	if err == nil && d.committed != nil {
		d.committed()
	}
	close(d.done)
}
