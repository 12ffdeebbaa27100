package replication

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// initialBackoff is the backoff after the first error. It doubles up to Limits.Backoff.
const initialBackoff = 20 * time.Millisecond

// diskTimeout is how long replication waits for one log directory before it continues with the others.
const diskTimeout = 100 * time.Millisecond

// maxIdleDoublings bounds how often MaxWaitMs doubles, starting at Limits.Wait, while the leader is idle.
const maxIdleDoublings = 3

// fetcher replicates its share of the local partitions that one broker leads, like Kafka's ReplicaFetcherThread. The
// connection's reader applies each response and sends the next long poll. The fetcher's own goroutine handles all other
// events: assignments, backoffs, flushes and truncations.
type fetcher struct {
	*Replication
	group    *fetcherGroup
	id       isr.FetcherID
	maxBytes int32 // of a response
	log      *slog.Logger
	watcher  *replica.Watcher
	// inbox is marked when an assignment is submitted.
	inbox *replica.Watch

	mu          sync.Mutex
	assignments []assignment

	// owner is a semaphore that guards the remaining fields. It is held during disk writes.
	owner         chan struct{}
	marked        []*replica.Watch // reused by collectDirty
	partitions    map[protocol.TopicIDPartition]*fetchState
	dirty         []*fetchState // partitions whose position goes into the next Fetch, without duplicates
	session       int32         // fetch session ID; see fetcherGroup.lastSession
	epoch         int32         // session epoch: fetches sent in this session
	poll          *call         // the running sequence of long polls, or nil
	update        *call         // in-flight Fetch with MaxWaitMs=0, or nil
	backoff       time.Duration
	backoffUntil  time.Time // no fetch is sent before this time
	failing       bool      // the current failure has been logged
	idleResponses int       // consecutive empty responses, at most maxIdleDoublings
}

// assignment starts fetching a partition in an epoch, or stops fetching it if the epoch is -1.
type assignment struct {
	partition *replica.Partition
	epoch     record.LeaderEpoch
}

func keyOf(p *replica.Partition) protocol.TopicIDPartition {
	return protocol.TopicIDPartition{TopicID: p.TopicID, Partition: p.Index}
}

// fetchState is a fetcher's state for one partition. It moves to another fetcher when a new generation begins.
type fetchState struct {
	partition *replica.Partition
	// watch belongs to the current fetcher. It is atomic because a truncation or a timer that an earlier fetcher has
	// started may call resume at any time.
	watch    atomic.Pointer[replica.Watch]
	epoch    record.LeaderEpoch
	reported bool             // the leader has the current position and has not responded yet
	queued   bool             // in fetcher.dirty
	noSpace  bool             // paused for lack of disk space; see checkSpace
	rejected bool             // the last response had a corrupt batch
	awaited  bool             // the last response reached the leader's high watermark, so producers wait for the next position
	backoff  time.Duration    // backoff after the last error, or 0
	backlog  throttle.Backlog // in offsets, while the replica is catching up
	busy     atomic.Bool      // truncating, backing off or throttled
}

// call is a running rpc.Fetcher.Fetch.
type call struct{ cancel context.CancelFunc }

func newFetcher(g *fetcherGroup, id isr.FetcherID, maxBytes int32) *fetcher {
	f := &fetcher{
		Replication: g.Replication, group: g, id: id, maxBytes: maxBytes, log: g.Logger.With("leader", g.leader, "fetcher", id.Index),
		watcher: replica.NewWatcher(), partitions: make(map[protocol.TopicIDPartition]*fetchState), owner: make(chan struct{}, 1),
	}
	f.inbox = f.watcher.NewWatch(nil)
	return f
}

// submit queues an assignment. It does not block.
func (f *fetcher) submit(a assignment) {
	f.mu.Lock()
	f.assignments = append(f.assignments, a)
	f.mu.Unlock()
	f.inbox.Mark()
}

func (f *fetcher) lock()   { f.owner <- struct{}{} }
func (f *fetcher) unlock() { <-f.owner }

