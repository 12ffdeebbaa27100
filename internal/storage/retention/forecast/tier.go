package forecast

import (
	"time"

	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// Tiered topics give way to all others, so the planner sees their logs as empty. They then get the space that remains below
// each disk's eviction limit.

// TierForecast is the steady state of a tiered topic.
type TierForecast struct {
	// Local is how long records stay on the disks. Its Time and Size stand for local.retention.ms and local.retention.bytes.
	Local TopicForecast
	Bytes int64 // in the bucket, or retention.Unlimited
}

// HasTier reports whether the topic has records in a bucket. Unlike IsTiered, it also holds while eviction is disabled.
func (t *Topic) HasTier() bool { return t.Protection == retention.Tiered }

// Size returns the bytes of the partition's records, without those of a tiered one that are not uploaded yet.
func (p *Partition) Size() int64 {
	bytes := p.TieredBytes
	for _, r := range p.Replicas {
		bytes = max(bytes, r.Size)
	}
	return bytes
}

// projectTier returns the bytes that the bucket has of the topic in the steady state, or retention.Unlimited.
func (t *Topic) projectTier() (bytes int64) {
	for _, p := range t.Partitions {
		lifetime, _ := retainFor(t.Age, t.Bytes, p.Rate)
		switch {
		case p.Rate > 0 && lifetime == Forever:
			return retention.Unlimited
		case p.Rate > 0:
			bytes += int64(min(p.Rate*lifetime.Seconds(), float64(1<<60/len(t.Partitions))))
		case t.Age < 0:
			bytes += p.TieredBytes
		}
	}
	return bytes
}

// localRetention returns how long a tiered replica keeps records on a disk that has enough space.
func (t *Topic) localRetention(h *replicaModel) (time.Duration, Limit) {
	lifetime, limit := retainFor(t.LocalAge, t.LocalBytes, h.rate)
	if shared, _ := retainFor(-1, h.share, h.rate); shared < lifetime {
		lifetime, limit = shared, Share
	}
	if h.lifetime <= lifetime { // it is deleted before it is evicted
		return h.lifetime, None
	}
	return lifetime, limit
}

// addTiered adds a disk's tiered replicas to the forecast for the other topics. The oldest segments are evicted first, so all of them
// keep records for the same time, unless their own limit is lower.
func (c *Cluster) addTiered(out *Result, disk int, replicas []*replicaModel) {
	d, f := &c.Disks[disk], &out.Disks[disk]
	sizeAt := func(seconds float64) (bytes float64) {
		for _, h := range replicas {
			lifetime, _ := c.Topics[h.topic].localRetention(h)
			bytes += h.rate * min(seconds, lifetime.Seconds())
		}
		return bytes
	}
	free := float64(max(d.Others+d.EvictionLimit()-f.FinalSize, 0))
	final := sizeAt(maxHorizon.Seconds())
	evictedAfter := Forever
	if final > free {
		evictedAfter = seconds(secondsUntil(func(seconds float64) bool { return sizeAt(seconds) > free }))
	}
	for _, h := range replicas {
		t := &c.Topics[h.topic]
		lifetime, limit := t.localRetention(h)
		if h.rate <= 0 && lifetime == Forever {
			final += float64(h.replica.Size)
		}
		if evictedAfter < lifetime {
			lifetime, limit = evictedAfter, Full
		}
		if shortest := &out.Topics[h.topic].Tier.Local; h.rate > 0 && lifetime < shortest.Retention {
			*shortest = TopicForecast{Retention: lifetime, Limit: limit, Partition: h.partition, Disk: disk}
		}
	}
	f.HasTiered = true
	f.FinalSize += int64(min(final, free))
}
