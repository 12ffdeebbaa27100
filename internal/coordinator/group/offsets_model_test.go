package group

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// ledger is a naive model of committed offsets, built only from the clients' requests and responses.
type ledger struct {
	committed map[offsetKey]entry
	pending   map[record.ProducerID]map[offsetKey]entry
	commits   int
	started   time.Time // last coordinator start
}

type offsetKey struct {
	group, topic string
	index        int32
}

type entry struct {
	offset     int64
	order      int       // commit sequence number
	at         time.Time // when it was committed
	releasedAt time.Time // when the last transaction with a pending offset ended
}

const (
	modelRetention = time.Minute
	modelCheck     = time.Second
	reader         = "reader" // the group with a member, which consumes x
)

func (l *ledger) unstable(p offsetKey) bool {
	for _, pending := range l.pending {
		if _, ok := pending[p]; ok {
			return true
		}
	}
	return false
}

// remove deletes the matching offsets, including pending ones.
func (l *ledger) remove(match func(offsetKey) bool) {
	for _, entries := range l.pending {
		for p := range entries {
			if match(p) {
				delete(entries, p)
			}
		}
	}
	for p := range l.committed {
		if match(p) {
			delete(l.committed, p)
		}
	}
}

func (l *ledger) end(id record.ProducerID, commit bool) {
	pending := l.pending[id]
	delete(l.pending, id)
	for p, e := range pending {
		old, ok := l.committed[p]
		if commit && (!ok || old.order < e.order) {
			l.committed[p] = e
		}
		if e, ok := l.committed[p]; ok {
			e.releasedAt = time.Now()
			l.committed[p] = e
		}
	}
}

// mayExpire and mustExpire report whether an offset may, or must, have expired.
func (l *ledger) mayExpire(p offsetKey, e entry) bool {
	return !l.unstable(p) && !(p.group == reader && p.topic == "x") &&
		time.Since(e.at) >= modelRetention
}

func (l *ledger) mustExpire(p offsetKey, e entry) bool {
	since := e.at.Add(modelRetention)
	for _, t := range []time.Time{e.releasedAt, l.started} {
		if t.After(since) {
			since = t
		}
	}
	return l.mayExpire(p, e) && time.Since(since) > 2*modelCheck
}

// modelRun is a random workload and its ledger.
type modelRun struct {
	*rig
	ledger
	rnd  *rand.Rand
	keys []offsetKey
	log  []string // executed steps
}

// TestOffsetsModel runs transactional and plain commits, deletions, time advances, restarts and failed appends.
// After each step every offset must match the ledger, and a coordinator that loads the log must reach the same
// state.
func TestOffsetsModel(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runModel(t, seed, 250) })
		})
	}
}

func runModel(t *testing.T, seed uint64, steps int) {
	m := &modelRun{rig: newRig(t), rnd: rand.New(rand.NewPCG(seed, 17))}
	m.committed, m.pending = make(map[offsetKey]entry), make(map[record.ProducerID]map[offsetKey]entry)
	defer func() { m.stop() }()
	for _, g := range []string{"a", "b", reader} {
		for _, topic := range []string{"x", "y"} {
			for p := range int32(2) {
				m.keys = append(m.keys, offsetKey{g, topic, p})
			}
		}
	}
	m.config = map[string]string{
		"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000",
		"group.max.session.timeout.ms": "86400000",
	}
	for _, line := range []string{
		"restart", "topic x 2", "topic y 2",
		"join reader client=r session=24h protocols=range:[x]",
		"join reader client=r member=r-1 session=24h protocols=range:[x]",
		"advance 5s", "sync reader member=r-1 generation=1 assign=r-1:all",
	} {
		m.run(line)
	}
	for i := 0; i < steps && !t.Failed(); i++ {
		m.step()
		synctest.Wait()
		m.verify()
		if i%10 == 0 {
			m.compare("the state after " + m.log[len(m.log)-1])
		}
	}
	if t.Failed() {
		for _, line := range m.log[max(0, len(m.log)-40):] {
			t.Log(line)
		}
	}
}

func (m *modelRun) recordStep(err error, format string, args ...any) {
	m.log = append(m.log, fmt.Sprintf(format, args...)+": "+errorName(err))
}