// run fetches until ctx ends. Afterwards the fetcher applies no further response, and f.partitions has the partitions
// that a new generation must continue to fetch.
func (f *fetcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		f.lock()
		f.collectDirty()
		f.send(ctx)
		var retry <-chan time.Time
		if d := time.Until(f.backoffUntil); d > 0 {
			retry = time.After(d)
		} else if f.poll == nil && len(f.partitions) > 0 {
			f.watcher.Signal() // the backoff has just expired
		}
		f.unlock()
		select {
		case <-ctx.Done():
		case <-f.watcher.C:
		case <-retry:
		}
	}
	f.lock()
	defer f.unlock()
	f.applyAssignments()
	for _, fs := range f.partitions {
		fs.partition.Unwatch(fs.watch.Load())
	}
}

// adopt adds a partition that is new, or whose previous fetcher has stopped. A partition that is busy stays so, which
// keeps this fetcher from overtaking a truncation that the previous one has started.
func (f *fetcher) adopt(fs *fetchState) {
	watch := f.watcher.NewWatch(fs)
	fs.watch.Store(watch)
	fs.partition.Watch(watch)
	f.partitions[keyOf(fs.partition)] = fs
	fs.reported = false
	fs.queued = false
	f.markDirty(fs)
}

// collectDirty applies new assignments and schedules the partitions that have changed.
func (f *fetcher) collectDirty() {
	f.marked = f.watcher.Drain(f.marked[:0])
	f.applyAssignments() // after Drain, which clears the mark of inbox
	for _, wt := range f.marked {
		if fs, ok := wt.Tag.(*fetchState); ok {
			f.markDirty(fs)
		}
	}
	clear(f.marked)
}

// applyAssignments applies the submitted assignments.
func (f *fetcher) applyAssignments() {
	f.mu.Lock()
	pending := f.assignments
	f.assignments = nil
	f.mu.Unlock()
	for _, a := range pending {
		key := keyOf(a.partition)
		fs := f.partitions[key]
		if fs != nil && (fs.partition != a.partition || a.epoch < 0) {
			if fs.partition != a.partition && a.epoch < 0 {
				continue // a newer replica of the same partition has replaced it
			}
			fs.partition.Unwatch(fs.watch.Load())
			delete(f.partitions, key)
			fs = nil
		}
		if a.epoch < 0 {
			continue
		}
		if fs == nil {
			fs = &fetchState{partition: a.partition, epoch: -1}
			f.adopt(fs)
		}
		if fs.epoch != a.epoch { // a position reported in an older epoch is void
			fs.epoch = a.epoch
			fs.reported = false
			fs.backoff = 0
		}
		f.markDirty(fs)
	}
}

// markDirty schedules a partition's position for the next Fetch, unless the leader already has it.
func (f *fetcher) markDirty(fs *fetchState) {
	if !fs.reported && !fs.queued {
		fs.queued = true
		f.dirty = append(f.dirty, fs)
	}
}

// send starts the long polls, or reports the dirty partitions during one. At most one long poll and one position
// update (MaxWaitMs=0) are in flight.
func (f *fetcher) send(ctx context.Context) {
	if f.epoch == math.MaxInt32 { // a busy follower reaches this within days
		f.restartSession(protocol.ErrFetchSessionIdNotFound)
	}
	switch {
	case len(f.partitions) == 0 || time.Now().Before(f.backoffUntil):
	case f.poll == nil:
		f.start(ctx, &f.poll, f.buildRequest(true))
	case f.update == nil && len(f.dirty) > 0:
		if m := f.buildRequest(false); m != nil {
			f.start(ctx, &f.update, m)
		}
	}
}

