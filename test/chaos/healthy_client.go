package chaos

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// HealthyClient runs alongside misbehaving clients and verifies that it gets prompt responses and loses no records.
type HealthyClient struct {
	t         *testing.T
	p         *Process
	history   *RecordHistory
	tp        Partition
	latencies []time.Duration
	cancel    context.CancelFunc
	wg        sync.WaitGroup
}

// StartHealthyClient begins to produce and fetch.
func StartHealthyClient(t *testing.T, p *Process) *HealthyClient {
	h := &HealthyClient{
		t: t, p: p, history: NewRecordHistory(),
		tp: Partition{"healthy-client-of-the-broker", 0},
	}
	c, err := Connect(TCP(p.Addr))
	Must(t, err)
	Must(t, c.CreateTopic(h.tp.Topic, 1, nil))
	s := h.history.NewStream(h.tp, false)
	var ctx context.Context
	ctx, h.cancel = context.WithCancel(context.Background())
	t.Cleanup(func() { // reporting to a finished test would panic
		h.cancel()
		h.wg.Wait()
	})
	h.wg.Go(func() {
		defer c.Close()
		tick := time.NewTicker(2 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			<-tick.C
			r := h.history.Send(s, 1, 0)
			b := record.NewBuilder(record.None, 0)
			b.Append(time.Now().UnixMilli(), r.Key(), r.Value(200))
			begin := time.Now()
			offset, err := c.Produce(h.tp, b.Build(), -1)
			if err != nil {
				t.Errorf("healthy client failed: %v", err)
				return
			}
			h.latencies = append(h.latencies, time.Since(begin))
			h.history.Acknowledge(h.tp, r, 1, offset, 0)
		}
	})
	return h
}

// Stop ends the client, checks its records, and returns its latencies, sorted.
func (h *HealthyClient) Stop() []time.Duration {
	h.cancel()
	h.wg.Wait()
	c, err := Connect(TCP(h.p.Addr))
	Must(h.t, err)
	defer c.Close()
	v, err := c.ReadPartition(h.tp)
	Must(h.t, err)
	for _, p := range h.history.Check(h.tp, v, Expectation{At: EndOfTime}) {
		h.t.Error(p)
	}
	if strings.Contains(h.p.Log.String(), "panic") || strings.Contains(h.p.Log.String(), "BUG") {
		h.t.Errorf("something panicked:\n%s", Tail(h.p.Log.String()))
	}
	slices.Sort(h.latencies)
	return h.latencies
}

func percentile(sorted []time.Duration, p int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)*p/100, len(sorted)-1)]
}
