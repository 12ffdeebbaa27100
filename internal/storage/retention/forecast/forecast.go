// Package forecast predicts how long records will be retained and which limit applies. It projects a cluster's
// current write rates to the steady state and runs the planner of package retention on the result.
//
// The main type is Cluster, which may describe a hypothetical cluster. The model knows write rates but not actual
// segments, so results are accurate to about one segment per log.
package forecast

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// Cluster describes a cluster's disks and topics as a client can observe them.
type Cluster struct {
	Disks  []Disk
	Topics []Topic
}

// Disk is a file system of a broker.
type Disk struct {
	Broker int32
	Dirs   []string
	retention.Disk
	Status retention.DiskStatus // as reported by the broker; zero for Apache Kafka
}

// Topic is a topic with the configs that limit its size.
type Topic struct {
	Name     string
	Internal bool // owned by a coordinator
	retention.Topic
	Rules      retention.Rules
	Age        time.Duration // retention.ms; negative: no limit
	Bytes      int64         // retention.bytes, of each partition; negative: no limit
	Segment    int64         // segment.bytes
	Partitions []Partition

	// These are the effective local.retention.ms and local.retention.bytes. They apply only if IsTiered. Negative: no limit.
	LocalAge   time.Duration
	LocalBytes int64
}

// Partition is a partition's write rate and replicas.
type Partition struct {
	Rate        float64 // bytes written per second
	Replicas    []Replica
	TieredBytes int64 // in the bucket
	Ages        Ages

	vetoed bool // by a replica that ForBroker has removed
}

// Replica is a copy of a partition.
type Replica struct {
	Disk int   // index in Cluster.Disks
	Size int64 // current size in bytes
}

// Forever represents any duration beyond the forecast horizon.
const Forever = time.Duration(math.MaxInt64)

// Limit identifies the constraint that deletes a topic's records first.
type Limit int

// The limits.
const (
	None  Limit = iota
	Time        // retention.ms
	Size        // retention.bytes
	Share       // retention.topic.bytes or retention.percent
	Full        // a disk has reached its ceiling
)

func (l Limit) String() string { return [...]string{"none", "time", "size", "share", "disk"}[l] }

// Result is the predicted steady state of a cluster.
type Result struct {
	Topics []TopicForecast // parallel to Cluster.Topics
	Disks  []DiskForecast  // parallel to Cluster.Disks
}

// TopicForecast is a topic's effective retention in the steady state. It is the minimum over all partitions and
// replicas, since any replica may serve reads.
type TopicForecast struct {
	Retention time.Duration
	Limit     Limit
	Partition int
	Disk      int
	Tier      *TierForecast // nil unless Topic.HasTier
}

// DiskForecast is the predicted usage of a disk.
type DiskForecast struct {
	Used      int64         // current usage in bytes
	FullIn    time.Duration // time until the ceiling is reached, or Forever
	FinalSize int64         // steady-state usage in bytes
	Shortfall int64         // bytes that will not fit, so that writes will be rejected
	HasTiered bool          // a topic on it evicts
}

