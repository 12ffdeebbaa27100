package interop

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// acceptedInTier has the observations that may differ, by the end of their names. Each is in docs/reference/differences-from-kafka.md.
var acceptedInTier = map[string]string{
	"ListOffsets -5":          "the backup also uploads the active segment",
	"ListOffsets -6":          "the backup also uploads the active segment",
	"epoch of ListOffsets -2": "the start needs no request to the bucket, which alone has its epoch",

	"remote.storage.enable remote.log.delete.on.disable=true": "a default never deletes tiered records",
}

// TestDifferentialTieredStorage takes the same topic through Apache Kafka with LocalTieredStorage and through the broker under test,
// and compares what clients observe.
func TestDifferentialTieredStorage(t *testing.T) {
	began := time.Now().Truncate(time.Second)
	theirs := observeTiering(t, brokers.Kafka, began)
	ours := observeTiering(t, kind(), began)
	isUsed := make(map[string]bool)
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		_, observation, _ := strings.Cut(name, ": ")
		switch {
		case ours[name] == theirs[name]:
		case acceptedInTier[observation] != "":
			isUsed[observation] = true
			t.Logf("%s: Kafka has %s, and we have %s, because %s", name, theirs[name], ours[name], acceptedInTier[observation])
		default:
			t.Errorf("%s\nKafka: %s\nours:  %s", name, theirs[name], ours[name])
		}
	}
	for observation := range acceptedInTier {
		if !isUsed[observation] && kind() != brokers.Kafka {
			t.Errorf("%s no longer differs", observation)
		}
	}
	t.Logf("compared %d observations", len(theirs))
}

// A tieredSide observes partition 0 of the topic t on one broker.
type tieredSide struct {
	t      *testing.T
	broker *brokers.Broker
	adm    *kadm.Client
	began  time.Time // the timestamp of the first record
	seen   map[string]string
}

func observeTiering(t *testing.T, kind brokers.Kind, began time.Time) map[string]string {
	// Each broker ignores the other's configs.
	b, err := brokers.Start(t.Context(), kind, brokers.Options{Dir: t.TempDir(), Heap: "512m", Jars: brokers.TieredJars, Config: map[string]string{
		"log.retention.check.interval.ms": "200", "log.initial.task.delay.ms": "0", "transaction.state.log.num.partitions": "1",
		"remote.storage.url": "file://" + t.TempDir(), "backup.interval.ms": "1000",

		"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "200", "rsm.config.dir": t.TempDir(),
		"remote.log.storage.manager.class.name":                    "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.metadata.manager.listener.name":                "PLAINTEXT",
		"rlmm.config.remote.log.metadata.topic.replication.factor": "1",
		"rlmm.config.remote.log.metadata.topic.num.partitions":     "1",
		"rlmm.config.remote.log.metadata.topic.min.isr":            "1",
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Kill()
	s := &tieredSide{t: t, broker: b, began: began, seen: make(map[string]string)}
	cl := s.connect()
	defer cl.Close()
	s.adm = kadm.NewClient(cl)

	s.observeValidation()
	s.create("t", "remote.storage.enable=true segment.bytes=1048576 local.retention.bytes=1")
	s.await("the topic has a leader", func() bool { return s.listOffset(-1, 0).ErrorCode == 0 })
	time.Sleep(2 * time.Second) // Jocko's first checkpoint
	s.observe("empty")

	const lastSegment = 36
	s.produce()
	s.await("all sealed segments are evicted", func() bool { return s.listOffset(-4, 0).Offset >= lastSegment })
	if kind != brokers.Kafka {
		// Jocko uploads the active segment at its next checkpoint. A fast machine would otherwise finish the observations before that.
		s.await("the active segment is uploaded", func() bool { return s.listOffset(-6, 0).Offset == s.listOffset(-1, 0).Offset })
	}
	s.observe("evicted")
	s.deleteRecords("into the archive", 11)
	s.observe("trimmed")

	s.alter("t", "remote.log.copy.disable=true local.retention.bytes=-2")
	s.observe("read-only")
	s.alter("t", "remote.storage.enable=false remote.log.delete.on.disable=true")
	s.await("the tiered records are deleted", func() bool { return s.listOffset(-2, 0).Offset >= lastSegment })
	s.observe("disabled")

	s.alter("t", "remote.storage.enable=true remote.log.copy.disable=false")
	s.deleteRecords("into the log", lastSegment+1)
	s.deleteRecords("beyond the end", 1000)
	return s.seen
}

func (s *tieredSide) connect(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.broker.Addr), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(100*time.Millisecond))...)
	s.check(err)
	return cl
}

