package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/jockotest"
)

func fileURL(dir string) string { return "file:///" + filepath.ToSlash(dir) }

// TestOnlineBackup runs each script with a cluster whose backup is at $URL, and one without a backup at $OTHER.
func TestOnlineBackup(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/backup",
		Setup: func(e *testscript.Env) error {
			url := fileURL(filepath.Join(e.WorkDir, "bucket"))
			authorizer := jockotest.Authorizer("User:ANONYMOUS")
			b := jockotest.Start(t, authorizer, jockotest.Config("remote.storage.url", url), jockotest.Config("log.retention.check.interval.ms", "1000"))
			e.Defer(b.Stop) // before its bucket is removed
			e.Setenv("URL", url)
			e.Setenv(bootstrapEnv, b.Addr())
			e.Setenv("OTHER", jockotest.Start(t, authorizer, jockotest.Config("remote.storage.restore.urls", url)).Addr())
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// await REGEXP ARG... repeats a command until its output matches.
			"await": func(ts *testscript.TestScript, _ bool, args []string) {
				pattern := regexp.MustCompile("(?m)" + args[0])
				for deadline := time.Now().Add(time.Minute); ts.Exec("jocko", args[1:]...) != nil || !pattern.MatchString(ts.ReadFile("stdout")); {
					if time.Now().After(deadline) {
						ts.Fatalf("no match")
					}
					time.Sleep(100 * time.Millisecond)
				}
			},
			// save-match VARIABLE REGEXP saves the first group of a match in stdout.
			"save-match": func(ts *testscript.TestScript, _ bool, args []string) {
				match := regexp.MustCompile(args[1]).FindStringSubmatch(ts.ReadFile("stdout"))
				if match == nil {
					ts.Fatalf("no match")
				}
				ts.Setenv(args[0], match[1])
			},
			// save-path VARIABLE GLOB saves the first path that matches.
			"save-path": func(ts *testscript.TestScript, _ bool, args []string) {
				paths, err := filepath.Glob(ts.MkAbs(args[1]))
				if len(paths) == 0 {
					ts.Fatalf("no match: %v", err)
				}
				ts.Setenv(args[0], paths[0])
			},
		},
	})
}

// newOutputChecker returns a function that runs a command line against b, with one line as its input. The regular expression want must
// match the command's output, which is followed by "error: " and the command's error.
func newOutputChecker(t *testing.T, b *jockotest.Broker) func(ctx context.Context, line, want string) {
	return func(ctx context.Context, line, want string) {
		var output strings.Builder
		root := newRoot()
		root.SetArgs(strings.Fields(line + " -b " + b.Addr()))
		root.SetIn(strings.NewReader("one\n"))
		root.SetOut(&output)
		root.SetErr(&output)
		err := root.ExecuteContext(context.WithValue(ctx, dialerKey{}, dialFunc(b.Dial)))
		if got := fmt.Sprint(output.String(), "error: ", err); !regexp.MustCompile("(?s)" + want).MatchString(got) {
			t.Errorf("%s: got %s\nwant %s", line, got, want)
		}
	}
}

func TestUndoWaitsForAnOpenTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.Config("remote.storage.url", fileURL(t.TempDir())))
		run := newOutputChecker(t, b)
		const success = "error: <nil>"
		run(t.Context(), "topic create orders", success)
		run(t.Context(), "backup checkpoint", success)
		producer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.Dialer(b.Dial), kgo.TransactionalID("open"))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		if err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr()); err != nil {
			t.Fatal(err)
		}

		run(t.Context(), "topic delete orders --timeout 1s", "brings back all records.*"+success)

		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(12*time.Second, interrupt)
		run(ctx, "backup restore --topic orders", "waiting: orders: .*a transaction is still open.*abandon orders.*error: stopped waiting; nothing was restored")
		run(t.Context(), "backup status", `orders +\S{22} +deleted.*a transaction is still open.*`+success)

		time.AfterFunc(12*time.Second, func() {
			if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
				t.Error(err)
			}
		})
		run(t.Context(), "backup restore --topic orders", "waiting: .*1 topic restored.*"+success)
		run(t.Context(), "consume orders --exit --json", `"offset":0.*`+success)
	})
}

