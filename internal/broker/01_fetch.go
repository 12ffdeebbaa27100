package broker

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/server"
)

// Fetch (key 1)
//
//   - Reads up to the high watermark. With read_committed it reads up to the last stable offset and also returns the
//     aborted transactions.
//   - Responds when min.bytes are available, a partition has an error, or max.wait.ms expires. At least one complete
//     batch is returned, however small the limits. The wait ends after maxFetchWait, or when the SASL session expires.
//   - min.bytes counts the bytes available, not the complete batches that fit, up to each partition's limit. It is
//     satisfied if the response has reached max.bytes or a fetch offset lies before the last segment.
//   - Within a session (KIP-227), only changed partitions are read. A partition that returned records moves to the
//     back, so that none starves.
//   - A consumer that sends its rack is redirected to a replica in that rack, if replica.selector.class is set
//     (KIP-392). A follower serves any consumer, up to its own high watermark.
//   - Records in tiered storage are downloaded in the background, so the other partitions do not wait for them. A response
//     without any records waits for at least remote.fetch.max.wait.ms. If the download fails or stalls, the partition has
//     KAFKA_STORAGE_ERROR, which does not end the wait.
//   - A client that exceeds a quota gets a throttle time with the response that did so, and empty responses until
//     that time has passed.
//   - With an authorizer, a session belongs to the principal that created it, and every read is authorized with the
//     latest ACLs, also after a wait.
//   - A request starts only when all earlier ones have completed, and pins no file while it waits.
//
// v7 sessions. v9 leader epochs. v11 rack and preferred replica. v12 flexible, diverging epoch. v13 topic IDs. v15
// replica state. v16 current leader (KIP-951). v17 replica directory. v18 follower's high watermark.
type fetch struct {
	b            *Broker
	rq           *Request
	request      protocol.FetchRequest
	response     protocol.FetchResponse
	session      *fetchSession
	temporary    bool // the session lasts only for this request
	full         bool // the response includes unchanged partitions
	polled       bool // Start's poll already produced the results
	throttled    bool // the client is over a quota, so nothing is read
	overQuota    bool // the client exceeded a quota during the wait, so no records are returned
	awaitsRemote bool // the last poll has found no records, but tiered storage is about to deliver some
	sessionErr   error
	// unchargedPartitions is the size of a session that another connection used last. The session's charge covers one
	// fetch at a time, and that connection's may still be in flight.
	unchargedPartitions int
	sessionSize         int // partitions, at the last poll
	waitBytes           int // reserved in the session cache for account, while the fetch waits
	account             *tenant.Account
	backoffMs           int32 // the throttle time of a fetch for whose wait there is no memory

	watches    []*replica.Watch
	candidates []*fetchPartition
	results    []fetchResult
	near       replica.ClientLocation // the client's location, for replica selection
	downloads  remotelog.Allowance    // what the current poll may still request from tiered storage
	finish     server.Finish          // cached method value of respond
}

// fetchResult is the outcome of reading one candidate.
type fetchResult struct {
	replica.ReadResult
	partition *replica.Partition // nil if not found
	err       error
	limited   bool // the response's remaining budget was below the partition's limit
}

var fetches = pool.NewPool(nil, func(x *fetch) {
	x.b = nil
	pool.PoisonFields(&x.request)
	pool.PoisonFields(x.response.Responses)
})

func getFetch() *fetch {
	x := fetches.Get()
	if x.finish == nil {
		x.finish = x.respond
	}
	return x
}

const (
	initialFetchEpoch = 0
	finalFetchEpoch   = -1
)

func (b *Broker) fetch(rq *Request) (server.Finish, error) {
	f := getFetch()
	if rq.Conn.IsShortOfMemory() && isOversized(f.countCapacity(), 0) { // decoding may wait, and these arrays are not charged
		*f = fetch{finish: f.finish}
	}
	f.b, f.rq = b, rq
	if err := b.decode(rq, &f.request); err != nil {
		f.release()
		return nil, err
	}
	rq.memory.unlimited = true // a repeated partition is read once
	f.throttled = rq.quotas.exceeded()
	f.openSession()
	if !rq.reserveResults(f.unchargedPartitions) {
		f.release()
		return nil, rq.memory.err
	}
	rq.chargeTime(rq.Started)
	if f.tryImmediate() {
		rq.Conn.NoWait()
	}
	return f.finish, nil
}

