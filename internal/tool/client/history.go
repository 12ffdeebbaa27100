package client

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A HistoryQuery selects a history. At most one field may be set. The zero value selects the whole cluster.
type HistoryQuery struct {
	Broker *int32
	Topic  string
	Group  string
}

// History is up to an hour of samples. A topic has only the traffic series, and a group only Lag. The others are empty.
type History struct {
	// Supported is false if no broker that responded keeps a history, as with Apache Kafka.
	Supported bool `json:"supported"`
	// Times holds the end of each sample, in Unix milliseconds by this host's clock, oldest first.
	Times      []int64 `json:"times"`
	BytesIn    Series  `json:"bytes_in"`    // per second
	BytesOut   Series  `json:"bytes_out"`   // per second, to consumers
	RecordsIn  Series  `json:"records_in"`  // per second
	ProduceP50 Series  `json:"produce_p50"` // in seconds, of the slowest broker
	ProduceP99 Series  `json:"produce_p99"`
	FetchP50   Series  `json:"fetch_p50"` // without the wait for new records
	FetchP99   Series  `json:"fetch_p99"`
	Lag        Series  `json:"lag"` // records

	Gaps          []HistoryGap  `json:"gaps"`           // by broker ID
	BusiestTopics []HistoryRank `json:"busiest_topics"` // bytes in and out per second in the newest sample, descending
	LaggingGroups []HistoryRank `json:"lagging_groups"` // records in the newest sample, descending
}

// A Series has one value for each of History.Times.
type Series struct {
	Values []*float64 `json:"values"` // null if unknown, and for a latency without requests
	// Partial is true where a broker or a partition is missing from the value, which is then a lower bound.
	Partial []bool `json:"partial"`
}

// A HistoryGap names a broker whose samples are missing.
type HistoryGap struct {
	Broker int32  `json:"broker"`
	Reason string `json:"reason"` // continues a sentence that begins with the broker
	Until  int64  `json:"until"`  // the time of its first sample, in Unix milliseconds; 0 if it has none
}

// A HistoryRank is a topic or a group, and its value.
type HistoryRank struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
}

// historyTimeout is how long a broker has to return its history, which is in its memory.
const historyTimeout = 2 * time.Second

type historySeries = protocol.DescribeHistoryResponse

// A brokerHistory is the result of requesting one broker's history.
type brokerHistory struct {
	id     int32
	series *historySeries // nil if there is none; gap or err then says why
	newest time.Time      // of the newest sample, by this host's clock
	gap    string
	err    error // the broker rejected the request
}

// DescribeHistory requests the histories of the brokers and merges them. It needs DESCRIBE on the topic, on the group or
// otherwise on the cluster. A broker that does not respond becomes a gap. It fails if the brokers cannot be listed, if
// the selected one does not exist, or if a broker rejects the request.
func DescribeHistory(ctx context.Context, adm Client, q HistoryQuery) (*History, error) {
	var cluster protocol.DescribeClusterResponse
	err := sendExtended(ctx, adm.Wire, &protocol.DescribeClusterRequest{EndpointType: 1, IncludeFencedBrokers: true}, &cluster)
	if err := cmp.Or(err, CodeError(cluster.ErrorCode, cluster.ErrorMessage)); err != nil {
		return nil, err
	}
	brokers := slices.DeleteFunc(cluster.Brokers, func(b protocol.DescribeClusterResponseDescribeClusterBroker) bool {
		return q.Broker != nil && b.BrokerId != *q.Broker
	})
	if q.Broker != nil && len(brokers) == 0 {
		return nil, wrapBrokerError(*q.Broker, kerr.BrokerIDNotRegistered)
	}
	histories := make([]brokerHistory, len(brokers))
	var wg sync.WaitGroup
	for i, b := range brokers {
		if b.IsFenced {
			histories[i] = brokerHistory{id: b.BrokerId, gap: "is down"}
			continue
		}
		wg.Go(func() { histories[i] = requestHistory(ctx, adm, b.BrokerId, q) })
	}
	wg.Wait()
	slices.SortFunc(histories, func(a, b brokerHistory) int { return cmp.Compare(a.id, b.id) })
	for _, h := range histories {
		if h.err != nil {
			return nil, h.err
		}
	}
	return mergeHistories(histories), ctx.Err()
}

