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

// newsDelay is how long a leader holds back the news that more is committed, so that they go with the
// records that come next.
const newsDelay = 5 * time.Millisecond

// maxResponseBytes caps the records in a response, except for its first batch. The follower buffers the
// whole response, and older nodes reject frames above 100 MiB.
const maxResponseBytes = 64 << 20

// clampResponseBytes returns the effective MaxBytes of a fetch. A limit of 0 still admits one batch (KIP-74).
// Leader and follower both apply it, because either may be the older node.
func clampResponseBytes(n int32) int32 { return min(max(n, 1), maxResponseBytes) }

// sessions are the followers that fetch from this broker: one session each.
type sessions struct {
	mu       sync.Mutex
	replicas *replica.Replicas              // nil while nobody is answered
	by       map[metadata.BrokerID]*session // by follower
}

// open lets followers in.
func (s *sessions) open(replicas *replica.Replicas) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicas, s.by = replicas, make(map[metadata.BrokerID]*session)
}

// close ends all sessions.
func (s *sessions) close() {
	s.mu.Lock()
	by := s.by
	s.replicas, s.by = nil, nil
	s.mu.Unlock()
	for _, ss := range by {
		ss.end()
	}
}

// find returns a follower's session. Its first fetch begins it, and ends the one before. A first fetch that comes
// late, or twice, begins none.
func (s *sessions) find(from metadata.BrokerID, m *protocol.FetchRequest) (*session, error) {
	s.mu.Lock()
	old := s.by[from]
	switch {
	case s.replicas == nil:
		s.mu.Unlock()
		return nil, protocol.ErrNotLeaderOrFollower
	case m.SessionEpoch != 0, old != nil && !old.before(m):
		s.mu.Unlock()
		if old == nil || old.id != m.SessionId || old.brokerEpoch != m.ReplicaState.ReplicaEpoch {
			return nil, protocol.ErrFetchSessionIdNotFound
		}
		return old, nil
	}
	next := &session{
		id: m.SessionId, brokerEpoch: m.ReplicaState.ReplicaEpoch,
		replicas: s.replicas, watcher: replica.NewWatcher(),
		turn: make(chan struct{}, 1), over: make(chan struct{}),
		by: make(map[partitionKey]*share),
	}
	if next.disks = (&commitlog.Isolator{Timeout: diskTimeout}); old != nil {
		next.disks = old.disks
	}
	next.inbox = next.watcher.NewWatch(nil)
	s.by[from] = next
	s.mu.Unlock()
	if old != nil {
		old.end()
	}
	return next, nil
}

// answer answers a follower's fetch.
func (r *Replication) answer(ctx context.Context, from metadata.BrokerID,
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
	if !s.hear(m) {
		resp.ErrorCode = int16(protocol.ErrInvalidFetchSessionEpoch)
		return resp, nil
	}
	if m.MaxWaitMs == 0 {
		return resp, nil
	}
	if !s.wait(ctx, r, m, resp) {
		resp.ErrorCode = int16(protocol.ErrFetchSessionIdNotFound)
	}
	return resp, nil
}

// session is what a leader knows of one follower's fetches. The fetch that waits is answered by its own
// goroutine, which has the turn and looks at everything; others only put into the inbox.
type session struct {
	id int32
	// brokerEpoch is the follower's: another process of it counts its sessions anew.
	brokerEpoch int64

	// disks is passed on to the follower's next session, so that a blocked call cannot overwrite a
	// newer fetch position.
	disks *commitlog.Isolator

	replicas *replica.Replicas
	watcher  *replica.Watcher
	inbox    *replica.Watch // marked when something was said
	turn     chan struct{}  // of who looks
	once     sync.Once
	over     chan struct{} // closed when the session ends

	mu   sync.Mutex
	said []report
	// The follower sends one fetch that waits at a time, and one that doesn't. These are the lowest session epochs
	// that the next ones may have.
	nextPoll, nextTell int32

	by map[partitionKey]*share // guarded by turn
	// news are the shares of which there is nothing to tell but that more is committed.
	news []*share
}

// report is a partition in a follower's fetch.
type report struct {
	key partitionKey
	isr.Report
	maxBytes int
}

