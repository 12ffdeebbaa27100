package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// lookupTimeout bounds the wait for the first response.
	lookupTimeout = 5 * time.Second
	// Once a leader has responded, the others get stragglerFactor times as long, and at least minStragglerWait.
	stragglerFactor  = 4
	minStragglerWait = time.Second
	// A metadata request goes to any broker, which may hang. It is sent to another after hedgeDelay.
	hedgeDelay = 500 * time.Millisecond
	maxHedges  = 3
	// firstLookupBackoff doubles with each retry.
	firstLookupBackoff = 50 * time.Millisecond
)

var (
	errNoLeader   = errors.New("no leader")
	errNoResponse = errors.New("no response")
)

// partitionState is what a partition's leader has reported. The offsets are valid only if err is nil.
type partitionState struct {
	id, leader, leaderEpoch int32
	err                     error // why the partition is unavailable

	start  int64 // the log start offset
	stable int64 // the last stable offset
	end    int64 // the high watermark or, for read_committed, the last stable offset
	atTime int64 // the first offset at or after lookup.timestamp; -1 if there is none
	// epochEnd is where lookup.epochs' epoch ends in the leader's log; -1 if it is the current one or unknown.
	epochEnd int64
}

// topicState is the result of a lookup.
type topicState struct {
	topicRef
	partitions []partitionState // sorted by ID
}

// lookup finds the leaders and offsets of a topic's partitions. Unlike kgo's sharded requests, it does not let one
// broker delay or fail the results of the others.
type lookup struct {
	wire       *kgo.Client
	topic      string
	partitions []int32 // nil selects all
	committed  bool
	endsOnly   bool            // report only partitionState.end
	timestamp  *int64          // Unix milliseconds to find; optional
	epochs     map[int32]int32 // earlier leader epochs whose ends to find, by partition; optional
	retries    int             // after failures that may be transient
}

// run returns the state of each selected partition. It fails with kerr.UnknownTopicOrPartition for a missing topic or
// partition, if no broker returns metadata, and with any Kafka error that is not retriable.
func (l *lookup) run(ctx context.Context) (*topicState, error) {
	for retry := 0; ; retry++ {
		topic, err := l.findLeaders(ctx)
		if err != nil {
			return nil, err
		}
		if err := l.queryLeaders(ctx, topic); err != nil {
			return nil, err
		}
		if retry == l.retries || !topic.isWorthRetrying() {
			return topic, nil
		}
		timing.Sleep(ctx, firstLookupBackoff<<retry)
	}
}

// isWorthRetrying reports whether a request has failed, and a retry would not have to wait for a broker that hangs.
func (t *topicState) isWorthRetrying() bool {
	failed := false
	for _, p := range t.partitions {
		if errors.Is(p.err, errNoResponse) {
			return false
		}
		failed = failed || p.err != nil && !errors.Is(p.err, errNoLeader)
	}
	return failed
}

// findLeaders returns the selected partitions without their offsets.
func (l *lookup) findLeaders(ctx context.Context) (*topicState, error) {
	metadata, err := l.requestMetadata(ctx)
	if err != nil {
		return nil, err
	}
	for _, id := range l.partitions {
		if id < 0 || int(id) >= len(metadata.Partitions) {
			return nil, fmt.Errorf("topic %s has no partition %d: %w", l.topic, id, kerr.UnknownTopicOrPartition)
		}
	}
	topic := &topicState{topicRef: topicRef{l.topic, metadata.TopicID}}
	for _, p := range metadata.Partitions {
		if l.partitions != nil && !slices.Contains(l.partitions, p.Partition) {
			continue
		}
		state := partitionState{id: p.Partition, leader: p.Leader, leaderEpoch: p.LeaderEpoch, epochEnd: -1}
		if p.Leader < 0 {
			state.err = errNoLeader
		}
		topic.partitions = append(topic.partitions, state)
	}
	slices.SortFunc(topic.partitions, func(a, b partitionState) int { return cmp.Compare(a.id, b.id) })
	return topic, nil
}

// detach returns a context for a request that its caller may abandon. Canceling the request instead would close its
// connection, and fail the other requests on it.
func detach(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
}

