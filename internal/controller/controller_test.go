package controller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// memoryLog is a metadata log of one node that is never written down.
type memoryLog struct {
	mu       sync.Mutex
	image    *metadata.Image
	entries  int
	barriers int
	delay    time.Duration // of a commit
	fail     error         // of the next proposal, which commits all the same
	deposed  bool          // another node leads
	decided  func()        // called between a decision and its answer
}

func (l *memoryLog) Image() *metadata.Image {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.image
}

func (l *memoryLog) ProposeIn(ctx context.Context, term uint64,
	records []metadata.Record,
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
	if l.decided != nil {
		l.decided()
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
		Alone: true, Space: func() Space { return Space{LogBytes: -1} }, Log: log, Broker: func(*metadata.Image) *config.Broker {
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

// alone is a node that is alone: a controller that leads, and who asks it.
type alone struct {
	*Client
	controller *Controller
	plane      *rpc.Local
}

func newAlone(log *memoryLog) *alone {
	store := metadata.NewStore()
	store.SetSelf(1)
	n := &alone{controller: newTestController(log), plane: rpc.NewLocal(store)}
	n.controller.Register(n.plane)
	n.controller.Lead(true, 1)
	n.Client = NewClient(n.plane, store, func() metadata.BrokerID { return 1 }, randomID)
	n.epoch.Store(1)
	return n
}

// once asks the controller without trying again.
func (n *alone) once(t *testing.T, m *protocol.CreateTopicsRequest) protocol.Error {
	t.Helper()
	resp, err := n.plane.Call(t.Context(), 1, m)
	if err != nil {
		return protocol.Error(protocol.CodeOf(err))
	}
	return code(resp.Message.(*protocol.CreateTopicsResponse))
}

// run runs a controller inside a bubble until the test is over.
func run(t *testing.T, log *memoryLog, test func(*testing.T, *alone)) {
	synctest.Test(t, func(t *testing.T) {
		n := newAlone(log)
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

func TestRequestsThatWaitShareAnEntry(t *testing.T) {
	log := &memoryLog{delay: time.Second}
	run(t, log, func(t *testing.T, c *alone) {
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
		t.Errorf("%d barriers, want one, before the first decision", log.barriers)
	}
}

func TestADecisionSeesTheOneBeforeIt(t *testing.T) {
	log := &memoryLog{delay: time.Second}
	run(t, log, func(t *testing.T, c *alone) {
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
				t.Errorf("answered %v", got)
			}
		}
		if made != 1 {
			t.Errorf("made %d times", made)
		}
	})
}

func TestAProposalThatFailsIsForgotten(t *testing.T) {
	log := &memoryLog{fail: errors.New("leadership lost")}
	run(t, log, func(t *testing.T, c *alone) {
		if got := c.once(t, create("a", 1)); got != protocol.ErrNotController {
			t.Errorf("a proposal that nobody knows the end of is answered %v", got)
		}
		// It was committed after all, which the barrier before the next shows.
		if got := code(c.CreateTopics(t.Context(),
			create("a", 1))); got != protocol.ErrTopicAlreadyExists {
			t.Errorf("the next decision is %v", got)
		}
	})
	if log.barriers != 2 {
		t.Errorf("%d barriers, want 2", log.barriers)
	}
}

// TestATopicIsCreatedForWhoAskedForIt though the first answer was lost: it doesn't exist "already".
func TestATopicIsCreatedForWhoAskedForIt(t *testing.T) {
	log := &memoryLog{fail: errors.New("leadership lost")}
	run(t, log, func(t *testing.T, c *alone) {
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
			t.Errorf("its config isn't in %+v", lost.Topics[0])
		}
		a, b := lost.Topics[0], made.Topics[0]
		if a.TopicId != log.Image().Topic("a").ID || a.NumPartitions != b.NumPartitions ||
			a.ReplicationFactor != b.ReplicationFactor || len(a.Configs) != len(b.Configs) {
			t.Errorf("the answer is %+v, and without a loss %+v", a, b)
		}
		if got := code(c.CreateTopics(t.Context(), create("a", 3))); got != protocol.ErrTopicAlreadyExists {
			t.Errorf("another request for it: %v", got)
		}
	})
}

// TestADeposedControllerDecidesNothing asks for what needs no records, which no failed proposal
// gives away.
func TestADeposedControllerDecidesNothing(t *testing.T) {
	log := &memoryLog{}
	run(t, log, func(t *testing.T, c *alone) {
		if got := code(c.CreateTopics(t.Context(), create("a", 1))); got != 0 {
			t.Fatal(got)
		}
		log.depose()
		dry := create("b", 1)
		dry.ValidateOnly = true
		for _, m := range []*protocol.CreateTopicsRequest{create("a", 1), dry} {
			if got := c.once(t, m); got != protocol.ErrNotController {
				t.Errorf("%s: %v", m.Topics[0].Name, got)
			}
		}
	})
}

// TestALeaderThatLosesItsSeatWhileItDecides: what needs no records is decided on an image that
// another node may have left behind since, and no proposal finds that out.
func TestALeaderThatLosesItsSeatWhileItDecides(t *testing.T) {
	log := &memoryLog{}
	run(t, log, func(t *testing.T, c *alone) {
		if got := c.once(t, create("a", 1)); got != 0 {
			t.Fatal(got)
		}
		for name, lose := range map[string]func(){
			"deposed":           func() { log.depose() },
			"deposed and heard": func() { log.depose(); c.controller.Lead(false, 1) },
		} {
			log.decided = lose
			if got := c.once(t, create("a", 1)); got != protocol.ErrNotController {
				t.Errorf("%s: answered %v", name, got)
			}
			log.mu.Lock()
			log.deposed = false
			log.mu.Unlock()
			c.controller.Lead(true, 1)
		}
		log.decided = nil
		if got := c.once(t, create("a", 1)); got != protocol.ErrTopicAlreadyExists {
			t.Errorf("when it leads again: %v", got)
		}
	})
}

// TestAnotherTermIsAnotherController: who waits for a decision of a term is told when the term ends,
// whatever becomes of the decision, and the next term begins with a barrier.
func TestAnotherTermIsAnotherController(t *testing.T) {
	log := &memoryLog{delay: time.Minute}
	run(t, log, func(t *testing.T, c *alone) {
		answer := make(chan protocol.Error)
		go func() { answer <- c.once(t, create("a", 1)) }()
		synctest.Wait()
		start := time.Now()
		c.controller.Lead(false, 1)
		if got := <-answer; got != protocol.ErrNotController || time.Since(start) != 0 {
			t.Errorf("answered %v after %v", got, time.Since(start))
		}
		if got := c.once(t, create("b", 1)); got != protocol.ErrNotController {
			t.Errorf("between two terms: %v", got)
		}
		c.controller.Lead(true, 2)
		// The proposal of the first term is on its way for a minute; the second begins after it.
		if got := c.once(t, create("a", 1)); got != protocol.ErrNotController {
			t.Errorf("the log confirms term 1, and the controller of term 2 answers %v", got)
		}
	})
	if log.barriers < 2 {
		t.Errorf("%d barriers, want one for each term", log.barriers)
	}
}

func TestARequestWaitsNoLongerThanItsTimeout(t *testing.T) {
	run(t, &memoryLog{delay: time.Minute}, func(t *testing.T, c *alone) {
		m := create("a", 1)
		m.TimeoutMs = 1000
		start := time.Now()
		if got := code(c.CreateTopics(t.Context(), m)); got != protocol.ErrRequestTimedOut ||
			time.Since(start) != time.Second {
			t.Errorf("answered %v after %v", got, time.Since(start))
		}
		synctest.Wait()
	})
}

func TestNobodyWaitsForAControllerThatStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newAlone(&memoryLog{})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := c.controller.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if got := c.once(t, create("a", 1)); got != protocol.ErrNotController {
			t.Errorf("answered %v", got)
		}
	})
}

func TestProducerIDsAreGivenOnce(t *testing.T) {
	run(t, &memoryLog{}, func(t *testing.T, c *alone) {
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

// TestAStaleBrokerGetsNoProducerIDs: an incarnation that another has replaced can't use ids up.
func TestAStaleBrokerGetsNoProducerIDs(t *testing.T) {
	img := applied(t, metadata.Empty(), []metadata.Record{(&metadata.Broker{ID: 1, Epoch: 4}).Record()})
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

// TestBrokerEpochsAreGivenOnce, also to a broker that left and came back, and over snapshots:
// whoever acts under an old one is found out by it.
func TestBrokerEpochsAreGivenOnce(t *testing.T) {
	img, last := metadata.Empty(), int64(0)
	for _, id := range []metadata.BrokerID{1, 2, 2, 1, 3, 2} {
		records, resp := registerAlone(img, registration("c", metadata.Broker{ID: id}))
		epoch := resp.BrokerEpoch
		if epoch <= last {
			t.Errorf("broker %d gets the epoch %d after %d", id, epoch, last)
		}
		last = epoch
		for _, records := range [][]metadata.Record{
			records,
			{&protocol.UnregisterBrokerRecord{BrokerId: int32(id), BrokerEpoch: epoch}},
		} {
			img = applied(t, img, records)
			img = applied(t, metadata.Empty(), slices.Collect(img.Records())) // a snapshot
		}
	}
}

func applied(t *testing.T, img *metadata.Image, records []metadata.Record) *metadata.Image {
	t.Helper()
	next, _, err := img.Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// BenchmarkCreate10000Partitions creates 100 topics of 100 partitions, each by a request of its
// own.
func BenchmarkCreate10000Partitions(b *testing.B) {
	for b.Loop() {
		c := newAlone(&memoryLog{})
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
