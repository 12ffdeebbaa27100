package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
)

// localConfigs is the broker's side of a change to its own configs. The controller handles the rest.
type localConfigs struct{ *Broker }

// awaitCordon blocks until the controller knows the cordoned log dirs, if the request changed them, so that topics
// created after the response avoid them.
func (b localConfigs) awaitCordon(ctx context.Context, rq *Request) {
	before, now := config.CordonedLogDirs.In(b.config(rq)), config.CordonedLogDirs.In(b.Config(b.image()))
	if b.AwaitCordon != nil && !slices.Equal(before, now) {
		b.AwaitCordon(ctx)
	}
}
