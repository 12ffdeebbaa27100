package mirror

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

const (
	maxFetchWait  = 500 * time.Millisecond
	maxFetchBytes = 2 << 20
	minFetchBytes = 16 << 10
	// linger is the interval between fetches that are not full. Without it, each produced batch would cost a round trip.
	linger = 10 * time.Millisecond
	// commitWait is how long the slow follower of one partition may delay the others.
	commitWait = time.Second
	// stallTime is how long a partition may receive nothing, although it is not complete, before it is examined.
	stallTime = 2 * time.Second
)

// A fetcher copies partitions that one broker of the source leads, over one connection and in one fetch session (KIP-227). It
// returns a partition to the copier after any error, and all of them when the number of fetchers for that broker changes.
type fetcher struct {
	*copier
	route
	parallelism *parallelism // shared with the other fetchers of the source broker

	inboxMu  sync.Mutex
	inbox    []*partition
	hasEnded bool

	busySince atomic.Pointer[time.Time] // the start of the fetch in progress, or nil

	conn         fetchConn
	isConnected  bool // the last fetch has received a response
	wasFull      bool // the last response had at least half of the requested bytes, and no limit delayed the next fetch
	assigned     map[fetchKey]*partition
	forgotten    []fetchKey
	sessionID    int32
	sessionEpoch int32
}

// A route identifies a fetcher, which is one of count for its source broker.
type route struct {
	sourceBroker
	index, count int
}

// A sourceBroker is the way to reach a leader in the source.
type sourceBroker struct {
	client *kgo.Client
	broker int32
	addr   string
	byName bool // the source has no topic IDs, or its Fetch does not support them
}

// A fetchKey identifies a partition in a Fetch. Either name or id is set.
type fetchKey struct {
	name  string
	id    protocol.UUID
	index int32
}

func newFetcher(c *copier, to route, partitions []*partition) *fetcher {
	return &fetcher{
		copier: c, route: to, parallelism: c.parallelisms[to.sourceBroker], inbox: partitions,
		conn: fetchConn{client: to.client, addr: to.addr}, assigned: make(map[fetchKey]*partition),
	}
}

func (f *fetcher) keyOf(p *partition) fetchKey {
	if f.byName {
		return fetchKey{name: p.Topic, index: p.Partition}
	}
	return fetchKey{id: p.sourceID, index: p.Partition}
}

// add assigns partitions, unless the fetcher has ended.
func (f *fetcher) add(partitions []*partition) bool {
	f.inboxMu.Lock()
	defer f.inboxMu.Unlock()
	if !f.hasEnded {
		f.inbox = append(f.inbox, partitions...)
	}
	return !f.hasEnded
}

// updateAssignment reports whether any partition remains. Otherwise the fetcher has ended.
func (f *fetcher) updateAssignment() bool {
	f.inboxMu.Lock()
	defer f.inboxMu.Unlock()
	for _, p := range f.inbox {
		f.assigned[f.keyOf(p)] = p
	}
	f.inbox = nil
	isReplaced := f.parallelism.readCount() != f.count
	for _, p := range f.assigned {
		switch {
		case !p.isWanted.Load():
			f.remove(p, nil)
		case isReplaced:
			p.transferredAt = time.Now()
			f.remove(p, nil)
		}
	}
	f.hasEnded = len(f.assigned) == 0
	return !f.hasEnded
}

func (f *fetcher) remove(p *partition, err error) {
	delete(f.assigned, f.keyOf(p))
	f.forgotten = append(f.forgotten, f.keyOf(p))
	f.recordFailure(p, err)
	f.parallelism.removePartition()
	p.release()
	f.changed.Notify()
}

func (f *fetcher) run(ctx context.Context) {
	defer f.conn.close()
	defer f.setConnected(false)
	for ctx.Err() == nil && f.updateAssignment() {
		if delay := f.rate.Delay(); delay > 0 {
			timing.Sleep(ctx, delay)
			continue
		}
		if err := f.fetch(ctx); err != nil {
			cause := fmt.Errorf("cannot fetch from broker %d of the source: %w", f.broker, redact.Error(err))
			if !f.isConnected {
				cause = connectError{cause}
			}
			f.recordFetchError(err)
			for _, p := range f.assigned {
				f.remove(p, cause)
			}
			f.sessionEpoch = 0
		}
	}
}

// A connectError is the failure of a connection's first fetch. It ends when any fetch for the partition has a response, which on
// a busy link is long before the partition's next append.
type connectError struct{ error }

func (e connectError) Unwrap() error { return e.error }

// fetchByName is a Fetch of a version before topic IDs (KIP-516).
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return 12 }