// tryImmediate polls once and reports whether the request can respond without waiting.
func (f *fetch) tryImmediate() bool {
	if f.sessionErr != nil {
		return true
	}
	f.polled = f.poll() || f.request.MaxWaitMs <= 0 && !f.awaitsRemote || !f.prepareWait()
	return f.polled
}

// maxPollBackoffMs is the clients' default fetch.max.wait.ms.
const maxPollBackoffMs = 500

// prepareWait moves the fetch from the request pool to the memory of the sessions, so that idle consumers delay no other
// request. If it does not fit there, prepareWait returns false, and the client gets a throttle time instead of the wait.
func (f *fetch) prepareWait() bool {
	bytes := f.unchargedPartitions * waitingPartitionCost
	if f.temporary {
		bytes = f.session.topicBytes + f.sessionSize*waitingPartitionCost
	}
	if bytes > chargeStep { // like the first charge of any request, a small one is free
		if !f.b.sessions.reserve(f.rq.account, bytes, f.rq.Started) {
			f.reportSessionMemory()
			f.backoffMs = min(f.request.MaxWaitMs, maxPollBackoffMs)
			return false
		}
		f.waitBytes = bytes
		f.account = f.rq.account
	}
	f.unpin()
	// Only the session's partitions are counted, so keep neither the arrays of an earlier request nor a padded one.
	if isOversized(f.countCapacity(), f.sessionSize) || f.rq.memory.handling > int64(f.sessionSize)*2*partitionAllowance {
		f.shrink()
	}
	f.rq.Conn.ReleaseCharges()
	return true
}

func (f *fetch) reportSessionMemory() {
	f.b.Tenants.Report(f.rq.connection().principal.String(), tenant.Sessions, errSessionMemory)
}

// admitUnusable adds the request's unknown and denied partitions to those of a session, and reports whether the session
// may still be cached.
func (f *fetch) admitUnusable(s *fetchSession) bool {
	for i := range f.request.Topics {
		t := &f.request.Topics[i]
		topic := f.rq.Image.Topic(t.Topic)
		if s.usesIDs {
			topic = f.rq.Image.TopicByID(t.TopicId)
		}
		if topic == nil || !f.rq.allows(toReadTopic, topic.Name) {
			s.unusableBytes += fetchTopicCost + len(t.Topic) + len(t.Partitions)*fetchPartitionCost
			continue
		}
		for j := range t.Partitions {
			if index := int(t.Partitions[j].Partition); index < 0 || index >= len(topic.Partitions) {
				s.unusableBytes += fetchPartitionCost
			}
		}
	}
	return s.unusableBytes <= maxUnusableBytes
}

// cacheSession keeps the request's new session for later requests, if there is space for it.
func (f *fetch) cacheSession() {
	switch err := f.b.sessions.add(f.session, f.rq.Started); {
	case err == nil:
		f.temporary = false
		f.session.epoch = 1
	case errors.Is(err, errSessionMemory):
		f.reportSessionMemory()
	}
}

// openSession finds or creates the request's session and applies the request's partition changes to it.
func (f *fetch) openSession() {
	// Every partition will be rejected, so no session is updated.
	if !validIsolationLevel(f.request.IsolationLevel) {
		f.request.SessionId, f.request.SessionEpoch = 0, finalFetchEpoch
	}
	id, epoch := f.request.SessionId, f.request.SessionEpoch
	usesIDs, owner := f.rq.Version() >= 13, f.rq.subject.Principal()
	if epoch == initialFetchEpoch || epoch == finalFetchEpoch {
		if id != 0 {
			f.b.sessions.remove(id, owner)
		}
		s := newFetchSession(usesIDs)
		s.owner, s.acls = owner, f.rq.Image.ACLIndex()
		s.account = f.rq.account
		s.conn = f.rq.Conn.ID()
		f.session, f.temporary, f.full = s, true, true
		f.addPartitions(s)
		// A client cannot start a session from an empty response.
		if epoch == initialFetchEpoch && !f.throttled && f.admitUnusable(s) {
			f.cacheSession()
		}
		return
	}
	s := f.b.sessions.touch(id, owner, f.rq.Started)
	if s == nil {
		f.sessionErr = protocol.ErrFetchSessionIdNotFound
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		f.sessionErr = protocol.ErrFetchSessionIdNotFound
		return
	case s.epoch != epoch:
		f.sessionErr = protocol.ErrInvalidFetchSessionEpoch
		return
	case s.usesIDs != usesIDs:
		f.sessionErr = protocol.ErrFetchSessionTopicIdError
		return
	}
	if s.epoch++; s.epoch < 0 {
		s.epoch = 1
	}
	f.session = s
	before := s.partitions
	f.addPartitions(s)
	isUsable := s.partitions == before || f.admitUnusable(s)
	f.forget(s)
	if !f.b.sessions.resize(s, isUsable, f.rq.Started) {
		s.closeLocked()
		f.sessionErr = protocol.ErrFetchSessionIdNotFound // the client starts over with a full fetch
	} else if s.conn != f.rq.Conn.ID() {
		s.conn = f.rq.Conn.ID()
		f.unchargedPartitions = s.partitions
	}
}