// buildRequest returns the next long poll or position update, or nil for an update without positions.
func (f *fetcher) buildRequest(longPoll bool) *protocol.FetchRequest {
	m := protocol.NewFetchRequest()
	m.ReplicaState = protocol.FetchRequestReplicaState{
		ReplicaId: int32(f.Store.Self()), ReplicaEpoch: f.Epoch(),
	}
	m.FetcherGeneration, m.FetcherIndex = f.id.Generation, f.id.Index
	m.MaxBytes = f.maxBytes
	f.addDirtyPartitions(m)
	if longPoll {
		m.MinBytes = 1
		m.MaxWaitMs = int32(f.Limits.Wait << f.idleResponses / time.Millisecond)
	} else if len(m.Topics) == 0 {
		return nil
	}
	if f.epoch == 0 {
		f.session = f.group.lastSession.Add(1)
	}
	m.SessionId, m.SessionEpoch = f.session, f.epoch
	f.epoch++
	return m
}

// addDirtyPartitions adds the positions of the dirty partitions to m.
func (f *fetcher) addDirtyPartitions(m *protocol.FetchRequest) {
	for _, fs := range f.dirty {
		fs.queued = false
		if fs.busy.Load() || fs.reported || f.partitions[keyOf(fs.partition)] != fs {
			continue
		}
		at, ready := f.nextPosition(fs)
		if !ready {
			continue
		}
		fs.reported = true
		fs.awaited = false
		p := protocol.FetchRequestFetchPartition{
			Partition: fs.partition.Index, CurrentLeaderEpoch: int32(fs.epoch),
			FetchOffset: int64(at.Offset), LastFetchedEpoch: int32(at.LastEpoch),
			LogStartOffset: int64(at.LogStart), PartitionMaxBytes: max(f.Limits.PartitionBytes, 1),
			HighWatermark: int64(at.HighWatermark),
			CompactedTo:   int64(at.CompactedTo), CompactedEpoch: int32(at.CompactedEpoch), Rejected: fs.rejected,
		}
		if fs.noSpace {
			p.PartitionMaxBytes = 0
		}
		if n := len(m.Topics); n > 0 && m.Topics[n-1].TopicId == fs.partition.TopicID {
			m.Topics[n-1].Partitions = append(m.Topics[n-1].Partitions, p)
			continue
		}
		m.Topics = append(m.Topics, protocol.FetchRequestFetchTopic{
			TopicId:    fs.partition.TopicID,
			Partitions: []protocol.FetchRequestFetchPartition{p},
		})
	}
	clear(f.dirty)
	f.dirty = f.dirty[:0]
}

// nextPosition returns the position from which a partition is fetched, and reports whether it can
// be fetched now. If not, its watch is marked when that may have changed.
func (f *fetcher) nextPosition(fs *fetchState) (isr.FetchPosition, bool) {
	if fs.partition.Suspended() {
		fs.busy.Store(true)
		time.AfterFunc(max(f.Limits.Backoff, diskTimeout), fs.resume)
		return isr.FetchPosition{}, false
	}
	next, _, ok := commitlog.Isolate(&f.group.disks, fs.partition.Health(), fs.watch.Load(), readPosition,
		localReplica{fs.partition, fs.epoch, f.Store.Self()})
	if !ok || next.throttled && !fs.awaited && f.delayIfThrottled(fs, next.throttle) {
		return isr.FetchPosition{}, false
	}
	return next.at, next.ready
}

// localReplica identifies this broker's replica of a partition in one leader epoch.
type localReplica struct {
	partition *replica.Partition
	epoch     record.LeaderEpoch
	broker    metadata.BrokerID
}

type position struct {
	at        isr.FetchPosition
	ready     bool // false until the role changes or the log is flushed
	throttle  replica.Throttle
	throttled bool // throttle is enforced
}

// readPosition may block on the replica's disk.
func readPosition(r localReplica) position {
	kind, throttled := r.partition.ReplicationThrottle(r.broker)
	at, ready, err := r.partition.NextFetch(r.epoch)
	return position{at, ready && err == nil, kind, throttled}
}

