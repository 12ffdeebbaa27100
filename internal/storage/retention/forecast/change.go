package forecast

import (
	"cmp"
	"slices"

	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// Clone returns a copy of the cluster that can be modified independently.
func (c *Cluster) Clone() *Cluster {
	out := &Cluster{Disks: slices.Clone(c.Disks), Topics: slices.Clone(c.Topics)}
	for i := range out.Topics {
		t := &out.Topics[i]
		t.Partitions = slices.Clone(t.Partitions)
		for j := range t.Partitions {
			t.Partitions[j].Replicas = slices.Clone(t.Partitions[j].Replicas)
		}
	}
	return out
}

// AddPartitions increases a topic's partition count to partitions and spreads its write rate over all of them.
func (c *Cluster) AddPartitions(topic, partitions, replicas int) {
	t := &c.Topics[topic]
	oldCount := len(t.Partitions)
	rate := 0.0
	for i := range t.Partitions {
		rate += t.Partitions[i].Rate
		t.Partitions[i].Rate *= float64(oldCount) / float64(partitions)
	}
	placer := newReplicaPlacer(c)
	for i := range t.Partitions {
		placer.count(&t.Partitions[i], placer.topic)
	}
	for i := oldCount; i < partitions; i++ {
		p := Partition{Rate: rate / float64(partitions)}
		placer.place(&p, make([]int64, replicas))
		t.Partitions = append(t.Partitions, p)
	}
}

// SetRate sets the topic's write rate in bytes per second, keeping the distribution over its partitions.
func (t *Topic) SetRate(rate float64) {
	before := 0.0
	for i := range t.Partitions {
		before += t.Partitions[i].Rate
	}
	for i := range t.Partitions {
		if before > 0 {
			t.Partitions[i].Rate *= rate / before
		} else {
			t.Partitions[i].Rate = rate / float64(len(t.Partitions))
		}
	}
}

// AddBroker adds a broker with empty disks of the same size as the smallest broker's, and rebalances all replicas.
func (c *Cluster) AddBroker() {
	total := make(map[int32]int64)
	maxID := int32(0)
	for i := range c.Disks {
		total[c.Disks[i].Broker] += c.Disks[i].Total
		maxID = max(maxID, c.Disks[i].Broker)
	}
	smallest := int32(-1)
	for i := range c.Disks {
		if b := c.Disks[i].Broker; smallest < 0 || total[b] < total[smallest] {
			smallest = b
		}
	}
	for _, d := range slices.Clone(c.Disks) {
		if d.Broker == smallest {
			d.Broker = maxID + 1
			d.Others = 0
			d.Overhead = 0
			d.Baseline = 0
			d.Status = retention.DiskStatus{FairSharePercent: d.FairShare}
			c.Disks = append(c.Disks, d)
		}
	}
	c.rebalance()
}

// RemoveBroker removes a broker and distributes its replicas evenly over the others.
func (c *Cluster) RemoveBroker(id int32) {
	c.Disks = slices.DeleteFunc(c.Disks, func(d Disk) bool { return d.Broker == id })
	c.rebalance()
}

// rebalance distributes all replicas evenly, as a reassignment of all partitions to all brokers would.
func (c *Cluster) rebalance() {
	placer := newReplicaPlacer(&Cluster{Disks: c.Disks})
	for i := range c.Topics {
		clear(placer.topic)
		for j := range c.Topics[i].Partitions {
			p := &c.Topics[i].Partitions[j]
			sizes := make([]int64, len(p.Replicas))
			for k := range sizes {
				sizes[k] = p.Replicas[k].Size
			}
			placer.place(p, sizes)
		}
	}
}

// replicaPlacer chooses disks for new replicas.
type replicaPlacer struct {
	disks      []Disk
	onDisk     []int         // replica count per disk
	all, topic map[int32]int // replica count per broker: in total, and of the topic being placed
}

func newReplicaPlacer(c *Cluster) *replicaPlacer {
	p := &replicaPlacer{
		disks: c.Disks, onDisk: make([]int, len(c.Disks)), all: make(map[int32]int), topic: make(map[int32]int),
	}
	for i := range c.Topics {
		for j := range c.Topics[i].Partitions {
			p.count(&c.Topics[i].Partitions[j], p.all)
		}
	}
	return p
}

func (s *replicaPlacer) count(p *Partition, counts map[int32]int) {
	for _, r := range p.Replicas {
		counts[s.disks[r.Disk].Broker]++
	}
}

// place assigns a partition's replicas to the brokers with the fewest replicas of its topic. Ties go to the broker
// with the fewest replicas in total.
func (s *replicaPlacer) place(p *Partition, sizes []int64) {
	p.Replicas = nil
	taken := make(map[int32]bool)
	for _, bytes := range sizes {
		best := -1
		for i := range s.disks {
			if !taken[s.disks[i].Broker] && (best < 0 || s.compare(i, best) < 0) {
				best = i
			}
		}
		if best < 0 {
			return // there are fewer brokers than replicas
		}
		b := s.disks[best].Broker
		taken[b] = true
		s.topic[b]++
		s.all[b]++
		s.onDisk[best]++
		p.Replicas = append(p.Replicas, Replica{Disk: best, Size: bytes})
	}
}

func (s *replicaPlacer) compare(i, j int) int {
	a, b := s.disks[i].Broker, s.disks[j].Broker
	return cmp.Or(cmp.Compare(s.topic[a], s.topic[b]), cmp.Compare(s.all[a], s.all[b]),
		cmp.Compare(a, b), cmp.Compare(s.onDisk[i], s.onDisk[j]))
}
