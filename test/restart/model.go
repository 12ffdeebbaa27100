package restart

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/test/chaos"
)

// Model is the expected state of a broker, kept in plain maps and slices according to Kafka's rules and independent
// of the broker's code. IDs, epochs and append times come from the broker's responses.
type Model struct {
	cluster   string
	topics    map[string]*topicModel
	producers []*producerModel // idempotent ones
	txns      map[string]*txnModel
	groups    map[string]*groupModel
	// by resource: "broker 1", "broker ", "group g", "metrics m"
	configs map[string]map[string]string
}

func newModel() *Model {
	return &Model{
		topics: map[string]*topicModel{}, txns: map[string]*txnModel{},
		groups: map[string]*groupModel{}, configs: map[string]map[string]string{},
	}
}

type topicModel struct {
	id      [16]byte
	configs map[string]string
	parts   []*logModel
}

func (t *topicModel) compacted() bool { return t.configs["cleanup.policy"] == "compact" }
func (t *topicModel) appendTime() bool {
	return t.configs["message.timestamp.type"] == "LogAppendTime"
}

// logModel is one partition.
type logModel struct {
	start, end int64
	entries    []logEntry
	txnOf      map[int64]*transaction // by offset; absent for non-transactional entries
	open       map[int64]int64        // first offset of each producer's open transaction
	epochs     []epochStart
	last       map[int64]lastBatch // of idempotent producers
	dir        string
	wasMoved   bool // a move records dir in the metadata before it completes
}

// epochStart says where a leader epoch began.
type epochStart struct {
	epoch int32
	start int64
}

// lastBatch is a producer's last batch in a partition and its base offset.
type lastBatch struct {
	entries []logEntry
	base    int64
}

// transaction is the state of an open or completed transaction.
type transaction struct{ ended, committed bool }

func newLogModel(epoch int32) *logModel {
	return &logModel{
		txnOf: map[int64]*transaction{}, open: map[int64]int64{},
		last: map[int64]lastBatch{}, epochs: []epochStart{{epoch, 0}},
	}
}

func (l *logModel) stable() int64 {
	at := l.end
	for _, first := range l.open {
		at = min(at, first)
	}
	return at
}

// add appends acknowledged entries.
func (l *logModel) add(es []logEntry, x *transaction) {
	for _, e := range es {
		e.offset, e.leaderEpoch = l.end, l.epochs[len(l.epochs)-1].epoch
		if x != nil {
			l.txnOf[e.offset] = x
			if _, found := l.open[e.producer]; !found && e.control == 0 {
				l.open[e.producer] = e.offset
			}
		}
		l.entries = append(l.entries, e)
		l.end++
	}
}

// deleteBefore is DeleteRecords.
func (l *logModel) deleteBefore(offset int64) {
	l.start = offset
	l.entries = slices.DeleteFunc(l.entries, func(e logEntry) bool { return e.offset < offset })
	for len(l.epochs) > 1 && l.epochs[1].start <= offset {
		l.epochs = l.epochs[1:]
	}
	l.epochs[0].start = max(l.epochs[0].start, min(offset, l.end))
}

// withEpoch returns epochs with a new leader epoch starting at end. Like Kafka, it drops epochs without records.
func withEpoch(epochs []epochStart, epoch int32, end int64) []epochStart {
	if len(epochs) > 0 && epochs[len(epochs)-1].epoch >= epoch {
		return epochs
	}
	out := slices.DeleteFunc(slices.Clone(epochs), func(e epochStart) bool {
		return e.start >= end
	})
	return append(out, epochStart{epoch, end})
}

// endOffsetForEpoch returns the expected OffsetForLeaderEpoch result.
func endOffsetForEpoch(epochs []epochStart, requested int32, end int64) (epoch int32, offset int64) {
	last := epochs[len(epochs)-1]
	switch {
	case requested == last.epoch:
		return requested, end
	case requested > last.epoch:
		return -1, -1
	case requested < epochs[0].epoch:
		return requested, epochs[0].start
	}
	for i := len(epochs) - 2; i >= 0; i-- {
		if epochs[i].epoch <= requested {
			return epochs[i].epoch, epochs[i+1].start
		}
	}
	return -1, -1
}

type producerModel struct {
	id    int64
	epoch int16
	seq   map[chaos.Partition]int32 // next
}

// txnModel is a transactional producer.
type txnModel struct {
	producerModel
	v1      bool // transactions version 1
	state   string
	timeout int32
	current *transaction             // the open one
	parts   map[chaos.Partition]bool // with records in it
	pending map[string]offsets       // by group
}

// offsets are commits of a group.
type offsets map[chaos.Partition]committed

type committed struct {
	offset      int64
	leaderEpoch int32
	metadata    string
	// commitSeq orders commits. The later commit wins, even if the earlier one's transaction completes after it.
	commitSeq int
}

// groupModel is a group of any kind.
type groupModel struct {
	kind    string // "simple", "classic", "consumer"
	offsets offsets
	members []*memberModel
	epoch   int32 // generation of a classic group, epoch of a consumer group
}

type memberModel struct {
	id, client string
	epoch      int32
	metadata   []byte
	assigned   []byte             // classic
	owned      map[string][]int32 // consumer, by topic
	conn       *rawConn
}

