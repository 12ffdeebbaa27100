package checkpoint

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/monitor/lag"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
)

const (
	// cutCallTimeout is how long a cut waits for one response of a broker.
	cutCallTimeout = 3 * time.Second
	// maxHolds is how often a round holds the commits before it accepts an inexact cut.
	maxHolds = 3
)

// These are the reasons for which a cut is inexact. A checkpoint stores them in archive.Topic.Inexact, and a restore shows them.
const (
	flawNewLeader        = "a partition was created or got a new leader during the checkpoint, so its records may be from a different moment than the rest"
	flawUnfinishedCommit = "a committed transaction still lacked a commit marker in some partition, so that transaction may be restored in part"
	flawNoCoordinator    = "a transaction coordinator was unavailable, so a transaction may be restored in part"
	flawInterruptedHold  = "the brokers were too slow to report their offsets while transaction commits were paused, so a transaction may be restored in part"
	flawOpenAtDeletion   = "a transaction was still open when the topic was deleted; " +
		"a restore aborts that transaction, although it may have committed in other topics"
	flawNoGroupOffsets = "a group coordinator was unavailable, so the offsets of some groups are older than the checkpoint, or missing"
)

// A reading is a partition's position, as its leader reports it.
type reading = protocol.ReadPositionsResponsePartition

// A cut has the positions of all partitions and groups at one moment (decision 0082). Reading it takes a few round trips to the
// brokers, and no request to the bucket. A value is one attempt, and round.takeCut repeats attempts until one is exact.
type cut struct {
	round *round
	// before is the metadata from before the first reading, and img is that from after the last one. The checkpoint describes img.
	before, img *metadata.Image
	// began and ended are the wall clock at those two times.
	began, ended time.Time

	// byLeader has the partitions that the round backs up, by their leader in before. It has an entry for each coordinator too.
	byLeader map[metadata.BrokerID][]partitionID

	// groups has the groups of each partition of __consumer_offsets that has responded.
	groups map[int32][]group.Summary
	// wasInterrupted means that a transaction was committed while the positions were being read.
	wasInterrupted bool
	// commonFlaw says why no topic is exact, and topicFlaws says why single topics are not, by name. Both are empty without a fault.
	commonFlaw string
	topicFlaws map[string]string

	// mu guards the following fields while the brokers are being called.
	mu sync.Mutex
	// readings has the last position that each partition's leader has reported, and problems has the reason for each failed reading.
	readings map[partitionID]reading
	problems map[partitionID]string
	// unreachable has the error of each broker whose request has failed. The cut calls it no more, so that the commits do not wait for it.
	unreachable map[metadata.BrokerID]error
}

// takeCut returns an exact cut or, if the faults outlast the given time, an inexact one. It fails only if this node is no longer the
// active controller, or if ctx ends.
//
// Each attempt first runs without holding the commits. That suffices if no transaction happens to commit. It also finds the faults, so
// that no commit waits for a cut that is bound to be inexact.
func (r *round) takeCut(ctx context.Context, patience time.Duration) (*cut, error) {
	began := time.Now()
	for holds := 0; ; timing.Sleep(ctx, roundPollPeriod) {
		c, err := r.readCut(ctx, 0)
		if err != nil {
			return nil, err
		}
		isOutOfTime := time.Since(began) >= patience
		if c.wasInterrupted && (!c.hasFault() || isOutOfTime) {
			holds++
			if c, err = r.readHeldCut(ctx); err != nil {
				return nil, err
			}
		}
		isExact := !c.hasFault() && !c.wasInterrupted
		if isExact || isOutOfTime || holds == maxHolds {
			return c, nil
		}
	}
}

// readHeldCut reads a cut while the commits wait. Only one round at a time holds them, so that the holds cannot join into a longer one.
func (r *round) readHeldCut(ctx context.Context) (*cut, error) {
	if err := r.holding.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer r.holding.Release(1)
	return r.readCut(ctx, txn.MaxHold)
}

