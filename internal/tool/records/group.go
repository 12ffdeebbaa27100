package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	commitInterval = 5 * time.Second // Kafka's default auto.commit.interval.ms

	epochStaticLeave int32 = -2 // member epoch of a static member that leaves temporarily
)

// member is the state of a Consumer in a group. kgo runs the group protocol; the consumer decides where to start, what
// to commit and when the group has finished. Consumer.mu guards all fields that change.
type member struct {
	client.GroupOptions
	topics map[string]*topicRef
	// ranges holds each partition's log start offset and stop offset at startup. It is nil if the end is unbounded.
	ranges map[protocol.TopicPartition]OffsetRange

	joined       bool                             // an assignment was received
	starting     map[protocol.TopicPartition]bool // assigned partitions that have no position yet
	lastCommit   time.Time
	failingSince time.Time // first error of the current series of session errors
	failure      error     // of a callback; ends the consumer
	endPoll      func()    // makes the consumer check its progress now
}

// prepareMember selects the protocol, resolves the end, and returns the options that join the group.
func (c *Consumer) prepareMember(ctx context.Context, topics []readTopic) ([]kgo.Opt, error) {
	m := &member{
		GroupOptions: *c.opt.Group, topics: indexTopics(topics), starting: map[protocol.TopicPartition]bool{},
		lastCommit: time.Now(), endPoll: func() {},
	}
	c.member = m
	lookupCtx, cancel := context.WithTimeout(ctx, c.opt.Timeout)
	defer cancel()
	if err := m.ResolveProtocol(lookupCtx, c.lookup); err != nil {
		return nil, err
	}
	if c.opt.End.isBounded() {
		err := c.retryLookup(ctx, func(ctx context.Context) error { return c.resolveRanges(ctx, topics) })
		if err != nil {
			return nil, err
		}
	}
	opts := []kgo.Opt{
		kgo.ConsumerGroup(m.ID), kgo.ConsumeTopics(slices.Sorted(maps.Keys(m.topics))...),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(c.onAssigned), kgo.AdjustFetchOffsetsFn(c.onOffsetsFetched),
		kgo.OnPartitionsRevoked(c.onRevoked), kgo.OnPartitionsLost(c.onLost),
	}
	if m.Instance != "" {
		opts = append(opts, kgo.InstanceID(m.Instance))
	}
	if m.Protocol == client.GroupConsumer {
		return append(opts, kgo.ServerSideBalancer(), kgo.Balancers(kgo.CooperativeStickyBalancer())), nil
	}
	// Offer the same assignors in the same order as Kafka's consumer, so that both can share a group.
	return append(opts, kgo.Balancers(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer())), nil
}

// retryLookup repeats a lookup of offsets for as long as fetches may fail, because a partition may be electing a leader. Each
// attempt has the timeout of a request.
func (c *Consumer) retryLookup(ctx context.Context, lookup func(context.Context) error) error {
	began := time.Now()
	for {
		attempt, cancel := c.withLookupTimeout(ctx)
		err := lookup(attempt)
		cancel()
		switch {
		case err == nil || ctx.Err() != nil || !IsRetriable(err):
			return err
		case time.Since(began) > fetchRetryTimeout:
			return fmt.Errorf("gave up after %v: %w", fetchRetryTimeout, err)
		}
		timing.Sleep(ctx, retryBackoff)
	}
}

func (c *Consumer) resolveRanges(ctx context.Context, topics []readTopic) error {
	l := c.newLister(listPartitions(topics))
	b, stops, err := c.resolveStops(ctx, l)
	c.member.ranges = map[protocol.TopicPartition]OffsetRange{}
	for _, id := range l.partitions {
		c.member.ranges[id] = OffsetRange{b.starts[id], stops[id]}
	}
	return err
}

func (c *Consumer) onAssigned(_ context.Context, _ *kgo.Client, added map[string][]int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.member.joined = true
	c.member.failingSince = time.Time{}
	for _, id := range client.FlattenPartitions(added) {
		c.member.starting[id] = true
	}
	c.member.endPoll()
}

