package mirrorverify

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// testCluster is a broker whose logs a test writes directly, so that they can differ in ways that no mirror causes.
type testCluster struct {
	client.Client
	addr string
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, addr string, opts ...kgo.Opt) client.Client {
	o := client.Options{Seeds: []string{addr}, Timeout: 10 * time.Second, Name: "jocko-test", Version: "1"}
	adm, err := client.Open(t.Context(), o, opts...)
	must(t, err)
	t.Cleanup(adm.Close)
	return adm
}

func startCluster(t *testing.T) testCluster {
	addr := jockotest.Start(t, jockotest.Config("transaction.state.log.num.partitions", "1")).Addr()
	return testCluster{connect(t, addr), addr}
}

var testTime = time.Now()

// fill creates a topic with one transaction, and so two offsets, per word. A word is KEY=VALUE, KEY for a tombstone,
// "open" for an open transaction, or "-" for an aborted one, which leaves a gap as compaction does.
func (c testCluster) fill(t *testing.T, topic, policy, words string) {
	ctx := t.Context()
	_, err := c.CreateTopic(ctx, 1, 1, map[string]*string{"cleanup.policy": &policy}, topic)
	must(t, err)
	producer := connect(t, c.addr, kgo.TransactionalID(topic)).Wire
	var stable int64
	for word := range strings.FieldsSeq(words) {
		key, value, hasValue := strings.Cut(word, "=")
		r := &kgo.Record{Topic: topic, Key: []byte(key), Timestamp: testTime}
		if hasValue {
			r.Value = []byte(value)
		}
		must(t, producer.BeginTransaction())
		must(t, producer.ProduceSync(ctx, r).FirstErr())
		if word != "open" {
			must(t, producer.EndTransaction(ctx, word != "-"))
			stable += 2
		}
	}
	// The last marker is written after the response.
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		listed, err := c.ListCommittedOffsets(ctx, topic)
		must(t, err)
		if listed[topic][0].Offset == stable {
			return
		}
	}
	t.Fatal("the last marker was not written")
}

func (c testCluster) trim(t *testing.T, topic string, before int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, before, -1)
	deleted, err := c.DeleteRecords(t.Context(), offsets)
	must(t, cmp.Or(err, deleted.Error()))
}

