package chaos

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ProtocolKind is how a group assigns its partitions.
type ProtocolKind int

const (
	ClassicRange ProtocolKind = iota
	ClassicCooperative
	ConsumerGroup
	ProtocolKinds
)

func (p ProtocolKind) String() string {
	return [ProtocolKinds]string{"range", "cooperative", "consumer"}[p]
}

// GroupMember is a consumer behind its own proxy. It commits the records it polls before allowing a rebalance.
type GroupMember struct {
	group   string
	topic   GroupTopic
	history *GroupHistory
	begin   time.Time
	proxy   *Proxy
	client  *kgo.Client
	cancel  context.CancelFunc // of everything the client does
	stop    context.CancelFunc // of the polling
	done    chan struct{}

	mu     sync.Mutex
	dead   bool
	paused bool
}

// GroupTopic is the topic of all groups.
type GroupTopic struct {
	name string
	id   protocol.UUID
}

// StartMember starts a member with the given session timeout.
func StartMember(t *testing.T, b *Target, history *GroupHistory, begin time.Time, group string,
	topic GroupTopic, kind ProtocolKind, session time.Duration,
) *GroupMember {
	m := &GroupMember{
		group: group, topic: topic, history: history, begin: begin,
		done: make(chan struct{}),
	}
	m.proxy = NewProxy(t, b.Addrs, nil, (&GroupObserver{history, begin}).Observe)
	life, cancel := context.WithCancel(context.Background())
	m.cancel = cancel
	opts := []kgo.Opt{
		kgo.WithContext(life), kgo.SeedBrokers(b.Addrs...), kgo.Dialer(m.proxy.Dial),
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic.name),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.SessionTimeout(session), kgo.RebalanceTimeout(2 * session),
		kgo.HeartbeatInterval(session / 10),
		kgo.RetryBackoffFn(func(n int) time.Duration {
			return time.Duration(min(n, 10)*20) * time.Millisecond
		}),
		kgo.MetadataMinAge(200 * time.Millisecond),
		kgo.OnPartitionsAssigned(m.callback(Assigned)), kgo.OnPartitionsRevoked(m.callback(Revoked)),
		kgo.OnPartitionsLost(m.callback(LostAll)),
	}
	switch kind {
	case ClassicRange:
		opts = append(opts, kgo.Balancers(kgo.RangeBalancer()))
	case ClassicCooperative:
		opts = append(opts, kgo.Balancers(kgo.CooperativeStickyBalancer()))
	case ConsumerGroup:
		opts = append(opts, kgo.ServerSideBalancer())
	}
	cl, err := kgo.NewClient(opts...)
	Must(t, err)
	m.client = cl
	polls, stop := context.WithCancel(life)
	m.stop = stop
	go m.work(polls)
	return m
}

// callback returns a rebalance callback that adds an event to the history.
func (m *GroupMember) callback(kind EventKind) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, cl *kgo.Client, parts map[string][]int32) {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.dead {
			return
		}
		id, epoch := cl.GroupMetadata()
		s := &GroupEvent{
			At: time.Since(m.begin), Group: m.group, Member: id, Kind: kind, Epoch: epoch,
			HasPartitions: true,
		}
		for _, p := range parts {
			s.Partitions = append(s.Partitions, p...)
		}
		m.history.Add(s)
	}
}

// work repeatedly polls, commits and allows rebalances.
func (m *GroupMember) work(ctx context.Context) {
	defer close(m.done)
	pace := time.NewTicker(250 * time.Millisecond)
	defer pace.Stop()
	for ctx.Err() == nil {
		member, generation := m.client.GroupMetadata()
		wait, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		fetches := m.client.PollRecords(wait, 20)
		cancel()
		if records := fetches.Records(); len(records) > 0 {
			m.commit(ctx, member, generation, records)
		}
		m.client.AllowRebalance()
		select {
		case <-pace.C:
		case <-ctx.Done():
		}
	}
}

// commit commits with the member ID and generation of the poll. The client's own commit would use the current ones,
// which differ after it is fenced and rejoins.
func (m *GroupMember) commit(ctx context.Context, member string, generation int32,
	records []*kgo.Record,
) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	next := map[int32]int64{}
	for _, r := range records {
		next[r.Partition] = max(next[r.Partition], r.Offset+1)
	}
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic, t.TopicID = m.topic.name, m.topic.id
	for p, offset := range next {
		part := kmsg.NewOffsetCommitRequestTopicPartition()
		part.Partition, part.Offset = p, offset
		t.Partitions = append(t.Partitions, part)
	}
	rq := kmsg.NewPtrOffsetCommitRequest()
	rq.Group, rq.MemberID, rq.Generation = m.group, member, generation
	rq.Topics = append(rq.Topics, t)
	_, _ = rq.RequestWith(ctx, m.client) // the history records the outcome
}

// Leave leaves the group cleanly.
func (m *GroupMember) Leave() {
	m.stop()
	<-m.done
	m.client.CloseAllowingRebalance()
	m.end()
}

// Kill stops the member abruptly, without leaving the group.
func (m *GroupMember) Kill() {
	m.mu.Lock()
	m.dead = true
	m.mu.Unlock()
	m.proxy.Close()
	m.cancel()
	<-m.done
	m.client.CloseAllowingRebalance()
	id, _ := m.client.GroupMetadata()
	m.history.Forget(m.group, id, time.Since(m.begin))
}

func (m *GroupMember) end() {
	m.cancel()
	m.proxy.Close()
}

// Pause stalls or resumes the member's traffic without closing its connections, so it still considers itself a
// member.
func (m *GroupMember) Pause(paused bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case paused == m.paused:
	case paused:
		m.proxy.Pause()
	default:
		m.proxy.Resume()
	}
	m.paused = paused
}
