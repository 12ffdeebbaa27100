package retention

import "time"

// Rules are what a topic's configs say of its share of a broker.
type Rules struct {
	Percent    float64 // retention.percent: of the broker's budget; negative: none
	TopicBytes int64   // retention.topic.bytes: of all partitions in the cluster; Unlimited: none
}

// Share are the bytes that a topic's logs may hold together on a broker, Unlimited if nothing limits
// them. budget is what the broker's disks hold without their reserves. Of TopicBytes a broker has the
// part of the partitions that it has a replica of, here out of partitions: so it knows its limit from
// the metadata, without asking others.
func (r Rules) Share(budget int64, here, partitions int) int64 {
	limit := int64(Unlimited)
	if r.Percent >= 0 {
		limit = int64(float64(budget) * r.Percent / 100)
	}
	if r.TopicBytes >= 0 && partitions > 0 {
		if own := r.TopicBytes / int64(partitions) * int64(here); limit < 0 || own < limit {
			limit = own
		}
	}
	return limit
}

// smallestSegment is the smallest that a share makes segments: Kafka's lower bound of segment.bytes.
const smallestSegment = 1 << 20

// SegmentBytes is the size at which the logs of a topic with a limit begin new segments: a quarter of
// an equal part, so that the limit can be kept by whole segments. 0 is no such size.
func SegmentBytes(limit int64, logs int) int64 {
	if limit < 0 || logs == 0 {
		return 0
	}
	return max(limit/int64(logs)/4, smallestSegment)
}

// Ramp lets a limit go down over a grace time (retention.resize.grace.ms), so that a topic that gets
// more partitions, or a broker that leads fewer of them, doesn't lose days of records at once. A limit
// that goes up holds at once. The zero value is a topic of which nothing is known yet.
type Ramp struct {
	from, to int64
	began    int64 // ms
	known    bool
}

// At is the limit that is in force at a time, for a topic that holds so many bytes.
func (r *Ramp) At(now, limit, held int64, grace time.Duration) int64 {
	if !r.known || limit != r.to {
		before := held
		if r.known && r.to >= 0 {
			before = min(r.value(now, grace), held)
		}
		*r = Ramp{from: max(before, limit), to: limit, began: now, known: true}
	}
	return r.value(now, grace)
}

func (r *Ramp) value(now int64, grace time.Duration) int64 {
	elapsed, all := now-r.began, grace.Milliseconds()
	if r.to < 0 || elapsed >= all {
		return r.to
	}
	return r.to + int64(float64(r.from-r.to)*float64(all-max(elapsed, 0))/float64(all))
}
