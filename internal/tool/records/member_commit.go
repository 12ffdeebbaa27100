package records

import (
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

	"github.com/travisjeffery/jocko/internal/protocol"
)

// commitNow commits all positions. It ignores rebalance errors and timeouts, because a later commit retries.
func (m *Member) commitNow(ctx context.Context) error {
	m.assignMu.Lock()
	defer m.assignMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, m.fetch.Timeout)
	defer cancel()
	if err := m.commit(ctx, nil); err != nil && !needsRejoin(err) && ctx.Err() == nil {
		return err
	}
	return nil
}

// commit commits the uncommitted positions of the given partitions, or of all if only is nil. The caller must hold
// assignMu.
func (m *Member) commit(ctx context.Context, only []protocol.TopicPartition) error {
	offsets, err := m.uncommitted(only)
	if err != nil || len(offsets) == 0 {
		return err
	}
	m.membership.CommitOffsetsSync(ctx, offsets,
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse,
			failed error,
		) {
			err = failed
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
				}
			}
		})
	if err != nil {
		return fmt.Errorf("group %s: commit offsets of printed records: %w",
			m.group.ID, err)
	}
	m.sinkMu.Lock()
	defer m.sinkMu.Unlock()
	for topic, partitions := range offsets {
		for id, o := range partitions {
			if p := m.positions[protocol.TopicPartition{Topic: topic, Partition: id}]; p != nil {
				p.committed = o.Offset
			}
		}
	}
	return nil
}

// uncommitted flushes the sink and returns the offsets to commit for the given partitions, or for all if only is
// nil.
func (m *Member) uncommitted(only []protocol.TopicPartition) (map[string]map[int32]kgo.EpochOffset, error) {
	m.sinkMu.Lock()
	defer m.sinkMu.Unlock()
	if err := m.sink.Flush(); err != nil {
		return nil, err
	}
	if only == nil {
		only = slices.Collect(maps.Keys(m.positions))
	}
	offsets := map[string]map[int32]kgo.EpochOffset{}
	for _, id := range only {
		p := m.positions[id]
		if p == nil || p.next == p.committed {
			continue
		}
		if offsets[id.Topic] == nil {
			offsets[id.Topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[id.Topic][id.Partition] = kgo.EpochOffset{Epoch: -1, Offset: p.next}
	}
	return offsets, nil
}

// initPositions determines the start offsets of newly assigned partitions.
func (m *Member) initPositions(ctx context.Context, added map[string][]int32) error {
	ctx, cancel := context.WithTimeout(ctx, m.fetch.Timeout)
	defer cancel()
	committed, err := m.fetchCommitted(ctx)
	if err != nil {
		return err
	}
	for topic, partitions := range added {
		l := offsetLister{m.client, topic, partitions, m.isolation}
		starts, ends, err := l.bounds(ctx)
		if err != nil {
			return err
		}
		resets, err := l.at(ctx, m.reset)
		if err != nil {
			return err
		}
		m.sinkMu.Lock()
		for _, id := range partitions {
			p := &memberPosition{committed: -1}
			if o, ok := committed.Lookup(topic, id); ok {
				p.committed = o.At
			}
			p.next = startOffset(p.committed, starts[id], ends[id], resets[id])
			m.positions[protocol.TopicPartition{Topic: topic, Partition: id}] = p
		}
		m.sinkMu.Unlock()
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

// fetchCommitted returns the group's committed offsets, waiting for pending transactional commits.
func (m *Member) fetchCommitted(ctx context.Context) (kadm.OffsetResponses, error) {
	adm := kadm.NewClient(m.client)
	for {
		committed, err := adm.FetchOffsets(kadm.RequireStable(ctx), m.group.ID)
		if err == nil {
			err = committed.Error()
		}
		switch {
		case err == nil:
			return committed, nil
		case !errors.Is(err, kerr.UnstableOffsetCommit):
			return nil, fmt.Errorf("group %s: %w", m.group.ID, err)
		}
		select {
		case <-time.After(fetchBackoff):
		case <-ctx.Done():
			return nil, fmt.Errorf("group %s: %w", m.group.ID, err)
		}
	}
}

// StopAt resolves end to offsets now and makes the member stop at them.
func (m *Member) StopAt(ctx context.Context, topics []ReadTopic, end End) error {
	m.starts, m.ends = map[protocol.TopicPartition]int64{}, map[protocol.TopicPartition]int64{}
	for _, t := range topics {
		l := offsetLister{m.client, t.Name, t.Partitions, m.isolation}
		starts, ends, err := l.bounds(ctx)
		if err != nil {
			return err
		}
		stops, err := l.resolveEnd(ctx, end, starts, ends)
		if err != nil {
			return err
		}
		for _, id := range t.Partitions {
			m.starts[protocol.TopicPartition{Topic: t.Name, Partition: id}] = starts[id]
			m.ends[protocol.TopicPartition{Topic: t.Name, Partition: id}] = stops[id]
		}
	}
	return nil
}

// groupDone reports whether the whole group has reached the end: this member has read its partitions, and the others
// have committed theirs. It commits first, because other members may be waiting in the same way.
func (m *Member) groupDone(ctx context.Context) (bool, error) {
	if m.ends == nil {
		return false, nil
	}
	remaining, ownDone := m.remainingPartitions()
	if !ownDone {
		return false, nil
	}
	if err := m.commitNow(ctx); err != nil || len(remaining) == 0 {
		return err == nil, err
	}
	committed, err := m.fetchCommitted(ctx)
	if err != nil {
		return false, err
	}
	for _, id := range remaining {
		if o, ok := committed.Lookup(id.Topic, id.Partition); !ok || o.At < m.ends[id] {
			return false, nil
		}
	}
	return true, nil
}

// remainingPartitions returns the non-empty partitions that are not assigned to this member, and whether it has an
// assignment and has read all of it.
func (m *Member) remainingPartitions() (others []protocol.TopicPartition, ownDone bool) {
	m.assignMu.Lock()
	defer m.assignMu.Unlock()
	m.sinkMu.Lock()
	defer m.sinkMu.Unlock()
	for id, end := range m.ends {
		p := m.positions[id]
		switch {
		case p == nil && end > m.starts[id]:
			others = append(others, id)
		case p != nil && p.next < end:
			return nil, false
		}
	}
	return others, m.joined
}
