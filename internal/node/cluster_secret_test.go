package node

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
)

const secretPath = "/secret"

// reloadTime is the time in which a node applies a changed file: it must read the same contents twice.
const reloadTime = 3 * reloadInterval

func replaceSecretFile(t *testing.T, disk vfs.FS, text string) {
	t.Helper()
	if err := vfs.WriteAtomic(disk, secretPath, []byte(text)); err != nil {
		t.Fatal(err)
	}
}

// onLoopback accepts the short secrets of these tests.
var onLoopback = &config.Cluster{Listen: config.Endpoint{Host: "localhost"}, Gossip: config.Endpoint{Host: "localhost"}}

func TestParseSecrets(t *testing.T) {
	for text, want := range map[string][]string{
		" a\n": {"a"}, "two\nlines\n": {"two\nlines"}, "a\r\naccept: b\r\naccept:c": {"a", "b", "c"},
		"\n": nil, "accept: a": nil, "a\naccept:\n": nil,
	} {
		if got, err := onLoopback.ParseSecrets(text); !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestRotationRejectsSkippedSteps(t *testing.T) {
	for _, tc := range [][2]string{{"old", "new"}, {"old", "new\naccept: old"}, {"old", "old\nnew"}, {"old\naccept: new", "new"}} {
		secrets, _ := onLoopback.ParseSecrets(tc[0])
		if err := (&peers{conf: onLoopback, secrets: secrets}).rotateSecrets([]byte(tc[1])); err == nil {
			t.Errorf("%q was replaced by %q", tc[0], tc[1])
		}
	}
}

func TestSecretFileReload(t *testing.T) {
	var log bytes.Buffer
	var applied []string
	f := &secretFile{path: secretPath, fs: vfs.NewVolatile(), log: slog.New(slog.NewTextHandler(&log, nil))}
	f.apply = func(contents []byte) error {
		if string(contents) == "invalid" {
			return errors.New("rejected")
		}
		applied = append(applied, string(contents))
		return nil
	}
	replaceSecretFile(t, f.fs, "first")
	if err := f.load(); err != nil {
		t.Fatal(err)
	}
	for _, contents := range []string{"first", "sec", "second", "second", "second", "invalid", "invalid", "invalid"} {
		replaceSecretFile(t, f.fs, contents)
		f.reload()
	}
	if !slices.Equal(applied, []string{"first", "second"}) || strings.Count(log.String(), "level=ERROR") != 1 {
		t.Errorf("applied %q, with the log:\n%s", applied, &log)
	}
}

// logCounter counts the log lines that contain a text.
type logCounter struct {
	text string
	n    atomic.Int32
}

func (c *logCounter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(c.text)) {
		c.n.Add(1)
	}
	return len(line), nil
}

// The documented procedure, with one node ahead of the others in each step, while a producer waits for all replicas.
func TestClusterSecretRotatesUnderLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reloads := &logCounter{text: "reloaded secret file"}
		s := newCluster(t, 3, config.Map{"cluster.secret.file": secretPath})
		s.logger = slog.New(slog.NewTextHandler(reloads, nil))
		strong := strings.NewReplacer("old", "the old secret of this test", "new", "the new secret of this test")
		start := func(secret string) int {
			i := s.add()
			replaceSecretFile(t, s.disks[i], strong.Replace(secret))
			s.start(i)
			return i
		}
		for range 3 {
			start("old")
		}
		for i, n := range s.nodes {
			s.ready(i)
			if err := n.CheckReady(); err != nil {
				t.Fatal(err)
			}
		}
		err := s.nodes[0].CreateTopic(testContext(t), TopicSpec{
			Name: "t", Partitions: 1, ReplicationFactor: 3, Configs: map[string]string{"min.insync.replicas": "3"},
		})
		if err != nil {
			t.Fatal(err)
		}
		cl := s.client(kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0))

		var acked atomic.Int64
		var stop atomic.Bool
		var producer sync.WaitGroup
		stopProducer := func() {
			stop.Store(true)
			producer.Wait()
		}
		defer stopProducer()
		producer.Go(func() {
			for !stop.Load() {
				record := &kgo.Record{Topic: "t", Value: fmt.Append(nil, "v", acked.Load())}
				if err := cl.ProduceSync(testContext(t), record).FirstErr(); err != nil {
					t.Error(err)
					return
				}
				acked.Add(1)
				time.Sleep(produceInterval)
			}
		})
		var want int32
		for _, secret := range []string{"old\naccept: new", "new\naccept: old", "new"} {
			for _, group := range [][]*vfs.Mem{s.disks[:1], s.disks[1:]} {
				for _, disk := range group {
					replaceSecretFile(t, disk, strong.Replace(secret))
					want++
				}
				time.Sleep(reloadTime)
				if got := reloads.n.Load(); got != want {
					t.Fatalf("got %d reloads, want %d", got, want)
				}
				before := acked.Load()
				time.Sleep(time.Second)
				if got := acked.Load() - before; got <= 10 {
					t.Fatalf("%d records were replicated after the reload, want more than 10", got)
				}
			}
		}
		stopProducer()
		consume(t, s.nodes[1], "t", int(acked.Load()))
		for i, n := range s.nodes {
			if rejected := n.metrics.RPC.RejectedCount(metrics.RejectedSecret); rejected > 0 {
				t.Errorf("node %d rejected %d connections", i, rejected)
			}
		}
		s.ready(start("new")) // a node with only the new secret joins
	})
}
