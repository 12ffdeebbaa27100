package sim

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// brokerFault is a way to lose a broker. Network faults do not affect clients.
type brokerFault struct {
	name string
	// bound is the time allowed until the broker is fenced and a new leader accepts records.
	bound time.Duration
	begin func(*Cluster, *Machine)
}

// Each bound is a session, plus the controller's margin, plus an election if the controller itself is lost. A broker
// whose inbound traffic is blocked keeps sending heartbeats until its lease expires, and the others may miss its
// final notification (raft.Timing). The terms are 3 s, 0.1 s, 0.95 s and 1.12 s.
var brokerFaults = []brokerFault{
	{"killed", 1500 * time.Millisecond, func(_ *Cluster, m *Machine) { m.Kill() }},
	{"isolated", 5 * time.Second, func(c *Cluster, m *Machine) {
		c.eachOther(m, func(o *Machine) { c.Net.Cut(m.IP, o.IP); c.Net.Cut(o.IP, m.IP) })
	}},
	{"outbound blocked", 5 * time.Second, func(c *Cluster, m *Machine) {
		c.eachOther(m, func(o *Machine) { c.Net.Cut(m.IP, o.IP) })
	}},
	{"inbound blocked", 5200 * time.Millisecond, func(c *Cluster, m *Machine) {
		c.eachOther(m, func(o *Machine) { c.Net.Cut(o.IP, m.IP) })
	}},
}

func (c *Cluster) eachOther(m *Machine, do func(*Machine)) {
	for _, o := range c.Machines {
		if o != m {
			do(o)
		}
	}
}

// TestFencing fails brokers, including the active controller, while clients continuously read and write on them. A
// broker must be fenced within its bound. It must then neither acknowledge a write nor report a latest offset, even
// though it never learns that it is fenced.
func TestFencing(t *testing.T) {
	tier.Integration(t)
	for _, l := range brokerFaults {
		t.Run(l.name, func(t *testing.T) {
			var fenced, served []time.Duration
			for left, seed := max(*chaos.FencingsFlag, 3), *chaos.SeedFlag; left > 0; seed++ {
				rounds := min(left, 20)
				left -= rounds
				synctest.Test(t, func(t *testing.T) {
					f := newFencing(t, seed)
					defer f.Close()
					for n := range rounds {
						a, b := f.failBroker(l, n%3 == 0)
						fenced, served = append(fenced, a), append(served, b)
					}
				})
				if t.Failed() {
					t.Fatalf("seed %d failed; skipping the remaining seeds", seed)
				}
			}
			for what, all := range map[string][]time.Duration{"fenced": fenced, "new leader serves": served} {
				slices.Sort(all)
				t.Logf("%d times %s, %s after %v (median), %v (p99), %v (longest)", len(all), l.name, what,
					all[len(all)/2], all[len(all)*99/100], all[len(all)-1])
			}
		})
	}
}

// fencing is a cluster that loses brokers. Machine i has the node id i, and leads partition i-1.
type fencing struct {
	*Cluster
	t *testing.T
	r *rand.Rand
}

func newFencing(t *testing.T, seed uint64) *fencing {
	f := &fencing{New(t, seed, 3, config.Map{}), t, rand.New(rand.NewPCG(seed, 10))}
	f.startNumbered(t)
	client := f.Client(f.Machines)
	defer client.Close()
	resp, err := kadm.NewClient(client).CreateTopic(context.Background(), 3, 3, nil, "t")
	if err != nil || resp.Err != nil {
		t.Fatal(err, resp.Err)
	}
	return f
}

// newestImage returns the newest image on any machine other than m.
func (f *fencing) newestImage(m *Machine) (img *metadata.Image) {
	f.eachOther(m, func(o *Machine) {
		if own := o.process.node.Image(); img == nil || own.Index() > img.Index() {
			img = own
		}
	})
	return img
}

// fenced reports whether the others have fenced the broker of a machine.
func (f *fencing) fenced(m *Machine) bool {
	b := f.newestImage(m).Broker(metadata.BrokerID(m.Number))
	return b == nil || b.Fenced
}

