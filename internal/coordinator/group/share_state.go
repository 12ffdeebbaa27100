package group

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// ShareState is the part of share.Client that the group coordinator uses.
type ShareState interface {
	Initialize(ctx context.Context, entries []share.Entry)
	Delete(ctx context.Context, entries []share.Entry)
	ReadSummary(ctx context.Context, entries []share.Entry)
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

// A shareChange is a change of one share group's state, made under the group's lock. All its steps run on one shard. If
// this broker loses the group and regains it, another coordinator may have changed the state in between, so the result
// of an earlier call must not be recorded.
type shareChange struct {
	state ShareState
	shard *coordinator.Shard
	group string
}

// beginShareChange locks a group. Unless it fails, the caller must unlock the group.
func (c *Coordinator) beginShareChange(ctx context.Context, id string) (shareChange, error) {
	if err := c.shareLocks.lock(ctx, id); err != nil {
		return shareChange{}, err
	}
	sh, err := c.Shard(id)
	if err != nil {
		c.shareLocks.unlock(id)
		return shareChange{}, err
	}
	return shareChange{state: c.options.ShareState, shard: sh, group: id}, nil
}

// A shareStep is one operation of a shareChange. It modifies partitions and epoch, which are then written.
type shareStep struct {
	group      *shareGroup // as before the step
	image      *metadata.Image
	partitions sharePartitions // without the topics that no longer exist
	epoch      int32           // the group epoch, which may only increase
}

// runStep runs step and waits until its changes are committed. If create is set, a missing group is created.
func (c shareChange) runStep(ctx context.Context, create bool,
	step func(*shareStep) ([]share.Entry, error),
) ([]share.Entry, error) {
	return coordinator.Do(ctx, c.shard, func(a *coordinator.Response[[]share.Entry]) ([]coordinator.Record, error) {
		m := c.shard.StateMachine().(*StateMachine)
		g, err := lookUp[*shareGroup](m, c.group, shareKind)
		if create {
			g, _, err = groupToJoin(m, c.group, shareKind, true, m.createShareGroup)
		}
		if err != nil {
			return nil, err
		}
		s := shareStep{group: g, image: m.options.Store.Image(), partitions: g.partitions.clone(), epoch: g.epoch}
		for topic := range s.partitions.names {
			if s.image.TopicByID(topic) == nil {
				s.partitions.dropTopic(topic)
			}
		}
		entries, err := step(&s)
		if err != nil {
			return nil, err
		}
		a.Set(entries)
		return s.buildRecords(m.groups[c.group] == nil), nil
	})
}

// buildRecords returns the records of the step's changes.
func (s *shareStep) buildRecords(isNewGroup bool) (records []coordinator.Record) {
	g := s.group
	if s.epoch > g.epoch || isNewGroup && s.epoch > firstEpoch {
		records = append(records, shareGroupRecord(g.groupID, s.epoch, g.metadataHash))
		if g.empty() { // there is nothing to assign
			records = append(records, shareAssignmentEpochRecord(g.groupID, s.epoch, 0))
		}
	}
	if isNewGroup || !s.partitions.equal(g.partitions) {
		records = append(records, s.partitions.record(g.groupID))
	}
	return records
}

// appendEntries appends an entry with the step's epoch and the given start offset for each partition.
func (s *shareStep) appendEntries(entries []share.Entry, topic protocol.UUID, partitions []int32,
	startOffset int64,
) []share.Entry {
	for _, p := range partitions {
		entries = append(entries, share.Entry{
			Key:   share.Key{Group: s.group.groupID, TopicID: topic, Partition: p},
			State: share.State{StateEpoch: s.epoch, StartOffset: startOffset},
		})
	}
	return entries
}

// send passes entries to ShareState.Initialize or ShareState.Delete, with this coordinator's epoch. It returns
// NOT_COORDINATOR if that is fenced, or an error from coordinator.Do.
func (c shareChange) send(ctx context.Context, call func(context.Context, []share.Entry), entries []share.Entry) error {
	for i := range entries {
		entries[i].CoordinatorEpoch = int32(c.shard.Epoch)
	}
	call(ctx, entries)
	var fenced []share.Entry
	for _, e := range entries {
		switch {
		case errors.Is(e.Err, protocol.ErrFencedLeaderEpoch):
			return protocol.ErrNotCoordinator
		case errors.Is(e.Err, protocol.ErrFencedStateEpoch):
			fenced = append(fenced, share.Entry{Key: e.Key})
		}
	}
	if len(fenced) == 0 {
		return nil
	}
	return c.skipStoredEpochs(ctx, fenced)
}

// skipStoredEpochs advances the group epoch past the state epochs of the entries' keys, so that a retry succeeds. They
// are ahead of the current coordinator only if the group's records were lost, for example with their only replica.
func (c shareChange) skipStoredEpochs(ctx context.Context, entries []share.Entry) error {
	c.state.ReadSummary(ctx, entries)
	_, err := c.runStep(ctx, false, func(s *shareStep) ([]share.Entry, error) {
		for _, e := range entries {
			if e.Err == nil {
				s.epoch = max(s.epoch, e.StateEpoch+1)
			}
		}
		return nil, nil
	})
	return err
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
// another change is in progress. After a failure, the next heartbeat starts it again.
// It must be called on the shard's goroutine.
func (c *Coordinator) startShareInitialization(sh *coordinator.Shard, id string) {
	if c.shareLocks.tryLock(id) != nil {
		return
	}
	owner := sh.Tenant()
	c.background.Go(func() {
		defer c.shareLocks.unlock(id)
		ctx, cancel := context.WithTimeout(c.ctx, config.ShareInitializeRetryInterval(c.options.Config()))
		defer cancel()
		pass, err := owner.Enter(ctx, tenant.ShareState)
		if err != nil {
			return
		}
		defer pass.Leave()
		ctx = tenant.NewContext(ctx, owner)
		change := shareChange{state: c.options.ShareState, shard: sh, group: id}
		err = errors.Join(change.initializeSubscribed(ctx), change.fenceInterruptedResets(ctx), change.restoreLostState(ctx))
		audited := errors.Is(err, protocol.ErrPolicyViolation)
		if err != nil && c.ctx.Err() == nil && !errors.Is(err, protocol.ErrNotCoordinator) && !audited {
			c.options.Logger.Warn("failed to initialize share group state", "group", id, "error", err)
		}
	})
}

const (
	// stateCheckInterval is how often a group with members checks that its partitions still have state.
	stateCheckInterval = time.Minute
	// stateCheckTimeout is short, because the check holds the group's lock and is almost never needed.
	stateCheckTimeout = 2 * time.Second
)

func (g *shareGroup) isStateCheckDue() bool {
	return time.Since(g.stateCheckedAt) >= stateCheckInterval
}

// restoreLostState initializes the partitions again whose state was lost, for example to a salvage or an unclean
// election. They could otherwise never be consumed. It does not read the state first, because a former share coordinator
// could respond. Instead, the request has an epoch that any existing state fences.
func (c shareChange) restoreLostState(ctx context.Context) error {
	entries, err := c.runStep(ctx, false, func(s *shareStep) (entries []share.Entry, _ error) {
		if !s.group.isStateCheckDue() {
			return nil, nil
		}
		s.group.stateCheckedAt = time.Now()
		assignable := s.partitions.assignable()
		for _, topic := range sortedTopics(assignable) {
			entries = s.appendEntries(entries, topic, assignable[topic], share.UninitializedOffset)
		}
		return entries, nil
	})
	if err != nil || len(entries) == 0 {
		return err
	}
	for i := range entries {
		entries[i].StateEpoch = share.RestoredStateEpoch
		entries[i].CoordinatorEpoch = int32(c.shard.Epoch)
	}
	checkCtx, cancel := context.WithTimeout(ctx, stateCheckTimeout)
	defer cancel()
	c.state.Initialize(checkCtx, entries) // the next check repeats an entry that fails
	if !slices.ContainsFunc(entries, func(e share.Entry) bool { return errors.Is(e.Err, protocol.ErrCoordinatorNotAvailable) }) {
		return nil
	}
	// State is most likely to be lost while its coordinator is unavailable, so the next heartbeat checks again.
	_, err = c.runStep(ctx, false, func(s *shareStep) ([]share.Entry, error) {
		s.group.stateCheckedAt = time.Time{}
		return nil, nil
	})
	return err
}

// initializeSubscribed initializes the subscribed partitions that have no state. Those of a new topic start at
// share.auto.offset.reset. Those added to an initialized topic start at offset 0, so that no record is skipped. A
// topic therefore counts as initialized only if all its partitions succeed.
func (c shareChange) initializeSubscribed(ctx context.Context) error {
	entries, err := c.runStep(ctx, false, func(s *shareStep) (entries []share.Entry, _ error) {
		for _, name := range s.group.topicsWith(nil, nil) {
			t := s.image.Visible().Topic(name)
			if t == nil {
				continue
			}
			startOffset := int64(share.UninitializedOffset)
			if len(s.partitions.initialized[t.ID]) > 0 {
				startOffset = 0
			}
			missing := without(allPartitions(t), s.partitions.initialized[t.ID])
			s.partitions.beginInitialization(t.ID, t.Name, missing)
			entries = s.appendEntries(entries, t.ID, missing, startOffset)
		}
		return entries, nil
	})
	if err != nil || len(entries) == 0 {
		return err
	}
	if err := c.send(ctx, c.state.Initialize, entries); err != nil {
		return err
	}
	var failure error
	errs := topicErrors(entries)
	for i := range entries {
		if err := errs[entries[i].TopicID]; err != nil {
			entries[i].Err = err
			failure = err
		}
	}
	return errors.Join(failure, c.completeInitialization(ctx, entries))
}

// fenceInterruptedResets makes the partitions assignable again whose reset has an unknown outcome. Its request may still
// arrive, so it raises their state epoch first. The group epoch is above that of the reset, because a member has joined
// since.
func (c shareChange) fenceInterruptedResets(ctx context.Context) error {
	entries, err := c.runStep(ctx, false, func(s *shareStep) (entries []share.Entry, _ error) {
		if s.group.empty() {
			return nil, nil
		}
		for _, topic := range sortedTopics(s.partitions.initializing) {
			entries = s.appendEntries(entries, topic, s.partitions.listResetting(topic), 0)
		}
		return entries, nil
	})
	if err != nil || len(entries) == 0 {
		return err
	}
	c.state.ReadSummary(ctx, entries)
	var failure error
	if i := slices.IndexFunc(entries, func(e share.Entry) bool { return e.Err != nil }); i >= 0 {
		failure = entries[i].Err
	}
	return errors.Join(failure, c.completeInitialization(ctx, entries))
}

// completeInitialization records that the partitions of the successful entries have state.
func (c shareChange) completeInitialization(ctx context.Context, entries []share.Entry) error {
	done := make(map[protocol.UUID][]int32)
	for _, e := range entries {
		if e.Err == nil {
			done[e.TopicID] = append(done[e.TopicID], e.Partition)
		}
	}
	_, err := c.runStep(ctx, false, func(s *shareStep) ([]share.Entry, error) {
		for topic, partitions := range done {
			s.partitions.completeInitialization(topic, partitions)
		}
		return nil, nil
	})
	return err
}
