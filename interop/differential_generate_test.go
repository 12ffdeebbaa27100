//go:build differential

package interop

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

func keysOf(ks ...kmsg.Key) []int16 {
	var out []int16
	for _, k := range ks {
		out = append(out, int16(k))
	}
	return out
}

// comparedAPIs are the APIs that a single node serves without groups and transactions.
var (
	comparedAPIs = keysOf(
		kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata, kmsg.FindCoordinator,
		kmsg.ApiVersions, kmsg.CreateTopics,
		kmsg.DeleteTopics, kmsg.DeleteRecords, kmsg.InitProducerID, kmsg.OffsetForLeaderEpoch,
		kmsg.DescribeACLs,
		kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.DescribeConfigs, kmsg.AlterConfigs,
		kmsg.AlterReplicaLogDirs,
		kmsg.DescribeLogDirs, kmsg.CreatePartitions, kmsg.ElectLeaders,
		kmsg.IncrementalAlterConfigs,
		kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments, kmsg.DescribeQuorum,
		kmsg.UpdateFeatures,
		kmsg.DescribeCluster, kmsg.DescribeProducers, kmsg.GetTelemetrySubscriptions,
		kmsg.PushTelemetry,
		kmsg.ListConfigResources, kmsg.DescribeTopicPartitions,
	)
	busyAPIs = keysOf(kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.CreateTopics,
		kmsg.IncrementalAlterConfigs,
		kmsg.CreatePartitions, kmsg.DeleteRecords)
	mutatingAPIs = keysOf(kmsg.Metadata, kmsg.CreateTopics, kmsg.DeleteTopics,
		kmsg.CreatePartitions, kmsg.AlterConfigs,
		kmsg.IncrementalAlterConfigs)
)

// build generates the planned request. It is the same for both brokers, except for topic IDs and paths.
func build(p plannedRequest, s *side) kmsg.Request {
	req := kmsg.RequestForKey(p.key)
	req.SetVersion(p.version)
	g := &generator{
		rnd: rand.New(rand.NewPCG(p.seed, 1)), s: s, version: p.version, key: p.key,
		api: kmsg.NameForKey(p.key),
	}
	if d, ok := req.(interface{ Default() }); ok {
		d.Default()
	}
	g.fill(reflect.ValueOf(req).Elem(), "")
	sanitizeRequest(req)
	return req
}

// sanitizeRequest removes field combinations that would only trigger the same few known differences repeatedly.
func sanitizeRequest(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		// kmsg writes these tags at every version. Kafka closes the connection if the version predates them, whereas
		// Jocko skips unknown tags.
		for i := range req.Topics {
			for j := range req.Topics[i].Partitions {
				p := &req.Topics[i].Partitions[j]
				if req.Version < 17 {
					p.ReplicaDirectoryID = [16]byte{}
				}
				if req.Version < 18 {
					p.HighWatermark = math.MaxInt64
				}
			}
		}
		if req.Version < 15 {
			req.ReplicaState = kmsg.NewFetchRequestReplicaState()
		}
	case *kmsg.MetadataRequest:
		// Names before version 12; from then on a name or an id, never both.
		for i := range req.Topics {
			t := &req.Topics[i]
			if req.Version < 12 || (t.Topic != nil && i%2 == 0) {
				t.TopicID = [16]byte{}
			} else if t.TopicID != [16]byte{} {
				t.Topic = nil
			}
		}
	}
}

// generator fills requests with values chosen by field name. It draws the same random numbers for either broker.
type generator struct {
	rnd     *rand.Rand
	s       *side
	api     string
	key     int16
	version int16
}

func pick[T any](g *generator, from ...T) T { return from[g.rnd.IntN(len(from))] }

// mostly returns usual four times out of five.
func mostly[T any](g *generator, usual T, others ...T) T {
	n := g.rnd.IntN(5 * len(others))
	if n < len(others) {
		return others[n]
	}
	return usual
}