// Forecast predicts the steady state of the cluster at its current write rates.
func (c *Cluster) Forecast() Result {
	out := Result{Topics: make([]TopicForecast, len(c.Topics)), Disks: make([]DiskForecast, len(c.Disks))}
	for i := range out.Topics {
		out.Topics[i] = TopicForecast{Retention: Forever, Disk: -1}
	}
	horizon := c.horizons()
	w := c.buildModel(true, func(t *Topic, p *Partition, r *Replica) int64 {
		return t.projectSize(p, r, horizon(t, r.Disk))
	})
	replicas := make([][]*replicaModel, len(c.Disks)) // without the tiered ones
	tiered := make([][]*replicaModel, len(c.Disks))
	evictable := make([]int64, len(c.Disks))
	full := make([]bool, len(c.Disks))
	for _, h := range w.decide(out.Disks) {
		if c.Topics[h.topic].IsTiered {
			tiered[h.replica.Disk] = append(tiered[h.replica.Disk], h)
			evictable[h.replica.Disk] += h.replica.Size
		} else {
			replicas[h.replica.Disk] = append(replicas[h.replica.Disk], h)
		}
		full[h.replica.Disk] = full[h.replica.Disk] || h.limit == Full
		out.Disks[h.replica.Disk].Used += h.replica.Size
		if shortest := &out.Topics[h.topic]; h.rate > 0 && h.lifetime < shortest.Retention {
			*shortest = TopicForecast{Retention: h.lifetime, Limit: h.limit, Partition: h.partition, Disk: h.replica.Disk}
		}
	}
	for i := range c.Topics {
		if t := &c.Topics[i]; t.HasTier() {
			out.Topics[i].Tier = &TierForecast{Local: TopicForecast{Retention: Forever, Disk: -1}, Bytes: t.projectTier()}
		}
	}
	for i := range out.Disks {
		f := &out.Disks[i]
		f.Used += c.Disks[i].Others + c.Disks[i].Overhead
		f.FullIn = Forever
		if free := c.Disks[i].Limit() - f.Used; free <= 0 {
			f.FullIn = 0
		} else if full[i] || f.Shortfall > 0 {
			f.FullIn = c.timeToGrow(replicas[i], free+evictable[i])
		}
		if len(tiered[i]) > 0 {
			c.addTiered(&out, i, tiered[i])
		}
	}
	return out
}

// timeToGrow returns how long replicas take to grow by a total of bytes, or Forever. Each stops at its topic's limits.
func (c *Cluster) timeToGrow(replicas []*replicaModel, bytes int64) time.Duration {
	maxGrowth := make([]float64, len(replicas))
	for i, h := range replicas {
		t := &c.Topics[h.topic]
		final := t.projectSize(&t.Partitions[h.partition], h.replica, maxHorizon.Seconds())
		if h.share >= 0 {
			final = min(final, h.share)
		}
		maxGrowth[i] = float64(max(final-h.replica.Size, 0))
	}
	isFull := func(seconds float64) bool {
		growth := 0.0
		for i, h := range replicas {
			growth += min(h.rate*seconds, maxGrowth[i])
		}
		return growth > float64(bytes)
	}
	if !isFull(maxHorizon.Seconds()) {
		return Forever
	}
	return seconds(secondsUntil(isFull))
}

// EarlyDeletions returns, for each topic, the bytes that would be deleted early if the cluster were in this state
// now, summed over all replicas.
func (c *Cluster) EarlyDeletions() []int64 {
	w := c.buildModel(false, func(_ *Topic, _ *Partition, r *Replica) int64 { return r.Size })
	lost := make([]int64, len(c.Topics))
	for _, p := range w.decide(nil) {
		lost[p.topic] += p.before - p.remaining
	}
	return lost
}

// ForBroker returns the part of the cluster on one broker: its disks, and the topics with replicas on them.
func (c *Cluster) ForBroker(id int32) *Cluster {
	sub := &Cluster{}
	diskIndex := make(map[int]int)
	for i := range c.Disks {
		if c.Disks[i].Broker == id {
			diskIndex[i] = len(sub.Disks)
			sub.Disks = append(sub.Disks, c.Disks[i])
		}
	}
	for _, t := range c.Topics {
		hasReplica := false
		partitions := make([]Partition, len(t.Partitions)) // all of them, because the count determines this broker's share
		for j := range t.Partitions {
			for _, r := range t.Partitions[j].Replicas {
				if disk, local := diskIndex[r.Disk]; local {
					partitions[j] = Partition{
						Rate: t.Partitions[j].Rate, Replicas: []Replica{{disk, r.Size}}, vetoed: c.IsVetoed(&t.Partitions[j]),
						TieredBytes: t.Partitions[j].TieredBytes,
					}
					hasReplica = true
				}
			}
		}
		t.Partitions = partitions
		if hasReplica {
			sub.Topics = append(sub.Topics, t)
		}
	}
	return sub
}

