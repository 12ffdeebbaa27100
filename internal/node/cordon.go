package node

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// cordon reports this broker's cordoned log dirs, which get no new replicas, to the controller (KIP-1066).
type cordon struct{ n *Node }

// dirs returns the IDs of the cordoned log dirs. It never returns nil, which means "unchanged".
func (c cordon) dirs() []protocol.UUID {
	cfg, ids := c.n.current.Load(), []protocol.UUID{}
	for _, d := range c.n.dirs.Statuses() {
		if config.IsCordoned(cfg, d.Path) && d.ID != (protocol.UUID{}) {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// differs reports whether the cordoned log dirs in img differ from this broker's configuration.
func (c cordon) differs(img *metadata.Image) bool {
	b := img.Broker(c.n.store.Self())
	return b != nil && !slices.Equal(b.Cordoned, c.dirs())
}

// await blocks until the metadata has the cordoned log dirs, which takes one heartbeat. It gives up after a session
// timeout: the config is already stored, and a later heartbeat reports it.
func (c cordon) await(ctx context.Context) {
	_, session := config.BrokerSession(c.n.static)
	ctx, cancel := context.WithTimeout(ctx, session)
	defer cancel()
	if err := c.n.images.await(ctx, func(img *metadata.Image) bool { return !c.differs(img) }); err != nil {
		c.n.env.Logger.Warn("cordoned log dirs not yet recorded in metadata", "error", err)
	}
}

// run reports changes to the controller of a standalone node until ctx ends. In a cluster, heartbeats carry them.
func (c cordon) run(ctx context.Context) error {
	n := c.n
	for failed := false; n.images.await(ctx, c.differs) == nil; {
		err := n.controllerClient.Cordon(ctx, c.dirs())
		if err != nil && !failed && ctx.Err() == nil {
			n.env.Logger.Warn("cordoned log dirs not yet recorded in metadata", "error", err)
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