// requestMetadata returns the first outcome of up to 1+maxHedges requests. If a broker is down, it sends the next
// request at once, because kgo stops retrying if it selects the same broker twice.
func (l *lookup) requestMetadata(ctx context.Context) (*kmsg.MetadataResponseTopic, error) {
	type outcome struct {
		topic *kmsg.MetadataResponseTopic
		err   error
	}
	outcomes := make(chan outcome, 1+maxHedges)
	for hedges := 0; ; hedges++ {
		go func() {
			ctx, cancel := detach(ctx)
			defer cancel()
			topic, err := requestTopic(ctx, l.wire, l.topic, false)
			outcomes <- outcome{topic, err}
		}()
		var hedge <-chan time.Time
		if hedges < maxHedges {
			hedge = time.After(hedgeDelay)
		}
		select {
		case o := <-outcomes:
			isBrokerDown := o.err != nil && client.IsConnectionError(o.err) && !client.IsRejected(o.err)
			if !isBrokerDown || hedges == maxHedges {
				return o.topic, o.err
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-hedge:
		}
	}
}

// queryLeaders queries all leaders concurrently, and stores either the offsets or the error of each partition.
func (l *lookup) queryLeaders(ctx context.Context, topic *topicState) error {
	queries := map[int32]*leaderQuery{}
	for i, p := range topic.partitions {
		if p.err != nil {
			continue
		}
		if queries[p.leader] == nil {
			queries[p.leader] = &leaderQuery{lookup: l, leader: p.leader, states: map[int32]*partitionState{}}
		}
		queries[p.leader].states[p.id] = &p // a copy, because the query may outlive this call
		topic.partitions[i].err = wrapLeaderError(p.leader, errNoResponse)
	}
	finished := make(chan *leaderQuery, len(queries))
	for _, q := range queries {
		go func() {
			q.run(ctx)
			finished <- q
		}()
	}
	began := time.Now()
	var giveUp <-chan time.Time
	for range queries {
		select {
		case q := <-finished:
			if err := q.storeResults(topic); err != nil {
				return err
			}
			if giveUp == nil && q.err == nil {
				giveUp = time.After(max(minStragglerWait, stragglerFactor*time.Since(began)))
			}
		case <-giveUp:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func wrapLeaderError(leader int32, err error) error { return fmt.Errorf("broker %d: %w", leader, err) }

// isRejection reports whether err is a Kafka error that neither a retry nor another broker would change, such as a
// failure to authenticate or a missing permission.
func isRejection(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.SaslAuthenticationFailed, kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed,
	}, func(rejection error) bool { return errors.Is(err, rejection) })
}

// leaderQuery is the part of a lookup that one broker responds to.
type leaderQuery struct {
	*lookup
	leader int32
	states map[int32]*partitionState
	err    error // of the first request that failed as a whole; later requests are not sent
}

// run takes at most lookupTimeout. It lists the offsets in ascending order, so that they are consistent while they grow.
func (q *leaderQuery) run(ctx context.Context) {
	ctx, cancel := detach(ctx)
	defer cancel()
	if !q.endsOnly {
		q.findEpochEnds(ctx)
		q.listOffsets(ctx, client.AtEarliest, false, func(p *partitionState) *int64 { return &p.start })
	}
	if q.timestamp != nil {
		q.listOffsets(ctx, *q.timestamp, q.committed, func(p *partitionState) *int64 { return &p.atTime })
	}
	if !q.endsOnly && !q.committed {
		q.listOffsets(ctx, client.AtLatest, true, func(p *partitionState) *int64 { return &p.stable })
	}
	q.listOffsets(ctx, client.AtLatest, q.committed, func(p *partitionState) *int64 { return &p.end })
	if q.committed {
		for _, p := range q.states {
			p.stable = p.end
		}
	}
	if q.err != nil && ctx.Err() != nil {
		q.err = errNoResponse
	}
}

// listOffsets stores each partition's offset for a timestamp, which may be a special one, in the given field.
func (q *leaderQuery) listOffsets(ctx context.Context, timestamp int64, committed bool, field func(*partitionState) *int64) {
	if q.err != nil {
		return
	}
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = q.topic
	for _, state := range q.states {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition = state.id
		p.Timestamp = timestamp
		p.CurrentLeaderEpoch = state.leaderEpoch // so that the offset is known to belong to this epoch
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolationLevel(committed)
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, q.wire.Broker(int(q.leader)))
	if err != nil {
		q.err = err
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if state := q.checkPartition(p.Partition, p.ErrorCode); state != nil {
				*field(state) = p.Offset
			}
		}
	}
}

// findEpochEnds sets epochEnd for the partitions whose leader epoch has changed (KIP-320).
func (q *leaderQuery) findEpochEnds(ctx context.Context) {
	topic := kmsg.NewOffsetForLeaderEpochRequestTopic()
	topic.Topic = q.topic
	for _, state := range q.states {
		earlier, known := q.epochs[state.id]
		if !known || earlier < 0 || earlier >= state.leaderEpoch {
			continue
		}
		p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		p.Partition = state.id
		p.LeaderEpoch = earlier
		p.CurrentLeaderEpoch = state.leaderEpoch
		topic.Partitions = append(topic.Partitions, p)
	}
	if len(topic.Partitions) == 0 {
		return
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1 // a consumer
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, q.wire.Broker(int(q.leader)))
	if err != nil {
		q.err = err
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if state := q.checkPartition(p.Partition, p.ErrorCode); state != nil {
				state.epochEnd = p.EndOffset
			}
		}
	}
}

// checkPartition returns the state of a partition in a response, or nil if it has failed, now or earlier.
func (q *leaderQuery) checkPartition(id int32, errorCode int16) *partitionState {
	state := q.states[id]
	if state == nil || state.err != nil {
		return nil
	}
	if err := kerr.ErrorForCode(errorCode); err != nil {
		state.err = err
		return nil
	}
	return state
}

// storeResults copies the states of a finished query into topic. It fails if the leader has rejected the user.
func (q *leaderQuery) storeResults(topic *topicState) error {
	for i := range topic.partitions {
		state := q.states[topic.partitions[i].id]
		if state == nil {
			continue
		}
		err := cmp.Or(state.err, q.err)
		if isRejection(err) {
			return fmt.Errorf("topic %s: %w", q.topic, err)
		}
		if err != nil {
			state.err = wrapLeaderError(q.leader, err)
		}
		topic.partitions[i] = *state
	}
	return nil
}