func (f *fetch) addPartitions(s *fetchSession) {
	for i := range f.request.Topics {
		t := &f.request.Topics[i]
		key := f.key(t.Topic, t.TopicId)
		for j := range t.Partitions {
			s.put(key, &t.Partitions[j])
		}
	}
}

// forget removes the request's forgotten topics from the session. It is not called for a full fetch.
func (f *fetch) forget(s *fetchSession) {
	for i := range f.request.ForgottenTopicsData {
		t := &f.request.ForgottenTopicsData[i]
		key := f.key(t.Topic, t.TopicId)
		for _, index := range t.Partitions {
			s.forget(key, index)
		}
	}
}

func (f *fetch) key(name string, id protocol.UUID) topicKey {
	if f.rq.Version() >= 13 {
		return topicKey{id: id}
	}
	return topicKey{name: name}
}

func readParams(fp *protocol.FetchRequestFetchPartition) replica.ReadParams {
	return replica.ReadParams{
		Offset:   record.Offset(fp.FetchOffset),
		MaxBytes: int(fp.PartitionMaxBytes),
		// Epochs below -1 cause fencing only in other APIs.
		CurrentEpoch:     record.LeaderEpoch(max(fp.CurrentLeaderEpoch, -1)),
		LastFetchedEpoch: record.LeaderEpoch(fp.LastFetchedEpoch),
	}
}

// respond waits until the fetch can complete and writes the response.
func (f *fetch) respond(ctx context.Context, out *protocol.Encoder) server.After {
	defer f.release()
	responses := f.response.Responses[:0]
	f.response.Default()
	f.response.Responses = responses
	if f.sessionErr != nil {
		f.response.ErrorCode = protocol.CodeOf(f.sessionErr)
		f.b.byKey[protocol.Fetch].metrics.CountError(f.response.ErrorCode)
		f.b.write(f.rq, &f.response, out)
		return server.After{}
	}
	if !f.temporary {
		f.response.SessionId = f.session.id
	}
	if !validIsolationLevel(f.request.IsolationLevel) {
		f.response.ErrorCode = int16(protocol.ErrInvalidRequest)
	}
	resumed := f.awaitData(ctx)
	f.session.mu.Lock()
	f.buildResponse()
	f.trackIdleReadsLocked()
	f.session.mu.Unlock()
	f.chargeBytes()
	f.response.ThrottleTimeMs = max(f.b.throttleMs(f.rq), f.backoffMs)
	if f.throttled { // clients accept an empty full response only with a throttle time
		f.response.ThrottleTimeMs = max(f.response.ThrottleTimeMs, 1)
	}
	f.b.Metrics.FetchWork.Observe(time.Since(resumed))
	f.b.write(f.rq, &f.response, out)
	return pauseFor(f.response.ThrottleTimeMs)
}

// chargeBytes charges the response's records to the client's fetch quota.
func (f *fetch) chargeBytes() {
	if f.rq.quotas.usage == nil {
		return
	}
	var bytes int64
	for i := range f.candidates {
		bytes += f.results[i].Bytes
	}
	f.rq.quotas.usage.Charge(int(bytes))
}

