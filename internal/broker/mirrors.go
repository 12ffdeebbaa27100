package broker

import (
	"context"
)

// blocksMirror reports whether a mirror is known to select a topic of its source, and has not been able to begin that copy.
func (b *Broker) blocksMirror(ctx context.Context, topic string) bool {
	mirrors, _ := b.Controller.DescribeMirrors(ctx, "") // Without them, nothing is known.
	for _, m := range mirrors {
		for _, t := range m.Topics {
			if t.Name == topic && t.PartitionCount == 0 {
				return true
			}
		}
	}
	return false
}

// CreateOffsetsTopic creates the group coordinator's topic, unless it exists, and waits until it is in the local image. It
// fails with COORDINATOR_NOT_AVAILABLE, and can be retried.
func (b *Broker) CreateOffsetsTopic(ctx context.Context) error {
	rq := &Request{Image: b.image()}
	_, err := b.createInternal(ctx, rq, offsetsTopic(b.config(rq)))
	return err
}
