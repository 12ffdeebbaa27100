package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// storedBatch is a batch and the place where it was written.
type storedBatch struct {
	record.Batch
	file string
	pos  int
}

// repairFixture is a closed log directory with one log of several segments, which holds plain batches and the
// alternately aborted and committed transactions of one producer.
type repairFixture struct {
	fs      *vfs.Mem
	opt     DirsOptions
	batches []storedBatch
	files   []string
}

var repairTP = TP{Topic: "t"}

func newRepairFixture(t *testing.T) *repairFixture {
	f := &repairFixture{fs: vfs.NewMem(), opt: testOptions("/d")}
	cfg := f.opt.Config
	cfg.SegmentBytes, cfg.IndexInterval, cfg.RetentionAge = 3000, 200, Unlimited
	f.opt.ConfigFor = func(TP) LogConfig { return cfg }
	d := openDirs(t, f.fs, f.opt)
	l := createLog(t, d, "t", cfg)
	for i := range 24 {
		now, epoch := int64(1000+i), record.LeaderEpoch(i/3)
		_, plain := l.AppendLeader(batch(3, 40, now), epoch, AppendOptions{})
		_, txn := l.AppendLeader(txnBatch(7, int32(2*i), 2, now), epoch, AppendOptions{})
		marker := record.Marker{Type: record.ControlType(i % 2), ProducerID: 7, Timestamp: now}
		_, end := l.AppendLeader(marker.Batch(), epoch, AppendOptions{Origin: OriginCoordinator})
		must(t, errors.Join(plain, txn, end))
		l.UpdateHighWatermark(l.End())
	}
	segments := l.Segments()
	must(t, d.Close())
	for _, s := range segments {
		name := "/d/t-0/" + offsetFile(s.Base, logSuffix)
		f.files = append(f.files, name)
		b, err := vfs.ReadFile(f.fs, name)
		must(t, err)
		pos := 0
		for _, batch := range splitBatches(t, b) {
			f.batches, pos = append(f.batches, storedBatch{batch, name, pos}), pos+len(batch)
		}
	}
	return f
}

func splitBatches(t *testing.T, b []byte) (batches []record.Batch) {
	t.Helper()
	for len(b) > 0 {
		next, rest, err := record.Next(b)
		must(t, err)
		batches, b = append(batches, next), rest
	}
	return batches
}

// rewrite replaces a file with the result of change.
func (f *repairFixture) rewrite(t *testing.T, name string, change func([]byte) []byte) {
	t.Helper()
	b, err := vfs.ReadFile(f.fs, name)
	must(t, err)
	file, err := f.fs.Create(name) // in place, so that open descriptors see it
	must(t, err)
	_, err = file.WriteAt(change(b), 0)
	must(t, errors.Join(err, file.Sync(), file.Close()))
}

// flip inverts bits in byte at of batch i.
func (f *repairFixture) flip(t *testing.T, i, at int, mask byte) {
	f.rewrite(t, f.batches[i].file, func(b []byte) []byte {
		b[f.batches[i].pos+at] ^= mask
		return b
	})
}

// unreadable returns the batches that the files no longer hold unchanged.
func (f *repairFixture) unreadable() (lost []record.Batch) {
	for _, b := range f.batches {
		data, _ := vfs.ReadFile(f.fs, b.file)
		if len(data) < b.pos || !bytes.HasPrefix(data[b.pos:], b.Batch) {
			lost = append(lost, b.Batch)
		}
	}
	return lost
}

