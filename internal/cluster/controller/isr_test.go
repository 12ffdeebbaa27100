package controller

import (
	"fmt"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestELRAfterBrokerLeaves removes broker 1 from a partition on brokers 1, 2 and 3, of which 3 is fenced.
func TestELRAfterBrokerLeaves(t *testing.T) {
	type ids = []int32
	for _, c := range []struct {
		isr, elr ids
		leader   int32
		reason   leaveReason
		want     string // leader, ISR, ELR, last known ELR
	}{
		{ids{1, 2}, ids{}, 1, cleanShutdown, "2 [2] [1] []"},   // nothing is committed without 1
		{ids{1, 2}, ids{}, 1, uncleanShutdown, "2 [2] [] [1]"}, // its log is compared if no other replica is left
		{ids{1, 2}, ids{}, 1, diskFailure, "2 [2] [] []"},
		{ids{2, 1}, ids{}, 2, cleanShutdown, "2 [2] [1] []"},
		{ids{1}, ids{}, 1, cleanShutdown, "-1 [] [1] [1]"},
		{ids{1}, ids{}, 1, uncleanShutdown, "-1 [] [1] [1]"}, // its log is all that remains
		{ids{1}, ids{3}, 1, cleanShutdown, "-1 [] [3 1] [1]"},
		{ids{1}, ids{3}, 1, uncleanShutdown, "-1 [] [3] [1]"},
		{ids{1}, ids{2}, 1, cleanShutdown, "2 [2] [1] []"},   // a live ELR member is elected
		{ids{1}, ids{2}, 1, uncleanShutdown, "2 [2] [] [1]"}, // 2 may have crashed too, and lost more
		{ids{}, ids{1, 3}, -1, cleanShutdown, "-1 [] [1 3] []"},
		{ids{}, ids{1, 3}, -1, uncleanShutdown, "-1 [] [3] [1]"},
		{ids{}, ids{1}, -1, uncleanShutdown, "-1 [] [1] []"},
		{ids{2}, ids{1}, 2, uncleanShutdown, "2 [2] [] [1]"},
		{ids{2}, ids{}, 2, uncleanShutdown, "2 [2] [] []"},
	} {
		img := mustApply(t, imageWithRacks(t, "", ""), []metadata.Record{
			enableELR[0],
			(&metadata.Broker{ID: 3, Epoch: 3, Fenced: true}).Record(),
			&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}},
			&protocol.PartitionRecord{
				TopicId: protocol.UUID{1}, Replicas: ids{1, 2, 3}, Isr: c.isr,
				EligibleLeaderReplicas: c.elr, Leader: c.leader,
			},
		})
		_, img, err := withDerivedRecords(img, removeFromAllISRs(img, 1, c.reason),
			func(*metadata.Image) *config.Broker { return nil })
		if err != nil {
			t.Fatal(err)
		}
		p := img.Topic("a").Partitions[0]
		if got := fmt.Sprint(p.Leader, p.ISR, p.ELR, p.LastKnownELR); got != c.want {
			t.Errorf("%v %v led by %d, reason %d: %s, want %s", c.isr, c.elr, c.leader, c.reason, got,
				c.want)
		}
	}
}

// TestCancelReassignmentKeepsMinISR cancels adding broker 4 to a partition on brokers 1, 2 and 3.
func TestCancelReassignmentKeepsMinISR(t *testing.T) {
	type ids = []int32
	for _, c := range []struct {
		isr, elr ids
		rejected bool
	}{
		{ids{1, 2, 4}, ids{}, false},
		{ids{1}, ids{2}, false},
		{ids{1, 4}, ids{}, true},
		{ids{1}, ids{4}, true},
	} {
		img := mustApply(t, imageWithRacks(t, "", "", "", ""), []metadata.Record{
			&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}},
			&protocol.PartitionRecord{
				TopicId: protocol.UUID{1}, Replicas: ids{1, 2, 3, 4}, AddingReplicas: ids{4}, Isr: c.isr,
				EligibleLeaderReplicas: c.elr, Leader: 1,
			},
		})
		_, err := reassign(img, "a", &protocol.AlterPartitionReassignmentsRequestReassignablePartition{}, true, nil)
		if (err != nil) != c.rejected {
			t.Errorf("ISR %v, ELR %v: unexpected result: error %v", c.isr, c.elr, err)
		}
	}
}

// TestControlledShutdownMovesLeadersInBatches checks the batch sizes, and that shutdown is not approved while
// leaderships remain.
func TestControlledShutdownMovesLeadersInBatches(t *testing.T) {
	const partitions = 1200
	records := []metadata.Record{&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}}}
	for i := range int32(partitions) {
		records = append(records, &protocol.PartitionRecord{
			TopicId: protocol.UUID{1}, PartitionId: i, Replicas: []int32{1, 2}, Isr: []int32{1, 2}, Leader: 1 + i%2,
		})
	}
	img := mustApply(t, imageWithRacks(t, "", ""), records)
	m := &protocol.BrokerHeartbeatRequest{BrokerId: 1, BrokerEpoch: 1, WantShutDown: true}
	var batches []int
	for {
		changes, resp := brokerHeartbeat(img, m, true)
		if len(changes) == 0 {
			break
		}
		if resp.ShouldShutDown {
			t.Errorf("shutdown approved after %v changes with %d remaining", batches, len(changes))
		}
		batches = append(batches, len(changes))
		img = mustApply(t, img, changes)
	}
	if got, want := fmt.Sprint(batches), "[501 500 200]"; got != want { // the first batch includes the broker's state change
		t.Errorf("changes by entry: %s, want %s", got, want)
	}
	for _, p := range img.Topic("a").Partitions {
		if p.Leader != 2 || len(p.ISR) != 1 {
			t.Fatalf("partition %d: got leader %d, ISR %v, want leader 2 alone in the ISR", p.ID, p.Leader, p.ISR)
		}
	}
}