// TestRestoreIsFollowed interrupts a restore that waits for an object, and follows it again through a cancellation and a restart.
func TestRestoreIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		b := jockotest.Start(t, jockotest.Config("remote.storage.url", fileURL(dir)))
		run := newOutputChecker(t, b)
		const restore, success = "backup restore --topic orders", "error: <nil>"
		for _, line := range []string{"produce orders", "backup checkpoint", "topic delete orders", restore + " --dry-run"} {
			run(t.Context(), line, success)
		}
		rename := func(from, to string) {
			if err := os.Rename(filepath.Join(dir, from), filepath.Join(dir, to)); err != nil {
				t.Fatal(err)
			}
		}
		rename("records", "away")

		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(2*time.Second, interrupt)
		run(ctx, restore, "waiting: orders-0.*error: stopped waiting; the restore continues")

		var following sync.WaitGroup
		following.Go(func() { run(t.Context(), restore, "error: topics were canceled.*orders") })
		time.Sleep(2 * time.Second)
		run(t.Context(), restore+" --cancel --yes", success)
		following.Wait()

		following.Go(func() { run(t.Context(), restore, "retrying: .*1 topic restored.*"+success) })
		time.Sleep(2 * time.Second)
		b.Kill()
		time.Sleep(time.Minute)
		rename("away", "records")
		b.Start()
		following.Wait()
	})
}

// TestVerifyChecksBatches uses a late partition whose batch was corrupt before its block was sealed.
func TestVerifyChecksBatches(t *testing.T) {
	url := fileURL(t.TempDir())
	store, err := bucket.Open(url, bucket.Options{FS: vfs.OS()})
	if err != nil {
		t.Fatal(err)
	}
	topic := &archive.Topic{Name: "orders", Partitions: []archive.Partition{{Chain: archive.Chain{End: 1, LastObject: 7}, TimeMs: 1000}}}
	c := &archive.Checkpoint{Name: archive.Name{Backup: "b", Number: 1, Time: time.Unix(60, 0).UTC()}, Topics: []*archive.Topic{topic}}
	object := archive.Object{Chain: archive.TopicVersion{Topic: topic, Checkpoint: c}.ChainID(0), End: 1, ID: 7}
	block := append(make([]byte, archive.BlockHeaderSize), record.EmptyBatch(0, 0)...)
	block[len(block)-5]++ // in the base sequence
	object.SealBlock(block, 0, 1)
	index := &archive.Index{Blocks: []archive.Block{{Next: 1, Size: record.HeaderSize}}}
	body := append(block, object.EncodeIndex(index)...)
	err = store.Put(t.Context(), object.Key(), int64(len(body)), func() io.Reader { return bytes.NewReader(body) })
	if err := errors.Join(err, c.Write(t.Context(), store)); err != nil {
		t.Fatal(err)
	}

	var output strings.Builder
	code := run([]string{"backup", "verify", url}, nil, &output, &output)
	for _, want := range []string{"orders-0 is complete only up to 1970-01-01T00:00:01Z", "orders-0: object " + object.Key() + " has a corrupt batch"} {
		if code != exitError || !strings.Contains(output.String(), want) {
			t.Errorf("got exit code %d and\n%swant %q", code, &output, want)
		}
	}
}

// TestBucketOfClusterGetsNoCredentials checks that a command does not contact an endpoint that only the cluster has named.
func TestBucketOfClusterGetsNoCredentials(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_ENDPOINT_URL": "", "AWS_ENDPOINT_URL_S3": "",
	} {
		t.Setenv(name, value)
	}
	url := "s3://backups/prod?region=r&endpoint=" + server.URL
	run := newOutputChecker(t, jockotest.Start(t, jockotest.Config("remote.storage.url", url)))
	for _, command := range []string{"backup list", "backup verify", "backup export"} {
		run(t.Context(), command, "is neither Amazon S3 nor your AWS_ENDPOINT_URL. If you trust that URL, run `jocko "+command+" '"+regexp.QuoteMeta(url)+"'")
	}
}
