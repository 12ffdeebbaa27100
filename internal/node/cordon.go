package node

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// cordon is what the controller is to know of this broker's log dirs that get no new replicas (KIP-1066).
type cordon struct{ n *Node }

// dirs are those log dirs; not nil, which would mean that nothing changed.
func (c cordon) dirs() []protocol.UUID {
	cfg, ids := c.n.current.Load(), []protocol.UUID{}
	for _, d := range c.n.dirs.Rooms() {
		if config.IsCordoned(cfg, d.Path) && d.ID != (protocol.UUID{}) {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// differs reports whether an image has other cordoned log dirs than this broker's configuration.
func (c cordon) differs(img *metadata.Image) bool {
	b := img.Broker(c.n.store.Self())
	return b != nil && !slices.Equal(b.Cordoned, c.dirs())
}

// await blocks until the metadata has the cordoned log dirs, which takes one heartbeat.
// It gives up after a session, because the config is stored and a later heartbeat brings it.
func (c cordon) await(ctx context.Context) {
	_, session := config.BrokerSession(c.n.static)
	ctx, cancel := context.WithTimeout(ctx, session)
	defer cancel()
	if err := c.n.images.await(ctx, func(img *metadata.Image) bool { return !c.differs(img) }); err != nil {
		c.n.env.Logger.Warn("the cordoned log dirs aren't in the metadata yet", "error", err)
	}
}

// keep tells the controller of a node that is alone, until ctx ends. In a cluster heartbeats say it.
func (c cordon) keep(ctx context.Context) error {
	n := c.n
	for failed := false; n.images.await(ctx, c.differs) == nil; {
		err := n.decisions.Cordon(ctx, c.dirs())
		if err != nil && !failed && ctx.Err() == nil {
			n.env.Logger.Warn("the cordoned log dirs aren't in the metadata yet", "error", err)
		}
		if failed = err != nil; failed {
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
	}
	return nil
}
