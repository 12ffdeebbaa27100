package records

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	commitInterval        = 5 * time.Second        // Kafka's default auto.commit.interval.ms
	groupProgressInterval = 500 * time.Millisecond // how often to poll the other members' progress

	epochStaticLeave int32 = -2 // member epoch of a static member that leaves temporarily
)

// Member consumes the partitions that a group assigns to it and writes the batches to a sink. On every assignment
// change, it stops fetching and resumes from its positions with the new assignment.
type Member struct {
	client    *kgo.Client // used for fetching
	group     client.GroupOptions
	topics    map[string]*TopicRef
	reset     int64 // ListOffsets timestamp to use without a committed offset
	fetch     FetchOptions
	isolation int8
	sink      MemberSink
	starts    map[protocol.TopicPartition]int64 // log start offsets; set only together with ends
	ends      map[protocol.TopicPartition]int64 // stop offsets; nil if unbounded

	changed chan struct{} // capacity 1; a read task ended or the assignment changed
	result  chan error    // capacity 1; the final result

	// assignMu serializes assignment changes and commits, and guards the following fields.
	assignMu   sync.Mutex
	membership *kgo.Client // holds the group membership; nil until its first callback
	joined     bool        // an assignment was received
	reading    *readTask   // nil if not reading

	sinkMu    sync.Mutex                                  // held during sink calls; guards the following fields
	ended     bool                                        // nothing more is written to the sink
	positions map[protocol.TopicPartition]*memberPosition // for the assigned partitions
}

// MemberSink receives the batches that a member reads.
type MemberSink struct {
	// Write consumes batches. last is true if no more are queued. It returns the offset after the last record
	// consumed, and ErrStop if it wants no more.
	Write func(in Batches, last bool) (next int64, err error)
	// Flush writes out any buffered records. It is called before each commit.
	Flush func() error
}

// memberPosition tracks the progress of one partition.
type memberPosition struct {
	next      int64 // offset after the last record written to the sink
	committed int64 // -1: none
}

// readTask is the goroutine that reads one assignment.
type readTask struct {
	stop  context.CancelFunc
	ended chan struct{}
}

// NewMember returns a member that fetches with client. To join the group, create a second client with Options and
// pass it to Run.
func NewMember(wire *kgo.Client, group client.GroupOptions, topics []ReadTopic, reset int64,
	fetch FetchOptions, sink MemberSink,
) *Member {
	m := &Member{
		client: wire, group: group, topics: map[string]*TopicRef{}, reset: reset, fetch: fetch,
		isolation: fetch.isolation(), sink: sink,
		changed: make(chan struct{}, 1), result: make(chan error, 1),
		positions: map[protocol.TopicPartition]*memberPosition{},
	}
	for i := range topics {
		m.topics[topics[i].Name] = &topics[i].TopicRef
	}
	return m
}

// Options returns the options for the client that holds the group membership.
func (m *Member) Options() []kgo.Opt {
	return append(groupOptions(m.group, slices.Sorted(maps.Keys(m.topics))), m.callbacks()...)
}

// callbacks returns the options that notify m of assigned, revoked and lost partitions.
func (m *Member) callbacks() []kgo.Opt {
	type partitions = map[string][]int32
	return []kgo.Opt{
		kgo.OnPartitionsAssigned(
			func(ctx context.Context, membership *kgo.Client, added partitions) {
				m.onAssigned(ctx, membership, added)
			},
		),
		kgo.OnPartitionsRevoked(func(ctx context.Context, membership *kgo.Client, lost partitions) {
			m.onRevoked(ctx, membership, lost, true)
		}),
		kgo.OnPartitionsLost(func(ctx context.Context, membership *kgo.Client, lost partitions) {
			m.onRevoked(ctx, membership, lost, false)
		}),
	}
}

