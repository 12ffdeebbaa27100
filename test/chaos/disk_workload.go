package chaos

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// MetadataState is the metadata in effect from a given file system operation onward.
type MetadataState struct {
	begun, done int64 // when the change began, and when it was acknowledged
	topics      map[string]TopicState
}

// DiskWorkload runs a seeded, sequential workload against an in-memory broker and records when each change happened.
type DiskWorkload struct {
	t       *testing.T
	rnd     *rand.Rand
	fs      *vfs.Mem
	c       *Client
	history *RecordHistory
	names   map[string]map[string]string // configs of topics that live or lived
	states  []MetadataState
	writers []*WorkloadStream
	ordinal int
	touched string // topic of the last change
}

// WorkloadStream is a stream of the workload.
type WorkloadStream struct {
	s        *Stream
	producer int64
	epoch    int16
	seq      int32
}

// NewDiskWorkload returns a workload for a broker on fs. It is deterministic for a given seed.
func NewDiskWorkload(t *testing.T, fs *vfs.Mem, c *Client, seed uint64) *DiskWorkload {
	s := &DiskWorkload{
		t: t, rnd: rand.New(rand.NewPCG(seed, 5)), fs: fs, c: c, history: NewRecordHistory(),
		names: map[string]map[string]string{},
	}
	s.states = []MetadataState{{topics: map[string]TopicState{}}}
	return s
}

// Now is the number of operations that the file system has seen.
func (s *DiskWorkload) Now() int64 { return int64(s.fs.Ops()) }

// State returns a copy of the latest metadata, to modify and pass to RecordState.
func (s *DiskWorkload) State() map[string]TopicState {
	out := maps.Clone(s.states[len(s.states)-1].topics)
	for name, t := range out {
		t.Starts = maps.Clone(t.Starts)
		out[name] = t
	}
	return out
}

// RecordState records a metadata change that started at operation begun.
func (s *DiskWorkload) RecordState(begun int64, topics map[string]TopicState) {
	s.states = append(s.states, MetadataState{begun, s.Now(), topics})
}

// Create creates a topic. Names must not be reused. It fails like Client.CreateTopic.
func (s *DiskWorkload) Create(name string, partitions int32, configs map[string]string) error {
	begun := s.Now()
	s.touched = name
	configs = maps.Clone(configs)
	configs["retention.ms"] = "1000000000"
	if err := s.c.CreateTopic(name, partitions, configs); err != nil {
		return err
	}
	s.names[name] = configs
	topics, err := s.c.Topics()
	if err != nil {
		return err
	}
	next := s.State()
	next[name] = TopicState{
		ID: topics[name].id, Partitions: int(partitions),
		retention: configs["retention.ms"], Starts: map[int32]int64{},
	}
	s.RecordState(begun, next)
	for i := range partitions {
		w := &WorkloadStream{s: s.history.NewStream(Partition{name, i}, false), producer: -1}
		if s.rnd.IntN(2) == 0 {
			if w.producer, w.epoch, err = s.c.InitProducerID(); err != nil {
				return err
			}
		}
		s.writers = append(s.writers, w)
	}
	return nil
}

// Write sends one batch. It fails like Client.Produce, and the batch then counts as sent but unacknowledged.
func (s *DiskWorkload) Write(w *WorkloadStream) error {
	codecs := []record.Codec{
		record.None, record.None, record.Gzip, record.Snappy, record.LZ4,
		record.Zstd,
	}
	n, begun := 1+s.rnd.IntN(5), s.Now()
	first := s.history.Send(w.s, n, begun)
	b := record.NewBuilder(codecs[s.rnd.IntN(len(codecs))], 0)
	if w.producer >= 0 {
		b.SetProducer(record.ProducerID(w.producer), record.ProducerEpoch(w.epoch), w.seq, false)
		w.seq += int32(n)
	}
	size := 300
	if s.rnd.IntN(8) == 0 {
		size = 3000
	}
	for i := range n {
		k := RecordID{first.Stream, first.Number + int32(i)}
		b.Append(time.Now().UnixMilli(), k.Key(), k.Value(s.rnd.IntN(size)))
	}
	acks := []int16{1, -1}[s.rnd.IntN(2)]
	if configs := s.names[w.s.to.Topic]; durable(configs) && !durableWithAcksOne(configs) {
		acks = -1 // The checks accept no loss in this topic, and acks=1 does not wait for the disk.
	}
	offset, err := s.c.Produce(w.s.to, b.Build(), acks)
	if err != nil {
		w.producer = -1 // the outcome is unknown, so the sequence numbers cannot be reused
		return err
	}
	s.history.Acknowledge(w.s.to, first, n, offset, s.Now())
	return nil
}

// CreateTopics creates the initial topics. It fails like Create.
func (s *DiskWorkload) CreateTopics() error {
	for _, topic := range []struct {
		name       string
		partitions int32
		configs    map[string]string
	}{
		{"default", 2, map[string]string{}},
		{"rolled", 2, map[string]string{"internal.segment.bytes": "20000", "index.interval.bytes": "1000"}},
		{"flushed", 1, map[string]string{"flush.messages": "1", "internal.segment.bytes": "20000", "index.interval.bytes": "1000"}},
		{"cached", 1, map[string]string{"write.caching": "true"}},
		{"cached-rolled", 1, map[string]string{"write.caching": "true", "internal.segment.bytes": "20000", "index.interval.bytes": "1000"}},
	} {
		if err := s.Create(topic.name, topic.partitions, topic.configs); err != nil {
			return fmt.Errorf("create %s: %w", topic.name, err)
		}
	}
	return nil
}

