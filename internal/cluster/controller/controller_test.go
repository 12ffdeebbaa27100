package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// memoryLog is an in-memory, single-node metadata log.
type memoryLog struct {
	mu       sync.Mutex
	image    *metadata.Image
	entries  int
	barriers int
	delay    time.Duration // of a commit
	fail     error         // returned by the next proposal, which still commits
	deposed  bool          // another node leads
	onVerify func()        // called between an operation and its response
}

func (l *memoryLog) Image() *metadata.Image {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.image
}

func (l *memoryLog) ProposeIn(ctx context.Context, term uint64,
	records []metadata.Record, _ ...metadata.Receipt,
) (uint64, error) {
	time.Sleep(l.delay)
	l.mu.Lock()
	defer l.mu.Unlock()
	next, _, err := l.image.Apply(records)
	if err != nil {
		return 0, err
	}
	l.image = next
	l.entries++
	err, l.fail = l.fail, nil
	return uint64(l.entries), err
}

func (l *memoryLog) HasReceipt(protocol.UUID) bool { return false }

func (l *memoryLog) Barrier(context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.deposed {
		return errDeposed
	}
	l.barriers++
	return nil
}

func (l *memoryLog) Verify(context.Context, time.Time) (uint64, error) {
	if l.onVerify != nil {
		l.onVerify()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.deposed {
		return 0, errDeposed
	}
	return 1, nil
}

func (l *memoryLog) depose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deposed = true
}

var errDeposed = fmt.Errorf("another node leads: %w", protocol.ErrNotController)

func newTestController(log *memoryLog) *Controller {
	next, _, err := metadata.Empty().Apply([]metadata.Record{(&metadata.Broker{
		ID:    1,
		Epoch: 1,
	}).Record()})
	if err != nil {
		panic(err)
	}
	log.image = next
	var ids uint32
	broker := config.NewBroker(nil)
	return New(Options{
		Standalone: true, Space: func() Space { return Space{LogBytes: -1} }, Log: log, Broker: func(*metadata.Image) *config.Broker {
			return broker
		}, Logger: slog.New(slog.DiscardHandler),
		NewID: func() protocol.UUID {
			ids++
			return protocol.UUID{
				12: byte(ids >> 24), 13: byte(ids >> 16), 14: byte(ids >> 8),
				15: byte(ids),
			}
		},
		Rand: rand.New(rand.NewPCG(1, 2)),
	})
}

// standaloneNode is an active standalone controller and its client.
type standaloneNode struct {
	*Client
	controller *Controller
	transport  *rpc.Local
}

func newStandaloneNode(log *memoryLog) *standaloneNode {
	store := metadata.NewStore()
	store.SetSelf(1)
	n := &standaloneNode{controller: newTestController(log), transport: rpc.NewLocal(store)}
	n.controller.Register(n.transport)
	n.controller.SetLeadership(true, 1)
	n.Client = NewClient(n.transport, store, func() metadata.BrokerID { return 1 }, randomID)
	n.epoch.Store(1)
	return n
}

// createOnce sends a CreateTopics request without retrying.
func (n *standaloneNode) createOnce(t *testing.T, m *protocol.CreateTopicsRequest) protocol.Error {
	t.Helper()
	resp, err := n.transport.Call(t.Context(), 1, m)
	if err != nil {
		return protocol.Error(protocol.CodeOf(err))
	}
	return code(resp.Message.(*protocol.CreateTopicsResponse))
}

// run runs a controller in a synctest bubble for the duration of test.
func run(t *testing.T, log *memoryLog, test func(*testing.T, *standaloneNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := newStandaloneNode(log)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- n.controller.Run(ctx) }()
		test(t, n)
		cancel()
		<-done
	})
}

func randomID() protocol.UUID { return protocol.RandomUUID(rand.New(rand.NewPCG(rand.Uint64(), 1))) }

func create(name string, partitions int32) *protocol.CreateTopicsRequest {
	return &protocol.CreateTopicsRequest{
		TimeoutMs: 60_000,
		Topics: []protocol.CreateTopicsRequestCreatableTopic{
			{Name: name, NumPartitions: partitions, ReplicationFactor: 1},
		},
	}
}

