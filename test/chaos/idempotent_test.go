package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/test/tier"
)

// TestIdempotence produces through a proxy that duplicates, reorders and drops requests while the broker is killed
// and restarted.
func TestIdempotence(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	records := int64(30_000)
	if testing.Short() {
		records = 5_000
	}
	runIdempotence(t, 1, records, 2*time.Second)
}

// TestIdempotenceCampaign is the long form of TestIdempotence.
func TestIdempotenceCampaign(t *testing.T) {
	if *transfersFlag == 0 {
		t.Skip("campaign: -faults.transfers=5000000")
	}
	runIdempotence(t, *SeedFlag, *transfersFlag, 15*time.Second)
}

func runIdempotence(t *testing.T, seed uint64, records int64, bounce time.Duration) {
	t.Logf("seed %d", seed)
	if *PeerFlag != "" {
		bounce *= 10
	}
	b := NewTarget(t)
	topic := fmt.Sprintf("idempotent-%x", time.Now().UnixNano()&0xffffff)
	c, err := Connect(TCP(b.Addr))
	Must(t, err)
	defer c.Close()
	Must(t, c.CreateTopic(topic, 4, map[string]string{"segment.bytes": "16777216"}))
	b.Await(topic)
	m, l := NewRequestFaults(seed, true), NewRecordHistory()
	p := NewProxy(t, b.Addrs, m, nil)
	var sent, retries, rejections atomic.Int64
	ctx, stop := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer func() { // reporting to a finished test would panic
		stop()
		wg.Wait()
	}()
	for i := range int32(8) {
		w := &IdempotentProducer{
			history: l, to: l.NewStream(Partition{topic, i % 4}, false), dial: TCP(p.Addr()),
			rnd:      rand.New(rand.NewPCG(seed, uint64(i)+20)),
			producer: -1, records: &sent, retries: &retries, rejections: &rejections,
		}
		wg.Go(func() {
			if err := w.Run(ctx); err != nil {
				t.Errorf("producer %d: %v", i, err)
				stop()
			}
		})
	}
	kills := 0
	tick := time.NewTicker(bounce)
	defer tick.Stop()
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for ctx.Err() == nil && sent.Load() < records {
		select {
		case <-tick.C:
			b.KillAndStart()
			kills++
		case <-poll.C:
		case <-ctx.Done():
		}
	}
	stop()
	wg.Wait()
	p.Close()
	b.KillAndStart()
	b.Await(topic)
	checkAll(t, b, l)
	t.Logf("%d records acknowledged; %d batches resent, %d error responses, %d kills; %s",
		sent.Load(), retries.Load(), rejections.Load(), kills+1, m.Summary())
}

// checkAll compares all partitions that a history knows with what is served.
func checkAll(t *testing.T, b *Target, l *RecordHistory) {
	c, err := Connect(TCP(b.Addr))
	Must(t, err)
	defer c.Close()
	for _, tp := range l.Partitions() {
		v, err := c.ReadPartition(tp)
		Must(t, err)
		for _, p := range l.Check(tp, v, Expectation{At: EndOfTime}) {
			t.Error(p)
		}
	}
}
