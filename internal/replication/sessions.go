package replication

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// offsetUpdateDelay is how long the leader delays a response that only advances the high watermark, so that it can
// be combined with the next records.
const offsetUpdateDelay = 5 * time.Millisecond

// maxResponseBytes caps the records in a response, except for its first batch. The follower buffers the
// whole response, and older nodes reject frames above 100 MiB.
const maxResponseBytes = 64 << 20

// clampResponseBytes returns the effective MaxBytes of a fetch. A limit of 0 still admits one batch (KIP-74).
// Leader and follower both apply it, because either may be the older node.
func clampResponseBytes(n int32) int32 { return min(max(n, 1), maxResponseBytes) }

// sessions holds the fetch sessions of this broker's followers, one per follower.
type sessions struct {
	mu         sync.Mutex
	replicas   *replica.Replicas // nil while fetches are rejected
	byFollower map[metadata.BrokerID]*session
}

// open starts accepting fetches.
func (s *sessions) open(replicas *replica.Replicas) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicas, s.byFollower = replicas, make(map[metadata.BrokerID]*session)
}

// close ends all sessions.
func (s *sessions) close() {
	s.mu.Lock()
	by := s.byFollower
	s.replicas, s.byFollower = nil, nil
	s.mu.Unlock()
	for _, ss := range by {
		ss.close()
	}
}

// find returns a follower's session. A fetch with session epoch 0 creates a session and closes the previous one,
// unless it is delayed or duplicated.
func (s *sessions) find(from metadata.BrokerID, m *protocol.FetchRequest) (*session, error) {
	s.mu.Lock()
	old := s.byFollower[from]
	switch {
	case s.replicas == nil:
		s.mu.Unlock()
		return nil, protocol.ErrNotLeaderOrFollower
	case m.SessionEpoch != 0, old != nil && !old.startedBefore(m):
		s.mu.Unlock()
		if old == nil || old.id != m.SessionId || old.brokerEpoch != m.ReplicaState.ReplicaEpoch {
			return nil, protocol.ErrFetchSessionIdNotFound
		}
		return old, nil
	}
	next := &session{
		id: m.SessionId, brokerEpoch: m.ReplicaState.ReplicaEpoch,
		replicas: s.replicas, watcher: replica.NewWatcher(),
		owner: make(chan struct{}, 1), closed: make(chan struct{}),
		partitions: make(map[protocol.TopicIDPartition]*sessionPartition),
	}
	if next.disks = (&commitlog.Isolator{Timeout: diskTimeout}); old != nil {
		next.disks = old.disks
	}
	next.inbox = next.watcher.NewWatch(nil)
	s.byFollower[from] = next
	s.mu.Unlock()
	if old != nil {
		old.close()
	}
	return next, nil
}

// handleFetch serves a follower's Fetch request.
func (r *Replication) handleFetch(ctx context.Context, from metadata.BrokerID,
	m *protocol.FetchRequest,
) (*protocol.FetchResponse, error) {
	if from < 0 || int32(from) != m.ReplicaState.ReplicaId {
		return nil, protocol.ErrInvalidRequest
	}
	resp := protocol.NewFetchResponse()
	s, err := r.sessions.find(from, m)
	if err != nil {
		resp.ErrorCode = protocol.CodeOf(err)
		return resp, nil
	}
	s.replicas.RecordFetch(from)
	if !s.enqueueFetch(m) {
		resp.ErrorCode = int16(protocol.ErrInvalidFetchSessionEpoch)
		return resp, nil
	}
	if m.MaxWaitMs == 0 {
		return resp, nil
	}
	if !s.longPoll(ctx, r, m, resp) {
		resp.ErrorCode = int16(protocol.ErrFetchSessionIdNotFound)
	}
	return resp, nil
}

// session is the leader's state for one follower's fetches. The goroutine serving the long poll holds owner and does
// all the processing; other requests only add to pending.
type session struct {
	id int32
	// brokerEpoch is the follower's broker epoch. Session IDs start over when it changes.
	brokerEpoch int64

	// disks is passed on to the follower's next session, so that a blocked call cannot overwrite a
	// newer fetch position.
	disks *commitlog.Isolator

	replicas *replica.Replicas
	watcher  *replica.Watcher
	inbox    *replica.Watch // marked when pending has new positions
	owner    chan struct{}  // semaphore held by the goroutine that processes the session
	once     sync.Once
	closed   chan struct{} // closed when the session ends

	mu      sync.Mutex
	pending []report
	// The follower has at most one long poll and one position update in flight. These are the lowest session epochs
	// accepted for the next of each.
	nextPoll, nextUpdate int32

	partitions map[protocol.TopicIDPartition]*sessionPartition // guarded by owner
	// offsetUpdates holds the partitions whose only change is the high watermark or log start offset.
	offsetUpdates []*sessionPartition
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
	throttledUntil     time.Time // end of the current throttle delay
	sentRound          isr.Round // of the last response; the follower's next fetch acknowledges it

	late       *commitlog.LateCall[readResult]   // a read that exceeded diskTimeout, or nil
	lateUpdate *commitlog.LateCall[updateResult] // likewise for recording the fetch position
}

