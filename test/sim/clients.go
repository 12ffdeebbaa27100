package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// clientsIP is the host of all clients.
const clientsIP = "10.0.1.1"

// Client returns a client that bootstraps from the given machines. It runs on its own host, which faults do not
// affect.
func (c *Cluster) Client(bootstrap []*Machine, opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	var seeds []string
	for _, m := range bootstrap {
		seeds = append(seeds, m.Addr())
	}
	client, err := kgo.NewClient(slices.Concat(envelope.Enable(), []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.RequestTimeoutOverhead(time.Second), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.Dialer(c.dial),
	}, opts)...)
	if err != nil {
		c.t.Fatal(err)
	}
	return client
}

// dial connects from the clients' host.
func (c *Cluster) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return c.Net.Host(clientsIP).Dial(ctx, network, addr)
}

// Load is a background client workload that tracks what was acknowledged.
type Load struct {
	c      *Cluster
	client *kgo.Client
	stop   context.CancelFunc
	loops  sync.WaitGroup
	done   sync.WaitGroup // in-flight records

	mu      sync.Mutex
	topics  []string         // whose creation was acknowledged
	records map[string]int32 // acknowledged, with their partitions
	failed  int
}

const loadTopic = "records"

// NewLoad begins to create topics and to produce.
func (c *Cluster) NewLoad() *Load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &Load{
		c: c, stop: cancel, records: make(map[string]int32),
		client: c.Client(c.Machines, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
			kgo.RecordDeliveryTimeout(5*time.Second), kgo.UnknownTopicRetries(-1),
			// The client holds a lock during InitProducerId, which would stop virtual time.
			kgo.DisableIdempotentWrite()),
	}
	l.create(ctx, loadTopic, int32(2*len(c.Machines)))
	l.loops.Go(func() { l.createTopics(ctx) })
	l.loops.Go(func() { l.produce(ctx) })
	return l
}

func (l *Load) create(ctx context.Context, name string, partitions int32) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	resp, err := kadm.NewClient(l.client).CreateTopic(ctx, partitions, 1, nil, name)
	if err == nil {
		err = resp.Err
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, kgo.ErrClientClosed) { // by Finish
		return
	}
	if err != nil {
		l.c.Note("create topic %s: %v", name, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.topics = append(l.topics, name)
	} else {
		l.failed++
	}
}

func (l *Load) createTopics(ctx context.Context) {
	for n := 0; wait(ctx, 200*time.Millisecond); n++ {
		l.create(ctx, fmt.Sprint("topic-", n), 1)
	}
}

func (l *Load) produce(ctx context.Context) {
	for n := 0; wait(ctx, 50*time.Millisecond); n++ {
		r := &kgo.Record{Topic: loadTopic, Value: fmt.Append(nil, n)}
		l.done.Add(1)
		l.client.Produce(ctx, r, func(r *kgo.Record, err error) {
			defer l.done.Done()
			l.mu.Lock()
			defer l.mu.Unlock()
			if err == nil {
				l.records[string(r.Value)] = r.Partition
			} else if !errors.Is(err, context.Canceled) && !errors.Is(err, kgo.ErrClientClosed) {
				l.failed++
				l.c.Note("produce to partition %d: %v", r.Partition, err)
			}
		})
	}
}

func wait(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Finish ends the load.
func (l *Load) Finish() {
	l.stop()
	l.loops.Wait()
	l.client.Close()
	l.done.Wait()
}

// Check verifies every acknowledged topic and record. All machines must be serving.
func (l *Load) Check(t *testing.T) {
	t.Helper()
	if len(l.topics) == 0 || len(l.records) == 0 {
		t.Errorf("got %d topics and %d records acknowledged (%d failed), want at least one of each", len(l.topics),
			len(l.records), l.failed)
	}
	for _, m := range l.c.Machines {
		client := l.c.Client([]*Machine{m})
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		topics, err := kadm.NewClient(client).ListTopics(ctx)
		cancel()
		client.Close()
		if err != nil {
			t.Errorf("machine %d: %v", m.Number, err)
			continue
		}
		for _, name := range l.topics {
			if !topics.Has(name) {
				t.Errorf("machine %d is missing topic %s, whose creation was acknowledged", m.Number,
					name)
			}
		}
	}
	l.readAll(t)
}

// readAll reads until every acknowledged record was seen.
func (l *Load) readAll(t *testing.T) {
	t.Helper()
	client := l.c.Client(l.c.Machines, kgo.ConsumeTopics(loadTopic))
	defer client.Close()
	left := maps.Clone(l.records)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for len(left) > 0 && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delete(left, string(r.Value)) })
	}
	if len(left) > 0 {
		t.Errorf("%d of %d acknowledged records were lost, in partitions %v", len(left),
			len(l.records), slices.Compact(slices.Sorted(maps.Values(left))))
	}
}

// connect returns a client connected directly to the machine's broker.
func (m *Machine) connect() (*chaos.Client, error) {
	return chaos.Connect(func() (net.Conn, error) { return m.c.dial(context.Background(), "tcp", m.Addr()) })
}

// connectWithin is like connect, but does not wait longer than timeout for a machine that is cut off.
func (m *Machine) connectWithin(timeout time.Duration) (*chaos.Client, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return chaos.Connect(func() (net.Conn, error) { return m.c.dial(ctx, "tcp", m.Addr()) })
}

const (
	maxSyncLatency = 3 * time.Second
	// progressBound is how long a metadata change or an acks=all write may take under a slowdown. It allows for
	// several election rounds and a few commits: 40 sequential fsyncs.
	progressBound = 40 * maxSyncLatency
)

// retry runs a request against the running machines in turn until it succeeds, and fails the test if that
// takes longer than progressBound.
func (c *Cluster) retry(what string, request func(*chaos.Client) error) {
	c.t.Helper()
	began, up := time.Now(), c.running()
	for n := 0; ; n++ {
		conn, err := up[n%len(up)].connect()
		if err == nil {
			conn.Timeout = progressBound / 3
			err = request(conn)
			conn.Close()
		}
		if time.Since(began) > progressBound {
			c.t.Fatalf("%s: not completed within %v; last error: %v", what, progressBound, err)
		}
		if err == nil {
			c.Note("%s: completed after %v", what, time.Since(began))
			return
		}
		time.Sleep(130 * time.Millisecond)
	}
}

// command runs f like a command of jocko: with a new client, for at most five seconds.
func (c *Cluster) command(f func(context.Context, client.Client) error) error {
	wire := c.Client(c.running())
	defer wire.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	return f(ctx, client.Wrap(wire))
}

func (c *Cluster) tryOperation(action balance.Action, op balance.Operation) (s *balance.Status, err error) {
	op.Action = action
	err = c.command(func(ctx context.Context, adm client.Client) (err error) {
		s, err = client.SendBalancing(ctx, adm, op)
		return err
	})
	return s, err
}

func decommission(id int32) balance.Operation {
	return balance.Operation{Kind: balance.Decommission, Broker: id}
}

// killableDialer makes connections that kill closes at once. Afterwards it makes none.
type killableDialer struct {
	cluster *Cluster
	ctx     context.Context
	kill    context.CancelFunc
}

func (d killableDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.ctx.Err() != nil {
		return nil, net.ErrClosed
	}
	conn, err := d.cluster.dial(ctx, network, addr)
	if err == nil {
		context.AfterFunc(d.ctx, func() { conn.Close() })
	}
	return conn, err
}
