package copier

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/jockotest"
)

// newKeyedRecords returns records with distinct values, which a partitioner has placed.
func newKeyedRecords(from, count, valueBytes int, p records.Partitioner, partitions int) (all []*kgo.Record) {
	place := p.NewFunc(partitions)
	for i := from; i < from+count; i++ {
		key := fmt.Appendf(nil, "key-%d", i%50)
		all = append(all, &kgo.Record{Partition: place(key), Key: key, Value: fmt.Appendf(nil, "%0*d", valueBytes, i)})
	}
	return all
}

// readByKey returns the values of each key in their order, and fails if a key is not where a partitioner puts it.
func (s *site) readByKey(topic string, p records.Partitioner) [][]string {
	byKey := make([][]string, 50)
	place := p.NewFunc(s.open(topic).Describe().Partitions)
	s.read(topic, func(r *records.Record) string {
		var key int
		if _, err := fmt.Sscanf(string(r.Key), "key-%d", &key); err != nil {
			return ""
		}
		if want := place(r.Key); r.Partition() != want {
			s.t.Fatalf("%s is in partition %d of %s, want %d", r.Key, r.Partition(), topic, want)
		}
		byKey[key] = append(byKey[key], strings.TrimLeft(string(r.Value), "0"))
		return ""
	})
	return byKey
}

// The runs are killed at random requests, while other producers write to both topics. The target's small batches divide each round.
func TestRepeatedCopyNeitherLosesNorDuplicates(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { repeatKilledCopy(t, seed) })
		})
	}
}

func repeatKilledCopy(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 0))
	s := newSite(t)
	s.CreateTopic("source", 3)
	s.CreateTopic("target", []int{1, 3, 5}[seed%3], jockotest.TopicConfig("max.message.bytes", "2000"))
	produced := 1000
	s.produce("source", newKeyedRecords(0, produced, 100, records.Murmur2, 3)...)
	openSource := func() Source { return s.open("source") }
	usesFile := seed%2 == 1
	if usesFile {
		var file bytes.Buffer
		check(t, ToFile(t.Context(), openSource(), &file, newOptions(), new(Counts)))
		openSource = func() Source {
			source, err := OpenFile(bytes.NewReader(file.Bytes()), "file", FileRange{Start: records.Start{Absolute: true}})
			check(t, err)
			return source
		}
	}
	partialRuns := 0
	for run := 0; ; run++ {
		f := new(fuse)
		f.remaining.Store(1000)
		target := s.newTarget("target")
		target.Cluster, target.MayAppend = s.connectWith(f.wrap(s.Dial)), true
		f.remaining.Store(15 + r.Int64N(25) + 3*int64(run))
		written, err := s.copyTo(openSource(), target)
		if err == nil {
			break
		}
		if run == 100 {
			t.Fatal(err)
		}
		if written > 0 {
			partialRuns++
		}
		s.produce("target", &kgo.Record{Value: []byte("of another producer")})
		if !usesFile {
			s.produce("source", newKeyedRecords(produced, 20, 100, records.Murmur2, 3)...)
			produced += 20
		}
	}
	if partialRuns == 0 {
		t.Error("no run was killed while it wrote")
	}
	if written, err := s.copyTo(openSource(), s.newTarget("target")); written != 0 || err != nil {
		t.Errorf("a complete copy has written %d more records, %v", written, err)
	}
	expectEqual(t, s.readByKey("target", records.Murmur2), s.readByKey("source", records.Murmur2))
}

func TestCopyOfSeveralRoundsOutlastsLostResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.CreateTopic("source", 2)
		s.produce("source", newKeyedRecords(0, 3*roundBytes/100_000, 100_000, records.Murmur2, 2)...)
		lost := s.AddFault(jockotest.FaultRule{API: "Produce", Topic: "target", Count: 3, DropResponse: true})
		rejected := s.AddFault(jockotest.FaultRule{API: "Produce", Topic: "target", Count: 3, Error: "NOT_ENOUGH_REPLICAS"})
		unsaved := s.AddFault(jockotest.FaultRule{API: "OffsetCommit", Count: 2, DropResponse: true})
		_, err := s.copyTo(s.open("source"), s.newTarget("target"))
		check(t, err)
		if hits := lost.Hits() + rejected.Hits() + unsaved.Hits(); hits != 8 {
			t.Errorf("the faults have %d hits", hits)
		}
		expectEqual(t, s.readByKey("target", records.Murmur2), s.readByKey("source", records.Murmur2))
	})
}

