package commitlog

import (
	"errors"
	"fmt"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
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