func (g *generator) fill(v reflect.Value, name string) {
	switch v.Kind() {
	case reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok && name != "" {
			d.Default()
		}
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if f.IsExported() && f.Name != "Version" && f.Name != "UnknownTags" {
				g.fill(v.Field(i), f.Name)
			}
		}
	case reflect.Pointer:
		if g.rnd.IntN(8) == 0 || name == "TransactionalID" || name == "TransactionID" ||
			name == "Cursor" || name == "ReplicaState" {
			return
		}
		v.Set(reflect.New(v.Type().Elem()))
		g.fill(v.Elem(), name)
	case reflect.Slice:
		g.slice(v, name)
	case reflect.Array:
		id := g.topicID()
		reflect.Copy(v, reflect.ValueOf(id))
	case reflect.String:
		v.SetString(g.text(name))
	case reflect.Bool:
		v.SetBool(g.rnd.IntN(2) == 0)
	case reflect.Float64:
		v.SetFloat(float64(g.rnd.IntN(100)))
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		if n, ok := g.number(name); ok {
			v.SetInt(n)
		}
	}
}

func (g *generator) slice(v reflect.Value, name string) {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		if name == "Records" {
			v.SetBytes(g.batch())
		} else {
			v.SetBytes([]byte{1, 2, 3})
		}
		return
	}
	n := mostly(g, 1, 0, 2, 3)
	if name == "ReplicaAssignment" || name == "Assignment" || name == "ForgottenTopics" {
		n = mostly(g, 0, 1, 2)
	}
	if n == 0 && name == "Partitions" && slices.Contains(noDuplicatesAPIs, kmsg.Key(g.key)) {
		n = 1 // Kafka omits a topic without partitions from some responses, and Jocko does not
	}
	if n == 0 && g.rnd.IntN(2) == 0 {
		return // null, or empty where there is no null
	}
	v.Set(reflect.MakeSlice(v.Type(), n, n))
	for i := range n {
		g.fill(v.Index(i), singular(name))
	}
	if slices.Contains(noDuplicatesAPIs, kmsg.Key(g.key)) {
		v.Set(g.dedupe(v))
	}
}

// noDuplicatesAPIs lists the APIs whose requests must name each topic or partition once. Given duplicates, Kafka
// keeps one, depending on hash table order, whereas Jocko responds to each.
var noDuplicatesAPIs = []kmsg.Key{
	kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.DeleteRecords, kmsg.ElectLeaders,
	kmsg.AlterReplicaLogDirs, kmsg.Metadata,
	kmsg.OffsetForLeaderEpoch, kmsg.DescribeLogDirs,
}

// dedupe drops elements that name the same topic or partition as an earlier one.
func (g *generator) dedupe(v reflect.Value) reflect.Value {
	fields := []string{"Topic", "Partition"}
	if (g.key == int16(kmsg.Produce) || g.key == int16(kmsg.Fetch)) && g.version >= 13 {
		fields[0] = "TopicID"
	}
	out := v.Slice(0, 0)
	seen := map[string]bool{}
	for i := range v.Len() {
		name := ""
		switch e := v.Index(i); e.Kind() {
		case reflect.Struct:
			for _, field := range fields {
				f := e.FieldByName(field)
				if f.IsValid() && f.Kind() == reflect.Pointer && !f.IsNil() {
					f = f.Elem()
				}
				if f.IsValid() {
					name += fmt.Sprint(f.Interface()) + "/"
				}
			}
		default:
			name = fmt.Sprint(e.Interface())
		}
		if !seen[name] {
			seen[name] = true
			out = reflect.Append(out, v.Index(i))
		}
	}
	return out
}

// singular returns the field name for the elements of a list, such as Partition for Partitions.
func singular(name string) string { return strings.TrimSuffix(name, "s") }

var (
	topicNames = []string{
		"alpha", "alpha", "alpha", "alpha", "beta", "gamma", "delta", "epsilon", "zeta", "t-0",
		"t-1", "t-2", "t-3", "t-4", "t-5",
	}
	unusualNames = []string{
		"missing", "", "bad/name", "..", ".", "sp ace", "ünïcode",
		strings.Repeat("x", 249), strings.Repeat("x", 250), "a.b", "a_b", "__x",
	}
	newNames = []string{
		"t-0", "t-1", "t-2", "t-3", "t-4", "t-5", "t-6", "t-7", "t-8", "t-9",
		"alpha",
	}
)

