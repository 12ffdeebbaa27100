package replica

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestStalledLeaderRedirectsClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resumed := make(chan struct{})
		defer close(resumed)
		f := newFixture(t, fixtureOptions{fs: vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			if op.Kind == vfs.OpReadAt && strings.HasSuffix(op.Path, ".log") {
				<-resumed
			}
			return nil
		})})
		f.createOn("t", 1, []int32{self, 2}, self)
		f.replicas.store.Publish(f.image, &metadata.Delta{}, 1)
		p := f.partition("t", 0)
		f.mustAppend(p, 1, 10)
		watcher := NewWatcher()
		p.Watch(watcher.NewWatch(nil))
		check := func(when string, want error) {
			t.Helper()
			if len(watcher.Drain(nil)) == 0 {
				t.Errorf("%s: waiting consumers were not woken", when)
			}
			if err := p.CheckLeadership(-1).Await(t.Context()); !errors.Is(err, want) {
				t.Errorf("%s: leadership check with a lease returned %v, want %v", when, err, want)
			}
			_, appendErr := f.append(p, 1, 10, true)
			if readErr := readAt(p, 0, -1); !errors.Is(readErr, want) || !errors.Is(appendErr, want) {
				t.Errorf("%s: read returned %v and append %v, want %v", when, readErr, appendErr, want)
			}
		}

		go p.Log().ReadBytes(nil, 0, 1000, 1, true)
		time.Sleep(10 * time.Second)
		f.replicas.WakeStalled()
		check("stalled", protocol.ErrKafkaStorageError)

		f.replicas.queue.close() // the role no longer follows the metadata, as with blocked workers
		f.lead(p, 2)
		f.replicas.store.Publish(f.image, &metadata.Delta{}, 2)
		check("replaced", protocol.ErrNotLeaderOrFollower)
	})
}
