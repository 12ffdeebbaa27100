package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// startCommand runs a command line in this process. interrupt cancels its context, as a signal would.
func startCommand(t *testing.T, in io.Reader, out io.Writer,
	args ...string,
) (interrupt func(), wait func() (stderr string, err error)) {
	t.Helper()
	ctx, cancel := context.WithCancelCause(t.Context())
	interrupt = func() { cancel(interruption{os.Interrupt}) }
	t.Cleanup(interrupt)
	root := newRoot()
	var stderr bytes.Buffer
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(&stderr)
	done := make(chan error, 1)
	go func() { done <- root.ExecuteContext(ctx) }()
	return interrupt, func() (string, error) {
		err := <-done
		return stderr.String(), err
	}
}

// TestInterrupt interrupts a producer with open input and a following consumer. The producer sends what it has read
// and prints a summary; the consumer exits cleanly.
func TestInterrupt(t *testing.T) {
	t.Setenv(bootstrapEnv, testCluster(t))
	topic := "cli-" + strings.ToLower(rand.Text()[:8])
	_, wait := startCommand(t, nil, io.Discard, "topic", "create", topic)
	if stderr, err := wait(); err != nil {
		t.Fatal(err, stderr)
	}

	input, feed := io.Pipe()
	defer feed.Close()
	interruptProducer, waitProducer := startCommand(t, input, io.Discard, "produce", topic)
	printed, out := io.Pipe()
	interruptConsumer, waitConsumer := startCommand(t, nil, out, "consume", topic)

	if _, err := io.WriteString(feed, "one\ntwo\nthr"); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(printed)
	for _, want := range []string{"one", "two"} {
		if !lines.Scan() || lines.Text() != want {
			t.Fatalf("read %q, %v; want %q", lines.Text(), lines.Err(), want)
		}
	}
	interruptProducer()
	if stderr, err := waitProducer(); !errors.Is(err, context.Canceled) ||
		!strings.HasPrefix(stderr, "sent 2 records, 6 B, to "+topic) {
		t.Errorf("producer exited with %v, stderr %q", err, stderr)
	}
	interruptConsumer()
	if stderr, err := waitConsumer(); err != nil || stderr != "" {
		t.Errorf("consumer exited with %v, stderr %q", err, stderr)
	}
	_, wait = startCommand(t, nil, io.Discard, "topic", "delete", topic)
	if stderr, err := wait(); err != nil {
		t.Error(err, stderr)
	}
}

// TestInterruptMember checks that an interrupted member commits what it printed and leaves the group.
func TestInterruptMember(t *testing.T) {
	t.Setenv(bootstrapEnv, testCluster(t))
	topic := "cli-" + strings.ToLower(rand.Text()[:8])
	do := func(in string, args ...string) string {
		t.Helper()
		var out strings.Builder
		_, wait := startCommand(t, strings.NewReader(in), &out, args...)
		if stderr, err := wait(); err != nil {
			t.Fatal(args, err, stderr)
		}
		return out.String()
	}
	do("", "topic", "create", topic)
	do("one\ntwo\n", "produce", topic, "--quiet")
	for _, protocol := range []string{client.GroupClassic, client.GroupConsumer} {
		group := topic + "-" + protocol
		printed, out := io.Pipe()
		interrupt, wait := startCommand(t, nil, out, "consume", topic, "--group", group,
			"--group-protocol", protocol)
		lines := bufio.NewScanner(printed)
		for _, want := range []string{"one", "two"} {
			if !lines.Scan() || lines.Text() != want {
				t.Fatalf("%s: read %q, %v; want %q", protocol, lines.Text(), lines.Err(), want)
			}
		}
		interrupt()
		if stderr, err := wait(); err != nil || stderr != "" {
			t.Errorf("%s: exited with %v, stderr %q", protocol, err, stderr)
		}
		if got := do("", "group", "lag", group, "--by", "group"); !strings.HasSuffix(got,
			group+"  0    0s\n") {
			t.Errorf("%s: want zero lag, got:\n%s", protocol, got)
		}
		do("", "group", "delete", group) // would fail if the group still had members
	}
	do("", "topic", "delete", topic)
}

// TestProduceToUnknownTopic produces to a missing topic with auto-creation disabled.
func TestProduceToUnknownTopic(t *testing.T) {
	t.Setenv(bootstrapEnv, jockotest.Start(t, jockotest.Config("auto.create.topics.enable",
		"false")).Addr())
	_, wait := startCommand(t, strings.NewReader("a"), io.Discard, "produce", "nowhere")
	_, err := wait()
	if !errors.Is(err, kerr.UnknownTopicOrPartition) ||
		!strings.Contains(hintFor(err), "jocko topic create") {
		t.Errorf("unexpected error %v or hint %q", err, hintFor(err))
	}
}

// TestConsumeSurvivesBrokerRestart checks that a following consumer warns when its broker stops, and resumes after
// the restart.
func TestConsumeSurvivesBrokerRestart(t *testing.T) {
	b := jockotest.Start(t)
	t.Setenv(bootstrapEnv, b.Addr())
	mustRun(t, "topic", "create", "t")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	printed, out := io.Pipe()
	stderr, errOut := io.Pipe()
	defer errOut.Close()
	consumer := newRoot()
	consumer.SetArgs([]string{"consume", "t"})
	consumer.SetOut(out)
	consumer.SetErr(errOut)
	ended := make(chan error, 1)
	go func() { ended <- consumer.ExecuteContext(ctx) }()
	lines := bufio.NewScanner(printed)
	produce := func(line string) {
		t.Helper()
		var errOut bytes.Buffer
		if code := run([]string{"produce", "t"}, strings.NewReader(line), io.Discard,
			&errOut); code != exitOK {
			t.Fatal(errOut.String())
		}
		if !lines.Scan() || lines.Text() != line {
			t.Fatalf("read %q, %v; want %q", lines.Text(), lines.Err(), line)
		}
	}
	produce("before")
	b.Stop()
	want := "jocko: lost connection to all brokers of " + b.Addr() + ", still retrying"
	if warnings := bufio.NewScanner(stderr); !warnings.Scan() || warnings.Text() != want {
		t.Errorf("got %q, want %q", warnings.Text(), want)
	}
	go func() { _, _ = io.Copy(io.Discard, stderr) }() // A slow restart may repeat the warning.
	b.Restart()
	produce("after")
	interrupt()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
