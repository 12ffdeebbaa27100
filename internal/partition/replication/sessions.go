package replication

import (
	"cmp"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// The leader delays a response without records, so that it can be combined with the next records.
const (
	// minOffsetDelay applies if a client may be waiting: for a log start offset (DeleteRecords), and for a high
	// watermark with Limits.FollowerReads.
	minOffsetDelay = 5 * time.Millisecond
	// maxOffsetDelay applies to a high watermark otherwise. Kafka waits for replica.fetch.wait.max.ms.
	maxOffsetDelay = 100 * time.Millisecond
)

// sessionIdleTimeout is how long a session lasts after its last response.
const sessionIdleTimeout = time.Minute

// maxResponseBytes caps the records in a response, except for its first batch. The follower buffers the
// whole response.
const maxResponseBytes = 64 << 20

// clampResponseBytes returns the effective MaxBytes of a fetch. A limit of 0 still admits one batch (KIP-74).
// Leader and follower both apply it, so that neither depends on the other's limit.
func clampResponseBytes(n int32) int32 { return min(max(n, 1), maxResponseBytes) }

// sessions holds the fetch sessions of this broker's followers.
type sessions struct {
	mu         sync.Mutex
	replicas   *replica.Replicas // nil while fetches are rejected
	byFollower map[metadata.BrokerID]*followerSessions
}

// followerSessions holds the sessions of one generation of a follower's fetchers; see fetcherGroup. The follower gives each
// of these fetchers other partitions. Guarded by sessions.mu.
type followerSessions struct {
	generation fetcherGeneration
	byFetcher  [maxFetchers]*session // nil for a fetcher without a session

	// A fetcher's sessions share one semaphore, and all sessions of a follower share the isolators, also across
	// generations. A call that an earlier session has left blocked therefore cannot overwrite a newer fetch position.
	owners       [maxFetchers]chan struct{}
	disks        *commitlog.Isolator
	catchUpReads *commitlog.Isolator
}

// A fetcherGeneration identifies one division of a follower's partitions among its fetchers. The numbers start over when
// the follower restarts, which raises its broker epoch.
type fetcherGeneration struct {
	brokerEpoch int64
	number      int32
}

func (g fetcherGeneration) isBefore(other fetcherGeneration) bool {
	return cmp.Or(cmp.Compare(g.brokerEpoch, other.brokerEpoch), cmp.Compare(g.number, other.number)) < 0
}

// beginGeneration ends the sessions of previous, which may be nil, and returns their successor. No new session is
// processed until the previous ones have returned from their calls, because any of their partitions may now have another
// fetcher.
func beginGeneration(generation fetcherGeneration, previous *followerSessions) *followerSessions {
	next := &followerSessions{generation: generation}
	for i := range next.owners {
		next.owners[i] = make(chan struct{}, 1)
	}
	if previous == nil {
		next.disks = &commitlog.Isolator{Timeout: diskTimeout}
		next.catchUpReads = &commitlog.Isolator{Timeout: catchUpReadTimeout, Always: true}
		return next
	}
	next.disks = previous.disks
	next.catchUpReads = previous.catchUpReads
	previous.closeAll()
	for _, owner := range next.owners {
		owner <- struct{}{}
	}
	go func() {
		previous.awaitIdle()
		for _, owner := range next.owners {
			<-owner
		}
	}()
	return next
}

func (f *followerSessions) hasSession() bool { return f.byFetcher != [maxFetchers]*session{} }

func (f *followerSessions) closeAll() {
	for _, ss := range f.byFetcher {
		if ss != nil {
			ss.close()
		}
	}
}

// awaitIdle waits until no session that closeAll has closed still uses the replicas. It does not need sessions.mu.
func (f *followerSessions) awaitIdle() {
	for i := range f.owners {
		f.owners[i] <- struct{}{}
		<-f.owners[i]
	}
}

// open starts accepting fetches.
func (s *sessions) open(replicas *replica.Replicas) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicas = replicas
	s.byFollower = make(map[metadata.BrokerID]*followerSessions)
}

