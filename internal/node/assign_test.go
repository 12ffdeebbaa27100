package node

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// On a broker with two log dirs, the metadata has a replica's dir soon after its creation and immediately after a
// move. Creating the replica takes longer than assignInterval here.
func TestLogDirAssignmentsReachMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow sync.Once
		var assigned func() protocol.UUID
		var assignedAtSwap protocol.UUID
		env := Env{FS: vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			if op.Kind == vfs.OpMkdirAll && strings.Contains(op.Path, "t-0") {
				slow.Do(func() { time.Sleep(2 * assignInterval) })
			}
			if op.Kind == vfs.OpRename && strings.HasSuffix(op.Path, "-future") && strings.HasSuffix(op.To, "/t-0") {
				assignedAtSwap = assigned()
			}
			return nil
		})}
		cfg := config.Map{"log.dirs": "/a,/b"}
		n := run(t, env, cfg)
		createTopic(t, n, "t")
		assigned = func() protocol.UUID {
			dir, _ := n.store.Image().Topic("t").Partitions[0].DirOf(1)
			return dir
		}
		time.Sleep(2 * assignInterval)
		if assigned() == (protocol.UUID{}) {
			t.Fatal("replica was not assigned to a log dir")
		}
		p, err := n.replicas.ByName("t", 0)
		if err != nil {
			t.Fatal(err)
		}
		from := p.Log().DirID()
		if assigned() != from {
			t.Errorf("got assigned directory %v, want %v", assigned(), from)
		}
		var to string
		for _, d := range n.dirs.List() {
			if d.ID != from {
				to = d.Path
			}
		}
		adm := kadm.NewClient(client(t, n))
		var moves kadm.AlterReplicaLogDirsReq
		moves.Add(to, kadm.TopicsSet{"t": {0: {}}})
		if _, err := adm.AlterAllReplicaLogDirs(t.Context(), moves); err != nil {
			t.Fatal(err)
		}
		for ctx := testContext(t); p.Log().DirID() == from; time.Sleep(time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatal("timed out waiting for the replica to move")
			}
		}
		synctest.Wait()
		if dir := p.Log().DirID(); assignedAtSwap != dir || assigned() != dir {
			t.Errorf("got assigned directory %v when the logs were swapped and %v afterwards, want %v",
				assignedAtSwap, assigned(), dir)
		}
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
	})
}
