package commitlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"pgregory.net/rapid"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// sourceOf returns a source that reads the copies in d.
func sourceOf(t *testing.T, d *Dirs) Source {
	return func(ctx context.Context, q ExtentQuery) []Extent {
		extents, err := d.ReadExtents(ctx, q)
		must(t, err)
		return extents
	}
}

// newPeer returns a replica of the fixture's log with other segment boundaries. change may modify each batch.
func (f *repairFixture) newPeer(t *testing.T, change func(i int, b record.Batch) record.Batch) *Dirs {
	opt := testOptions("/peer")
	opt.Config.SegmentBytes = 1700
	d := openDirs(t, vfs.NewVolatile(), opt)
	l := createLog(t, d, "t", opt.Config)
	for i, stored := range f.batches {
		b := slices.Clone(stored.Batch)
		if change != nil {
			b = change(i, b)
		}
		_, err := l.AppendFollower(b)
		must(t, err)
	}
	must(t, l.Flush())
	return d
}

// corruptBatch changes the last byte of the batch of l that holds offset o.
func corruptBatch(t *testing.T, l *Log, o record.Offset) {
	t.Helper()
	f, err := l.Read(nil, o, 1, l.End(), true)
	must(t, err)
	r := f.Records[0]
	defer r.Pin.Unpin()
	flipByte(t, l.env.fs, l.segments[l.segments.floor(f.Next-1)].file(l.path, logSuffix), r.Pos+r.Len-1)
}

func flipByte(t *testing.T, fsys vfs.FS, name string, pos int64) {
	t.Helper()
	file, err := fsys.OpenWrite(name)
	must(t, err)
	b := make([]byte, 1)
	_, err = file.ReadAt(b, pos)
	must(t, err)
	_, err = file.WriteAt([]byte{^b[0]}, pos)
	must(t, errors.Join(err, file.Sync(), file.Close()))
}

// scanAndRepair scans the log of d as an operator's dry run does, repairs it, and returns the log to use.
func scanAndRepair(t *testing.T, d *Dirs, sources ...Source) (*Log, RepairReport) {
	t.Helper()
	l := d.Logs()[0]
	_, err := d.PlanSalvage(t.Context(), l)
	must(t, err)
	report, err := d.Repair(t.Context(), l, sources)
	must(t, err)
	if report.NeedsReload {
		l = d.Reload(l)
	}
	return l, report
}

// TestRepair corrupts a running log, or one that is then opened after a clean or an unclean shutdown.
func TestRepair(t *testing.T) {
	peer := sourceOf(t, newRepairFixture(t).newPeer(t, nil))
	for name := range newRepairFixture(t).corruptions() {
		for _, when := range []string{"running", "stopped", "killed"} {
			t.Run(name+", "+when, func(t *testing.T) {
				f := newRepairFixture(t)
				var d *Dirs
				switch when {
				case "running":
					d = openDirs(t, f.fs, f.opt)
				case "killed":
					must(t, f.fs.Remove("/d/"+cleanShutdownFile))
				}
				f.corruptions()[name](t)
				if d == nil {
					d = openDirs(t, f.fs, f.opt)
				}
				l, report := scanAndRepair(t, d, peer)
				if len(report.Repaired) == 0 || len(report.Missing) > 0 || l.Start() != 0 || len(d.Quarantined("/d")) > 0 {
					t.Fatalf("got report %+v, start offset %d and quarantined %v", report, l.Start(), d.Quarantined("/d"))
				}
				f.check(t, l, nil)
				f.check(t, openDirs(t, f.fs.Crash(vfs.Synced, 0), f.opt).Get(repairTP), nil)
			})
		}
	}
}

