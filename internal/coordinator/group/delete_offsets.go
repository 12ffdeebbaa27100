package group

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DeleteOffsets deletes a group's committed offsets and returns one error per partition: GROUP_SUBSCRIBED_TO_TOPIC if a
// member may be consuming it.
//
// The second result rejects the whole request. It is GROUP_ID_NOT_FOUND for a missing group or a share group,
// NON_EMPTY_GROUP for a classic group whose members are not consumers, or an error from coordinator.Do.
func (c *Coordinator) DeleteOffsets(ctx context.Context, group string,
	partitions []FetchPartition,
) ([]error, error) {
	return execute(ctx, c, group,
		func(m *StateMachine, a *coordinator.Response[[]error]) ([]coordinator.Record, error) {
			return m.deleteOffsets(a, group, partitions)
		})
}

func (m *StateMachine) deleteOffsets(a *coordinator.Response[[]error], id string,
	partitions []FetchPartition,
) ([]coordinator.Record, error) {
	g, err := m.group(id)
	if err == nil {
		err = g.checkOffsetDelete()
	}
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(partitions))
	var records []coordinator.Record
	deleted := make(map[protocol.TopicPartition]bool)
	for i, fp := range partitions {
		p := protocol.TopicPartition{Topic: fp.Topic, Partition: fp.Partition}
		if g.subscribed(p.Topic) {
			errs[i] = protocol.ErrGroupSubscribedToTopic
		} else if !deleted[p] && m.offsets.exists(id, p) {
			deleted[p] = true
			records = append(records, offsetTombstone(id, p))
		}
	}
	m.options.Offsets.Deleted.Add(len(records))
	a.Set(errs)
	return records, nil
}

// DeleteGroup deletes an empty group and its offsets or, for a share group, its state.
//
// It fails with GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP, or an error from coordinator.Do. A share group can also fail with
// an error of the share coordinator. It then remains, with part of its state deleted, and a retry continues the
// deletion.
func (c *Coordinator) DeleteGroup(ctx context.Context, id string) error {
	isShare, err := execute(ctx, c, id,
		func(m *StateMachine, a *coordinator.Response[bool]) ([]coordinator.Record, error) {
			g, err := m.group(id)
			if err == nil {
				err = g.checkDelete()
			}
			if err != nil {
				return nil, err
			}
			a.Set(g.kind() == shareKind)
			if g.kind() == shareKind {
				return nil, nil
			}
			return m.deleteGroup(g), nil
		})
	if isShare {
		return c.deleteShareGroup(ctx, id)
	}
	return err
}

// deleteGroup returns the tombstones of a group and its offsets. The offsets come first, because a surviving offset
// would recreate the group.
func (m *StateMachine) deleteGroup(g group) []coordinator.Record {
	var records []coordinator.Record
	for _, p := range m.offsets.all(g.id()) {
		records = append(records, offsetTombstone(g.id(), p))
	}
	return append(records, g.tombstones()...)
}
