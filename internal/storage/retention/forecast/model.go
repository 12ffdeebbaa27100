package forecast

import (
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// clusterModel is the planner's view of a cluster, in which each broker decides independently.
type clusterModel struct {
	c       *Cluster
	brokers []*broker
}

// broker is the planner's input for one broker, with the current time set to 0.
type broker struct {
	state    retention.State
	disks    []int // indexes in Cluster.Disks, parallel to state.Disks
	topics   map[int]int
	replicas []*replicaModel // parallel to state.Logs
}

// replicaModel is a replica and its predicted outcome.
type replicaModel struct {
	topic, partition  int
	replica           *Replica
	vetoed            bool    // see retention.Log.Vetoed
	rate              float64 // bytes written per second
	share             int64   // its part of the topic's share of the broker, by write rate; negative: no limit
	before, remaining int64   // bytes before and after the planned deletions
	lifetime          time.Duration
	limit             Limit
}

// buildModel returns a model in which the bytes function gives each replica's size. projected indicates that these
// are future sizes rather than current ones.
func (c *Cluster) buildModel(projected bool, bytes func(*Topic, *Partition, *Replica) int64) *clusterModel {
	w := &clusterModel{c: c}
	brokerOfDisk := make([]*broker, len(c.Disks))
	for i := range c.Disks {
		brokerOfDisk[i] = w.addDisk(i)
	}
	for i := range c.Topics {
		t := &c.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			for k := range p.Replicas {
				r := &p.Replicas[k]
				h := &replicaModel{topic: i, partition: j, replica: r, rate: p.Rate}
				if !t.IsTiered { // see addTiered
					h.before = bytes(t, p, r)
				}
				h.vetoed = c.IsVetoed(p)
				brokerOfDisk[r.Disk].addReplica(t, h)
			}
		}
	}
	for _, b := range w.brokers {
		b.state.Projected = projected
		b.applyLimits(c, projected)
		b.divideShares()
		for disk := range b.state.Disks {
			b.addWriters(disk)
		}
	}
	return w
}

// addDisk adds a disk to its broker's model and returns that broker.
func (w *clusterModel) addDisk(disk int) *broker {
	d := &w.c.Disks[disk]
	i := slices.IndexFunc(w.brokers, func(b *broker) bool { return w.c.Disks[b.disks[0]].Broker == d.Broker })
	if i < 0 {
		i = len(w.brokers)
		w.brokers = append(w.brokers, &broker{topics: make(map[int]int)})
	}
	b := w.brokers[i]
	b.disks = append(b.disks, disk)
	model := d.Disk
	model.Demand = true
	b.state.Disks = append(b.state.Disks, model)
	return b
}

// addReplica adds a replica that is on one of the broker's disks.
func (b *broker) addReplica(t *Topic, h *replicaModel) {
	if _, known := b.topics[h.topic]; !known {
		b.topics[h.topic] = len(b.state.Topics)
		b.state.Topics = append(b.state.Topics, t.Topic)
	}
	b.replicas = append(b.replicas, h)
	b.state.Logs = append(b.state.Logs, retention.Log{
		Topic: b.topics[h.topic], Disk: slices.Index(b.disks, h.replica.Disk), Bytes: h.before, Vetoed: h.vetoed,
	})
}

// applyLimits sets each topic's share and splits the logs into segments of a size that fits it.
func (b *broker) applyLimits(c *Cluster, projected bool) {
	budget := int64(0)
	for i := range b.state.Disks {
		budget += b.state.Disks[i].Total - b.state.Disks[i].Reserve
	}
	logs, logsOnDisk := b.state.LogCounts()
	segment := make([]int64, len(logs))
	for i, index := range b.topics {
		t := &c.Topics[i]
		limit := t.Rules.Share(budget, logs[index], len(t.Partitions))
		b.state.Topics[index].Limit = limit
		segment[index] = t.Segment
		if s := retention.SegmentBytes(limit, logs[index]); s > 0 {
			segment[index] = min(s, t.Segment)
		}
	}
	maxSegments := int64(max(maxBrokerSegments/max(len(b.replicas), 1), minLogSegments))
	for i, h := range b.replicas {
		l := &b.state.Logs[i]
		if limit := b.state.Topics[l.Topic].Limit; projected && limit > 0 {
			h.before = min(h.before, 2*limit) // anything above the share is deleted anyway
			l.Bytes = h.before
		}
		size := b.state.Disks[l.Disk].SegmentBytes(segment[l.Topic], logsOnDisk[l.Disk], l.Bytes)
		l.Closed = splitIntoSegments(l.Bytes, max(size, l.Bytes/maxSegments, 1), h.rate)
	}
}

// divideShares sets the share of each replica. The oldest segments go first, so sizes follow the write rates.
func (b *broker) divideShares() {
	rates := make(map[int]float64)
	for _, h := range b.replicas {
		rates[h.topic] += h.rate
	}
	for _, h := range b.replicas {
		h.share = b.state.Topics[b.topics[h.topic]].Limit
		if h.share > 0 && h.rate > 0 {
			h.share = int64(min(float64(h.share)*h.rate/rates[h.topic], 1<<60))
		}
	}
}