func (g *generator) topic() string {
	if g.api == "CreateTopics" || g.api == "DeleteTopics" {
		return mostly(g, pick(g, newNames[:10]...), append(unusualNames, "alpha")...)
	}
	return mostly(g, pick(g, topicNames...), unusualNames...)
}

func (g *generator) topicID() [16]byte {
	// Choose by name, because each broker has its own ID for a topic.
	name := pick(g, topicNames...)
	if g.api == "DeleteTopics" {
		name = pick(g, "t-0", "t-1", "t-2")
	}
	switch g.rnd.IntN(8) {
	case 0:
		return [16]byte{}
	case 1:
		return [16]byte{0xde, 0xad, 0xbe, 0xef, 1}
	}
	if id, ok := g.s.ids[name]; ok {
		return id
	}
	return [16]byte{0xde, 0xad, 0xbe, 0xef, 2}
}

func (g *generator) text(name string) string {
	switch name {
	case "Topic":
		return g.topic()
	case "ResourceName":
		return mostly(g, g.topic(), "1", "", "2", "kafka.Kafka", "client-x")
	case "ConfigName", "Name":
		return mostly(g, pick(g, configNames...), "unknown.key", "", "retention.m s")
	case "Value":
		return pick(g, configValues...)
	case "Dir":
		return mostly(g, g.s.broker.DataDir, "/nowhere", "")
	case "Feature":
		return mostly(g, "metadata.version", "unknown.feature", "")
	case "Principal":
		return pick(g, "User:alice", "alice", "")
	case "ClientSoftwareName", "ClientSoftwareVersion":
		return mostly(g, "client-1.0", "", "bad name", "-x")
	case "ClusterID":
		return "other"
	}
	return pick(g, "", "x", "*")
}

var (
	configNames = []string{
		"retention.ms", "retention.bytes", "cleanup.policy", "max.message.bytes",
		"min.insync.replicas", "compression.type",
		"segment.bytes", "segment.ms", "flush.messages", "message.timestamp.type",
		"min.cleanable.dirty.ratio",
		"index.interval.bytes", "preallocate", "unclean.leader.election.enable",
		"file.delete.delay.ms", "delete.retention.ms",
		"leader.replication.throttled.replicas",
	}
	configValues = []string{
		"86400000", "86400000", "1048576", "1048576", "delete", "compact", "compact,delete", "",
		"abc", "-1", "0", "1", "2", "0.5",
		"lz4", "zstd", "producer", "uncompressed", "true", "false", "CreateTime", "LogAppendTime",
		"99999999999999999999", " 7 ", "1e3",
	}
)

