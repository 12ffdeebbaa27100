package balance

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

const (
	// lossTolerance is the fraction by which retention may shrink without consent. Disks of the same size differ by
	// their other files, and write rates are estimates.
	lossTolerance = 0.1
	// maxDemand caps a projected size, so that sums do not overflow.
	maxDemand = 1 << 45
)

// isProtected reports whether the topic is exempt from early deletion.
func (t *Topic) isProtected() bool { return t.Policy.Protection != "" }

// isUnbounded reports whether neither age nor size limits the topic's logs: it is compacted, or its retention is unlimited.
func (t *Topic) isUnbounded() bool { return t.Policy.Kept || t.MaxAge < 0 && t.MaxBytes < 0 }

// estimateDemand returns the steady-state size of a replica of q if no disk is full. A log that grows without limit
// counts with its current size.
func (t *Topic) estimateDemand(q *Partition) int64 {
	if t.isUnbounded() || q.Rate == 0 {
		return q.Bytes
	}
	size := float64(maxDemand)
	if t.MaxAge >= 0 {
		size = min(size, q.Rate*t.MaxAge.Seconds())
	}
	if t.MaxBytes >= 0 {
		size = min(size, float64(t.MaxBytes))
	}
	return max(int64(size), q.Bytes)
}

// assignLoads sets each partition's load. An unbounded log has no steady state, so its load includes space to grow: such
// logs put a broker under disk pressure once they use minFill of the capacity that the other logs leave.
//
// Partitions below 1 % of the mean get no load, so that they can balance the replica counts of brokers under disk
// pressure. Unbounded ones must also be too small to take a tenth of the smallest broker together.
func (p *planner) assignLoads() {
	sum := 0.0
	for _, q := range p.partitions {
		q.load = q.demand
		if q.topic.isUnbounded() {
			q.load = int64(float64(q.demand) / minFill)
		}
		if t := q.topic; t.Rules.TopicBytes >= 0 && !t.Policy.Kept {
			q.load = min(q.load, t.Rules.TopicBytes/int64(len(t.partitions)))
		}
		sum += float64(q.load)
	}
	smallest := math.Inf(1)
	for _, b := range p.available {
		if b.Capacity > 0 {
			smallest = min(smallest, float64(b.Capacity))
		}
	}
	for _, q := range p.partitions {
		negligibleSum := sum / 100
		if q.topic.isUnbounded() {
			negligibleSum = min(negligibleSum, smallest/10)
		}
		if float64(q.load) < negligibleSum/float64(len(p.partitions)) {
			q.load = 0
		}
	}
}

// unboundedLoad returns q's load if its log is unbounded, and otherwise 0.
func (q *partition) unboundedLoad() int64 {
	if q.topic.isUnbounded() {
		return q.load
	}
	return 0
}

// availableBytes returns the bytes that one new replica may use on b. With shorten, that includes the space that early
// deletion can free.
func (b *broker) availableBytes(shorten bool) int64 {
	switch {
	case b.Full:
		return 0
	case b.CopyLimit == 0: // unknown
		return math.MaxInt64
	case shorten && b.DeletesEarly:
		available := b.CopyLimit - b.protected
		if len(b.Disks) > 0 {
			largest := slices.MaxFunc(b.Disks, func(x, y Disk) int { return cmp.Compare(x.CopyLimit, y.CopyLimit) })
			available = min(available, largest.CopyLimit)
		}
		return max(available, 0)
	case len(b.free) > 0:
		return max(min(b.CopyLimit-b.bytes, slices.Max(b.free)), 0)
	}
	return max(b.CopyLimit-b.bytes, 0)
}

// describeAvailable returns availableBytes as text.
func (b *broker) describeAvailable(shorten bool) string {
	text := config.HumanBytes(b.availableBytes(shorten)) + " available"
	if len(b.Disks) > 0 {
		text += " in one log directory"
	}
	return text
}

