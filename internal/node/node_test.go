package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// memberlist does not wait for in-flight probes and state exchanges, which end on their own within seconds.
func TestMain(m *testing.M) {
	const gossip = "github.com/hashicorp/memberlist.(*Memberlist)."
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(gossip+"triggerFunc"),
		goleak.IgnoreAnyFunction(gossip+"pushPullTrigger"),
		goleak.IgnoreAnyFunction(gossip+"handleConn"))
}

// testTimeout bounds every wait in these tests.
const testTimeout = 30 * time.Second

// dialFunc is the type of net.Dialer.DialContext.
type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// runningNode is a launched node and the way to reach it.
type runningNode struct {
	*Running
	dial dialFunc
}

// run starts a node on a free port and waits until it is ready.
func run(t testing.TB, env Env, overrides config.Map) *runningNode {
	t.Helper()
	n := launch(t, env, overrides)
	n.awaitReady(t)
	return n
}

// launch starts a node without waiting for it. In a synctest bubble, the node is on an in-memory network of its own,
// unless env has one.
func launch(t testing.TB, env Env, overrides config.Map) *runningNode {
	t.Helper()
	if !timing.IsVirtual() || env.Listen != nil {
		return launchNode(t, newNode(t, env, overrides))
	}
	loopback := virtualnet.New().Host("127.0.0.1")
	env.Listen = loopback.Listen
	n := launchNode(t, newNode(t, env, overrides))
	n.dial = loopback.Dial
	return n
}

// launchNode runs a node that listens on real sockets until the test ends.
func launchNode(t testing.TB, n *Node) *runningNode {
	run := n.Launch()
	t.Cleanup(func() { run.Stop() })
	return &runningNode{run, new(net.Dialer).DialContext}
}

func (n *runningNode) awaitReady(t testing.TB) {
	t.Helper()
	if err := n.AwaitReady(testContext(t)); err != nil {
		t.Fatal(err)
	}
}

// awaitStartFailure returns the error with which the node exits during startup, and fails the test if it does not.
func (n *runningNode) awaitStartFailure(t testing.TB) error {
	t.Helper()
	err := n.AwaitReady(testContext(t))
	if !errors.Is(err, ErrNotStarted) || n.Wait() == nil {
		t.Fatalf("got %v, want a startup error", err)
	}
	return n.Wait()
}

// newNode creates a node without starting it.
func newNode(t testing.TB, env Env, overrides config.Map) *Node {
	t.Helper()
	if env.FS == nil {
		env.FS = vfs.NewVolatile()
	}
	if env.Logger == nil {
		env.Logger = slog.New(slog.DiscardHandler)
	}
	cfg := config.Map{
		"listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": "",
		"log.dirs": "/data",
	}
	maps.Copy(cfg, overrides)
	n, err := New(cfg, env)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func client(t testing.TB, n *runningNode, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(n.Addr()), kgo.Dialer(n.dial), kgo.AllowAutoTopicCreation(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

// produce writes records [from, to), one per batch.
func produce(t testing.TB, cl *kgo.Client, topic string, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: topic, Value: fmt.Append(nil, "v",
			i)}).FirstErr(); err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
	}
}

