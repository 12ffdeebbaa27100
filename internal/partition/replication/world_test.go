package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// testCluster is an in-memory cluster with real replicas, logs and sessions, a controller that never fails, and
// messages that are delayed and lost.
type testCluster struct {
	*testing.T
	active   *controller.Controller
	store    *metadata.Store // the controller's
	handlers map[protocol.Key]rpc.Handler

	fetcherCount int // num.replica.fetchers of the brokers that start from now on; 0 results in one

	mu            sync.Mutex
	rnd           *rand.Rand
	entries       [][]metadata.Record
	logGrew       chan struct{} // closed when there is another entry
	faultImminent chan struct{} // closed when a fault is about to be injected
	events        timing.Signal // signaled when a call ends or an entry is appended
	brokers       map[metadata.BrokerID]*broker
	ended         sync.WaitGroup
	logger        *slog.Logger
	lossless      atomic.Bool // no more messages are lost
	trace         io.Writer   // receives all messages between brokers and the controller
}

// broker is one process of a broker.
type broker struct {
	*testCluster
	readTime atomic.Int64 // of each file read, in nanoseconds
	// lacksFetchers makes the broker ignore the fields of Fetch that version 1.0 does not know.
	lacksFetchers atomic.Bool

	id       metadata.BrokerID
	fs       *vfs.Mem
	store    *metadata.Store
	dirs     *commitlog.Dirs
	client   *controller.Client
	session  *controller.Session
	replicas *replica.Replicas
	handlers map[protocol.Key]rpc.Handler
	stop     context.CancelFunc
	base     context.Context

	moves  *Replication
	images struct {
		sync.Mutex
		last   *metadata.Image
		follow bool
	}

	// guarded by testCluster.mu
	dead   bool
	healed chan struct{} // closed when the network partition heals; nil if reachable
	// stalledUntil is, by fetcher index, until when the requests and responses of this broker's fetchers are held.
	stalledUntil [maxFetchers]time.Time
}

const (
	testSession = 3 * time.Second
	testLag     = 4 * time.Second
)

// sharedMetrics is used by all brokers, because creating metrics takes as long as the rest of startup.
var sharedMetrics = metrics.New(metrics.Options{
	APIName: func(int16) string { return "" }, ErrorName: func(int16) string { return "" },
})