// share is a partition that a follower follows.
type share struct {
	report
	partition *replica.Partition // nil while there is none here
	watch     *replica.Watch
	asked     bool      // the follower waits for an answer
	news      bool      // it is in session.news
	heard     bool      // how far it is was taken in
	rested    time.Time // when the throttle lets it be looked at again
	sentRound isr.Round // of the last response; the follower's next fetch acknowledges it

	late *commitlog.LateCall[readResult] // a read that exceeded diskTimeout, or nil
}

// before reports whether the follower began this session before the one that a fetch names.
func (s *session) before(m *protocol.FetchRequest) bool {
	return cmp.Or(cmp.Compare(s.brokerEpoch, m.ReplicaState.ReplicaEpoch), cmp.Compare(s.id, m.SessionId)) < 0
}

// hear puts what a fetch says into the inbox, and reports whether the fetch is new. One that came before must not be
// answered: the follower wouldn't read that answer, and would wait for its records for ever.
func (s *session) hear(m *protocol.FetchRequest) bool {
	next := &s.nextPoll
	if m.MaxWaitMs == 0 {
		next = &s.nextTell
	}
	s.mu.Lock()
	if m.SessionEpoch < *next {
		s.mu.Unlock()
		return false
	}
	*next = m.SessionEpoch + 1
	for i := range m.Topics {
		for j := range m.Topics[i].Partitions {
			s.said = append(s.said, reportOf(m, m.Topics[i].TopicId, &m.Topics[i].Partitions[j]))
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
		key: partitionKey{topic, p.Partition}, maxBytes: int(p.PartitionMaxBytes),
		Report: isr.Report{
			Follower:    metadata.BrokerID(m.ReplicaState.ReplicaId),
			BrokerEpoch: m.ReplicaState.ReplicaEpoch,
			Epoch:       record.LeaderEpoch(p.CurrentLeaderEpoch),
			Paused:      p.PartitionMaxBytes == 0,
			At: isr.FetchPosition{
				Offset:    record.Offset(p.FetchOffset),
				LastEpoch: record.LeaderEpoch(p.LastFetchedEpoch),
				LogStart:  record.Offset(p.LogStartOffset), HighWatermark: record.Offset(p.HighWatermark),
				CompactedTo: record.Offset(p.CompactedTo), CompactedEpoch: record.LeaderEpoch(p.CompactedEpoch),
			},
		},
	}
}

// end ends the session. A fetch that waits returns.
func (s *session) end() {
	s.once.Do(func() { close(s.over) })
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	for _, sh := range s.by {
		sh.leave()
	}
	s.by = nil
}

// dropLateRead releases the records of a late read, once it has returned.
func (sh *share) dropLateRead() {
	if late := sh.late; late != nil {
		sh.late = nil
		go func() { late.Wait().Records.Unpin() }()
	}
}

func (sh *share) leave() {
	sh.dropLateRead()
	if sh.partition != nil {
		sh.partition.Unwatch(sh.watch)
		sh.partition = nil
	}
}

// wait fills in an answer when there is something to say, or at the end of the fetch's time. It returns
// false if the session is over.
func (s *session) wait(ctx context.Context, r *Replication, m *protocol.FetchRequest,
	resp *protocol.FetchResponse,
) bool {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-s.over:
		return false
	case <-ctx.Done():
		return true
	}
	if s.by == nil {
		return false
	}
	a := &answer{Replication: r, session: s, out: resp, room: int(clampResponseBytes(m.MaxBytes))}
	end := time.NewTimer(time.Duration(m.MaxWaitMs) * time.Millisecond)
	defer end.Stop()
	for {
		if a.look(); len(resp.Responses) > 0 {
			a.tellNews()
			return true
		}
		var news <-chan time.Time
		if len(s.news) > 0 {
			news = time.After(newsDelay)
		}
		select {
		case <-s.watcher.C:
		case <-news:
			a.tellNews()
			return true
		case <-end.C:
			a.tellNews()
			return true
		case <-s.over:
			return false
		case <-ctx.Done():
			return true
		}
	}
}

// take returns what was said since the last time.
func (s *session) take() []report {
	s.mu.Lock()
	defer s.mu.Unlock()
	said := s.said
	s.said = nil
	return said
}
