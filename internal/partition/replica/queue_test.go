package replica

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// faultyDisks is a file system whose operations can be made to hang or fail.
type faultyDisks struct {
	mu       sync.Mutex
	hang     func(vfs.Op) bool // nil: nothing does
	fail     func(vfs.Op) error
	hung     chan vfs.Op   // receives each operation that hangs
	released chan struct{} // closed to unblock hanging operations
	// release clears all faults.
	release func()
}

func newFaultyDisks() *faultyDisks {
	d := &faultyDisks{hung: make(chan vfs.Op, 64), released: make(chan struct{})}
	d.release = sync.OnceFunc(func() {
		d.set(nil, nil)
		close(d.released)
	})
	return d
}

func (d *faultyDisks) fs() vfs.FS { return vfs.NewFault(vfs.NewVolatile(), d.check) }

func (d *faultyDisks) check(op vfs.Op) error {
	d.mu.Lock()
	hangs := d.hang != nil && d.hang(op)
	var err error
	if d.fail != nil {
		err = d.fail(op)
	}
	d.mu.Unlock()
	if hangs {
		d.hung <- op
		<-d.released
	}
	return err
}

func (d *faultyDisks) set(hang func(vfs.Op) bool, fail func(vfs.Op) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hang, d.fail = hang, fail
}

// inDir reports whether an operation is in a directory.
func inDir(op vfs.Op, dir string) bool { return strings.HasPrefix(op.Path, dir+"/") }

// within fails the test if f does not return in time.
func within(t *testing.T, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	select {
	case <-done:
	case <-time.After(10 * time.Second):
		t.Fatalf("%s hangs", what)
	}
}

// awaitEpoch blocks until the partition has applied a leader epoch.
func awaitEpoch(p *Partition, epoch record.LeaderEpoch) {
	w := NewWatcher()
	wt := w.NewWatch(nil)
	p.Watch(wt)
	defer p.Unwatch(wt)
	for {
		if _, e := p.Leader(); e >= epoch {
			return
		}
		<-w.C
		w.Drain(nil)
	}
}

// TestStalledDiskBlocksOnlyItsPartitions stalls writes on one of two disks. Metadata is still applied, and
// partitions on the other disk still change role and are created and deleted.
func TestStalledDiskBlocksOnlyItsPartitions(t *testing.T) {
	d := newFaultyDisks()
	f := newFixture(t, fixtureOptions{fs: d.fs(), paths: []string{"/a", "/b"}})
	t.Cleanup(d.release) // runs before the fixture's cleanup
	f.create("t", 40)
	var bad, good []*Partition
	for i := range int32(40) {
		if p := f.partition("t", i); p.Log().Dir() == "/a" {
			bad = append(bad, p)
		} else {
			good = append(good, p)
		}
	}
	d.set(func(op vfs.Op) bool { return inDir(op, "/a") && op.Kind == vfs.OpWriteAt }, nil)
	for _, p := range bad {
		go f.append(p, 1, 10, false)
	}
	for range bad {
		<-d.hung
	}
	within(t, "applying the metadata", func() {
		for _, p := range bad {
			f.leadOnly(p, 2)
		}
		for _, p := range good {
			f.leadOnly(p, 2)
			f.leadOnly(p, self)
		}
		f.applyOnly(&protocol.RemoveTopicRecord{TopicId: f.createOnly("gone", 2)})
	})
	within(t, "calling Offline on a stalled partition", func() {
		for _, p := range bad {
			if p.Offline() {
				t.Error("partition on a slow disk went offline")
			}
		}
	})
	within(t, "a partition on the other disk", func() {
		for _, p := range good {
			awaitEpoch(p, 2)
			f.mustAppend(p, 1, 10)
		}
	})
	id := f.createOnly("new", 4)
	within(t, "a wait with a timeout", func() {
		f.replicas.Wait(t.Context(), id, time.Millisecond)
	})
	within(t, "a new log on the other disk", func() {
		opened := 0
		for i := range int32(4) {
			p := f.partition("new", i)
			if f.dirOf(p) != "/b" {
				continue
			}
			f.replicas.queue.awaitOpen(t.Context(), p, time.Hour)
			f.mustAppend(p, 1, 10)
			opened++
		}
		if opened == 0 {
			t.Error("every new log was placed on the stalled disk")
		}
	})
	d.release()
	f.awaitReconciled()
	for _, p := range bad {
		if _, epoch := p.Leader(); epoch != 1 || !errors.Is(errOf(f.append(p, 1, 10, false)),
			protocol.ErrNotLeaderOrFollower) {
			t.Errorf("%s-%d: got leader epoch %d, want epoch 1 and appends rejected with ErrNotLeaderOrFollower", p.Topic, p.Index, epoch)
		}
	}
	f.partition("new", 0)
}

