package interop

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// TestStreams runs a word count that is killed in the middle and started again, and then resets it.
func TestStreams(t *testing.T) {
	t.Parallel()
	w := newWordCount(t, target(t).Addr, newTopic(t, 2), newTopic(t, 2))
	quick := []string{"session.timeout.ms=6000", "heartbeat.interval.ms=500"}
	first := w.start("first", quick...)
	w.write(300)
	w.read(w.words / 3)
	w.write(300)
	first.Kill()
	second := w.start("second", quick...)
	w.write(100)
	w.read(w.words)
	w.checkCounts()
	if err := second.Stop(); err != nil {
		t.Error(err)
	}
	w.reset()
}

// TestStreamsGroup migrates a word count from a classic group to a streams group (KIP-1071), kills one of its two
// instances, and manages the group with Kafka's tool.
func TestStreamsGroup(t *testing.T) {
	t.Parallel()
	w := newWordCount(t, target(t).Addr, newTopic(t, 4), newTopic(t, 2))
	groups := func(args ...string) string {
		t.Helper()
		return tool(t, "", "streams-groups", append([]string{"--bootstrap-server", target(t).Addr}, args...)...)
	}
	classic := w.start("classic", "session.timeout.ms=3000", "heartbeat.interval.ms=500")
	w.write(100)
	w.read(w.words)
	classic.Kill()
	w.awaitEmptyGroup()

	first, second := w.startInStreamsGroup(0), w.startInStreamsGroup(1)
	w.awaitStandbys()
	expectRow(t, groups("--list", "--state"), w.id, "Stable")
	contains(t, groups("--describe", "--group", w.id, "--members", "--verbose"), "STANDBY: 1:[")
	w.write(300)
	w.read(w.words - 1000)
	w.write(300)
	first.Kill()
	w.write(100)
	w.read(w.words)
	w.checkCounts()
	out := groups("--describe", "--group", w.id)
	for p := range 4 {
		expectRow(t, out, w.id, w.input, strconv.Itoa(p), "0") // no lag
	}
	if err := second.Stop(); err != nil {
		t.Error(err)
	}
	w.awaitEmptyGroup()

	groups("--reset-offsets", "--group", w.id, "--input-topic", w.input, "--to-earliest", "--execute")
	if n := groupOffsets(t, w.id, w.input); n != 0 {
		t.Errorf("got committed offsets for %d input records after the reset, want 0", n)
	}
	contains(t, groups("--delete-offsets", "--group", w.id, "--input-topic", w.input), "Successful")
	contains(t, groups("--delete", "--group", w.id, "--delete-all-internal-topics"), "was successful")
	w.awaitNoInternalTopics()
}

// wordCount is the Streams application and its results.
type wordCount struct {
	t             *testing.T
	addr          string
	id, state     string
	input, output string
	classes, jars string
	cl            *kgo.Client // writes the input and reads the output with read_committed
	words         int         // written so far
	want          map[string]int
	got           map[string][]int // each word's counts, in the order received
	records       int
}

func newWordCount(t *testing.T, addr, in, out string) *wordCount {
	t.Helper()
	w := &wordCount{
		t: t, id: topicName(t), state: t.TempDir(), input: in, output: out,
		classes: t.TempDir(),
		want:    map[string]int{},
	}
	var err error
	if w.jars, err = brokers.StreamsJars.ClassPath(t.Context()); err != nil {
		t.Fatal(err)
	}
	output(t, exec.Command("javac", "-cp", w.jars, "-d", w.classes, "java/WordCount.java"), "")
	w.connect(addr)
	return w
}

