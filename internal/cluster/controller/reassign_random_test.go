package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// reassignModel is a partition that is reassigned while brokers are fenced and unfenced.
type reassignModel struct {
	img *metadata.Image
	// upToDate holds the brokers that have every committed record.
	upToDate map[metadata.BrokerID]bool
	history  []string
}

// TestReassignmentsPreserveCommittedRecords checks that the leader has every committed record, and that some replica
// always does.
func TestReassignmentsPreserveCommittedRecords(t *testing.T) {
	completed := 0
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		m := &reassignModel{img: mustApply(t, metadata.Empty(), enableELR), upToDate: map[metadata.BrokerID]bool{}}
		var brokers []metadata.Record
		for id := metadata.BrokerID(1); id <= 5; id++ {
			b := metadata.Broker{ID: id, Epoch: int64(id), Dirs: []protocol.UUID{{1, byte(id)}}}
			brokers = append(brokers, b.Record())
		}
		m.img = mustApply(t, m.img, brokers)
		m.img = mustApply(t, m.img, []metadata.Record{
			&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}},
			newPartition(m.img, protocol.UUID{1}, 0, anyBrokers(r)),
		})
		m.check()
		for range 60 {
			reassigning := isReassigning(m.partition())
			records := m.step(r)
			_, next, err := withDerivedRecords(m.img, records, func(*metadata.Image) *config.Broker { return nil })
			if err != nil {
				t.Fatal(err)
			}
			m.img = next
			if reassigning && !isReassigning(m.partition()) {
				completed++
			}
			if violation := m.check(); violation != "" {
				t.Fatalf("seed %d: %s: %+v\n%q", seed, violation, m.partition(), m.history)
			}
		}
	}
	if completed < 300 {
		t.Errorf("only %d reassignments completed", completed)
	}
}

func (m *reassignModel) partition() *metadata.Partition { return m.img.Topic("a").Partitions[0] }

func anyBrokers(r *rand.Rand) (ids []metadata.BrokerID) {
	for _, i := range r.Perm(5)[:1+r.IntN(3)] {
		ids = append(ids, metadata.BrokerID(i+1))
	}
	return ids
}

// step returns the records of one random operation.
func (m *reassignModel) step(r *rand.Rand) []metadata.Record {
	p, b := m.partition(), m.img.Broker(metadata.BrokerID(r.IntN(5)+1))
	switch do := r.IntN(10); {
	case do < 2:
		q := &protocol.AlterPartitionReassignmentsRequestReassignablePartition{}
		if r.IntN(4) > 0 {
			q.Replicas = metadata.WireIDs(anyBrokers(r))
		}
		m.history = append(m.history, fmt.Sprint("move to ", q.Replicas))
		if record, err := reassign(m.img, "a", q, true, nil); err == nil && record != nil {
			return []metadata.Record{record}
		}
	case do < 4 && !b.Fenced:
		m.history = append(m.history, fmt.Sprint("fence ", b.ID))
		return fenceBroker(m.img, b)
	case do < 6 && b.Fenced:
		m.history = append(m.history, fmt.Sprint("unfence ", b.ID))
		records, _ := brokerHeartbeat(m.img, &protocol.BrokerHeartbeatRequest{
			BrokerId: int32(b.ID), BrokerEpoch: b.Epoch,
		}, true)
		return records
	case do == 6:
		records := electForOfflinePartitions(m.img, nil, nil, false).clean
		return append(records, electPreferredLeaders(m.img, nil)...)
	case p.Leader != metadata.NoLeader:
		return m.propose(r)
	}
	return nil
}

// propose makes the leader expand or shrink the ISR by one replica.
func (m *reassignModel) propose(r *rand.Rand) []metadata.Record {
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
	m.history = append(m.history, fmt.Sprint("in sync: ", isr))
	record, err := alterPartition(m.img, m.img.Topic("a"), p.Leader, q)
	if err != nil {
		return nil
	}
	for _, id := range isr { // a replica catches up before the leader proposes it
		m.upToDate[id] = true
	}
	return []metadata.Record{record}
}

// check returns the violated invariant, or "". It then commits a record if the ISR allows it.
func (m *reassignModel) check() string {
	p := m.partition()
	if len(m.upToDate) == 0 {
		for _, id := range p.ISR {
			m.upToDate[id] = true
		}
	}
	for id := range m.upToDate {
		if !p.HasReplica(id) {
			delete(m.upToDate, id) // its log is deleted
		}
	}
	for _, ids := range [][]metadata.BrokerID{p.ISR, p.ELR, p.Adding, p.Removing} {
		if len(minus(ids, p.Replicas)) > 0 {
			return "a non-replica is in a replica set"
		}
	}
	for i, id := range p.Replicas {
		if len(p.Dirs) != len(p.Replicas) || p.Dirs[i] != (protocol.UUID{1, byte(id)}) {
			return "a replica is in the log dir of another broker"
		}
	}
	switch {
	case len(m.upToDate) == 0:
		return "no replica has all committed records"
	case p.Leader == metadata.NoLeader:
		return ""
	case !m.upToDate[p.Leader] || !slices.Contains(p.ISR, p.Leader):
		return "the leader lacks committed records"
	}
	if len(p.ISR) >= config.MinISR(0, p.EstablishedReplicas()) {
		clear(m.upToDate)
		for _, id := range slices.Concat(p.ISR, p.ELR) {
			m.upToDate[id] = true
		}
	}
	return ""
}
