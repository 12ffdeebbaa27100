package commitlog

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestRenameCrash simulates a power failure after each operation of a rename, and of the creation of a log with the freed name.
func TestRenameCrash(t *testing.T) {
	fs, opt, m := vfs.NewMem(), testOptions("/a"), &moveLedger{}
	opt.Config.SegmentBytes = 4000
	d := openDirs(t, fs, opt)
	l := createLog(t, d, "old", opt.Config)
	for range 40 {
		m.append(t, l, 300)
	}
	if err := errors.Join(l.Flush(), l.SetStart(15), l.FlushStart()); err != nil {
		t.Fatal(err)
	}
	from, id := fs.Ops(), l.TopicID()
	if err := d.Rename(l, "new"); err != nil {
		t.Fatal(err)
	}
	renamedAt := fs.Ops()
	namesake, err := d.Create(TP{Topic: "old"}, protocol.UUID{9}, opt.Config)
	if err != nil {
		t.Fatal(err)
	}
	for range 20 { // The namesake passes the other log's start offset, which it must not inherit.
		mustAppend(t, namesake, batch(1, 10, 7))
	}
	if err := namesake.Flush(); err != nil {
		t.Fatal(err)
	}
	d.unlock()

	check := func(fs *vfs.Mem, isRenamed bool) error {
		d := openDirs(t, fs, opt)
		defer d.unlock()
		old, renamed := d.Get(TP{Topic: "old"}), d.Get(TP{Topic: "new"})
		switch {
		case renamed == nil && isRenamed:
			return errors.New("the rename was undone")
		case renamed == nil:
			renamed = old
		case old != nil && (old.TopicID() == id || old.Start() != 0):
			return fmt.Errorf("the old name has a log of topic %v that starts at %d", old.TopicID(), old.Start())
		}
		return m.check(renamed, guarantee{durable: 40, start: 15})
	}
	for op := from; op <= fs.Ops(); op++ {
		for _, p := range vfs.Policies() {
			if err := check(fs.CrashAt(op, p, 1), op >= renamedAt); err != nil {
				t.Fatalf("crash after operation %d of %d to %d, %v: %v", op, from, fs.Ops(), p, err)
			}
		}
	}
}

// A rename scans a short tail again instead of writing its indexes. Its records must be durable either way, because the new log says so.
func TestRenameMakesAnUnflushedTailDurable(t *testing.T) {
	for batches, wantRecoveryPoint := range map[int]record.Offset{3: 1, 30: 31} {
		fs, opt, m := vfs.NewMem(), testOptions("/a"), &moveLedger{}
		opt.Config.SegmentBytes = 1 << 20
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "old", opt.Config)
		m.append(t, l, 100)
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
		for range batches {
			m.append(t, l, 10_000)
		}
		if err := d.Rename(l, "new"); err != nil {
			t.Fatal(err)
		}
		l = d.Get(TP{Topic: "new"})
		renamedAt, renamedEnd := fs.Ops(), l.End()
		if l.FlushedOffset() != renamedEnd || l.RecoveryPoint() != wantRecoveryPoint {
			t.Errorf("%d batches: the log is flushed to %d of %d, with the recovery point %d", batches, l.FlushedOffset(), renamedEnd, l.RecoveryPoint())
		}
		m.append(t, l, 100)
		if err := l.flushData(); err != nil {
			t.Fatal(err)
		}
		d.unlock()
		for op, durable := range map[int]record.Offset{renamedAt: renamedEnd, fs.Ops(): renamedEnd + 1} {
			for _, p := range vfs.Policies() {
				d := openDirs(t, fs.CrashAt(op, p, 1), opt)
				if err := m.check(d.Get(TP{Topic: "new"}), guarantee{durable: durable}); err != nil {
					t.Errorf("%d batches, crash after operation %d, %v: %v", batches, op, p, err)
				}
				d.unlock()
			}
		}
	}
}

func TestRenameKeepsAnOpenTransactionOfTheTail(t *testing.T) {
	opt := testOptions("/a")
	d := openDirs(t, vfs.NewMem(), opt)
	defer d.unlock()
	l := createLog(t, d, "old", opt.Config)
	mustAppend(t, l, batch(1, 10, 7))
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, txnBatch(5, 0, 2, 7))
	want := l.Producers()
	if err := d.Rename(l, "new"); err != nil {
		t.Fatal(err)
	}
	l = d.Get(TP{Topic: "new"})
	if first, isOpen := l.FirstUnstable(); !isOpen || first != 1 || !reflect.DeepEqual(l.Producers(), want) {
		t.Errorf("the first unstable offset is %d (%v), and the producers are %+v, want %+v", first, isOpen, l.Producers(), want)
	}
}

func TestRenameKeepsTheLogIfTheNameIsTaken(t *testing.T) {
	opt, m := testOptions("/a"), &moveLedger{}
	d := openDirs(t, vfs.NewMem(), opt)
	defer d.unlock()
	l := createLog(t, d, "old", opt.Config)
	createLog(t, d, "new", opt.Config)
	if err := d.Rename(l, "new"); !errors.Is(err, protocol.ErrTopicAlreadyExists) {
		t.Fatalf("got %v, want TOPIC_ALREADY_EXISTS", err)
	}
	m.append(t, l, 10)
	if err := m.check(d.Get(TP{Topic: "old"}), guarantee{durable: 1}); err != nil {
		t.Error(err)
	}
}

func TestRenameSucceedsOnAFullDisk(t *testing.T) {
	fs, opt, m := vfs.NewMem(), testOptions("/a"), &moveLedger{}
	d := openDirs(t, fs, opt)
	defer d.unlock()
	l := createLog(t, d, "old", opt.Config)
	m.append(t, l, 100)
	fs.SetCapacity(1)
	if err := d.Rename(l, "new"); err != nil {
		t.Fatal(err)
	}
	if err := m.check(d.Get(TP{Topic: "new"}), guarantee{durable: 1}); err != nil {
		t.Error(err)
	}
}
