package node

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// cordonedDirs returns the IDs of the cordoned log dirs (KIP-1066). It never returns nil, which means "unchanged".
func (n *Node) cordonedDirs() []protocol.UUID {
	cfg, ids := n.current.Load(), []protocol.UUID{}
	for _, d := range n.dirs.Statuses() {
		if config.IsCordoned(cfg, d.Path) && d.ID != (protocol.UUID{}) {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// cordonDiffers reports whether the cordoned log dirs in img differ from this broker's configuration.
func (n *Node) cordonDiffers(img *metadata.Image) bool {
	b := img.Broker(n.store.Self())
	return b != nil && !slices.Equal(b.Cordoned, n.cordonedDirs())
}

// awaitCordon blocks until the metadata has the cordoned log dirs, which takes one heartbeat. It gives up after a session
// timeout: the config is already stored, and a later heartbeat reports it.
func (n *Node) awaitCordon(ctx context.Context) {
	_, session := config.BrokerSession(n.static)
	ctx, cancel := context.WithTimeout(ctx, session)
	defer cancel()
	if err := n.images.await(ctx, func(img *metadata.Image) bool { return !n.cordonDiffers(img) }); err != nil {
		n.env.Logger.Warn("cordoned log directories not yet recorded in metadata", "error", err)
	}
}

// reportCordon reports changes to the controller of a standalone node until ctx ends. In a cluster, heartbeats carry them.
func (n *Node) reportCordon(ctx context.Context) error {
	for failed := false; n.images.await(ctx, n.cordonDiffers) == nil; {
		err := n.controllerClient.Cordon(ctx, n.cordonedDirs())
		if err != nil && !failed && ctx.Err() == nil {
			n.env.Logger.Warn("cordoned log directories not yet recorded in metadata", "error", err)
		}
		if failed = err != nil; failed {
			select {
			case <-ctx.Done():
				return nil
			case <-time.After(time.Second):
			}
		}
	}
	return nil
}
