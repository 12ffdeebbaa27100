package restart

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/test/chaos"
)

func (w *Workload) createTopic() error {
	if len(w.m.topics) > 12 {
		return errNotApplicable
	}
	w.ordinal++
	return w.create(fmt.Sprintf("u%d", w.ordinal), topicKinds[w.rnd.IntN(len(topicKinds))],
		1+w.rnd.IntN(3))
}

// createWithOldTimestamps creates a topic and queues writes whose timestamps start at 0 and then rise and fall, so
// that the time index starts with zeros.
func (w *Workload) createWithOldTimestamps() error {
	if len(w.m.topics) > 12 {
		return errNotApplicable
	}
	w.ordinal++
	name := fmt.Sprintf("old%d", w.ordinal)
	for _, ts := range []int64{0, 0, int64(w.rnd.IntN(1_000_000)), 5, 6, 7} {
		w.next = append(w.next, func() error {
			t := w.m.topics[name]
			e := logEntry{ts: ts, value: []byte(w.text(1500)), producer: -1, seq: -1, epoch: -1}
			return w.write(chaos.TP(name, 0), t, t.parts[0], []logEntry{e}, nil, "", false)
		})
	}
	return w.create(name, map[string]string{"index.interval.bytes": "1000"}, 1)
}

// create creates a topic with time-based retention disabled.
func (w *Workload) create(name string, configs map[string]string, partitions int) error {
	w.logOp("create topic %s with %d partitions: %v", name, partitions, configs)
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, int32(partitions), 1
	m := &topicModel{configs: map[string]string{"retention.ms": "-1"}}
	maps.Copy(m.configs, configs)
	for _, k := range slices.Sorted(maps.Keys(m.configs)) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = k, ref(m.configs[k])
		t.Configs = append(t.Configs, c)
	}
	rq := kmsg.NewPtrCreateTopicsRequest()
	rq.Version, rq.TimeoutMillis, rq.Topics = 7, 15_000, append(rq.Topics, t)
	rs, err := callWithRetry[*kmsg.CreateTopicsResponse](w.s, rq)
	if err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	m.id = rs.Topics[0].TopicID
	w.m.topics[name] = m
	return w.recordNewPartitions(name, partitions)
}

// recordNewPartitions adds a topic's new partitions to the model, with the leader epochs and directories that the
// broker reports.
func (w *Workload) recordNewPartitions(name string, count int) error {
	var leaders map[chaos.Partition]int32
	for deadline := time.Now().Add(retryTimeout); ; {
		var err error
		if leaders, err = leaderEpochs(w.s); err != nil {
			return err
		}
		if _, found := leaders[chaos.TP(name, int32(count-1))]; found {
			break
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("topic %s not found after creation", name)
		}
	}
	t := w.m.topics[name]
	for i := len(t.parts); i < count; i++ {
		t.parts = append(t.parts, newLogModel(leaders[chaos.TP(name, int32(i))]))
	}
	return w.learnDirs()
}

// leaderEpochs returns the leader epoch of every partition that has a leader.
func leaderEpochs(s *rawConn) (map[chaos.Partition]int32, error) {
	rq := kmsg.NewPtrMetadataRequest()
	rq.Version = 12
	rs, err := callWithRetry[*kmsg.MetadataResponse](s, rq)
	if err != nil {
		return nil, fmt.Errorf("metadata: %w", err)
	}
	out := map[chaos.Partition]int32{}
	for _, t := range rs.Topics {
		for _, p := range t.Partitions {
			out[chaos.TP(*t.Topic, p.Partition)] = p.LeaderEpoch
		}
	}
	return out, nil
}

// relearnEmptyLogDirs records where the empty logs are after a power loss. See dirMayChange.
func (w *Workload) relearnEmptyLogDirs() error {
	for _, t := range w.m.topics {
		for _, l := range t.parts {
			if l.end == 0 && !l.wasMoved {
				l.dir = ""
			}
		}
	}
	return w.learnDirs()
}