// consume expects records [0, n).
func consume(t testing.TB, from *runningNode, topic string, n int) {
	t.Helper()
	cl := client(t, from, kgo.ConsumePartitions(
		map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	ctx := testContext(t)
	for got := 0; got < n; {
		fs := cl.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			t.Fatal(err)
		}
		for r := range fs.RecordsAll() {
			if want := fmt.Sprint("v", got); string(r.Value) != want || r.Offset != int64(got) {
				t.Fatalf("record %d: unexpected value %q or offset %d", got, r.Value, r.Offset)
			}
			got++
		}
	}
}

// A client is given the address of the listener that it connected to.
func TestEachListenerAdvertisesItsOwnAddress(t *testing.T) {
	var mu sync.Mutex
	var bound []string
	listen := func(network, addr string) (net.Listener, error) {
		l, err := net.Listen(network, addr)
		if err == nil {
			mu.Lock()
			bound = append(bound, l.Addr().String())
			mu.Unlock()
		}
		return l, err
	}
	n := run(t, Env{Listen: listen}, config.Map{
		"listeners":                      "INSIDE://127.0.0.1:0,OUTSIDE://localhost:0,TOLD://127.0.0.1:0",
		"advertised.listeners":           "INSIDE://127.0.0.1:0,OUTSIDE://localhost:0,TOLD://broker.example:9999",
		"listener.security.protocol.map": "INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,TOLD:PLAINTEXT",
		"inter.broker.listener.name":     "INSIDE",
	})
	if len(bound) != 3 {
		t.Fatalf("bound: %v", bound)
	}
	port := func(addr string) string { _, p, _ := net.SplitHostPort(addr); return p }
	for addr, want := range map[string]string{
		bound[0]: "127.0.0.1:" + port(bound[0]),
		bound[1]: "localhost:" + port(bound[1]),
		bound[2]: "broker.example:9999",
	} {
		m, err := kadm.NewClient(client(t, n, kgo.SeedBrokers(addr))).BrokerMetadata(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%s:%d", m.Brokers[0].Host, m.Brokers[0].Port); len(m.Brokers) != 1 ||
			got != want {
			t.Errorf("by %s: %s, want %s", addr, got, want)
		}
	}
}

// The error names the port that is in use. The failed start leaves no goroutines (checked by TestMain) and no
// directories.
func TestStartFailsOnPortInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for key, value := range map[string]string{
		"listeners":      "PLAINTEXT://" + l.Addr().String(),
		"admin.listener": l.Addr().String(),
	} {
		t.Run(key, func(t *testing.T) {
			fs := vfs.NewMem()
			ops := fs.Ops()
			err := launch(t, Env{FS: fs}, config.Map{key: value}).awaitStartFailure(t)
			if !strings.Contains(err.Error(), l.Addr().String()) || !strings.Contains(err.Error(), "in use") {
				t.Errorf("error does not report the address in use: %v", err)
			}
			if n := fs.Ops() - ops; n > 0 {
				t.Errorf("got %d disk operations, want 0", n)
			}
			again := run(t, Env{FS: fs}, nil)
			produce(t, client(t, again), "t", 0, 1)
		})
	}
}

// The node is stopped during a one-minute fetch wait while a producer is writing.
func TestStopWithRequestsInFlight(t *testing.T) {
	fs := vfs.NewVolatile()
	n := run(t, Env{FS: fs}, nil)
	createTopic(t, n, "t")
	cl := client(t, n, kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	produce(t, cl, "t", 0, 10)
	fetched := make(fetchHook, 1)
	consumer := client(t, n, kgo.FetchMaxWait(time.Minute), kgo.FetchMinBytes(1<<20),
		kgo.WithHooks(fetched),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {0: kgo.NewOffset().AtStart()}}))
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { consumer.PollFetches(ctx) })
	p, err := n.replicas.ByName("t", 0)
	if err != nil {
		t.Fatal(err)
	}
	var acked int
	wg.Go(func() {
		for i := 10; cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: fmt.Append(nil, "v",
			i)}).FirstErr() == nil; i++ {
			acked = i + 1
		}
	})
	<-fetched
	w := replica.NewWatcher()
	p.Watch(w.NewWatch(nil))
	for p.HighWatermark() < 20 {
		<-w.C
		w.Drain(nil)
	}
	start := time.Now()
	if err := n.Stop(); err != nil {
		t.Error(err)
	}
	if elapsed := time.Since(start); elapsed > 10*time.Second {
		t.Errorf("shutdown took %v, want at most 10s", elapsed)
	}
	cancel()
	wg.Wait()
	if _, err := fs.Stat("/data/.kafka_cleanshutdown"); err != nil {
		t.Errorf("no clean shutdown marker: %v", err)
	}
	again := run(t, Env{FS: fs}, nil)
	consume(t, again, "t", acked)
	if _, err := fs.Stat("/data/.kafka_cleanshutdown"); err == nil {
		t.Error("clean shutdown marker exists while the node is running")
	}
}

// fetchHook is signaled when a fetch request has been written.
type fetchHook chan struct{}

func (h fetchHook) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration,
	_ error,
) {
	if protocol.Key(key) == protocol.Fetch {
		select {
		case h <- struct{}{}:
		default:
		}
	}
}