func newTestCluster(t *testing.T, seed uint64) *testCluster {
	w := &testCluster{
		T: t, rnd: rand.New(rand.NewPCG(seed, 1)), store: metadata.NewStore(),
		handlers: make(map[protocol.Key]rpc.Handler), logGrew: make(chan struct{}),
		brokers: make(map[metadata.BrokerID]*broker), logger: slog.New(slog.DiscardHandler),
		trace: io.Discard, faultImminent: make(chan struct{}), events: timing.NewSignal(),
	}
	if testing.Verbose() {
		w.logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	w.active = controller.New(controller.Options{
		Log: w, Session: testSession, Probe: w.probe, Broker: brokerConfig, Logger: w.logger,
		NewID: w.newID, Rand: rand.New(rand.NewPCG(seed, 2)), Nodes: &broker{testCluster: w},
	})
	w.active.Register(handlers(w.handlers))
	ctx, cancel := context.WithCancel(t.Context())
	w.ended.Go(func() { _ = w.active.Run(ctx) })
	w.active.SetLeadership(true, 1)
	t.Cleanup(func() {
		cancel()
		w.ended.Wait()
	})
	return w
}

func brokerConfig(*metadata.Image) *config.Broker { return config.NewBroker(nil) }

type handlers map[protocol.Key]rpc.Handler

func (h handlers) Handle(key protocol.Key, f rpc.Handler) { h[key] = f }

// HandleFetch adapts f to a handler that waits for the response.
func (h handlers) HandleFetch(f rpc.FetchHandler) {
	h[protocol.Fetch] = func(ctx context.Context, from metadata.BrokerID, m protocol.Message) (protocol.Message, error) {
		response := make(chan *protocol.FetchResponse, 1)
		f(from, m.(*protocol.FetchRequest), func(r *protocol.FetchResponse) {
			select {
			case response <- r:
			default:
				panic("second response to a fetch")
			}
		})
		select {
		case r := <-response:
			return r, nil
		case <-ctx.Done():
			return nil, protocol.ErrRequestTimedOut
		}
	}
}

func (w *testCluster) newID() (id protocol.UUID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range id {
		id[i] = byte(w.rnd.Uint32())
	}
	return id
}

// n returns a random number below limit.
func (w *testCluster) n(limit int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rnd.IntN(limit)
}

// Image, ProposeIn, Barrier and Verify implement controller.Proposer.
func (w *testCluster) Image() *metadata.Image { return w.store.Image() }

func (w *testCluster) HasReceipt(protocol.UUID) bool { return false }

func (w *testCluster) ProposeIn(_ context.Context, _ uint64, records []metadata.Record, _ ...metadata.Receipt) (uint64, error) {
	time.Sleep(time.Duration(w.n(5)) * time.Millisecond)
	next, delta, err := w.store.Image().Apply(records)
	if err != nil {
		return 0, err
	}
	w.mu.Lock()
	w.entries = append(w.entries, records)
	index := uint64(len(w.entries))
	close(w.logGrew)
	w.logGrew = make(chan struct{})
	w.mu.Unlock()
	w.store.Publish(next, delta, index)
	w.events.Notify()
	return index, nil
}

func (w *testCluster) Barrier(context.Context) error                     { return nil }
func (w *testCluster) Verify(context.Context, time.Time) (uint64, error) { return 1, nil }

func (w *testCluster) probe(ctx context.Context, id metadata.BrokerID) error {
	w.mu.Lock()
	b := w.brokers[id]
	dead, healed := b.dead, b.healed
	w.mu.Unlock()
	switch {
	case dead:
		return rpc.ErrDead
	case healed != nil:
		<-ctx.Done()
		return ctx.Err()
	}
	return nil
}

// start starts a broker on a disk, and returns once it is registered.
func (w *testCluster) start(id metadata.BrokerID, fs *vfs.Mem) *broker {
	w.Helper()
	b := &broker{
		testCluster: w, id: id, fs: fs, store: metadata.NewStore(),
		handlers: make(map[protocol.Key]rpc.Handler),
	}
	b.store.SetSelf(id)
	b.images.last = metadata.Empty()
	b.base, b.stop = context.WithCancel(w.Context())
	var err error
	slowReads := func(op vfs.Op) error {
		if op.Kind == vfs.OpReadAt {
			time.Sleep(time.Duration(b.readTime.Load()))
		}
		return nil
	}
	b.dirs, err = commitlog.OpenDirs(vfs.NewFault(fs, slowReads), commitlog.DirsOptions{
		Paths: []string{"/d"}, NodeID: int32(id), Logger: w.logger,
		Rand: rand.New(&lockedSource{source: rand.NewPCG(uint64(w.n(1<<30)), 3)}), CheckpointInterval: time.Second,
	})
	if err != nil {
		w.Fatal(err)
	}
	b.client = controller.NewClient(b, b.store, func() metadata.BrokerID { return 0 }, w.newID)
	b.session = controller.NewSession(controller.SessionOptions{
		Client: b.client, Interval: testSession / 6, Timeout: testSession, Logger: w.logger,
		Register: b.register, OfflineDirs: func() []protocol.UUID { return nil },
		Cordoned:   func() []protocol.UUID { return []protocol.UUID{} },
		Space:      func() controller.Space { return controller.Space{LogBytes: -1} },
		AwaitRoles: func(ctx context.Context) error { return b.replicas.AwaitReconciled(ctx) },
	})
	b.moves = New(Options{
		Store: b.store, Transport: b, Epoch: b.client.BrokerEpoch, AlterPartition: b.client.AlterPartition,
		Pacer: b.dirs.Pacer(), Logger: w.logger.With("broker", id), Limits: Limits{
			Wait: 500 * time.Millisecond, Backoff: time.Second, PartitionBytes: 1 << 20, Bytes: 10 << 20,
		},
	})
	b.moves.SetFetcherCount(w.fetcherCount)
	b.moves.Register(handlers(b.handlers))
	b.replicas = replica.New(replica.Options{
		Store: b.store, Dirs: b.dirs, Broker: brokerConfig, Logger: w.logger, TailRing: 1 << 16,
		Lease: b.session.Lease, Session: testSession, MaxLag: testLag, OnRoleChange: b.moves.OnRoleChange,
		Metrics: sharedMetrics,
	})
	b.store.Subscribe(b.publish)
	w.mu.Lock()
	w.brokers[id] = b
	w.mu.Unlock()
	var tasks sync.WaitGroup
	tasks.Go(func() { _ = b.dirs.Run(b.base) })
	tasks.Go(b.followMetadata)
	tasks.Go(func() {
		for b.register(b.base) != nil {
			if b.base.Err() != nil {
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
		b.images.Lock()
		b.images.follow = true
		b.replicas.Apply(nil, b.images.last, metadata.Diff(metadata.Empty(), b.images.last))
		b.images.Unlock()
		if b.replicas.FinishStartup(b.base) != nil {
			return
		}
		tasks.Go(func() { _ = b.moves.Run(b.base, b.replicas) })
		_ = b.session.Run(b.base)
	})
	w.ended.Go(func() {
		tasks.Wait()
		_ = b.replicas.Close()
		_ = b.dirs.Close()
	})
	return b
}

func (b *broker) publish(prev, next *metadata.Image, delta *metadata.Delta) {
	b.images.Lock()
	defer b.images.Unlock()
	b.images.last = next
	if b.images.follow {
		b.replicas.Apply(prev, next, delta)
	}
}

func (b *broker) register(ctx context.Context) error {
	rack := fmt.Sprint("rack ", b.id)
	me := metadata.Broker{
		ID: b.id, Incarnation: b.newID(), Rack: &rack,
		Listeners: []metadata.Listener{{Name: "CLIENTS", Host: "b", Port: 1}},
	}
	for _, d := range b.dirs.List() {
		me.Dirs = append(me.Dirs, d.ID)
	}
	previous := b.client.BrokerEpoch()
	if previous < 0 { // the first time in this run
		previous, _ = b.dirs.CleanShutdown()
	}
	epoch, err := b.client.RegisterBroker(ctx, "c", me, controller.PreviousRun{Epoch: previous, LastProducerID: -1})
	if err == nil {
		b.dirs.SetBrokerEpoch(epoch)
	}
	return err
}

// followMetadata applies the metadata log with a short delay.
func (b *broker) followMetadata() {
	for at := 0; ; {
		b.mu.Lock()
		var entry []metadata.Record
		if at < len(b.entries) {
			entry = b.entries[at]
		}
		logGrew, healed := b.logGrew, b.healed
		b.mu.Unlock()
		switch {
		case healed != nil:
		case entry != nil:
			time.Sleep(time.Duration(b.n(20)) * time.Millisecond)
			next, delta, err := b.store.Image().Apply(entry)
			if err != nil {
				b.Errorf("entry %d: %v", at, err)
				return
			}
			at++
			b.store.Publish(next, delta, uint64(at))
			if b.base.Err() != nil {
				return
			}
			continue
		default:
			healed = logGrew
		}
		select {
		case <-healed:
		case <-b.base.Done():
			return
		}
	}
}

// Call implements rpc.Caller. The controller is node 0. A lost call may have been executed.
func (b *broker) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (rpc.Response,
	error,
) {
	defer b.events.Notify()
	lose := b.n(100)
	if b.lossless.Load() {
		lose = -1
	}
	if !b.transmit(ctx, b, to) || lose == 0 {
		return b.lost(ctx)
	}
	handle, store := b.testCluster.handlers[m.Key()], b.testCluster.store
	if to != 0 {
		b.mu.Lock()
		other := b.brokers[to]
		dead := other == nil || other.dead
		b.mu.Unlock()
		if dead {
			return rpc.Response{}, rpc.ErrUnreachable
		}
		handle, store = other.handlers[m.Key()], other.store
	}
	if handle == nil {
		return rpc.Response{}, protocol.ErrUnsupportedVersion
	}
	resp, err := handle(ctx, b.id, m)
	if b.trace != io.Discard {
		fmt.Fprintln(b.trace, time.Now().UnixNano(), b.id, to, m.Key(), lose, err)
	}
	if err == nil {
		resp, err = b.roundTripEncoding(resp)
	}
	if !b.transmit(ctx, b, to) || lose == 1 {
		return b.lost(ctx)
	}
	return rpc.Response{Message: resp, Applied: store.Applied()}, err
}

// Fetch implements rpc.Fetcher.
func (b *broker) Fetch(ctx context.Context, to metadata.BrokerID, m *protocol.FetchRequest, next rpc.NextFetch) error {
	b.mu.Lock()
	leader := b.brokers[to]
	b.mu.Unlock()
	for m != nil {
		index := m.FetcherIndex
		if b.awaitStallEnd(index) {
			ctx = b.base // As on a real connection, the request arrives although the fetcher may have stopped waiting for it.
		}
		lacksFetchers := leader != nil && leader.lacksFetchers.Load()
		if lacksFetchers {
			m.FetcherIndex = 0 // The generation stays, so that the test need not restart the leader to upgrade it.
		}
		response, err := b.Call(ctx, to, m)
		if err != nil {
			return err
		}
		b.awaitStallEnd(index)
		resp := response.Message.(*protocol.FetchResponse)
		resp.SupportsFetchers = resp.SupportsFetchers && !lacksFetchers
		m = next(resp, nil)
	}
	return nil
}

// stallFetcher holds the messages of the broker's fetchers with one index for a while.
func (b *broker) stallFetcher(index int, d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stalledUntil[index] = time.Now().Add(d)
}

// awaitStallEnd waits while a fetcher's connection is stalled, and reports whether it was.
func (b *broker) awaitStallEnd(index int32) (wasStalled bool) {
	b.mu.Lock()
	d := time.Until(b.stalledUntil[index])
	b.mu.Unlock()
	if d > 0 {
		timing.Sleep(b.base, d)
	}
	return d > 0
}

// roundTripEncoding encodes and decodes a response, as a connection would.
func (w *testCluster) roundTripEncoding(m protocol.Message) (protocol.Message, error) {
	e := protocol.NewEncoder()
	m.Encode(e, m.Key().MaxVersion())
	b, err := bytesOf(e.Ranges())
	if err != nil {
		return nil, err
	}
	w.trace.Write(b)
	out := m.Key().NewResponse()
	return out, out.Decode(protocol.NewDecoder(b), m.Key().MaxVersion())
}

func (b *broker) lost(ctx context.Context) (rpc.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // like a silent connection
	defer cancel()
	<-ctx.Done()
	return rpc.Response{}, protocol.ErrRequestTimedOut
}

// transmit simulates a message's latency and reports whether it is delivered.
func (w *testCluster) transmit(ctx context.Context, from *broker, to metadata.BrokerID) bool {
	select {
	case <-time.After(time.Duration(w.n(2000)) * time.Microsecond):
	case <-ctx.Done():
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	other := w.brokers[to]
	return from.healed == nil && !from.dead && (other == nil || other.healed == nil)
}

// kill simulates a process kill or a power failure.
func (w *testCluster) kill(id metadata.BrokerID, left vfs.Policy) *vfs.Mem {
	seed := uint64(w.n(1 << 30))
	w.mu.Lock()
	b := w.brokers[id]
	b.dead = true
	fs := b.fs.Crash(left, seed)
	w.mu.Unlock()
	b.stop()
	w.active.Suspect(id)
	return fs
}

func (w *testCluster) isolate(id metadata.BrokerID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if b := w.brokers[id]; b.healed == nil {
		b.healed = make(chan struct{})
	}
}

func (w *testCluster) heal(id metadata.BrokerID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if b := w.brokers[id]; b.healed != nil {
		close(b.healed)
		b.healed = nil
	}
}

// partition returns the controller's view of a partition.
func (w *testCluster) partition(index int32) *metadata.Partition {
	if t := w.store.Image().Topic("t"); t != nil {
		return t.Partitions[index]
	}
	return nil
}

// fullyReplicated reports whether every partition has a leader and a full ISR.
func (w *testCluster) fullyReplicated(partitions int) bool {
	for i := range partitions {
		if p := w.partition(int32(i)); p == nil || len(p.ISR) < 3 || p.Leader < 0 {
			return false
		}
	}
	return true
}

func (w *testCluster) waitFor(what string, cond func() bool) {
	w.Helper()
	for range 1200 {
		if cond() {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	for _, b := range w.alive() {
		for i := range int32(2) {
			if p, err := b.replicas.ByName("t", i); err == nil {
				s := p.Stats()
				w.Logf("broker %d, partition %d: leader %d, log end offset %d, high watermark %d", b.id, i,
					s.Leader, s.Log.End(), s.HighWatermark)
			}
		}
	}
	w.Fatalf("timed out after two minutes waiting for condition (%s): %+v", what, w.store.Image().Topic("t"))
}

// create makes the topic that the tests write to.
func (w *testCluster) create(b *broker, partitions int, durable bool) {
	w.Helper()
	flush := "1"
	var configs []protocol.CreateTopicsRequestCreatableTopicConfig
	if durable {
		configs = append(configs, protocol.CreateTopicsRequestCreatableTopicConfig{
			Name: "flush.messages", Value: &flush,
		})
	}
	w.waitFor("created", func() bool {
		b.client.CreateTopics(w.Context(), &protocol.CreateTopicsRequest{
			TimeoutMs: 60_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{{
				Name: "t", NumPartitions: int32(partitions), ReplicationFactor: 3,
				Configs: configs,
			}},
		})
		return w.partition(0) != nil
	})
}

// alive lists the brokers that aren't dead.
func (w *testCluster) alive() []*broker {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := slices.Collect(maps.Values(w.brokers))
	out = slices.DeleteFunc(out, func(b *broker) bool { return b.dead })
	slices.SortFunc(out, func(a, b *broker) int { return int(a.id - b.id) })
	return out
}

// anyLiveBroker returns a live broker, or nil.
func (w *testCluster) anyLiveBroker() *broker {
	alive := w.alive()
	if len(alive) == 0 {
		return nil
	}
	return alive[w.n(len(alive))]
}

// contents are the values of a replica's log, by offset.
func contents(log *commitlog.Log) (map[int64]string, error) {
	out := make(map[int64]string)
	for at := log.Start(); at < log.End(); {
		f, err := log.Read(nil, at, 1<<20, log.End(), true)
		if err != nil {
			return nil, err
		}
		b, err := bytesOf(f.Records)
		if err != nil {
			return nil, err
		}
		if err := values(b, out); err != nil {
			return nil, err
		}
		if f.Next <= at {
			return nil, fmt.Errorf("nothing behind %d", at)
		}
		at = f.Next
	}
	return out, nil
}

func bytesOf(records protocol.Records) ([]byte, error) {
	defer records.Unpin()
	size := 0
	for i := range records {
		size += int(records[i].Size())
	}
	out := make([]byte, 0, size)
	for i := range records {
		r := &records[i]
		if r.File == nil {
			out = append(out, r.Bytes...)
			continue
		}
		b := make([]byte, r.Len)
		if _, err := r.File.ReadAt(b, r.Pos); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		out = append(out, b...)
	}
	return out, nil
}

// lockedSource is a rand.Source that is safe for concurrent use, because a log directory loads its logs concurrently.
type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