// connect selects the cluster for the application's next start, and reads its output from the beginning.
func (w *wordCount) connect(addr string) {
	w.t.Helper()
	w.addr = addr
	w.got = map[string][]int{}
	w.records = 0
	var err error
	w.cl, err = kgo.NewClient(kgo.SeedBrokers(strings.Split(addr, ",")...), retryEOF, kgo.ConsumeTopics(w.output),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		// franz-go validates its position with the leader epoch of the last record that it returned. If it had skipped
		// the markers of a later epoch, it would report data loss after the next leader change.
		kgo.KeepControlRecords(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(w.cl.Close)
}

// start starts the application, with settings of Kafka Streams as KEY=VALUE.
func (w *wordCount) start(name string, settings ...string) *daemon {
	w.t.Helper()
	cmd := brokers.Java(context.Background(), w.classes+":"+w.jars, "WordCount", append([]string{
		w.addr, w.id, w.state, w.input, w.output,
	}, settings...)...)
	return startDaemon(w.t, name, cmd)
}

// startInStreamsGroup starts or restarts instance i with the streams group protocol.
func (w *wordCount) startInStreamsGroup(i int) *daemon {
	w.t.Helper()
	settings := []string{
		"group.protocol=streams", fmt.Sprintf("state.dir=%s/%d", w.state, i),
		fmt.Sprintf("application.server=localhost:%d", 1+i), // only advertised
	}
	return w.start(fmt.Sprint("instance-", i), settings...)
}

// awaitStandbys waits until the streams group is stable with two instances and a standby of each stateful task.
func (w *wordCount) awaitStandbys() {
	w.t.Helper()
	retryFor(w.t, connectTimeout, func() error {
		resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{w.id}}).RequestWith(w.t.Context(), w.cl)
		if err != nil {
			return err
		}
		g, standbys := resp.Groups[0], 0
		for _, m := range g.Members {
			for _, tasks := range m.Assignment.StandbyTasks {
				standbys += len(tasks.Partitions)
			}
		}
		if g.State != "Stable" || len(g.Members) != 4 || standbys != 4 {
			return fmt.Errorf("group is %q with %d members and %d standbys", g.State, len(g.Members), standbys)
		}
		return nil
	})
}

// awaitEmptyGroup waits for the members' sessions to expire, because Streams threads do not leave on shutdown.
func (w *wordCount) awaitEmptyGroup() {
	w.t.Helper()
	retryFor(w.t, groupTimeout, func() error {
		groups, err := kadm.NewClient(w.cl).ListGroups(w.t.Context())
		if err == nil && groups[w.id].State != "Empty" {
			err = fmt.Errorf("the group is %s", groups[w.id].State)
		}
		return err
	})
}

// write adds n lines of five words out of twenty.
func (w *wordCount) write(n int) {
	w.t.Helper()
	var recs []*kgo.Record
	for range n {
		line := make([]string, 5)
		for i := range line {
			line[i] = fmt.Sprintf("word-%d", rand.IntN(20))
			w.want[line[i]]++
			w.words++
		}
		recs = append(recs, &kgo.Record{Topic: w.input, Key: []byte(key(w.words)), Value: []byte(strings.Join(line, " "))})
	}
	if err := w.cl.ProduceSync(w.t.Context(), recs...).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
}

// read waits until the output holds n records or more.
func (w *wordCount) read(n int) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), connectTimeout)
	defer cancel()
	for w.records < n {
		f := w.cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			w.t.Fatalf("%d of %d counts: %v", w.records, n, err)
		}
		f.EachRecord(func(r *kgo.Record) {
			if r.Attrs.IsControl() {
				return
			}
			count, err := strconv.Atoi(string(r.Value))
			if err != nil {
				w.t.Error(err)
			}
			w.got[string(r.Key)] = append(w.got[string(r.Key)], count)
			w.records++
		})
	}
}

// checkCounts fails the test unless each word's counts run from 1 without gaps or duplicates.
func (w *wordCount) checkCounts() {
	w.t.Helper()
	for word, n := range w.want {
		counts := w.got[word]
		if len(counts) != n {
			w.t.Errorf("%s: %d counts, want %d", word, len(counts), n)
		}
		for i, c := range counts {
			if c != i+1 {
				w.t.Errorf("%s: want count %d, got %d", word, i+1, c)
				break
			}
		}
	}
	if len(w.got) != len(w.want) {
		w.t.Errorf("%d words counted, want %d", len(w.got), len(w.want))
	}
}

// reset runs the reset tool and checks that it rewinds the input and deletes the application's internal topics.
func (w *wordCount) reset() {
	t := w.t
	t.Helper()
	before := groupOffsets(t, w.id, w.input)
	if before == 0 {
		t.Error("application committed no offsets")
	}
	w.awaitEmptyGroup()
	tool(t, "", "streams-reset", "--bootstrap-server", target(t).Addr, "--application-id", w.id,
		"--input-topics", w.input)
	if after := groupOffsets(t, w.id, w.input); after != 0 {
		t.Errorf("got committed offsets for %d input records after the reset, want 0", after)
	}
	w.awaitNoInternalTopics()
}

func (w *wordCount) awaitNoInternalTopics() {
	t := w.t
	t.Helper()
	admin(t, func(adm *kadm.Client) {
		retryFor(t, groupTimeout, func() error {
			topics, err := adm.ListTopics(t.Context())
			if err != nil {
				return err
			}
			for _, name := range topics.Names() {
				if strings.HasPrefix(name, w.id+"-KSTREAM") {
					return fmt.Errorf("%s is still there", name)
				}
			}
			return nil
		})
	})
}
