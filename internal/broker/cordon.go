package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
)

// awaitCordon blocks until the controller knows the cordoned log dirs, if the request changed them, so that topics
// created after the response avoid them.
func (b *Broker) awaitCordon(ctx context.Context, rq *Request) {
	before, now := config.CordonedLogDirs.In(b.config(rq)), config.CordonedLogDirs.In(b.Config(b.image()))
	if b.AwaitCordon != nil && !slices.Equal(before, now) {
		b.AwaitCordon(ctx)
	}
}