// send returns a response whose records are valid until the next call.
func (f *fetcher) send(ctx context.Context, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	var wire kmsg.Request = req
	if f.byName {
		wire = fetchByName{req}
	}
	resp, err := f.conn.fetch(ctx, wire)
	if err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// newFetch returns a request without a session. It reads uncommitted records, because the last stable offset can lie between a
// committed transaction and its marker.
func newFetch(partitions []*partition) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	positions := make(map[string]int)
	for _, p := range partitions {
		at, isListed := positions[p.Topic]
		if !isListed {
			at = len(req.Topics)
			positions[p.Topic] = at
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: p.Topic, TopicID: p.sourceID})
		}
		entry := kmsg.NewFetchRequestTopicPartition()
		entry.Partition = p.Partition
		entry.CurrentLeaderEpoch = p.sourceEpoch // so that an election, which may truncate the source, causes a verification
		entry.FetchOffset = p.fetchOffset()
		entry.PartitionMaxBytes = maxFetchBytes
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, entry)
	}
	return req
}

// nextRequest returns the session's next request. If the source grants no session, the random order of the map keeps any
// partition from starving.
func (f *fetcher) nextRequest(rateLimit int64) *kmsg.FetchRequest {
	var changed []*partition
	for _, p := range f.assigned {
		if f.sessionEpoch == 0 || p.sent != p.fetchOffset() {
			p.sent = p.fetchOffset()
			changed = append(changed, p)
		}
	}
	req := newFetch(changed)
	req.SessionID = f.sessionID
	req.SessionEpoch = f.sessionEpoch
	req.MaxWaitMillis = int32(maxFetchWait.Milliseconds())
	req.MinBytes = 1
	bytesPerRound := rateLimit / 4 // for all fetchers of the source broker, so that they copy in small steps
	req.MaxBytes = int32(min(max(bytesPerRound/int64(f.count), minFetchBytes), maxFetchBytes))
	for _, key := range f.forgotten {
		if f.sessionEpoch > 0 && f.assigned[key] == nil {
			req.ForgottenTopics = append(req.ForgottenTopics,
				kmsg.FetchRequestForgottenTopic{Topic: key.name, TopicID: key.id, Partitions: []int32{key.index}})
		}
	}
	f.forgotten = nil
	return req
}

// fetch sends one request and handles its response. An error ends the session.
func (f *fetcher) fetch(ctx context.Context) error {
	rateLimit := f.rateLimit.Load()
	req := f.nextRequest(rateLimit)
	sentAt := time.Now()
	f.busySince.Store(&sentAt)
	defer f.busySince.Store(nil)
	resp, err := f.send(ctx, req)
	if err != nil {
		return err
	}
	f.setConnected(true)
	if !f.isRunning(f.Store.Image()) {
		return errStopped
	}
	f.sessionID = resp.SessionID
	f.sessionEpoch = f.sessionEpoch%math.MaxInt32 + 1
	if f.sessionID == 0 {
		f.sessionEpoch = 0
	}
	if resp.ThrottleMillis > 0 && len(resp.Topics) == 0 { // it shows nothing of the partitions, and the connection delays the next request
		return nil
	}
	received, pause := f.copyResponse(ctx, resp, sentAt)
	if f.rateLimit.Load() == rateLimit { // Otherwise the large responses in flight would stop the copy for long after a lowered limit.
		f.rate.Reserve(received, time.Since(sentAt)) // The time of the fetch counts, or a distant copy would stay far below its limit.
	}
	isFull := received >= int(req.MaxBytes)/2 // A source fills a response only up to the last batch that fits.
	isLimited := f.rate.Delay() > 0 || resp.ThrottleMillis > 0 || pause > 0
	f.adjustParallelism(received, sentAt, isFull && !isLimited)
	if !isFull { // otherwise a partition may just be waiting for space in a response
		f.examineStalled(ctx)
		pause = max(pause, linger-time.Since(sentAt))
	}
	timing.Sleep(ctx, pause)
	return nil
}

// adjustParallelism records a fetch, which may change the number of fetchers for the source broker. isFull is the new value of wasFull.
func (f *fetcher) adjustParallelism(received int, sentAt time.Time, isFull bool) {
	reason := f.parallelism.recordFetch(fetchLoad{
		fetcherCount: f.count, bytes: received, duration: time.Since(sentAt), isLagging: isFull && f.wasFull,
		fetcherLimit: int(f.fetcherLimit.Load()), rateLimit: f.rateLimit.Load(),
	})
	f.wasFull = isFull
	if reason != "" {
		f.logger.Info("number of connections to source broker changed",
			"source_broker", f.broker, "connections", f.parallelism.readCount(), "reason", reason)
	}
}

// recordFetchError lowers the number of fetchers if the source seems to have rejected this one's connection.
func (f *fetcher) recordFetchError(err error) {
	if !f.isConnected && f.parallelism.recordRejection(f.count) {
		f.logger.Warn("source broker rejected an additional connection; copying with fewer",
			"source_broker", f.broker, "connections", f.parallelism.readCount(), "error", redact.Error(err))
	}
	f.setConnected(false)
	f.wasFull = false
}

