package node

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

const (
	// leaderProbe bounds a look at the leader of the metadata log. A process that is gone is found out much
	// sooner.
	leaderProbe = time.Second
	// The pause between two looks grows from the first to the last while they tell nothing.
	firstLeaderPause = 50 * time.Millisecond
	lastLeaderPause  = time.Second
)

// suspect has the controller look at a node that may be dead. If that is the controller itself, this node
// looks.
func (p *peers) suspect(id metadata.BrokerID) {
	p.n.controller.Suspect(id)
	if id == p.n.raft.LeaderID() {
		p.lookAtLeader()
	}
}

func (p *peers) lookAtLeader() {
	select {
	case p.looks <- struct{}{}:
	default:
	}
}

// watchLeader finds out whether the process that leads the metadata log is gone, whenever that may be. If so,
// the log elects another leader at once. One that is only silent has much more time.
func (p *peers) watchLeader(ctx context.Context) error {
	for pause := firstLeaderPause; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-p.looks:
		}
		leader := p.n.raft.Status().Leader
		if leader == (protocol.UUID{}) || leader == p.self.Directory {
			continue
		}
		err := p.probeLeader(ctx, leader)
		if errors.Is(err, rpc.ErrDead) {
			p.n.raft.Gone(leader)
			err = nil
		}
		if err == nil {
			pause = firstLeaderPause
		} else {
			p.lookAtLeader()
			pause = min(2*pause, lastLeaderPause)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

func (p *peers) probeLeader(ctx context.Context, leader protocol.UUID) error {
	ctx, cancel := context.WithTimeout(ctx, leaderProbe)
	defer cancel()
	return p.plane.Probe(ctx, p.addressOf(leader))
}
