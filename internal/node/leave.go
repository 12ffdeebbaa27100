package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

const (
	// leaveTimeout bounds the transfer of a stopping broker's partitions.
	leaveTimeout = 5 * time.Second
	// quorumHandoverTimeout bounds the transfer of its Raft leadership and vote, about ten sequential fsyncs.
	quorumHandoverTimeout = time.Minute
	// leaderPollInterval is how often a stopping node checks for a new leader of the metadata log.
	leaderPollInterval = 5 * time.Millisecond
	// demotionPollInterval is how often one of two voters checks whether its successor has demoted it.
	demotionPollInterval = 50 * time.Millisecond
	// leaderlessTimeout is how long a stopping node waits while the metadata log has no leader. An election takes
	// less time, and without a majority there will be none.
	leaderlessTimeout = 1500 * time.Millisecond
)

var errNoMetadataLeader = errors.New("metadata log has no leader")

// leave is the first step of a shutdown and runs while the node still serves. It transfers the leadership of
// replicated partitions and then the node's role in the metadata quorum, so that the cluster need not wait for
// failure detection.
func (n *Node) leave() error {
	if n.env.SkipControlledShutdown {
		return nil
	}
	if n.peers != nil {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		if err := n.peers.session.Load().ControlledShutdown(n.cancelWhenLeaderless(ctx)); err != nil {
			n.env.Logger.Warn("controlled shutdown not acknowledged by controller; stopping anyway", "error", err)
		}
	}
	if err := n.leaveQuorum(); err != nil {
		n.env.Logger.Warn("metadata quorum leadership transfer failed", "error", err)
	}
	return nil
}

// leaveQuorum transfers the leadership of the metadata log, and this node's vote if the others would have no
// majority without it. It returns when the next controller is known, so that the broker's last heartbeat
// reaches it.
func (n *Node) leaveQuorum() error {
	if n.raft.LeaderID() == metadata.NoLeader {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), quorumHandoverTimeout)
	defer cancel()
	if n.peers == nil {
		return n.raft.TransferLeadership(ctx)
	}
	if err := n.peers.member.AddSuccessor(ctx); err != nil {
		return fmt.Errorf("promoting another voter: %w", err)
	}
	// With two voters the other node has no majority after this one has left, so the transfer is repeated whenever
	// this node still leads: Raft abandons a transfer to a slow target, and a slow successor may lose the leadership.
	transferErr := n.raft.TransferLeadership(ctx)
	for n.peers.member.OneOfTwoVoters() {
		select {
		case <-time.After(demotionPollInterval):
		case <-ctx.Done():
			return errors.Join(transferErr, fmt.Errorf("waiting to lose the vote: %w", context.Cause(ctx)))
		}
		transferErr = n.raft.TransferLeadership(ctx)
	}
	for led := n.cancelWhenLeaderless(ctx); n.raft.LeaderID() == metadata.NoLeader; {
		select {
		case <-time.After(leaderPollInterval):
		case <-led.Done():
			return errors.Join(transferErr, context.Cause(led))
		}
	}
	return transferErr
}

// cancelWhenLeaderless returns a child of ctx that is canceled when the metadata log has had no leader for
// leaderlessTimeout.
func (n *Node) cancelWhenLeaderless(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		tick := time.NewTicker(leaderlessTimeout / 10)
		defer tick.Stop()
		for left := leaderlessTimeout; left > 0; {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			left -= leaderlessTimeout / 10
			if n.raft.LeaderID() != metadata.NoLeader {
				left = leaderlessTimeout
			}
		}
		cancel(errNoMetadataLeader)
	}()
	return ctx
}
