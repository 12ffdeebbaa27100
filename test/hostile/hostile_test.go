//go:build unix

package hostile_test

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/authz"
	"github.com/travisjeffery/jocko/test/hostile"
	"github.com/travisjeffery/jocko/test/tier"
)

const (
	mib = 1 << 20
	// brokerMemory gives one tenant 32 MiB of request memory, and the cluster 32 MiB of configs.
	brokerMemory = 256 * mib
	// entries is about the longest list that such a broker accepts.
	entries = 20_000

	// The worst case is DescribeConfigs, where a short name selects dozens of configs with their documentation.
	maxAllocationPerByte = 2048
	freeAllocation       = 16 * mib
	// maxAllocation bounds what one request allocates in total, most of which is garbage at any one time.
	maxAllocation = 128 * mib
	// maxRequestHeap and maxStateHeap allow for pooled buffers and for the error of the broker's estimates.
	maxRequestHeap = 56 * mib
	maxStateHeap   = 48 * mib
	// maxUnauthorizedHeap is what a user without ACLs may leave behind.
	maxUnauthorizedHeap = 12 * mib
	// freeWork is the CPU time below which work is too noisy to judge, and too short to matter.
	freeWork = 150 * time.Millisecond
)

// TestHostileTenant attacks every API of a broker as a user without ACLs and as one with its own prefix. It measures
// the whole process, so nothing may run in parallel with it.
func TestHostileTenant(t *testing.T) {
	tier.Integration(t)
	apis := startBroker(t).apis
	if !slices.ContainsFunc(apis, func(a hostile.API) bool { return a.Key == protocol.PushTelemetry }) {
		t.Fatal("the broker does not serve its optional APIs")
	}
	for _, api := range apis {
		t.Run(api.Key.String(), func(t *testing.T) {
			b := startBroker(t)
			for _, user := range []string{"nobody", "mallory"} {
				attacks := b.users[user].Attacks(api, entries)
				for _, kind := range []hostile.Kind{hostile.Shape, hostile.Oversized, hostile.Flood, hostile.Churn} {
					for _, a := range attacks {
						if a.Kind == kind && (user == "nobody" || !a.AddsTrustedState()) {
							b.check(user, a)
						}
					}
				}
			}
		})
	}
}

// TestHostileTenantSample is the part of TestHostileTenant that fits in the unit tier: a short list for every API, all
// costly patterns, and one oversized request. It leaves out CPU time, which the race detector multiplies.
func TestHostileTenantSample(t *testing.T) {
	b := startBroker(t)
	for _, api := range b.apis {
		attacks := b.users["mallory"].Attacks(hostile.API{Key: api.Key, Min: api.Max, Max: api.Max}, 20)
		for i, a := range attacks {
			isSampledList := a.Kind == hostile.Oversized && api.Key == protocol.DescribeProducers && strings.HasSuffix(a.Name, ".Topics")
			if isSampledList {
				a.Entries = 1_000_000 // the decoder rejects a longer list before it charges anything
			}
			if i < 2 && a.Kind == hostile.Shape || strings.Contains(a.Name, " pattern ") || isSampledList {
				b.checkAllocation("mallory", a)
			}
		}
	}
	b.checkBystander("the sample")
}

// The attack that benchmarks use leaves another tenant unharmed, and ends with its context.
func TestSustainedAttack(t *testing.T) {
	tier.Integration(t)
	b := startBroker(t)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	done := make(chan hostile.Totals)
	go func() { done <- b.users["mallory"].Sustain(ctx, b.apis, entries, 200*time.Millisecond) }()
	for ctx.Err() == nil {
		b.checkBystander("a sustained attack")
		time.Sleep(50 * time.Millisecond)
	}
	if totals := <-done; totals.Attacks == 0 || totals.Unreachable > 0 {
		t.Errorf("got %+v", totals)
	}
}

type broker struct {
	t     *testing.T
	apis  []hostile.API
	users map[string]*hostile.Target
	stop  func()

	adminAddr string
	baseHeap  int64 // before the first attack
}

// startBroker starts a broker on a real disk, because an in-memory one would count as heap.
func startBroker(t *testing.T) *broker {
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(receiver.Close)
	b := launch(t, nil, t.TempDir(), config.Map{"client.telemetry.otlp.endpoint": receiver.URL})
	b.baseHeap = measureHeap()
	return b
}

func launch(t *testing.T, fs vfs.FS, dir string, extra config.Map) *broker {
	b := &broker{t: t, users: make(map[string]*hostile.Target)}
	cfg := config.Map{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "admin.listener": "127.0.0.1:0", "log.dirs": dir}
	maps.Copy(cfg, authz.Config("nobody", "mallory", "bystander"))
	maps.Copy(cfg, extra)
	n, err := node.New(cfg, node.Env{FS: fs, Memory: brokerMemory, Logger: slog.New(slog.DiscardHandler)})
	b.must(err)
	run := n.Launch()
	b.must(run.AwaitReady(t.Context()))
	b.adminAddr = n.AdminAddr()
	b.stop = func() {
		b.stop = func() {}
		b.must(run.Stop())
	}
	t.Cleanup(func() { b.stop() })
	admin, err := authz.Dial(n.Addr(), "")
	b.must(err)
	defer admin.Close()
	l, _ := n.Image().Broker(1).Listener("SASL_PLAINTEXT")
	for _, user := range []string{"mallory", "bystander", "nobody"} {
		b.users[user] = &hostile.Target{Prefix: user + "-", Dial: func() (net.Conn, error) {
			c, err := authz.Dial(net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port))), user)
			return c.Conn, err
		}}
		if user != "nobody" {
			b.must(admin.CreateACLs(b.users[user].ACLs(user)...))
		}
		b.apis, err = b.users[user].Prepare()
		b.must(err)
	}
	// The coordinators may still be loading.
	for deadline := time.Now().Add(time.Minute); b.bystander().Check() != nil && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	return b
}