// readCut makes one attempt, in which new commits wait for at most hold. It fails like takeCut.
func (r *round) readCut(ctx context.Context, hold time.Duration) (*cut, error) {
	c := &cut{
		round: r, began: r.opts.Now(), before: r.opts.Store.Image(), topicFlaws: make(map[string]string),
		readings: make(map[partitionID]reading), problems: make(map[partitionID]string), unreachable: make(map[metadata.BrokerID]error),
	}
	c.survey(ctx)

	// A group's offset or a connector's position refers to records, and a record refers to its schema. Each is read before what it
	// refers to, and each step begins only when the previous one has ended on all brokers.
	holdID := r.opts.NewNonce()
	held := c.callCoordinators(ctx, &protocol.HoldCommitsRequest{HoldId: holdID, HoldMs: int32(hold.Milliseconds())})
	c.readGroups(ctx)
	for _, content := range []int8{protocol.ContentSourcePositions, protocol.ContentUnknown, protocol.ContentCompacted, protocol.ContentOrdinary} {
		c.readEnds(ctx, func(_ partitionID, surveyed reading) bool { return surveyed.Content == content })
	}
	released := c.callCoordinators(context.WithoutCancel(ctx), &protocol.HoldCommitsRequest{HoldId: holdID, IsRelease: true})
	if schemas := c.before.Topic(registry.Topic); schemas != nil {
		c.readEnds(ctx, func(id partitionID, _ reading) bool { return id.TopicId == schemas.ID })
	}

	// A deposed leader or coordinator can still respond. Only the controller's latest metadata shows whether a response counts.
	if err := remotemeta.ConfirmController(ctx, r.opts.Controller); err != nil {
		return nil, err
	}
	c.img = r.opts.Store.Image()
	c.ended = r.opts.Now()
	c.checkLeaders()
	c.checkGroups()
	c.checkShareGroups()
	if r.isFinal() {
		c.checkTransactionsHaveEnded()
	} else {
		c.checkHold(held, released)
	}
	return c, nil
}

// Call implements rpc.Caller. It fails at once for a broker whose earlier request has failed.
func (c *cut) Call(ctx context.Context, to metadata.BrokerID, request protocol.Message) (rpc.Response, error) {
	c.mu.Lock()
	err := c.unreachable[to]
	c.mu.Unlock()
	if err != nil {
		return rpc.Response{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, cutCallTimeout)
	defer cancel()
	resp, err := c.round.opts.Nodes.Call(ctx, to, request)
	if err != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.unreachable[to] = err
	}
	return resp, err
}

// survey pins all partitions, and reads their starts and what they hold. It precedes the hold, because it may read files, and because
// it finds the brokers that do not respond. Its ends are used only for the partitions whose later reading fails.
//
// The starts must be read first. A group commits its offset before it deletes the records below that offset.
func (c *cut) survey(ctx context.Context) {
	c.byLeader = make(map[metadata.BrokerID][]partitionID)
	for _, leader := range slices.Concat(listLeaders(c.before, txn.Topic), listLeaders(c.before, group.Topic)) {
		c.byLeader[leader] = nil
	}
	for _, t := range c.round.listTopics(c.before) {
		for i, id := range remotemeta.ListPartitions(t) {
			if leader := t.Partitions[i].Leader; leader == metadata.NoLeader {
				c.problems[id] = failure.NoLeader
			} else {
				c.byLeader[leader] = append(c.byLeader[leader], id)
			}
		}
	}
	c.readPositions(ctx, c.byLeader, protocol.ReadPositionsRequest{PinningRound: c.round.id})
}

// readGroups reads the offsets of all groups. A coordinator that has applied a topic's deletion accepts no further offset in that topic.
func (c *cut) readGroups(ctx context.Context) {
	req := protocol.ListGroupOffsetsRequest{IncludeDetails: true, IncludeShareState: true, MetadataOffset: int64(c.before.Index())}
	c.groups, _ = lag.RequestGroups(ctx, c.before, c, req)
}

