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

// noteReplaced keeps the open transactions that have records in replaced topics from committing. Clients would otherwise see only the
// part that such a transaction has written to other topics, or to the restored ones.
func (m *StateMachine) noteReplaced(topics []string) {
	for _, t := range m.byID {
		if t.state != Ongoing {
			continue
		}
		for p := range t.partitions {
			t.hasLostRecords = t.hasLostRecords || slices.Contains(topics, p.Topic)
		}
	}
}

// rejectLostCommit returns the error for the commit of a transaction with hasLostRecords. A client of that transaction version then
// aborts the transaction, and can begin another. Before version 2, some clients would take TRANSACTION_ABORTABLE for a fatal error.
func rejectLostCommit(version int16) error {
	if version >= 2 {
		return protocol.ErrTransactionAbortable
	}
	return protocol.ErrUnknownProducerId
}