// close ends all sessions.
func (s *sessions) close() {
	s.mu.Lock()
	by := s.byFollower
	s.replicas, s.byFollower = nil, nil
	s.mu.Unlock()
	for _, f := range by {
		f.closeAll()
		f.awaitIdle()
	}
}

// remove closes a session and forgets it, unless a newer one has replaced it.
func (s *sessions) remove(ss *session) {
	ss.close()
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.byFollower[ss.follower]; f != nil && f.byFetcher[ss.fetcher.Index] == ss {
		f.byFetcher[ss.fetcher.Index] = nil
	}
}

// findSession returns the session of a follower's fetcher. A fetch with session epoch 0 creates a session, unless it is
// delayed or duplicated. That closes the fetcher's previous session and, in a new generation, all the others too.
func (r *Replication) findSession(from metadata.BrokerID, m *protocol.FetchRequest) (*session, error) {
	s := &r.sessions
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.replicas == nil {
		return nil, protocol.ErrNotLeaderOrFollower
	}
	isFirstFetch := m.SessionEpoch == 0
	generation := fetcherGeneration{m.ReplicaState.ReplicaEpoch, m.FetcherGeneration}
	f := s.byFollower[from]
	if f == nil || f.generation != generation {
		isOutdated := f != nil && generation.isBefore(f.generation) && f.hasSession()
		if !isFirstFetch || isOutdated {
			return nil, protocol.ErrFetchSessionIdNotFound
		}
		f = beginGeneration(generation, f)
		s.byFollower[from] = f
	}

	current := f.byFetcher[m.FetcherIndex]
	switch {
	case current != nil && current.id == m.SessionId:
		return current, nil
	case !isFirstFetch, current != nil && current.id > m.SessionId:
		return nil, protocol.ErrFetchSessionIdNotFound
	case current != nil:
		current.close()
	}
	next := &session{
		Replication: r, follower: from, fetcher: fetcherOf(m), id: m.SessionId,
		owner: f.owners[m.FetcherIndex], disks: f.disks, catchUpReads: f.catchUpReads,
		replicas: s.replicas, watcher: replica.NewWatcher(), timer: time.NewTimer(sessionIdleTimeout),
		closed: make(chan struct{}), lastResponse: time.Now(),
		partitions: make(map[protocol.TopicIDPartition]*sessionPartition),
	}
	f.byFetcher[m.FetcherIndex] = next
	go next.run()
	return next, nil
}

// fetcherOf returns the fetcher that has sent a request. A follower of version 1.0 has only the zero FetcherID.
func fetcherOf(m *protocol.FetchRequest) isr.FetcherID {
	return isr.FetcherID{Generation: m.FetcherGeneration, Index: m.FetcherIndex}
}

// handleFetch serves a follower's Fetch request. It implements rpc.FetchHandler.
func (r *Replication) handleFetch(from metadata.BrokerID, m *protocol.FetchRequest, respond func(*protocol.FetchResponse)) {
	if from < 0 || int32(from) != m.ReplicaState.ReplicaId || m.FetcherIndex < 0 || m.FetcherIndex >= maxFetchers {
		respond(errorResponse(protocol.ErrInvalidRequest))
		return
	}
	s, err := r.findSession(from, m)
	if err == nil {
		s.replicas.RecordFetch(from, m.ReplicaState.ReplicaEpoch, s.fetcher)
		err = s.enqueueFetch(m, respond)
	}
	if err != nil {
		respond(errorResponse(err))
		return
	}
	if m.MaxWaitMs == 0 {
		respond(newResponse())
	}
	select {
	case s.owner <- struct{}{}:
		if s.hasLittleWork() {
			s.serveAndUnlock()
			return
		}
		<-s.owner
	default:
	}
	s.watcher.Signal()
}