// step performs one random action.
func (m *modelRun) step() {
	switch n := m.rnd.IntN(20); {
	case n < 6:
		m.commitSome(-1)
	case n < 11:
		m.commitSome(record.ProducerID(m.rnd.IntN(3)))
	case n < 14:
		id, kind := record.ProducerID(m.rnd.IntN(3)), record.Commit
		if m.rnd.IntN(3) == 0 {
			kind = record.Abort
		}
		err := m.endTxn(id, kind)
		m.recordStep(err, "end of transaction %d, commit %t", id, kind == record.Commit)
		if err == nil {
			m.end(id, kind == record.Commit)
		}
	case n < 16:
		m.deleteSome()
	case n < 18:
		d := time.Duration(m.rnd.IntN(40)) * time.Second
		time.Sleep(d)
		m.recordStep(nil, "%v pass", d)
	case n < 19:
		m.run("restart")
		m.started = time.Now()
		m.recordStep(nil, "restart")
	default:
		next := m.rig.log.Appends() + 1
		m.rig.log.SetFail(func(n int, _ record.Batch) error {
			if n == next {
				return protocol.ErrKafkaStorageError
			}
			return nil
		})
		// The failed append reloads the state. Virtual time only advances in the sleep step.
		m.started = time.Now()
		m.recordStep(nil, "the next append fails")
	}
}

func (m *modelRun) commitSome(id record.ProducerID) {
	first := m.keys[m.rnd.IntN(len(m.keys))]
	rq := &CommitRequest{Group: first.group, Epoch: -1, RetentionMs: -1}
	if id >= 0 {
		rq.Txn = &coordinator.Txn{ProducerID: id}
	} else if first.group == reader {
		rq.Member, rq.Epoch = m.id("r-1"), 1
	}
	var keys []offsetKey
	for _, p := range m.keys {
		if p == first || p.group == first.group && m.rnd.IntN(4) == 0 {
			keys = append(keys, p)
			rq.Offsets = append(rq.Offsets, Commit{
				Topic: p.topic, TopicID: topicID(p.topic), Partition: p.index,
				Offset: int64(m.commits*10 + len(keys)), LeaderEpoch: -1,
			})
		}
	}
	start := time.Now()
	_, err := m.c.CommitOffsets(context.Background(), Client{Version: 9}, rq)
	m.recordStep(err, "commit of %v by %d at %d", keys, id, m.commits)
	if err != nil {
		m.started = time.Now()
		return
	}
	into := m.committed
	if id >= 0 {
		if m.pending[id] == nil {
			m.pending[id] = make(map[offsetKey]entry)
		}
		into = m.pending[id]
	}
	for i, p := range keys {
		into[p] = entry{offset: int64(m.commits*10 + i + 1), order: m.commits, at: start}
	}
	m.commits++
}

func (m *modelRun) deleteSome() {
	p := m.keys[m.rnd.IntN(len(m.keys))]
	if m.rnd.IntN(3) == 0 && p.group != reader {
		err := m.c.DeleteGroup(context.Background(), p.group)
		m.recordStep(err, "deletion of group %s", p.group)
		if err == nil {
			m.remove(func(q offsetKey) bool { return q.group == p.group })
		}
		return
	}
	errs, err := m.c.DeleteOffsets(context.Background(), p.group,
		[]FetchPartition{{Topic: p.topic, Partition: p.index}})
	m.recordStep(err, "deletion of %v, %v", p, errs)
	switch {
	case err != nil:
	case p.group == reader && p.topic == "x":
		if errs[0] == nil {
			m.t.Errorf("offset of %v was deleted while a member consumes it", p)
		}
	default:
		m.remove(func(q offsetKey) bool { return q == p })
	}
}

// verify compares the fetched offsets with the ledger.
func (m *modelRun) verify() {
	m.t.Helper()
	for _, p := range m.keys {
		if m.unstable(p) && m.fetch(p, true).Err != protocol.ErrUnstableOffsetCommit {
			m.t.Errorf("%v: pending transactional offset was reported as stable", p)
		}
		got, e := m.fetch(p, false), m.committed[p]
		_, known := m.committed[p]
		switch {
		case got.Err != nil:
			m.t.Errorf("%v: %v", p, got.Err)
		case known && got.Offset < 0 && m.mayExpire(p, e):
			delete(m.committed, p)
		case known && got.Offset != e.offset:
			m.t.Errorf("%v: committed %d, fetched %d", p, e.offset, got.Offset)
		case known && m.mustExpire(p, e):
			m.t.Errorf("%v: offset %d committed %v ago should have expired", p, e.offset,
				time.Since(e.at))
		case !known && got.Offset >= 0:
			m.t.Errorf("%v: nothing was committed, fetched %d", p, got.Offset)
		}
		if stable := m.fetch(p, true); !m.unstable(p) && (stable.Err != nil ||
			stable.Offset != got.Offset) {
			m.t.Errorf("%v: stable %d, %v, else %d", p, stable.Offset, stable.Err, got.Offset)
		}
	}
}

func (m *modelRun) fetch(p offsetKey, stable bool) FetchedOffset {
	rq := &FetchRequest{
		Group: p.group, Epoch: -1, Stable: stable,
		Partitions: []FetchPartition{{
			Topic: p.topic, TopicID: topicID(p.topic),
			Partition: p.index,
		}},
	}
	got, err := m.c.FetchOffsets(context.Background(), rq)
	if err != nil {
		return FetchedOffset{Err: err}
	}
	return got[0]
}