func TestConcurrentRunsCopyEachRecordOnce(t *testing.T) {
	for _, delay := range []time.Duration{0, 300 * time.Millisecond, time.Second, 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.CreateTopic("source", 1)
			s.CreateTopic("target", 1, jockotest.TopicConfig("max.message.bytes", "2000"))
			s.produce("source", newKeyedRecords(0, 500, 100, records.Murmur2, 1)...)
			s.AddFault(jockotest.FaultRule{API: "Produce", Count: -1, Delay: 200 * time.Millisecond})
			results := make(chan error)
			for i := range 2 {
				source, target := s.open("source"), s.newTarget("target")
				target.Cluster, target.MayAppend = s.connectWith(s.Dial), true
				go func() {
					time.Sleep(time.Duration(i) * delay)
					_, err := s.copyTo(source, target)
					results <- err
				}()
			}
			if err := errors.Join(<-results, <-results); err != nil {
				expectError(t, err, errOtherRun.Error())
			}
			_, err := s.copyTo(s.open("source"), s.newTarget("target"))
			check(t, err)
			expectEqual(t, s.readByKey("target", records.Murmur2), s.readByKey("source", records.Murmur2))
		})
	}
}

func TestStoredProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.CreateTopic("source", 1)
		s.CreateTopic("target", 1)
		s.produce("source", newKeyedRecords(0, 5, 1, records.Murmur2, 1)...)
		if got := identifyCopy(&Description{ClusterID: "c", Topic: "t", ID: "i"}, "s"); got != "6f8c0b.384113b8e322" {
			t.Errorf("the identity of a copy has changed to %s", got)
		}
		state := fmt.Sprintf(`{"jocko_topic_copy":%q,"target_id":%q,"owner":"A","saves":3,"placement":{"keeps_partitions":true,"partitioner":""},`+
			`"owns_target":true,"complete":false,"records":2,"examined":2,"read_at_ms":5,"bytes":90,"positions":[2],`+
			`"round":{"ends":[4],"partitions":1,"producer_id":7,"producer_epoch":0,"writes":[{"p":0,"o":0,"s":0,"n":2}]}}`,
			identifyCopy(s.open("source").Describe(), ""), s.open("target").Describe().ID)
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "target", At: -1, LeaderEpoch: -1, Metadata: state})
		check(t, s.Admin.CommitAllOffsets(t.Context(), "g", offsets))
		target := s.newTarget("target")
		target.Group = "g"
		_, err := s.copyTo(s.open("source"), target)
		check(t, err)
		expectEqual(t, s.read("target", func(r *records.Record) string { return string(r.Value) }), [][]string{{"2", "3", "4"}})
	})
}

func TestKeysGoWhereTheTargetsProducersPutThem(t *testing.T) {
	for _, p := range []records.Partitioner{records.Murmur2, records.CRC32, records.FNV1a} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.CreateTopic("table", 4)
			s.produce("table", newKeyedRecords(0, 100, 1, p, 4)...)
			resized := s.newTarget("resized")
			resized.Partitions = 3
			_, err := s.copyTo(s.open("table"), resized)
			check(t, err)
			expectEqual(t, s.readByKey("resized", p), s.readByKey("table", p))

			for _, partitions := range []int{1, 4} { // Every record of the gap is in its first partition.
				gap, table := fmt.Sprint("gap-", partitions), s.newTarget("table")
				s.CreateTopic(gap, partitions)
				s.produce(gap, newKeyedRecords(100, 50, 1, p, 1)...)
				table.MayAppend = true
				_, err = s.copyTo(s.open(gap), table)
				check(t, err)
			}
			if count := len(slices.Concat(s.readByKey("table", p)...)); count != 200 {
				t.Errorf("the table has %d records", count)
			}
		})
	}
}