// dirOf returns the log directory under which a partition is queued.
func (f *fixture) dirOf(p *Partition) string {
	f.replicas.queue.mu.Lock()
	id := p.job.dir
	f.replicas.queue.mu.Unlock()
	for _, r := range f.dirs.Statuses() {
		if r.ID == id {
			return r.Path
		}
	}
	return ""
}

func (f *fixture) leadOnly(p *Partition, leader int32) {
	f.Helper()
	c := f.change(p)
	c.Leader = leader
	f.applyOnly(c)
}

// createOnly makes a topic and doesn't wait for its partitions.
func (f *fixture) createOnly(name string, partitions int) metadata.TopicID {
	f.Helper()
	id, records := f.topicRecords(name, partitions, []int32{self}, self)
	f.applyOnly(records...)
	return id
}

// TestNewestTargetWins moves leadership many times while the partition's disk hangs. The role then changes once, to
// the final target.
func TestNewestTargetWins(t *testing.T) {
	d := newFaultyDisks()
	f := newFixture(t, fixtureOptions{fs: d.fs()})
	f.create("t", 1)
	p := f.partition("t", 0)
	d.set(func(op vfs.Op) bool {
		return op.Kind == vfs.OpWriteAt && strings.HasSuffix(op.Path, ".log")
	}, nil)
	go f.append(p, 1, 10, false)
	<-d.hung
	for range 10 {
		f.leadOnly(p, 2)
		f.leadOnly(p, self)
	}
	d.release()
	f.awaitReconciled()
	if _, epoch := p.Leader(); epoch != 20 || len(p.endedEpochs) > 2 {
		t.Errorf("got leader epoch %d with %d ended epochs, want 20 with at most 2", epoch, len(p.endedEpochs))
	}
	f.mustAppend(p, 1, 10)
}

// TestTopicRecreatedWhileDeletionIsBlocked recreates a topic while the old log is blocked in fsync. The new topic is
// visible immediately, waits for the deletion and starts empty.
func TestTopicRecreatedWhileDeletionIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, p, g := newDurableFixture(t)
		f.mustAppend(p, 3, 10)
		synctest.Wait()
		session := NewWatcher()
		p.Watch(session.NewWatch(nil))
		for i := range 3 { // also one that was never opened
			f.applyOnly(&protocol.RemoveTopicRecord{TopicId: f.image.Topic("t").ID})
			if i == 0 && (!p.Removed() || len(session.Drain(nil)) != 1) {
				t.Error("fetch session does not see the deletion when Apply returns")
			}
			if _, err := f.replicas.ByName("t", 0); !errors.Is(err,
				protocol.ErrUnknownTopicOrPartition) {
				t.Errorf("deleted topic: got %v, want ErrUnknownTopicOrPartition", err)
			}
			f.createOnly("t", 1)
		}
		began := time.Now()
		f.replicas.Wait(t.Context(), f.image.Topic("t").ID, time.Second)
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("waited %v for a partition that cannot be opened yet, want 1s", waited)
		}
		again := f.partition("t", 0)
		_, err := f.append(again, 1, 10, false)
		if !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
			t.Errorf("before the log is open: got %v, want ErrNotLeaderOrFollower", err)
		}
		g.open()
		f.replicas.Wait(t.Context(), again.TopicID, time.Minute)
		if a := f.mustAppend(again, 1, 10); a.First != 0 || !p.Removed() || again.Removed() {
			t.Errorf("first append to the recreated topic: got %+v, want offset 0 with only the old partition gone", a)
		}
		f.awaitReconciled()
		if logs := f.dirs.Logs(); len(logs) != 1 || logs[0] != again.Log() {
			t.Errorf("%d logs", len(logs))
		}
		f.shutdown()
	})
}