func (b *broker) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *broker) bystander() hostile.Bystander {
	return hostile.Bystander{Target: b.users["bystander"]}
}

func (b *broker) checkBystander(during string) {
	if err := b.bystander().Check(); err != nil {
		b.t.Errorf("%s: another tenant failed: %.500v", during, err)
	}
}

// measurement is the cost of an attack whose connections are still open.
type measurement struct {
	*hostile.Session
	allocated int64
	work      time.Duration
}

func (b *broker) measure(user string, a hostile.Attack) measurement {
	s, err := b.users[user].Open(a)
	b.must(err)
	if a.Kind == hostile.Oversized {
		runtime.GC() // of the generator's garbage
	}
	allocated, work := readAllocated(), readCPUTime()
	if err := s.Run(); err != nil {
		b.t.Errorf("%s as %s: %v", a.Name, user, err)
	}
	return measurement{s, readAllocated() - allocated, readCPUTime() - work}
}

func (b *broker) check(user string, a hostile.Attack) {
	name := a.Name + " as " + user
	switch a.Kind {
	case hostile.Shape, hostile.Oversized:
		b.checkWork(user, a, b.checkAllocation(user, a))
	case hostile.Flood:
		before := measureHeap()
		m := b.measure(user, a)
		defer m.Close()
		b.checkBystander(name)
		if grown := measureIdleHeap() - before; grown > maxRequestHeap {
			b.t.Errorf("%s: the heap grew by %d MiB, want at most %d", name, grown/mib, maxRequestHeap/mib)
		}
	case hostile.Churn:
		b.measure(user, a).Close()
		b.checkBystander(name)
		awaitBackgroundWork()
		limit := map[string]int64{"mallory": maxStateHeap, "nobody": maxUnauthorizedHeap}[user]
		if grown := measureHeap() - b.baseHeap; grown > limit {
			b.t.Errorf("%s: %d MiB remain, want at most %d", name, grown/mib, limit/mib)
		}
	}
}

// checkAllocation runs an attack and bounds what it allocates, both per byte and in total.
func (b *broker) checkAllocation(user string, a hostile.Attack) measurement {
	m := b.measure(user, a)
	m.Close()
	if limit := min(freeAllocation+maxAllocationPerByte*int64(m.Bytes), maxAllocation); m.allocated > limit {
		b.t.Errorf("%s as %s: %d bytes allocated %d MiB, want at most %d", a.Name, user, m.Bytes, m.allocated/mib, limit/mib)
	}
	return m
}

// checkWork requires that a request is cheap, or that its cost is linear in its entries: an eighth of them must take
// more than a 24th of the time. The machine's load only ever adds time, so one of three attempts must pass.
func (b *broker) checkWork(user string, a hostile.Attack, m measurement) {
	eighth := a
	eighth.Entries /= 8
	var small measurement
	for range 3 {
		if m.work <= freeWork {
			return
		}
		if a.Entries > 0 {
			small = b.measure(user, eighth)
			small.Close()
		}
		if m.work <= 24*small.work {
			return
		}
		runtime.GC()
		m = b.measure(user, a)
		m.Close()
	}
	b.t.Errorf("%s as %s: %d bytes took %v of CPU time, and an eighth of the entries %v", a.Name, user, m.Bytes, m.work, small.work)
}

// measureIdleHeap returns the live bytes once the broker has handled what it is willing to. A collection counts all
// that is allocated while it runs as live, so the broker must be idle during the measurement too.
func measureIdleHeap() int64 {
	deadline := time.Now().Add(time.Minute) // a flood of DescribeConfigs takes up to 20 s on two CPUs
	for {
		before := readAllocated()
		time.Sleep(20 * time.Millisecond)
		heap := measureHeap()
		if readAllocated()-before < 256<<10 || time.Now().After(deadline) {
			return heap
		}
	}
}

// awaitBackgroundWork waits until the broker has also finished what it does after it has responded. That work pauses
// for the disk and between retries, so one idle moment does not show its end.
func awaitBackgroundWork() {
	const idleTime = 200 * time.Millisecond
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		before := readAllocated()
		time.Sleep(idleTime)
		if readAllocated()-before < 256<<10 {
			return
		}
	}
}

func readAllocated() int64 {
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int64(s.TotalAlloc)
}

// measureHeap returns the live bytes. The second collection empties the pools.
func measureHeap() int64 {
	runtime.GC()
	runtime.GC()
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

// readCPUTime leaves out the kernel's time, which depends on the disk.
func readCPUTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano())
}