// awaitData polls until there is enough data or the wait ends, leaving the outcome in candidates and results. It
// returns when the last wait ended, or when the request started if there was none.
func (f *fetch) awaitData(ctx context.Context) (resumed time.Time) {
	resumed = f.rq.Started
	deadline := f.rq.fetchDeadline(f.request.MaxWaitMs)
	var timer *time.Timer
	var timerEnd time.Time
	stopping := f.rq.Conn.Stopping()
	for !f.polled && !f.poll() {
		until := deadline
		if f.awaitsRemote && !deadline.IsZero() {
			until = f.rq.fetchDeadline(max(f.request.MaxWaitMs, f.b.remoteFetchWaitMs.Load()))
		}
		left := time.Until(until)
		if left <= 0 || ctx.Err() != nil || stopping == nil {
			return resumed
		}
		if timer == nil {
			timer = time.NewTimer(left)
			defer timer.Stop()
		} else if until != timerEnd {
			timer.Reset(left)
		}
		timerEnd = until
		f.unpin() // do not pin segments while waiting
		f.b.waitingFetches.Add(1)
		select {
		case <-f.session.watcher.C:
		case <-f.session.ended:
			deadline = time.Time{} // the session is no longer charged to anyone, so it must not be kept
		case <-timer.C:
		case <-ctx.Done():
		case <-stopping:
			stopping = nil // poll once more, then respond
		}
		f.b.waitingFetches.Add(-1)
		resumed = time.Now()
		f.overQuota = f.rq.quotas.exceeded()
	}
	return resumed
}

// countCapacity returns the number of elements in the arrays of the request, the response or the results, whichever
// is most.
func (f *fetch) countCapacity() int {
	return max(
		countCapacity(f.request.Topics, func(t *protocol.FetchRequestFetchTopic) int { return cap(t.Partitions) }),
		countCapacity(f.request.ForgottenTopicsData, func(t *protocol.FetchRequestForgottenTopic) int { return cap(t.Partitions) }),
		countCapacity(f.response.Responses, func(t *protocol.FetchResponseFetchableTopicResponse) int { return cap(t.Partitions) }),
		cap(f.results), cap(f.watches), cap(f.candidates),
	)
}

// shrink drops the arrays that a waiting fetch does not need. The next poll rebuilds the results.
func (f *fetch) shrink() {
	f.request.Topics = nil
	f.request.ForgottenTopicsData = nil
	f.response.Responses = nil
	f.results = nil
	f.watches = nil
	f.candidates = slices.Clone(f.candidates)
}

