package chaos

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// overdue is how long a transaction may outlive its timeout. Kafka checks for expired transactions every 10 seconds.
const overdue = 10 * time.Second

// OpenTransactionMonitor looks for transactions that are open for too long, at the coordinator and
// at the partitions.
type OpenTransactionMonitor struct {
	target  *Target
	timeout time.Duration
	tps     []Partition
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	mu      sync.Mutex
	found   []Violation
	checks  int
	open    int // open transactions, summed over all checks
	longest time.Duration
}

// MonitorTransactions starts polling the coordinator and tps.
func MonitorTransactions(b *Target, timeout time.Duration,
	tps []Partition,
) *OpenTransactionMonitor {
	w := &OpenTransactionMonitor{target: b, timeout: timeout, tps: tps}
	var ctx context.Context
	ctx, w.cancel = context.WithCancel(context.Background())
	w.wg.Go(func() { w.run(ctx) })
	return w
}

// Stop stops polling and returns the violations.
func (w *OpenTransactionMonitor) Stop() []Violation {
	w.cancel()
	w.wg.Wait()
	return w.found
}

func (w *OpenTransactionMonitor) run(ctx context.Context) {
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		c, err := Connect(TCP(w.target.Addr))
		if err != nil {
			continue // it is down
		}
		open, err := c.OpenTransactions()
		if err == nil {
			w.check(open)
			open, err = c.OpenAt(w.tps)
		}
		if err == nil {
			w.check(open)
		}
		c.Close()
	}
}

func (w *OpenTransactionMonitor) check(open []OpenTransaction) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checks++
	now := time.Now()
	for _, o := range open {
		w.open++
		age := now.Sub(o.since) - w.target.DownSince(o.since)
		w.longest = max(w.longest, age)
		if age > w.timeout+overdue && len(w.found) < maxViolations {
			w.found = append(w.found,
				Violation{Hanging, fmt.Sprintf("%s has been open for %v at %s",
					o.name, age, now.Format(time.TimeOnly))})
		}
	}
}
