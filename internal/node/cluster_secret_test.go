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

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/tier"
)

const secretPath = "/secret"

func replaceSecretFile(t *testing.T, disk vfs.FS, text string) {
	t.Helper()
	if err := vfs.WriteAtomic(disk, secretPath, []byte(text)); err != nil {
		t.Fatal(err)
	}
}

func TestParseSecrets(t *testing.T) {
	for text, want := range map[string][]string{
		" a\n": {"a"}, "two\nlines\n": {"two\nlines"}, "a\r\naccept: b\r\naccept:c": {"a", "b", "c"},
		"\n": nil, "accept: a": nil, "a\naccept:\n": nil,
	} {
		if got, err := parseSecrets(text); !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestRotationRejectsSkippedSteps(t *testing.T) {
	for _, tc := range [][2]string{{"old", "new"}, {"old", "new\naccept: old"}, {"old", "old\nnew"}, {"old\naccept: new", "new"}} {
		secrets, _ := parseSecrets(tc[0])
		if err := (&peers{secrets: secrets}).rotateSecrets([]byte(tc[1])); err == nil {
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
	tier.Integration(t)
	ports, reloads := freePorts(t, 4), &logCounter{text: "reloaded secret file"}
	start := func(port int, secret string) (*Node, vfs.FS) {
		disk := vfs.NewVolatile()
		replaceSecretFile(t, disk, secret)
		n, _, _ := launch(t, Env{FS: disk, Logger: slog.New(slog.NewTextHandler(reloads, nil))}, config.Map{
			"serf.listener": fmt.Sprint("127.0.0.1:", port), "cluster.bootstrap.expect": "3",
			"cluster.join": fmt.Sprint("127.0.0.1:", ports[0]), "cluster.secret.file": secretPath,
		})
		return n, disk
	}
	var nodes [3]*Node
	var disks [3]vfs.FS
	for i := range nodes {
		nodes[i], disks[i] = start(ports[i], "old")
	}
	for _, n := range nodes {
		awaitCondition(t, "the nodes are ready", func() bool { return *n.notReadyReason.Load() == "" && n.checkReady() == nil })
	}
	cl := client(t, nodes[0].Addr(), kgo.UnknownTopicRetries(-1), kgo.ProducerLinger(0))
	awaitCondition(t, "the topic exists", func() bool {
		_, _ = kadm.NewClient(cl).CreateTopic(testContext(t), 1, 3, map[string]*string{"min.insync.replicas": new("3")}, "t")
		return nodes[0].Image().Topic("t") != nil
	})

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
		}
	})
	var want int32
	for _, secret := range []string{"old\naccept: new", "new\naccept: old", "new"} {
		for _, group := range [][]vfs.FS{disks[:1], disks[1:]} {
			for _, disk := range group {
				replaceSecretFile(t, disk, secret)
				want++
			}
			awaitCondition(t, "the secret is reloaded", func() bool { return reloads.n.Load() == want })
			before := acked.Load()
			awaitCondition(t, "records are replicated", func() bool { return acked.Load() > before+10 })
		}
	}
	stopProducer()
	consume(t, nodes[1].Addr(), "t", int(acked.Load()))
	for i, n := range nodes {
		if rejected := n.metrics.RPC.RejectedCount(metrics.RejectedSecret); rejected > 0 {
			t.Errorf("node %d rejected %d connections", i, rejected)
		}
	}
	joined, _ := start(ports[3], "new")
	awaitCondition(t, "a node with only the new secret joins", func() bool { return *joined.notReadyReason.Load() == "" })
}