func (f *fetcher) setConnected(isConnected bool) {
	switch {
	case isConnected && !f.isConnected:
		f.parallelism.addConnected(f.count, 1)
	case !isConnected && f.isConnected:
		f.parallelism.addConnected(f.count, -1)
	}
	f.isConnected = isConnected
}

var errStopped = errors.New("the mirror has been paused, promoted or deleted")

// copyResponse returns the bytes of records in a response, and the pause that a nearly full disk requires.
func (f *fetcher) copyResponse(ctx context.Context, resp *kmsg.FetchResponse, sentAt time.Time) (received int, pause time.Duration) {
	var outOfRange []*partition
	deadline := time.Now().Add(commitWait)
	now := f.Now()
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			data := &t.Partitions[i]
			received += len(data.RecordBatches)
			p := f.assigned[fetchKey{t.Topic, t.TopicID, data.Partition}]
			switch {
			case p == nil:
			case data.ErrorCode == kerr.OffsetOutOfRange.Code:
				outOfRange = append(outOfRange, p)
			case data.ErrorCode != 0:
				f.remove(p, explainCode(data.ErrorCode))
			case len(data.RecordBatches) == 0:
				p.setSource(bounds{data.LogStartOffset, data.HighWatermark}, sentAt)
			default:
				p.setSource(bounds{data.LogStartOffset, data.HighWatermark}, sentAt)
				if err := f.checkSchemaIDs(p, data.RecordBatches); err != nil {
					f.remove(p, err)
					continue
				}
				copied, err := p.copyBatches(ctx, data.RecordBatches, deadline, now)
				f.copiedBytes.Add(int64(copied))
				if copied > 0 {
					f.Clock.Witness(now, record.Batch(data.RecordBatches).MaxTimestamp())
				}
				pause = max(pause, p.pending.Throttle)
				if err != nil {
					f.remove(p, err)
				}
			}
		}
	}
	for _, p := range f.checkBounds(ctx, outOfRange) {
		if p.fetchOffset() == p.sent { // the bounds do not explain the error
			f.remove(p, explainCode(kerr.OffsetOutOfRange.Code))
		}
	}
	for _, p := range f.assigned {
		if _, isOver := errors.AsType[connectError](p.readProgress().problem.err); isOver {
			p.setProblem(nil)
		}
		if !p.isVerified {
			continue
		}
		if err := p.followStart(p.confirm(sentAt), now); err != nil {
			f.remove(p, err)
		}
	}
	return received, pause
}

var errNoBounds = errors.New("the source does not return the partition's offsets")

// checkBounds compares the partitions' positions with the source's bounds, and returns those that remain assigned.
func (f *fetcher) checkBounds(ctx context.Context, partitions []*partition) (remaining []*partition) {
	listed := updateBounds(ctx, f.client, partitions, true)
	for _, p := range partitions {
		err := errNoBounds
		if b, ok := listed[p.TopicPartition]; ok {
			err = p.checkBounds(b)
		}
		if err != nil {
			f.remove(p, err)
			continue
		}
		remaining = append(remaining, p)
	}
	return remaining
}

// examineStalled handles the partitions for which the source returns neither records nor an error: it has lost the last batch,
// or compaction has removed everything up to its end.
func (f *fetcher) examineStalled(ctx context.Context) {
	var stalled []*partition
	now := time.Now()
	for _, p := range f.assigned {
		if now.Sub(p.advancedAt) > stallTime {
			p.advancedAt = now
			stalled = append(stalled, p)
		}
	}
	for _, p := range f.checkBounds(ctx, stalled) {
		if err := f.skipCompactedTail(ctx, p); err != nil {
			f.remove(p, err)
		}
	}
}

// skipCompactedTail advances to the source's end if no batch is left before it. Only a fetch of that one partition shows that.
// In a topic that is not compacted, an empty response may also mean that tiered storage was slow.
func (f *fetcher) skipCompactedTail(ctx context.Context, p *partition) error {
	cfg := p.log.Config()
	end := p.readProgress().source.end
	if !cfg.Compact || p.fetchOffset() >= end {
		return nil
	}
	req := newFetch([]*partition{p})
	req.MaxBytes = minFetchBytes
	resp, err := f.send(ctx, req)
	if err != nil || resp.ThrottleMillis > 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return redact.Error(err)
	}
	data := &resp.Topics[0].Partitions[0]
	if data.ErrorCode != 0 || len(data.RecordBatches) > 0 || data.HighWatermark != end {
		return nil
	}
	if !p.isVerified {
		if err := p.skipVerification(); err != nil {
			return err
		}
	}
	if int64(p.end) < end && p.mayMissPurges(&cfg) {
		return p.newIncident(protocol.MirrorStale, p.end, p.end)
	}
	return p.fillGap(record.Offset(end), 0, f.Now())
}