// onOffsetsFetched replaces the committed offsets of newly assigned partitions with their start positions. ctx is
// canceled if the group rebalances again.
func (c *Consumer) onOffsetsFetched(ctx context.Context,
	offsets map[string]map[int32]kgo.Offset,
) (map[string]map[int32]kgo.Offset, error) {
	positions, unavailable, err := c.findStartPositions(ctx, offsets)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.member.endPoll()
	c.member.failure = cmp.Or(c.member.failure, err)
	if unavailable != nil {
		c.opt.notifyWait(unavailable)
	}
	for _, p := range positions {
		c.positions[p.id()] = p
		delete(c.member.starting, p.id())
		offsets[p.topic.name][p.partition] = c.firstFetchOffset(p)
	}
	return offsets, err
}

// firstFetchOffset returns where kgo starts to fetch a partition. kgo resolves an unresolved position when the partition is
// back, and the first record then sets p's offset.
func (c *Consumer) firstFetchOffset(p *position) kgo.Offset {
	switch {
	case !p.isUnresolved():
		return kgo.NewOffset().At(p.offset)
	case c.opt.Start.At == client.AtEarliest:
		return kgo.NewOffset().AtStart()
	case c.opt.Start.At == client.AtLatest:
		return kgo.NewOffset().AtEnd()
	}
	return kgo.NewOffset().AfterMilli(c.opt.Start.At)
}

// findStartPositions returns a position for each partition of committed.
//
// If the consumer waits indefinitely, an unavailable partition delays no other. Its position is its committed offset,
// unchecked, or is unresolved if it has none. unavailable then joins the causes.
func (c *Consumer) findStartPositions(ctx context.Context,
	committed map[string]map[int32]kgo.Offset,
) (positions []*position, unavailable, err error) {
	for topic, offsets := range committed {
		for id, offset := range offsets {
			p := &position{topic: c.member.topics[topic], partition: id, end: -1}
			p.committed = max(offset.EpochOffset().Offset, -1)
			p.offset = p.committed
			if c.member.ranges != nil {
				p.end = c.member.ranges[p.id()].To // 0 for a partition that was added after startup
			}
			positions = append(positions, p)
		}
	}
	if len(positions) == 0 {
		return nil, nil, nil
	}
	if c.opt.waitsIndefinitely() {
		return positions, c.resolveAvailable(ctx, slices.Sorted(maps.Keys(committed)), positions), nil
	}
	if err := c.retryLookup(ctx, func(ctx context.Context) error { return c.resolveStarts(ctx, positions) }); err != nil {
		return nil, nil, err
	}
	return positions, nil, nil
}

// resolveAvailable is like resolveStarts for the partitions that have a leader. It returns why the others are unchanged.
func (c *Consumer) resolveAvailable(ctx context.Context, topics []string, positions []*position) error {
	ctx, cancel := c.withLookupTimeout(ctx)
	defer cancel()
	meta, err := client.Wrap(c.lookup).Metadata(ctx, topics...)
	if err != nil {
		return err
	}
	var online []*position
	var errs []error
	for _, p := range positions {
		topic := meta.Topics[p.topic.name]
		if partition, exists := topic.Partitions[p.partition]; exists && partition.Leader >= 0 {
			online = append(online, p)
		} else {
			errs = append(errs, fmt.Errorf("%s: %w", p, cmp.Or[error](topic.Err, kerr.LeaderNotAvailable)))
		}
	}
	return errors.Join(append(errs, c.resolveStarts(ctx, online))...)
}

