package forecast

import "time"

// Ages holds the ages of a partition's oldest and newest records. The zero value stands for an unknown age or no record.
type Ages struct{ Oldest, Newest time.Duration }

// ExpiredBytes returns the bytes of a topic that are beyond its retention.ms or its retention.bytes now, summed over all
// replicas. It assumes that the records arrived evenly between the oldest and the newest one. A broker deletes whole segments,
// so it may keep up to one segment of these bytes in each log for longer.
func (t *Topic) ExpiredBytes() (expired int64) {
	if t.Kept {
		return 0
	}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		fraction := p.Ages.fractionOlderThan(t.Age)
		if size := p.Size(); t.Bytes >= 0 && size > t.Bytes {
			fraction = max(fraction, 1-float64(t.Bytes)/float64(size))
		}
		lost := fraction * float64(p.Size())
		// The records of a tiered partition that are only in the bucket are the oldest, and have one copy.
		var largest int64
		for _, r := range p.Replicas {
			largest = max(largest, r.Size)
		}
		onlyInBucket := min(lost, float64(p.Size()-largest))
		expired += int64(onlyInBucket)
		for _, r := range p.Replicas {
			expired += min(r.Size, int64(lost-onlyInBucket))
		}
	}
	return expired
}

// fractionOlderThan returns the part of the records whose age exceeds limit. A negative limit is none.
func (a Ages) fractionOlderThan(limit time.Duration) float64 {
	switch {
	case limit < 0 || a.Oldest <= limit:
		return 0
	case a.Newest > limit:
		return 1
	}
	return float64(a.Oldest-limit) / float64(a.Oldest-a.Newest)
}