// TestWaitCoversUnappliedImage calls Wait while the store's image has a topic that Apply has not added yet.
func TestWaitCoversUnappliedImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, fixtureOptions{})
		id, records := f.topicRecords("t", 1, []int32{self}, self)
		next, delta, err := f.image.Apply(records)
		if err != nil {
			t.Fatal(err)
		}
		store := f.replicas.store
		store.Subscribe(func(*metadata.Image, *metadata.Image, *metadata.Delta) {
			time.Sleep(time.Millisecond)
			f.replicas.Apply(f.image, next, delta)
		})
		go store.Publish(next, delta, store.Applied()+1)
		synctest.Wait()
		f.replicas.Wait(t.Context(), id, time.Second)
		f.mustAppend(f.partition("t", 0), 1, 10)
		f.shutdown()
	})
}

// TestWaitHonorsContext checks that Wait returns when its context is done.
func TestWaitHonorsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _, g := newDurableFixture(t)
		f.mustAppend(f.partition("t", 0), 3, 10)
		synctest.Wait()
		f.applyOnly(&protocol.RemoveTopicRecord{TopicId: f.image.Topic("t").ID})
		id := f.createOnly("t", 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		f.replicas.Wait(ctx, id, time.Hour)
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("waited %v", waited)
		}
		if err := f.replicas.AwaitReconciled(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("settled: %v", err)
		}
		f.replicas.Wait(t.Context(), protocol.UUID{99}, time.Hour) // no such topic
		g.open()
		f.awaitReconciled()
		f.shutdown()
	})
}

// TestReassignmentDeletesLog checks that a reassigned replica's log is deleted, and that the replica starts empty if
// it returns.
func TestReassignmentDeletesLog(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 2, []int32{self, 2}, self)
	p := f.partition("t", 0)
	waiting := f.mustAppend(p, 1, 10)
	c := f.change(p)
	c.Replicas, c.Isr, c.Leader = []int32{2}, []int32{2}, 2
	f.apply(c)
	if !p.Removed() {
		t.Error("replica is still active after being reassigned away")
	}
	err := p.AwaitCommitted(t.Context(), waiting, time.Now().Add(time.Minute))
	if !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
		t.Errorf("pending append: got %v, want ErrNotLeaderOrFollower", err)
	}
	if _, err := f.replicas.ByName("t", 0); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
		t.Errorf("by name: %v", err)
	}
	if f.dirs.Get(commitlog.TP{Topic: "t"}) != nil || len(f.dirs.Logs()) != 1 {
		t.Errorf("%d logs", len(f.dirs.Logs()))
	}
	c.Replicas, c.Isr = []int32{2, self}, []int32{2}
	f.apply(c)
	if again := f.partition("t", 0); again == p || again.Log().End() != 0 {
		t.Error("old replica or its log was reused")
	}
}

// TestCloseKeepsLogs checks that Close ends all roles and waits, ignores later metadata, and leaves the logs for the
// next start.
func TestCloseKeepsLogs(t *testing.T) {
	fs := vfs.NewVolatile()
	f := newFixture(t, fixtureOptions{fs: fs})
	f.createOn("t", 2, []int32{self, 2}, self)
	p := f.partition("t", 0)
	waiting := f.mustAppend(p, 3, 10)
	mustDo(t, f.replicas.Close())
	err := p.AwaitCommitted(t.Context(), waiting, time.Now().Add(time.Minute))
	if !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
		t.Errorf("pending append: got %v, want ErrNotLeaderOrFollower", err)
	}
	if _, err := f.append(p, 1, 10, false); !errors.Is(err, protocol.ErrNotLeaderOrFollower) {
		t.Errorf("append after shutdown: got %v, want ErrNotLeaderOrFollower", err)
	}
	f.lead(p, self)
	f.create("u", 1)
	if _, err := f.append(p, 1, 10, false); err == nil {
		t.Error("replica became leader again after shutdown")
	}
	f.shutdown()
	g := newFixture(t, fixtureOptions{fs: fs})
	g.image = f.image
	g.replicas.Apply(nil, g.image, metadata.Diff(metadata.Empty(), g.image))
	mustDo(t, g.replicas.FinishStartup(t.Context()))
	if end := g.partition("t", 0).Log().End(); end != 3 {
		t.Errorf("log end offset: got %d, want 3", end)
	}
}