// A new node starts on what a killed node wrote or, in durable mode, on only what it synced.
func TestRecoveryAfterKill(t *testing.T) {
	for name, test := range map[string]struct {
		policy    vfs.Policy
		overrides config.Map
	}{
		"killed":                   {vfs.Written, nil},
		"power loss, durable mode": {vfs.Synced, config.Map{"log.flush.interval.messages": "1"}},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			n := run(t, Env{FS: disk}, test.overrides)
			produce(t, client(t, n), "t", 0, 20)
			crashed := disk.Crash(test.policy, 1)
			again := run(t, Env{FS: crashed}, test.overrides)
			if again.ClusterID() != n.ClusterID() {
				t.Error("cluster ID changed after restart")
			}
			consume(t, again, "t", 20)
			produce(t, client(t, again), "t", 20, 25)
			consume(t, again, "t", 25)
		})
	}
}

// The file system panics during one topic's append.
func TestPanicClosesOnlyOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			if op.Kind == vfs.OpWriteAt && strings.Contains(op.Path, "/bad-0/") &&
				strings.HasSuffix(op.Path, ".log") {
				panic("BUG: made by the test")
			}
			return nil
		})
		n := run(t, Env{FS: fs}, config.Map{"admin.listener": "127.0.0.1:0"})
		good := client(t, n)
		produce(t, good, "t", 0, 3)
		createTopic(t, n, "bad")
		bad := client(t, n, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()),
			kgo.RecordRetries(0))
		if err := bad.ProduceSync(testContext(t), &kgo.Record{
			Topic: "bad",
			Value: []byte("v"),
		}).FirstErr(); err == nil {
			t.Error("the append that panicked was acknowledged")
		}
		produce(t, good, "t", 3, 6)
		consume(t, n, "t", 6)
		synctest.Wait()
		if m := get(t, n, "/metrics"); !strings.Contains(m, "jocko_handler_panics_total 1") {
			t.Error("jocko_handler_panics_total is not 1")
		}
	})
}

// createTopic creates a topic up front, for clients that do not retry.
func createTopic(t *testing.T, n *runningNode, topic string) {
	t.Helper()
	if _, err := kadm.NewClient(client(t, n)).CreateTopic(testContext(t), 1, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
}

// get returns the body of an admin endpoint's page, and fails the test unless the status is 200.
func get(t *testing.T, n *runningNode, path string) string {
	t.Helper()
	code, body := httpGet(t, n, "http://"+n.AdminAddr()+path)
	if code != http.StatusOK {
		t.Fatalf("%s: status %d\n%s", path, code, body)
	}
	return body
}

// A broker whose last log dir has failed stays up but is not ready.
func TestNotReadyWithoutLogDir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var broken bool
		fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			mu.Lock()
			defer mu.Unlock()
			if broken && strings.Contains(op.Path, "/t-0/") && op.Kind == vfs.OpWriteAt {
				return errors.New("input/output error")
			}
			return nil
		})
		n := run(t, Env{FS: fs}, config.Map{"admin.listener": "127.0.0.1:0"})
		createTopic(t, n, "t")
		cl := client(t, n, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()),
			kgo.RecordRetries(0))
		produce(t, cl, "t", 0, 1)
		mu.Lock()
		broken = true
		mu.Unlock()
		err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Value: []byte("v1")}).FirstErr()
		if !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("produce to a failed disk: got %v, want KafkaStorageError", err)
		}
		synctest.Wait()
		if code, _ := httpGet(t, n, "http://"+n.AdminAddr()+"/readyz"); code != http.StatusServiceUnavailable {
			t.Errorf("/readyz without a log directory: got %d, want 503", code)
		}
		get(t, n, "/healthz")
	})
}

