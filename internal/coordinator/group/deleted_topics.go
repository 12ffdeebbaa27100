package group

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// deletions tracks deleted topics whose offsets have not been removed yet. It outlives the state machines, because a
// topic may be deleted while a shard is loading.
type deletions struct {
	mu      sync.Mutex
	byShard map[int32]deletedTopics
}

// deletedTopics maps the IDs of deleted topics to their names.
type deletedTopics map[protocol.UUID]string

func (d *deletions) add(shard int32, topics []*metadata.Topic) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byShard[shard] == nil {
		d.byShard[shard] = make(deletedTopics)
	}
	for _, t := range topics {
		d.byShard[shard][t.ID] = t.Name
	}
}

func (d *deletions) pending(shard int32) deletedTopics {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.byShard[shard])
}

func (d *deletions) remove(shard int32, topics deletedTopics) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.byShard[shard], func(id protocol.UUID, name string) bool { return topics[id] == name })
}

// matches reports whether an offset was committed for one of the deleted topics.
func (d deletedTopics) matches(p protocol.TopicPartition, o *offset) bool {
	if o.topicID != (protocol.UUID{}) {
		_, ok := d[o.topicID]
		return ok
	}
	for _, name := range d { // the offset's record predates topic IDs
		if name == p.Topic {
			return true
		}
	}
	return false
}

// Apply handles a metadata change. It does not block.
func (c *Coordinator) Apply(prev, next *metadata.Image, delta *metadata.Delta) {
	c.updateTopicsVersion(prev, next, delta)
	c.Runtime.Apply(prev, next, delta)
	c.sweepAll(c.options.deleted, delta.DeletedTopics, (*StateMachine).purgeDeletedTopics)
	c.sweepAll(c.options.renamed, delta.RenamedTopics, (*StateMachine).moveOffsets)
}

// sweepAll adds topics to the pending ones of every shard, and has each shard start a sweep for them.
func (c *Coordinator) sweepAll(pending *deletions, topics []*metadata.Topic, start func(*StateMachine) ([]coordinator.Record, error)) {
	if len(topics) == 0 {
		return
	}
	for _, sh := range c.Shards() {
		pending.add(sh.Index, topics)
		sh.Submit(func() ([]coordinator.Record, error) { return start(sh.StateMachine().(*StateMachine)) })
	}
}

// purgeTimer drives the sweep for offsets of deleted topics.
var purgeTimer = coordinator.TimerKey{Kind: "forget"}

// purgeRetryBackoff is the delay before retrying a sweep whose records the log rejected.
const purgeRetryBackoff = time.Second

// purgeDeletedTopics starts a sweep that deletes the offsets of all deleted topics pending for this shard.
func (m *StateMachine) purgeDeletedTopics() ([]coordinator.Record, error) {
	m.sh.Cancel(purgeTimer)
	deleted := m.options.deleted.pending(m.sh.Index)
	if len(deleted) == 0 {
		return nil, nil
	}
	s := m.newSweep(purgeTimer, func(id string, limit int) ([]coordinator.Record, int) {
		return m.purgeGroup(deleted, id, limit)
	})
	s.onDone = func() { m.options.deleted.remove(m.sh.Index, deleted) }
	s.onRejected = func() { m.sh.After(purgeTimer, purgeRetryBackoff, m.purgeDeletedTopics) }
	return s.step()
}

// purgeGroup returns tombstones for a group's offsets of deleted topics, including pending transactional offsets.
// For a share group it returns the record that drops these topics.
func (m *StateMachine) purgeGroup(deleted deletedTopics, id string,
	limit int,
) (records []coordinator.Record, scanned int) {
	if g, ok := m.groups[id].(*shareGroup); ok {
		return g.purge(deleted), 1
	}
	found := make(map[protocol.TopicPartition]struct{})
	scan := func(offsets groupOffsets) {
		for p, o := range offsets {
			scanned++
			if len(found) < limit && deleted.matches(p, &o) {
				found[p] = struct{}{}
			}
		}
	}
	scan(m.offsets.byGroup[id])
	for producer := range m.offsets.producers[id] {
		scan(m.offsets.pending[producer][id])
	}
	for _, p := range slices.SortedFunc(maps.Keys(found), protocol.TopicPartition.Compare) {
		records = append(records, offsetTombstone(id, p))
	}
	return records, scanned
}
