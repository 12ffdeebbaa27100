package commitlog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestMissingLogIsRemembered removes a partition directory. Neither restarts nor an earlier quarantine may hide that.
func TestMissingLogIsRemembered(t *testing.T) {
	for _, hasInventory := range []bool{true, false} {
		fs, opt := vfs.NewMem(), testOptions("/d")
		d := openDirs(t, fs, opt)
		if hasInventory {
			must(t, d.Quarantine(createLog(t, d, "t", opt.Config)))
		}
		l := createLog(t, d, "t", opt.Config)
		appendCommitted(t, l, batch(1, 10, 1000))
		must(t, d.Close())
		must(t, fs.RemoveAll("/d/t-0"))
		if !hasInventory {
			must(t, fs.Remove("/d/"+inventoryFile))
		}
		for restart := range 3 {
			d = openDirs(t, fs, opt)
			d.RetainMissing(map[TP]protocol.UUID{l.TP(): l.TopicID()})
			if !d.HadRecords(l.TP(), l.TopicID()) {
				t.Fatalf("inventory=%v: the loss is unknown after restart %d", hasInventory, restart)
			}
			if hasInventory && d.HadRecords(l.TP(), protocol.UUID{9}) {
				t.Fatal("the loss applies to another topic of the same name")
			}
			must(t, d.Close())
		}
		d = openDirs(t, fs, opt)
		createLog(t, d, "t", opt.Config)
		if d.HadRecords(l.TP(), l.TopicID()) {
			t.Fatalf("inventory=%v: the log is missing after it was created again", hasInventory)
		}
	}
}

// TestFirstRecordIsListedPromptly crashes long before the periodic checkpoint.
func TestFirstRecordIsListedPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, opt := vfs.NewMem(), testOptions("/d")
		d := openDirs(t, fs, opt)
		l := createLog(t, d, "t", opt.Config)
		mustAppend(t, l, batch(1, 10, 1000))
		ctx, cancel := context.WithTimeout(t.Context(), minCheckpointInterval)
		defer cancel()
		d.dirs[0].checkpointer.run(ctx, time.Hour)
		fs = fs.Crash(vfs.Written, 0)
		must(t, fs.RemoveAll("/d/t-0"))
		if !openDirs(t, fs, opt).HadRecords(l.TP(), l.TopicID()) {
			t.Error("the loss of the log was not detected")
		}
	})
}

// TestPowerLossIsNoMissingLog loses power after each operation of creating a log, deleting it and creating its successor.
func TestPowerLossIsNoMissingLog(t *testing.T) {
	fs, opt := vfs.NewMem(), testOptions("/d")
	opt.Config.FileDeleteDelay = 0
	d := openDirs(t, fs, opt)
	dir, tp := d.dirs[0], TP{Topic: "t"}
	for _, id := range []protocol.UUID{{1}, {2}} {
		first := fs.Ops()
		l, err := d.Create(tp, id, opt.Config)
		must(t, err)
		appendCommitted(t, l, batch(1, 10, 1000))
		must(t, dir.checkpointer.writeNow(allCheckpoints))
		for op := first; op <= fs.Ops(); op++ {
			for _, policy := range vfs.Policies() {
				after := openDirs(t, fs.CrashAt(op, policy, uint64(op)), opt)
				found := after.Get(tp) // it may have lost its topic ID, and is then claimed by name
				if found == nil && after.HadRecords(tp, id) {
					t.Fatalf("topic %v counts as lost after operation %d with policy %v", id, op-first, policy)
				}
			}
		}
		must(t, d.Delete(l))
		dir.trash.removeAll(t.Context(), fs, opt.Logger)
	}
}