// learnDirs records the log directory that the broker chose for each new partition.
func (w *Workload) learnDirs() error {
	o := &observer{s: w.s, d: newObservation(), parts: map[chaos.Partition]*observedLog{}}
	for name, t := range w.m.topics {
		for i := range t.parts {
			o.parts[chaos.TP(name, int32(i))] = &observedLog{}
		}
	}
	for deadline := time.Now().Add(retryTimeout); ; {
		if err := o.dirs(); err != nil {
			return err
		}
		missing := false
		for name, t := range w.m.topics {
			for i, l := range t.parts {
				if l.dir == "" {
					l.dir = o.d.lines[fmt.Sprintf("log %s-%d dir", name, i)]
					missing = missing || l.dir == ""
				}
			}
		}
		if !missing {
			return nil
		}
		if time.Now().After(deadline) {
			return errors.New("a new partition is in no directory")
		}
		o.d = newObservation()
	}
}

// inTransaction reports whether an open transaction involves the topic.
func (m *Model) inTransaction(name string) bool {
	for _, x := range m.txns {
		for tp := range x.parts {
			if tp.Topic == name {
				return true
			}
		}
		for _, o := range x.pending {
			for tp := range o {
				if tp.Topic == name {
					return true
				}
			}
		}
	}
	return false
}

func (w *Workload) deleteTopic() error {
	name, _, err := w.topic()
	if err != nil || w.m.inTransaction(name) || len(w.m.topics) < 5 {
		return errNotApplicable
	}
	return w.remove(name)
}

func (w *Workload) remove(name string) error {
	w.logOp("delete topic %s", name)
	rq := kmsg.NewPtrDeleteTopicsRequest()
	rq.Version, rq.TopicNames, rq.TimeoutMillis = 5, []string{name}, 15_000
	if _, err := callWithRetry[*kmsg.DeleteTopicsResponse](w.s, rq); err != nil {
		return fmt.Errorf("delete topic %s: %w", name, err)
	}
	delete(w.m.topics, name)
	for _, g := range w.m.groups {
		maps.DeleteFunc(g.offsets, func(tp chaos.Partition, _ committed) bool {
			return tp.Topic == name
		})
	}
	for _, p := range w.m.producers {
		maps.DeleteFunc(p.seq, func(tp chaos.Partition, _ int32) bool { return tp.Topic == name })
	}
	for _, x := range w.m.txns {
		maps.DeleteFunc(x.seq, func(tp chaos.Partition, _ int32) bool { return tp.Topic == name })
	}
	return w.awaitOffsetsDeleted(name)
}

// awaitOffsetsDeleted waits until no group has offsets for a deleted topic. The broker removes them asynchronously.
func (w *Workload) awaitOffsetsDeleted(name string) error {
	for deadline := time.Now().Add(retryTimeout); ; {
		o := &observer{
			s: w.s, d: newObservation(), parts: map[chaos.Partition]*observedLog{},
			ids: map[string]bool{},
		}
		if err := o.groups(); err != nil {
			return err
		}
		found := ""
		for line := range o.d.lines {
			if bytes.Contains([]byte(line), []byte(" offset "+name+"-")) {
				found = line
			}
		}
		if found == "" {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s is still there after the topic was deleted", found)
		}
	}
}

// recreateTopic deletes a topic, and the next step makes it again.
func (w *Workload) recreateTopic() error {
	name, t, err := w.topic()
	if err != nil || w.m.inTransaction(name) {
		return errNotApplicable
	}
	configs := maps.Clone(t.configs)
	w.next = append(w.next, func() error { return w.create(name, configs, 1+w.rnd.IntN(2)) })
	return w.remove(name)
}

func (w *Workload) addPartition() error {
	name, t, err := w.topic()
	if err != nil || len(t.parts) > 4 {
		return errNotApplicable
	}
	n := len(t.parts) + 1
	w.logOp("grow topic %s to %d partitions", name, n)
	p := kmsg.NewCreatePartitionsRequestTopic()
	p.Topic, p.Count = name, int32(n)
	rq := kmsg.NewPtrCreatePartitionsRequest()
	rq.Version, rq.TimeoutMillis, rq.Topics = 3, 15_000, append(rq.Topics, p)
	if _, err := callWithRetry[*kmsg.CreatePartitionsResponse](w.s, rq); err != nil {
		return fmt.Errorf("grow %s: %w", name, err)
	}
	return w.recordNewPartitions(name, n)
}