// resolveStarts sets the offsets of positions from their committed offsets and the bounds of their logs. It changes none if it fails.
func (c *Consumer) resolveStarts(ctx context.Context, positions []*position) error {
	var partitions []protocol.TopicPartition
	for _, p := range positions {
		partitions = append(partitions, p.id())
	}
	l := c.newLister(partitions)
	b, err := l.bounds(ctx)
	if err != nil {
		return err
	}
	resets, err := l.at(ctx, c.opt.Start.At)
	if err != nil {
		return err
	}
	for _, p := range positions {
		id := p.id()
		end := b.ends[id]
		// A group that has read uncommitted records may be past the last stable offset, and must not be reset.
		if p.committed <= b.lastValid(id) {
			end = max(end, p.committed)
		}
		p.offset = startOffset(p.committed, b.starts[id], end, resets[id])
	}
	return nil
}

// startOffset returns the committed offset if it is within the log, and otherwise the reset offset. An argument of
// -1 means none.
func startOffset(committed, start, end, reset int64) int64 {
	switch {
	case committed >= start && committed >= 0 && committed <= end:
		return committed
	case reset < 0: // No record is at or after the reset time.
		return end
	}
	return reset
}

// onRevoked commits the positions of partitions before their next owner starts, and forgets them.
func (c *Consumer) onRevoked(ctx context.Context, wire *kgo.Client, revoked map[string][]int32) {
	c.mu.Lock()
	err := c.commit(ctx, wire, client.FlattenPartitions(revoked))
	if !needsRejoin(err) {
		c.member.failure = cmp.Or(c.member.failure, err)
	}
	c.mu.Unlock()
	c.onLost(ctx, wire, revoked)
}

// onLost forgets partitions without committing, because another member may already own them.
func (c *Consumer) onLost(_ context.Context, wire *kgo.Client, lost map[string][]int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range client.FlattenPartitions(lost) {
		delete(c.positions, id)
		delete(c.member.starting, id)
	}
	wire.ResumeFetchPartitions(lost) // A finished partition may return with an earlier position.
	c.member.endPoll()
}

// checkGroupProgress commits when that is due. It returns ErrStop if the whole group has reached the end: this member
// has read its partitions, and the others have committed theirs.
func (c *Consumer) checkGroupProgress(ctx context.Context) error {
	m := c.member
	if m.failure != nil {
		return m.failure
	}
	ownDone := m.ranges != nil && m.joined && len(m.starting) == 0 && len(c.pendingPositions()) == 0
	// A member that is done commits at once, because the others may be waiting for it in the same way.
	if ownDone || time.Since(m.lastCommit) >= commitInterval {
		if err := c.tryCommit(ctx); err != nil {
			return err
		}
	}
	if !ownDone {
		return nil
	}
	return c.checkOtherMembers(ctx)
}

// checkOtherMembers returns ErrStop if every non-empty partition of another member is committed up to its end.
func (c *Consumer) checkOtherMembers(ctx context.Context) error {
	others := maps.Clone(c.member.ranges)
	maps.DeleteFunc(others, func(id protocol.TopicPartition, r OffsetRange) bool {
		return c.positions[id] != nil || r.To <= r.From
	})
	if len(others) == 0 {
		return ErrStop
	}
	committed, err := kadm.NewClient(c.lookup).FetchOffsets(kadm.RequireStable(ctx), c.member.ID)
	if err == nil {
		err = committed.Error()
	}
	if err != nil && IsRetriable(err) {
		return nil // A transactional commit is pending, or the coordinator is unavailable, which the session notices.
	}
	if err != nil {
		return fmt.Errorf("group %s: %w", c.member.ID, err)
	}
	for id, r := range others {
		if o, ok := committed.Lookup(id.Topic, id.Partition); !ok || o.At < r.To {
			return nil
		}
	}
	return ErrStop
}

// tryCommit commits all positions. It ignores rebalance errors, timeouts and other retriable errors, because a later
// commit retries. If the coordinator stays unavailable, the session fails.
func (c *Consumer) tryCommit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.opt.Timeout)
	defer cancel()
	err := c.commit(ctx, c.wire, slices.Collect(maps.Keys(c.positions)))
	c.member.lastCommit = time.Now()
	if err == nil || needsRejoin(err) || IsRetriable(err) || ctx.Err() != nil {
		return nil
	}
	return err
}

