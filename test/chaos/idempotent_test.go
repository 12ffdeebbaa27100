package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestIdempotence sends through a proxy that repeats, reorders and loses requests, over kills of
// the broker (R6).
func TestIdempotence(t *testing.T) {
	t.Parallel()
	records := int64(30_000)
	if testing.Short() {
		records = 5_000
	}
	runIdempotence(t, 1, records, 2*time.Second)
}

// TestIdempotenceCampaign is TestIdempotence for long.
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
	var sent, repeats, refusals atomic.Int64
	ctx, stop := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	defer func() { // also when the test ends early: reporting to one that is over is a panic
		stop()
		wg.Wait()
	}()
	for i := range int32(8) {
		w := &IdempotentProducer{
			history: l, to: l.NewStream(Partition{topic, i % 4}, false), dial: TCP(p.Addr()),
			rnd:      rand.New(rand.NewPCG(seed, uint64(i)+20)),
			producer: -1, records: &sent, repeats: &repeats, refusals: &refusals,
		}
		wg.Go(func() {
			if err := w.Work(ctx); err != nil {
				t.Errorf("producer %d: %v", i, err)
				stop()
			}
		})
	}
	kills := 0
	tick := time.NewTicker(bounce)
	defer tick.Stop()
	look := time.NewTicker(50 * time.Millisecond)
	defer look.Stop()
	for ctx.Err() == nil && sent.Load() < records {
		select {
		case <-tick.C:
			b.KillAndStart()
			kills++
		case <-look.C:
		case <-ctx.Done():
		}
	}
	stop()
	wg.Wait()
	p.Close()
	b.KillAndStart()
	b.Await(topic)
	checkAll(t, b, l)
	t.Logf("%d records acknowledged; %d batches sent again, %d answers of errors, %d kills; %s",
		sent.Load(), repeats.Load(), refusals.Load(), kills+1, m.Summary())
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
