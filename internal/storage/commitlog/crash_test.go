package commitlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// crashStates is the number of crashes that TestCrash simulates in the integration tier. Set
// JOCKO_CRASH_STATES for more.
const crashStates = 3000

// modelBatch is a batch in the model.
type modelBatch struct {
	bytes []byte
	base  record.Offset
	next  record.Offset
}

// model is the expected state of a log at one point in time.
type model struct {
	batches         []modelBatch // since the last full truncation
	start           record.Offset
	end             record.Offset
	durable         record.Offset // all lower offsets must survive any crash
	reportedDurable record.Offset // the log's own flushed offset, which must also survive
	reset           bool          // produced by TruncateFully
	step            string        // the step that produced this state
}

// history is a workload's models, each with the file operation count from which it applies.
type history struct {
	models []model
	ops    []int
}

// workload runs seeded random operations on one log in a recording file system.
type workload struct {
	t       *testing.T
	fs      *vfs.Mem
	opt     DirsOptions
	dirs    *Dirs
	log     *Log
	rnd     *rand.Rand
	m       model
	history history
	epoch   record.LeaderEpoch
	clock   int64
	// producer batches since the last open or truncation, which must be detected as duplicates
	retries []modelBatch
	plain   bool // no producers
	what    string
	// stopJournal is nil unless the log is in durable mode and uses the journal. The workload then runs in a synctest bubble.
	stopJournal func()
}

func newWorkload(t *testing.T, seed uint64) *workload {
	return workloadOn(t, seed, func(fs vfs.FS) vfs.FS { return fs }, nil)
}

// workloadOn returns a workload whose log uses the file system wrapped by faulty and reports its syncs.
func workloadOn(t *testing.T, seed uint64, faulty func(vfs.FS) vfs.FS,
	synced func(time.Duration),
) *workload {
	w := &workload{t: t, fs: vfs.NewMem(), rnd: rand.New(rand.NewPCG(seed, 1))}
	w.opt = testOptions("/data")
	if seed%2 == 0 {
		w.opt.IndexCacheBytes = -1 // indexes are read from their files
	}
	if seed%4 < 2 {
		w.opt.SyncAllFrom = 1
	}
	w.plain = seed%3 == 0
	w.opt.Config.SegmentBytes = 4000
	w.opt.Config.IndexInterval = 300
	w.opt.Config.IndexBytes = 4096
	w.clock = 1_700_000_000_000
	opt := w.opt
	opt.FlushTime = synced
	w.dirs = openDirs(t, faulty(w.fs), opt)
	w.log = createLog(t, w.dirs, "crash", w.opt.Config)
	w.saveModel()
	return w
}

// startJournal puts the log in durable mode, and runs a journal that is reused after every few appends.
func (w *workload) startJournal() {
	cfg := w.opt.Config
	cfg.WriteThrough = true
	w.log.SetConfig(cfg)
	w.dirs.opt.MaxJournalBytes = 48 << 10
	w.dirs.EnableJournal()
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { w.log.dir.journal.Run(ctx) })
	w.stopJournal = func() { cancel(); running.Wait() }
}

// saveModel appends the current model to the history.
func (w *workload) saveModel() {
	if w.stopJournal != nil {
		synctest.Wait()
	}
	w.m.start, w.m.end = w.log.Start(), w.log.End()
	w.m.reportedDurable = max(w.log.FlushedOffset(), w.log.RecoveryPoint())
	w.m.step = fmt.Sprintf("%s: %d to %d, recovery point %d", w.what, w.m.start, w.m.end,
		w.log.RecoveryPoint())
	m := w.m
	m.batches = slices.Clone(w.m.batches)
	w.history.models = append(w.history.models, m)
	w.history.ops = append(w.history.ops, w.fs.Ops())
}