// TestOrphanedDirectories checks that a directory of an unknown topic is deleted only if the deletion is on record,
// because the metadata may predate the topic.
func TestOrphanedDirectories(t *testing.T) {
	fs := vfs.NewVolatile()
	f := newFixture(t, fixtureOptions{fs: fs})
	deleted := map[metadata.TopicID]bool{f.create("deleted", 1): true, f.create("remade", 1): true}
	f.create("lacking", 1)
	f.create("replaced", 1)
	f.shutdown()

	g := newFixture(t, fixtureOptions{fs: fs})
	g.topics = f.topics // other ids
	g.replicas.SetDeletedTopics(deleted)
	g.replicas.Apply(nil, g.image, metadata.Diff(metadata.Empty(), g.image))
	g.create("remade", 1)
	g.create("replaced", 1)
	mustDo(t, g.replicas.FinishStartup(t.Context()))
	entries, err := fs.ReadDir("/logs")
	mustDo(t, err)
	var dirNames []string
	for _, e := range entries {
		if topic, rest, ok := strings.Cut(e.Name, "-0"); ok {
			dirNames = append(dirNames, topic+rest[max(strings.LastIndex(rest, "-"), 0):])
		}
	}
	slices.Sort(dirNames)
	want := []string{"deleted-delete", "lacking", "remade", "remade-delete", "replaced", "replaced-stray"}
	if !slices.Equal(dirNames, want) {
		t.Errorf("directories %v, want %v", dirNames, want)
	}
}

// TestNewLogAvoidsFullDisk checks that a new log goes to a disk with free space or, if there is none, is created on
// a later request.
func TestNewLogAvoidsFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFaultyDisks()
		f := newFixture(t, fixtureOptions{fs: d.fs(), paths: []string{"/a", "/b"}})
		d.set(nil, func(op vfs.Op) error {
			if op.Kind == vfs.OpMkdirAll && inDir(op, "/a") {
				return syscall.ENOSPC
			}
			return nil
		})
		f.create("t", 3)
		for i := range int32(3) {
			if p := f.partition("t", i); p.Log() == nil || p.Log().Dir() != "/b" {
				t.Fatalf("partition %d is not on the disk with free space", i)
			}
		}
		d.set(nil, func(op vfs.Op) error {
			if op.Kind == vfs.OpMkdirAll {
				return syscall.ENOSPC
			}
			return nil
		})
		f.create("u", 1)
		p := f.partition("u", 0)
		for range 3 {
			_, err := f.append(p, 1, 10, false)
			f.awaitReconciled()
			if !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Fatalf("append without a log: got %v, want ErrKafkaStorageError", err)
			}
		}
		f.lead(p, self)
		d.set(nil, nil)
		if _, err := f.append(p, 1, 10, false); !errors.Is(err, protocol.ErrKafkaStorageError) {
			t.Errorf("first append after the disk recovered: got %v, want ErrKafkaStorageError", err)
		}
		f.awaitReconciled()
		time.Sleep(2 * time.Second) // the directory rechecks its free space
		f.mustAppend(p, 1, 10)
		if start, ok := p.Log().EpochStart(1); start != 0 || !ok {
			t.Errorf("leads since %d (%t)", start, ok)
		}
		f.shutdown()
	})
}

// TestLogCreationDoesNotHoldPartitionLock checks that a retried log creation on a stalled disk does not block
// requests to the partition.
func TestLogCreationDoesNotHoldPartitionLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFaultyDisks()
		f := newFixture(t, fixtureOptions{fs: d.fs()})
		d.set(nil, func(op vfs.Op) error {
			if op.Kind == vfs.OpMkdirAll {
				return syscall.ENOSPC
			}
			return nil
		})
		f.create("t", 1)
		p := f.partition("t", 0)
		d.set(func(op vfs.Op) bool { return op.Kind == vfs.OpMkdirAll }, nil)
		if _, err := f.append(p, 1, 10, false); !errors.Is(err, protocol.ErrKafkaStorageError) {
			t.Errorf("append without a log: got %v, want ErrKafkaStorageError", err)
		}
		<-d.hung
		within(t, "a partition whose log is made", func() {
			p.Leader()
			if _, err := f.append(p, 1, 10, false); !errors.Is(err, protocol.ErrKafkaStorageError) {
				t.Errorf("append without a log: got %v, want ErrKafkaStorageError", err)
			}
		})
		d.release()
		f.awaitReconciled()
		time.Sleep(2 * time.Second) // the directory rechecks its free space
		f.mustAppend(p, 1, 10)
		f.shutdown()
	})
}

