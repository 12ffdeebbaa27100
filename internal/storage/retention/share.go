package retention

import "time"

// Rules are the topic configs that determine its share of a broker.
type Rules struct {
	Percent    float64 // retention.percent, of the broker's budget; negative if unset
	TopicBytes int64   // retention.topic.bytes, for all partitions in the cluster; Unlimited if unset
}

// Share returns the total bytes that a topic's logs may use on a broker, or Unlimited. budget is the capacity of the
// broker's disks without their reserves. A broker's part of TopicBytes is localReplicas/partitions, so it can derive
// its limit from the metadata without contacting other brokers.
func (r Rules) Share(budget int64, localReplicas, partitions int) int64 {
	limit := int64(Unlimited)
	if r.Percent >= 0 {
		limit = int64(float64(budget) * r.Percent / 100)
	}
	if r.TopicBytes >= 0 && partitions > 0 {
		if local := r.TopicBytes / int64(partitions) * int64(localReplicas); limit < 0 || local < limit {
			limit = local
		}
	}
	return limit
}

// minShareSegment is the smallest segment size derived from a share. It is Kafka's minimum for segment.bytes.
const minShareSegment = 1 << 20

// SegmentBytes returns the size at which the logs of a topic with the given limit roll, or 0 if there is no limit.
// It is a quarter of each log's equal part, so that deleting whole segments can enforce the limit.
func SegmentBytes(limit int64, logs int) int64 {
	if limit < 0 || logs == 0 {
		return 0
	}
	return max(limit/int64(logs)/4, minShareSegment)
}

// Ramp lowers a limit gradually over retention.resize.grace.ms, so that a topic does not lose days of records at
// once when it gains partitions or a broker hosts fewer of them. An increase applies immediately. The zero value is
// ready to use.
type Ramp struct {
	from, to    int64
	startedAt   int64 // ms
	initialized bool
}

// At returns the limit in effect at now (in ms) for a topic of size bytes whose target is limit.
func (r *Ramp) At(now, limit, size int64, grace time.Duration) int64 {
	if !r.initialized || limit != r.to {
		before := size
		if r.initialized && r.to >= 0 {
			before = min(r.value(now, grace), size)
		}
		*r = Ramp{from: max(before, limit), to: limit, startedAt: now, initialized: true}
	}
	return r.value(now, grace)
}

func (r *Ramp) value(now int64, grace time.Duration) int64 {
	elapsed := now - r.startedAt
	graceMs := grace.Milliseconds()
	if r.to < 0 || elapsed >= graceMs {
		return r.to
	}
	return r.to + int64(float64(r.from-r.to)*float64(graceMs-max(elapsed, 0))/float64(graceMs))
}