func (w *workload) ok(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// step performs one random operation.
func (w *workload) step() {
	switch n := w.rnd.IntN(100); {
	case n < 47:
		w.what = "append"
		w.append()
	case n < 57:
		w.what = "follow"
		w.appendFollower()
	case n < 62:
		w.what = "retry"
		w.retry()
	case n < 70:
		w.what = "flushData"
		w.ok(w.log.flushData())
		w.m.durable = w.log.End()
	case n < 76:
		w.what = "flush"
		w.ok(w.log.Flush())
		w.m.durable = w.log.End()
	case n < 80:
		w.what = "checkpoint"
		w.ok(w.log.dir.checkpointer.writeNow(allCheckpoints))
	case n < 84:
		w.what = "roll"
		w.ok(w.log.Roll())
	case n < 89:
		w.what = "truncate"
		w.truncate()
	case n < 92:
		w.what = "setStart"
		w.log.UpdateHighWatermark(w.log.Start() +
			record.Offset(w.rnd.Int64N(int64(w.log.End()-w.log.Start())+1)))
		if hw := w.log.HighWatermark(); hw > w.log.Start() {
			w.ok(w.log.SetStart(w.log.Start() + record.Offset(w.rnd.Int64N(int64(hw-w.log.Start())+
				1))))
		}
	case n < 95:
		w.what = "retain"
		_, err := w.log.EnforceRetention()
		w.ok(err)
	case n < 97:
		w.what = "epoch"
		w.epochs()
	case n < 98:
		w.what = "truncateFully"
		w.truncateFully()
	default:
		w.what = "reopen"
		w.reopen()
	}
	w.saveModel()
	w.ok(w.m.checkDerivedState(w.log))
}

// epochs starts new leader epochs. The first may write nothing. The last may be deposed before it writes, in which
// case later batches have the previous epoch.
func (w *workload) epochs() {
	n := 1 + w.rnd.IntN(2)
	for i := range n {
		w.log.AssignEpochStart(w.epoch+record.LeaderEpoch(i+1), w.log.End())
	}
	if w.rnd.IntN(2) == 0 {
		w.ok(saveEpochs(w.log))
	}
	if w.rnd.IntN(3) > 0 {
		w.epoch += record.LeaderEpoch(n)
		return
	}
	if w.rnd.IntN(2) == 0 {
		w.ok(w.log.Truncate(w.log.End() + record.Offset(w.rnd.IntN(3))))
	}
	w.appendFollower()
}

func (w *workload) reopen() {
	w.log.UpdateHighWatermark(w.log.End())
	if w.stopJournal != nil {
		w.stopJournal()
		defer w.startJournal()
	}
	w.ok(w.dirs.Close())
	w.m.durable = w.log.End()
	w.saveModel()
	w.dirs = openDirs(w.t, w.fs, w.opt)
	w.log = w.dirs.Get(TP{Topic: "crash", Partition: 0})
	w.ok(w.log.Corruption())
	w.retries = nil
}

// losePower continues the workload on what a power failure leaves of the log, and starts a new history.
func (w *workload) losePower(policy vfs.Policy) {
	w.fs = w.fs.Crash(policy, w.rnd.Uint64())
	w.dirs = openDirs(w.t, w.fs, w.opt)
	w.log = w.dirs.Get(TP{Topic: "crash", Partition: 0})
	w.ok(w.log.Err())
	w.m.batches = slices.DeleteFunc(w.m.batches, func(b modelBatch) bool { return b.next > w.log.End() })
	w.what = "losePower " + policy.String()
	w.retries = nil
	w.history = history{}
	w.saveModel()
}

// truncateFully restarts the log below its end, or above it like a follower that is behind its leader's log start
// offset.
func (w *workload) truncateFully() {
	at := w.log.End() + record.Offset(w.rnd.IntN(50))
	if w.rnd.IntN(2) == 0 {
		at = record.Offset(w.rnd.Int64N(int64(w.log.End()) + 1))
	}
	w.ok(w.log.TruncateFully(at))
	w.m.batches, w.m.durable, w.m.reset = nil, at, true
	w.retries = nil
	w.saveModel()
	w.m.reset = false
}

// truncate truncates above the high watermark or, as after an unclean election, below it.
func (w *workload) truncate() {
	lo := w.log.Start()
	if w.rnd.IntN(3) > 0 {
		lo = max(lo, w.log.HighWatermark())
	}
	if w.log.End() == lo {
		return
	}
	if w.rnd.IntN(2) == 0 {
		readAll(w.t, w.log) // exercise truncation of data that has been read
	}
	to := lo + record.Offset(w.rnd.Int64N(int64(w.log.End()-lo)))
	w.ok(w.log.Truncate(to))
	end, durable := w.log.End(), w.m.durable
	if end > to {
		w.t.Fatalf("truncated to %d, but log end offset is %d", to, end)
	}
	for n := len(w.m.batches); n > 0 && w.m.batches[n-1].next > end; n-- {
		w.m.batches = w.m.batches[:n-1]
	}
	w.m.durable = 0 // the gap may not be recorded in any file yet
	if n := len(w.m.batches); n > 0 {
		w.m.durable = min(durable, end, w.m.batches[n-1].next)
	}
	w.retries = nil
	w.saveModel()
	w.history.models[len(w.history.models)-1].reportedDurable = 0 // while the truncation is in progress
	w.m.durable = min(durable, end)                               // truncation flushes nothing
}

// append appends a non-idempotent, idempotent or transactional batch, or a marker, as the leader.
func (w *workload) append() {
	buf, opt := w.batch(newReferenceState(w.m.batches))
	end := w.log.End()
	a, err := w.log.AppendLeader(buf, w.epoch, opt)
	w.ok(err)
	if a.First != end || a.Duplicate {
		w.t.Fatalf("got append result %+v, want a new batch at offset %d", a, end)
	}
	w.recordBatches(buf)
}

// recordBatches adds appended batches to the model.
func (w *workload) recordBatches(buf []byte) {
	for len(buf) > 0 {
		b, rest, err := record.Next(buf)
		w.ok(err)
		m := modelBatch{b, b.BaseOffset(), b.NextOffset()}
		w.m.batches = append(w.m.batches, m)
		if b.HasProducerID() {
			w.retries = append(w.retries, m)
		}
		buf = rest
	}
}

// appendFollower appends one to three batches as a follower, with compaction gaps and occasional new leader epochs.
func (w *workload) appendFollower() {
	if w.rnd.IntN(3) == 0 {
		w.epoch += record.LeaderEpoch(1 + w.rnd.IntN(2))
	}
	state, next := newReferenceState(w.m.batches), w.log.End()
	var buf []byte
	for range 1 + w.rnd.IntN(3) {
		one, _ := w.batch(state)
		b := record.Batch(one)
		if w.rnd.IntN(4) == 0 {
			next += record.Offset(w.rnd.IntN(20))
		}
		b.SetBaseOffset(next)
		b.SetLeaderEpoch(w.epoch)
		state.add(b)
		buf, next = append(buf, b...), b.NextOffset()
	}
	a, err := w.log.AppendFollower(buf)
	w.ok(err)
	if a.Last != next-1 || w.log.End() != next {
		w.t.Fatalf("append returned %+v; got log end offset %d, want %d", a, w.log.End(), next)
	}
	w.recordBatches(buf)
}

// retry resends one of a producer's recent batches, which the log must detect as a duplicate.
func (w *workload) retry() {
	if len(w.retries) == 0 {
		return
	}
	m := w.retries[w.rnd.IntN(len(w.retries))]
	b, after := record.Batch(m.bytes), 0
	for _, r := range w.retries {
		if o := record.Batch(r.bytes); o.ProducerID() == b.ProducerID() && r.base > m.base &&
			!o.IsControl() {
			after++
		}
	}
	if b.IsControl() || after >= keptBatches ||
		newReferenceState(w.m.batches).producers[b.ProducerID()].Epoch != b.ProducerEpoch() {
		return
	}
	a, err := w.log.AppendLeader(slices.Clone(m.bytes), w.epoch, AppendOptions{})
	w.ok(err)
	epoch := b.LeaderEpoch()
	if a.Last < w.log.Start() {
		epoch = a.LeaderEpoch // retention may have removed the epoch
	}
	if !a.Duplicate || a.First != m.base || a.Last != m.next-1 || a.LeaderEpoch != epoch {
		w.t.Fatalf("retry of the batch at %d returned %+v", m.base, a)
	}
}

func (w *workload) fill(b *record.Builder) {
	w.clock += w.rnd.Int64N(3)
	for i := range 1 + w.rnd.IntN(4) {
		b.Append(w.clock+int64(i), nil, bytes.Repeat([]byte{byte(w.rnd.Uint32())}, w.rnd.IntN(200)))
	}
}

// batch builds a batch that is valid for state. At least half have no producer ID. Producers with even IDs are
// transactional.
func (w *workload) batch(state *referenceState) ([]byte, AppendOptions) {
	b := record.NewBuilder(record.None, 0)
	if w.plain || w.rnd.IntN(2) == 0 {
		w.fill(b)
		return b.Build(), AppendOptions{}
	}
	p, known := state.producers[record.ProducerID(w.rnd.IntN(4))]
	if !known {
		p = ProducerState{ID: record.ProducerID(w.rnd.IntN(4)), LastSequence: -1, TxnStart: -1}
		if old, ok := state.producers[p.ID]; ok {
			p = old
		}
	}
	if p.TxnStart >= 0 && w.rnd.IntN(3) == 0 {
		return w.marker(p)
	}
	if p.TxnStart < 0 && w.rnd.IntN(8) == 0 { // the producer was reinitialized
		p.Epoch, p.LastSequence = p.Epoch+1, -1
	}
	b.SetProducer(p.ID, p.Epoch, p.LastSequence+1, p.ID%2 == 0)
	w.fill(b)
	return b.Build(), AppendOptions{}
}

// marker ends a producer's transaction in its epoch or, as in transaction version 2, in the next.
func (w *workload) marker(p ProducerState) ([]byte, AppendOptions) {
	w.clock++
	m := record.Marker{
		Type: record.Abort, CoordinatorEpoch: int32(w.epoch), ProducerID: p.ID,
		ProducerEpoch: p.Epoch, Timestamp: w.clock,
	}
	opt := AppendOptions{Origin: OriginCoordinator}
	if w.rnd.IntN(3) == 0 {
		m.Type = record.Commit
	}
	if w.rnd.IntN(2) == 0 {
		m.ProducerEpoch, opt.TransactionVersion = p.Epoch+1, 2
	}
	return m.Batch(), opt
}

// checkCrash opens a crashed copy and compares the log with the permitted states.
func (h *history) checkCrash(t *testing.T, fs *vfs.Mem, op int, opt DirsOptions) {
	t.Helper()
	i, found := slices.BinarySearch(h.ops, op)
	if !found {
		i--
	}
	for i+1 < len(h.ops) && h.ops[i+1] <= op {
		i++
	}
	if i < 0 {
		i = 0
	}
	candidates := h.models[i : i+1]
	defer func() {
		if t.Failed() {
			if entries, err := fs.ReadDir("/data/crash-0"); err == nil {
				for _, e := range entries {
					info, _ := fs.Stat("/data/crash-0/" + e.Name)
					t.Log(e.Name, info.Size)
				}
			}
			for _, m := range h.models[max(0, i-12):min(i+2, len(h.models))] {
				t.Log(m.step)
			}
		}
	}()
	if i+1 < len(h.models) {
		candidates = h.models[i : i+2] // the step was in progress
	}
	d, err := OpenDirs(fs, opt)
	if err != nil {
		t.Fatalf("open after the crash: %v", err)
	}
	l := d.Get(TP{Topic: "crash", Partition: 0})
	durable := max(candidates[0].durable, candidates[0].reportedDurable)
	if len(candidates) == 2 {
		durable = min(durable, max(candidates[1].durable, candidates[1].reportedDurable))
		if candidates[1].reset {
			durable = 0
		}
	}
	if l == nil {
		if durable > 0 {
			t.Fatalf("log is missing, but was durable up to offset %d", durable)
		}
		return
	}
	if err := l.Err(); err != nil {
		t.Fatalf("log is offline after the crash: %v", err)
	}
	if l.End() < durable {
		t.Fatalf("got log end offset %d, want at least the durable offset %d", l.End(), durable)
	}
	got := batchesOf(t, l)
	l.UpdateHighWatermark(l.End())
	emptied := len(candidates) == 2 && candidates[1].reset && len(got) == 0 // partway through TruncateFully
	if !emptied && !slices.ContainsFunc(candidates, func(m model) bool {
		return m.checkPrefix(l, got) == nil
	}) {
		for _, m := range candidates {
			t.Logf("model with bounds %d to %d: %v", m.start, m.end, m.checkPrefix(l, got))
		}
		t.Fatalf("recovered log (offsets %d to %d, %d batches) matches no written state", l.Start(), l.End(),
			len(got))
	}
	checkReopened(t, d, l, fs, opt)
}

// checkReopened checks that a second recovery changes nothing and that the log is usable.
func checkReopened(t *testing.T, d *Dirs, l *Log, fs *vfs.Mem, opt DirsOptions) {
	t.Helper()
	want, producers, start, end := batchesOf(t, l), l.Producers(), l.Start(), l.End()
	d.unlock()
	for range 2 { // after an unclean and then a clean shutdown
		d = openDirs(t, fs, opt)
		if l = d.Get(TP{Topic: "crash", Partition: 0}); l.Err() != nil {
			t.Fatalf("second recovery: %v", l.Err())
		}
		if l.Start() != start || l.End() != end ||
			!slices.EqualFunc(batchesOf(t, l), want, func(a, b modelBatch) bool {
				return bytes.Equal(a.bytes, b.bytes)
			}) {
			t.Fatalf("second recovery changed the log: got offsets %d to %d, want %d to %d", l.Start(), l.End(), start,
				end)
		}
		if got := l.Producers(); !slices.Equal(got, producers) {
			t.Fatalf("second recovery: got producers\n%v, want\n%v", got, producers)
		}
		if c := d.Counters(); c.TornTails.Load()+c.MidLogCorruptions.Load() > 0 {
			t.Fatalf("second recovery truncated the log")
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	d = openDirs(t, fs, opt)
	l = d.Get(TP{Topic: "crash", Partition: 0})
	if a := mustAppend(t, l, batch(1, 10, 5)); a.First != end {
		t.Fatalf("append after recovery: got offset %d, want %d", a.First, end)
	}
	d.unlock()
}

func batchesOf(t *testing.T, l *Log) []modelBatch {
	t.Helper()
	var out []modelBatch
	for b := readAll(t, l); len(b) > 0; {
		one, rest, err := record.Next(b)
		if err != nil || one.CheckCRC() != nil {
			t.Fatalf("log contains a corrupt batch: %v", err)
		}
		out = append(out, modelBatch{one, one.BaseOffset(), one.NextOffset()})
		b = rest
	}
	return out
}

// checkPrefix returns an error if the log is not a prefix of the model.
func (m *model) checkPrefix(l *Log, got []modelBatch) error {
	if l.End() > m.end && len(m.batches) > 0 || l.Start() > m.start && l.Start() > m.end {
		return fmt.Errorf("bounds %d to %d", l.Start(), l.End())
	}
	i := 0
	for i < len(m.batches) && len(got) > 0 && m.batches[i].base < got[0].base {
		i++
	}
	if len(got) > 0 && got[0].base > l.Start() && i > 0 && m.batches[i-1].next > l.Start() {
		return fmt.Errorf("the batch before offset %d is missing", got[0].base)
	}
	for n, g := range got {
		if i+n >= len(m.batches) {
			return fmt.Errorf("batch at %d was never written", g.base)
		}
		if w := m.batches[i+n]; !bytes.Equal(w.bytes, g.bytes) {
			return fmt.Errorf("batch at %d (crc %x) is not the one at %d", g.base,
				crc32.ChecksumIEEE(g.bytes), w.base)
		}
	}
	// or within a compaction gap after the last batch
	if len(got) > 0 {
		n := i + len(got)
		gap := m.end
		if n < len(m.batches) {
			gap = m.batches[n].base
		}
		if l.End() < m.batches[n-1].next || l.End() > gap {
			return fmt.Errorf("end %d does not follow the last batch, %d", l.End(),
				m.batches[n-1].next)
		}
	}
	if len(got) == 0 && m.durable == 0 {
		return nil // there was no durable data to rebuild the state from
	}
	return m.checkDerivedState(l)
}

// checkDerivedState compares the state that is derived from the batches.
func (m *model) checkDerivedState(l *Log) error {
	var below, held []modelBatch
	for _, b := range m.batches {
		if b.next <= l.End() {
			below = append(below, b)
			if b.next > l.Start() {
				held = append(held, b)
			}
		}
	}
	want := newReferenceState(below)
	if got := l.Producers(); !slices.Equal(got, want.list()) {
		return fmt.Errorf("producers\n%v\nnot\n%v", got, want.list())
	}
	aborted := want.abortedIn(l.Start(), l.End())
	got, err := l.AbortedTxns(l.Start(), l.End())
	if err != nil || !slices.Equal(got, aborted) && len(got)+len(aborted) > 0 {
		return fmt.Errorf("aborted transactions %v (%v), not %v", got, err, aborted)
	}
	first, open := l.FirstUnstable()
	if stable := want.stable(l.End()); l.HighWatermark() == l.End() &&
		(open != (stable < l.End()) || open && first != max(stable, l.Start())) {
		return fmt.Errorf("first unstable offset %d (%v), not %d", first, open, stable)
	}
	if err := m.checkTimeLookup(l); err != nil {
		return err
	}
	return checkEpochs(l, held)
}

// checkTimeLookup looks up the middle batch's maximum timestamp.
func (m *model) checkTimeLookup(l *Log) error {
	var in []record.Batch
	for _, b := range m.batches {
		if b.base >= l.Start() && b.next <= l.End() {
			in = append(in, b.bytes)
		}
	}
	if len(in) == 0 {
		return nil
	}
	timestamp := in[len(in)/2].MaxTimestamp()
	first := slices.IndexFunc(in, func(b record.Batch) bool {
		return b.MaxTimestamp() >= timestamp
	})
	f, ok, err := l.OffsetForTimestamp(timestamp)
	if err != nil || !ok || f.Offset > in[first].LastOffset() {
		return fmt.Errorf("timestamp %d found at %v (%v, %v), not in the batch at %d", timestamp,
			f.Offset, ok, err, in[first].BaseOffset())
	}
	return nil
}

// TestCrash simulates power failures at random points of random workloads, under every crash policy, and checks the
// recovered log.
func TestCrash(t *testing.T) {
	checkCrashes(t, func(t *testing.T, seed uint64) *workload {
		w := newWorkload(t, seed)
		for range 150 {
			w.step()
		}
		return w
	})
}

// TestCrashWithJournal is TestCrash for a log whose appends become durable through the journal.
func TestCrashWithJournal(t *testing.T) {
	checkCrashes(t, func(t *testing.T, seed uint64) (w *workload) {
		synctest.Test(t, func(t *testing.T) {
			w = newWorkload(t, seed)
			w.startJournal()
			for range 150 {
				w.step()
			}
			w.stopJournal()
		})
		return w
	})
}

func checkCrashes(t *testing.T, run func(t *testing.T, seed uint64) *workload) {
	states := tier.Size(500, crashStates)
	if n, err := strconv.Atoi(os.Getenv("JOCKO_CRASH_STATES")); err == nil {
		states = n
	}
	if testing.Short() {
		states = 500
	}
	first := uint64(1)
	if n, err := strconv.ParseUint(os.Getenv("JOCKO_CRASH_SEED"), 10, 64); err == nil {
		first = n
	}
	const perWorkload = 250
	for seed := first; states > 0; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			w := run(t, seed)
			rnd := rand.New(rand.NewPCG(seed, 2))
			ops := make([]int, perWorkload)
			for i := range ops {
				ops[i] = w.history.ops[0] + rnd.IntN(w.fs.Ops()-w.history.ops[0]+1)
			}
			slices.Sort(ops)
			for n, op := range ops {
				policy := vfs.Policies()[n%len(vfs.Policies())]
				fs := w.fs.CrashAt(op, policy, seed)
				ok := t.Run(fmt.Sprintf("op=%d/%s", op, policy), func(t *testing.T) {
					w.history.checkCrash(t, fs, op, w.opt)
				})
				if !ok {
					return
				}
			}
		})
		states -= perWorkload
		if t.Failed() {
			return
		}
	}
}

