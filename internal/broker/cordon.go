package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
)

// ownConfigs is the broker's part in a change of its own configs; the controller decides the rest.
type ownConfigs struct{ *Broker }

// awaitCordon blocks until the controller knows the cordoned log dirs, if the request has changed them.
// A topic created after the answer then stays out of them.
func (b ownConfigs) awaitCordon(ctx context.Context, rq *Request) {
	before, now := config.CordonedLogDirs.In(b.config(rq)), config.CordonedLogDirs.In(b.Config(b.image()))
	if b.AwaitCordon != nil && !slices.Equal(before, now) {
		b.AwaitCordon(ctx)
	}
}