// number returns the value for a numeric field, or false to keep its default.
func (g *generator) number(name string) (int64, bool) {
	choose := func(usual int64, others ...int64) (int64, bool) {
		return mostly(g, usual, others...), true
	}
	switch name {
	case "Partition":
		return choose(0, 0, 1, 2, 3, 7, -1, 1<<31-1)
	case "NumPartitions":
		return choose(1, 2, 3, 0, -1, -2, 5)
	case "Count":
		return choose(int64(1+g.rnd.IntN(6)), 0, -1, 3)
	case "ReplicationFactor":
		return choose(1, -1, 0, 2, -2, 32767)
	case "Replica":
		return choose(1, 2, 1, -1)
	case "Acks":
		return choose(-1, 1, 1, 0, 2, -2)
	case "TimeoutMillis":
		return 10_000, true
	case "MaxWaitMillis":
		return choose(0, 20, -1)
	case "MinBytes":
		return choose(1, 0, 1_000_000, -1)
	case "MaxBytes":
		return choose(1<<20, 1<<20, 1, 0, 200, -1)
	case "PartitionMaxBytes":
		return choose(1<<20, 1<<20, 1, 0, 500, -1)
	case "IsolationLevel":
		return choose(0, 1)
	case "SessionEpoch":
		return choose(-1, 0, 3)
	case "SessionID":
		return choose(0, 12345)
	case "ReplicaID":
		return choose(-1, -1, -2)
	case "CurrentLeaderEpoch", "LastFetchedEpoch":
		return choose(-1, -1, 100, -2)
	case "LeaderEpoch":
		return choose(0, 0, 1, -1, 100)
	case "FetchOffset", "Offset":
		return choose(int64(g.rnd.IntN(20)), 0, -1, 1, 1<<40, -2)
	case "LogStartOffset":
		return -1, true
	case "Timestamp":
		return choose(batchTime+int64(g.rnd.IntN(100))*10, -1, -2, -3, -4, -5, -6, -7, 0, 1<<60)
	case "MaxNumOffsets":
		return 1, true
	case "ResourceType":
		if g.api == "DescribeConfigs" || g.api == "AlterConfigs" ||
			g.api == "IncrementalAlterConfigs" {
			return choose(2, 2, 4, 8, 16, 32, 0, 1, 99, -1)
		}
		return choose(2, 1, 3, 0, 99)
	case "Op":
		return choose(0, 1, 2, 3, 4, -1)
	case "ConfigResourceType":
		return choose(2, 4, 8, 16, 32, 0, 99)
	case "CoordinatorType":
		return pick[int64](g, 3, -1, 99), true // valid ones would create internal topics
	case "MaxVersionLevel":
		return choose(33, 34, 0, -1, 2)
	case "UpgradeType":
		return choose(1, 2, 3, 0, 9)
	case "ElectionType":
		return choose(0, 1, 5, -1)
	case "EndpointType":
		return choose(1, 2, 0, 9)
	case "ResponsePartitionLimit":
		return choose(2000, 1, 2, 0, -1)
	case "TransactionTimeoutMillis":
		return choose(60_000, 0, -1)
	case "ProducerID", "ProducerEpoch":
		return choose(-1, -1, 5)
	case "Operation", "PermissionType", "ResourcePatternType":
		return choose(3, 1, 2, 0, 99)
	}
	return 0, false
}

// batchTime is the timestamp of all generated batches. It is recent enough for every timestamp limit.
var batchTime = time.Now().UnixMilli() / 1000 * 1000

// lz4Codec is the number of LZ4 in the attributes of a batch.
const lz4Codec = 3

// batch generates the records field of a Produce request: a valid batch or one of many invalid ones.
func (g *generator) batch() []byte {
	b := g.validBatch()
	patched := func(f func([]byte)) []byte {
		p := b.Encode()
		f(p)
		wire.SetCRC(p)
		return p
	}
	switch g.rnd.IntN(40) {
	case 0:
		p := b.Encode()
		p[len(p)-1] ^= 1 // wrong checksum
		return p
	case 1:
		return patched(func(p []byte) { p[16] = 1 }) // magic
	case 2:
		return patched(func(p []byte) { p[16] = 3 })
	case 3:
		return patched(func(p []byte) { binary.BigEndian.PutUint32(p[57:], 1000) }) // record count
	case 4:
		return patched(func(p []byte) { binary.BigEndian.PutUint32(p[23:], 1000) }) // last offset delta
	case 5:
		return patched(func(p []byte) { p[22] |= 0x20 }) // control batch
	case 6:
		return patched(func(p []byte) { p[22] |= 0x10 }) // transactional
	case 7:
		// codecs that don't exist
		return patched(func(p []byte) { p[22] = p[22]&^7 | 5 + byte(g.rnd.IntN(3)) })
	case 8:
		// a codec that does not match the data
		return patched(func(p []byte) { p[22] = p[22]&^7 | 1 + byte(g.rnd.IntN(4)) })
	case 9:
		return []byte{}
	case 10:
		return nil
	case 11:
		return append(b.Encode(), g.validBatch().Encode()...) // two batches
	case 12:
		p := b.Encode()
		return p[:len(p)-3]
	case 13:
		return append(b.Encode(), 1, 2, 3)
	case 14:
		// base timestamp far ahead
		return patched(func(p []byte) { binary.BigEndian.PutUint64(p[27:], 1<<62) })
	case 15:
		b.Timestamp = batchTime - 400*24*3600*1000
		return b.Encode()
	case 16:
		b.Timestamp = batchTime + 2*24*3600*1000
		return b.Encode()
	case 17:
		b.Records = nil
		return b.Encode()
	case 18:
		// base offset: brokers set it
		return patched(func(p []byte) { binary.BigEndian.PutUint64(p, 77) })
	case 19:
		b.Attributes = 8 // append time, from a client
		return b.Encode()
	case 20:
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = 900+int64(g.rnd.IntN(2)),
			int16(g.rnd.IntN(2)), int32(g.rnd.IntN(3))
		return b.Encode()
	case 21, 22:
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = 900, 0, 0
		return b.Encode()
	case 23:
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = 7, -1, 0
		return b.Encode()
	case 24:
		// The last byte of an LZ4 frame belongs to its content checksum, which Jocko verifies and Kafka ignores (decision 0003).
		// Accepting that difference would also hide every other UNKNOWN_SERVER_ERROR for a batch that Kafka stores.
		if b.Codec == lz4Codec {
			b.Codec = 0
		}
		return patched(func(p []byte) { p[len(p)-1] = 0x7f }) // inside the last record
	case 25:
		return patched(func(p []byte) { binary.BigEndian.PutUint32(p[8:], 10) }) // batch length
	case 26:
		return patched(func(p []byte) { binary.BigEndian.PutUint32(p[57:], 0) })
	}
	return b.Encode()
}