// start sends m and its successors in the background. The call is stored in slot, which is f.poll or f.update, until
// it ends or the session restarts.
func (f *fetcher) start(ctx context.Context, slot **call, m *protocol.FetchRequest) {
	ctx, cancel := context.WithCancel(ctx)
	c := &call{cancel: cancel}
	*slot = c
	next := func(response *protocol.FetchResponse, frame *protocol.Frame) *protocol.FetchRequest {
		f.lock()
		defer f.unlock()
		if *slot != c || ctx.Err() != nil {
			return nil
		}
		f.watcher.Mute() // the appends mark their own partitions
		defer f.watcher.Unmute()
		f.handleResponse(response, frame)
		f.awaitQuickFlushes(ctx)
		return f.continueCall(slot, c)
	}
	f.group.tasks.Go(func() {
		defer cancel()
		err := f.Transport.Fetch(ctx, f.group.leader, m, next)
		f.lock()
		defer f.unlock()
		if *slot == c && ctx.Err() == nil {
			f.restartSession(err)
		}
	})
}

// continueCall returns the request that follows a response, or ends the call and returns nil.
func (f *fetcher) continueCall(slot **call, c *call) (m *protocol.FetchRequest) {
	if *slot != c { // the session has restarted
		return nil
	}
	f.collectDirty()
	if len(f.partitions) > 0 && f.epoch < math.MaxInt32 {
		m = f.buildRequest(slot == &f.poll)
	}
	if m == nil {
		*slot = nil
	}
	if f.poll == nil {
		f.watcher.Signal() // run starts the next long poll
	}
	return m
}

// handleResponse applies a response of the current session. response aliases frame.
func (f *fetcher) handleResponse(response *protocol.FetchResponse, frame *protocol.Frame) {
	f.group.recordCapability(response.SupportsFetchers)
	if response.ErrorCode != 0 {
		f.restartSession(protocol.Error(response.ErrorCode))
		return
	}
	f.backoff = 0
	if f.failing {
		f.failing = false
		f.log.Info("fetch from leader recovered")
	}
	if len(response.Responses) > 0 {
		f.idleResponses = 0
	} else {
		f.idleResponses = min(f.idleResponses+1, maxIdleDoublings)
	}
	for i := range response.Responses {
		t := &response.Responses[i]
		for j := range t.Partitions {
			fs := f.partitions[protocol.TopicIDPartition{TopicID: t.TopicId, Partition: t.Partitions[j].PartitionIndex}]
			if fs != nil && fs.reported && int32(fs.epoch) == t.Partitions[j].CurrentLeader.LeaderEpoch {
				fs.reported = false
				f.handlePartition(fs, &t.Partitions[j], frame)
				f.markDirty(fs)
			}
		}
	}
}

// restartSession starts a new fetch session, after a backoff unless the leader only lost the session. It
// follows every error, because it is then unknown which positions the leader received.
func (f *fetcher) restartSession(err error) {
	f.log.Debug("restarting fetch session", "session", f.session, "error", err)
	if !errors.Is(err, protocol.ErrFetchSessionIdNotFound) {
		f.backoff = timing.Backoff{Min: initialBackoff, Max: f.Limits.Backoff}.Next(f.backoff)
		f.backoffUntil = time.Now().Add(f.backoff)
		if !f.failing {
			f.failing = true
			f.log.Warn("fetch from leader failed; retrying", "error", err)
		}
	}
	f.epoch = 0
	for _, c := range [...]*call{f.poll, f.update} {
		if c != nil {
			c.cancel()
		}
	}
	f.poll, f.update = nil, nil
	for _, fs := range f.partitions {
		fs.reported = false
		f.markDirty(fs)
	}
	f.watcher.Signal()
}

