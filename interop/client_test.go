package interop

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

// client is the set of operations tested with every client library. Records come from the key and value functions
// and have the header h=v. A client may omit the operations that its capabilities exclude.
type client interface {
	// produce sends records 0 to n-1 to a partition.
	produce(topic string, partition int32, codec, acks string, idempotent bool, n int) error
	// consume reads n records from an assigned partition, starting at offset.
	consume(topic string, partition int32, offset int64, n int) ([]rec, error)
	// consumeAt looks up the offset for a timestamp in milliseconds and reads n records from there.
	consumeAt(topic string, partition int32, timestamp int64, n int) ([]rec, error)

	createTopic(topic string, partitions int32, configs map[string]string) error
	partitions(topic string) (int, error)
	setConfig(topic, key, value string) error
	config(topic, key string) (string, error)
	addPartitions(topic string, total int32) error
	deleteRecords(topic string, partition int32, before int64) error
	deleteTopic(topic string) error
}

// rec is a record as a client read it.
type rec struct {
	offset, timestamp int64
	key, value        string
}

// capabilities lists the features that a client supports.
type capabilities struct {
	codecs      []string
	idempotence bool
	consumes    bool
	admin       []string // verbs
}

var (
	allVerbs = []string{"create", "describe", "set", "config", "grow", "deleteRecords", "delete"}
	allAcks  = []string{"0", "1", "all"}
)

const recordsPerJob = 60

// testClient tests every feature that a client supports.
func testClient(t *testing.T, c client, o capabilities) {
	t.Helper()
	for _, codec := range o.codecs {
		for _, acks := range allAcks {
			if acks != "all" && codec != "none" && codec != "lz4" {
				continue // each combination starts a process, which is slow
			}
			t.Run("produce/"+codec+"/acks="+acks, func(t *testing.T) {
				testProduce(t, c, codec, acks, false)
			})
		}
		if o.idempotence {
			t.Run("produce/"+codec+"/idempotent", func(t *testing.T) {
				testProduce(t, c, codec, "all", true)
			})
		}
	}
	if o.consumes {
		t.Run("consume", func(t *testing.T) { testConsume(t, c) })
	}
	if len(o.admin) > 0 {
		t.Run("admin", func(t *testing.T) { testAdmin(t, c, o.admin) })
	}
}

// testProduce produces with the client and checks the stored codec, producer ID and records.
func testProduce(t *testing.T, c client, codec, acks string, idempotent bool) {
	topic := newTopic(t, 2)
	if err := c.produce(topic, 1, codec, acks, idempotent, recordsPerJob); err != nil {
		t.Fatal(err)
	}
	for _, b := range stored(t, topic, 1, recordsPerJob) {
		if got := codecs[b.Codec]; got != codec {
			t.Errorf("batch at %d: stored with codec %s, want %s", b.FirstOffset, got, codec)
		}
		if hasID := b.ProducerID >= 0; hasID != idempotent {
			t.Errorf("batch at offset %d: producer ID %d does not match idempotent=%v", b.FirstOffset, b.ProducerID,
				idempotent)
		}
	}
	for i, r := range readAll(t, topic, 1, recordsPerJob) {
		if r.Offset != int64(i) || string(r.Key) != key(i) || string(r.Value) != value(i) {
			t.Fatalf("unexpected record %d: offset %d key %q value %.40q", i, r.Offset, r.Key, r.Value)
		}
		if len(r.Headers) != 1 || r.Headers[0].Key != "h" || string(r.Headers[0].Value) != "v" {
			t.Fatalf("record %d: headers %v", i, r.Headers)
		}
	}
	ends, err := wire.EndOffsets(t.Context(), target(t).Addr, topic, 2)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(ends, []int64{0, recordsPerJob}) {
		t.Errorf("end offsets %v, want [0 %d]", ends, recordsPerJob)
	}
}

// testConsume consumes a topic that has batches in every codec.
func testConsume(t *testing.T, c client) {
	topic := newTopic(t, 1)
	const n = 500
	seed(t, topic, n)
	for _, from := range []int{0, 1, 137, n - 5} {
		t.Run(fmt.Sprintf("offset=%d", from), func(t *testing.T) {
			want := min(200, n-from)
			got, err := c.consume(topic, 0, int64(from), want)
			if err != nil {
				t.Fatal(err)
			}
			checkSeeded(t, got, from, want)
		})
	}
	for _, from := range []int{0, 42, 333} {
		t.Run(fmt.Sprintf("timestamp=%d", from), func(t *testing.T) {
			// Half a second before the record: the first at or after it is the record itself.
			ts := baseTime.Add(time.Duration(from)*time.Second - 500*time.Millisecond).UnixMilli()
			got, err := c.consumeAt(topic, 0, ts, 20)
			if err != nil {
				t.Fatal(err)
			}
			checkSeeded(t, got, from, 20)
		})
	}
}

