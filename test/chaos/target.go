package chaos

import (
	"context"
	"fmt"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// Target is the broker that a campaign of clients is run against: a process of this tree, or, as a
// control, one that runs already (-faults.peer) and that a command kills and starts again
// (-faults.bounce). It may also be several processes, which form a cluster.
type Target struct {
	t     *testing.T
	Addr  string   // of the first
	Addrs []string // of all
	own   *Cluster // nil: the control

	mu    sync.Mutex
	downs []outage
}

// outage is the time between a kill and the end of the start after it; up is zero while that lasts.
type outage struct{ down, up time.Time }

// NewTarget starts a broker with few partitions in its internal topics and short time-outs.
func NewTarget(t *testing.T) *Target { return NewTargets(t, 1) }

// NewTargets is NewTarget for n brokers, which all have a replica of everything.
func NewTargets(t *testing.T, n int) *Target {
	if *PeerFlag != "" {
		return &Target{t: t, Addr: *PeerFlag, Addrs: []string{*PeerFlag}}
	}
	configs := config.Map{
		"default.replication.factor":                                  fmt.Sprint(n),
		"auto.create.topics.enable":                                   "false",
		"offsets.topic.num.partitions":                                "5",
		"transaction.state.log.num.partitions":                        "5",
		"group.initial.rebalance.delay.ms":                            "0",
		"group.min.session.timeout.ms":                                "1000",
		"group.consumer.min.session.timeout.ms":                       "1000",
		"group.consumer.session.timeout.ms":                           "1500",
		"group.consumer.min.heartbeat.interval.ms":                    "100",
		"group.consumer.heartbeat.interval.ms":                        "300",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": "2000",
	}
	b := &Target{t: t}
	if n == 1 {
		b.own = &Cluster{t: t, Brokers: []*Process{NewProcess(t, t.TempDir(), configs)}}
		b.own.StartAll()
	} else {
		b.own = NewCluster(t, t.TempDir(), n, configs)
	}
	for _, p := range b.own.Brokers {
		b.Addrs = append(b.Addrs, p.Addr)
	}
	b.Addr = b.Addrs[0]
	return b
}

// KillAndStart kills the only broker with kill -9 and starts it on the same directory.
func (b *Target) KillAndStart() {
	b.t.Helper()
	b.mu.Lock()
	b.downs = append(b.downs, outage{down: time.Now()})
	b.mu.Unlock()
	switch {
	case b.own != nil:
		b.own.Brokers[0].Kill()
		b.own.Brokers[0].Start()
	case *BounceFlag != "":
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		if out, err := exec.CommandContext(ctx, "sh", "-c",
			*BounceFlag).CombinedOutput(); err != nil {
			b.t.Fatalf("-faults.bounce: %v: %s", err, out)
		}
	}
	b.mu.Lock()
	b.downs[len(b.downs)-1].up = time.Now()
	b.mu.Unlock()
}

// DownSince is how long the broker has been down since a moment.
func (b *Target) DownSince(from time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	var sum time.Duration
	for _, o := range b.downs {
		up := o.up
		if up.IsZero() {
			up = time.Now()
		}
		if o.down.Before(from) {
			o.down = from
		}
		sum += max(0, up.Sub(o.down))
	}
	return sum
}

// Log is the end of each broker's log.
func (b *Target) Log() string {
	if b.own == nil {
		return "of the control: not kept here"
	}
	var all string
	for _, p := range b.own.Brokers {
		all += fmt.Sprintf("%s:\n%s\n", p.Addr, Tail(p.Log.String()))
	}
	return all
}

// Await waits until a topic that was created, or whose broker was started, is served: Kafka begins
// a little after it answers.
func (b *Target) Await(names ...string) {
	b.t.Helper()
	limit := time.After(CallTimeout)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		err := b.serves(names)
		if err == nil {
			return
		}
		select {
		case <-tick.C:
		case <-limit:
			b.t.Fatalf("after %v: %v", CallTimeout, err)
		}
	}
}

func (b *Target) serves(names []string) error {
	c, err := Connect(TCP(b.Addr))
	if err != nil {
		return err
	}
	defer c.Close()
	topics, err := c.Topics()
	if err != nil {
		return err
	}
	for _, name := range names {
		info, there := topics[name]
		if !there {
			return fmt.Errorf("%s is not there", name)
		}
		for i := range info.partitions {
			if _, err := c.EndOffset(Partition{name, int32(i)}, false); err != nil {
				return fmt.Errorf("%s-%d: %w", name, i, err)
			}
		}
	}
	return nil
}