// check verifies that l holds exactly the batches that were not lost, and every abort marker.
func (f *repairFixture) check(t *testing.T, l *Log, lost []record.Batch) {
	t.Helper()
	if err := l.Corruption(); err != nil || l.End() != f.batches[len(f.batches)-1].NextOffset() {
		t.Fatalf("end offset %d, corruption: %v", l.End(), err)
	}
	got, next := make(map[record.Offset]record.Batch), l.Start()
	for _, b := range splitBatches(t, readAll(t, l)) {
		if b.BaseOffset() != next {
			t.Fatalf("batch at offset %d, want %d", b.BaseOffset(), next)
		}
		if want := record.LeaderEpoch(b.LastOffset() / 18); b.LeaderEpoch() != want || l.EpochFor(next) != want {
			t.Fatalf("batch at offset %d has leader epoch %d, want %d", next, b.LeaderEpoch(), want)
		}
		next = b.NextOffset()
		if b.Count() > 0 {
			got[b.BaseOffset()] = b
		}
	}
	aborted, err := l.AbortedTxns(l.Start(), l.End())
	must(t, err)
	for _, b := range f.batches {
		at := b.BaseOffset()
		marker, isMarker, _ := record.ReadMarker(b.Batch)
		switch isLost := slices.ContainsFunc(lost, func(l record.Batch) bool { return l.BaseOffset() == at }); {
		case isMarker && marker.Type == record.Abort && at >= l.Start():
			m, ok, _ := record.ReadMarker(got[at])
			if !ok || m.Type != record.Abort || m.ProducerID != 7 ||
				!slices.ContainsFunc(aborted, func(a AbortedTxn) bool { return a.LastOffset == at }) {
				t.Fatalf("the abort at offset %d is missing", at)
			}
		case isLost && got[at] != nil && got[at].IsControl(): // see checkOutcomes
		case isLost != (got[at] == nil), !isLost && !bytes.Equal(got[at], b.Batch):
			t.Fatalf("batch at offset %d: lost = %v, got %d bytes", at, isLost, len(got[at]))
		}
	}
	if _, open := l.FirstUnstable(); open {
		t.Fatal("a transaction is open")
	}
	checkOutcomes(t, splitBatches(t, readAll(t, l)))
}

// checkOutcomes verifies that the markers alone give each transaction its outcome, as a new replica requires.
func checkOutcomes(t *testing.T, batches []record.Batch) {
	t.Helper()
	var open []record.Batch
	for _, b := range batches {
		if m, ok, _ := record.ReadMarker(b); ok {
			for _, data := range open {
				if want := record.ControlType(data.BaseSequence() / 2 % 2); m.Type != want {
					t.Fatalf("the transaction at offset %d ends with marker %v, want %v", data.BaseOffset(), m.Type, want)
				}
			}
			open = nil
		} else if b.IsTransactional() {
			open = append(open, b)
		}
	}
	if len(open) > 0 {
		t.Fatalf("the transaction at offset %d has no marker", open[0].BaseOffset())
	}
}

func (f *repairFixture) corruptions() map[string]func(*testing.T) {
	last := len(f.batches) - 1
	remove := func(name string) func(*testing.T) {
		return func(t *testing.T) { must(t, errors.Join(f.fs.Remove(name), f.fs.SyncDir("/d/t-0"))) }
	}
	return map[string]func(*testing.T){
		"record":          func(t *testing.T) { f.flip(t, 3, 70, 1) },
		"length":          func(t *testing.T) { f.flip(t, 4, 11, 0x10) },
		"base offset":     func(t *testing.T) { f.flip(t, 1, 7, 0x10) },
		"abort marker":    func(t *testing.T) { f.flip(t, 8, 65, 1) },
		"commit marker":   func(t *testing.T) { f.flip(t, 5, 65, 1) },
		"first and last":  func(t *testing.T) { f.flip(t, 0, 16, 1); f.flip(t, last, 65, 1) },
		"end of the log":  func(t *testing.T) { f.rewrite(t, f.batches[last].file, func(b []byte) []byte { return b[:100] }) },
		"end of segment":  func(t *testing.T) { f.rewrite(t, f.files[0], func(b []byte) []byte { return b[:f.batches[4].pos] }) },
		"zeroed range":    func(t *testing.T) { f.rewrite(t, f.files[1], func(b []byte) []byte { clear(b[500:1500]); return b }) },
		"first segment":   remove(f.files[0]),
		"missing segment": remove(f.files[1]),
	}
}

// TestSalvage checks the plan and the result against a comparison of the files with what was written.
func TestSalvage(t *testing.T) {
	for name := range newRepairFixture(t).corruptions() {
		for _, clean := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, clean=%v", name, clean), func(t *testing.T) {
				f := newRepairFixture(t)
				f.corruptions()[name](t)
				if !clean {
					must(t, f.fs.Remove("/d/"+cleanShutdownFile))
				}
				f.salvage(t, f.fs, f.unreadable())
			})
		}
	}
}

