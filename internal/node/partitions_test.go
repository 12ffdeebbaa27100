package node

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// hangingFS blocks selected file system operations until it is released.
type hangingFS struct {
	mu       sync.Mutex
	hangs    func(vfs.Op) bool // selects the operations; nil for none
	hung     chan struct{}     // receives when an operation begins to hang
	released chan struct{}
	release  func()
}

func newHangingFS(t *testing.T) *hangingFS {
	h := &hangingFS{hung: make(chan struct{}, 1024), released: make(chan struct{})}
	h.release = sync.OnceFunc(func() { h.hang(nil); close(h.released) })
	t.Cleanup(h.release)
	return h
}

func (h *hangingFS) hang(match func(vfs.Op) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hangs = match
}

func (h *hangingFS) check(op vfs.Op) error {
	h.mu.Lock()
	hangs := h.hangs != nil && h.hangs(op)
	h.mu.Unlock()
	if hangs {
		h.hung <- struct{}{}
		<-h.released
	}
	return nil
}

// While a topic is being created on a slow disk, another client looks it up and produces without retries. Any client
// that sees the topic must be able to use it.
func TestTopicInMetadataIsWritable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHangingFS(t)
		n := run(t, Env{FS: vfs.NewFault(vfs.NewVolatile(), h.check)},
			config.Map{"auto.create.topics.enable": "false"})
		h.hang(func(op vfs.Op) bool {
			return op.Kind == vfs.OpMkdirAll && strings.HasPrefix(filepath.Base(op.Path), "t-")
		})
		created := make(chan error, 1)
		admin := kadm.NewClient(client(t, n))
		go func() {
			_, err := admin.CreateTopic(testContext(t), 3, 1, nil, "t")
			created <- err
		}()
		<-h.hung
		cl := client(t, n, kgo.RecordRetries(0), kgo.UnknownTopicRetries(0), kgo.DisableIdempotentWrite())
		produced := make(chan error, 1)
		go func() {
			produced <- cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t"}).FirstErr()
		}()
		// By then the client has either produced too early, or its Metadata request is correctly blocked.
		time.Sleep(200 * time.Millisecond)
		h.release()
		if err := <-produced; err != nil {
			t.Errorf("produce to a topic returned by Metadata: %v", err)
		}
		if err := <-created; err != nil {
			t.Error(err)
		}
	})
}

// Appends to one of two log dirs hang. The other still accepts records, and topics can be created, altered and
// deleted.
func TestHungDiskBlocksOnlyItsPartitions(t *testing.T) {
	h := newHangingFS(t)
	n := run(t, Env{FS: vfs.NewFault(vfs.NewVolatile(), h.check)},
		config.Map{"log.dirs": "/a,/b", "metadata.log.dir": "/a"})
	admin := kadm.NewClient(client(t, n))
	const partitions = 8
	if _, err := admin.CreateTopic(testContext(t), partitions, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	h.hang(func(op vfs.Op) bool {
		return strings.HasPrefix(op.Path, "/b/") && op.Kind == vfs.OpWriteAt &&
			strings.HasSuffix(op.Path, ".log")
	})
	dirs := make([]string, partitions)
	for i := range int32(partitions) {
		p, err := n.replicas.ByName("t", i)
		if err != nil {
			t.Fatal(err)
		}
		dirs[i] = p.Log().Dir()
	}
	var stuck sync.WaitGroup
	defer stuck.Wait()
	defer h.release()
	for i := range int32(partitions) {
		if dirs[i] != "/b" {
			continue
		}
		cl := client(t, n)
		stuck.Go(func() { cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Partition: i}) })
		<-h.hung
	}
	producer := client(t, n, kgo.RecordRetries(0))
	for i := range int32(partitions) {
		if dirs[i] != "/a" {
			continue
		}
		err := producer.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Partition: i}).FirstErr()
		if err != nil {
			t.Errorf("partition %d on the healthy disk: %v", i, err)
		}
	}
	value := "600000"
	_, err := admin.AlterTopicConfigs(testContext(t), []kadm.AlterConfig{
		{Op: kadm.SetConfig, Name: "retention.ms", Value: &value},
	}, "t")
	if err != nil {
		t.Error(err)
	}
	if _, err := admin.CreateTopic(testContext(t), partitions, 1, nil, "u"); err != nil {
		t.Error(err)
	}
	if _, err := admin.DeleteTopic(testContext(t), "t"); err != nil {
		t.Error(err)
	}
	if topics, err := admin.ListTopics(testContext(t)); err != nil || topics.Has("t") ||
		!topics.Has("u") {
		t.Errorf("topics: %v, %v", topics.Names(), err)
	}
}