// TestCorruptHeaders changes each byte of a header. A read must detect it, and the fields outside the checksum
// must be restored without another copy.
func TestCorruptHeaders(t *testing.T) {
	f := newRepairFixture(t)
	peer := sourceOf(t, f.newPeer(t, nil))
	intact := f.fs
	endOfSegment := slices.IndexFunc(f.batches, func(b storedBatch) bool { return b.file != f.files[0] }) - 1
	const startOfEpoch = 9
	for _, i := range []int{len(f.batches) - 1, startOfEpoch, 0, endOfSegment, endOfSegment + 1, 4}[:tier.Size(2, 6)] {
		for at := range record.HeaderSize {
			for _, mask := range []byte{1, 0x80, 2}[:tier.Size(1, 3)] {
				t.Run(fmt.Sprintf("batch %d, byte %d, mask %d", i, at, mask), func(t *testing.T) {
					f.fs = intact.Crash(vfs.Written, 0)
					f.flip(t, i, at, mask)
					d := openDirs(t, f.fs, f.opt)
					l := d.Get(repairTP)
					served, _ := readUntilError(l)
					isEpoch := 12 <= at && at < 16 // it is served if it is in order, because the checkpoint may be wrong
					if len(served) > i && !isEpoch || l.Corruption() == nil || !slices.Contains(d.TakeCorruptLogs(), l) {
						t.Fatalf("%d batches were served, corruption: %v", len(served), l.Corruption())
					}
					var sources []Source
					if at >= crcOffset-4 {
						sources = append(sources, peer)
					}
					report, err := d.Repair(t.Context(), l, sources)
					must(t, err)
					if report.NeedsReload {
						l = d.Reload(l)
					}
					f.check(t, l, nil)
				})
			}
		}
	}
}

// Records that this process has written or verified are verified again after a while, and at a follower's request.
func TestVerificationExpires(t *testing.T) {
	for _, requested := range []bool{false, true} {
		opt := testOptions("/d")
		now := opt.Now()
		opt.Now = func() time.Time { return now }
		l := createLog(t, openDirs(t, vfs.NewVolatile(), opt), "t", opt.Config)
		mustAppend(t, l, batch(1, 100, 0))
		corruptBatch(t, l, 0)
		if requested {
			l.Reverify(0)
		} else {
			now = now.Add(checkLifetime + time.Second)
		}
		if _, _, err := l.ReadBytes(nil, 0, 1000, 1, true); !errors.Is(err, protocol.ErrCorruptMessage) || l.Corruption() == nil {
			t.Errorf("requested=%v: got error %v and corruption %v", requested, err, l.Corruption())
		}
	}
}

// zero overwrites the batches [from, to) of the fixture, which must be in one file.
func (f *repairFixture) zero(t *testing.T, from, to int) {
	f.rewrite(t, f.batches[from].file, func(b []byte) []byte {
		clear(b[f.batches[from].pos:f.batches[to].pos])
		return b
	})
}

// A follower that is behind has only some of the batches that a truncated segment lacks. A salvage must not lose those.
func TestRepairExtendsTruncatedSegment(t *testing.T) {
	const truncatedAt, followerEnd = 4, 10
	for _, then := range []string{"repair", "salvage"} {
		t.Run(then, func(t *testing.T) {
			f := newRepairFixture(t)
			follower := (&repairFixture{batches: f.batches[:followerEnd]}).newPeer(t, nil)
			f.rewrite(t, f.files[0], func(b []byte) []byte { return b[:f.batches[truncatedAt].pos] })
			d := openDirs(t, f.fs, f.opt)
			_, report := scanAndRepair(t, d, sourceOf(t, follower))
			if want := f.batches[followerEnd].BaseOffset(); len(report.Missing) != 1 || report.Missing[0].From != want {
				t.Fatalf("offsets %v are missing, want those from %d", report.Missing, want)
			}
			if then == "repair" {
				d = openDirs(t, f.fs.Crash(vfs.Synced, 0), f.opt)
				l, _ := scanAndRepair(t, d, sourceOf(t, f.newPeer(t, nil)))
				f.check(t, l, nil)
				return
			}
			var lost []record.Batch
			for _, b := range f.batches[followerEnd:] {
				if b.file == f.files[0] {
					lost = append(lost, b.Batch)
				}
			}
			l, _, err := d.Salvage(t.Context(), d.Get(repairTP), CountOffsets(report.Missing))
			must(t, err)
			f.check(t, l, lost)
		})
	}
}