func TestUnknownPartitionerIsNotGuessed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.CreateTopic("source", 1)
		s.CreateTopic("target", 4)
		s.produce("source", newKeyedRecords(0, 5, 1, records.Murmur2, 1)...)
		s.produce("target", newKeyedRecords(0, 50, 1, records.Murmur2, 1)...)
		target := s.newTarget("target")
		target.MayAppend = true
		_, err := s.copyTo(s.open("source"), target)
		expectError(t, err, "choose one with --partitioner")
		target.Partitioner = records.CRC32
		if written, err := s.copyTo(s.open("source"), target); written != 5 || err != nil {
			t.Errorf("wrote %d records, %v", written, err)
		}
	})
}

func TestTranslatedKeysMoveToTheirNewPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, other := newSite(t), newSite(t)
		other.register("unrelated-value", "avro", `"string"`)
		id := source.register("t-key", "avro", `"int"`)
		source.CreateTopic("t", 4)
		place := records.CRC32.NewFunc(4)
		for i := range byte(60) {
			key := []byte{0, 0, 0, 0, byte(id), 2 * i}
			source.produce("t", &kgo.Record{Partition: place(key), Key: key})
		}
		_, err := other.copyTo(source.open("t"), other.newTarget("t"))
		check(t, err)
		placed := other.read("t", func(r *records.Record) string {
			if r.Key[4] == byte(id) || r.Partition() != place(r.Key) {
				return ""
			}
			return "right"
		})
		if count := len(slices.Concat(placed...)); count != 60 {
			t.Errorf("%d of 60 keys have their new ID and its partition", count)
		}
	})
}

func TestDataIsNotMistakenForAnotherSchema(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, other := newSite(t), newSite(t)
		source.register("orders-value", "avro", `"long"`)
		other.register("a-value", "avro", `"string"`)
		other.register("b-value", "avro", `"int"`)
		copyValue := func(topic, value string, use SchemaUse) error {
			if use == DetectSchemas {
				source.CreateTopic(topic, 1)
				source.produce(topic, &kgo.Record{Value: []byte(value)})
			}
			o := newOptions()
			o.ValueSchemas = use
			return ToTopic(t.Context(), source.open(topic), other.newTarget(topic), o, new(Counts))
		}
		check(t, copyValue("long", "\x00\x00\x00\x00\x01\x00\x00\x07", DetectSchemas))
		expectError(t, copyValue("ambiguous", "\x00\x00\x00\x00\x01\x80\x80\x07", DetectSchemas), "may be a 64-bit integer")
		expectError(t, copyValue("unknown", "\x00\x00\x00\x00\x02\x0e", DetectSchemas), "would decode the value with its own schema")
		expectError(t, copyValue("unassigned", "\x00\x00\x00\x00\x09\x0e", DetectSchemas), "would decode the value with its own schema")
		for _, topic := range []string{"long", "ambiguous", "unknown"} {
			check(t, copyValue(topic, "", IgnoreSchemas))
			expectEqual(t, other.read(topic, describeBytes), source.read(topic, describeBytes))
		}
	})
}

