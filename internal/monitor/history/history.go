// Package history keeps the last hour of a broker's traffic, latency and consumer lag in memory (decision 0065).
//
// The main type is Recorder. The invariants are that its memory is bounded, whatever the number of topics and groups, and
// that a value that was not sampled or not kept is Unknown, never zero. With more than 20,000 committed offsets, lag has a
// lower resolution: one measurement fills several samples.
package history

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// Interval is the time between two samples.
	Interval = 15 * time.Second
	// Unknown replaces a value that was not sampled or not kept.
	Unknown = -1

	capacity = int32(time.Hour / Interval) // samples
	// maxTopics and maxGroups are the numbers kept per sample. An hour of them takes 1.9 and 1.1 MiB.
	maxTopics = 256
	maxGroups = 200
	// offsetsPerInterval bounds the average cost of measuring lag. With more offsets, a measurement serves several samples.
	offsetsPerInterval = 20_000
)

// Series is an hour of samples; see the schema of DescribeHistory.
type Series = protocol.DescribeHistoryResponse

// A Rank is a topic or a group, and its value in the newest sample.
type Rank = protocol.DescribeHistoryResponseRank

// Options configures New. All fields are required.
type Options struct {
	Metrics *metrics.Metrics
	// MeasureLag returns the lag in records of the groups that this broker coordinates, well within Interval.
	MeasureLag func(context.Context) metrics.Lags
}

// A sample holds the values of the whole broker.
type sample struct {
	isTaken        bool
	traffic        metrics.Traffic
	produce, fetch latency
	lag            lag
	unknownShards  []int32 // see metrics.Lags
}

type latency struct{ p50, p99 time.Duration }

type lag struct {
	records   int64
	isPartial bool // some partitions are unknown, so records is a lower bound
}

// A Recorder samples one broker. It is safe for concurrent use, but only one goroutine may call Run or Sample.
type Recorder struct {
	Options
	// These fields belong to the goroutine that samples.
	produced, fetched metrics.Distribution
	lags              lagSample
	lagReuses         int // further samples that lags serves

	mu      sync.Mutex
	next    int32     // the number of the next sample
	sampled time.Time // of the newest sample, or of New
	samples [capacity]sample
	topics  *table[metrics.Traffic]
	groups  *table[lag]
}

// New returns an empty Recorder.
func New(o Options) *Recorder {
	return &Recorder{Options: o, sampled: time.Now(), topics: newTable[metrics.Traffic](maxTopics), groups: newTable[lag](maxGroups)}
}

// Run takes a sample every Interval until ctx ends. Brokers whose clocks agree do so at the same time. It returns nil.
func (r *Recorder) Run(ctx context.Context) error {
	timer := time.NewTimer(timing.UntilNextTick(Interval))
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
		}
		now := time.Now()
		r.Sample(ctx, now, now.Sub(r.sampled))
		timer.Reset(timing.UntilNextTick(Interval))
	}
}

// Sample records the traffic of the elapsed time up to now, which must be positive, and the current lag. If several
// intervals have elapsed, because the process was paused, all but the last remain unknown.
func (r *Recorder) Sample(ctx context.Context, now time.Time, elapsed time.Duration) {
	s := sample{isTaken: true}
	perInterval := func(n int64) int64 { return int64(float64(n)*float64(Interval)/float64(elapsed) + 0.5) }
	var topics []candidate[metrics.Traffic]
	r.Metrics.SampleTraffic(func(topic string, t metrics.Traffic) {
		t = metrics.Traffic{BytesIn: perInterval(t.BytesIn), BytesOut: perInterval(t.BytesOut), RecordsIn: perInterval(t.RecordsIn)}
		s.traffic.BytesIn += t.BytesIn
		s.traffic.BytesOut += t.BytesOut
		s.traffic.RecordsIn += t.RecordsIn
		topics = append(topics, candidate[metrics.Traffic]{name: topic, weight: t.BytesIn + t.BytesOut, value: t})
	})
	s.produce = sampleLatency(r.Metrics.API(int16(protocol.Produce)).Durations(), &r.produced)
	s.fetch = sampleLatency(&r.Metrics.FetchWork, &r.fetched)
	r.updateLags(ctx)
	s.lag = r.lags.total
	s.unknownShards = r.lags.unknownShards

	r.mu.Lock()
	defer r.mu.Unlock()
	missed := min(int64((elapsed+Interval/2)/Interval)-1, int64(capacity))
	for range missed {
		r.samples[r.next%capacity] = sample{}
		r.next++
	}
	r.samples[r.next%capacity] = s
	r.topics.put(r.next, topics)
	r.groups.put(r.next, r.lags.groups)
	r.next++
	r.sampled = now
}