const gapUnsupported = "keeps no history"

func requestHistory(ctx context.Context, adm Client, id int32, q HistoryQuery) brokerHistory {
	req := &protocol.DescribeHistoryRequest{Scope: protocol.HistoryOfBroker, Name: cmp.Or(q.Topic, q.Group)}
	switch {
	case q.Topic != "":
		req.Scope = protocol.HistoryOfTopic
	case q.Group != "":
		req.Scope = protocol.HistoryOfGroup
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	series := new(historySeries)
	err := sendOperation(ctx, adm.Wire.Broker(int(id)), req, series, envelope.ErrNotJocko)
	switch _, isRejection := errors.AsType[*kerr.Error](err); {
	case errors.Is(err, envelope.ErrNotJocko):
		return brokerHistory{id: id, gap: gapUnsupported}
	case errors.Is(err, envelope.ErrOutdatedBroker):
		return brokerHistory{id: id, gap: "needs an upgrade"}
	case isRejection:
		return brokerHistory{id: id, err: err}
	case err != nil:
		return brokerHistory{id: id, gap: "did not respond"}
	}
	if series.IntervalMs <= 0 || series.SampleCount < 0 || int(series.SampleCount) != max(len(series.BytesIn), len(series.Lag)) {
		return brokerHistory{id: id, err: wrapBrokerError(id, errors.New("its history is malformed"))}
	}
	// An age does not depend on the broker's clock.
	return brokerHistory{id: id, series: series, newest: time.Now().Add(-time.Duration(series.AgeMs) * time.Millisecond)}
}

// A timeline aligns the brokers' samples. A slot is a multiple of the interval since the Unix epoch.
type timeline struct {
	brokers     []brokerHistory
	intervalMs  int64
	first, last int64 // slots, inclusive
}

// slots returns the slots of a broker's oldest and newest sample.
func (t *timeline) slots(b *brokerHistory) (first, last int64) {
	last = (b.newest.UnixMilli() + t.intervalMs/2) / t.intervalMs
	return last - int64(b.series.SampleCount) + 1, last
}

// newTimeline covers the samples of the brokers. It discards those that have another interval than the first.
func newTimeline(brokers []brokerHistory) *timeline {
	t := &timeline{brokers: brokers, first: math.MaxInt64}
	var ends []int64
	for i := range brokers {
		b := &brokers[i]
		if b.series == nil {
			continue
		}
		t.intervalMs = cmp.Or(t.intervalMs, int64(b.series.IntervalMs))
		if int64(b.series.IntervalMs) != t.intervalMs {
			*b = brokerHistory{id: b.id, gap: "samples at another interval"}
		} else if b.series.SampleCount > 0 {
			first, last := t.slots(b)
			t.first = min(t.first, first)
			ends = append(ends, last)
		}
	}
	if len(ends) > 0 {
		t.last = slices.Max(ends)
		if slices.Contains(ends, t.last-1) { // that broker is about to take the sample
			t.last--
		}
	}
	return t
}

func mergeHistories(brokers []brokerHistory) *History {
	t := newTimeline(brokers)
	h := &History{Supported: t.intervalMs > 0 || !slices.ContainsFunc(brokers, func(b brokerHistory) bool { return b.gap == gapUnsupported })}
	for slot := t.first; slot <= t.last; slot++ {
		h.Times = append(h.Times, slot*t.intervalMs)
	}
	perSecond := 1000 / float64(max(t.intervalMs, 1))
	h.BytesIn = t.sum(perSecond, func(s *historySeries) []int64 { return s.BytesIn })
	h.BytesOut = t.sum(perSecond, func(s *historySeries) []int64 { return s.BytesOut })
	h.RecordsIn = t.sum(perSecond, func(s *historySeries) []int64 { return s.RecordsIn })
	h.ProduceP50 = t.slowest(func(s *historySeries) []int64 { return s.ProduceP50Us })
	h.ProduceP99 = t.slowest(func(s *historySeries) []int64 { return s.ProduceP99Us })
	h.FetchP50 = t.slowest(func(s *historySeries) []int64 { return s.FetchP50Us })
	h.FetchP99 = t.slowest(func(s *historySeries) []int64 { return s.FetchP99Us })
	h.Lag = t.sum(1, func(s *historySeries) []int64 { return s.Lag })

	topics, groups := make(map[string]float64), make(map[string]float64)
	for i := range brokers {
		b := &brokers[i]
		if b.series == nil {
			h.Gaps = append(h.Gaps, HistoryGap{Broker: b.id, Reason: b.gap})
			continue
		}
		first, _ := t.slots(b)
		if first-1 > t.first { // brokers that run equally long can differ by one slot
			h.Gaps = append(h.Gaps, HistoryGap{Broker: b.id, Reason: "started later", Until: first * t.intervalMs})
		}
		for _, index := range b.series.PartialLags {
			if at := first + int64(index) - t.first; at >= 0 && at < int64(len(h.Lag.Partial)) {
				h.Lag.Partial[at] = true
			}
		}
		for _, r := range b.series.Ranks {
			if r.IsGroup {
				groups[r.Name] += float64(r.Value)
			} else {
				topics[r.Name] += float64(r.Value) * perSecond
			}
		}
	}
	h.BusiestTopics = sortRanks(topics)
	h.LaggingGroups = sortRanks(groups)
	return h
}

// sum adds up a field of the brokers, and multiplies it by scale.
func (t *timeline) sum(scale float64, field func(*historySeries) []int64) Series {
	s := t.merge(field, func(total float64, value int64) float64 { return total + float64(value)*scale })
	for i, v := range s.Values {
		if s.Partial[i] && v != nil && *v == 0 { // "at least 0" says nothing
			s.Values[i] = nil
		}
	}
	return s
}

// slowest returns the highest of the brokers' latencies, because quantiles cannot be added.
func (t *timeline) slowest(field func(*historySeries) []int64) Series {
	s := t.merge(field, func(highest float64, us int64) float64 { return max(highest, float64(us)/1e6) })
	for i, v := range s.Values {
		if v != nil && *v == 0 {
			s.Values[i] = nil
		}
	}
	return s
}

// merge folds the known values of each slot, starting from 0. The result is empty if no broker has the field.
func (t *timeline) merge(field func(*historySeries) []int64, fold func(float64, int64) float64) (s Series) {
	if !slices.ContainsFunc(t.brokers, func(b brokerHistory) bool { return b.series != nil && len(field(b.series)) > 0 }) {
		return s
	}
	for slot := t.first; slot <= t.last; slot++ {
		var merged float64
		known := 0
		for i := range t.brokers {
			b := &t.brokers[i]
			if b.series == nil {
				continue
			}
			first, _ := t.slots(b)
			if values, at := field(b.series), slot-first; at >= 0 && at < int64(len(values)) && values[at] >= 0 {
				merged = fold(merged, values[at])
				known++
			}
		}
		var value *float64
		if known > 0 {
			value = &merged
		}
		s.Values = append(s.Values, value)
		s.Partial = append(s.Partial, known < len(t.brokers))
	}
	return s
}

func sortRanks(values map[string]float64) (ranks []HistoryRank) {
	for name, value := range values {
		ranks = append(ranks, HistoryRank{name, value})
	}
	slices.SortFunc(ranks, func(a, b HistoryRank) int { return cmp.Or(cmp.Compare(b.Value, a.Value), cmp.Compare(a.Name, b.Name)) })
	return ranks
}