// reserveDisk plans a new replica of q on the disk of b with the most space, which is where the broker moves a replica
// that does not fit elsewhere. The space of an existing replica counts only once that is gone.
func (b *broker) reserveDisk(q *partition) {
	if len(b.free) == 0 || slices.Contains(q.Replicas, b.ID) {
		return
	}
	if q.disks == nil {
		q.disks = make(map[*broker]int)
	}
	disk := slices.Index(b.free, slices.Max(b.free))
	q.disks[b] = disk
	b.free[disk] -= q.Bytes
}

// releaseDisk undoes reserveDisk.
func (b *broker) releaseDisk(q *partition) {
	b.free[q.disks[b]] += q.Bytes
	delete(q.disks, b)
}

// fits reports whether a replica of q fits on b without deleting records.
func (b *broker) fits(q *partition) bool { return !b.Full && q.Bytes <= b.availableBytes(false) }

// canHost reports whether b can receive a replica of q. With shorten, b may delete records for it, including q's own.
func (b *broker) canHost(q *partition, shorten bool) bool {
	if b.fits(q) {
		return true
	}
	if !shorten || !b.DeletesEarly {
		return false
	}
	// Early deletion can shrink an unprotected replica to any size, but a protected one must fit as it is.
	space := b.availableBytes(true)
	return space > 0 && (!q.topic.isProtected() || q.Bytes <= space)
}

// pressure returns b's load, changed by delta, as a fraction of its capacity. Above 1, b cannot keep the configured
// retention. Unlike the disk usage, it distinguishes between brokers that are all at their ceiling.
func (b *broker) pressure(delta int64) float64 { return b.fractionOf(b.load + delta) }

// pressureWithHeadroom returns b's pressure with n more replicas of q, if unbounded logs may use only maxCountFill of the
// capacity instead of minFill.
func (b *broker) pressureWithHeadroom(q *partition, n int64) float64 {
	unbounded := b.unbounded + n*q.unboundedLoad()
	return b.pressure(n*q.load) + b.fractionOf(unbounded)*(minFill/maxCountFill-1)
}

// fractionOf returns a size as a fraction of b's capacity, or 0 if that is unknown.
func (b *broker) fractionOf(bytes int64) float64 {
	if b.Capacity == 0 {
		return 0
	}
	return float64(bytes) / float64(b.Capacity)
}

// needsRelief reports whether the goal for disks moves replicas off b.
func (b *broker) needsRelief() bool { return b.pressure(0) > 1 && b.fractionOf(b.bytes) >= minFill }

// canRelieve reports whether b has so much less to store for its size than from that it may take replicas off it.
func (b *broker) canRelieve(from *broker) bool { return from.pressure(0) > pressureRatio*b.pressure(0) }

// overload is a cost whose sum over the brokers is lowest when their pressures above 1 are equal. It is 0 for a broker
// that keeps the configured retention, so moves between such brokers are free.
func (b *broker) overload(delta int64) float64 {
	excess := max(b.pressure(delta)-1, 0)
	return float64(b.Capacity) * excess * excess
}

// lifetime is how long a topic's records are retained, in seconds, on the broker that limits it most.
type lifetime struct {
	limited    float64 // +Inf if no disk or share limits the topic
	configured float64 // on the same broker, without that limit
	broker     int32
}

// usage is the part of a topic on one broker.
type usage struct {
	topic    int // index in planner.topics
	replicas int
	demand   float64 // bytes, summed over the replicas
	rate     float64 // bytes per second, summed over the replicas
	allowed  float64 // demand, capped at the topic's share
}

