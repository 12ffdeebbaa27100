package sim

import (
	"cmp"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog/journal"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/chaos"
)

// activity is work of a broker that takes several changes to its disk, between which the power can fail.
type activity struct {
	name string
	// function is part of the name of a function on the stack of each of those changes. A test that relies on an activity fails if it
	// never occurs, so renaming the function cannot disable that test.
	function string
	changes  int // roughly how many there are
}

var (
	truncating     = activity{"a truncation", "/commitlog.(*truncation).", 24}
	repairing      = activity{"a repair", "/commitlog.(*repairer).", 4}
	moving         = activity{"a move between log directories", "/commitlog.(*move).", 60}
	compacting     = activity{"the replacement of compacted segments", "/commitlog.(*replacement).", 16}
	reusingJournal = activity{"the reuse of the journal", "/journal.(*Journal).retire", 6}
	replaying      = activity{"the replay of the journal", "/journal.Replay", 8}
)

// includes reports whether an operation that the calling goroutine is about to run is one of the activity's changes.
func (a activity) includes(op vfs.Op) bool {
	changes := []vfs.OpKind{
		vfs.OpCreate, vfs.OpRemove, vfs.OpRemoveAll, vfs.OpRename, vfs.OpWriteAt, vfs.OpTruncate,
		vfs.OpSync, vfs.OpDatasync, vfs.OpSyncDir, vfs.OpSyncAll,
	}
	if !slices.Contains(changes, op.Kind) {
		return false
	}
	var callers [32]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	for hasMore := true; hasMore; {
		var frame runtime.Frame
		if frame, hasMore = frames.Next(); strings.Contains(frame.Function, a.function) {
			return true
		}
	}
	return false
}

// powerCut is a power failure of all machines that is aimed at an activity of any one of them.
type powerCut struct {
	during  activity
	change  int           // The power fails just before this change, counted from 1, or else shortly after the last one.
	timeout time.Duration // The power fails after this time if the activity has not begun.
	trigger func()        // It may be nil. It is called once the disks are watched, and must not block.
}

// cutPower carries out a power cut, and reports whether that has interrupted the activity. All machines are down afterwards.
func (c *Cluster) cutPower(r *rand.Rand, cut powerCut) (hasInterrupted bool) {
	var changes atomic.Int64
	began, reached, off := make(chan struct{}), make(chan vfs.Op, 1), make(chan struct{})
	defer close(off)
	for _, m := range c.Machines {
		m.setDiskHook(func(op vfs.Op) error {
			if cut.during.includes(op) {
				n := changes.Add(1)
				if n == 1 {
					close(began)
				}
				if n == int64(cut.change) {
					reached <- op
				}
			}
			if changes.Load() >= int64(cut.change) {
				<-off // No disk changes any more, and the operation then fails because its process is dead.
			}
			return nil
		})
	}
	if cut.trigger != nil {
		cut.trigger()
	}
	select {
	case <-began:
	case <-time.After(cut.timeout):
	}
	select {
	case op := <-reached:
		c.Note("all machines lose their power during %s, before %v", cut.during.name, op)
		hasInterrupted = true
	case <-time.After(upTo(r, 500*time.Millisecond)):
		c.Note("all machines lose their power after %d changes of %s", changes.Load(), cut.during.name)
	}
	c.loseAllPower(r)
	return hasInterrupted
}

// loseAllPower cuts the power of all machines now. In half of the cases, no disk keeps anything unsynced, because one lucky replica
// would hide the loss on the others.
func (c *Cluster) loseAllPower(r *rand.Rand) {
	running := c.running()
	for _, m := range running {
		m.process.kill()
	}
	keepsNothing := r.IntN(2) == 0
	for _, m := range running {
		policy := vfs.Policies()[r.IntN(len(vfs.Policies()))]
		if keepsNothing {
			policy = vfs.Synced
		}
		c.Note("machine %d keeps: %v", m.Number, policy)
		if closed(m.Ready()) { // Until then, the journal may be that of the previous power loss.
			m.checkJournals()
		}
		m.crash(policy, r.Uint64())
	}
	for _, m := range c.Machines {
		m.diskHook.Store(nil)
	}
}

