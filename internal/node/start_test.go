package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// The test cuts the power after each operation of a first start. No log dir may have a cluster ID that the metadata
// log lacks, because the log could later commit a different one.
func TestClusterIDIsCommittedBeforeLogDirs(t *testing.T) {
	fs := vfs.NewMem()
	n := run(t, Env{FS: fs}, config.Map{"log.dirs": "/a,/b"})
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	found := 0
	for op := range fs.Ops() + 1 {
		disk := fs.CrashAt(op, vfs.Written, 0)
		for _, dir := range []string{"/a", "/b"} {
			c, err := commitlog.InspectDir(disk, dir)
			if err != nil || c.ClusterID == "" {
				continue
			}
			found++
			log, err := raft.Inspect(disk, "/a/__raft")
			if err != nil || log.Image.ClusterID() != c.ClusterID {
				t.Fatalf("after %d operations: %s has cluster ID %s, but the metadata log has %q, error %v",
					op, dir, c.ClusterID, log.Image.ClusterID(), err)
			}
		}
	}
	if found == 0 {
		t.Error("no log directory was assigned a cluster ID")
	}
}

// The target sees each image once and in order, even if images are published while it attaches.
func TestDeferredPublisher(t *testing.T) {
	store := metadata.NewStore()
	deferred := newDeferredPublisher(store.Image())
	store.Subscribe(deferred.publish)
	var mu sync.Mutex
	var seen []string
	follow := func(prev, next *metadata.Image, _ *metadata.Delta) {
		mu.Lock()
		defer mu.Unlock()
		if prev == nil {
			seen = append(seen, "first "+next.ClusterID())
			return
		}
		seen = append(seen, prev.ClusterID()+" to "+next.ClusterID())
	}
	const images = 1000
	reached := make(chan struct{})
	var publisher sync.WaitGroup
	publisher.Go(func() {
		for i := range images {
			next, delta, err := store.Image().Apply([]metadata.Record{
				&protocol.ClusterRecord{ClusterId: fmt.Sprint(i)},
			})
			if err != nil {
				t.Error(err)
				return
			}
			store.Publish(next, delta, uint64(i+1))
			if i == images/2 {
				close(reached)
			}
		}
	})
	<-reached
	deferred.attach(follow, func(map[metadata.TopicID]bool) {})
	publisher.Wait()
	first, ok := strings.CutPrefix(seen[0], "first ")
	if !ok {
		t.Fatalf("unexpected first entry %q", seen[0])
	}
	var from int
	fmt.Sscan(first, &from)
	want := []string{seen[0]}
	for i := from + 1; i < images; i++ {
		want = append(want, fmt.Sprintf("%d to %d", i-1, i))
	}
	if !slices.Equal(seen, want) {
		t.Errorf("began at %d; %d images, want %d", from, len(seen), len(want))
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	has := func(want string) func(*metadata.Image) bool {
		return func(i *metadata.Image) bool { return i.ClusterID() == want }
	}
	if err := deferred.await(t.Context(), has(fmt.Sprint(images-1))); err != nil {
		t.Error(err)
	}
	if err := deferred.await(ctx, has("never")); !errors.Is(err, context.Canceled) {
		t.Errorf("await of a condition that is never met: got %v, want context.Canceled", err)
	}
}

// A registration reports the previous broker epoch after a clean shutdown, and otherwise -1.
func TestRegistrationReportsPreviousEpoch(t *testing.T) {
	fs := vfs.NewMem()
	previous := func(fs vfs.FS) (reported int64, n *runningNode) {
		n = run(t, Env{FS: fs}, nil)
		return n.previousEpoch, n
	}
	reported, n := previous(fs)
	if reported != -1 {
		t.Errorf("previous epoch on first start: got %d, want -1", reported)
	}
	first := n.store.Image().Broker(1).Epoch
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	reported, n = previous(fs)
	if reported != first {
		t.Errorf("clean shutdown in epoch %d: got previous epoch %d", first, reported)
	}
	second := n.store.Image().Broker(1).Epoch
	crashed := fs.Crash(vfs.Written, 0)
	if reported, _ = previous(crashed); reported != -1 {
		t.Errorf("crash in epoch %d: got previous epoch %d, want -1", second, reported)
	}
}

// A start that fails before registering shuts down cleanly and passes the previous epoch on.
func TestFailedStartKeepsPreviousEpoch(t *testing.T) {
	fs := vfs.NewMem()
	n := run(t, Env{FS: fs}, nil)
	epoch := n.store.Image().Broker(1).Epoch
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	broken := vfs.NewFault(fs, func(op vfs.Op) error {
		if op.Kind == vfs.OpLock && strings.Contains(op.Path, "__raft") {
			return errors.New("made by the test")
		}
		return nil
	})
	_ = launch(t, Env{FS: broken}, nil).awaitStartFailure(t)
	again := run(t, Env{FS: fs}, nil)
	if again.previousEpoch != epoch {
		t.Errorf("clean shutdown in epoch %d, then a failed start: got previous epoch %d", epoch, again.previousEpoch)
	}
}