func code(resp *protocol.CreateTopicsResponse) protocol.Error {
	return protocol.Error(resp.Topics[0].ErrorCode)
}

func TestQueuedRequestsShareOneEntry(t *testing.T) {
	log := &memoryLog{delay: time.Second}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		var wg sync.WaitGroup
		codes := make([]protocol.Error, 100)
		for i := range codes {
			wg.Go(func() {
				codes[i] = code(c.CreateTopics(t.Context(), create(fmt.Sprint("t", i), 1)))
			})
		}
		wg.Wait()
		for i, got := range codes {
			if got != 0 {
				t.Errorf("t%d: %v", i, got)
			}
		}
	})
	if n := log.image.TopicCount(); n != 100 || log.entries > 2 {
		t.Errorf("%d topics in %d entries, want 100 in at most 2", n, log.entries)
	}
	if log.barriers != 1 {
		t.Errorf("%d barriers, want one before the first operation", log.barriers)
	}
}

func TestOperationSeesEarlierOperations(t *testing.T) {
	log := &memoryLog{delay: time.Second}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		var wg sync.WaitGroup
		codes := make([]protocol.Error, 3)
		for i := range codes {
			wg.Go(func() { codes[i] = code(c.CreateTopics(t.Context(), create("same", 1))) })
		}
		wg.Wait()
		made := 0
		for _, got := range codes {
			switch got {
			case 0:
				made++
			case protocol.ErrTopicAlreadyExists:
			default:
				t.Errorf("got %v", got)
			}
		}
		if made != 1 {
			t.Errorf("created %d times", made)
		}
	})
}

func TestFailedProposalForcesBarrier(t *testing.T) {
	log := &memoryLog{fail: errors.New("leadership lost")}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		if got := c.createOnce(t, create("a", 1)); got != protocol.ErrNotController {
			t.Errorf("proposal with unknown outcome returned %v", got)
		}
		// It was committed anyway, which the next operation's barrier reveals.
		if got := code(c.CreateTopics(t.Context(),
			create("a", 1))); got != protocol.ErrTopicAlreadyExists {
			t.Errorf("next operation returned %v", got)
		}
	})
	if log.barriers != 2 {
		t.Errorf("%d barriers, want 2", log.barriers)
	}
}

// TestCreateTopicsIsIdempotent checks that a retry after a lost response does not fail with TOPIC_ALREADY_EXISTS.
func TestCreateTopicsIsIdempotent(t *testing.T) {
	log := &memoryLog{fail: errors.New("leadership lost")}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		m := create("a", 3)
		m.Topics[0].Configs = []protocol.CreateTopicsRequestCreatableTopicConfig{{Name: "retention.ms", Value: new("5")}}
		lost := c.CreateTopics(t.Context(), m)
		made := c.CreateTopics(t.Context(), create("b", 3))
		if code(lost) != 0 || log.entries != 2 {
			t.Fatalf("%v, and %d entries", code(lost), log.entries)
		}
		at := slices.IndexFunc(lost.Topics[0].Configs, func(c protocol.CreateTopicsResponseCreatableTopicConfigs) bool {
			return c.Name == "retention.ms" && *c.Value == "5"
		})
		if at < 0 {
			t.Errorf("topic config is missing from %+v", lost.Topics[0])
		}
		a, b := lost.Topics[0], made.Topics[0]
		if a.TopicId != log.Image().Topic("a").ID || a.NumPartitions != b.NumPartitions ||
			a.ReplicationFactor != b.ReplicationFactor || len(a.Configs) != len(b.Configs) {
			t.Errorf("retried result is %+v, normal result is %+v", a, b)
		}
		if got := code(c.CreateTopics(t.Context(), create("a", 3))); got != protocol.ErrTopicAlreadyExists {
			t.Errorf("new request for the same topic: got %v, want TOPIC_ALREADY_EXISTS", got)
		}
	})
}

