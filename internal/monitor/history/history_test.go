package history

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func expect(t *testing.T, name string, got []int64, want ...int64) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", name, got, want)
	}
}

// TestUnknownIsNotZero distinguishes idle subjects from omitted ones, from a pause and from an unavailable coordinator.
func TestUnknownIsNotZero(t *testing.T) {
	m := metrics.New(metrics.Options{})
	lags := metrics.ListedLags(metrics.Lag{Group: "g", Records: 4}, metrics.Lag{Group: "g", Records: 3})
	r := New(Options{Metrics: m, MeasureLag: func(context.Context) metrics.Lags { return lags }})
	m.Topic("small").BytesIn.Add(1)
	m.API(int16(protocol.Produce)).Observe(8 * time.Millisecond)
	r.Sample(t.Context(), time.Now(), Interval)

	m.Topic("small").BytesIn.Add(1)
	for i := range maxTopics {
		m.Topic(fmt.Sprint("large", i)).BytesIn.Add(10)
	}
	lags = metrics.ListedLags(metrics.Lag{Group: "g", Records: 4}, metrics.Lag{Group: "g", Records: Unknown})
	r.Sample(t.Context(), time.Now(), Interval)

	m.Topic("small").BytesIn.Add(6)
	lags = metrics.ListedLags()
	lags.UnknownShards = []int32{1}
	r.Sample(t.Context(), time.Now(), 2*Interval)

	expect(t, "small topic", r.Topic("small").BytesIn, 1, Unknown, Unknown, 3)
	expect(t, "large topic", r.Topic("large0").BytesIn, 0, 10, Unknown, 0)
	expect(t, "idle topic", r.Topic("idle").BytesIn, 0, 0, Unknown, 0)
	expect(t, "group", r.Group("g", 1).Lag, 7, 4, Unknown, Unknown)
	expect(t, "other group", r.Group("other", 0).Lag, 0, 0, Unknown, 0)
	broker := r.Broker()
	expect(t, "broker", broker.BytesIn, 1, 10*maxTopics+1, Unknown, 3)
	expect(t, "latency", broker.ProduceP50Us, 7500, 0, Unknown, 0)
	if !slices.Equal(broker.PartialLags, []int32{1, 3}) {
		t.Errorf("the lags of samples %v are partial, want 1 and 3", broker.PartialLags)
	}

	for range capacity {
		r.Sample(t.Context(), time.Now(), Interval)
	}
	expect(t, "an hour later", r.Topic("small").BytesIn, make([]int64, capacity)...)
	if len(r.topics.omitted) > 0 {
		t.Errorf("%d omitted topics are remembered after an hour", len(r.topics.omitted))
	}
}
