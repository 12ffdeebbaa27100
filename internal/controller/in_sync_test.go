package controller

import (
	"fmt"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestWhoStaysEligible: brokers 1, 2 and 3 have a partition, 3 is fenced, and 1 goes.
func TestWhoStaysEligible(t *testing.T) {
	type ids = []int32
	for _, c := range []struct {
		isr, elr ids
		leader   int32
		how      departure
		want     string // leader, ISR, ELR, last known ELR
	}{
		{ids{1, 2}, ids{}, 1, stopped, "2 [2] [1] []"}, // nothing is committed without 1
		{ids{1, 2}, ids{}, 1, crashed, "2 [2] [] [1]"}, // it is asked how much it has if nobody else is left
		{ids{1, 2}, ids{}, 1, broken, "2 [2] [] []"},
		{ids{2, 1}, ids{}, 2, stopped, "2 [2] [1] []"},
		{ids{1}, ids{}, 1, stopped, "-1 [] [1] [1]"},
		{ids{1}, ids{}, 1, crashed, "-1 [] [1] [1]"}, // it has what there is left
		{ids{1}, ids{3}, 1, stopped, "-1 [] [3 1] [1]"},
		{ids{1}, ids{3}, 1, crashed, "-1 [] [3] [1]"},
		{ids{1}, ids{2}, 1, stopped, "2 [2] [1] []"}, // whoever is eligible and alive leads
		{ids{1}, ids{2}, 1, crashed, "2 [2] [] [1]"}, // 2 may have crashed too, and lost more
		{ids{}, ids{1, 3}, -1, stopped, "-1 [] [1 3] []"},
		{ids{}, ids{1, 3}, -1, crashed, "-1 [] [3] [1]"},
		{ids{}, ids{1}, -1, crashed, "-1 [] [1] []"},
		{ids{2}, ids{1}, 2, crashed, "2 [2] [] [1]"},
		{ids{2}, ids{}, 2, crashed, "2 [2] [] []"},
	} {
		img := applied(t, racks(t, "", ""), []metadata.Record{
			enableELR[0],
			(&metadata.Broker{ID: 3, Epoch: 3, Fenced: true}).Record(),
			&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}},
			&protocol.PartitionRecord{
				TopicId: protocol.UUID{1}, Replicas: ids{1, 2, 3}, Isr: c.isr,
				EligibleLeaderReplicas: c.elr, Leader: c.leader,
			},
		})
		_, img, err := complete(img, withoutBroker(img, 1, c.how),
			func(*metadata.Image) *config.Broker { return nil })
		if err != nil {
			t.Fatal(err)
		}
		p := img.Topic("a").Partitions[0]
		if got := fmt.Sprint(p.Leader, p.ISR, p.ELR, p.LastKnownELR); got != c.want {
			t.Errorf("%v %v led by %d, departure %d: %s, want %s", c.isr, c.elr, c.leader, c.how, got,
				c.want)
		}
	}
}

// TestACancelKeepsEnoughCopies: broker 4 is being added to a partition of the brokers 1, 2 and 3.
func TestACancelKeepsEnoughCopies(t *testing.T) {
	type ids = []int32
	for _, c := range []struct {
		isr, elr ids
		refused  bool
	}{
		{ids{1, 2, 4}, ids{}, false},
		{ids{1}, ids{2}, false},
		{ids{1, 4}, ids{}, true},
		{ids{1}, ids{4}, true},
	} {
		img := applied(t, racks(t, "", "", "", ""), []metadata.Record{
			&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}},
			&protocol.PartitionRecord{
				TopicId: protocol.UUID{1}, Replicas: ids{1, 2, 3, 4}, AddingReplicas: ids{4}, Isr: c.isr,
				EligibleLeaderReplicas: c.elr, Leader: 1,
			},
		})
		_, err := reassign(img, "a", &protocol.AlterPartitionReassignmentsRequestReassignablePartition{}, true, nil)
		if (err != nil) != c.refused {
			t.Errorf("%v in sync, %v eligible: %v", c.isr, c.elr, err)
		}
	}
}

// TestAStopHandsOverInParts: a broker that wants to stop may go when it leads nothing, and no entry moves so
// many partitions that their clients notice.
func TestAStopHandsOverInParts(t *testing.T) {
	const partitions = 1200
	records := []metadata.Record{&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}}}
	for i := range int32(partitions) {
		records = append(records, &protocol.PartitionRecord{
			TopicId: protocol.UUID{1}, PartitionId: i, Replicas: []int32{1, 2}, Isr: []int32{1, 2}, Leader: 1 + i%2,
		})
	}
	img := applied(t, racks(t, "", ""), records)
	m := &protocol.BrokerHeartbeatRequest{BrokerId: 1, BrokerEpoch: 1, WantShutDown: true}
	var parts []int
	for {
		changes, resp := brokerHeartbeat(img, m, true)
		if len(changes) == 0 {
			break
		}
		if resp.ShouldShutDown {
			t.Errorf("after %v changes it may go, and there are %d more", parts, len(changes))
		}
		parts = append(parts, len(changes))
		img = applied(t, img, changes)
	}
	if got, want := fmt.Sprint(parts), "[501 500 200]"; got != want { // the first also says that it shuts down
		t.Errorf("changes by entry: %s, want %s", got, want)
	}
	for _, p := range img.Topic("a").Partitions {
		if p.Leader != 2 || len(p.ISR) != 1 {
			t.Fatalf("partition %d is led by %d, in sync are %v", p.ID, p.Leader, p.ISR)
		}
	}
}
