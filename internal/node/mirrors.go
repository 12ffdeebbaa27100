package node

import (
	"cmp"
	"context"

	"github.com/travisjeffery/jocko/internal/mirror"
)

// newMirrors creates the manager of mirrors, and registers its handlers and metrics.
func (n *Node) newMirrors() *mirror.Manager {
	m := mirror.New(mirror.Options{
		Store: n.store, Config: n.brokerConfig, Replicas: n.replicas, Nodes: n.transport,
		Controller: n.controller, ControllerClient: n.controllerClient, HasAuthorizer: n.authorizer != nil, Memory: n.env.Memory,
		CreateOffsetsTopic: func(ctx context.Context) error { return n.broker.CreateOffsetsTopic(ctx) },
		Dial:               n.env.DialSource, NewID: n.newID, Now: n.env.Now, Clock: n.clock,
		Logger: n.env.Logger, Changes: cmp.Or(n.audit.changes, n.env.Logger),
	})
	m.Register(n.transport)
	n.metrics.Collect(m.Collect)
	return m
}