// TestCrashAfterRecovery keeps working on a recovered log without reopening it, so that the state which recovery leaves
// in memory is used for appends, rolls and flushes. A second power failure must lose nothing that was flushed.
func TestCrashAfterRecovery(t *testing.T) {
	for seed := range tier.Size[uint64](8, 400) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			w := newWorkload(t, seed)
			w.append()
			w.ok(w.log.Flush()) // the partition's directory survives
			for range 3 {
				for range 20 { // several segments, none of them flushed
					w.append()
				}
				w.losePower(vfs.Policies()[w.rnd.IntN(len(vfs.Policies()))])
				for range 20 {
					w.step()
					w.history.checkCrash(t, w.fs.Crash(vfs.Synced, 0), w.fs.Ops(), w.opt)
				}
			}
		})
	}
}

// TestCrashWhileRecreatingPartitions deletes partitions and recreates them concurrently. After a crash at any point,
// no new log may inherit an old log's checkpoint entries.
func TestCrashWhileRecreatingPartitions(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/a")
	d := openDirs(t, fs, opt)
	const partitions = 8
	for i := range int32(partitions) {
		l, err := d.Create(TP{Topic: "again", Partition: i}, protocol.UUID{1}, opt.Config)
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, batch(1, 300, 1))
		if err := errors.Join(l.Flush(), l.logDir().checkpointer.writeNow(allCheckpoints)); err != nil {
			t.Fatal(err)
		}
	}
	for _, l := range d.Logs() {
		if err := d.Delete(l); err != nil {
			t.Fatal(err)
		}
	}
	begin := fs.Ops()
	var making sync.WaitGroup
	for i := range int32(partitions) {
		making.Go(func() {
			if _, err := d.Create(TP{Topic: "again", Partition: i}, protocol.UUID{2}, opt.Config); err != nil {
				t.Error(err)
			}
		})
	}
	making.Wait()
	for op := begin; op <= fs.Ops(); op++ {
		after := openDirs(t, fs.CrashAt(op, vfs.Written, 1), opt)
		for _, l := range after.Logs() {
			if err := l.Err(); err != nil {
				t.Fatalf("stopped after %d operations: log %v is offline: %v", op-begin, l.TP(), err)
			}
		}
	}
}

// Recovery resumes at an index entry without knowing where the previous batch ends. It must not take that for a gap,
// whichever offset the high watermark has.
func TestRecoveryResumesAtAnyHighWatermark(t *testing.T) {
	for high := range record.Offset(3) {
		fs, opt := vfs.NewMem(), testOptions("/data")
		l := createLog(t, openDirs(t, fs, opt), "orders", opt.Config)
		for range 40 {
			mustAppend(t, l, batch(1, 300, 1))
		}
		l.UpdateHighWatermark(high)
		must(t, errors.Join(l.Flush(), l.logDir().checkpointer.writeNow(allCheckpoints)))
		recovered := openDirs(t, fs.Crash(vfs.Written, 0), opt).Get(l.tp)
		if recovered.Err() != nil || recovered.End() != 40 {
			t.Errorf("high watermark %d: log ends at %d, error %v", high, recovered.End(), recovered.Err())
		}
	}
}