func sampleLatency(h *metrics.Histogram, previous *metrics.Distribution) latency {
	added := h.Since(previous)
	return latency{p50: added.Quantile(0.5), p99: added.Quantile(0.99)}
}

// A lagSample is one measurement, summed by group.
type lagSample struct {
	total         lag
	groups        []candidate[lag] // those whose lag is not known to be zero
	unknownShards []int32
}

func (r *Recorder) updateLags(ctx context.Context) {
	if r.lagReuses > 0 {
		r.lagReuses--
		return
	}
	measured := r.MeasureLag(ctx)
	r.lagReuses = measured.Count / offsetsPerInterval
	s := lagSample{total: lag{isPartial: len(measured.UnknownShards) > 0}, unknownShards: measured.UnknownShards}
	index := make(map[string]int)
	for l := range measured.Partitions {
		if l.Records == 0 {
			continue
		}
		i, isKnown := index[l.Group]
		if !isKnown {
			i = len(s.groups)
			index[l.Group] = i
			s.groups = append(s.groups, candidate[lag]{name: l.Group})
		}
		g := &s.groups[i]
		g.value.add(l.Records)
		g.weight = g.value.records
		s.total.add(l.Records)
	}
	r.lags = s
}

// add adds the lag of a partition, which is negative if it is unknown.
func (l *lag) add(records int64) {
	l.records += max(records, 0)
	l.isPartial = l.isPartial || records < 0
}

// newSeriesLocked returns a Series without values, and the number of its oldest sample.
func (r *Recorder) newSeriesLocked() (s Series, first int32) {
	first = max(r.next-capacity, 0)
	return Series{
		IntervalMs: int32(Interval.Milliseconds()), AgeMs: time.Since(r.sampled).Milliseconds(), SampleCount: r.next - first,
	}, first
}

// Broker returns all series of the whole broker, its busiest topics and the groups with the largest lag.
func (r *Recorder) Broker() Series {
	r.mu.Lock()
	defer r.mu.Unlock()
	out, first := r.newSeriesLocked()
	for n := first; n < r.next; n++ {
		s := &r.samples[n%capacity]
		appendTraffic(&out, s.traffic, s.isTaken)
		appendLag(&out, s.lag, s.isTaken)
		out.ProduceP50Us = append(out.ProduceP50Us, orUnknown(s.produce.p50.Microseconds(), s.isTaken))
		out.ProduceP99Us = append(out.ProduceP99Us, orUnknown(s.produce.p99.Microseconds(), s.isTaken))
		out.FetchP50Us = append(out.FetchP50Us, orUnknown(s.fetch.p50.Microseconds(), s.isTaken))
		out.FetchP99Us = append(out.FetchP99Us, orUnknown(s.fetch.p99.Microseconds(), s.isTaken))
	}
	for _, t := range r.topics.leaders {
		out.Ranks = append(out.Ranks, Rank{Name: t.name, Value: t.weight})
	}
	for _, g := range r.groups.leaders {
		out.Ranks = append(out.Ranks, Rank{IsGroup: true, Name: g.name, Value: g.weight})
	}
	return out
}

// Topic returns this broker's traffic in a topic. It is zero if the broker has no such topic.
func (r *Recorder) Topic(name string) Series {
	r.mu.Lock()
	defer r.mu.Unlock()
	out, first := r.newSeriesLocked()
	lookup := r.topics.find(name)
	for n := first; n < r.next; n++ {
		traffic, isKnown := lookup(n)
		appendTraffic(&out, traffic, isKnown && r.samples[n%capacity].isTaken)
	}
	return out
}

// Group returns the lag of a group in the given partition of __consumer_offsets. It is zero while another broker
// coordinated the group.
func (r *Recorder) Group(id string, shard int32) Series {
	r.mu.Lock()
	defer r.mu.Unlock()
	out, first := r.newSeriesLocked()
	lookup := r.groups.find(id)
	for n := first; n < r.next; n++ {
		s := &r.samples[n%capacity]
		l, isKnown := lookup(n)
		appendLag(&out, l, isKnown && s.isTaken && !slices.Contains(s.unknownShards, shard))
	}
	return out
}

func appendTraffic(out *Series, t metrics.Traffic, isKnown bool) {
	out.BytesIn = append(out.BytesIn, orUnknown(t.BytesIn, isKnown))
	out.BytesOut = append(out.BytesOut, orUnknown(t.BytesOut, isKnown))
	out.RecordsIn = append(out.RecordsIn, orUnknown(t.RecordsIn, isKnown))
}

func appendLag(out *Series, l lag, isKnown bool) {
	if l.isPartial {
		out.PartialLags = append(out.PartialLags, int32(len(out.Lag)))
	}
	out.Lag = append(out.Lag, orUnknown(l.records, isKnown))
}

func orUnknown(value int64, isKnown bool) int64 {
	if !isKnown {
		return Unknown
	}
	return value
}
