package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// moves is a partition that is moved about while brokers are fenced and come back.
type moves struct {
	img *metadata.Image
	// whole are the brokers that have all that is committed.
	whole map[metadata.BrokerID]bool
	did   []string
}

// TestMovesKeepWhatIsCommitted: whoever leads has all that was committed, and a broker that does is left
// whatever becomes of the replicas.
func TestMovesKeepWhatIsCommitted(t *testing.T) {
	ended := 0
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		m := &moves{img: applied(t, metadata.Empty(), enableELR), whole: map[metadata.BrokerID]bool{}}
		var brokers []metadata.Record
		for id := metadata.BrokerID(1); id <= 5; id++ {
			b := metadata.Broker{ID: id, Epoch: int64(id), Dirs: []protocol.UUID{{1, byte(id)}}}
			brokers = append(brokers, b.Record())
		}
		m.img = applied(t, m.img, brokers)
		m.img = applied(t, m.img, []metadata.Record{
			&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}},
			newPartition(m.img, protocol.UUID{1}, 0, anyBrokers(r)),
		})
		m.check()
		for range 60 {
			moving := isMoving(m.partition())
			records := m.step(r)
			_, next, err := complete(m.img, records, func(*metadata.Image) *config.Broker { return nil })
			if err != nil {
				t.Fatal(err)
			}
			m.img = next
			if moving && !isMoving(m.partition()) {
				ended++
			}
			if wrong := m.check(); wrong != "" {
				t.Fatalf("seed %d: %s: %+v\n%q", seed, wrong, m.partition(), m.did)
			}
		}
	}
	if ended < 300 {
		t.Errorf("%d moves came to an end", ended)
	}
}

func (m *moves) partition() *metadata.Partition { return m.img.Topic("a").Partitions[0] }

func anyBrokers(r *rand.Rand) (ids []metadata.BrokerID) {
	for _, i := range r.Perm(5)[:1+r.IntN(3)] {
		ids = append(ids, metadata.BrokerID(i+1))
	}
	return ids
}

// step decides one thing.
func (m *moves) step(r *rand.Rand) []metadata.Record {
	p, b := m.partition(), m.img.Broker(metadata.BrokerID(r.IntN(5)+1))
	switch do := r.IntN(10); {
	case do < 2:
		q := &protocol.AlterPartitionReassignmentsRequestReassignablePartition{}
		if r.IntN(4) > 0 {
			q.Replicas = metadata.WireIDs(anyBrokers(r))
		}
		m.did = append(m.did, fmt.Sprint("move to ", q.Replicas))
		if record, err := reassign(m.img, "a", q, true, nil); err == nil && record != nil {
			return []metadata.Record{record}
		}
	case do < 4 && !b.Fenced:
		m.did = append(m.did, fmt.Sprint("fence ", b.ID))
		return fenceBroker(m.img, b)
	case do < 6 && b.Fenced:
		m.did = append(m.did, fmt.Sprint("unfence ", b.ID))
		records, _ := brokerHeartbeat(m.img, &protocol.BrokerHeartbeatRequest{
			BrokerId: int32(b.ID), BrokerEpoch: b.Epoch,
		}, true)
		return records
	case do == 6:
		records := mend(m.img, nil, nil, false).clean
		return append(records, balance(m.img, nil)...)
	case p.Leader != metadata.NoLeader:
		return m.propose(r)
	}
	return nil
}

// propose has the leader let a replica in, or leave one out.
func (m *moves) propose(r *rand.Rand) []metadata.Record {
	p := m.partition()
	id := p.Replicas[r.IntN(len(p.Replicas))]
	isr := without(p.ISR, id)
	if len(isr) == len(p.ISR) || id == p.Leader {
		isr = append(isr, id)
	}
	q := &protocol.AlterPartitionRequestPartitionData{
		LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch,
	}
	for _, id := range isr {
		q.NewIsrWithEpochs = append(q.NewIsrWithEpochs, protocol.AlterPartitionRequestBrokerState{
			BrokerId: int32(id), BrokerEpoch: int64(id),
		})
	}
	m.did = append(m.did, fmt.Sprint("in sync: ", isr))
	record, err := alterPartition(m.img, m.img.Topic("a"), p.Leader, q)
	if err != nil {
		return nil
	}
	for _, id := range isr { // it had to be before the leader asked
		m.whole[id] = true
	}
	return []metadata.Record{record}
}

// check tells what is wrong. Then something is committed, if that can be.
func (m *moves) check() string {
	p := m.partition()
	if len(m.whole) == 0 {
		for _, id := range p.ISR {
			m.whole[id] = true
		}
	}
	for id := range m.whole {
		if !p.HasReplica(id) {
			delete(m.whole, id) // its log is deleted
		}
	}
	for _, ids := range [][]metadata.BrokerID{p.ISR, p.ELR, p.Adding, p.Removing} {
		if len(minus(ids, p.Replicas)) > 0 {
			return "whoever has no replica plays a part"
		}
	}
	for i, id := range p.Replicas {
		if len(p.Dirs) != len(p.Replicas) || p.Dirs[i] != (protocol.UUID{1, byte(id)}) {
			return "a replica is in the log dir of another broker"
		}
	}
	switch {
	case len(m.whole) == 0:
		return "nobody has all that is committed"
	case p.Leader == metadata.NoLeader:
		return ""
	case !m.whole[p.Leader] || !slices.Contains(p.ISR, p.Leader):
		return "the leader lacks something"
	}
	if len(p.ISR) >= config.MinISR(0, p.Settled()) {
		clear(m.whole)
		for _, id := range slices.Concat(p.ISR, p.ELR) {
			m.whole[id] = true
		}
	}
	return ""
}
