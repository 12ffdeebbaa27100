package forecast

import "testing"

// TestChanges: partitions, brokers and a pace are added to a copy, and the cluster stays as it was.
func TestChanges(t *testing.T) {
	c := &Cluster{Disks: []Disk{disk(1), disk(2)}, Topics: []Topic{topic(1, 0, 1), topic(2, 0, 1)}}
	then := c.Copy()
	then.Grow(0, 4, 2)
	then.AddBroker()
	then.Topics[1].SetRate(8 * rate)
	replicas := make(map[int32]int)
	total := 0.0
	then.replicas(func(_ *Topic, _ *Partition, r *Replica) { replicas[then.Disks[r.Disk].Broker]++ })
	for _, topic := range then.Topics {
		for _, p := range topic.Partitions {
			total += p.Rate
		}
	}
	// 2 partitions with one replica and 2 with two, and 2 of the other topic
	if len(then.Disks) != 3 || replicas[1]+replicas[2]+replicas[3] != 8 || replicas[3] < 2 || !near(total, 10*rate) {
		t.Errorf("%d disks, replicas %v, %v times the pace", len(then.Disks), replicas, total/rate)
	}
	then.RemoveBroker(1)
	for i := range then.Topics {
		for j, p := range then.Topics[i].Partitions {
			for _, r := range p.Replicas {
				if then.Disks[r.Disk].Broker == 1 {
					t.Errorf("partition %d is still on the broker that was removed", j)
				}
			}
		}
	}
	if len(c.Disks) != 2 || len(c.Topics[0].Partitions) != 2 || c.Topics[1].Partitions[0].Rate != 2*rate {
		t.Error("the cluster itself was changed")
	}
	if own := c.Of(2); len(own.Disks) != 1 || len(own.Topics) != 2 || own.Topics[0].Partitions[1].Replicas[0].Disk != 0 {
		t.Errorf("of broker 2: %+v", own)
	}
}

func near(a, b float64) bool { return a > b*0.999 && a < b*1.001 }
