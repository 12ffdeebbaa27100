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

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/replica/isr"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// firstPause is the rest after the first error; it grows to Limits.Backoff.
const firstPause = 20 * time.Millisecond

// patience is how long a fetch may go without progress, in addition to its MaxWaitMs.
const patience = 10 * time.Second

// diskTimeout is how long replication waits for one log directory before it continues with the others.
const diskTimeout = 100 * time.Millisecond

// quietest bounds how long an idle leader waits: for Limits.Wait, and then twice as long each time.
const quietest = 3

// fetcher follows one leader, with all partitions that it leads and this broker has a replica of. One
// goroutine runs it: what else is at work for it, calls and truncations, tells it when it is done.
type fetcher struct {
	*Replication
	tasks   *sync.WaitGroup // of Run
	leader  metadata.BrokerID
	log     *slog.Logger
	watcher *replica.Watcher
	// inbox is marked when something was put.
	inbox *replica.Watch

	disks commitlog.Isolator

	mu    sync.Mutex
	given []assignment

	by      map[partitionKey]*following
	say     []*following // to be told to the leader, each at most once
	session int32        // a new number for each
	epoch   int32        // fetches of the session so far
	poll    *call        // the fetch that waits; nil: there is none
	tell    *call        // one that only says something
	pause   time.Duration
	until   time.Time // no fetch before
	failing bool      // logged
	idle    int       // answers without news since the last one with some; quietest at most
}

// assignment is a partition to follow in an epoch, or, with -1, not to follow any more.
type assignment struct {
	partition *replica.Partition
	epoch     record.LeaderEpoch
}

type partitionKey struct {
	topic metadata.TopicID
	index int32
}

func keyOf(p *replica.Partition) partitionKey { return partitionKey{p.TopicID, p.Index} }

// following is a partition that a fetcher follows.
type following struct {
	partition *replica.Partition
	watch     *replica.Watch
	epoch     record.LeaderEpoch
	told      bool          // the leader knows how far it is, and hasn't answered
	queued    bool          // in fetcher.say
	noSpace   bool          // paused for lack of disk space; see checkSpace
	pause     time.Duration // after the last error, 0 without one
	busy      atomic.Bool   // it is truncated, or rests, or waits for the throttle
}

// call is a fetch under way.
type call struct {
	session int32
	cancel  context.CancelFunc
	done    chan struct{}
	answer  *protocol.FetchResponse
	frame   *protocol.Frame // of the answer; nil: it has none
	err     error
}

func newFetcher(r *Replication, leader metadata.BrokerID, tasks *sync.WaitGroup) *fetcher {
	f := &fetcher{
		Replication: r, tasks: tasks, leader: leader, log: r.Logger.With("leader", leader),
		watcher: replica.NewWatcher(), by: make(map[partitionKey]*following),
		disks: commitlog.Isolator{Timeout: diskTimeout},
	}
	f.inbox = f.watcher.NewWatch(nil)
	return f
}

// put hands in an assignment. It never waits.
func (f *fetcher) put(a assignment) {
	f.mu.Lock()
	f.given = append(f.given, a)
	f.mu.Unlock()
	f.inbox.Mark()
}

// run fetches until ctx ends.
func (f *fetcher) run(ctx context.Context) {
	defer func() {
		for _, of := range f.by {
			of.partition.Unwatch(of.watch)
		}
	}()
	var moved []*replica.Watch
	for ctx.Err() == nil {
		f.assign()
		moved = f.watcher.Take(moved[:0])
		for _, wt := range moved {
			if of, ok := wt.Tag.(*following); ok {
				f.queue(of)
			}
		}
		f.send(ctx)
		f.wait(ctx)
	}
}

// assign takes in what was put.
func (f *fetcher) assign() {
	f.mu.Lock()
	put := f.given
	f.given = nil
	f.mu.Unlock()
	for _, a := range put {
		key := keyOf(a.partition)
		of := f.by[key]
		if of != nil && (of.partition != a.partition || a.epoch < 0) {
			if of.partition != a.partition && a.epoch < 0 {
				continue // another replica of the same partition is followed by now
			}
			of.partition.Unwatch(of.watch)
			delete(f.by, key)
			of = nil
		}
		if a.epoch < 0 {
			continue
		}
		if of == nil {
			of = &following{partition: a.partition, epoch: -1}
			of.watch = f.watcher.NewWatch(of)
			f.by[key] = of
			a.partition.Watch(of.watch)
		}
		if of.epoch != a.epoch { // whatever was told in an older epoch is void
			of.epoch, of.told, of.pause = a.epoch, false, 0
		}
		f.queue(of)
	}
}

// queue has the leader told how far a partition is, unless it knows.
func (f *fetcher) queue(of *following) {
	if !of.told && !of.queued {
		of.queued = true
		f.say = append(f.say, of)
	}
}