func TestCopyLeavesASubjectItsLatestVersion(t *testing.T) {
	const withFields = `{"type":"record","name":"R","fields":[{"name":"a","type":"int"}%s]}`
	older, newer := fmt.Sprintf(withFields, ""), fmt.Sprintf(withFields, `,{"name":"b","type":"int","default":0}`)
	synctest.Test(t, func(t *testing.T) {
		source, other := newSite(t), newSite(t)
		latest := other.register("t-value", "avro", newer)
		source.CreateTopic("t", 1)
		id := source.register("t-value", "avro", older)
		for range 2 {
			source.produce("t", &kgo.Record{Value: []byte{0, 0, 0, 0, byte(id), 2}})
			_, err := other.copyTo(source.open("t"), other.newTarget("t"))
			check(t, err)
		}
		expectEqual(t, other.read("t", other.describeDecoded()), source.read("t", source.describeDecoded()))
		versions, err := other.Registry.Versions(schemaregistry.IncludeDeleted(t.Context()), "t-value")
		check(t, err)
		if v, err := other.Registry.Get(t.Context(), "t-value", schemaregistry.Latest); v.ID != latest || len(versions) != 2 {
			t.Errorf("the subject has the versions %v, and the latest is %+v, %v", versions, v, err)
		}
	})
}

func TestRepeatedCopyReportsWhatItHasMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.CreateTopic("source", 1, jockotest.TopicConfig("cleanup.policy", "compact,delete"), jockotest.TopicConfig("delete.retention.ms", "60000"))
		copyMore := func(trimTo int64, want ...string) {
			t.Helper()
			s.produce("source", newKeyedRecords(0, 3, 1, records.Murmur2, 1)...)
			_, err := s.Admin.DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: "source", At: trimTo}}.Offsets())
			check(t, err)
			var warnings []string
			o := newOptions()
			o.OnWarning = func(text string) { warnings = append(warnings, text) }
			check(t, ToTopic(t.Context(), s.open("source"), s.newTarget("target"), o, new(Counts)))
			if !slices.EqualFunc(warnings, want, strings.Contains) {
				t.Errorf("got the warnings %q, want %q", warnings, want)
			}
		}
		copyMore(1)
		copyMore(3)
		copyMore(8, "the source has deleted 2 offsets")
		time.Sleep(2 * time.Minute)
		copyMore(8, "may keep keys that were deleted since")
	})
}

func TestCopyStopsBeforeRetentionDeletesIt(t *testing.T) {
	const day = 24 * time.Hour
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.CreateTopic("source", 1, jockotest.TopicConfig("retention.ms", fmt.Sprint((10*day).Milliseconds())))
		for _, age := range []time.Duration{12 * day, 8 * day, 0} { // The source keeps the first only until its segment expires.
			s.produce("source", &kgo.Record{Value: make([]byte, 1000), Timestamp: time.Now().Add(-age)})
		}
		for name, c := range map[string]struct {
			target TopicTarget
			want   string
		}{
			"same":       {},
			"shorter":    {TopicTarget{Configs: map[string]string{"retention.ms": "604800000"}}, "would delete it at once"},
			"smaller":    {TopicTarget{Configs: map[string]string{"retention.bytes": "100"}}, "would exceed the topic's retention.bytes"},
			"allowed":    {target: TopicTarget{Configs: map[string]string{"retention.ms": "604800000"}, AllowsExpired: true}},
			"new-times":  {target: TopicTarget{Configs: map[string]string{"retention.ms": "604800000"}, UsesNewTimestamps: true}},
			"compacting": {TopicTarget{Configs: map[string]string{"cleanup.policy": "compact"}}, "the record has no key"},
		} {
			c.target.Cluster, c.target.Name, c.target.IsSourceRegistry = s.Cluster, name, func(bool) bool { return true }
			written, err := s.copyTo(s.open("source"), &c.target)
			if c.want != "" && written == 0 {
				expectError(t, err, c.want)
			} else if c.want != "" || written != 3 || err != nil {
				t.Errorf("%s: wrote %d records, %v", name, written, err)
			}
		}
	})
}

func TestClaimFailsIfAnotherRunHasSavedSinceThePlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		s.CreateTopic("target", 1)
		late := progressStore{adm: s.newTarget("target").Admin, group: "g", topic: "target", owner: "late"}
		early := late
		early.owner = "early"
		_, err := late.loadIdle(t.Context())
		check(t, err)
		check(t, early.claim(t.Context(), progress{Copy: "c"}))
		expectError(t, late.claim(t.Context(), progress{Copy: "c"}), errOtherRun.Error())
	})
}
