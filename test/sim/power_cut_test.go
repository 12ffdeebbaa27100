package sim

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/chaos"
)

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