// handlePartition applies one partition of a fetch response. data aliases frame.
func (f *fetcher) handlePartition(fs *fetchState, data *protocol.FetchResponsePartitionData, frame *protocol.Frame) {
	p, epoch := fs.partition, fs.epoch
	fs.rejected = false
	code := protocol.Error(data.ErrorCode)
	switch isr.NextStep(code, record.Offset(data.LogStartOffset),
		record.Offset(data.DivergingEpoch.EndOffset)) {
	case isr.StepTruncateFully:
		f.truncateFully(fs, record.Offset(data.LogStartOffset))
		return
	case isr.StepBackoff:
		f.backOffPartition(fs, code)
		return
	case isr.StepTruncate:
		diverging := isr.EpochEnd{
			Epoch: record.LeaderEpoch(data.DivergingEpoch.Epoch),
			End:   record.Offset(data.DivergingEpoch.EndOffset),
		}
		f.truncateAsync(fs, func() error { return f.truncate(p, epoch, diverging) })
		return
	}
	fetched := replica.FetchedData{
		HighWatermark: record.Offset(data.HighWatermark), LogStart: record.Offset(data.LogStartOffset),
		Compaction: compactionOf(data),
	}
	if len(data.Records) > 0 {
		fetched.Records = data.Records[0].Bytes
	}
	if frame != nil {
		frame.Retain() // for appendFetched
	}
	began := time.Now()
	// If the disk is blocked, the result is dropped. The next fetch starts wherever the log then ends.
	res, late, ok := commitlog.Isolate(&f.group.disks, p.Health(), fs.watch.Load(), appendFetched, appendRequest{
		localReplica{p, epoch, f.Store.Self()}, fetched, frame, data.LeaderLogBytes, fs.noSpace, &f.Throttles,
	})
	if !ok {
		if late == nil && frame != nil {
			frame.Release()
		}
		return
	}
	wasPaused := fs.noSpace
	fs.noSpace = res.paused
	fs.rejected = errors.Is(res.err, protocol.ErrCorruptMessage)
	switch err := res.err; {
	case err == nil && wasPaused: // nothing was written, so the backoff must keep growing if the disk is still full
	case err == nil:
		fs.backoff = 0
		fs.awaited = res.lag <= 0
		if len(fetched.Records) > 0 {
			f.pace(fs, res, began)
		}
	case res.rejected:
		f.backOffPartition(fs, err)
	case errors.Is(err, replica.ErrCompactionChanged):
		f.inheritAndAppend(fs, fetched)
	case errors.Is(err, replica.ErrLogDiverged):
		f.truncateFully(fs, fetched.LogStart)
	default:
		f.backOffPartition(fs, err)
	}
}

// appendRequest is one partition's part of a fetch response.
type appendRequest struct {
	localReplica
	fetched     replica.FetchedData
	frame       *protocol.Frame // a reference to the frame that fetched aliases, or nil
	leaderBytes int64           // FetchResponsePartitionData.LeaderLogBytes
	paused      bool            // fetchState.noSpace
	throttles   *Throttles
}

type appendResult struct {
	err      error
	rejected bool  // for lack of space
	paused   bool  // the new value of fetchState.noSpace
	lag      int64 // the leader's high watermark minus the new log end offset
	urgent   bool  // it lags while the ISR is below min.insync.replicas
}

// appendFetched writes fetched records if there is space. It may block on the replica's disk.
func appendFetched(r appendRequest) appendResult {
	p := r.partition
	size := len(r.fetched.Records)
	if r.frame != nil {
		defer r.frame.Release()
	}
	if paused, err := checkSpace(p, int64(size), r.leaderBytes, r.paused); err != nil {
		r.fetched.Records = nil // apply only the offsets
		return appendResult{err: cmp.Or(p.AppendAsFollower(r.epoch, r.fetched), err), rejected: true, paused: paused}
	}
	if size > 0 {
		p.Traffic.ReplicaBytesIn.Add(size)
		if kind, enforced := p.ReplicationThrottle(r.broker); kind != replica.NoThrottle {
			charge(r.throttles.fetched(kind), size, enforced)
		}
	}
	res := appendResult{err: p.AppendAsFollower(r.epoch, r.fetched)}
	res.paused = vfs.IsNoSpace(res.err)
	if log := p.Log(); log != nil { // nil if it was quarantined since the append
		res.lag = int64(r.fetched.HighWatermark - log.End())
	}
	res.urgent = res.lag > 0 && p.IsBelowMinISR()
	return res
}