func (g *generator) validBatch() *wire.Batch {
	codec := int8(mostly(g, 0, 1, 2, 3, 4))
	b := wire.Values(codec, batchTime+int64(g.rnd.IntN(100))*10)
	for i := range 1 + g.rnd.IntN(4) {
		r := kmsg.NewRecord()
		r.Value = []byte(strings.Repeat("some text ", 1+g.rnd.IntN(mostly(g, 10, 100, 400))))
		r.TimestampDelta64 = int64(i)
		if g.rnd.IntN(3) > 0 {
			r.Key = []byte{byte('a' + g.rnd.IntN(5))}
		}
		if g.rnd.IntN(4) == 0 {
			r.Headers = []kmsg.Header{{Key: "h", Value: nil}}
		}
		b.Records = append(b.Records, r)
	}
	return b
}

// frameCorruptors corrupt an encoded request. A frame starts with the size, API key, version and correlation ID.
var frameCorruptors = []func([]byte, *rand.Rand) []byte{
	// Truncated body with a matching size.
	func(p []byte, rnd *rand.Rand) []byte { return resized(p[:max(14, len(p)-1-rnd.IntN(8))]) },
	// Trailing bytes.
	func(p []byte, _ *rand.Rand) []byte { return resized(append(p, 0, 0, 0)) },
	// Versions above and below the supported range.
	func(p []byte, _ *rand.Rand) []byte { binary.BigEndian.PutUint16(p[6:], 99); return p },
	func(p []byte, _ *rand.Rand) []byte { binary.BigEndian.PutUint16(p[6:], 0xffff); return p },
	// API keys that never existed or were removed.
	func(p []byte, rnd *rand.Rand) []byte {
		binary.BigEndian.PutUint16(p[4:], []uint16{4, 5, 6, 7, 95, 1000, 0xffff}[rnd.IntN(7)])
		return p
	},
	// Invalid frame sizes.
	func(p []byte, _ *rand.Rand) []byte { binary.BigEndian.PutUint32(p, 0xffffffff); return p },
	func(p []byte, _ *rand.Rand) []byte { binary.BigEndian.PutUint32(p, 0x7fffffff); return p },
	func(p []byte, _ *rand.Rand) []byte { binary.BigEndian.PutUint32(p, 0); return p[:4] },
	func(p []byte, _ *rand.Rand) []byte { return resized(p[:7]) },
	// A client id that is longer than the frame.
	func(p []byte, _ *rand.Rand) []byte { binary.BigEndian.PutUint16(p[12:], 0x7ff0); return p },
}

func resized(p []byte) []byte {
	binary.BigEndian.PutUint32(p, uint32(len(p)-4))
	return p
}