// addWriters describes the writes that lead to a disk's modeled sizes. Topics that can be shortened keep writing until
// they have converged. The debt of the others is their growth after the disk has reached its limit, less the space that
// topics above their fair share give up.
func (b *broker) addWriters(disk int) {
	d := &b.state.Disks[disk]
	d.Writers = make(map[int]retention.Writer)
	atLimit := b.sizesAtLimit(disk)
	final := b.sizesAfter(disk, maxHorizon.Seconds())
	exempt := make(map[int]bool)
	for i, h := range b.replicas {
		l := &b.state.Logs[i]
		if l.Disk != disk || h.rate <= 0 {
			continue
		}
		t := &b.state.Topics[l.Topic]
		// The size that the topic's minimum retention covers in the steady state.
		minimum := max(float64(t.MinBytes), h.rate*float64(t.MinAge)/1000)
		exempt[l.Topic] = exempt[l.Topic] || t.Protection != "" || l.Vetoed || minimum > float64(h.before)/2
	}
	var released int64
	for topic, size := range atLimit {
		if b.state.Topics[topic].Protection == "" && !exempt[topic] {
			released += max(size-d.FairShareBytes(), 0)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(exempt)) {
		debt := final[topic]
		if exempt[topic] {
			debt -= atLimit[topic]
			covered := min(debt, released)
			debt -= covered
			released -= covered
		}
		d.Writers[topic] = retention.Writer{Active: true, Debt: debt}
	}
}

// sizesAtLimit returns the size of each topic on a disk at the time when the logs reach their limit.
func (b *broker) sizesAtLimit(disk int) []int64 {
	d := &b.state.Disks[disk]
	return b.sizesAfter(disk, secondsUntil(func(seconds float64) bool {
		free := d.LogLimit() - d.Overhead
		for _, size := range b.sizesAfter(disk, seconds) {
			free -= size
		}
		return free < 0
	}))
}

// secondsUntil returns the last time at which isFull is false, up to the horizon. Once true, isFull must stay true.
func secondsUntil(isFull func(seconds float64) bool) float64 {
	early, late := 0.0, maxHorizon.Seconds()
	for range 40 { // to within a few milliseconds
		middle := (early + late) / 2
		if isFull(middle) {
			late = middle
		} else {
			early = middle
		}
	}
	return early
}

// sizesAfter returns the size of each topic on a disk after the given number of seconds, up to its modeled size.
func (b *broker) sizesAfter(disk int, seconds float64) []int64 {
	sizes := make([]int64, len(b.state.Topics))
	for i, h := range b.replicas {
		if l := &b.state.Logs[i]; l.Disk == disk {
			sizes[l.Topic] += int64(min(float64(h.replica.Size)+h.rate*seconds, float64(h.before)))
		}
	}
	return sizes
}

// maxBrokerSegments bounds the number of segments modeled per broker. Each log may have minLogSegments regardless of
// the number of logs.
const maxBrokerSegments, minLogSegments = 100_000, 100

// splitIntoSegments returns the segments of a log that has been written at a constant rate until now.
func splitIntoSegments(bytes, size int64, rate float64) (closed []retention.Segment) {
	for bytes > 0 {
		s := retention.Segment{Bytes: min(bytes, size), Newest: -maxHorizon.Milliseconds()}
		if rate > 0 {
			age := float64(bytes-s.Bytes) / rate * 1000
			s.Newest = -int64(min(age, float64(maxHorizon.Milliseconds())))
		}
		closed = append(closed, s)
		bytes -= s.Bytes
	}
	return closed
}

// decide runs the planner for every broker and returns the outcome for each replica. If disks is not nil, it also
// sets their FinalSize and Shortfall.
func (w *clusterModel) decide(disks []DiskForecast) (all []*replicaModel) {
	for _, b := range w.brokers {
		plan := retention.Decide(&b.state)
		for _, h := range b.replicas {
			h.remaining = h.before
			h.lifetime, h.limit = w.c.Topics[h.topic].nativeRetention(h)
		}
		for _, deletion := range plan.Deletions {
			h := b.replicas[deletion.Log]
			h.remaining -= deletion.Bytes
			h.limit = Share
			if deletion.Reason == retention.Pressure {
				h.limit = Full
			}
			if h.rate > 0 {
				h.lifetime = seconds(float64(h.remaining) / h.rate)
			}
		}
		for i, disk := range b.disks {
			if disks != nil {
				disks[disk].FinalSize = b.state.Disks[i].Others + plan.Disks[i].Size
				disks[disk].Shortfall = plan.Disks[i].Excess
			}
		}
		all = append(all, b.replicas...)
	}
	return all
}

// nativeRetention returns how long Kafka's own retention keeps a replica's records, and which limit applies.
func (t *Topic) nativeRetention(h *replicaModel) (time.Duration, Limit) {
	if t.Kept {
		return Forever, None
	}
	return retainFor(t.Age, t.Bytes, h.rate)
}

// retainFor returns how long a log keeps records under limits on their age and size, and which applies. A negative one is no limit.
func retainFor(age time.Duration, bytes int64, rate float64) (time.Duration, Limit) {
	lifetime, limit := Forever, None
	if age >= 0 {
		lifetime, limit = age, Time
	}
	if bytes >= 0 && rate > 0 {
		if full := seconds(float64(bytes) / rate); full < lifetime {
			lifetime, limit = full, Size
		}
	}
	return lifetime, limit
}

// seconds converts s seconds to a duration. It returns Forever if s exceeds the forecast horizon.
func seconds(s float64) time.Duration {
	if s > maxHorizon.Seconds() {
		return Forever
	}
	return time.Duration(s * float64(time.Second))
}