// IsVetoed reports whether p has a replica on a broker without early deletion, so that disk pressure never shortens it.
func (c *Cluster) IsVetoed(p *Partition) bool {
	return p.vetoed || slices.ContainsFunc(p.Replicas, func(r Replica) bool { return !c.Disks[r.Disk].DeletesEarly() })
}

// maxHorizon is the longest period that a forecast covers.
const maxHorizon = 100 * 365 * 24 * time.Hour

// horizons returns a function that gives the number of seconds for which to grow a topic on a disk
// before planning deletions. Since the largest topic is shortened first, unprotected topics converge
// to the same size. They are grown to a common size at which they alone overflow the disk.
func (c *Cluster) horizons() func(t *Topic, disk int) float64 {
	type key struct {
		topic *Topic
		disk  int
	}
	rates := make(map[key]float64)
	sizes := make([]int64, len(c.Disks))
	c.forEachReplica(func(t *Topic, p *Partition, r *Replica) { rates[key{t, r.Disk}] += p.Rate })
	horizon := func(t *Topic, disk int) float64 {
		size := sizes[disk]
		if t.Protection != "" {
			size = 2 * c.Disks[disk].Total
		}
		seconds := float64(max(size, t.MinBytes*int64(len(t.Partitions)))) / rates[key{t, disk}]
		return min(max(seconds, float64(t.MinAge)/1000), maxHorizon.Seconds())
	}
	for d := range sizes {
		total := c.Disks[d].Total
		for sizes[d] = total/int64(len(c.Topics)+1) + 1; sizes[d] < 1<<56; sizes[d] *= 2 {
			sum := int64(0)
			for i := range c.Topics {
				if t := &c.Topics[i]; t.Protection == "" {
					sum += c.projectTopic(t, d, horizon(t, d))
				}
			}
			if sum > total+total/4 {
				break
			}
		}
	}
	return horizon
}

// projectTopic returns a topic's size on a disk after the given number of seconds, up to its share of the broker.
func (c *Cluster) projectTopic(t *Topic, disk int, seconds float64) (size int64) {
	broker := c.Disks[disk].Broker
	replicas := 0
	for i := range t.Partitions {
		p := &t.Partitions[i]
		for j, r := range p.Replicas {
			if r.Disk == disk {
				size += t.projectSize(p, &p.Replicas[j], seconds)
			}
			if c.Disks[r.Disk].Broker == broker {
				replicas++
			}
		}
	}
	budget := int64(0)
	for i := 0; i < len(c.Disks) && t.Rules.Percent >= 0; i++ {
		if d := &c.Disks[i]; d.Broker == broker {
			budget += d.Total - d.Reserve
		}
	}
	if share := t.Rules.Share(budget, replicas, len(t.Partitions)); share >= 0 && !t.Kept {
		return min(size, share)
	}
	return size
}

func (c *Cluster) forEachReplica(f func(*Topic, *Partition, *Replica)) {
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

// maxPurgeDelay bounds the age of the records that a healthy Streams application leaves. By default, it purges every 30 s.
const maxPurgeDelay = 10 * time.Minute

// isPurged reports whether r belongs to a repartition topic of Kafka Streams and has no backlog. Such a topic has
// unlimited retention, but the application deletes the records that it has processed (KIP-204).
func (t *Topic) isPurged(p *Partition, r *Replica) bool {
	hasBacklog := float64(r.Size-t.Segment) > p.Rate*maxPurgeDelay.Seconds()
	return t.Age < 0 && strings.HasSuffix(t.Name, "-repartition") && !hasBacklog
}

// projectSize returns a replica's size after the given number of seconds if only Kafka's own retention applies.
func (t *Topic) projectSize(p *Partition, r *Replica, seconds float64) int64 {
	if t.Kept || t.isPurged(p, r) {
		return r.Size // compaction or purging keeps the size roughly constant
	}
	if p.Rate <= 0 {
		if t.Age >= 0 {
			return 0
		}
		return r.Size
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