// Run consumes until ctx is canceled, an error occurs or the end is reached. It then commits and leaves the group.
func (m *Member) Run(ctx context.Context, membership *kgo.Client) error {
	membership.PauseFetchTopics(slices.Collect(maps.Keys(m.topics))...)
	watchCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	go m.watch(watchCtx, membership)

	err := m.wait(ctx)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		err = nil // An interrupt is the normal way to stop following.
	}
	closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), m.fetch.Timeout)
	defer cancel()
	m.assignMu.Lock()
	m.stopReading()
	m.closeSink()
	commitErr := m.commit(closeCtx, nil)
	m.assignMu.Unlock()
	leaveErr := m.leave(closeCtx, membership)
	if err = errors.Join(err, commitErr); err != nil {
		return err // takes precedence over leaveErr
	}
	return leaveErr
}

// leave leaves the group. A static member leaves only temporarily and keeps its partitions. In a consumer group it
// sends the leave heartbeat itself, because franz-go 1.22 omits the instance ID and is rejected.
func (m *Member) leave(ctx context.Context, membership *kgo.Client) error {
	id, _ := membership.GroupMetadata()
	err := membership.LeaveGroupContext(ctx)
	if m.group.Instance != "" && m.group.Protocol == client.GroupConsumer &&
		errors.Is(err, kerr.InvalidRequest) {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = m.group.ID, id,
			&m.group.Instance, epochStaticLeave
		var resp *kmsg.ConsumerGroupHeartbeatResponse
		if resp, err = req.RequestWith(ctx, membership); err == nil {
			err = client.CodeError(resp.ErrorCode, resp.ErrorMessage)
		}
	}
	if err != nil && !needsRejoin(err) {
		return fmt.Errorf("leave group %s: %w", m.group.ID, err)
	}
	return nil
}

// wait commits periodically and returns when consumption is finished.
func (m *Member) wait(ctx context.Context) error {
	commits := time.NewTicker(commitInterval)
	defer commits.Stop()
	progressTicker := time.NewTicker(groupProgressInterval)
	defer progressTicker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-m.result:
			if errors.Is(err, ErrStop) {
				return nil
			}
			return err
		case <-commits.C:
			if err := m.commitNow(ctx); err != nil {
				return err
			}
			continue
		case <-m.changed:
		case <-progressTicker.C:
		}
		if done, err := m.groupDone(ctx); done || err != nil {
			return err
		}
	}
}

// finish makes wait return with err, which may be ErrStop. Only the first call has an effect.
func (m *Member) finish(err error) {
	select {
	case m.result <- err:
	default:
	}
}

// onAssigned stops reading, adds the partitions, and resumes.
func (m *Member) onAssigned(ctx context.Context, membership *kgo.Client, added map[string][]int32) {
	m.assignMu.Lock()
	defer m.assignMu.Unlock()
	m.membership, m.joined = membership, true
	m.stopReading()
	if len(added) > 0 {
		if err := m.initPositions(ctx, added); err != nil {
			m.finish(err)
			return
		}
	}
	m.startReading(ctx)
	m.signal()
}

// onRevoked stops reading, removes the partitions, and resumes. It commits their positions first if commit is set,
// which it is not for lost partitions.
func (m *Member) onRevoked(ctx context.Context, membership *kgo.Client, lost map[string][]int32,
	commit bool,
) {
	m.assignMu.Lock()
	defer m.assignMu.Unlock()
	m.membership = membership
	m.stopReading()
	revoked := partitionsOf(lost)
	if commit && len(revoked) > 0 {
		if err := m.commit(ctx, revoked); err != nil && !needsRejoin(err) {
			m.finish(err)
		}
	}
	m.sinkMu.Lock()
	for _, p := range revoked {
		delete(m.positions, p)
	}
	m.sinkMu.Unlock()
	m.startReading(ctx)
	m.signal()
}

// partitionsOf flattens a map of partitions by topic.
func partitionsOf(byTopic map[string][]int32) []protocol.TopicPartition {
	list := []protocol.TopicPartition{}
	for topic, ids := range byTopic {
		for _, id := range ids {
			list = append(list, protocol.TopicPartition{Topic: topic, Partition: id})
		}
	}
	return list
}