func (f *repairFixture) salvage(t *testing.T, fsys vfs.FS, lost []record.Batch) {
	t.Helper()
	var want int64
	for _, b := range lost {
		want += int64(b.NextOffset() - b.BaseOffset())
	}
	d := openDirs(t, fsys, f.opt)
	old := d.Get(repairTP)
	plan, err := d.PlanSalvage(t.Context(), old)
	if err != nil || plan.LostOffsets() != want || plan.Losses[0].From != lost[0].BaseOffset() {
		t.Fatalf("got plan %+v and error %v, want %d offsets from %d", plan, err, want, lost[0].BaseOffset())
	}
	if l, _, err := d.Salvage(t.Context(), old, want-1); l != old || !errors.Is(err, protocol.ErrInvalidRequest) {
		t.Fatalf("salvage that loses more than was accepted: %v", err)
	}
	l, report, err := d.Salvage(t.Context(), old, want)
	if err != nil || !slices.Equal(report.Losses, plan.Losses) || d.Get(repairTP) != l {
		t.Fatalf("got report %+v and error %v", report, err)
	}
	f.check(t, l, lost)
	must(t, d.Close())
	d = openDirs(t, fsys, f.opt)
	l = d.Get(repairTP)
	f.check(t, l, lost)
	if plan, err := d.PlanSalvage(t.Context(), l); err != nil || len(plan.Losses) > 0 {
		t.Fatalf("second plan: %+v, %v", plan, err)
	}
	if a, err := l.AppendLeader(txnBatch(7, 48, 1, 2000), 8, AppendOptions{}); err != nil || a.First != plan.End {
		t.Fatalf("appended at offset %d with error %v, want %d", a.First, err, plan.End)
	}
	if report.Quarantined != "" {
		must(t, d.RemoveQuarantined("/d", d.Quarantined("/d")[0].Name))
		if _, err := fsys.Stat(report.Quarantined); err == nil {
			t.Fatal("the quarantined directory remains")
		}
	}
	must(t, d.Close())
}

// TestSalvageRandomBytes changes random bytes. The leader epoch is the only field that nothing protects.
func TestSalvageRandomBytes(t *testing.T) {
	for seed := range uint64(100) {
		f, r := newRepairFixture(t), rand.New(rand.NewPCG(seed, 0))
		for _, i := range r.Perm(len(f.batches) / 2)[:3] {
			at := r.IntN(len(f.batches[2*i].Batch) - 4)
			if at >= 12 {
				at += 4
			}
			f.flip(t, 2*i, at, 1<<r.IntN(8))
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) { f.salvage(t, f.fs, f.unreadable()) })
	}
}

// TestSalvageUnreadableBlock checks that a block that returns EIO loses only its own batches.
func TestSalvageUnreadableBlock(t *testing.T) {
	f := newRepairFixture(t)
	var bad atomic.Bool
	bad.Store(true)
	fsys := vfs.NewFault(f.fs, func(op vfs.Op) error {
		if op.Kind == vfs.OpRemove && op.Path == f.files[1] {
			bad.Store(false)
		}
		if op.Kind == vfs.OpReadAt && op.Path == f.files[1] && bad.Load() {
			return syscall.EIO
		}
		return nil
	})
	var lost []record.Batch
	for _, b := range f.batches {
		if b.file == f.files[1] { // it is smaller than a block
			lost = append(lost, b.Batch)
		}
	}
	f.salvage(t, fsys, lost)
}

// TestSalvagePowerLoss interrupts a salvage of two segments after each operation. Repeating it must give the same
// result, and the original bytes must survive in the log or in the quarantine.
func TestSalvagePowerLoss(t *testing.T) {
	f := newRepairFixture(t)
	f.flip(t, 8, 65, 1)
	f.flip(t, len(f.batches)-3, 70, 1)
	lost := f.unreadable()
	original, err := vfs.ReadFile(f.fs, f.files[0])
	must(t, err)
	d := openDirs(t, f.fs, f.opt)
	first := f.fs.Ops()
	_, _, err = d.Salvage(t.Context(), d.Get(repairTP), math.MaxInt64)
	must(t, err)
	for op := first; op <= f.fs.Ops(); op++ {
		for _, policy := range vfs.Policies() {
			t.Run(fmt.Sprint(op-first, policy), func(t *testing.T) {
				fsys := f.fs.CrashAt(op, policy, uint64(op))
				d := openDirs(t, fsys, f.opt)
				l, _, err := d.Salvage(t.Context(), d.Get(repairTP), math.MaxInt64)
				must(t, err)
				f.check(t, l, lost)
				if !slices.ContainsFunc(d.Quarantined("/d"), func(q QuarantinedDir) bool {
					b, _ := vfs.ReadFile(fsys, "/d/"+q.Name+strings.TrimPrefix(f.files[0], "/d/t-0"))
					return bytes.Equal(b, original)
				}) {
					t.Fatal("the original segment was not kept")
				}
			})
		}
	}
}

