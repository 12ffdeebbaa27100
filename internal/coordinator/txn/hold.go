package txn

import (
	"context"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A checkpoint of the backup must have all markers of a committed transaction, or none. The controller therefore reads the ends of the
// partitions during a hold, in which no transaction is in the middle of committing (decision 0082). Aborts and records do not wait.

const (
	// MaxHold is the longest time for which one hold delays a commit.
	MaxHold = 2 * time.Second
	// markerPatience is how long after its commit a hold waits for the markers of a transaction. A marker that takes longer is probably
	// for an offline partition, and must not delay the other transactions.
	markerPatience = time.Second
	// holdLifetime is how long a state machine remembers a hold that is never released.
	holdLifetime = time.Minute
)

// A hold delays the commits of one state machine. It is soft state: a state machine that was loaded later does not confirm it.
type hold struct {
	// delay is done once commits may continue, after a release, a timeout or the unloading of the state machine.
	delay    context.Context
	endDelay context.CancelFunc
	// wasInterrupted means that a transaction has been committed since the hold began.
	wasInterrupted bool
}

type heldShard = protocol.HoldCommitsResponseShard

// HandleHoldCommits serves the controller's HoldCommits request, and never fails. The response omits the shards that are loading, that
// cannot replicate their state, or that do not know the hold that the request releases.
func (c *Coordinator) HandleHoldCommits(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	req := request.(*protocol.HoldCommitsRequest)
	ctx, cancel := context.WithTimeout(ctx, MaxHold)
	defer cancel()
	serve := beginHold
	if req.IsRelease {
		serve = releaseHold
	}

	resp := new(protocol.HoldCommitsResponse)
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, sh := range c.Shards() {
		wg.Go(func() {
			result, ok := serve(ctx, sh, req)
			result.Partition, result.LeaderEpoch = sh.Index, int32(sh.Epoch)
			mu.Lock()
			defer mu.Unlock()
			if ok {
				resp.Shards = append(resp.Shards, result)
			}
		})
	}
	wg.Wait()
	return resp, nil
}

// A committing transaction has been decided, and is waiting for its markers.
type committing struct {
	ended <-chan struct{}
	// patience is how much longer the hold waits for the markers.
	patience   time.Duration
	partitions map[Partition]struct{}
}

// beginHold delays a shard's new commits, and waits for the markers of the commits that the shard has already decided.
func beginHold(ctx context.Context, sh *coordinator.Shard, req *protocol.HoldCommitsRequest) (result heldShard, ok bool) {
	began := time.Now()
	pending, err := coordinator.Read(ctx, sh, func() []committing {
		m := sh.StateMachine().(*StateMachine)
		m.addHold(req.HoldId, min(time.Duration(req.HoldMs)*time.Millisecond, MaxHold))
		return m.listCommitting()
	})
	for _, t := range pending {
		if !awaitClosed(ctx, t.ended, t.patience-time.Since(began)) {
			for p := range t.partitions {
				result.UnfinishedTopics = append(result.UnfinishedTopics, p.Topic)
			}
		}
	}
	return result, err == nil
}

// awaitClosed reports whether a channel is closed before the timeout, and before ctx ends.
func awaitClosed(ctx context.Context, c <-chan struct{}, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	select {
	case <-c:
	case <-ctx.Done():
	}
	select { // If both were ready, the first select has chosen at random.
	case <-c:
		return true
	default:
		return false
	}
}

// releaseHold lets a shard's commits continue, and reports whether there was a commit during the hold.
func releaseHold(ctx context.Context, sh *coordinator.Shard, req *protocol.HoldCommitsRequest) (result heldShard, ok bool) {
	h, err := coordinator.Read(ctx, sh, func() *hold { return sh.StateMachine().(*StateMachine).removeHold(req.HoldId) })
	if err != nil || h == nil {
		return result, false
	}
	return heldShard{WasInterrupted: h.wasInterrupted}, true
}

func (m *StateMachine) addHold(id int64, delay time.Duration) {
	if m.holds == nil {
		m.holds = make(map[int64]*hold)
	}
	h := new(hold)
	h.delay, h.endDelay = context.WithTimeout(m.ctx, delay)
	m.holds[id] = h
	m.sh.After(coordinator.TimerKey{Kind: "holds"}, holdLifetime, func() ([]coordinator.Record, error) {
		m.holds = nil // Each new hold restarts this timer, so all holds are at least that old.
		return nil, nil
	})
}

// removeHold ends a hold and returns it, or nil if the state machine does not know it.
func (m *StateMachine) removeHold(id int64) *hold {
	h := m.holds[id]
	if h != nil {
		h.endDelay()
		delete(m.holds, id)
	}
	return h
}

func (m *StateMachine) listCommitting() (all []committing) {
	for _, t := range m.byID {
		if t.state == PrepareCommit {
			age := max(m.now().Sub(time.UnixMilli(t.updateMs)), 0)
			all = append(all, committing{ended: t.ended(), patience: markerPatience - age, partitions: t.partitions})
		}
	}
	return all
}

// findHold returns a channel that is closed when a current hold ends, or nil if commits may continue.
func (m *StateMachine) findHold() <-chan struct{} {
	for _, h := range m.holds {
		if h.delay.Err() == nil {
			return h.delay.Done()
		}
	}
	return nil
}

// interruptHolds notes that a transaction is being committed.
func (m *StateMachine) interruptHolds() {
	for _, h := range m.holds {
		h.wasInterrupted = true
	}
}