// hasLittleWork reports whether the connection's reader may process the session. It cannot respond to keepalives
// meanwhile, and each partition may need a disk read. owner must be held.
func (s *session) hasLittleWork() bool {
	const maxPartitions = 16
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.pending)+s.watcher.Marked()+s.queue.len() <= maxPartitions
}

// newResponse returns an empty response. A follower uses one fetcher after any response that lacks SupportsFetchers.
func newResponse() *protocol.FetchResponse {
	resp := protocol.NewFetchResponse()
	resp.SupportsFetchers = true
	return resp
}

func errorResponse(err error) *protocol.FetchResponse {
	resp := newResponse()
	resp.ErrorCode = protocol.CodeOf(err)
	return resp
}

// session is the leader's state for the fetches of one fetcher. It is processed by the goroutine that holds owner: the
// connection's reader when a fetch arrives, and the session's own goroutine when a partition changes or a delay ends.
type session struct {
	*Replication
	follower metadata.BrokerID
	fetcher  isr.FetcherID
	id       int32

	// These three fields are shared with other sessions; see followerSessions.
	owner        chan struct{} // semaphore held by the goroutine that processes the session
	disks        *commitlog.Isolator
	catchUpReads *commitlog.Isolator // replaces disks for committed records while there are producers

	replicas *replica.Replicas
	watcher  *replica.Watcher // muted unless a long poll is waiting
	timer    *time.Timer      // wakes the session's goroutine
	closed   chan struct{}    // closed, under mu, when the session ends

	mu      sync.Mutex
	pending []report
	// The follower has at most one long poll and one position update in flight. These are the lowest session epochs
	// accepted for the next of each.
	nextPoll, nextUpdate int32
	poll                 *longPoll // waiting and not being processed, or nil
	served               bool      // a long poll has been processed, so partitions may have watches

	// The remaining fields are guarded by owner.
	partitions map[protocol.TopicIDPartition]*sessionPartition
	// offsetUpdates holds the partitions whose only change is the high watermark or log start offset. They are sent
	// at offsetsDue, or earlier with records.
	offsetUpdates []*sessionPartition
	offsetsDue    time.Time
	timerDue      time.Time
	lastResponse  time.Time // or the start of the session
	catchUp       catchUpLimit
	queue         catchUpQueue
	reports       []report         // reused by drainPending
	marked        []*replica.Watch // reused by responseBuilder.collect
}

// longPoll is a fetch that waits for something to send.
type longPoll struct {
	respond  func(*protocol.FetchResponse)
	maxBytes int
	deadline time.Time
}

// report is one partition's entry in a follower's fetch.
type report struct {
	key protocol.TopicIDPartition
	isr.FollowerFetch
	maxBytes int
}

// sessionPartition is a session's state for one partition.
type sessionPartition struct {
	report
	partition          *replica.Partition // nil until the local replica is found
	watch              *replica.Watch
	awaitingResponse   bool      // the follower is waiting for a response
	offsetUpdateQueued bool      // in session.offsetUpdates
	positionRecorded   bool      // the partition has recorded the fetch position
	leaderships        uint32    // of the partition when the position was recorded
	throttledUntil     time.Time // end of the current throttle delay
	sentRound          isr.Round // of the last response; the follower's next fetch acknowledges it

	catchingUp bool  // the fetch position was below the high watermark
	urgent     bool  // it is catching up while the ISR is below min.insync.replicas
	queued     bool  // in session.queue
	logBytes   int64 // size of the log at the last read while catching up, or 0
	extraBytes int64 // bytes that the next read may exceed catchUpLimit by

	late       *commitlog.LateCall[readResult]   // a read that exceeded its timeout, or nil
	lateUpdate *commitlog.LateCall[updateResult] // likewise for recording the fetch position
}

