package node

import (
	"context"
	"sync"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// deferredPublisher forwards metadata images once a target is attached. Until then it keeps only the latest.
type deferredPublisher struct {
	mu      sync.Mutex
	last    *metadata.Image
	target  metadata.Publisher // nil before attach
	changed chan struct{}      // closed when last is replaced
	// deleted holds the topics deleted before attach. A topic that is merely absent from a snapshot is not included,
	// because the snapshot may be older than the topic.
	deleted map[metadata.TopicID]bool
}

func newDeferredPublisher(image *metadata.Image) *deferredPublisher {
	return &deferredPublisher{last: image, changed: make(chan struct{}), deleted: make(map[metadata.TopicID]bool)}
}

// publish implements metadata.Publisher.
func (f *deferredPublisher) publish(prev, next *metadata.Image, delta *metadata.Delta) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last = next
	close(f.changed)
	f.changed = make(chan struct{})
	if f.target != nil {
		f.target(prev, next, delta)
		return
	}
	for _, t := range delta.DeletedTopics {
		if !delta.FromSnapshot {
			f.deleted[t.ID] = true
		}
	}
}

// attach calls deleted with the topics deleted so far and then starts forwarding images to target. The latest image
// comes first, as a delta from the empty image and with a nil predecessor.
func (f *deferredPublisher) attach(target metadata.Publisher, deleted func(map[metadata.TopicID]bool)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	deleted(f.deleted)
	f.deleted = nil
	f.target = target
	target(nil, f.last, metadata.Diff(metadata.Empty(), f.last))
}

// await blocks until an image satisfies cond or ctx ends.
func (f *deferredPublisher) await(ctx context.Context, cond func(*metadata.Image) bool) error {
	for {
		f.mu.Lock()
		image, changed := f.last, f.changed
		f.mu.Unlock()
		if cond(image) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