// poll reads all partitions that may have data and reports whether the fetch can complete.
func (f *fetch) poll() bool {
	if f.throttled {
		return true
	}
	if f.rq.quotas.time != nil {
		defer f.rq.chargeTime(time.Now())
	}
	s := f.session
	select {
	case <-s.watcher.C: // this poll covers any pending notification
	default:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f.b.readmit(f.rq)
	if f.rq.authorizer != nil {
		s.markIfACLsChanged(f.rq.Image.ACLIndex())
	}
	if f.b.FaultRules != nil {
		f.markFaults()
	}
	if f.b.Presence != nil {
		f.noteConsumer()
	}
	f.sessionSize = s.partitions
	f.collectCandidates()
	return f.read()
}

// collectCandidates adds the changed partitions to the candidates.
func (f *fetch) collectCandidates() {
	f.watches = f.session.watcher.Drain(f.watches[:0])
	for _, w := range f.watches {
		p := w.Tag.(*fetchPartition)
		if p.topic == nil || p.isCandidate {
			continue
		}
		p.isCandidate = true
		f.candidates = append(f.candidates, p)
	}
}

// read reads the candidates within the response size limit and reports whether the fetch can complete.
func (f *fetch) read() (enough bool) {
	f.results = grow(f.results, len(f.candidates))
	near := f.clientLocation()
	skipCache := f.rq.Conn.IsShortOfMemory()
	budget := int(min(int64(f.request.MaxBytes), f.b.fetchMaxBytes.Load()))
	budget = min(budget, f.rq.quotas.usage.Capacity())
	if f.overQuota {
		budget = 0
	}
	var total, requestedBytes int64
	for _, p := range f.candidates {
		requestedBytes += int64(p.read.MaxBytes)
	}
	f.downloads = remotelog.NewAllowance(budget, len(f.candidates) == 1 || requestedBytes <= int64(budget))
	f.awaitsRemote = false
	enough = f.overQuota || len(f.candidates) == 0 && f.session.partitions == 0
	for i, p := range f.candidates {
		r := &f.results[i]
		*r = fetchResult{ReadResult: replica.ReadResult{Records: r.Records[:0]}}
		params := p.read
		params.ReadCommitted = f.request.IsolationLevel == 1
		params.AllowFollower, params.Client = f.rq.Version() >= 11, near
		params.SkipCache = skipCache
		params.Downloads = &f.downloads
		params.MinOne = total == 0 && !f.overQuota
		params.MaxBytes = max(min(params.MaxBytes, budget), 0)
		part, err := f.find(p)
		r.partition = part
		if err == nil {
			err = f.b.injectFault(f.rq, p.topic.key, p.index)
		}
		if err == nil {
			r.ReadResult, err = part.Read(r.Records, params)
		}
		if err != nil {
			r.err, enough = err, true
			continue
		}
		if r.RemoteErr != nil { // the other partitions keep their long poll
			r.err = r.RemoteErr
			continue
		}
		if r.Diverging != nil || r.HasPreferredReplica {
			enough = true
		}
		f.awaitsRemote = f.awaitsRemote || r.IsDownloading
		r.limited = params.MaxBytes < p.read.MaxBytes
		budget -= int(r.Bytes)
		total += r.Bytes
	}
	f.awaitsRemote = f.awaitsRemote && total == 0
	return enough || total >= int64(f.request.MinBytes) && !f.awaitsRemote || total > 0 &&
		f.available() >= int64(f.request.MinBytes)
}

// available returns the bytes available to the fetch, which exceeds the bytes read if the next batch did not fit. It
// returns MaxInt64 if waiting cannot help: the response is full, or a partition's end is in a later segment than its
// fetch offset.
func (f *fetch) available() (total int64) {
	for i, p := range f.candidates {
		r := &f.results[i]
		until := r.HighWatermark
		if f.request.IsolationLevel == 1 {
			until = r.LastStable
		}
		if p.read.Offset >= until || r.err != nil {
			continue
		}
		if r.More && r.limited || r.partition.InOlderSegment(p.read.Offset, until) {
			return math.MaxInt64
		}
		n := r.Bytes
		if r.More {
			n = max(n, int64(p.read.MaxBytes))
		}
		total += n
	}
	return total
}

// find returns the candidate's partition and watches it. A partition that was deleted or recreated is looked up
// again.
func (f *fetch) find(p *fetchPartition) (*replica.Partition, error) {
	if f.isFromReplica() {
		if !f.rq.authorized(toClusterAction, "") {
			return nil, protocol.ErrTopicAuthorizationFailed
		}
		return nil, protocol.ErrNotLeaderOrFollower // followers fetch over inter-node RPC
	}
	if !validIsolationLevel(f.request.IsolationLevel) {
		return nil, protocol.ErrInvalidRequest
	}
	if err := f.authorize(p.topic.key); err != nil {
		return nil, err
	}
	if p.partition != nil && !p.partition.Removed() {
		return p.partition, nil
	}
	p.unwatch()
	part, err := f.b.lookupPartition(p.topic.key, f.session.usesIDs, p.index)
	if err != nil {
		return nil, err
	}
	// If the session was evicted, this fetch still completes, but nothing would remove the watch.
	if !f.session.closed {
		part.Watch(p.watch)
		p.partition = part
	}
	return part, nil
}

// isFromReplica reports whether the fetch claims to come from a follower. Client listeners reject those.
func (f *fetch) isFromReplica() bool {
	return f.request.ReplicaId >= 0 || f.request.ReplicaState.ReplicaId >= 0
}

// authorize returns an error if the client may not read the topic.
func (f *fetch) authorize(key topicKey) error {
	if f.session.usesIDs {
		return f.rq.checkTopicID(toReadTopic, key.id)
	}
	return f.rq.check(toReadTopic, key.name)
}

// unpin releases the segments that read pinned.
func (f *fetch) unpin() {
	for i := range f.results {
		f.results[i].Records.Unpin()
		f.results[i].Records = f.results[i].Records[:0]
	}
}

// buildResponse builds the response from the results and marks the partitions that the session's next fetch must
// read. Those include every partition with data or an error, because the client may repeat its request. Partitions
// that returned records are marked last, so the next fetch starts with the others.
func (f *fetch) buildResponse() {
	for i, p := range f.candidates {
		r := &f.results[i]
		p.isCandidate = false
		if p.topic == nil { // removed by a concurrent request
			r.Records.Unpin()
			continue
		}
		hw, start := int64(r.HighWatermark), int64(r.LogStart)
		if r.err != nil {
			hw = -1 // as in the response, so that the recovery is a change
		}
		unread := r.err != nil || r.Diverging != nil || r.HasPreferredReplica
		if unread || r.Bytes > 0 || hw != p.sentHW || start != p.sentLogStart || f.full {
			f.add(p, r)
			p.sentHW, p.sentLogStart = hw, start
		}
		if r.Bytes == 0 && (unread || int64(p.read.Offset) < hw) {
			p.watch.Mark()
		}
	}
	for i, p := range f.candidates {
		if p.topic == nil {
			continue
		}
		p.topic.slot = 0
		if f.results[i].Bytes > 0 {
			p.watch.Mark()
		}
	}
}

func (f *fetch) add(p *fetchPartition, r *fetchResult) {
	t := p.topic
	if t.slot == 0 {
		f.response.Responses = grow(f.response.Responses, len(f.response.Responses)+1)
		t.slot = len(f.response.Responses)
		topic := &f.response.Responses[t.slot-1]
		topic.Topic, topic.TopicId = t.key.name, t.key.id
		topic.Partitions = topic.Partitions[:0]
	}
	topic := &f.response.Responses[t.slot-1]
	topic.Partitions = grow(topic.Partitions, len(topic.Partitions)+1)
	out := &topic.Partitions[len(topic.Partitions)-1]
	out.Default()
	out.PartitionIndex, out.PreferredReadReplica = p.index, -1
	out.Records = r.Records
	if r.err != nil {
		f.addError(p, out, r)
		return
	}
	r.partition.Traffic.BytesOut.Add(int(r.Bytes))
	f.rq.activity.NoteRead(r.partition.TopicID, r.Bytes, f.rq.Started)
	out.HighWatermark, out.LastStableOffset, out.LogStartOffset = int64(r.HighWatermark),
		int64(r.LastStable), int64(r.LogStart)
	if r.HasPreferredReplica {
		out.PreferredReadReplica = int32(r.PreferredReplica)
	}
	if r.Diverging != nil {
		out.DivergingEpoch.Epoch, out.DivergingEpoch.EndOffset = int32(r.Diverging.Epoch),
			int64(r.Diverging.End)
	}
	if f.request.IsolationLevel != 1 {
		out.AbortedTransactions = nil
		return
	}
	out.AbortedTransactions = make([]protocol.FetchResponseAbortedTransaction, 0, len(r.Aborted))
	for _, a := range r.Aborted {
		out.AbortedTransactions = append(out.AbortedTransactions,
			protocol.FetchResponseAbortedTransaction{
				ProducerId: int64(a.ProducerID), FirstOffset: int64(a.FirstOffset),
			})
	}
}

func (f *fetch) addError(p *fetchPartition, out *protocol.FetchResponsePartitionData,
	r *fetchResult,
) {
	out.ErrorCode = f.b.code(r.err)
	f.b.byKey[protocol.Fetch].metrics.CountError(out.ErrorCode)
	if r.partition != nil {
		r.partition.Traffic.FetchFailed.Inc()
	}
	out.HighWatermark, out.LastStableOffset, out.LogStartOffset = -1, -1, -1
	out.Records = nil
	if f.rq.Version() < 16 || f.isFromReplica() {
		return
	}
	at, moved := f.rq.currentLeader(r.err, p.topic.key, f.session.usesIDs, p.index, r.partition)
	if !moved {
		return
	}
	out.CurrentLeader.LeaderId, out.CurrentLeader.LeaderEpoch = int32(at.leader), int32(at.epoch)
	known := slices.ContainsFunc(f.response.NodeEndpoints,
		func(e protocol.FetchResponseNodeEndpoint) bool { return e.NodeId == int32(at.leader) })
	if at.address.Port != 0 && !known {
		f.response.NodeEndpoints = append(f.response.NodeEndpoints, protocol.FetchResponseNodeEndpoint{
			NodeId: int32(at.leader), Host: at.address.Host, Port: at.address.Port, Rack: at.rack,
		})
	}
}

func (f *fetch) release() {
	if f.temporary {
		f.session.close()
	}
	clear(f.candidates)
	clear(f.watches)
	f.candidates, f.watches = f.candidates[:0], f.watches[:0]
	f.rq, f.session, f.sessionErr, f.temporary, f.full, f.polled = nil, nil, nil, false, false,
		false
	f.overQuota = false
	f.awaitsRemote = false
	f.unchargedPartitions = 0
	if f.waitBytes > 0 {
		f.b.sessions.reserve(f.account, -f.waitBytes, time.Time{})
	}
	f.waitBytes = 0
	f.account = nil
	f.backoffMs = 0
	fetches.Put(f)
}