// forecastLifetimes returns each topic's lifetime in the steady state.
//
// It is the closed form of what package forecast simulates segment by segment, which takes too long for a plan: early
// deletion shortens the largest unprotected topic first, so these topics converge to one size on each broker.
func (p *planner) forecastLifetimes() []lifetime {
	lifetimes, usages := make([]lifetime, len(p.topics)), make([][]usage, len(p.brokers))
	for i, t := range p.topics {
		lifetimes[i].limited = math.Inf(1)
		for j := range t.partitions {
			q := &t.partitions[j]
			for _, b := range q.replicas {
				list := &usages[b.index]
				if n := len(*list); n == 0 || (*list)[n-1].topic != i {
					*list = append(*list, usage{topic: i})
				}
				u := &(*list)[len(*list)-1]
				u.replicas++
				u.demand += float64(q.demand)
				u.rate += q.Rate
			}
		}
	}
	for _, b := range p.brokers {
		if b.Capacity == 0 {
			continue
		}
		level := p.applyLimits(b, usages[b.index])
		for _, u := range usages[b.index] {
			if !p.topics[u.topic].isProtected() {
				u.allowed = min(u.allowed, level)
			}
			if l := &lifetimes[u.topic]; u.allowed < u.demand && u.allowed/u.rate < l.limited {
				*l = lifetime{u.allowed / u.rate, u.demand / u.rate, b.ID}
			}
		}
	}
	return lifetimes
}

// applyLimits sets the allowed size of each topic on b, and returns the size to which disk pressure reduces the
// unprotected ones, or +Inf.
func (p *planner) applyLimits(b *broker, usages []usage) float64 {
	free := float64(b.Capacity)
	sizes := make([]float64, 0, len(usages))
	for i := range usages {
		u := &usages[i]
		t := p.topics[usages[i].topic]
		u.allowed = u.demand
		if share := t.Rules.Share(b.Budget, u.replicas, len(t.partitions)); share >= 0 && !t.Policy.Kept {
			u.allowed = min(u.allowed, float64(share))
		}
		if t.isProtected() {
			free -= u.allowed
		} else {
			sizes = append(sizes, u.allowed)
		}
	}
	if !b.DeletesEarly {
		return math.Inf(1)
	}
	// Max-min fairness: a topic below an equal share of the remaining space keeps its size, and the larger ones divide
	// the rest.
	slices.Sort(sizes)
	for i, size := range sizes {
		if level := max(free, 0) / float64(len(sizes)-i); size > level {
			return level
		}
		free -= size
	}
	return math.Inf(1)
}

// findLosses returns the topics whose lifetime shrinks by more than the given fraction, the largest reduction first.
func (p *planner) findLosses(before, after []lifetime, tolerance float64) (losses []Loss) {
	for i, l := range after {
		// A topic that no disk limited before had its configured retention.
		if old := min(before[i].limited, l.configured); l.limited < old*(1-tolerance) {
			losses = append(losses, Loss{p.topics[i].Name, l.broker, toMillis(old), toMillis(l.limited)})
		}
	}
	slices.SortStableFunc(losses, func(a, b Loss) int {
		return cmp.Compare(float64(a.AfterMs)/float64(a.BeforeMs), float64(b.AfterMs)/float64(b.BeforeMs))
	})
	return losses
}

// sumExcess returns the bytes above the capacity of the brokers that received more than fits.
func (p *planner) sumExcess() (bytes int64) {
	for _, b := range p.brokers {
		if b.overflows {
			bytes += max(b.bytes-b.Capacity, 0)
		}
	}
	return bytes
}

// toMillis converts seconds to milliseconds, up to 100 years.
func toMillis(seconds float64) int64 { return int64(min(seconds, 100*365*24*3600) * 1000) }

// describeLosses summarizes losses in one line, such as "orders from 7 days to 4 days".
func describeLosses(losses []Loss) string {
	const maxListed = 3
	var parts []string
	for _, l := range losses[:min(len(losses), maxListed)] {
		parts = append(parts, fmt.Sprintf("%s from %s to %s", l.Topic,
			config.HumanDuration(time.Duration(l.BeforeMs)*time.Millisecond),
			config.HumanDuration(time.Duration(l.AfterMs)*time.Millisecond)))
	}
	if n := len(losses) - maxListed; n > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", n))
	}
	return strings.Join(parts, ", ")
}
