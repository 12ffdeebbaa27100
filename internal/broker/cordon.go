package broker

import (
	"context"
	"slices"
	"strconv"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ownConfigs is the broker's part in a change of its own configs; the controller decides the rest.
type ownConfigs struct{ *Broker }

// isOwnResource reports whether a config resource is this broker.
func (b ownConfigs) isOwnResource(resourceType int8, name string) bool {
	return resourceType == metadata.BrokerResource && name == strconv.Itoa(int(b.Store.Self()))
}

// checkCordon refuses a value of cordoned.log.dirs with a path that isn't in this broker's log.dirs.
// The controller can't check it, because it knows log dirs only by their ids.
func (b ownConfigs) checkCordon(rq *Request, key string, value *string) error {
	if key != config.CordonedLogDirs.Name || value == nil {
		return nil
	}
	if err := config.CheckCordoned(b.config(rq).WithDynamic(map[string]string{key: *value}, nil)); err != nil {
		return protocol.Refuse(protocol.ErrInvalidRequest, err.Error())
	}
	return nil
}

// awaitCordon blocks until the controller knows the cordoned log dirs, if the request has changed them.
// A topic created after the answer then stays out of them.
func (b ownConfigs) awaitCordon(ctx context.Context, rq *Request) {
	before, now := config.CordonedLogDirs.In(b.config(rq)), config.CordonedLogDirs.In(b.Config(b.image()))
	if b.AwaitCordon != nil && !slices.Equal(before, now) {
		b.AwaitCordon(ctx)
	}
}
