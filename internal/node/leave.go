package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
)

const (
	// leaveTimeout bounds the transfer of a stopping broker's partitions.
	leaveTimeout = 5 * time.Second
	// quorumHandoverTimeout bounds the transfer of its Raft leadership and vote, about ten sequential fsyncs.
	quorumHandoverTimeout = 15 * time.Second
	// leaderPoll is how often a stopping node checks for a new leader of the metadata log.
	leaderPoll = 5 * time.Millisecond
	// aloneFor is how long a node that stops waits while nobody leads the metadata log: an election
	// takes less, and where no majority is left none comes.
	aloneFor = 1500 * time.Millisecond
)

var errNobodyLeads = errors.New("nobody leads the metadata log")

// leave hands over what others have to take on, while this node still serves: it is the first step
// of a stop. Those are partitions that other brokers have too, and then its role in the metadata quorum.
// A cluster would else have to notice that its leader is gone.
func (n *Node) leave() error {
	if n.peers != nil {
		ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
		defer cancel()
		if err := n.peers.session.Load().Leave(n.whileLed(ctx)); err != nil {
			n.env.Logger.Warn("the broker stops without the controller's word", "error", err)
		}
	}
	if err := n.leaveQuorum(); err != nil {
		n.env.Logger.Warn("metadata quorum handover failed", "error", err)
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
	transferErr := n.raft.TransferLeadership(ctx) // after a timeout the transfer may still complete
	if err := n.peers.member.AwaitDemotion(ctx); err != nil {
		return errors.Join(transferErr, fmt.Errorf("waiting to lose the vote: %w", err))
	}
	for led := n.whileLed(ctx); n.raft.LeaderID() == metadata.NoLeader; {
		select {
		case <-time.After(leaderPoll):
		case <-led.Done():
			return errors.Join(transferErr, context.Cause(led))
		}
	}
	return transferErr
}

// whileLed returns a context that ends with ctx, or when nobody has led the metadata log for a while.
func (n *Node) whileLed(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		tick := time.NewTicker(aloneFor / 10)
		defer tick.Stop()
		for left := aloneFor; left > 0; {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			left -= aloneFor / 10
			if n.raft.LeaderID() != metadata.NoLeader {
				left = aloneFor
			}
		}
		cancel(errNobodyLeads)
	}()
	return ctx
}