// TestMissingDirKeepsPartitionsOffline checks that a log that may be in a missing directory is never recreated,
// whatever happens after startup.
func TestMissingDirKeepsPartitionsOffline(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the config change must replace a target that is still queued
	t.Run("removed from log.dirs", func(t *testing.T) { restartWithoutDir(t, false) })
	t.Run("failed before the assignment", func(t *testing.T) { restartWithoutDir(t, true) })
}

// restartWithoutDir restarts a broker without the second of its log directories. If that has failed, the metadata does
// not say which logs it holds.
func restartWithoutDir(t *testing.T, failed bool) {
	fs := vfs.NewVolatile()
	f := newFixture(t, fixtureOptions{fs: fs, paths: []string{"/a", "/b"}})
	var ids []protocol.UUID
	for _, r := range f.dirs.Statuses() {
		ids = append(ids, r.ID)
	}
	f.apply(&protocol.RegisterBrokerRecord{BrokerId: self, LogDirs: ids})
	f.create("t", 2)
	for i := range int32(2) {
		p := f.partition("t", i)
		f.mustAppend(p, 3, 10)
		if failed {
			continue
		}
		f.apply(&protocol.PartitionChangeRecord{
			TopicId: p.TopicID, PartitionId: i, Leader: -2, LeaderRecoveryState: -1,
			Directories: []protocol.UUID{p.Log().DirID()},
		})
	}
	f.shutdown()
	restarted := fixtureOptions{fs: fs, paths: []string{"/a"}}
	if failed {
		restarted.paths = append(restarted.paths, "/b")
		restarted.fs = vfs.NewFault(fs, func(op vfs.Op) error {
			if strings.HasPrefix(op.Path, "/b") {
				return syscall.EIO
			}
			return nil
		})
	}
	g := newFixture(t, restarted)
	if failed {
		<-g.offline
	}
	g.image = f.image
	c := &protocol.ConfigRecord{
		ResourceType: metadata.TopicResource, ResourceName: "t", Name: "retention.ms",
		Value: new(string),
	}
	*c.Value = "-1"
	next, _, err := g.image.Apply([]metadata.Record{c})
	mustDo(t, err)
	g.image = next
	g.replicas.Apply(nil, g.image, metadata.Diff(metadata.Empty(), g.image)) // topics and configs
	mustDo(t, g.replicas.FinishStartup(t.Context()))
	if g.replicas.AllLogsOpen() {
		t.Error("AllLogsOpen: got true, want false")
	}
	var found [2]bool
	for i := range found {
		found[i] = g.partition("t", int32(i)).Log() != nil
	}
	for i, exists := range found {
		p := g.partition("t", int32(i))
		g.lead(p, self)
		g.config(metadata.TopicResource, "t", "retention.ms", fmt.Sprint(i))
		_, err := g.append(p, 1, 10, false)
		g.awaitReconciled()
		if exists && err != nil || !exists && (!errors.Is(err, protocol.ErrKafkaStorageError) ||
			p.Log() != nil) {
			t.Errorf("partition %d (log exists: %t): unexpected state, error %v", i, exists, err)
		}
	}
}

// Workers create a topic's first logs while its later ones are being placed, which must not skew the placement.
func TestNewLogsAlternateBetweenDirs(t *testing.T) {
	const partitions = 4000
	paths := []string{"/a", "/b"}
	f := newFixture(t, fixtureOptions{fs: vfs.NewVolatile(), paths: paths})
	f.create("t", partitions)
	for i := range int32(partitions) {
		if got, want := f.partition("t", i).Log().Dir(), paths[i%2]; got != want {
			t.Fatalf("partition %d is in %s, want %s", i, got, want)
		}
	}
}
