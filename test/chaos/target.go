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

// Target is the broker or cluster that a client campaign runs against. It is either subprocesses built from this
// tree or, as a control, an external broker (-faults.peer) that a command kills and restarts (-faults.bounce).
type Target struct {
	t       *testing.T
	Addr    string   // of the first
	Addrs   []string // of all
	cluster *Cluster // nil for an external broker

	mu      sync.Mutex
	outages []outage
}

// outage is the interval from a kill until the broker is ready again. up is zero while it lasts.
type outage struct{ down, up time.Time }

// NewTarget starts a broker with few partitions in its internal topics and short time-outs.
func NewTarget(t *testing.T) *Target { return NewTargets(t, 1) }

// NewTargets is like NewTarget for a cluster of n brokers with replication factor n.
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
		b.cluster = &Cluster{t: t, Brokers: []*Process{NewProcess(t, t.TempDir(), configs)}}
		b.cluster.StartAll()
	} else {
		b.cluster = NewCluster(t, t.TempDir(), n, configs)
	}
	for _, p := range b.cluster.Brokers {
		b.Addrs = append(b.Addrs, p.Addr)
	}
	b.Addr = b.Addrs[0]
	return b
}

// KillAndStart kills the only broker with kill -9 and starts it on the same directory.
func (b *Target) KillAndStart() {
	b.t.Helper()
	b.mu.Lock()
	b.outages = append(b.outages, outage{down: time.Now()})
	b.mu.Unlock()
	switch {
	case b.cluster != nil:
		b.cluster.Brokers[0].Kill()
		b.cluster.Brokers[0].Start()
	case *BounceFlag != "":
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		if out, err := exec.CommandContext(ctx, "sh", "-c",
			*BounceFlag).CombinedOutput(); err != nil {
			b.t.Fatalf("-faults.bounce: %v: %s", err, out)
		}
	}
	b.mu.Lock()
	b.outages[len(b.outages)-1].up = time.Now()
	b.mu.Unlock()
}

// DownSince returns the broker's total downtime since from.
func (b *Target) DownSince(from time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	var sum time.Duration
	for _, o := range b.outages {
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
	if b.cluster == nil {
		return "not available for an external broker"
	}
	var all string
	for _, p := range b.cluster.Brokers {
		all += fmt.Sprintf("%s:\n%s\n", p.Addr, Tail(p.Log.String()))
	}
	return all
}

// Await waits until the topics are served. After topic creation or a restart, Kafka responds shortly before it
// serves the partitions.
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
		info, ok := topics[name]
		if !ok {
			return fmt.Errorf("topic %s not found", name)
		}
		for i := range info.partitions {
			if _, err := c.EndOffset(Partition{name, int32(i)}, false); err != nil {
				return fmt.Errorf("%s-%d: %w", name, i, err)
			}
		}
	}
	return nil
}