// awaitPreferredLeaders waits until each machine leads its partition and all replicas are in sync.
func (f *fencing) awaitPreferredLeaders() {
	f.t.Helper()
	client := f.Client(f.Machines)
	defer client.Close()
	for range 600 {
		time.Sleep(100 * time.Millisecond)
		good := 0
		for _, p := range f.newestImage(nil).Topic("t").Partitions {
			if len(p.ISR) == 3 && p.Leader == p.Replicas[0] {
				good++
			}
		}
		if good == 3 {
			return
		}
		_, _ = kadm.NewClient(client).ElectLeaders(context.Background(), kadm.ElectPreferredReplica, nil)
	}
	f.t.Fatalf("not every machine is the leader of its partition:\n%s", f.Log())
}

// failBroker applies a fault to a broker for a while. It returns the time until the broker was fenced and until a
// new leader accepted a record.
func (f *fencing) failBroker(l brokerFault, controller bool) (fenced, served time.Duration) {
	f.t.Helper()
	f.awaitPreferredLeaders()
	time.Sleep(time.Duration(f.r.IntN(2000)) * time.Millisecond)
	m := f.Controller()
	if !controller {
		m = f.Machines[(m.Number+f.r.IntN(2))%3]
	}
	tp := chaos.TP("t", 0)
	for _, p := range f.newestImage(nil).Topic("t").Partitions {
		if int(p.Leader) == m.Number {
			tp.Index = p.ID
		}
	}
	stop := make(chan struct{})
	var clients sync.WaitGroup
	for _, do := range []func(*chaos.Client) error{
		produce(tp, 1), listOffset(tp, -1),
	} {
		clients.Go(func() { f.probe(m, do, stop) })
	}
	time.Sleep(100 * time.Millisecond)
	f.Note("machine %d is lost: %s", m.Number, l.name)
	began := time.Now()
	l.begin(f.Cluster, m)
	for ; !f.fenced(m) && time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
	}
	fenced = time.Since(began)
	for ; !f.newLeaderAccepts(m, tp) && time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
	}
	if served = time.Since(began); served > l.bound {
		f.t.Errorf("machine %d is %s: failover too slow: fenced after %v, new leader accepted a record after %v\n%s", m.Number,
			l.name, fenced, served, f.Log())
	}
	time.Sleep(time.Duration(f.r.IntN(20_000)) * time.Millisecond)
	f.Note("machine %d comes back", m.Number)
	f.heal()
	time.Sleep(time.Second)
	close(stop)
	clients.Wait()
	f.awaitServing(f.t)
	return fenced, served
}

// probe sends requests to a machine until stop is closed. None may succeed while the machine is fenced.
func (f *fencing) probe(m *Machine, do func(*chaos.Client) error, stop <-chan struct{}) {
	var c *chaos.Client
	successes := 0
	defer func() {
		c.Close()
		if successes == 0 {
			f.t.Errorf("no request to machine %d succeeded", m.Number)
		}
	}()
	for ; ; time.Sleep(5 * time.Millisecond) {
		select {
		case <-stop:
			return
		default:
		}
		if c == nil {
			if c = f.dial(m); c == nil {
				continue
			}
		}
		fenced := f.fenced(m)
		switch err := do(c); {
		case err != nil:
			c.Close()
			c = nil
		case fenced && f.fenced(m):
			f.t.Errorf("machine %d served a client while fenced\n%s", m.Number, f.Log())
			return
		default:
			successes++
		}
	}
}

// newLeaderAccepts reports whether the partition has a leader other than lost that accepts a record.
func (f *fencing) newLeaderAccepts(lost *Machine, tp chaos.Partition) bool {
	leader := f.newestImage(lost).Topic(tp.Topic).Partitions[tp.Index].Leader
	if leader < 1 || int(leader) == lost.Number {
		return false
	}
	c := f.dial(f.Machines[leader-1])
	if c == nil {
		return false
	}
	defer c.Close()
	_, err := c.Produce(tp, oneRecord(), -1)
	return err == nil
}

// dial connects to a machine from a host that faults do not affect. It returns nil on failure.
func (f *fencing) dial(m *Machine) *chaos.Client {
	c, err := chaos.Connect(func() (net.Conn, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		return f.Net.Host(clientsIP).Dial(ctx, "tcp", m.Addr())
	})
	if err != nil {
		return nil
	}
	c.Timeout = time.Second
	return c
}

func oneRecord() []byte {
	b := record.NewBuilder(record.None, 0)
	b.Append(time.Now().UnixMilli(), nil, []byte("a record"))
	return slices.Clone(b.Build())
}