func TestRepairChoosesSources(t *testing.T) {
	f := newRepairFixture(t)
	offset := func(i int) record.Offset { return f.batches[i].BaseOffset() }
	corruptPeer := func(batches ...int) Source {
		d := f.newPeer(t, nil)
		for _, i := range slices.Backward(batches) {
			corruptBatch(t, d.Get(repairTP), offset(i))
		}
		return sourceOf(t, d)
	}
	diverged := f.newPeer(t, func(i int, b record.Batch) record.Batch {
		if i == 3 {
			base := b.BaseOffset()
			b = batch(3, 40, 9999)
			b.SetBaseOffset(base)
		}
		if i >= 3 {
			b.SetLeaderEpoch(50)
		}
		return b
	})
	quarantined := f.newPeer(t, nil)
	must(t, quarantined.Quarantine(quarantined.Get(repairTP)))
	salvaged := f.newPeer(t, nil)
	corruptBatch(t, salvaged.Get(repairTP), offset(3))
	_, _, err := salvaged.Salvage(t.Context(), salvaged.Get(repairTP), math.MaxInt64)
	must(t, err)
	intact := f.fs
	for name, tt := range map[string]struct {
		sources  []Source
		from, to int // the batches that remain missing
	}{
		"none":              {nil, 2, 7},
		"corrupt elsewhere": {[]Source{corruptPeer(2, 5), corruptPeer(3, 6)}, 0, 0},
		"both corrupt":      {[]Source{corruptPeer(4), corruptPeer(3, 4)}, 4, 5},
		"diverged":          {[]Source{sourceOf(t, diverged)}, 3, 7},
		"quarantined":       {[]Source{sourceOf(t, quarantined)}, 0, 0},
		"salvaged":          {[]Source{sourceOf(t, salvaged)}, 3, 4},
	} {
		t.Run(name, func(t *testing.T) {
			f.fs = intact.Crash(vfs.Written, 0)
			f.zero(t, 2, 7)
			d := openDirs(t, f.fs, f.opt)
			f.fs.SetCapacity(1) // the disk is full
			l, report := scanAndRepair(t, d, tt.sources...)
			var want []OffsetRange
			if tt.from < tt.to {
				want = []OffsetRange{{offset(tt.from), offset(tt.to)}}
			}
			if !slices.Equal(report.Missing, want) || len(f.unreadable()) != tt.to-tt.from || (l.Corruption() == nil) != (want == nil) {
				t.Fatalf("missing offsets %v, want %v; %d batches differ; corruption: %v", report.Missing, want,
					len(f.unreadable()), l.Corruption())
			}
		})
	}
}

// TestRepairPowerLoss interrupts a repair in place and a rewrite after each operation. No intact batch may be lost.
func TestRepairPowerLoss(t *testing.T) {
	f := newRepairFixture(t)
	peer := sourceOf(t, f.newPeer(t, nil))
	f.corruptions()["zeroed range"](t)
	f.corruptions()["end of segment"](t)
	lost := len(f.unreadable())
	d := openDirs(t, f.fs, f.opt)
	repaired := f.fs
	first := repaired.Ops()
	scanAndRepair(t, d, peer)
	for op := first; op <= repaired.Ops(); op++ {
		for _, policy := range vfs.Policies() {
			t.Run(fmt.Sprint(op-first, policy), func(t *testing.T) {
				f.fs = repaired.CrashAt(op, policy, uint64(op))
				d := openDirs(t, f.fs, f.opt)
				if n := len(f.unreadable()); n > lost {
					t.Fatalf("%d batches are unreadable, but only %d were before the repair", n, lost)
				}
				l, _ := scanAndRepair(t, d, peer)
				f.check(t, l, nil)
			})
		}
	}
}

// The active segment is hard-linked, so it is sealed and rewritten while a range of it is being sent.
func TestRepairOfHardLinkedSegment(t *testing.T) {
	opt := testOptions(t.TempDir())
	d := openDirs(t, vfs.OSWithSpareSpace(), opt)
	defer d.Close()
	peer := openDirs(t, vfs.NewVolatile(), testOptions("/peer"))
	l := createLog(t, d, "t", opt.Config)
	for _, replica := range []*Log{l, createLog(t, peer, "t", opt.Config)} {
		for i := range 3 {
			mustAppend(t, replica, batch(1, 100, int64(i)))
		}
	}
	want := readAll(t, l)
	corruptBatch(t, l, 1)
	link := filepath.Join(t.TempDir(), "link")
	must(t, os.Link(l.segments[0].file(l.path, logSuffix), link))
	before, err := os.ReadFile(link)
	must(t, err)
	sending, err := l.Read(nil, 0, 1, 1, true)
	must(t, err)
	defer sending.Records.Unpin()
	scanAndRepair(t, d, sourceOf(t, peer))
	after, err := os.ReadFile(link)
	must(t, err)
	sent := make([]byte, sending.Bytes)
	_, err = sending.Records[0].File.ReadAt(sent, 0)
	must(t, err)
	if !bytes.Equal(readAll(t, l), want) || !bytes.Equal(after, before) || !bytes.HasPrefix(want, sent) {
		t.Fatal("the log was not repaired, or the old file has changed")
	}
}

