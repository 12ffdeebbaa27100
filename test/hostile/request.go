package hostile

import (
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/protocol/schema"
)

// longString leaves space for the suffix that a broker appends to make a member ID.
const longString = math.MaxInt16 - 64

var loadRequests = sync.OnceValue(func() map[protocol.Key]*schema.Message {
	messages, err := schema.Load()
	if err != nil {
		panic("BUG: " + err.Error())
	}
	byKey := make(map[protocol.Key]*schema.Message)
	for _, m := range messages {
		if m.Kind == schema.Request {
			byKey[protocol.Key(m.Key)] = m
		}
	}
	return byKey
})

// A path names a field by the fields that lead to it, as in ".Topics.Partitions".
type path = string

// walk calls visit for each field that a version of a request has.
func walk(m *schema.Message, version int16, at path, fields []schema.Field, visit func(path, *schema.Field)) {
	for i := range fields {
		f := &fields[i]
		if !f.Versions.Contains(version) {
			continue
		}
		visit(at+"."+f.Name, f)
		if f.Struct {
			walk(m, version, at+"."+f.Name, fieldsOf(m, f), visit)
		}
	}
}

// fieldsOf returns the fields of a field's struct. The shared structs of requests contain no further structs.
func fieldsOf(m *schema.Message, f *schema.Field) []schema.Field {
	if f.IsShared {
		return m.Struct(f.Type).Shared.Fields
	}
	return m.Struct(f.Type).Fields
}

// A shape says how a request differs from a small one that the broker accepts.
type shape struct {
	list     path // the array that has count elements
	count    int
	distinct bool // the elements of list differ from each other
	null     bool // nullable arrays are null, which usually selects everything

	long     path // the string or byte field that is as long as possible
	longIDs  bool // so are all group and transactional IDs outside of list, and the client ID
	sameID   bool // all requests name the same group or transactional ID, and differ in their other names
	pattern  string
	maxWaits bool
	records  func(serial int) []byte
}

// builder fills in one request.
type builder struct {
	shape
	target  *Target
	message *schema.Message
	version int16
	serial  int // makes the names of groups, members and producers unique
	element int // index in list, if distinct
	inList  bool
	fields  map[fieldKey]fieldInfo
}

// build returns a request with its length prefix.
func (t *Target) build(key protocol.Key, version int16, s shape, serial int) []byte {
	b := builder{shape: s, target: t, message: loadRequests()[key], version: version, serial: serial}
	b.fields = make(map[fieldKey]fieldInfo)
	request := key.NewRequest()
	request.Default()
	b.fillStruct(reflect.ValueOf(request).Elem(), "", b.message.Fields)
	if key.IsAdminOperation() {
		request, version = protocol.NewAdminEnvelope(request, int32(b.chooseInt(&schema.Field{Name: "TimeoutMs"}, 0))), 0
	}
	return encodeRequest(request, version, pad("hostile", s.longIDs))
}

func encodeRequest(request protocol.Message, version int16, clientID string) []byte {
	e := protocol.NewEncoder()
	at := e.Reserve(4)
	(&protocol.RequestHeader{Key: request.Key(), Version: version, ClientID: &clientID}).Encode(e)
	request.Encode(e, version)
	e.PatchInt32(at, int32(e.Size()-4))
	return e.Bytes()
}

func pad(s string, long bool) string {
	if !long {
		return s
	}
	return s + strings.Repeat("x", longString-len(s))
}

func (b *builder) fillStruct(v reflect.Value, at path, fields []schema.Field) {
	if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
		d.Default()
	}
	for i := range fields {
		f := &fields[i]
		if f.Versions.Contains(b.version) {
			found := b.findField(v.Type(), at, f)
			b.fillField(v.Field(found.index), found.at, f)
		}
	}
}

type fieldKey struct {
	parent path
	field  *schema.Field
}

type fieldInfo struct {
	index int // in the generated struct
	at    path
}

// findField caches its results, because it is called for every element of a long list.
func (b *builder) findField(parent reflect.Type, at path, f *schema.Field) fieldInfo {
	if found, ok := b.fields[fieldKey{at, f}]; ok {
		return found
	}
	name := strings.ToUpper(f.Name[:1]) + f.Name[1:]
	if f.Name == "Key" && b.key() == protocol.FindCoordinator {
		name = "CoordinatorKey" // the message has a method Key
	}
	field, ok := parent.FieldByName(name)
	if !ok {
		panic("BUG: " + parent.Name() + " has no field " + name)
	}
	found := fieldInfo{field.Index[0], at + "." + f.Name}
	b.fields[fieldKey{at, f}] = found
	return found
}

// emptyByDefault lists the arrays and structs that would make the broker reject a request early.
var emptyByDefault = []string{
	"Assignments", "AcknowledgementBatches", "ForgottenTopicsData", "TopicPartitions", "ActiveTasks", "StandbyTasks",
	"WarmupTasks", "TaskOffsets", "TaskEndOffsets", "SourceTopicRegex", "StateChangelogTopics", "RepartitionSinkTopics",
	"RepartitionSourceTopics", "CopartitionGroups", "Cursor", "ConfigurationKeys", "StatesFilter", "TypesFilter",
	"StateFilters", "ProducerIdFilters",
}

