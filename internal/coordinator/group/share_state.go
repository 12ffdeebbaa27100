package group

import (
	"context"
	"errors"
	"sync"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ShareState is the part of share.Client that the group coordinator uses.
type ShareState interface {
	Initialize(ctx context.Context, entries []share.Entry)
	Delete(ctx context.Context, entries []share.Entry)
}

// groupLocks serializes the changes to each share group's state. A change records its intent, calls the share
// coordinator and records the result, so it spans several operations of the shard. The zero value is ready to use.
//
// A shard's goroutine may only call tryLock, because the holder of a lock waits for that goroutine.
type groupLocks struct {
	mu   sync.Mutex
	held map[string]chan struct{} // closed on unlock
}

// tryLock locks a group and returns nil, or returns a channel that is closed when the current holder unlocks it.
func (l *groupLocks) tryLock(group string) (released <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if ch := l.held[group]; ch != nil {
		return ch
	}
	if l.held == nil {
		l.held = make(map[string]chan struct{})
	}
	l.held[group] = make(chan struct{})
	return nil
}

// lock locks a group, or returns REQUEST_TIMED_OUT if ctx ends first.
func (l *groupLocks) lock(ctx context.Context, group string) error {
	for released := l.tryLock(group); released != nil; released = l.tryLock(group) {
		select {
		case <-released:
		case <-ctx.Done():
			return protocol.ErrRequestTimedOut
		}
	}
	return nil
}

func (l *groupLocks) unlock(group string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.held[group])
	delete(l.held, group)
}

// changeSharePartitions lets change modify a clone of a share group's partitions, writes the result and returns
// change's entries. If create is set, a missing group is created. Topics that no longer exist are dropped. If the
// entries have a state epoch above the group's epoch, which requires an empty group, the group advances to it.
func (c *Coordinator) changeSharePartitions(ctx context.Context, id string, create bool,
	change func(g *shareGroup, next sharePartitions, img *metadata.Image) ([]share.Entry, error),
) ([]share.Entry, error) {
	return execute(ctx, c, id, func(m *StateMachine, a *coordinator.Response[[]share.Entry]) ([]coordinator.Record, error) {
		g, err := lookUp[*shareGroup](m, id, shareKind)
		if create {
			g, _, err = groupToJoin(m, id, shareKind, true, newShareGroup)
		}
		if err != nil {
			return nil, err
		}
		next := g.partitions.clone()
		img := m.options.Store.Image()
		for topic := range next.names {
			if img.TopicByID(topic) == nil {
				next.dropTopic(topic)
			}
		}
		entries, err := change(g, next, img)
		if err != nil {
			return nil, err
		}
		a.Set(entries)
		var records []coordinator.Record
		// The group is empty, so there is nothing to assign and the assignment epoch advances too.
		if len(entries) > 0 && entries[0].StateEpoch > g.epoch {
			epoch := entries[0].StateEpoch
			records = append(records, shareGroupRecord(id, epoch, g.metadataHash), shareAssignmentEpochRecord(id, epoch, 0))
		}
		if m.groups[id] == nil || !next.equal(g.partitions) {
			records = append(records, next.record(id))
		}
		return records, nil
	})
}

// appendEntries appends an entry with the group's epoch and the given start offset for each partition.
func (g *shareGroup) appendEntries(entries []share.Entry, topic protocol.UUID, partitions []int32,
	startOffset int64,
) []share.Entry {
	for _, p := range partitions {
		entries = append(entries, share.Entry{
			Key:   share.Key{Group: g.groupID, TopicID: topic, Partition: p},
			State: share.State{StateEpoch: g.epoch, StartOffset: startOffset},
		})
	}
	return entries
}

// topicErrors returns an error for each topic that has a failed entry.
func topicErrors(entries []share.Entry) map[protocol.UUID]error {
	errs := make(map[protocol.UUID]error)
	for _, e := range entries {
		if e.Err != nil {
			errs[e.TopicID] = e.Err
		}
	}
	return errs
}

// startShareInitialization initializes the state of a group's subscribed partitions in the background, unless
// another change is in progress. After a failure, the next heartbeat starts it again. It must be called on the
// shard's goroutine.
func (c *Coordinator) startShareInitialization(id string) {
	if c.shareLocks.tryLock(id) != nil {
		return
	}
	c.background.Go(func() {
		defer c.shareLocks.unlock(id)
		ctx, cancel := context.WithTimeout(c.ctx, config.GroupShareInitializeRetryIntervalMs.In(c.options.Config()))
		defer cancel()
		if err := c.initializeSubscribed(ctx, id); err != nil && c.ctx.Err() == nil &&
			!errors.Is(err, protocol.ErrNotCoordinator) {
			c.options.Logger.Warn("failed to initialize share group state", "group", id, "error", err)
		}
	})
}

// initializeSubscribed initializes the subscribed partitions that have no state. Those of a new topic start at
// share.auto.offset.reset. Those added to an initialized topic start at offset 0, so that no record is skipped. A
// topic therefore counts as initialized only if all its partitions succeed.
func (c *Coordinator) initializeSubscribed(ctx context.Context, id string) error {
	entries, err := c.changeSharePartitions(ctx, id, false,
		func(g *shareGroup, next sharePartitions, img *metadata.Image) (entries []share.Entry, _ error) {
			for _, name := range g.topicsWith(nil, nil) {
				t := img.Topic(name)
				if t == nil {
					continue
				}
				startOffset := int64(share.UninitializedOffset)
				if len(next.initialized[t.ID]) > 0 {
					startOffset = 0
				}
				missing := without(allPartitions(t), next.initialized[t.ID])
				next.beginInitialization(t, missing)
				entries = g.appendEntries(entries, t.ID, missing, startOffset)
			}
			return entries, nil
		})
	if err != nil || len(entries) == 0 {
		return err
	}
	c.options.ShareState.Initialize(ctx, entries)
	var failure error
	errs := topicErrors(entries)
	for i := range entries {
		if err := errs[entries[i].TopicID]; err != nil {
			entries[i].Err = err
			failure = err
		}
	}
	return errors.Join(failure, c.completeInitialization(ctx, id, entries))
}

// completeInitialization records that the partitions of the successful entries have state.
func (c *Coordinator) completeInitialization(ctx context.Context, id string, entries []share.Entry) error {
	done := make(map[protocol.UUID][]int32)
	for _, e := range entries {
		if e.Err == nil {
			done[e.TopicID] = append(done[e.TopicID], e.Partition)
		}
	}
	_, err := c.changeSharePartitions(ctx, id, false,
		func(_ *shareGroup, next sharePartitions, _ *metadata.Image) ([]share.Entry, error) {
			for topic, partitions := range done {
				next.completeInitialization(topic, partitions)
			}
			return nil, nil
		})
	return err
}