// send makes the fetches that can be made now: one that waits for news, and beside it one at a time that
// only says something.
func (f *fetcher) send(ctx context.Context) {
	if f.epoch == math.MaxInt32 { // a busy follower gets there in days
		f.restart(protocol.ErrFetchSessionIdNotFound)
	}
	if len(f.by) == 0 || time.Now().Before(f.until) {
		return
	}
	if f.poll != nil && (f.tell != nil || len(f.say) == 0) {
		return
	}
	m := protocol.NewFetchRequest()
	m.ReplicaState = protocol.FetchRequestReplicaState{
		ReplicaId: int32(f.Store.Self()), ReplicaEpoch: f.Epoch(),
	}
	m.MaxBytes = clampResponseBytes(f.Limits.Bytes)
	f.report(m)
	if f.poll != nil && len(m.Topics) == 0 {
		return
	}
	if f.epoch == 0 {
		f.session++
	}
	m.SessionId, m.SessionEpoch = f.session, f.epoch
	f.epoch++
	if f.poll == nil {
		m.MinBytes, m.MaxWaitMs = 1, int32(f.Limits.Wait<<f.idle/time.Millisecond)
		f.poll = f.call(ctx, m)
	} else {
		f.tell = f.call(ctx, m)
	}
}

// report writes down how far the partitions are that the leader is to be told of.
func (f *fetcher) report(m *protocol.FetchRequest) {
	for _, of := range f.say {
		of.queued = false
		if of.busy.Load() || of.told || f.by[keyOf(of.partition)] != of {
			continue
		}
		at, ready := f.nextPosition(of)
		if !ready {
			continue
		}
		of.told = true
		p := protocol.FetchRequestFetchPartition{
			Partition: of.partition.Index, CurrentLeaderEpoch: int32(of.epoch),
			FetchOffset: int64(at.Offset), LastFetchedEpoch: int32(at.LastEpoch),
			LogStartOffset: int64(at.LogStart), PartitionMaxBytes: max(f.Limits.PartitionBytes, 1),
			HighWatermark: int64(at.HighWatermark),
			CompactedTo:   int64(at.CompactedTo), CompactedEpoch: int32(at.CompactedEpoch),
		}
		if of.noSpace {
			p.PartitionMaxBytes = 0
		}
		if n := len(m.Topics); n > 0 && m.Topics[n-1].TopicId == of.partition.TopicID {
			m.Topics[n-1].Partitions = append(m.Topics[n-1].Partitions, p)
			continue
		}
		m.Topics = append(m.Topics, protocol.FetchRequestFetchTopic{
			TopicId:    of.partition.TopicID,
			Partitions: []protocol.FetchRequestFetchPartition{p},
		})
	}
	clear(f.say)
	f.say = f.say[:0]
}