func checkSeeded(t *testing.T, got []rec, from, n int) {
	t.Helper()
	if len(got) < n {
		t.Fatalf("%d records, want %d", len(got), n)
	}
	for i, r := range got[:n] {
		j := from + i
		want := rec{
			int64(j), baseTime.Add(time.Duration(j) * time.Second).UnixMilli(), key(j),
			value(j),
		}
		if r != want {
			t.Fatalf("record %d: %+v, want %+v", j, r, want)
		}
	}
}

// testAdmin takes one topic through its life cycle with the client's admin API.
func testAdmin(t *testing.T, c client, verbs []string) {
	can := func(v string) bool { return slices.Contains(verbs, v) }
	topic := topicName(t)
	addr := target(t).Addr
	if can("create") {
		if err := c.createTopic(topic, 3, map[string]string{
			"retention.ms":   "123456789",
			"cleanup.policy": "delete",
		}); err != nil {
			t.Fatal(err)
		}
	} else if err := wire.CreateReplicated(t.Context(), addr, topic, 3, -1,
		map[string]string{"retention.ms": "123456789"}); err != nil {
		t.Fatal(err)
	}
	if can("config") {
		checkConfig(t, c, topic, "retention.ms", "123456789")
		checkConfig(t, c, topic, "max.message.bytes", "1048588")
	}
	if can("set") {
		if err := c.setConfig(topic, "retention.ms", "987654321"); err != nil {
			t.Fatal(err)
		}
		if can("config") {
			checkConfig(t, c, topic, "retention.ms", "987654321")
		}
		if err := c.setConfig(topic, "retention.ms", "not a number"); err == nil {
			t.Error("an invalid value was accepted")
		}
	}
	if can("grow") {
		if err := c.addPartitions(topic, 5); err != nil {
			t.Fatal(err)
		}
	}
	if can("describe") {
		want := map[bool]int{true: 5, false: 3}[can("grow")]
		eventually(t, func() error {
			if n, err := c.partitions(topic); err != nil || n != want {
				return fmt.Errorf("%d partitions, %w; want %d", n, err, want)
			}
			return nil
		})
	}
	if can("deleteRecords") {
		seed(t, topic, 50)
		if err := c.deleteRecords(topic, 0, 30); err != nil {
			t.Fatal(err)
		}
		starts, err := wire.Offsets(t.Context(), addr, topic, 1, -2)
		if err != nil || starts[0] != 30 {
			t.Errorf("log start offsets %v, %v; want 30", starts, err)
		}
	}
	if can("delete") {
		if err := c.deleteTopic(topic); err != nil {
			t.Fatal(err)
		}
		// Query the broker directly, because some clients auto-create a topic when they request its metadata.
		eventually(t, func() error { return checkDeleted(t, topic) })
	}
}

// checkDeleted returns an error if the topic still exists.
func checkDeleted(t *testing.T, topic string) error {
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(9)
	rt := kmsg.NewMetadataRequestTopic()
	rt.Topic = &topic
	req.Topics = append(req.Topics, rt)
	resp, err := dial(t).Do(req)
	if err != nil {
		return err
	}
	if got := resp.(*kmsg.MetadataResponse).Topics[0]; got.ErrorCode != kerr.UnknownTopicOrPartition.Code {
		return fmt.Errorf("the deleted topic has %d partitions and error code %d",
			len(got.Partitions), got.ErrorCode)
	}
	return nil
}

func checkConfig(t *testing.T, c client, topic, key, want string) {
	t.Helper()
	eventually(t, func() error {
		if got, err := c.config(topic, key); err != nil || got != want {
			return fmt.Errorf("%s is %q, %w; want %q", key, got, err, want)
		}
		return nil
	})
}

// eventually retries f for up to five seconds, because a Kafka broker applies its controller's changes
// asynchronously.
func eventually(t *testing.T, f func() error) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	deadline := time.Now().Add(5 * time.Second)
	for {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Error(err)
			return
		}
		<-tick.C
	}
}

// formatConfigs formats configs as sorted k=v pairs.
func formatConfigs(configs map[string]string) string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(configs)) {
		out = append(out, k+"="+configs[k])
	}
	return strings.Join(out, ",")
}