// TestDeposedControllerRejectsRequests uses requests without records, for which no failed proposal reveals the lost
// leadership.
func TestDeposedControllerRejectsRequests(t *testing.T) {
	log := &memoryLog{}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		if got := code(c.CreateTopics(t.Context(), create("a", 1))); got != 0 {
			t.Fatal(got)
		}
		log.depose()
		dry := create("b", 1)
		dry.ValidateOnly = true
		for _, m := range []*protocol.CreateTopicsRequest{create("a", 1), dry} {
			if got := c.createOnce(t, m); got != protocol.ErrNotController {
				t.Errorf("%s: %v", m.Topics[0].Name, got)
			}
		}
	})
}

// TestLeadershipLostDuringOperation checks that an operation without records fails if its image may have become
// stale.
func TestLeadershipLostDuringOperation(t *testing.T) {
	log := &memoryLog{}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		if got := c.createOnce(t, create("a", 1)); got != 0 {
			t.Fatal(got)
		}
		for name, lose := range map[string]func(){
			"deposed":              func() { log.depose() },
			"deposed and notified": func() { log.depose(); c.controller.SetLeadership(false, 1) },
		} {
			log.onVerify = lose
			if got := c.createOnce(t, create("a", 1)); got != protocol.ErrNotController {
				t.Errorf("%s: got %v", name, got)
			}
			log.mu.Lock()
			log.deposed = false
			log.mu.Unlock()
			c.controller.SetLeadership(true, 1)
		}
		log.onVerify = nil
		if got := c.createOnce(t, create("a", 1)); got != protocol.ErrTopicAlreadyExists {
			t.Errorf("after regaining leadership: got %v, want TOPIC_ALREADY_EXISTS", got)
		}
	})
}

// TestTermChangeFailsPendingOperations checks that pending operations fail as soon as the term ends, whatever their
// outcome, and that the next term starts with a barrier.
func TestTermChangeFailsPendingOperations(t *testing.T) {
	log := &memoryLog{delay: time.Minute}
	run(t, log, func(t *testing.T, c *standaloneNode) {
		result := make(chan protocol.Error)
		go func() { result <- c.createOnce(t, create("a", 1)) }()
		synctest.Wait()
		start := time.Now()
		c.controller.SetLeadership(false, 1)
		if got := <-result; got != protocol.ErrNotController || time.Since(start) != 0 {
			t.Errorf("got %v after %v", got, time.Since(start))
		}
		if got := c.createOnce(t, create("b", 1)); got != protocol.ErrNotController {
			t.Errorf("between terms: got %v, want NOT_CONTROLLER", got)
		}
		c.controller.SetLeadership(true, 2)
		// The first term's proposal is in flight for a minute; the second term starts after it.
		if got := c.createOnce(t, create("a", 1)); got != protocol.ErrNotController {
			t.Errorf("log confirms term 1, but the controller of term 2 returned %v", got)
		}
	})
	if log.barriers < 2 {
		t.Errorf("%d barriers, want one for each term", log.barriers)
	}
}

func TestRequestHonorsTimeout(t *testing.T) {
	run(t, &memoryLog{delay: time.Minute}, func(t *testing.T, c *standaloneNode) {
		m := create("a", 1)
		m.TimeoutMs = 1000
		start := time.Now()
		if got := code(c.CreateTopics(t.Context(), m)); got != protocol.ErrRequestTimedOut ||
			time.Since(start) != time.Second {
			t.Errorf("got %v after %v", got, time.Since(start))
		}
		synctest.Wait()
	})
}

func TestSlowOperationsDoNotDelayElections(t *testing.T) {
	run(t, new(memoryLog), func(t *testing.T, c *standaloneNode) {
		active, err := c.controller.requireActive(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10500*time.Millisecond)
		defer cancel()
		var ran atomic.Int32
		for range 100 {
			go func() {
				_ = active.submit(ctx, active.queue, func(*metadata.Image) []metadata.Record { // most time out
					ran.Add(1)
					time.Sleep(time.Second)
					return nil
				})
			}()
		}
		synctest.Wait()
		start := time.Now()
		err = active.submit(t.Context(), active.priority, func(*metadata.Image) []metadata.Record { return nil })
		if err != nil || time.Since(start) > 2*time.Second {
			t.Errorf("the election returned %v after %v", err, time.Since(start))
		}
		time.Sleep(2 * time.Minute)
		if n := ran.Load(); n != 11 {
			t.Errorf("%d operations ran, want the 11 that began before their timeout", n)
		}
	})
}

func TestStoppedControllerRejectsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStandaloneNode(&memoryLog{})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := c.controller.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if got := c.createOnce(t, create("a", 1)); got != protocol.ErrNotController {
			t.Errorf("got %v", got)
		}
	})
}

func TestProducerIDsAreNeverReused(t *testing.T) {
	run(t, &memoryLog{}, func(t *testing.T, c *standaloneNode) {
		ids, after := NewProducerIDs(c.Client), NewProducerIDs(c.Client) // a restart
		for _, want := range []struct {
			ids   *ProducerIDs
			first int64
			n     int
		}{{ids, 0, 700}, {after, 1000, 1}, {ids, 700, 300}, {ids, 2000, 1}} {
			for i := range want.n {
				id, err := want.ids.Next(t.Context())
				if err != nil || id != want.first+int64(i) {
					t.Fatalf("id %d, %v; want %d", id, err, want.first+int64(i))
				}
			}
		}
	})
}

// TestStaleBrokerGetsNoProducerIDs checks that a replaced incarnation cannot consume IDs.
func TestStaleBrokerGetsNoProducerIDs(t *testing.T) {
	img := mustApply(t, metadata.Empty(), []metadata.Record{(&metadata.Broker{ID: 1, Epoch: 4}).Record()})
	for m, want := range map[protocol.AllocateProducerIdsRequest]protocol.Error{
		{BrokerId: 1, BrokerEpoch: 4}:  0,
		{BrokerId: 1, BrokerEpoch: 3}:  protocol.ErrStaleBrokerEpoch,
		{BrokerId: 1, BrokerEpoch: -1}: protocol.ErrStaleBrokerEpoch,
		{BrokerId: 2, BrokerEpoch: 4}:  protocol.ErrBrokerIdNotRegistered,
	} {
		records, resp := allocateProducerIDs(img, &m)
		if protocol.Error(resp.ErrorCode) != want || (len(records) > 0) != (want == 0) {
			t.Errorf("%+v: %v and %d records", m, protocol.Error(resp.ErrorCode), len(records))
		}
	}
}

// TestBrokerEpochsAreNeverReused covers re-registration and snapshots. Fencing stale brokers depends on unique
// epochs.
func TestBrokerEpochsAreNeverReused(t *testing.T) {
	img, last := metadata.Empty(), int64(0)
	for _, id := range []metadata.BrokerID{1, 2, 2, 1, 3, 2} {
		records, resp := registerStandalone(img, registrationRequest("c", metadata.Broker{ID: id}))
		epoch := resp.BrokerEpoch
		if epoch <= last {
			t.Errorf("broker %d: got epoch %d, want greater than %d", id, epoch, last)
		}
		last = epoch
		for _, records := range [][]metadata.Record{
			records,
			{&protocol.UnregisterBrokerRecord{BrokerId: int32(id), BrokerEpoch: epoch}},
		} {
			img = mustApply(t, img, records)
			img = mustApply(t, metadata.Empty(), slices.Collect(img.Records())) // a snapshot
		}
	}
}

func mustApply(t *testing.T, img *metadata.Image, records []metadata.Record) *metadata.Image {
	t.Helper()
	next, _, err := img.Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// BenchmarkCreate10000Partitions creates 100 topics of 100 partitions, one request each.
func BenchmarkCreate10000Partitions(b *testing.B) {
	for b.Loop() {
		c := newStandaloneNode(&memoryLog{})
		ctx, cancel := context.WithCancel(b.Context())
		done := make(chan error)
		go func() { done <- c.controller.Run(ctx) }()
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				if resp := c.CreateTopics(ctx, create(fmt.Sprint("t", i), 100)); code(resp) != 0 {
					b.Error(code(resp))
				}
			})
		}
		wg.Wait()
		cancel()
		<-done
	}
}