// enqueueFetch queues a fetch and its positions. It rejects a duplicate: the follower would ignore the response and
// wait for those records forever.
func (s *session) enqueueFetch(m *protocol.FetchRequest, respond func(*protocol.FetchResponse)) error {
	next := &s.nextPoll
	if m.MaxWaitMs == 0 {
		next = &s.nextUpdate
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.isClosed():
		return protocol.ErrFetchSessionIdNotFound
	case m.SessionEpoch < *next, m.MaxWaitMs != 0 && s.poll != nil:
		return protocol.ErrInvalidFetchSessionEpoch
	case m.MaxWaitMs != 0:
		s.poll = &longPoll{
			respond: respond, maxBytes: int(clampResponseBytes(m.MaxBytes)),
			deadline: time.Now().Add(time.Duration(m.MaxWaitMs) * time.Millisecond),
		}
	}
	*next = m.SessionEpoch + 1
	for i := range m.Topics {
		for j := range m.Topics[i].Partitions {
			s.pending = append(s.pending, reportOf(m, m.Topics[i].TopicId, &m.Topics[i].Partitions[j]))
		}
	}
	return nil
}

func reportOf(m *protocol.FetchRequest, topic metadata.TopicID,
	p *protocol.FetchRequestFetchPartition,
) report {
	return report{
		key: protocol.TopicIDPartition{TopicID: topic, Partition: p.Partition}, maxBytes: int(p.PartitionMaxBytes),
		FollowerFetch: isr.FollowerFetch{
			Follower:    metadata.BrokerID(m.ReplicaState.ReplicaId),
			BrokerEpoch: m.ReplicaState.ReplicaEpoch,
			Fetcher:     fetcherOf(m),
			Epoch:       record.LeaderEpoch(p.CurrentLeaderEpoch),
			Paused:      p.PartitionMaxBytes == 0,
			Rejected:    p.Rejected,
			Position: isr.FetchPosition{
				Offset:    record.Offset(p.FetchOffset),
				LastEpoch: record.LeaderEpoch(p.LastFetchedEpoch),
				LogStart:  record.Offset(p.LogStartOffset), HighWatermark: record.Offset(p.HighWatermark),
				CompactedTo: record.Offset(p.CompactedTo), CompactedEpoch: record.LeaderEpoch(p.CompactedEpoch),
			},
		},
	}
}

// close ends the session. It does not block; the session's goroutine cleans up.
func (s *session) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isClosed() {
		close(s.closed)
	}
}

func (s *session) isClosed() bool {
	select {
	case <-s.closed:
		return true
	default:
		return false
	}
}

// dropLateCalls releases the records of a late read, once it has returned.
func (sp *sessionPartition) dropLateCalls() {
	sp.lateUpdate = nil
	if late := sp.late; late != nil {
		sp.late = nil
		go func() { late.Wait().Records.Unpin() }()
	}
}

func (sp *sessionPartition) detach() {
	sp.dropLateCalls()
	if sp.partition != nil {
		sp.partition.Unwatch(sp.watch)
		sp.partition = nil
	}
}

// remove forgets a partition. Its next fetch position adds it again.
func (s *session) remove(sp *sessionPartition) {
	sp.detach()
	sp.awaitingResponse = false
	delete(s.partitions, sp.key)
}

// run processes the session whenever a partition changes or the timer fires, until the session is closed.
func (s *session) run() {
	defer s.cleanUp()
	for {
		select {
		case <-s.watcher.C:
		case <-s.timer.C:
		case <-s.closed:
			return
		}
		select {
		case s.owner <- struct{}{}:
			s.serveAndUnlock()
		case <-s.closed:
			return
		}
	}
}

// cleanUp fails the waiting long poll of a closed session and removes its watches.
func (s *session) cleanUp() {
	s.mu.Lock()
	poll := s.poll
	served := s.served
	s.poll, s.pending = nil, nil
	s.mu.Unlock()
	if poll != nil {
		poll.respond(errorResponse(protocol.ErrFetchSessionIdNotFound))
	}
	s.timer.Stop()
	if !served { // otherwise a stalled disk would accumulate a goroutine per retry of the follower
		return
	}
	s.owner <- struct{}{}
	defer func() { <-s.owner }()
	for _, sp := range s.partitions {
		sp.detach()
	}
	s.watcher.Drain(nil)
	s.partitions, s.offsetUpdates, s.reports, s.marked = nil, nil, nil, nil
	s.queue = catchUpQueue{}
}