func TestVerify(t *testing.T) {
	source := startCluster(t)
	mirror := startCluster(t)
	for i, c := range []struct {
		name, policy, state, source, mirror string
		want                                Result
		first                               int64
	}{
		{name: "empty"},
		{name: "trailing abort", source: "a=1 b -", mirror: "a=1 b -", want: Result{To: 6, Identical: 2}},
		{name: "lag", source: "a=1 b=1", mirror: "a=1", want: Result{To: 2, Identical: 1, Lag: 2}},
		{name: "open transaction", source: "a=1 b=1", mirror: "a=1 open", want: Result{To: 2, Identical: 1, Unstable: 1, Lag: 1}},
		{name: "other value", source: "a=1 b=1", mirror: "a=1 b=2", want: Result{To: 4, Identical: 1, Differences: 1}, first: 2},
		{name: "missing", source: "a=1 a=2", mirror: "- a=2", want: Result{To: 4, Identical: 1, Differences: 1}},
		{name: "extra", source: "-", mirror: "a", want: Result{To: 2, Differences: 1}},
		{name: "ahead", mirror: "a=1", want: Result{Differences: 1}},
		{name: "written after promotion", state: "promoted", mirror: "a=1"},
		{name: "left behind", state: "promoted", source: "- a=1", want: Result{Lag: 4, Differences: 1}, first: 2},
		{name: "superseded", policy: "compact", source: "- b=1 a=2 b=2", mirror: "a=1 - a=2 b=2", want: Result{To: 8, Identical: 2, Compacted: 2}},
		{name: "superseded later", policy: "compact", source: "- a=2", mirror: "a=1", want: Result{To: 2, Compacted: 1, Lag: 2}},
		{name: "expired tombstone", policy: "compact", source: "- -", mirror: "a=1 a", want: Result{To: 4, Compacted: 2}},
		{name: "missed tombstone", policy: "compact", source: "- - b=1", mirror: "a=1 - b=1", want: Result{To: 6, Identical: 1, Differences: 1}},
		{name: "missed update", policy: "compact", source: "- a=2", mirror: "a=1 -", want: Result{To: 4, Compacted: 1, Differences: 1}, first: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.want.Topic = fmt.Sprint("topic-", i)
			source.fill(t, c.want.Topic, cmp.Or(c.policy, "delete"), c.source)
			mirror.fill(t, c.want.Topic, cmp.Or(c.policy, "delete"), c.mirror)
			topics := []client.MirrorTopic{{Name: c.want.Topic, State: c.state}}
			results, err := Verify(t.Context(), source.Client, mirror.Client, topics, new(Progress))
			must(t, err)
			// The memory bound must not change the result.
			bounded, err := planComparisons(t.Context(), source.Client, mirror.Client, topics, new(Progress))
			must(t, err)
			bounded[0].maxUnmatched = 1
			for _, got := range []Result{results[0], bounded[0].run(t.Context())} {
				if got.Differences > 0 && got.First.Offset != c.first {
					t.Errorf("got the first difference %+v, want offset %d", got.First, c.first)
				}
				got.First = nil
				if got != c.want {
					t.Errorf("got %+v, want %+v", got, c.want)
				}
			}
		})
	}

	t.Run("retention before and after the snapshot", func(t *testing.T) {
		source.fill(t, "trimmed", "delete", "a=1 b=1 c=1")
		mirror.fill(t, "trimmed", "delete", "a=1 b=1 c=1")
		mirror.trim(t, "trimmed", 2)
		planned, err := planComparisons(t.Context(), source.Client, mirror.Client, []client.MirrorTopic{{Name: "trimmed"}}, new(Progress))
		must(t, err)
		source.trim(t, "trimmed", 4)
		want := Result{Topic: "trimmed", From: 2, To: 6, OnlyInSource: 2, Identical: 1}
		if got := planned[0].run(t.Context()); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})

	t.Run("empty responses that outlast the timeout", func(t *testing.T) {
		source.fill(t, "tail", "delete", "a=1")
		impatient := connect(t, source.addr, kgo.RetryTimeout(retryBackoff))
		s, err := takeSnapshot(t.Context(), "source", impatient, []string{"tail"}, new(Progress))
		must(t, err)
		c := s.newCursor("tail", 0)
		c = c.slice(c.end, c.end) // the responses are those for a tail that compaction has removed
		must(t, c.fetchWithRetries(t.Context()))
	})

	t.Run("deleted source topic", func(t *testing.T) {
		mirror.fill(t, "deleted", "delete", "a=1")
		results, err := Verify(t.Context(), source.Client, mirror.Client, []client.MirrorTopic{{Name: "deleted"}}, new(Progress))
		if err != nil || len(results) != 1 || !strings.HasPrefix(results[0].Error, "source: ") {
			t.Errorf("got %+v, %v; want a result with the source's error", results, err)
		}
	})
}

func TestChecksumCoversEveryField(t *testing.T) {
	x := []byte("x")
	seen := map[uint64]int{}
	for i, r := range []kgo.Record{
		{},
		{Key: []byte{}},
		{Value: []byte{}},
		{Key: x},
		{Value: x},
		{Timestamp: testTime},
		{Headers: []kgo.RecordHeader{{}}},
		{Headers: []kgo.RecordHeader{{Key: "x"}}},
		{Headers: []kgo.RecordHeader{{Value: x}}},
	} {
		sum := digest(&r).checksum
		if earlier, ok := seen[sum]; ok {
			t.Errorf("records %d and %d have the same checksum", earlier, i)
		}
		seen[sum] = i
	}
}