// Step performs one random operation. It fails if a request of that operation does.
func (s *DiskWorkload) Step() error {
	switch n := s.rnd.IntN(100); {
	case n < 80:
		return s.Write(s.writers[s.rnd.IntN(len(s.writers))])
	case n < 84:
		s.ordinal++
		configs := []map[string]string{{}, {}, {"write.caching": "true"}, {"flush.messages": "1", "write.caching": "true"}}[s.rnd.IntN(4)]
		return s.Create(fmt.Sprintf("extra-%d", s.ordinal), 1, configs)
	case n < 87:
		return s.delete(false)
	case n < 89:
		return s.delete(true)
	case n < 94:
		return s.Configure()
	case n < 96:
		return s.addPartition()
	default:
		return s.DeleteRecords()
	}
}

// pick returns a random existing topic.
func (s *DiskWorkload) pick() string {
	names := slices.Sorted(maps.Keys(s.states[len(s.states)-1].topics))
	s.touched = names[s.rnd.IntN(len(names))]
	return s.touched
}

// delete deletes a random topic unless it is an initial one. If recreate is set, it creates a replacement with new
// streams.
func (s *DiskWorkload) delete(recreate bool) error {
	name := s.pick()
	if len(name) < 6 || name[:6] != "extra-" {
		return nil
	}
	begun, configs := s.Now(), s.names[name]
	s.touched = name
	if err := s.c.DeleteTopic(name); err != nil {
		return err
	}
	next := s.State()
	delete(next, name)
	s.RecordState(begun, next)
	s.writers = slices.DeleteFunc(s.writers, func(w *WorkloadStream) bool {
		return w.s.to.Topic == name
	})
	if recreate {
		s.ordinal++
		return s.Create(fmt.Sprintf("extra-%d", s.ordinal), 1, configs)
	}
	return nil
}

// Configure sets a config of a topic. It fails like Client.SetConfig.
func (s *DiskWorkload) Configure() error {
	name, begun := s.pick(), s.Now()
	value := fmt.Sprint(1_000_000_000 + s.rnd.IntN(1_000_000))
	if err := s.c.SetConfig(name, "retention.ms", value); err != nil {
		return err
	}
	next := s.State()
	t := next[name]
	t.retention = value
	next[name] = t
	s.RecordState(begun, next)
	return nil
}

func (s *DiskWorkload) addPartition() error {
	name, begun := s.pick(), s.Now()
	next := s.State()
	t := next[name]
	if t.Partitions > 3 {
		return nil
	}
	t.Partitions++
	if err := s.c.CreatePartitions(name, int32(t.Partitions)); err != nil {
		return err
	}
	next[name] = t
	s.RecordState(begun, next)
	s.writers = append(s.writers,
		&WorkloadStream{
			s:        s.history.NewStream(Partition{name, int32(t.Partitions - 1)}, false),
			producer: -1,
		})
	return nil
}

// DeleteRecords deletes a third of the records of a partition. It fails if one of its requests does.
func (s *DiskWorkload) DeleteRecords() error {
	name, begun := s.pick(), s.Now()
	tp := Partition{name, 0}
	start, err := s.c.Offset(tp, -2)
	if err != nil {
		return err
	}
	end, err := s.c.Offset(tp, -1)
	if err != nil {
		return err
	}
	before := start + (end-start)/3
	s.history.RequestLogStart(tp, before)
	low, err := s.c.DeleteRecords(tp, before)
	if err != nil {
		return err
	}
	next := s.State()
	next[name].Starts[0] = low
	s.RecordState(begun, next)
	return nil
}

// allowedStates returns the metadata states valid after a crash at op: the last acknowledged one and any in flight.
func (s *DiskWorkload) allowedStates(op int64) []map[string]TopicState {
	i := 0
	for i+1 < len(s.states) && s.states[i+1].done <= op {
		i++
	}
	out := []map[string]TopicState{s.states[i].topics}
	if i+1 < len(s.states) && s.states[i+1].begun < op {
		out = append(out, s.states[i+1].topics)
	}
	return out
}

// Check validates what a broker serves after a crash at op. If powerLost is set, a topic with write.caching=true may lack records.
func (s *DiskWorkload) Check(f ClusterView, op int64, powerLost bool) []Violation {
	var out []Violation
	candidates := s.allowedStates(op)
	for tp, v := range f.Views {
		if powerLost && !durable(s.names[tp.Topic]) && v.Start == v.High {
			// The start offset cannot exceed an end offset that was lost.
			f.Topics[tp.Topic].Starts[tp.Index] = EndOfTime
		}
	}
	if !slices.ContainsFunc(candidates, func(m map[string]TopicState) bool {
		return sameTopics(f.Topics, m)
	}) {
		out = append(out, Violation{Lost, "metadata: " + differences(f.Topics, candidates)})
	}
	for tp, v := range f.Views {
		if s.names[tp.Topic] == nil {
			continue // creation was still in flight
		}
		out = append(out, s.history.Check(tp, v, Expectation{
			At: op, Lossy: powerLost && !durable(s.names[tp.Topic]), AllowStartRegression: true,
		})...)
	}
	return out
}
