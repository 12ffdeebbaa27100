package forecast

import "testing"

// TestChangesAffectOnlyTheClone adds partitions, a broker and write load to a clone and checks that the original is
// unchanged.
func TestChangesAffectOnlyTheClone(t *testing.T) {
	c := &Cluster{Disks: []Disk{disk(1), disk(2)}, Topics: []Topic{topic(1, 0, 1), topic(2, 0, 1)}}
	clone := c.Clone()
	clone.AddPartitions(0, 4, 2)
	clone.AddBroker()
	clone.Topics[1].SetRate(8 * rate)
	replicas := make(map[int32]int)
	total := 0.0
	clone.forEachReplica(func(_ *Topic, _ *Partition, r *Replica) { replicas[clone.Disks[r.Disk].Broker]++ })
	for _, topic := range clone.Topics {
		for _, p := range topic.Partitions {
			total += p.Rate
		}
	}
	// 2 partitions with one replica and 2 with two, and 2 of the other topic
	if len(clone.Disks) != 3 || replicas[1]+replicas[2]+replicas[3] != 8 || replicas[3] < 2 || !near(total, 10*rate) {
		t.Errorf("%d disks, replicas %v, %v times the rate", len(clone.Disks), replicas, total/rate)
	}
	clone.RemoveBroker(1)
	for i := range clone.Topics {
		for j, p := range clone.Topics[i].Partitions {
			for _, r := range p.Replicas {
				if clone.Disks[r.Disk].Broker == 1 {
					t.Errorf("partition %d is still on the broker that was removed", j)
				}
			}
		}
	}
	if len(c.Disks) != 2 || len(c.Topics[0].Partitions) != 2 || c.Topics[1].Partitions[0].Rate != 2*rate {
		t.Error("the original cluster was modified")
	}
	if sub := c.ForBroker(2); len(sub.Disks) != 1 || len(sub.Topics) != 2 || sub.Topics[0].Partitions[1].Replicas[0].Disk != 0 {
		t.Errorf("unexpected result for broker 2: %+v", sub)
	}
}

func near(a, b float64) bool { return a > b*0.999 && a < b*1.001 }