// The cleaner reports a corrupt base offset, and resumes after the repair.
func TestCleanerStartsRepair(t *testing.T) {
	d := openDirs(t, vfs.NewVolatile(), testOptions("/d"))
	l := createLog(t, d, "t", compactConfig())
	for i := range 4 {
		appendCommitted(t, l, keyedBatch(record.None, i, 2, 2, 100))
	}
	must(t, errors.Join(l.Roll(), l.Flush()))
	flipByte(t, l.env.fs, l.segments[0].file(l.path, logSuffix), l.segments[0].size/4+7)
	err := d.CleanNow(t.Context(), l)
	if d.Uncleanable(l) == nil || len(d.TakeCorruptLogs()) != 1 {
		t.Fatalf("the corruption was not reported: %v", err)
	}
	_, err = d.Repair(t.Context(), l, nil)
	must(t, errors.Join(err, d.Uncleanable(l), d.CleanNow(t.Context(), l)))
}

// TestRepairOfCompactedLog compacts two replicas at different times, and repairs one from the other. Whenever that
// succeeds, consumers and new replicas must get the committed value of each key, also after further compactions.
func TestRepairOfCompactedLog(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) { repairCompactedLog(rt, t) })
}

// TestMostCompactedLogsAreRepaired uses fixed seeds, because a random sample can miss the ratio by chance.
func TestMostCompactedLogsAreRepaired(t *testing.T) {
	const logs = 40
	attempt := rapid.Custom(func(rt *rapid.T) bool { return repairCompactedLog(rt, t) })
	repaired := 0
	for seed := range logs {
		if attempt.Example(seed) {
			repaired++
		}
	}
	if repaired < logs*3/4 {
		t.Errorf("%d of %d logs were repaired, want at least three quarters", repaired, logs)
	}
}

// repairCompactedLog runs one case of TestRepairOfCompactedLog, and reports whether the repair succeeded.
func repairCompactedLog(rt *rapid.T, t *testing.T) bool {
	m := newCleanModel(rt, t)
	m.cfg.SegmentBytes = min(m.cfg.SegmentBytes, 600)
	m.log.SetConfig(m.cfg)
	peers := openDirs(t, vfs.NewVolatile(), m.opt)
	peer := createLog(t, peers, cleanerTopic, m.cfg)
	clean := func(d *Dirs, l *Log) {
		m.now += m.cfg.DeleteRetention.Milliseconds()
		must(t, d.CleanNow(t.Context(), l))
	}
	for range rapid.IntRange(2, 5).Draw(rt, "rounds") {
		for range 4 {
			m.append(t)
			m.end(t)
			tail, _, err := m.log.ReadBytes(nil, peer.End(), 1<<20, m.log.End(), true)
			for ; err == nil && len(tail) > 0; tail, _, err = m.log.ReadBytes(nil, peer.End(), 1<<20, m.log.End(), true) {
				_, err = peer.AppendFollower(tail)
				must(t, err)
			}
		}
		for d, l := range []*Log{m.log, peer} {
			l.UpdateHighWatermark(l.End())
			if rapid.Bool().Draw(rt, "clean") {
				clean([]*Dirs{m.dirs, peers}[d], l)
			}
		}
	}
	batches := splitBatches(t, readAll(t, m.log))
	for _, i := range slices.Backward(slices.Sorted(slices.Values(rapid.SliceOfNDistinct(
		rapid.IntRange(0, len(batches)-1), 1, 2, rapid.ID).Draw(rt, "corrupt")))) {
		corruptBatch(t, m.log, batches[i].BaseOffset())
	}
	if _, report := scanAndRepair(t, m.dirs, sourceOf(t, peers)); len(report.Missing) > 0 {
		return false
	}
	for range 3 {
		_, committed := m.consume(t)
		m.checkValues(committed)
		m.checkValues(m.replayMarkers(t))
		clean(m.dirs, m.log)
	}
	return true
}