// newCompactedLog returns a log whose first record has a key of its own, and that has not been compacted yet.
func newCompactedLog(t *testing.T) (*Dirs, *Log) {
	opt := testOptions("/d")
	cfg := opt.Config
	cfg.Compact, cfg.SegmentBytes = true, 500
	d := openDirs(t, vfs.NewMem(), opt)
	l := createLog(t, d, "t", cfg)
	appendKey(t, l, 255)
	appendRepeatedKeys(t, l)
	return d, l
}

func appendKey(t *testing.T, l *Log, key byte) {
	const timestamp = 1000 // long ago, and the same in every log
	b := record.NewBuilder(record.None, 0)
	b.Append(timestamp, []byte{key}, []byte("v"))
	mustAppend(t, l, b.Build())
}

func appendRepeatedKeys(t *testing.T, l *Log) {
	for i := range 60 {
		appendKey(t, l, byte(i*i%23))
	}
	l.UpdateHighWatermark(l.End())
	must(t, l.Flush())
}

// A record that a salvage has lost from a compacted log is unique in another copy, also after further compactions.
func TestSalvagedRecordIsNotTakenForCompacted(t *testing.T) {
	stale, staleLog := newCompactedLog(t)
	must(t, stale.Quarantine(staleLog))
	d, l := newCompactedLog(t)
	must(t, d.CleanNow(t.Context(), l))
	corruptBatch(t, l, 0)
	l, report, err := d.Salvage(t.Context(), l, math.MaxInt64)
	must(t, err)
	for range 2 {
		unique, err := stale.FindUniqueOffsets(t.Context(), "/d", stale.Quarantined("/d")[0].Name,
			ExtentQuery{TP: l.TP(), TopicID: l.TopicID()}, []Source{sourceOf(t, d)})
		want := []OffsetRange{{0, report.Losses[0].To}}
		if err != nil || !slices.Equal(unique, want) {
			t.Fatalf("got unique offsets %v and error %v, want %v", unique, err, want)
		}
		appendRepeatedKeys(t, l)
		must(t, d.CleanNow(t.Context(), l))
	}
}

// TestSalvageKeepsCompactionGaps checks that offsets which compaction removed do not count as lost.
func TestSalvageKeepsCompactionGaps(t *testing.T) {
	d, l := newCompactedLog(t)
	must(t, d.CleanNow(t.Context(), l))
	if n := len(splitBatches(t, readAll(t, l))); n > 30 {
		t.Fatalf("%d batches remain after compaction", n)
	}
	if salvaged, report, err := d.Salvage(t.Context(), l, 0); err != nil || len(report.Losses) > 0 || salvaged != l {
		t.Fatalf("got %+v and error %v", report, err)
	}
}

// Retention of the other logs in a directory must not wait for a salvage.
func TestRetentionSkipsSalvage(t *testing.T) {
	f := newRepairFixture(t)
	var salvaged atomic.Pointer[Log]
	d := openDirs(t, vfs.NewFault(f.fs, func(op vfs.Op) error {
		if op.Kind == vfs.OpReadAt && op.Path == f.files[1] {
			if l := salvaged.Swap(nil); l != nil {
				_, err := l.EnforceRetention() // deadlocks if it waits
				return err
			}
		}
		return nil
	}), f.opt)
	l := d.Get(repairTP)
	l.claimed.Store(true)
	salvaged.Store(l)
	if _, _, err := d.Salvage(t.Context(), l, 0); err != nil || salvaged.Load() != nil {
		t.Fatalf("retention did not run during the salvage, error: %v", err)
	}
}

// A replica deletes its stale log after a rebuild, which an operator may already have removed.
func TestDeleteOfRemovedQuarantinedLog(t *testing.T) {
	d := openDirs(t, vfs.NewMem(), testOptions("/d"))
	l := createLog(t, d, "t", DefaultLogConfig())
	if err := d.RemoveQuarantined("/d", "t-0"); !errors.Is(err, protocol.ErrResourceNotFound) {
		t.Fatalf("removal of a log in use: %v", err)
	}
	must(t, d.Quarantine(l))
	must(t, d.RemoveQuarantined("/d", d.Quarantined("/d")[0].Name))
	if err := d.Delete(l); err != nil || d.Online() != 1 {
		t.Fatalf("%d directories are online, error: %v", d.Online(), err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