// startedBefore reports whether this session is older than the one that m belongs to.
func (s *session) startedBefore(m *protocol.FetchRequest) bool {
	return cmp.Or(cmp.Compare(s.brokerEpoch, m.ReplicaState.ReplicaEpoch), cmp.Compare(s.id, m.SessionId)) < 0
}

// enqueueFetch queues the positions in a fetch and reports whether the fetch is new. A duplicate must not be served:
// the follower would ignore the response and wait for those records forever.
func (s *session) enqueueFetch(m *protocol.FetchRequest) bool {
	next := &s.nextPoll
	if m.MaxWaitMs == 0 {
		next = &s.nextUpdate
	}
	s.mu.Lock()
	if m.SessionEpoch < *next {
		s.mu.Unlock()
		return false
	}
	*next = m.SessionEpoch + 1
	for i := range m.Topics {
		for j := range m.Topics[i].Partitions {
			s.pending = append(s.pending, reportOf(m, m.Topics[i].TopicId, &m.Topics[i].Partitions[j]))
		}
	}
	s.mu.Unlock()
	s.inbox.Mark()
	return true
}

func reportOf(m *protocol.FetchRequest, topic metadata.TopicID,
	p *protocol.FetchRequestFetchPartition,
) report {
	return report{
		key: protocol.TopicIDPartition{TopicID: topic, Partition: p.Partition}, maxBytes: int(p.PartitionMaxBytes),
		FollowerFetch: isr.FollowerFetch{
			Follower:    metadata.BrokerID(m.ReplicaState.ReplicaId),
			BrokerEpoch: m.ReplicaState.ReplicaEpoch,
			Epoch:       record.LeaderEpoch(p.CurrentLeaderEpoch),
			Paused:      p.PartitionMaxBytes == 0,
			Position: isr.FetchPosition{
				Offset:    record.Offset(p.FetchOffset),
				LastEpoch: record.LeaderEpoch(p.LastFetchedEpoch),
				LogStart:  record.Offset(p.LogStartOffset), HighWatermark: record.Offset(p.HighWatermark),
				CompactedTo: record.Offset(p.CompactedTo), CompactedEpoch: record.LeaderEpoch(p.CompactedEpoch),
			},
		},
	}
}

// close ends the session and releases a pending long poll.
func (s *session) close() {
	s.once.Do(func() { close(s.closed) })
	s.owner <- struct{}{}
	defer func() { <-s.owner }()
	for _, sp := range s.partitions {
		sp.detach()
	}
	s.partitions = nil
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

// longPoll fills in resp once there is something to send or MaxWaitMs expires. It returns false if the session was
// closed.
func (s *session) longPoll(ctx context.Context, r *Replication, m *protocol.FetchRequest,
	resp *protocol.FetchResponse,
) bool {
	select {
	case s.owner <- struct{}{}:
		defer func() { <-s.owner }()
	case <-s.closed:
		return false
	case <-ctx.Done():
		return true
	}
	if s.partitions == nil {
		return false
	}
	b := &responseBuilder{Replication: r, session: s, out: resp, remainingBytes: int(clampResponseBytes(m.MaxBytes))}
	deadline := time.NewTimer(time.Duration(m.MaxWaitMs) * time.Millisecond)
	defer deadline.Stop()
	for {
		if b.collect(); len(resp.Responses) > 0 {
			b.flushOffsetUpdates()
			return true
		}
		var flush <-chan time.Time
		if len(s.offsetUpdates) > 0 {
			flush = time.After(offsetUpdateDelay)
		}
		select {
		case <-s.watcher.C:
		case <-flush:
			b.flushOffsetUpdates()
			return true
		case <-deadline.C:
			b.flushOffsetUpdates()
			return true
		case <-s.closed:
			return false
		case <-ctx.Done():
			return true
		}
	}
}

// drainPending returns the positions received since the last call.
func (s *session) drainPending() []report {
	s.mu.Lock()
	defer s.mu.Unlock()
	pending := s.pending
	s.pending = nil
	return pending
}