// truncateFully deletes a partition's records and restarts its log at the leader's log start offset.
func (f *fetcher) truncateFully(fs *fetchState, start record.Offset) {
	p, epoch := fs.partition, fs.epoch
	f.log.Warn("truncating log fully and restarting at leader's log start offset", "topic", p.Topic, "partition", p.Index, "offset", start)
	f.truncateAsync(fs, func() error { return p.TruncateFullyAndStartAt(epoch, start) })
}

func compactionOf(data *protocol.FetchResponsePartitionData) replica.CompactionState {
	return replica.CompactionState{
		CompactedTo: record.Offset(data.CompactedTo), Epoch: record.LeaderEpoch(data.CompactedEpoch),
		PurgedTo: record.Offset(data.PurgedTo),
	}
}

// inheritAndAppend stores the leader's compaction state and then appends, without blocking other partitions.
// It keeps the records because the state may have changed again by the next fetch.
func (f *fetcher) inheritAndAppend(fs *fetchState, fetched replica.FetchedData) {
	p, epoch := fs.partition, fs.epoch
	fetched.Records = bytes.Clone(fetched.Records)
	fs.busy.Store(true)
	f.group.tasks.Go(func() {
		if err := replica.InheritCompaction(p, epoch, fetched.Compaction); err != nil {
			f.log.Warn("failed to store compaction state", "topic", p.Topic, "partition", p.Index, "error", err)
			fs.noSpace = vfs.IsNoSpace(err) // the fetcher does not read it while the partition is busy
			time.AfterFunc(f.Limits.Backoff, fs.resume)
			return
		}
		_ = p.AppendAsFollower(epoch, fetched) // an error recurs with the next fetch, where handlePartition handles it
		fs.resume()
	})
}

// truncate removes the diverging suffix of a log. It logs only if records were removed; often the suffix is just an
// epoch in which this broker led without writing.
func (f *fetcher) truncate(p *replica.Partition, epoch record.LeaderEpoch, diverging isr.EpochEnd) error {
	log := p.Log()
	if log == nil { // quarantined since the response arrived
		return nil
	}
	end := log.End()
	err := p.TruncateDiverging(epoch, diverging)
	if newEnd := log.End(); newEnd < end {
		f.log.Info("truncated log after divergence from leader", "topic", p.Topic, "partition", p.Index,
			"epoch", diverging.Epoch, "from", newEnd, "end", end)
	}
	return err
}

// truncateAsync runs a truncation in the background, so that its disk I/O does not block other partitions.
func (f *fetcher) truncateAsync(fs *fetchState, truncate func() error) {
	fs.busy.Store(true)
	f.group.tasks.Go(func() {
		if err := truncate(); err != nil {
			f.log.Warn("failed to truncate log", "topic", fs.partition.Topic,
				"partition", fs.partition.Index, "error", err)
			time.AfterFunc(f.Limits.Backoff, fs.resume)
			return
		}
		fs.resume()
	})
}

// resume makes the partition eligible for fetching again.
func (fs *fetchState) resume() {
	fs.busy.Store(false)
	fs.watch.Load().Mark()
}

// backOffPartition suspends a partition after an error. Other partitions continue (KAFKA-7414).
func (f *fetcher) backOffPartition(fs *fetchState, err error) {
	before := fs.backoff
	fs.backoff = timing.Backoff{Min: initialBackoff, Max: f.Limits.Backoff}.Next(fs.backoff)
	level := slog.LevelDebug
	lacksSpace := fs.noSpace || errors.Is(err, commitlog.ErrReclaiming)             // logged by the disk monitor
	if !lacksSpace && before < f.Limits.Backoff && fs.backoff == f.Limits.Backoff { // warn once, when the error looks persistent
		level = slog.LevelWarn
	}
	f.log.Log(context.Background(), level, "partition fetch failed; backing off", "topic",
		fs.partition.Topic, "partition", fs.partition.Index, "epoch", fs.epoch, "error", err)
	fs.busy.Store(true)
	time.AfterFunc(fs.backoff, fs.resume)
}