func (s *tieredSide) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%v: %v", s.broker.Kind, err)
	}
}

func (s *tieredSide) await(what string, holds func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.t.Fatalf("%v: timed out until %s; the local log starts at %d", s.broker.Kind, what, s.listOffset(-4, 0).Offset)
		}
	}
}

func (s *tieredSide) create(topic, configs string) string {
	values := make(map[string]*string)
	for pair := range strings.FieldsSeq(configs) {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = &value
	}
	result, _ := s.adm.CreateTopic(s.t.Context(), 1, 1, values, topic) // the result has the error
	return fmt.Sprint(result.Err, " ", result.ErrMessage)
}

// alter deletes a config that has no value.
func (s *tieredSide) alter(topic, configs string) string {
	var changes []kadm.AlterConfig
	for pair := range strings.FieldsSeq(configs) {
		change := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: pair}
		if name, value, isSet := strings.Cut(pair, "="); isSet {
			change = kadm.AlterConfig{Name: name, Value: &value}
		}
		changes = append(changes, change)
	}
	results, err := s.adm.AlterTopicConfigs(s.t.Context(), changes, topic)
	s.check(err)
	return fmt.Sprint(results[0].Err, " ", results[0].ErrMessage)
}

func (s *tieredSide) observeValidation() {
	for i, configs := range []string{
		"cleanup.policy=compact", "cleanup.policy=compact,delete", "cleanup.policy=",
		"retention.ms=1000 local.retention.ms=2000", "retention.ms=1000 local.retention.ms=-1", "retention.ms=-1 local.retention.ms=-1",
		"retention.bytes=1000 local.retention.bytes=2000", "retention.bytes=1000 local.retention.bytes=-1", "local.retention.bytes=0",
		"remote.log.copy.disable=true", "remote.log.copy.disable=true local.retention.ms=1000", "remote.log.copy.disable=true local.retention.bytes=1",
		"remote.log.copy.disable=true retention.ms=1000 local.retention.ms=1000", "local.retention.ms=-3",
		"remote.storage.enable=false", "remote.storage.enable=false remote.log.delete.on.disable=true",
		"remote.storage.enable=false remote.log.delete.on.disable=true retention.ms=1 local.retention.ms=2",
		"remote.storage.enable=false remote.log.delete.on.disable=true cleanup.policy=compact",
		"remote.storage.enable", "remote.storage.enable remote.log.delete.on.disable=true",
	} {
		topic := fmt.Sprint("topic", i)
		s.seen["create: "+configs] = s.create("new-"+topic, "remote.storage.enable=true "+configs)
		s.create(topic, "remote.storage.enable=true")
		s.await("the topic exists", func() bool { return s.alter(topic, "retention.ms") == "<nil> " })
		s.seen["alter: "+configs] = s.alter(topic, configs)
	}
}

// produce writes batches of two records and 300 kB, three to a segment, in transactions that overlap each other and the segments.
// Some timestamps are out of order.
func (s *tieredSide) produce() {
	var producers [2]*kgo.Client
	for i := range producers {
		producers[i] = s.connect(kgo.TransactionalID(fmt.Sprint(i)), kgo.ManualFlushing())
		defer producers[i].Close()
	}
	ctx := s.t.Context()
	end := int64(0)
	for i, step := range strings.Fields("0( 0 1( 1 0 0+ 1 1 0( 0 1 1- 0 0 0- 1( 1 1+ 0( 0 0 1( 1 0- 1 1 1+ 0( 0 0+ 1( 1 1-") {
		cl := producers[step[0]-'0']
		switch step[1:] {
		case "(":
			s.check(cl.BeginTransaction())
		case "":
			at := s.began.Add(-time.Duration(100-i+i%4*3) * time.Second)
			for j := range 2 {
				cl.Produce(ctx, &kgo.Record{Topic: "t", Key: fmt.Append(nil, i), Value: make([]byte, 150_000), Timestamp: at.Add(time.Duration(j) * time.Second)}, nil)
			}
			s.check(cl.Flush(ctx))
			end += 2
		default:
			s.check(cl.EndTransaction(ctx, step[1:] == "+"))
			end++
		}
		s.await("the log has the step "+step, func() bool { return s.listOffset(-1, 0).Offset == end })
	}
}