// Observation is all observable state as named lines of text, for comparison.
type Observation struct {
	lines    map[string]string
	optional map[string]bool // lines that compaction may have removed
	// partitions that were moved to another log dir since the last comparison
	moved    []string
	logs     map[chaos.Partition]logEnds
	extra    map[string]string // not modeled, but must not change across a restart
	problems []string          // contradictions in what was observed
}

// logEnds determines the expected OffsetForLeaderEpoch responses.
type logEnds struct {
	epochs []epochStart
	end    int64
}

func newObservation() *Observation {
	return &Observation{
		lines: map[string]string{}, optional: map[string]bool{},
		logs: map[chaos.Partition]logEnds{}, extra: map[string]string{},
	}
}

// expect returns the expected observation.
func (m *Model) expect() *Observation {
	d := newObservation()
	d.lines["cluster"] = m.cluster
	for name, t := range m.topics {
		d.lines["topic "+name] = fmt.Sprintf("id %x, %d partitions", t.id, len(t.parts))
		d.lines["config topic "+name] = formatConfigs(t.configs)
		for i, l := range t.parts {
			tp := chaos.TP(name, int32(i))
			d.logs[tp] = logEnds{slices.Clone(l.epochs), l.end}
			d.expectLog(tp, t, l)
		}
	}
	for resource, c := range m.configs {
		d.lines["config "+resource] = formatConfigs(c)
	}
	for name, x := range m.txns {
		d.lines["txn "+name] = x.String()
	}
	for name, g := range m.groups {
		g.expect(d, name, m.unstable(name))
	}
	return d
}

func formatConfigs(c map[string]string) string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(c)) {
		out = append(out, k+"="+abbreviate([]byte(c[k])))
	}
	return strings.Join(out, " ")
}

func (d *Observation) expectLog(tp chaos.Partition, t *topicModel, l *logModel) {
	stable := l.stable()
	d.lines[fmt.Sprintf("log %v bounds", tp)] = fmt.Sprintf("start %d, end %d, stable %d", l.start,
		l.end, stable)
	if l.dir != "" {
		d.lines[fmt.Sprintf("log %v dir", tp)] = l.dir
	}
	for producer, first := range l.open {
		d.lines[fmt.Sprintf("log %v open %d", tp, producer)] = fmt.Sprint("from ", first)
	}
	latest := map[string]int64{}
	for _, e := range l.entries {
		if x := l.txnOf[e.offset]; e.control == 0 && (x == nil || x.committed) {
			latest[string(e.key)] = e.offset
		}
	}
	for i := range l.entries {
		e := &l.entries[i]
		x := l.txnOf[e.offset]
		aborted := x != nil && x.ended && !x.committed
		optional := t.compacted() && (e.control != 0 || aborted || latest[string(e.key)] > e.offset)
		name := fmt.Sprintf("log %v @%08d", tp, e.offset)
		d.lines[name] = e.String()
		if optional {
			d.optional[name] = true
		}
		if e.control == 0 && !aborted && e.offset < stable {
			name := name + " committed"
			d.lines[name] = "visible"
			if optional {
				d.optional[name] = true
			}
		}
	}
}

func (x *txnModel) String() string {
	var parts []string
	if x.current != nil {
		for tp := range x.parts {
			parts = append(parts, tp.String())
		}
		for g := range x.pending {
			parts = append(parts, fmt.Sprint("__consumer_offsets-", coordinatorOf(g)))
		}
	}
	slices.Sort(parts)
	parts = slices.Compact(parts)
	return fmt.Sprintf("%s, producer %d/%d, timeout %d, partitions %v", x.state, x.id, x.epoch,
		x.timeout, parts)
}

// unstable returns the partitions for which open transactions have pending offsets in group.
func (m *Model) unstable(group string) map[chaos.Partition]bool {
	out := map[chaos.Partition]bool{}
	for _, x := range m.txns {
		for tp := range x.pending[group] {
			out[tp] = true
		}
	}
	return out
}

func (g *groupModel) expect(d *Observation, name string, unstable map[chaos.Partition]bool) {
	for tp, c := range g.offsets {
		d.lines[fmt.Sprintf("group %s offset %v", name, tp)] = c.String()
	}
	for tp := range unstable {
		d.lines[fmt.Sprintf("group %s unstable %v", name, tp)] = "pending"
	}
	if g.kind == "simple" || len(g.members) == 0 {
		return
	}
	state := "Stable"
	d.lines["group "+name] = fmt.Sprintf("%s %s, %d members", g.kind, state, len(g.members))
	for _, m := range g.members {
		what := fmt.Sprintf("client %s metadata %s assigned %s", m.client, abbreviate(m.metadata),
			abbreviate(m.assigned))
		if g.kind == "consumer" {
			what = fmt.Sprintf("client %s epoch %d owns %v", m.client, m.epoch, m.owned)
		}
		d.lines[fmt.Sprintf("group %s member %s", name, m.id)] = what
	}
}

func (c committed) String() string {
	return fmt.Sprintf("%d, leader epoch %d, metadata %s", c.offset, c.leaderEpoch,
		abbreviate([]byte(c.metadata)))
}

// coordinatorOf returns the group's __consumer_offsets partition, using Java's String.hashCode.
func coordinatorOf(group string) int32 {
	var h int32
	for _, c := range []byte(group) {
		h = 31*h + int32(c)
	}
	return h & 0x7fffffff % offsetsPartitions
}