// readEnds reads the ends of the surveyed partitions that selects accepts.
func (c *cut) readEnds(ctx context.Context, selects func(partitionID, reading) bool) {
	byLeader := make(map[metadata.BrokerID][]partitionID)
	for leader, ids := range c.byLeader {
		for _, id := range ids {
			if surveyed, isSurveyed := c.readings[id]; isSurveyed && selects(id, surveyed) {
				byLeader[leader] = append(byLeader[leader], id)
			}
		}
	}
	c.readPositions(ctx, byLeader, protocol.ReadPositionsRequest{})
}

// readPositions sends a request like template to each leader, concurrently, and stores the results.
func (c *cut) readPositions(ctx context.Context, byLeader map[metadata.BrokerID][]partitionID, template protocol.ReadPositionsRequest) {
	var wg sync.WaitGroup
	for leader, ids := range byLeader {
		req := template
		req.MetadataOffset = int64(c.before.Index())
		for _, id := range ids {
			req.Partitions = append(req.Partitions, protocol.ReadPositionsRequestPartition(id))
		}
		wg.Go(func() {
			resp, err := c.Call(ctx, leader, &req)
			c.mu.Lock()
			defer c.mu.Unlock()
			for i, id := range ids {
				if err != nil {
					c.problems[id] = fmt.Sprintf("broker %d did not report the partition's offsets: %v", leader, err)
				} else {
					c.addReadingLocked(leader, id, resp.Message.(*protocol.ReadPositionsResponse).Partitions[i])
				}
			}
		})
	}
	wg.Wait()
}

// addReadingLocked stores a leader's response for a partition. A second reading keeps the starts and the content that the survey has found.
func (c *cut) addReadingLocked(leader metadata.BrokerID, id partitionID, next reading) {
	if next.Problem != "" {
		c.problems[id] = fmt.Sprintf("broker %d: %s", leader, next.Problem)
		return
	}
	if surveyed, isSurveyed := c.readings[id]; isSurveyed {
		next.Start, next.TrimmedTo, next.Content = surveyed.Start, surveyed.TrimmedTo, surveyed.Content
	}
	c.readings[id] = next
}

// listLeaders returns the brokers that lead a partition of a topic, which need not exist.
func listLeaders(img *metadata.Image, topic string) []metadata.BrokerID {
	leaders := make(map[metadata.BrokerID]bool)
	if t := img.Topic(topic); t != nil {
		for _, p := range t.Partitions {
			leaders[p.Leader] = true
		}
	}
	delete(leaders, metadata.NoLeader)
	return slices.Sorted(maps.Keys(leaders))
}