// serveAndUnlock processes the session, releases owner, and then sends the response if there is one.
func (s *session) serveAndUnlock() {
	s.watcher.Mute()
	poll := s.takePoll()
	now := time.Now()
	var resp *protocol.FetchResponse
	switch expiry := s.lastResponse.Add(sessionIdleTimeout); {
	case poll != nil:
		resp = s.serveLocked(poll, now)
	case now.Before(expiry):
		s.scheduleWakeup(now, expiry)
	default:
		s.sessions.remove(s)
	}
	<-s.owner
	if resp != nil {
		poll.respond(resp)
	}
}

func logPanic(logger *slog.Logger, follower metadata.BrokerID, v any) {
	logger.Error("panic while serving follower fetch", "follower", follower, "panic", v, "stack", string(debug.Stack()))
}

// serveLocked returns the response to poll, or requeues poll and returns nil if there is nothing to send yet. A panic
// ends only the session.
func (s *session) serveLocked(poll *longPoll, now time.Time) (resp *protocol.FetchResponse) {
	defer func() {
		if v := recover(); v != nil {
			logPanic(s.Logger, s.follower, v)
			s.close()
			resp = errorResponse(protocol.ErrUnknownServerError)
		}
	}()
	s.catchUp.recordPoll(now)
	b := responseBuilder{session: s, remainingBytes: poll.maxBytes, catchUpBytes: poll.maxBytes}
	if s.Pacer.HasProducers() {
		b.catchUpBytes = s.catchUp.computeLimit(poll.maxBytes)
	}
	b.collect()
	due := poll.deadline
	if len(s.offsetUpdates) > 0 && s.offsetsDue.Before(due) {
		due = s.offsetsDue
	}
	if len(b.topics) > 0 || !now.Before(due) {
		// A busy partition's high watermark is sent with its own records, so recent updates can wait.
		if len(b.topics) == 0 || s.offsetsDue.Sub(now) <= maxOffsetDelay/2 {
			b.flushOffsetUpdates()
		}
		s.lastResponse = now
		s.catchUp.recordResponse(now, poll.maxBytes-b.remainingBytes, b.uncommittedBytes)
		s.scheduleWakeup(now, now.Add(sessionIdleTimeout))
		resp = newResponse()
		resp.Responses = b.topics
		return resp
	}
	if !s.requeuePoll(poll) {
		return errorResponse(protocol.ErrFetchSessionIdNotFound)
	}
	s.scheduleWakeup(now, due)
	s.watcher.Unmute()
	return nil
}

// scheduleWakeup makes the timer fire no later than due. A timer that fires earlier is left alone, because setting it for
// every fetch costs more than an occasional early wakeup.
func (s *session) scheduleWakeup(now, due time.Time) {
	if !s.timerDue.After(now) || due.Before(s.timerDue) {
		s.timerDue = due
		s.timer.Reset(time.Until(due))
	}
}

// takePoll removes and returns the waiting long poll. It returns nil if there is none or the session is closed.
func (s *session) takePoll() *longPoll {
	s.mu.Lock()
	defer s.mu.Unlock()
	poll := s.poll
	if poll == nil || s.isClosed() {
		return nil
	}
	s.poll = nil
	s.served = true
	return poll
}

// requeuePoll undoes takePoll. It reports false if the session was closed or another long poll arrived meanwhile.
func (s *session) requeuePoll(poll *longPoll) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.poll != nil || s.isClosed() {
		return false
	}
	s.poll = poll
	return true
}

// drainPending returns the positions received since the last call. The result is valid until the next call.
func (s *session) drainPending() []report {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pending, s.reports = s.reports[:0], s.pending
	return s.reports
}