func (w *Workload) deleteRecords() error {
	tp, _, l, err := w.pickPartition()
	if err != nil || l.start == l.stable() {
		return errNotApplicable
	}
	to := l.start + 1 + w.rnd.Int64N(l.stable()-l.start)
	w.logOp("delete records of %v before %d", tp, to)
	p := kmsg.NewDeleteRecordsRequestTopicPartition()
	p.Partition, p.Offset = tp.Index, to
	t := kmsg.NewDeleteRecordsRequestTopic()
	t.Topic, t.Partitions = tp.Topic, append(t.Partitions, p)
	rq := kmsg.NewPtrDeleteRecordsRequest()
	rq.Version, rq.TimeoutMillis, rq.Topics = 2, 15_000, append(rq.Topics, t)
	if w.m.topics[tp.Topic].compacted() {
		return errNotApplicable // the broker would reject it: cleanup.policy is not delete
	}
	rs, err := callWithRetry[*kmsg.DeleteRecordsResponse](w.s, rq)
	if err != nil {
		return fmt.Errorf("delete records of %v: %w", tp, err)
	}
	if low := rs.Topics[0].Partitions[0].LowWatermark; low != to {
		return fmt.Errorf("delete records of %v before %d: the log starts at %d", tp, to, low)
	}
	l.deleteBefore(to)
	return nil
}

// setTopicConfig sets or deletes a topic config.
func (w *Workload) setTopicConfig() error {
	name, t, err := w.topic()
	if err != nil {
		return err
	}
	key := []string{
		"retention.bytes", "max.message.bytes", "delete.retention.ms",
		"flush.ms",
	}[w.rnd.IntN(4)]
	return w.alter(kmsg.ConfigResourceTypeTopic, name, t.configs, key)
}

// setConfig sets or deletes a config of a broker, the cluster default, a group or a client metrics subscription.
func (w *Workload) setConfig() error {
	type target struct {
		kind kmsg.ConfigResourceType
		name string
		keys []string
	}
	to := []target{
		{kmsg.ConfigResourceTypeBroker, "1", []string{
			"message.max.bytes",
			"log.cleaner.io.buffer.size",
		}},
		{kmsg.ConfigResourceTypeBroker, "", []string{
			"message.max.bytes",
			"log.cleaner.io.buffer.size",
		}},
		{
			kmsg.ConfigResourceTypeGroupConfig, fmt.Sprint("simple-", w.rnd.IntN(3)),
			[]string{"consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"},
		},
		{
			kmsg.ConfigResourceTypeClientMetrics, fmt.Sprint("metrics-", w.rnd.IntN(2)),
			[]string{"interval.ms"},
		},
	}[w.rnd.IntN(4)]
	name := resourceNames[to.kind] + " " + to.name
	if w.m.configs[name] == nil {
		w.m.configs[name] = map[string]string{}
	}
	err := w.alter(to.kind, to.name, w.m.configs[name], to.keys[w.rnd.IntN(len(to.keys))])
	if len(w.m.configs[name]) == 0 {
		delete(w.m.configs, name)
	}
	return err
}

func (w *Workload) alter(kind kmsg.ConfigResourceType, name string, configs map[string]string,
	key string,
) error {
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	c.Name = key
	if _, found := configs[key]; found && w.rnd.IntN(3) == 0 {
		c.Op = kmsg.IncrementalAlterConfigOpDelete
		delete(configs, key)
	} else {
		low := map[string]int{
			"consumer.session.timeout.ms":    45_000,
			"consumer.heartbeat.interval.ms": 5_000,
		}[key]
		if low == 0 {
			low = 2 << 20
		}
		configs[key] = fmt.Sprint(low + w.rnd.IntN(10_000))
		c.Value = ref(configs[key])
	}
	w.logOp("config of %s %q: %s %q (%v)", resourceNames[kind], name, key, configs[key], c.Op)
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName, r.Configs = kind, name, append(r.Configs, c)
	rq := kmsg.NewPtrIncrementalAlterConfigsRequest()
	rq.Version, rq.Resources = 1, append(rq.Resources, r)
	if _, err := callWithRetry[*kmsg.IncrementalAlterConfigsResponse](w.s, rq); err != nil {
		return fmt.Errorf("config %s of %s %q: %w", key, resourceNames[kind], name, err)
	}
	return nil
}