// TestRepairRejectsUnsafeCompaction lists the rare states in which the batches of a differently compacted replica would
// revive a key or change the outcome of a transaction.
//
// A step appends a batch to all replicas, or compacts one of them after delete.retention.ms. In a batch, each letter is
// a key, an upper-case letter is a tombstone, and a leading "*" makes the batch transactional.
func TestRepairRejectsUnsafeCompaction(t *testing.T) {
	for name, tt := range map[string]struct {
		steps   string
		corrupt record.Offset
	}{
		"local log purged a tombstone":      {"ab A c local d local", 1},
		"source purged a tombstone":         {"a Ab c peer d peer", 1},
		"local log removed aborted records": {"*x ab abort *y commit a c local", 2},
		"source purged a marker":            {"*a commit b local a *y commit peer c peer d peer", 1},
	} {
		t.Run(name, func(t *testing.T) {
			dirs := runSteps(t, tt.steps)
			corruptBatch(t, dirs["local"].Get(repairTP), tt.corrupt)
			if _, report := scanAndRepair(t, dirs["local"], sourceOf(t, dirs["peer"])); len(report.Missing) == 0 {
				t.Errorf("the log was repaired: %+v", report)
			}
		})
	}
}

// TestTwoRepairsDoNotReviveKey corrupts a tombstone, and the batch from which compaction has removed its key. Each is
// harmless to replace on its own.
func TestTwoRepairsDoNotReviveKey(t *testing.T) {
	const steps = "ab x Ac y local peer b peer" // only peer has purged the tombstone, and stale is not compacted
	check := func(t *testing.T, l *Log) {
		records := make(map[record.Offset]int) // by base offset
		for _, b := range splitBatches(t, readAll(t, l)) {
			records[b.BaseOffset()] = int(b.Count())
		}
		if records[0] == 2 && records[3] < 2 {
			t.Error("the deleted key is back, and its tombstone is gone")
		}
	}
	t.Run("the tombstone was salvaged", func(t *testing.T) {
		dirs := runSteps(t, steps)
		d := dirs["local"]
		corruptBatch(t, d.Get(repairTP), 3)
		l, _, err := d.Salvage(t.Context(), d.Get(repairTP), 2)
		must(t, err)
		corruptBatch(t, l, 1)
		if _, report := scanAndRepair(t, d, sourceOf(t, dirs["stale"])); len(report.Missing) == 0 {
			check(t, l)
		}
	})
	t.Run("the other source has purged the tombstone", func(t *testing.T) {
		dirs := runSteps(t, steps)
		l := dirs["local"].Get(repairTP)
		corruptBatch(t, l, 3)
		corruptBatch(t, l, 1)
		corruptBatch(t, dirs["stale"].Get(repairTP), 3)
		if _, report := scanAndRepair(t, dirs["local"], sourceOf(t, dirs["stale"]), sourceOf(t, dirs["peer"])); len(report.Missing) == 0 {
			check(t, l)
		}
	})
}

// runSteps returns the replicas local, peer and stale after steps in the notation of TestRepairRejectsUnsafeCompaction.
func runSteps(t *testing.T, steps string) map[string]*Dirs {
	opt := testOptions("/d")
	now := opt.Now()
	opt.Now = func() time.Time { return now }
	dirs := make(map[string]*Dirs)
	for _, name := range []string{"local", "peer", "stale"} {
		dirs[name] = openDirs(t, vfs.NewVolatile(), opt)
		createLog(t, dirs[name], "t", compactConfig())
	}
	for step := range strings.FieldsSeq(steps) {
		if d := dirs[step]; d != nil {
			l := d.Get(repairTP)
			now = now.Add(2 * l.Config().DeleteRetention)
			must(t, errors.Join(l.Roll(), l.Flush(), d.CleanNow(t.Context(), l)))
			continue
		}
		for _, d := range dirs {
			appendStep(t, d.Get(repairTP), step)
		}
	}
	return dirs
}

// appendStep appends and commits a batch in the notation of TestRepairRejectsUnsafeCompaction.
func appendStep(t *testing.T, l *Log, step string) {
	defer func() { l.UpdateHighWatermark(l.End()) }()
	if kind, isMarker := map[string]record.ControlType{"abort": record.Abort, "commit": record.Commit}[step]; isMarker {
		endTxn(t, l, 7, kind, 0)
		return
	}
	b := record.NewBuilder(record.None, 0)
	keys, isTransactional := strings.CutPrefix(step, "*")
	if isTransactional {
		b.SetProducer(7, 0, 0, true)
	}
	for _, key := range keys {
		var value []byte
		if unicode.IsLower(key) {
			value = []byte("value")
		}
		b.Append(0, []byte{byte(unicode.ToLower(key))}, value)
	}
	_, err := l.AppendLeader(b.Build(), 0, AppendOptions{Origin: OriginCoordinator}) // which needs no sequence numbers
	must(t, err)
}