// nextPosition returns the position from which a partition is fetched, and reports whether it can
// be fetched now. If not, its watch is marked when that may have changed.
func (f *fetcher) nextPosition(of *following) (isr.FetchPosition, bool) {
	if of.partition.Suspended() {
		of.busy.Store(true)
		time.AfterFunc(max(f.Limits.Backoff, diskTimeout), of.again)
		return isr.FetchPosition{}, false
	}
	next, _, ok := commitlog.Isolate(&f.disks, of.partition.Health(), of.watch, readPosition,
		localReplica{of.partition, of.epoch, f.Store.Self()})
	if !ok || next.throttled && f.throttled(of) {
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
	throttled bool // subject to the replication throttle
}

// readPosition may block on the replica's disk.
func readPosition(r localReplica) position {
	_, throttled := replica.Feed{Partition: r.partition}.Throttled(r.broker)
	at, ready, err := r.partition.NextFetch(r.epoch)
	return position{at, ready && err == nil, throttled}
}

// call sends a fetch.
func (f *fetcher) call(ctx context.Context, m *protocol.FetchRequest) *call {
	ctx, cancel := rpc.WithProgressTimeout(ctx, time.Duration(m.MaxWaitMs)*time.Millisecond+patience)
	c := &call{session: f.session, cancel: cancel, done: make(chan struct{})}
	f.tasks.Go(func() {
		defer close(c.done)
		defer cancel()
		answer, err := f.Nodes.Call(ctx, f.leader, m)
		if c.err = err; err == nil {
			c.answer, c.frame = answer.Message.(*protocol.FetchResponse), answer.Frame
		}
	})
	return c
}

// wait returns when there is something to do.
func (f *fetcher) wait(ctx context.Context) {
	var rest <-chan time.Time
	if d := time.Until(f.until); d > 0 {
		rest = time.After(d)
	}
	select {
	case <-ctx.Done():
	case <-f.watcher.C:
	case <-rest:
	case <-done(f.poll):
		c := f.poll
		f.poll = nil
		f.take(ctx, c)
	case <-done(f.tell):
		c := f.tell
		f.tell = nil
		f.take(ctx, c)
	}
}

func done(c *call) <-chan struct{} {
	if c == nil {
		return nil
	}
	return c.done
}

// take takes in what became of a fetch. After an error nobody knows what the leader was told, so
// another session begins.
func (f *fetcher) take(ctx context.Context, c *call) {
	err := c.err
	if err == nil && c.answer.ErrorCode != 0 {
		err = protocol.Error(c.answer.ErrorCode)
	}
	if c.session != f.session || ctx.Err() != nil {
		return
	}
	if err != nil {
		f.restart(err)
		return
	}
	f.pause = 0
	if f.failing {
		f.failing = false
		f.log.Info("the leader answers again")
	}
	if f.idle = min(f.idle+1, quietest); len(c.answer.Responses) > 0 {
		f.idle = 0
	}
	for i := range c.answer.Responses {
		t := &c.answer.Responses[i]
		for j := range t.Partitions {
			of := f.by[partitionKey{t.TopicId, t.Partitions[j].PartitionIndex}]
			if of != nil && of.told && int32(of.epoch) == t.Partitions[j].CurrentLeader.LeaderEpoch {
				of.told = false
				f.apply(of, &t.Partitions[j], c.frame)
				f.queue(of)
			}
		}
	}
	if c.frame != nil {
		c.frame.Release()
	}
}

// restart begins another session after a rest.
func (f *fetcher) restart(err error) {
	f.log.Debug("another session with a leader begins", "session", f.session, "error", err)
	if !errors.Is(err, protocol.ErrFetchSessionIdNotFound) {
		f.pause = min(max(2*f.pause, firstPause), max(f.Limits.Backoff, firstPause))
		f.until = time.Now().Add(f.pause)
		if !f.failing {
			f.failing = true
			f.log.Warn("a leader doesn't answer: its partitions aren't followed", "error", err)
		}
	}
	f.epoch = 0
	for _, c := range [...]*call{f.poll, f.tell} {
		if c != nil {
			c.cancel()
		}
	}
	f.poll, f.tell = nil, nil
	for _, of := range f.by {
		of.told = false
		f.queue(of)
	}
}

// apply takes in what the leader says of a partition, in a frame.
func (f *fetcher) apply(of *following, a *protocol.FetchResponsePartitionData, frame *protocol.Frame) {
	p, epoch := of.partition, of.epoch
	code := protocol.Error(a.ErrorCode)
	switch isr.StepAfter(code, record.Offset(a.LogStartOffset),
		record.Offset(a.DivergingEpoch.EndOffset)) {
	case isr.BeginAgain:
		f.beginAgain(of, record.Offset(a.LogStartOffset))
		return
	case isr.Pause:
		f.rest(of, code)
		return
	case isr.Truncate:
		part := isr.EpochEnd{
			Epoch: record.LeaderEpoch(a.DivergingEpoch.Epoch),
			End:   record.Offset(a.DivergingEpoch.EndOffset),
		}
		f.cut(of, func() error { return f.truncate(p, epoch, part) })
		return
	}
	fetched := replica.Fetched{
		HighWatermark: record.Offset(a.HighWatermark), LogStart: record.Offset(a.LogStartOffset),
		Compaction: compactionOf(a),
	}
	if len(a.Records) > 0 {
		fetched.Records, fetched.Frame = a.Records[0].Bytes, frame
	}
	if fetched.Frame != nil {
		frame.Retain() // for appendFetched
	}
	// If the disk is blocked, the result is dropped. The next fetch starts wherever the log then ends.
	res, late, ok := commitlog.Isolate(&f.disks, p.Health(), of.watch, appendFetched, appendRequest{
		localReplica{p, epoch, f.Store.Self()}, fetched, a.LeaderLogBytes, of.noSpace, &f.Throttles,
	})
	if !ok {
		if late == nil && fetched.Frame != nil {
			frame.Release()
		}
		return
	}
	of.noSpace = res.paused
	switch err := res.err; {
	case err == nil:
		of.pause = 0
	case res.rejected:
		f.rest(of, err)
	case errors.Is(err, replica.ErrCompactionChanged):
		f.inheritAndAppend(of, fetched)
	case errors.Is(err, replica.ErrParted):
		f.beginAgain(of, fetched.LogStart)
	default:
		f.rest(of, err)
	}
}

// appendRequest is one partition's part of a fetch response.
type appendRequest struct {
	localReplica
	fetched     replica.Fetched // holds a reference to its Frame
	leaderBytes int64           // FetchResponsePartitionData.LeaderLogBytes
	paused      bool            // following.noSpace
	throttles   *Throttles
}

type appendResult struct {
	err      error
	rejected bool // for lack of space
	paused   bool // the new value of following.noSpace
}

// appendFetched writes fetched records if there is space. It may block on the replica's disk.
func appendFetched(r appendRequest) appendResult {
	p, size := r.partition, len(r.fetched.Records)
	if r.fetched.Frame != nil {
		defer r.fetched.Frame.Release()
	}
	if paused, err := checkSpace(p, int64(size), r.leaderBytes, r.paused); err != nil {
		r.fetched.Records, r.fetched.Frame = nil, nil // apply only the offsets
		return appendResult{cmp.Or(p.AppendAsFollower(r.epoch, r.fetched), err), true, paused}
	}
	if size > 0 {
		p.Traffic.ReplicaBytesIn.Add(size)
		if counts, waits := (replica.Feed{Partition: p}).Throttled(r.broker); counts {
			charge(&r.throttles.Following, size, waits)
		}
	}
	return appendResult{err: p.AppendAsFollower(r.epoch, r.fetched)}
}

// beginAgain has a partition drop all that it has, and go on at its leader's log start offset.
func (f *fetcher) beginAgain(of *following, start record.Offset) {
	p, epoch := of.partition, of.epoch
	f.log.Warn("a replica begins anew where its leader's log does", "topic", p.Topic, "partition", p.Index, "offset", start)
	f.cut(of, func() error { return p.BeginAgain(epoch, start) })
}

func compactionOf(a *protocol.FetchResponsePartitionData) replica.CompactionState {
	return replica.CompactionState{
		CompactedTo: record.Offset(a.CompactedTo), Epoch: record.LeaderEpoch(a.CompactedEpoch),
		PurgedTo: record.Offset(a.PurgedTo),
	}
}

// inheritAndAppend stores the leader's compaction state and then appends, without blocking other partitions.
// It keeps the records because the state may have changed again by the next fetch.
func (f *fetcher) inheritAndAppend(of *following, fetched replica.Fetched) {
	p, epoch := of.partition, of.epoch
	fetched.Records, fetched.Frame = bytes.Clone(fetched.Records), nil
	of.busy.Store(true)
	f.tasks.Go(func() {
		if err := replica.InheritCompaction(p, epoch, fetched.Compaction); err != nil {
			f.log.Warn("failed to store compaction state", "topic", p.Topic, "partition", p.Index, "error", err)
			time.AfterFunc(f.Limits.Backoff, of.again)
			return
		}
		_ = p.AppendAsFollower(epoch, fetched) // an error recurs with the next fetch, where apply handles it
		of.again()
	})
}

// truncate drops what the leader hasn't. Only records are worth a line: often it is just an epoch in which this
// broker led and wrote nothing.
func (f *fetcher) truncate(p *replica.Partition, epoch record.LeaderEpoch, part isr.EpochEnd) error {
	log := p.Log()
	if log == nil { // quarantined since the response arrived
		return nil
	}
	end := log.End()
	err := p.TruncateDiverging(epoch, part)
	if left := log.End(); left < end {
		f.log.Info("a replica dropped records that its leader hasn't", "topic", p.Topic, "partition", p.Index,
			"epoch", part.Epoch, "from", left, "end", end)
	}
	return err
}

// cut truncates a partition, which waits for the disk, while the others go on.
func (f *fetcher) cut(of *following, do func() error) {
	of.busy.Store(true)
	f.tasks.Go(func() {
		if err := do(); err != nil {
			f.log.Warn("a replica could not be truncated", "topic", of.partition.Topic,
				"partition", of.partition.Index, "error", err)
			time.AfterFunc(f.Limits.Backoff, of.again)
			return
		}
		of.again()
	})
}

// again has the partition looked at once more.
func (of *following) again() {
	of.busy.Store(false)
	of.watch.Mark()
}

// rest lets a partition be for a while after an error. The others go on (KAFKA-7414).
func (f *fetcher) rest(of *following, err error) {
	before := of.pause
	of.pause = min(max(2*of.pause, firstPause), max(f.Limits.Backoff, firstPause))
	level := slog.LevelDebug
	lacksSpace := of.noSpace || errors.Is(err, commitlog.ErrReclaiming)           // logged by the disk monitor
	if !lacksSpace && before < f.Limits.Backoff && of.pause == f.Limits.Backoff { // once: it doesn't pass by itself
		level = slog.LevelWarn
	}
	f.log.Log(context.Background(), level, "a partition can't be followed now", "topic",
		of.partition.Topic, "partition", of.partition.Index, "epoch", of.epoch, "error", err)
	of.busy.Store(true)
	time.AfterFunc(of.pause, of.again)
}