// callCoordinators sends a request to all transaction coordinators, concurrently. It returns the shards that have responded in the leader
// epoch of c.before, by partition.
func (c *cut) callCoordinators(ctx context.Context, req *protocol.HoldCommitsRequest) map[int32]protocol.HoldCommitsResponseShard {
	if c.round.isFinal() { // No transaction can begin in a deleted topic, so the round only waits until the open ones have ended.
		return nil
	}
	shards := make(map[int32]protocol.HoldCommitsResponseShard)
	var wg sync.WaitGroup
	for _, leader := range listLeaders(c.before, txn.Topic) {
		wg.Go(func() {
			resp, err := c.Call(ctx, leader, req)
			if err != nil {
				return
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			for _, s := range resp.Message.(*protocol.HoldCommitsResponse).Shards {
				p := remotemeta.FindPartition(c.before, partitionID{TopicId: c.before.Topic(txn.Topic).ID, Partition: s.Partition})
				if p != nil && p.Leader == leader && int32(p.LeaderEpoch) == s.LeaderEpoch {
					shards[s.Partition] = s
				}
			}
		})
	}
	wg.Wait()
	return shards
}

// hasKeptLeader reports whether a partition has had the same leader epoch during the whole cut.
func (c *cut) hasKeptLeader(id partitionID) bool {
	p := remotemeta.FindPartition(c.before, id)
	return p != nil && remotemeta.IsInEpoch(c.img, id, p.LeaderEpoch)
}

// checkLeaders adds a flaw for each topic with a partition whose position is missing, or may be from a deposed leader.
func (c *cut) checkLeaders() {
	for _, t := range c.round.listTopics(c.img) {
		for _, id := range remotemeta.ListPartitions(t) {
			_, isRead := c.readings[id]
			switch {
			case c.problems[id] != "":
				c.topicFlaws[t.Name] = fmt.Sprintf("the offsets of partition %d could not be read, "+
					"so its records may be from a different moment than the rest", id.Partition)
			case !isRead, !c.hasKeptLeader(id):
				c.topicFlaws[t.Name] = flawNewLeader
			}
		}
	}
}

// checkGroups adds a flaw unless every group coordinator has responded. Any topic may have offsets in the others.
func (c *cut) checkGroups() {
	if t := c.img.Topic(group.Topic); t != nil {
		for _, id := range remotemeta.ListPartitions(t) {
			if _, hasResponded := c.groups[id.Partition]; !hasResponded || !c.hasKeptLeader(id) {
				c.commonFlaw = flawNoGroupOffsets
			}
		}
	}
}

// checkHold adds a flaw unless every transaction coordinator has seen the markers of its commits, and has made no other commit since.
func (c *cut) checkHold(held, released map[int32]protocol.HoldCommitsResponseShard) {
	t := c.img.Topic(txn.Topic)
	if t == nil {
		return
	}
	for _, id := range remotemeta.ListPartitions(t) {
		begun, hasBegun := held[id.Partition]
		ended, hasEnded := released[id.Partition]
		if !hasBegun || !hasEnded || !c.hasKeptLeader(id) {
			c.commonFlaw = flawNoCoordinator
		}
		c.wasInterrupted = c.wasInterrupted || ended.WasInterrupted
		for _, name := range begun.UnfinishedTopics {
			if unfinished := c.img.Topic(name); unfinished != nil && c.round.selects(c.img, unfinished) {
				c.topicFlaws[name] = cmp.Or(c.topicFlaws[name], flawUnfinishedCommit)
			}
		}
	}
}

// checkTransactionsHaveEnded adds a flaw for each topic of a final round in which a transaction has records or offsets. A restore would
// abort that transaction, although it can still commit in the topics that remain. A deleted topic admits no new transaction, and still
// receives markers, so a later round finds none.
func (c *cut) checkTransactionsHaveEnded() {
	var open []metadata.TopicID
	for id, at := range c.readings {
		if at.Stable < at.End {
			open = append(open, id.TopicId)
		}
	}
	for _, g := range slices.Concat(slices.Collect(maps.Values(c.groups))...) {
		open = append(open, g.PendingTopics...)
	}
	for _, id := range open {
		if t := c.img.TopicByID(id); t != nil && c.round.selects(c.img, t) {
			c.topicFlaws[t.Name] = cmp.Or(c.topicFlaws[t.Name], flawOpenAtDeletion)
		}
	}
}

// hasFault reports whether the cut would be inexact even if the commits had been held.
func (c *cut) hasFault() bool { return c.commonFlaw != "" || len(c.topicFlaws) > 0 }

// findFlaw returns why the cut is not exact for a topic, or "".
func (c *cut) findFlaw(topic string) string {
	flaw := cmp.Or(c.topicFlaws[topic], c.commonFlaw)
	if flaw == "" && c.wasInterrupted {
		return flawInterruptedHold
	}
	return flaw
}

// time returns the time of the cut's checkpoint.
func (c *cut) time() time.Time { return time.UnixMilli(c.ended.UnixMilli()).UTC() }