// checkValues compares the last value of each key below the last stable offset with the model.
func (m *cleanModel) checkValues(committed []keptRecord) {
	got := map[string]string{}
	stable := m.stable()
	for _, r := range committed {
		if r.offset < stable {
			got[r.key] = r.value
		}
	}
	maps.DeleteFunc(got, func(_, value string) bool { return value == "" })
	if want := m.state(stable); !maps.Equal(got, want) {
		m.rt.Fatalf("state %v, want %v", got, want)
	}
}

// replayMarkers returns the records that the markers alone commit, in offset order, as a new replica would see them.
func (m *cleanModel) replayMarkers(t *testing.T) (committed []keptRecord) {
	open := map[record.ProducerID][]keptRecord{}
	for _, b := range splitBatches(t, readAll(t, m.log)) {
		if mark, ok, _ := record.ReadMarker(b); ok {
			if mark.Type == record.Commit {
				committed = append(committed, open[b.ProducerID()]...)
			}
			delete(open, b.ProducerID())
			continue
		}
		r := record.Read(b, record.NoLimits)
		for r.Next() {
			k := keptRecord{offset: r.Record().Offset, key: string(r.Record().Key), value: string(r.Record().Value)}
			if b.IsTransactional() {
				open[b.ProducerID()] = append(open[b.ProducerID()], k)
			} else {
				committed = append(committed, k)
			}
		}
		r.Close()
	}
	slices.SortFunc(committed, func(a, b keptRecord) int { return int(a.offset - b.offset) })
	return committed
}

func TestFindUniqueOffsets(t *testing.T) {
	f := newRepairFixture(t)
	d := openDirs(t, f.fs, f.opt)
	l := d.Get(repairTP)
	corruptBatch(t, l, 0) // a corrupt batch is no copy of its records
	must(t, d.Quarantine(l))
	rangeOf := func(from, to int) []OffsetRange {
		return []OffsetRange{{f.batches[from].BaseOffset(), f.batches[to].NextOffset()}}
	}
	last := len(f.batches) - 2 // with records
	for name, tt := range map[string]struct {
		change func(*Dirs, *Log)
		want   []OffsetRange
	}{
		"intact":  {func(*Dirs, *Log) {}, nil},
		"corrupt": {func(_ *Dirs, l *Log) { corruptBatch(t, l, f.batches[30].BaseOffset()) }, rangeOf(30, 30)},
		"salvaged": {func(d *Dirs, l *Log) {
			corruptBatch(t, l, f.batches[30].BaseOffset())
			_, _, err := d.Salvage(t.Context(), l, math.MaxInt64)
			must(t, err)
		}, rangeOf(30, 30)},
		"diverged": {func(_ *Dirs, l *Log) {
			must(t, l.Truncate(f.batches[last].BaseOffset()))
			_, err := l.AppendLeader(batch(9, 10, 0), 50, AppendOptions{})
			must(t, err)
		}, rangeOf(last, last)},
		"expired": {func(_ *Dirs, l *Log) {
			l.UpdateHighWatermark(l.End())
			must(t, l.SetStart(l.End()))
			_, err := l.EnforceRetention()
			must(t, err)
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			peer := f.newPeer(t, nil)
			tt.change(peer, peer.Get(repairTP))
			got, err := d.FindUniqueOffsets(t.Context(), "/d", d.Quarantined("/d")[0].Name,
				ExtentQuery{TP: repairTP, TopicID: l.TopicID()}, []Source{sourceOf(t, peer)})
			must(t, err)
			if !slices.Equal(got, tt.want) {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
	// Two quarantined copies must not vouch for each other, nor one for itself.
	got, err := d.FindUniqueOffsets(t.Context(), "/d", d.Quarantined("/d")[0].Name,
		ExtentQuery{TP: repairTP, TopicID: l.TopicID()}, []Source{sourceOf(t, d)})
	if err != nil || len(got) == 0 || got[0].From != f.batches[1].BaseOffset() || got[len(got)-1].To != f.batches[last].NextOffset() {
		t.Errorf("without a replica, got %v and error %v", got, err)
	}
}