// TestDynamicConfigsTakeEffect changes configs on a running node and checks their effect.
func TestDynamicConfigsTakeEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		level := new(slog.LevelVar)
		n := run(t, Env{Level: level}, nil)
		createTopic(t, n, "t")
		cl := client(t, n, kgo.RecordRetries(0),
			kgo.ProducerBatchCompression(kgo.NoCompression()))
		produce(t, cl, "t", 0, 3)
		adm := kadm.NewClient(cl)
		topic := func(key, value string) {
			t.Helper()
			checkAltered(t)(adm.AlterTopicConfigs(testContext(t), []kadm.AlterConfig{{
				Op: kadm.SetConfig, Name: key,
				Value: kadm.StringPtr(value),
			}}, "t"))
		}
		log := func() *commitlog.Log { // waits until the acknowledged configs are applied
			if err := n.replicas.AwaitReconciled(testContext(t)); err != nil {
				t.Fatal(err)
			}
			return n.dirs.Get(commitlog.TP{Topic: "t"})
		}

		topic("max.message.bytes", "100")
		if err := cl.ProduceSync(testContext(t), &kgo.Record{
			Topic: "t",
			Value: make([]byte, 200),
		}).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
			t.Errorf("200 bytes with max.message.bytes=100: got %v, want MessageTooLarge", err)
		}
		topic("retention.bytes", "1")
		topic("segment.bytes", "1048576")
		if err := log().Roll(); err != nil {
			t.Fatal(err)
		}
		produce(t, cl, "t", 3, 4)
		if removed, err := log().EnforceRetention(); err != nil || removed == 0 {
			t.Errorf("retention.bytes=1: removed %d segments, error %v; want at least one removed", removed, err)
		}
		if c := log().Config(); c.SegmentBytes != 1<<20 {
			t.Errorf("effective segment.bytes: got %d, want 1 MiB", c.SegmentBytes)
		}

		// Broker configs are the defaults for topics without an override.
		checkAltered(t)(adm.AlterBrokerConfigs(testContext(t),
			[]kadm.AlterConfig{{
				Op: kadm.SetConfig, Name: "log.retention.ms",
				Value: kadm.StringPtr("12345"),
			}}))
		if c := log().Config(); c.RetentionAge != 12345*time.Millisecond {
			t.Errorf("retention with cluster-wide log.retention.ms: got %v, want 12.345s", c.RetentionAge)
		}
		topic("retention.ms", "777")
		if c := log().Config(); c.RetentionAge != 777*time.Millisecond {
			t.Errorf("retention with topic retention.ms: got %v, want 777ms", c.RetentionAge)
		}

		setLogLevel(t, cl, "DEBUG")
		if level.Level() != slog.LevelDebug {
			t.Errorf("log level: got %v, want DEBUG", level.Level())
		}
	})
}

// setLogLevel sets the level of the broker's root logger (KIP-412).
func setLogLevel(t *testing.T, cl *kgo.Client, level string) {
	t.Helper()
	rq := kmsg.NewPtrIncrementalAlterConfigsRequest()
	rq.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "root", Value: &level}},
	}}
	rsp, err := rq.RequestWith(testContext(t), cl)
	if err == nil {
		err = kerr.ErrorForCode(rsp.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func checkAltered(t *testing.T) func(kadm.AlterConfigsResponses, error) {
	return func(rs kadm.AlterConfigsResponses, err error) {
		t.Helper()
		for _, r := range rs {
			err = errors.Join(err, r.Err)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// A second node cannot start on the directory of the first.
func TestStartFailsOnLockedDirectory(t *testing.T) {
	fs := vfs.NewVolatile()
	run(t, Env{FS: fs}, nil)
	if err := launch(t, Env{FS: fs}, nil).awaitStartFailure(t); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("second node on the same directory: got %v, want ErrLocked", err)
	}
}

// The test requests more than a block of IDs in each of several runs, which alternately stop and crash.
func TestProducerIDsAreUnique(t *testing.T) {
	m := vfs.NewMem()
	allocated := make(map[int64]int)
	for incarnation := range 4 {
		n := run(t, Env{FS: m}, nil)
		cl := client(t, n)
		for range 1500 {
			req := kmsg.NewPtrInitProducerIDRequest()
			resp, err := req.RequestWith(testContext(t), cl)
			if err != nil || resp.ErrorCode != 0 {
				t.Fatal(err, resp)
			}
			if other, again := allocated[resp.ProducerID]; again {
				t.Fatalf("run %d: producer ID %d was already allocated in run %d", incarnation, resp.ProducerID,
					other)
			}
			allocated[resp.ProducerID] = incarnation
		}
		cl.Close()
		killed := m.Crash(vfs.Synced, uint64(incarnation))
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		if incarnation%2 == 0 {
			m = killed
		}
	}
}