func (b *builder) fillField(v reflect.Value, at path, f *schema.Field) {
	attacked := strings.HasPrefix(b.list+".", at+".") || strings.HasPrefix(b.long+".", at+".")
	switch {
	case !attacked && f.Array && b.null && f.Nullable.Contains(b.version):
		v.SetZero()
	case b.key() == protocol.DescribeHistory && f.Name == "Scope":
		v.SetInt(int64(protocol.HistoryOfBroker) + int64(b.serial%3))
	case !attacked && (f.IsExtension() || slices.Contains(emptyByDefault, f.Name)):
		if f.Array {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
	case at == b.list:
		v.Set(reflect.MakeSlice(v.Type(), b.count, b.count))
		b.inList = true
		for i := range b.count {
			if i > 0 && !b.distinct {
				v.Index(i).Set(v.Index(0))
				continue
			}
			b.element = i
			b.fillValue(v.Index(i), at, f)
		}
		b.element = 0
		b.inList = false
	case f.Array:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		b.fillValue(v.Index(0), at, f)
	default:
		b.fillValue(v, at, f)
	}
}

func (b *builder) fillValue(v reflect.Value, at path, f *schema.Field) {
	if f.Type == "string" {
		if s, ok := b.chooseString(at, f); ok && v.Kind() == reflect.Pointer {
			v.Set(reflect.ValueOf(&s))
		} else if ok {
			v.SetString(s)
		}
		return
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	switch {
	case f.Struct:
		b.fillStruct(v, at, fieldsOf(b.message, f))
	case f.Type == "records" && b.records != nil:
		v.SetBytes(b.records(b.serial<<20 + b.element))
	case f.Type == "records":
		v.SetBytes(newBatch(record.None, record.NoProducerID, []byte("value")))
	case f.Type == "bytes":
		v.SetBytes([]byte(pad("\x00\x00\x00\x00\x00\x00\xff\xff\xff\xff", at == b.long))) // an empty subscription
	case f.Type == "uuid" && f.Name == "TopicId" && b.identifiesTopicsByID():
		id := b.target.topicID
		id[0] ^= byte(b.element)
		id[1] ^= byte(b.element >> 8)
		v.Set(reflect.ValueOf(id))
	case f.Type == "bool":
		v.SetBool(strings.HasPrefix(f.Name, "Include") || v.Bool())
	case v.CanInt():
		v.SetInt(b.chooseInt(f, v.Int()))
	}
}

// identifiesTopicsByID reports whether topic IDs are set. Some APIs reject an entry that has both a name and an ID.
func (b *builder) identifiesTopicsByID() bool {
	return !slices.Contains([]protocol.Key{protocol.Metadata, protocol.DeleteTopics, protocol.CreateTopics}, b.key())
}

func (b *builder) key() protocol.Key { return protocol.Key(b.message.Key) }

// chooseString returns a value, chosen by the field's name, that the attacker is authorized for. It returns false to
// keep the default.
func (b *builder) chooseString(at path, f *schema.Field) (string, bool) {
	name, long := f.Name, at == b.long
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(name, part) })
	}
	suffix := ""
	if b.element > 0 {
		suffix = "-" + strconv.Itoa(b.serial) + "-" + strconv.Itoa(b.element) // a repeated attack must not find its topics
	}
	unique := b.target.Prefix + strconv.Itoa(b.serial) + suffix
	switch {
	case has("Regex", "Pattern") && b.pattern != "":
		return b.pattern, true
	case has("Instance", "Regex", "Pattern", "Assignor", "ClusterId", "Owner") && !long && !f.Array:
		return "", false
	case has("MemberId") && !long && !b.inList && b.key() < protocol.ConsumerGroupHeartbeat:
		return "", true // a classic member gets its ID from the broker
	case b.sameID && isGroupOrTransactionalID(at):
		return b.target.Prefix + "same", true
	case has("Group", "Transactional", "ResourceName", "CoordinatorKeys") || name == "Key" && at == ".Key":
		return pad(unique, long || b.longIDs && !b.inList), true
	case strings.HasSuffix(at, "Configs.Name") && b.key() == protocol.CreateTopics:
		return pad("retention.ms"+suffix, long), true
	case strings.HasSuffix(at, "Configs.Name"):
		return pad("consumer.session.timeout.ms"+suffix, long), true
	case name == "Value":
		return pad("50000", long), true
	case name == "ProtocolType":
		return pad("consumer", long), true
	case name == "PrincipalType":
		return pad("User", long), true
	case strings.Contains(at, "Topic") && b.key() != protocol.CreateTopics && b.key() != protocol.DeleteTopics:
		return pad(b.target.Topic()+suffix, long), true
	}
	return pad(unique, long), true
}

func (b *builder) chooseInt(f *schema.Field, byDefault int64) int64 {
	const groupResource = 32
	name := strings.TrimPrefix(f.Name, "V3AndBelow")
	switch {
	case name == "SessionTimeoutMs", name == "TransactionTimeoutMs":
		return 300_000
	case strings.HasSuffix(name, "imeoutMs"), name == "MaxWaitMs", name == "MinBytes":
		if b.maxWaits {
			return math.MaxInt32
		}
		return 1
	case strings.HasSuffix(name, "MaxBytes"), name == "MaxRecords", name == "BatchSize":
		return 1 << 20
	case name == "Acks", name == "NumPartitions", name == "ReplicationFactor":
		return 1
	case name == "Count":
		return 2 * topicPartitions
	case name == "ReplicaId":
		return -1
	case name == "SessionEpoch":
		return 0
	case name == "ResourceType":
		return groupResource // any name has configs
	case f.HasDefault:
		return byDefault
	case f.Array, name == "Index", name == "Partition", name == "PartitionIndex":
		return int64(b.element)
	}
	return 0
}

func newBatch(codec record.Codec, producer record.ProducerID, value []byte) []byte {
	b := record.NewBuilder(codec, 0)
	if producer != record.NoProducerID {
		b.SetProducer(producer, 0, 0, false)
	}
	b.Append(time.Now().UnixMilli(), nil, value)
	return b.Build()
}
