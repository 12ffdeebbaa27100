package forecast

import (
	"cmp"
	"slices"

	"github.com/travisjeffery/jocko/internal/retention"
)

// Copy returns a cluster that can be changed without changing this one.
func (c *Cluster) Copy() *Cluster {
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

// Grow gives a topic more partitions, over which the same records are spread from then on.
func (c *Cluster) Grow(topic, partitions, replicas int) {
	t := &c.Topics[topic]
	have := len(t.Partitions)
	rate := 0.0
	for i := range t.Partitions {
		rate += t.Partitions[i].Rate
		t.Partitions[i].Rate *= float64(have) / float64(partitions)
	}
	spots := newPlaces(c)
	for i := range t.Partitions {
		spots.count(&t.Partitions[i], spots.topic)
	}
	for i := have; i < partitions; i++ {
		p := Partition{Rate: rate / float64(partitions)}
		spots.place(&p, make([]int64, replicas))
		t.Partitions = append(t.Partitions, p)
	}
}

// SetRate has so many bytes a second arrive for a topic, spread over its partitions as now.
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

// AddBroker adds a broker with empty disks as large as those that the broker with the least has. It gets
// its part of all replicas.
func (c *Cluster) AddBroker() {
	total, last := make(map[int32]int64), int32(0)
	for i := range c.Disks {
		total[c.Disks[i].Broker] += c.Disks[i].Total
		last = max(last, c.Disks[i].Broker)
	}
	least := int32(-1)
	for i := range c.Disks {
		if b := c.Disks[i].Broker; least < 0 || total[b] < total[least] {
			least = b
		}
	}
	for _, d := range slices.Clone(c.Disks) {
		if d.Broker == least {
			d.Broker, d.Others, d.Overhead, d.Baseline, d.Status = last+1, 0, 0, 0, retention.DiskStatus{}
			c.Disks = append(c.Disks, d)
		}
	}
	c.spread()
}

// RemoveBroker takes a broker away and gives its replicas to the others, evenly.
func (c *Cluster) RemoveBroker(id int32) {
	c.Disks = slices.DeleteFunc(c.Disks, func(d Disk) bool { return d.Broker == id })
	c.spread()
}

// spread places all replicas anew, evenly: as after a reassignment of all partitions to all brokers.
func (c *Cluster) spread() {
	spots := newPlaces(&Cluster{Disks: c.Disks})
	for i := range c.Topics {
		clear(spots.topic)
		for j := range c.Topics[i].Partitions {
			p := &c.Topics[i].Partitions[j]
			held := make([]int64, len(p.Replicas))
			for k := range held {
				held[k] = p.Replicas[k].Held
			}
			spots.place(p, held)
		}
	}
}

// places are where new replicas can go.
type places struct {
	disks      []Disk
	onDisk     []int         // replicas
	all, topic map[int32]int // replicas of each broker, and those of the topic that is being placed
}

func newPlaces(c *Cluster) *places {
	p := &places{
		disks: c.Disks, onDisk: make([]int, len(c.Disks)), all: make(map[int32]int), topic: make(map[int32]int),
	}
	for i := range c.Topics {
		for j := range c.Topics[i].Partitions {
			p.count(&c.Topics[i].Partitions[j], p.all)
		}
	}
	return p
}

func (s *places) count(p *Partition, in map[int32]int) {
	for _, r := range p.Replicas {
		in[s.disks[r.Disk].Broker]++
	}
}

// place puts the replicas of a partition on the brokers with the fewest of its topic, and of those the
// ones with the fewest at all.
func (s *places) place(p *Partition, held []int64) {
	p.Replicas = nil
	taken := make(map[int32]bool)
	for _, bytes := range held {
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
		p.Replicas = append(p.Replicas, Replica{Disk: best, Held: bytes})
	}
}

func (s *places) compare(i, j int) int {
	a, b := s.disks[i].Broker, s.disks[j].Broker
	return cmp.Or(cmp.Compare(s.topic[a], s.topic[b]), cmp.Compare(s.all[a], s.all[b]),
		cmp.Compare(a, b), cmp.Compare(s.onDisk[i], s.onDisk[j]))
}
