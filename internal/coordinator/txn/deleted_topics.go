package txn

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A transaction lists its partitions by name, and can outlast the deletion of a topic. While that topic waits for the backup, it still
// receives the transaction's markers, so that an undo has the same outcome as the other topics (decision 0086).

// maxClockSkewMs is by how much the controller's clock may be behind a coordinator's for addDeletedPartitions.
const maxClockSkewMs = 5000

// addDeletedPartitions returns the markers with the partitions of the deleted topics that had the names of the transaction's topics.
// origins has, for each added partition, the index of its namesake in m.Partitions.
//
// A partition without a leader is added only if the transaction is old enough to have records in it. Deleting a lost topic would
// otherwise block every transaction in the next topic of that name.
func addDeletedPartitions(img *metadata.Image, m Markers) (_ Markers, origins []int) {
	named := m.Partitions
	m.Partitions = slices.Clip(named)
	for deleted := range img.DeletedTopics() {
		t := img.TopicByID(deleted.TopicId)
		for i, p := range named {
			if p.Topic != deleted.Name || p.Index < 0 || int(p.Index) >= len(t.Partitions) || deleted.WasMirrored {
				continue
			}
			if t.Partitions[p.Index].Leader != metadata.NoLeader || m.StartMs <= deleted.SinceMs+maxClockSkewMs {
				m.Partitions = append(m.Partitions, Partition{Topic: t.Name, Index: p.Index})
				origins = append(origins, i)
			}
		}
	}
	return m, origins
}

// Apply handles a metadata change. It does not block.
func (c *Coordinator) Apply(prev, next *metadata.Image, delta *metadata.Delta) {
	c.Runtime.Apply(prev, next, delta)
	var replaced []string
	for _, t := range delta.RenamedTopics {
		if hidden := next.Hidden(t.ID); hidden != nil && hidden.WasReplaced {
			replaced = append(replaced, t.Name)
		}
	}
	if len(replaced) == 0 {
		return
	}
	for _, sh := range c.Shards() {
		sh.Submit(func() ([]coordinator.Record, error) {
			sh.StateMachine().(*StateMachine).noteReplaced(replaced)
			return nil, nil
		})
	}
}

// noteReplaced keeps the open transactions that have records in replaced topics from continuing in the restored ones, which would then
// have only a part of them. Such a transaction can still commit what it has written.
func (m *StateMachine) noteReplaced(topics []string) {
	for _, t := range m.byID {
		if t.state != Ongoing {
			continue
		}
		for p := range t.partitions {
			if slices.Contains(topics, p.Topic) && !slices.Contains(t.replacedTopics, p.Topic) {
				t.replacedTopics = append(t.replacedTopics, p.Topic)
			}
		}
	}
}

var errTopicReplaced = protocol.Reject(protocol.ErrTransactionAbortable,
	"A restore has replaced the topic during this transaction. Abort the transaction, and repeat it.")

// checkNotReplaced returns TRANSACTION_ABORTABLE if the transaction must not write to one of the partitions; see noteReplaced.
func (t *transaction) checkNotReplaced(partitions ...Partition) error {
	if slices.ContainsFunc(partitions, func(p Partition) bool { return slices.Contains(t.replacedTopics, p.Topic) }) {
		return errTopicReplaced
	}
	return nil
}