func (s *tieredSide) deleteRecords(name string, offset int64) {
	results, err := s.adm.DeleteRecords(s.t.Context(), kadm.OffsetsList{{Topic: "t", At: offset}}.Offsets())
	s.check(err)
	s.seen["DeleteRecords: "+name] = fmt.Sprint(results["t"][0].LowWatermark, results["t"][0].Err, s.listOffset(-2, 0).Offset)
}

// do sends a request in its own version, which franz-go would limit.
func (s *tieredSide) do(req kmsg.Request) kmsg.Response {
	conn, err := wire.Dial(s.broker.Addr)
	s.check(err)
	defer conn.Close()
	resp, err := conn.Do(req)
	s.check(err)
	return resp
}

func (s *tieredSide) listOffset(timestamp int64, isolation int8) kmsg.ListOffsetsResponseTopicPartition {
	req := &kmsg.ListOffsetsRequest{
		Version: 11, ReplicaID: -1, IsolationLevel: isolation, TimeoutMillis: 10_000,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}}},
	}
	for attempt := 1; ; attempt++ {
		p := s.do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		// On a busy machine, Kafka occasionally lets a remote lookup time out. The broker under test gets no second attempt.
		if s.broker.Kind != brokers.Kafka || p.ErrorCode != kerr.RequestTimedOut.Code || attempt == 3 {
			return p
		}
	}
}

func (s *tieredSide) observe(phase string) {
	see := func(name string, values ...any) { s.seen[phase+": "+name] = strings.TrimSpace(fmt.Sprintln(values...)) }
	for timestamp := int64(-6); timestamp < 0; timestamp++ {
		p := s.listOffset(timestamp, 0)
		see(fmt.Sprint("ListOffsets ", timestamp), kerr.ErrorForCode(p.ErrorCode), p.Offset)
		see(fmt.Sprint("epoch of ListOffsets ", timestamp), p.LeaderEpoch)
	}
	tiered := s.listOffset(-5, 0).Offset
	pending := s.listOffset(-6, 0).Offset
	see("order of the tiers", tiered < 0, pending < 0, tiered < 0 || s.listOffset(-4, 0).Offset <= tiered+1 && tiered < pending)
	for age := range 115 {
		p := s.listOffset(s.began.UnixMilli()-int64(age)*1000, int8(age%2))
		// The markers have the broker's time.
		see(fmt.Sprintf("ListOffsets %d s ago", age), kerr.ErrorForCode(p.ErrorCode), p.Offset, min(p.Timestamp, s.began.UnixMilli()), p.LeaderEpoch)
	}

	start, end := s.listOffset(-2, 0).Offset, s.listOffset(-1, 0).Offset
	for offset := range end + 2 {
		for isolation := range int8(2) {
			see(fmt.Sprintf("Fetch at %d with isolation %d", offset, isolation), s.fetch(offset, isolation, start <= offset && offset < end))
		}
	}
	for offset := start; offset < end; offset += 7 {
		see(fmt.Sprint("committed records from ", offset), s.consume(offset, end))
	}
}

// fetch describes the response for a single batch.
func (s *tieredSide) fetch(offset int64, isolation int8, hasRecords bool) string {
	req := wire.FetchRequest(12, "t", map[int32]int64{0: offset}, 0, 1, 1)
	req.IsolationLevel = isolation
	req.Topics[0].Partitions[0].PartitionMaxBytes = 1
	if hasRecords {
		req.MaxWaitMillis = 5000
	}
	p := s.do(req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	var batch kmsg.RecordBatch
	_ = batch.ReadFrom(p.RecordBatches) // there may be none
	isAborted := slices.ContainsFunc(p.AbortedTransactions, func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
		return t.ProducerID == batch.ProducerID && t.FirstOffset <= batch.FirstOffset
	})
	return fmt.Sprint(kerr.ErrorForCode(p.ErrorCode), p.LogStartOffset, p.LastStableOffset, p.HighWatermark,
		batch.FirstOffset, batch.NumRecords, batch.Length, batch.Attributes, batch.PartitionLeaderEpoch, isAborted)
}

func (s *tieredSide) consume(from, end int64) (records []string) {
	cl := s.connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().At(from)}}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
	defer cancel()
	for from < end {
		fetches := cl.PollFetches(ctx)
		s.check(cmp.Or(ctx.Err(), fetches.Err()))
		for r := range fetches.RecordsAll() {
			records = append(records, fmt.Sprintf("%d:%q", r.Offset, r.Key))
			from = r.Offset + 1
		}
	}
	return records
}
