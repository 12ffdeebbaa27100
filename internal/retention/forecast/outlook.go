// Package forecast says how long records will last, and what limits that: it has package retention
// decide on a cluster that goes on as it does, once all is full that will ever be.
//
// Its main type is Cluster, which may as well be one that doesn't exist yet. It knows no segments, only
// how much arrives, so its answers are about right, by a segment of each log.
package forecast

import (
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/retention"
)

// Cluster is what can be known of one from outside.
type Cluster struct {
	Disks  []Disk
	Topics []Topic
}

// Disk is one of a broker's.
type Disk struct {
	Broker int32
	Dirs   []string
	retention.Disk
	Status retention.DiskStatus // as reported by the broker; zero for Apache Kafka
}

// Topic is a topic with what its configs say of its size.
type Topic struct {
	Name     string
	Internal bool // a coordinator's
	retention.Topic
	Rules      retention.Rules
	Age        time.Duration // retention.ms; negative: no limit
	Bytes      int64         // retention.bytes, of each partition; negative: no limit
	Segment    int64         // segment.bytes
	Partitions []Partition
}

// Partition is one of a topic's.
type Partition struct {
	Rate     float64 // bytes a second that arrive
	Replicas []Replica
}

// Replica is a copy of a partition.
type Replica struct {
	Disk int   // place in the Cluster
	Held int64 // bytes now
}

// Forever is longer than anybody looks ahead.
const Forever = time.Duration(math.MaxInt64)

// Limit is what ends the life of a topic's records first.
type Limit int

// The limits.
const (
	None  Limit = iota
	Time        // retention.ms
	Size        // retention.bytes
	Share       // retention.topic.bytes or retention.percent
	Full        // a disk that is as full as it may be
)

func (l Limit) String() string { return [...]string{"none", "time", "size", "share", "disk"}[l] }

// Outlook is how things will be.
type Outlook struct {
	Topics []History // as in the Cluster
	Disks  []Fill    // as in the Cluster
}

// History is how far back a topic can be read once nothing grows any more: as far as the partition and
// the replica with the least, for any of them may have to answer.
type History struct {
	Lasts     time.Duration
	Limit     Limit
	Partition int
	Disk      int
}

// Fill is how full a disk gets.
type Fill struct {
	Used    int64         // bytes now
	In      time.Duration // until it is as full as it may be; Forever if it never is
	Holds   int64         // bytes in the end
	Missing int64         // bytes that won't fit: producers will be refused
}

// Foresee tells what becomes of a cluster in which records arrive as they do now.
func (c *Cluster) Foresee() Outlook {
	out := Outlook{Topics: make([]History, len(c.Topics)), Disks: make([]Fill, len(c.Disks))}
	for i := range out.Topics {
		out.Topics[i] = History{Lasts: Forever, Disk: -1}
	}
	horizon := c.horizons()
	w := c.world(true, func(t *Topic, p *Partition, r *Replica) int64 {
		return t.grows(p, r, horizon(t, r.Disk))
	})
	growth, full := make([]float64, len(c.Disks)), make([]bool, len(c.Disks))
	for _, h := range w.decide(out.Disks) {
		growth[h.replica.Disk] += h.growth
		full[h.replica.Disk] = full[h.replica.Disk] || h.limit == Full
		out.Disks[h.replica.Disk].Used += h.replica.Held
		if known := &out.Topics[h.topic]; h.rate > 0 && h.until < known.Lasts {
			*known = History{Lasts: h.until, Limit: h.limit, Partition: h.partition, Disk: h.replica.Disk}
		}
	}
	for i := range out.Disks {
		f := &out.Disks[i]
		f.Used += c.Disks[i].Others + c.Disks[i].Overhead
		f.In = Forever
		if room := c.Disks[i].Limit() - f.Used; room <= 0 {
			f.In = 0
		} else if full[i] || f.Missing > 0 {
			f.In = seconds(float64(room) / growth[i])
		}
	}
	return out
}

// Loses are the bytes of each topic, all copies together, that would be deleted before their time if
// this were the cluster now.
func (c *Cluster) Loses() []int64 {
	w := c.world(false, func(_ *Topic, _ *Partition, r *Replica) int64 { return r.Held })
	lost := make([]int64, len(c.Topics))
	for _, p := range w.decide(nil) {
		lost[p.topic] += p.before - p.left
	}
	return lost
}

// Of is what one broker has of the cluster: its disks, and the topics with replicas on them.
func (c *Cluster) Of(id int32) *Cluster {
	own, at := &Cluster{}, make(map[int]int)
	for i := range c.Disks {
		if c.Disks[i].Broker == id {
			at[i] = len(own.Disks)
			own.Disks = append(own.Disks, c.Disks[i])
		}
	}
	for _, t := range c.Topics {
		there := false
		partitions := make([]Partition, len(t.Partitions)) // all, for they tell the part that is here
		for j := range t.Partitions {
			for _, r := range t.Partitions[j].Replicas {
				if disk, here := at[r.Disk]; here {
					partitions[j] = Partition{Rate: t.Partitions[j].Rate, Replicas: []Replica{{disk, r.Held}}}
					there = true
				}
			}
		}
		if t.Partitions = partitions; there {
			own.Topics = append(own.Topics, t)
		}
	}
	return own
}

// longest is how far ahead anybody looks.
const longest = 100 * 365 * 24 * time.Hour

// horizons returns a function that gives the number of seconds for which to grow a topic on a disk
// before planning deletions. Since the largest topic is shortened first, unprotected topics converge
// to the same size. They are grown to a common size at which the disk overflows.
func (c *Cluster) horizons() func(t *Topic, disk int) float64 {
	type key struct {
		topic *Topic
		disk  int
	}
	rates, sizes := make(map[key]float64), make([]int64, len(c.Disks))
	c.replicas(func(t *Topic, p *Partition, r *Replica) { rates[key{t, r.Disk}] += p.Rate })
	horizon := func(t *Topic, disk int) float64 {
		size := sizes[disk]
		if t.Protection != "" {
			size = 2 * c.Disks[disk].Total
		}
		seconds := float64(max(size, t.MinBytes*int64(len(t.Partitions)))) / rates[key{t, disk}]
		return min(max(seconds, float64(t.MinAge)/1000), longest.Seconds())
	}
	for d := range sizes {
		total := c.Disks[d].Total
		for sizes[d] = total/int64(len(c.Topics)+1) + 1; sizes[d] < 1<<56; sizes[d] *= 2 {
			sum := int64(0)
			c.replicas(func(t *Topic, p *Partition, r *Replica) {
				if r.Disk == d {
					sum += t.grows(p, r, horizon(t, d))
				}
			})
			if sum > total+total/4 {
				break
			}
		}
	}
	return horizon
}

func (c *Cluster) replicas(f func(*Topic, *Partition, *Replica)) {
	for i := range c.Topics {
		t := &c.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			for k := range p.Replicas {
				f(t, p, &p.Replicas[k])
			}
		}
	}
}

// grows is what a replica holds after so many seconds, if only Kafka's own rules delete.
func (t *Topic) grows(p *Partition, r *Replica, seconds float64) int64 {
	if t.Kept {
		return r.Held // compaction keeps it about there
	}
	if p.Rate <= 0 {
		if t.Age >= 0 {
			return 0
		}
		return r.Held
	}
	if t.Age >= 0 {
		seconds = min(seconds, t.Age.Seconds())
	}
	bytes := p.Rate * seconds
	if t.Bytes >= 0 {
		bytes = min(bytes, float64(t.Bytes))
	}
	return int64(min(bytes, 1<<60))
}
