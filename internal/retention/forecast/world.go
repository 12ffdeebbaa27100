package forecast

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/retention"
)

// world is a cluster as the policy sees it: each broker decides alone.
type world struct {
	c       *Cluster
	brokers []*broker
}

// broker is one of them, at time 0.
type broker struct {
	state  retention.State
	disks  []int // places in the Cluster, as in the state
	topics map[int]int
	copies []*held // as the logs of the state
}

// held is a replica and what becomes of it.
type held struct {
	topic, partition int
	replica          *Replica
	rate             float64 // bytes a second that arrive
	growth           float64 // and stay, for now
	before, left     int64   // bytes
	until            time.Duration
	limit            Limit
}

// world has each replica hold so many bytes. grown says that it's what they will hold, not what they do.
func (c *Cluster) world(grown bool, bytes func(*Topic, *Partition, *Replica) int64) *world {
	w := &world{c: c}
	on := make([]*broker, len(c.Disks))
	for i := range c.Disks {
		on[i] = w.add(i)
	}
	for i := range c.Topics {
		t := &c.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			for k := range p.Replicas {
				r := &p.Replicas[k]
				h := &held{topic: i, partition: j, replica: r, rate: p.Rate, before: bytes(t, p, r)}
				if r.Held < h.before {
					h.growth = p.Rate
				}
				on[r.Disk].add(t, h)
			}
		}
	}
	for _, b := range w.brokers {
		b.limit(c, grown)
	}
	return w
}

// add gives a disk to its broker.
func (w *world) add(disk int) *broker {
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

// add gives a replica to the broker that has its disk.
func (b *broker) add(t *Topic, h *held) {
	if _, known := b.topics[h.topic]; !known {
		b.topics[h.topic] = len(b.state.Topics)
		b.state.Topics = append(b.state.Topics, t.Topic)
	}
	b.copies = append(b.copies, h)
	b.state.Logs = append(b.state.Logs, retention.Log{
		Topic: b.topics[h.topic], Disk: slices.Index(b.disks, h.replica.Disk), Bytes: h.before,
	})
}

// limit gives the topics their shares, and the logs segments that fit into them.
func (b *broker) limit(c *Cluster, grown bool) {
	budget := int64(0)
	for i := range b.state.Disks {
		budget += b.state.Disks[i].Total - b.state.Disks[i].Reserve
	}
	logs, logsOnDisk := b.state.LogCounts()
	segment := make([]int64, len(logs))
	for i, place := range b.topics {
		t := &c.Topics[i]
		limit := t.Rules.Share(budget, logs[place], len(t.Partitions))
		b.state.Topics[place].Limit = limit
		segment[place] = t.Segment
		if s := retention.SegmentBytes(limit, logs[place]); s > 0 {
			segment[place] = min(s, t.Segment)
		}
	}
	most := int64(max(finest/max(len(b.copies), 1), fewest))
	for i, h := range b.copies {
		l := &b.state.Logs[i]
		if limit := b.state.Topics[l.Topic].Limit; grown && limit > 0 {
			h.before = min(h.before, 2*limit) // more than its share goes anyway
			l.Bytes = h.before
		}
		size := b.state.Disks[l.Disk].SegmentBytes(segment[l.Topic], logsOnDisk[l.Disk], l.Bytes)
		l.Closed = segments(l.Bytes, max(size, l.Bytes/most, 1), h.rate)
	}
}

// finest is how many segments a broker is thought to have at most, and fewest how many a log may have
// however many logs there are.
const finest, fewest = 100_000, 100

// segments cuts a log into segments that records came into at a steady pace, the last of them just now.
func segments(bytes, size int64, rate float64) (closed []retention.Segment) {
	for bytes > 0 {
		s := retention.Segment{Bytes: min(bytes, size), Newest: -longest.Milliseconds()}
		if rate > 0 {
			age := float64(bytes-s.Bytes) / rate * 1000
			s.Newest = -int64(min(age, float64(longest.Milliseconds())))
		}
		closed = append(closed, s)
		bytes -= s.Bytes
	}
	return closed
}

// decide has the policy cut, and returns what becomes of each replica.
func (w *world) decide(fills []Fill) (all []*held) {
	for _, b := range w.brokers {
		plan := retention.Decide(&b.state)
		for _, h := range b.copies {
			h.left = h.before
			h.until, h.limit = w.c.Topics[h.topic].natural(h)
		}
		for _, cut := range plan.Deletions {
			h := b.copies[cut.Log]
			h.left -= cut.Bytes
			h.limit = Share
			if cut.Reason == retention.Pressure {
				h.limit = Full
			}
			if h.rate > 0 {
				h.until = seconds(float64(h.left) / h.rate)
			}
		}
		for i, disk := range b.disks {
			if fills != nil {
				fills[disk].Holds = b.state.Disks[i].Others + plan.Disks[i].Size
				fills[disk].Missing = plan.Disks[i].Excess
			}
		}
		all = append(all, b.copies...)
	}
	return all
}

// natural is how long the records of a replica last by Kafka's rules, and which of them says so.
func (t *Topic) natural(h *held) (time.Duration, Limit) {
	lasts, limit := Forever, None
	if t.Kept {
		return lasts, limit
	}
	if t.Age >= 0 {
		lasts, limit = t.Age, Time
	}
	if t.Bytes >= 0 && h.rate > 0 {
		if full := seconds(float64(t.Bytes) / h.rate); full < lasts {
			lasts, limit = full, Size
		}
	}
	return lasts, limit
}

// seconds is a time of so many, Forever if it is longer than anybody looks ahead.
func seconds(s float64) time.Duration {
	if s > longest.Seconds() {
		return Forever
	}
	return time.Duration(s * float64(time.Second))
}