// compactionTimeout is how long compaction may take after a segment rolls. The cleaner runs continuously.
const compactionTimeout = 5 * time.Second

// compact queues steps that write a key twice, roll the segment and wait for the first record to be compacted away.
func (w *Workload) compact() error {
	tp, t, l, err := w.pickPartition()
	if err != nil || !t.compacted() || len(l.open) > 0 {
		return errNotApplicable
	}
	first := l.end
	for i, size := range []int{20, 20, 9_000, 9_000} {
		w.next = append(w.next, func() error {
			e := logEntry{
				ts: w.now, key: []byte("again"), value: []byte(w.text(size)),
				producer: -1, seq: -1, epoch: -1,
			}
			if i >= 2 {
				e.key = fmt.Appendf(nil, "filler-%d", w.rnd.IntN(20))
			}
			return w.write(tp, t, l, []logEntry{e}, nil, "", false)
		})
	}
	w.next = append(w.next, func() error { return w.awaitCompaction(tp, first) })
	return nil
}

// awaitCompaction waits until readers don't see a record any longer.
func (w *Workload) awaitCompaction(tp chaos.Partition, first int64) error {
	w.logOp("wait for the compaction of %v at %d", tp, first)
	for deadline := time.Now().Add(compactionTimeout); ; {
		rq := kmsg.NewPtrFetchRequest()
		rq.Version, rq.ReplicaID, rq.MaxBytes, rq.SessionEpoch = 12, -1, 64<<20, -1
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes, p.LogStartOffset = tp.Index, first, 1<<20,
			-1
		ft := kmsg.NewFetchRequestTopic()
		ft.Topic, ft.Partitions = tp.Topic, append(ft.Partitions, p)
		rq.Topics = append(rq.Topics, ft)
		rs, err := callWithRetry[*kmsg.FetchResponse](w.s, rq)
		if err != nil {
			return fmt.Errorf("fetch of %v: %w", tp, err)
		}
		es, _, err := decodeEntries(rs.Topics[0].Partitions[0].RecordBatches)
		if err != nil {
			return err
		}
		if len(es) > 0 && !slices.ContainsFunc(es, func(e logEntry) bool {
			return e.offset == first
		}) {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("readers of %v still see the record at %d, long after it could be compacted", tp, first)
		}
		<-time.After(5 * time.Millisecond)
	}
}

// moved names the partitions that were moved since the last comparison.
func (w *Workload) moved() (out []string) {
	for _, op := range w.ops {
		if rest, ok := strings.CutPrefix(op, "move "); ok {
			tp, _, _ := strings.Cut(rest, " ")
			out = append(out, tp)
		}
	}
	return out
}

// move moves a partition to the other log dir and waits until it is there.
func (w *Workload) move() error {
	tp, _, l, err := w.pickPartition()
	if err != nil || !w.moves {
		return errNotApplicable
	}
	to := map[string]string{"/data": "/more", "/more": "/data"}[l.dir]
	if to == "" {
		return errNotApplicable
	}
	w.logOp("move %v to %s", tp, to)
	t := kmsg.NewAlterReplicaLogDirsRequestDirTopic()
	t.Topic, t.Partitions = tp.Topic, []int32{tp.Index}
	d := kmsg.NewAlterReplicaLogDirsRequestDir()
	d.Dir, d.Topics = to, append(d.Topics, t)
	rq := kmsg.NewPtrAlterReplicaLogDirsRequest()
	rq.Version, rq.Dirs = 2, append(rq.Dirs, d)
	if _, err := callWithRetry[*kmsg.AlterReplicaLogDirsResponse](w.s, rq); err != nil {
		return fmt.Errorf("move %v to %s: %w", tp, to, err)
	}
	l.dir = to
	l.wasMoved = true
	o := &observer{s: w.s, parts: map[chaos.Partition]*observedLog{tp: {}}}
	for deadline := time.Now().Add(retryTimeout); ; {
		o.d = newObservation()
		if err := o.dirs(); err != nil {
			return err
		}
		if len(o.d.lines) == 1 && o.d.lines[fmt.Sprintf("log %v dir", tp)] == to {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%v is not in %s: %v", tp, to, o.d.lines)
		}
	}
}
