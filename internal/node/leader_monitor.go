package node

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// leaderProbeTimeout bounds a probe of the metadata log's leader. A dead process is detected much sooner.
	leaderProbeTimeout = time.Second
	// The backoff between probes doubles within these bounds while probes are inconclusive.
	minProbeBackoff = 50 * time.Millisecond
	maxProbeBackoff = time.Second
)

// suspect reports a possibly dead node to the controller. If that node is the controller, this node probes it.
func (p *peers) suspect(id metadata.BrokerID) {
	p.n.controller.Suspect(id)
	if id == p.n.raft.LeaderID() {
		p.requestLeaderProbe()
	}
}

func (p *peers) requestLeaderProbe() {
	p.probeRequests.Notify()
}

// watchLeader probes the metadata log's leader on request, and triggers an immediate election if its process is
// dead. A leader that is merely unresponsive gets much more time.
func (p *peers) watchLeader(ctx context.Context) error {
	for backoff := minProbeBackoff; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-p.probeRequests:
		}
		leader := p.n.raft.Status().Leader
		if leader == (protocol.UUID{}) || leader == p.self.Directory {
			continue
		}
		err := p.probeLeader(ctx, leader)
		if errors.Is(err, rpc.ErrDead) {
			p.n.raft.ReportDead(leader)
			err = nil
		}
		if err == nil {
			backoff = minProbeBackoff
		} else {
			p.requestLeaderProbe()
			backoff = timing.Backoff{Min: minProbeBackoff, Max: maxProbeBackoff}.Next(backoff)
		}
		select {
		case <-ctx.Done():
		case <-time.After(backoff):
		}
	}
}

func (p *peers) probeLeader(ctx context.Context, leader protocol.UUID) error {
	ctx, cancel := context.WithTimeout(ctx, leaderProbeTimeout)
	defer cancel()
	return p.transport.Probe(ctx, p.addressOf(leader))
}