func (m *Member) signal() {
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// stopReading stops the read task and waits for it to exit. The caller must hold assignMu.
func (m *Member) stopReading() {
	if m.reading != nil {
		m.reading.stop()
		<-m.reading.ended
		m.reading = nil
	}
}

// startReading starts reading the assigned partitions from their positions. The caller must hold assignMu.
func (m *Member) startReading(ctx context.Context) {
	f := newFetcher(m.client, m.fetch)
	m.sinkMu.Lock()
	for id, p := range m.positions {
		f.positions = append(f.positions,
			&Position{m.topics[id.Topic], id.Partition, p.next, m.endOf(id)})
	}
	ended := m.ended
	m.sinkMu.Unlock()
	if ended || len(f.positions) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	m.reading = &readTask{cancel, make(chan struct{})}
	go func(r *readTask) {
		defer close(r.ended)
		defer cancel()
		if err := m.deliver(ctx, f); err != nil && ctx.Err() == nil {
			m.finish(err)
		}
		m.signal()
	}(m.reading)
}

// closeSink prevents further writes to the sink.
func (m *Member) closeSink() {
	m.sinkMu.Lock()
	defer m.sinkMu.Unlock()
	m.ended = true
}

// endOf returns a partition's stop offset, or -1 if unbounded. It is 0 for partitions added to the topic later.
func (m *Member) endOf(partition protocol.TopicPartition) int64 {
	if m.ends == nil {
		return -1
	}
	return m.ends[partition]
}

// deliver runs the fetcher and writes its batches to the sink until it finishes or ctx is done.
func (m *Member) deliver(ctx context.Context, f *Fetcher) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan error, 1)
	go func() { failed <- f.Run(ctx) }()
	for in := range f.Out {
		if ctx.Err() != nil {
			break // The partition's next owner fetches the queued batches again.
		}
		if err := m.deliverBatches(in, len(f.Out) == 0); err != nil {
			cancel()
			<-failed
			return err
		}
	}
	return <-failed
}

func (m *Member) deliverBatches(in Batches, last bool) error {
	m.sinkMu.Lock()
	defer m.sinkMu.Unlock()
	next, err := m.sink.Write(in, last)
	m.ended = err != nil
	if err == nil || errors.Is(err, ErrStop) {
		m.positions[protocol.TopicPartition{Topic: in.topic, Partition: in.partition}].next = next
	}
	return err
}

// watch polls the membership client and finishes the member on an error from which the client cannot recover.
func (m *Member) watch(ctx context.Context, membership *kgo.Client) {
	var since time.Time
	for ctx.Err() == nil {
		for _, e := range membership.PollFetches(ctx).Errors() {
			var session *kgo.ErrGroupSession
			if !errors.As(e.Err, &session) {
				continue
			}
			var code *kerr.Error
			if errors.As(e.Err, &code) && !code.Retriable && !needsRejoin(code) || client.IsUnsupported(e.Err) {
				m.finish(fmt.Errorf("group %s: %w", m.group.ID, session.Err))
				return
			}
			if now := time.Now(); since.IsZero() || now.Sub(since) > 2*fetchRetryTimeout {
				since = now
			} else if now.Sub(since) > fetchRetryTimeout {
				m.finish(fmt.Errorf("group %s: gave up after %v: %w", m.group.ID, fetchRetryTimeout,
					session.Err))
				return
			}
		}
	}
}

// needsRejoin reports whether err means that the group dropped this member or moved to another generation. The
// client then rejoins on its own.
func needsRejoin(err error) bool {
	for _, code := range []*kerr.Error{
		kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress,
		kerr.FencedMemberEpoch, kerr.StaleMemberEpoch,
	} {
		if errors.Is(err, code) {
			return true
		}
	}
	return false
}

// groupOptions returns the options for a member without auto-commit. A classic member offers the same assignors in
// the same order as Kafka's consumer, so that both can share a group.
func groupOptions(g client.GroupOptions, names []string) []kgo.Opt {
	opts := []kgo.Opt{
		kgo.ConsumerGroup(g.ID), kgo.ConsumeTopics(names...), kgo.DisableAutoCommit(),
	}
	if g.Instance != "" {
		opts = append(opts, kgo.InstanceID(g.Instance))
	}
	if g.Protocol == client.GroupConsumer {
		return append(opts, kgo.ServerSideBalancer(),
			kgo.Balancers(kgo.CooperativeStickyBalancer()))
	}
	return append(opts, kgo.Balancers(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()))
}
