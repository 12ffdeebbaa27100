package replication

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// The leader trusts records that it has just written, until a follower rejects them.
func TestFollowerReportsCorruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		leader := w.startThreeBrokers()
		late := without(w.partition(0).Replicas, leader.id)[0]
		disk := w.kill(late, vfs.Written)
		w.waitFor("out of sync", func() bool { return len(w.partition(0).ISR) == 2 })
		leader.write(2000) // more than the cache of recent batches holds
		log := leader.replica().Log()
		if _, _, err := log.ReadBytes(nil, 0, 1<<20, log.End(), true); err != nil {
			t.Fatal(err)
		}
		f, err := leader.fs.OpenWrite("/d/t-0/00000000000000000000.log")
		if err == nil {
			_, err = f.WriteAt([]byte("corrupt"), 30)
		}
		if err != nil || errors.Join(f.Sync(), f.Close()) != nil {
			t.Fatal(err)
		}
		w.start(late, disk)
		time.Sleep(3 * time.Second)
		if log.Corruption() == nil {
			t.Error("the leader has not found the corruption")
		}
	})
}