// checkJournals checks that the journals would change no file if the machine lost no write. An entry that did would undo a truncation
// or a compaction. Clients rarely notice that, because the other replicas repair the damage.
func (m *Machine) checkJournals() {
	disk := m.disk.Crash(vfs.Written, 0)
	for _, dir := range m.logDirs() {
		replayed, err := journal.Replay(journal.ReplayOptions{
			FS: disk, Dir: dir, OpenWrite: disk.OpenWrite, Sync: func([]string) error { return nil },
		})
		if err != nil || replayed.Files > 0 {
			m.c.t.Errorf("machine %d: the journal of %s has outdated entries for %d files (error: %v)", m.Number, dir, replayed.Files, err)
		}
	}
}

func (m *Machine) logDirs() []string { return strings.Split(m.c.configs["log.dirs"], ",") }

// interrupt calls attempt, which provokes the activity and cuts the power at the given change, until a cut falls inside the activity.
func (c *Cluster) interrupt(r *rand.Rand, a activity, attempt func(change int) bool) {
	c.t.Helper()
	for _, changes := range []int{a.changes, a.changes / 2, 1, 1, 1} {
		if attempt(1+r.IntN(changes)) || c.t.Failed() {
			return
		}
	}
	c.t.Fatalf("no power cut fell inside %s", a.name)
}

// provokeAndCutPower makes a replica of tp begin the activity, and cuts the power of all machines at the given change. All machines must be
// serving. The load alone causes the reuse of the journal and compaction, and the caller must arrange a repair.
func (c *Cluster) provokeAndCutPower(r *rand.Rand, a activity, change int, tp chaos.Partition) (hasInterrupted bool) {
	cut := powerCut{during: a, change: change, timeout: 40 * time.Second}
	var requests sync.WaitGroup
	defer requests.Wait()
	state := c.Machines[0].process.node.Image().Topic(tp.Topic).Partitions[tp.Index]
	switch a {
	case truncating:
		leader := c.Machines[cmp.Or(max(state.Leader, 0), state.Replicas[0])-1]
		leader.diverge(tp, 1+r.IntN(30))
		cut.trigger = func() { c.Net.Rejoin(leader.IP) }
	case moving:
		m := c.Machines[state.Replicas[r.IntN(len(state.Replicas))]-1]
		cut.trigger = func() { requests.Go(func() { m.moveToOtherLogDir(tp) }) }
	case replaying:
		c.loseAllPower(r)
		cut.trigger = c.startAll
	}
	return c.cutPower(r, cut)
}

func (c *Cluster) startAll() {
	for _, m := range c.Machines {
		m.Start()
	}
}

// diverge cuts the leader of tp off from the other machines, gives it records that they lack, and waits until they have replaced it.
func (m *Machine) diverge(tp chaos.Partition, records int) {
	c := m.c
	c.Note("machine %d is partitioned, and gets %d records for %v", m.Number, records, tp)
	c.eachOther(m, func(o *Machine) {
		c.Net.Cut(m.IP, o.IP)
		c.Net.Cut(o.IP, m.IP)
	})
	if conn, err := m.connect(); err == nil {
		for i := 0; i < records && err == nil; i++ {
			_, err = conn.Produce(tp, oneRecord(), 1)
			time.Sleep(time.Millisecond)
		}
		conn.Close()
	}
	time.Sleep(12 * time.Second)
}

// moveToOtherLogDir asks the machine to move its replica of tp. If a request fails, no move begins.
func (m *Machine) moveToOtherLogDir(tp chaos.Partition) {
	conn, err := m.connect()
	if err != nil {
		return
	}
	defer conn.Close()
	var rs protocol.DescribeLogDirsResponse
	if conn.Call(&protocol.DescribeLogDirsRequest{}, 4, &rs) != nil {
		return
	}
	for _, dir := range m.logDirs() {
		if !holdsReplica(rs, dir, tp) {
			m.c.Note("machine %d moves %v to %s: %v", m.Number, tp, dir, requestMove(conn, tp, dir))
			return
		}
	}
}

func holdsReplica(rs protocol.DescribeLogDirsResponse, dir string, tp chaos.Partition) bool {
	for _, result := range rs.Results {
		for _, topic := range result.Topics {
			for _, p := range topic.Partitions {
				if result.LogDir == dir && chaos.TP(topic.Name, p.PartitionIndex) == tp && !p.IsFutureKey {
					return true
				}
			}
		}
	}
	return false
}

func requestMove(conn *chaos.Client, tp chaos.Partition, dir string) error {
	return conn.Call(&protocol.AlterReplicaLogDirsRequest{Dirs: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{
		Path: dir, Topics: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: tp.Topic, Partitions: []int32{tp.Index}}},
	}}}, 2, &protocol.AlterReplicaLogDirsResponse{})
}