// commit commits the positions of those partitions that have one and have advanced. The caller must hold mu.
func (c *Consumer) commit(ctx context.Context, wire *kgo.Client, partitions []protocol.TopicPartition) (err error) {
	offsets := map[string]map[int32]kgo.EpochOffset{}
	var advanced []*position
	for _, id := range partitions {
		p := c.positions[id]
		if p == nil || p.offset == p.committed {
			continue
		}
		if offsets[id.Topic] == nil {
			offsets[id.Topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[id.Topic][id.Partition] = kgo.EpochOffset{Epoch: -1, Offset: p.offset}
		advanced = append(advanced, p)
	}
	wire.CommitOffsetsSync(ctx, offsets,
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, failed error) {
			err = failed
			if failed != nil {
				return
			}
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		})
	if err != nil {
		return fmt.Errorf("group %s: commit offsets of printed records: %w", c.member.ID, err)
	}
	for _, p := range advanced {
		p.committed = p.offset
	}
	return nil
}

// commitAndLeave ends the membership, even if ctx is canceled. cause is why consuming failed, or nil.
func (c *Consumer) commitAndLeave(ctx context.Context, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.opt.Timeout)
	defer cancel()
	c.mu.Lock()
	commitErr := c.commit(ctx, c.wire, slices.Collect(maps.Keys(c.positions)))
	clear(c.positions) // Leaving revokes the partitions, which must not repeat a failed commit.
	c.mu.Unlock()
	c.wire.AllowRebalance()
	return cmp.Or(errors.Join(cause, commitErr), c.member.leave(ctx, c.wire))
}

// leave leaves the group. A static member leaves only temporarily and keeps its partitions. In a consumer group it
// sends the leave heartbeat itself, because franz-go 1.22 omits the instance ID and is rejected.
func (m *member) leave(ctx context.Context, wire *kgo.Client) error {
	id, _ := wire.GroupMetadata()
	err := wire.LeaveGroupContext(ctx)
	if m.Instance != "" && m.Protocol == client.GroupConsumer && errors.Is(err, kerr.InvalidRequest) {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group = m.ID
		req.MemberID = id
		req.InstanceID = &m.Instance
		req.MemberEpoch = epochStaticLeave
		var resp *kmsg.ConsumerGroupHeartbeatResponse
		if resp, err = req.RequestWith(ctx, wire); err == nil {
			err = client.CodeError(resp.ErrorCode, resp.ErrorMessage)
		}
	}
	if err != nil && !needsRejoin(err) {
		return fmt.Errorf("leave group %s: %w", m.ID, err)
	}
	return nil
}

// checkSessionError returns an error if kgo cannot recover from a failure of the membership by rejoining.
func (m *member) checkSessionError(e *kgo.ErrGroupSession, o *ConsumeOptions) error {
	var code *kerr.Error
	failingFor := time.Since(m.failingSince)
	switch {
	case m.failure != nil: // The session failed because a callback did.
		return m.failure
	case errors.As(e, &code) && !code.Retriable && !needsRejoin(code), client.IsUnsupported(e):
		return fmt.Errorf("group %s: %w", m.ID, e.Err)
	case failingFor > 2*fetchRetryTimeout: // The previous series of errors has ended.
		m.failingSince = time.Now()
	case failingFor > fetchRetryTimeout && o.waitsIndefinitely():
		m.failingSince = time.Now()
		o.notifyWait(fmt.Errorf("group %s: %w", m.ID, e.Err))
	case failingFor > fetchRetryTimeout:
		return fmt.Errorf("group %s: gave up after %v: %w", m.ID, fetchRetryTimeout, e.Err)
	}
	return nil
}

// needsRejoin reports whether err means that the group dropped this member or moved to another generation. kgo then
// rejoins on its own.
func needsRejoin(err error) bool {
	return slices.ContainsFunc([]*kerr.Error{
		kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress,
		kerr.FencedMemberEpoch, kerr.StaleMemberEpoch,
	}, func(code *kerr.Error) bool { return errors.Is(err, code) })
}
