package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/tier"
)

// maxClientWait is how long a client of three or more nodes may wait during any operation or failure.
const maxClientWait = 3 * time.Second

// TestClusterLifecycle uses only the jocko command to take a cluster from one node to three, five and three, to replace a
// disk and to upgrade, while a client runs transactions.
func TestClusterLifecycle(t *testing.T) {
	tier.Integration(t)
	c := newCluster(t, t.TempDir(), 5, config.Map{
		"offsets.topic.num.partitions": "6", "transaction.state.log.num.partitions": "6", "auto.balance.delay.ms": "1000",
	})
	o := &operator{Cluster: c, binary: buildJocko(t)}
	first := c.Brokers[0]
	for _, p := range c.Brokers {
		p.DowngradedFeature, p.configs["cluster.bootstrap.expect"] = groupVersion, "1"
		delete(p.configs, "default.replication.factor")
	}
	clustered := first.configs
	first.configs = config.Map{}
	for _, key := range []string{"node.id", "listeners", "admin.listener", "log.dirs", "offsets.topic.num.partitions", "transaction.state.log.num.partitions"} {
		first.configs[key] = clustered[key]
	}
	first.Start()
	o.run("topic", "create", "orders", "--partitions", "15")
	load := startLedger(t, first.Addr)
	defer load.stop()
	load.awaitCommits()

	load.setStep("growing to three nodes", false)
	first.Stop()
	first.configs = clustered
	all := clustered["cluster.join"]
	first.configs["cluster.join"] = ""
	first.Start()
	first.configs["cluster.join"] = all
	c.Brokers[1].Start()
	c.Brokers[2].Start()
	o.awaitBalanced(3)

	load.setStep("growing to five nodes, with the controller killed during a move", true)
	o.run("config", "set", "cluster", "reassignment.throttled.rate=1")
	c.Brokers[3].Start()
	c.Brokers[4].Start()
	o.await("a move that has data to copy", func() bool {
		var s balance.Status
		o.runJSON(&s, "cluster", "moves")
		return slices.ContainsFunc(s.Moves, func(m balance.Move) bool { return m.Running && m.Bytes > 0 })
	})
	controller := c.Brokers[c.Controller()]
	controller.Kill()
	load.awaitCommits()
	controller.Start()
	o.run("config", "unset", "cluster", "reassignment.throttled.rate")
	o.awaitBalanced(5)

	load.setStep("shrinking to three nodes", true)
	for _, id := range []string{"5", "4"} {
		o.run("broker", "decommission", id, "--shorten-retention", "--yes")
		o.run("broker", "safe-to-stop", id, "--wait", "2m")
		c.Brokers[id[0]-'1'].Stop()
	}
	o.awaitBalanced(3)

	load.setStep("replacing a disk", true)
	o.run("broker", "safe-to-stop", "2", "--wait", "2m")
	c.Brokers[1].Kill()
	Must(t, os.RemoveAll(c.Dirs[1]))
	c.Brokers[1].Start()
	o.awaitBalanced(3)

	load.setStep("upgrading", true)
	for i, p := range c.Brokers[:3] {
		id := strconv.Itoa(i + 1)
		if out, err := o.try("cluster", "upgrade"); i > 0 && (err == nil || !strings.Contains(err.Error(), "broker "+id+" has not been upgraded")) {
			t.Errorf("with %d nodes upgraded: got %q, %v; want an error that names a broker", i, out, err)
		}
		o.run("broker", "maintenance", id)
		o.run("broker", "safe-to-stop", id, "--wait", "2m")
		p.Stop()
		p.DowngradedFeature = ""
		p.Start()
		o.run("cluster", "health", "--wait", "2m")
		o.run("broker", "maintenance", id, "--end")
	}
	o.await("the removal of the decommissioned nodes", func() bool {
		var d client.Cluster
		o.runJSON(&d, "cluster", "describe")
		return len(d.Brokers) == 3
	})
	if out := o.run("cluster", "upgrade"); !strings.Contains(out, groupVersion) {
		t.Errorf("got %q, want %s upgraded", out, groupVersion)
	}
	o.awaitBalanced(3)
	load.check(func() string { return o.run("consume", "orders", "--committed", "--exit") })
}

// buildJocko returns the path of the jocko command.
func buildJocko(t *testing.T) string {
	if *jockoFlag != "" {
		return *jockoFlag
	}
	path := filepath.Join(t.TempDir(), "jocko")
	if out, err := exec.Command("go", "build", "-o", path, "github.com/travisjeffery/jocko/cmd/jocko").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return path
}

// operator runs the jocko command against a cluster.
type operator struct {
	*Cluster
	binary  string
	seed    *Process      // the only broker in --bootstrap; nil means all that run
	flags   []string      // added to every command
	timeout time.Duration // of one command; 0 means 3 minutes
}

// try returns a command's output, or an error with its diagnostics.
func (o *operator) try(args ...string) (string, error) {
	var seeds []string
	for _, p := range o.Brokers {
		if p.cmd != nil && (o.seed == nil || p == o.seed) {
			seeds = append(seeds, p.Addr)
		}
	}
	ctx, cancel := context.WithTimeout(o.t.Context(), cmp.Or(o.timeout, 3*time.Minute))
	defer cancel()
	cmd := exec.CommandContext(ctx, o.binary, append(args, "--bootstrap", strings.Join(seeds, ","), "--timeout", "30s")...)
	cmd.Args = append(cmd.Args, o.flags...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("jocko %s: %w\n%s%s", strings.Join(args, " "), err, out, stderr.String())
	}
	return string(out), err
}

func (o *operator) run(args ...string) string {
	o.t.Helper()
	out, err := o.try(args...)
	Must(o.t, err)
	return out
}

func (o *operator) runJSON(result any, args ...string) {
	o.t.Helper()
	Must(o.t, json.Unmarshal([]byte(o.run(append(args, "--json")...)), result))
}

func (o *operator) await(what string, done func() bool) {
	o.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(end) {
			o.t.Fatalf("timed out waiting for %s:\n%s%s", what, o.run("cluster", "moves"), o.run("partition", "list"))
		}
	}
}

// produceInEveryCodec produces 1,000 compressible lines with each compression codec, and returns all lines in their order.
// Each line begins with label.
func (o *operator) produceInEveryCodec(topic, label string) string {
	o.t.Helper()
	var all []byte
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		var lines []byte
		for i := range 1000 {
			lines = fmt.Appendln(lines, label, codec, strings.Repeat(fmt.Sprint(i), i%50+1))
		}
		file := filepath.Join(o.t.TempDir(), codec)
		Must(o.t, os.WriteFile(file, lines, 0o600))
		o.run("produce", topic, file, "--codec", codec)
		all = append(all, lines...)
	}
	return string(all)
}

// readAsGroup reads a topic to its end in the group "readers", and checks that want is what follows the group's committed offset.
func (o *operator) readAsGroup(topic, want string) {
	o.t.Helper()
	if got := o.run("consume", topic, "--group", "readers", "--exit"); got != want {
		o.t.Errorf("the group read %d bytes, which differ from the %d bytes that followed its committed offset", len(got), len(want))
	}
}

// awaitBalanced waits until the first n brokers are voters and have even shares of three replicas per partition, without
// requesting a rebalance. It then checks that nothing is left to plan.
func (o *operator) awaitBalanced(n int) {
	o.t.Helper()
	o.await(fmt.Sprintf("%d balanced brokers", n), func() bool {
		var partitions []client.PartitionState
		o.runJSON(&partitions, "partition", "list")
		replicas, leaders := make([]float64, len(o.Brokers)+1), make([]float64, len(o.Brokers)+1)
		for _, p := range partitions {
			if len(p.ISR) != 3 || p.IsReassigning() {
				return false
			}
			leaders[p.Replicas[0]]++
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
		isUneven := func(mean float64) func(float64) bool {
			return func(count float64) bool { return math.Abs(count-mean) > max(1, mean/10) }
		}
		mean := float64(len(partitions)) / float64(n)
		if slices.ContainsFunc(replicas[1:n+1], isUneven(3*mean)) || slices.ContainsFunc(leaders[1:n+1], isUneven(mean)) {
			return false
		}
		var h client.Health
		o.runJSON(&h, "cluster", "health", "--wait", "2m")
		return len(h.Voters) == n && h.Balancer.State == balance.StateDone
	})
	var plan balance.Status
	o.runJSON(&plan, "cluster", "rebalance", "--dry-run")
	if len(plan.Moves)+len(plan.Blocked) > 0 {
		o.t.Errorf("the second plan is not empty: %+v", plan)
	}
}

// ledger runs transactions that each write their number to every partition of "orders", and consumes them.
type ledger struct {
	t    *testing.T
	stop func()

	mu       sync.Mutex
	outcomes []txnResult              // by transaction number
	seen     map[int]int              // records consumed, by transaction number
	last     [ledgerWidth]int         // one more than the last number consumed, by partition
	consumed time.Time                // when the consumer last received a record
	step     string                   // what the operator is doing
	bounded  bool                     // maxClientWait applies
	longest  map[string]time.Duration // by step
}

// ledgerWidth is the number of partitions of "orders".
const ledgerWidth = 15

type txnResult int

const (
	unknown txnResult = iota
	committed
	aborted
)

func startLedger(t *testing.T, seed string) *ledger {
	l := &ledger{t: t, seen: make(map[int]int), longest: make(map[string]time.Duration)}
	opts := []kgo.Opt{
		kgo.SeedBrokers(seed), fastMetadataRefresh,
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), // the default grows to seconds
	}
	ctx, cancel := context.WithCancel(context.Background())
	var loops sync.WaitGroup
	loops.Go(func() {
		for ctx.Err() == nil {
			l.produce(ctx, opts)
		}
	})
	loops.Go(func() { l.consume(ctx, opts) })
	l.stop = func() { cancel(); loops.Wait() }
	return l
}

// produce runs transactions with one client until one fails. Every tenth is aborted.
func (l *ledger) produce(ctx context.Context, opts []kgo.Opt) {
	cl, err := kgo.NewClient(append(slices.Clip(opts), kgo.TransactionalID("ledger"), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		l.t.Error(err)
		return
	}
	defer cl.Close()
	for err == nil && ctx.Err() == nil {
		l.mu.Lock()
		n := len(l.outcomes)
		l.outcomes = append(l.outcomes, unknown)
		l.mu.Unlock()
		var records []*kgo.Record
		for p := range int32(ledgerWidth) {
			records = append(records, &kgo.Record{Topic: "orders", Partition: p, Value: fmt.Append(nil, n)})
		}
		if err = cl.BeginTransaction(); err == nil {
			err = cl.ProduceSync(ctx, records...).FirstErr()
		}
		if err == nil {
			err = cl.EndTransaction(ctx, n%10 != 9)
		}
		l.mu.Lock()
		l.outcomes[n] = committed
		if n%10 == 9 {
			l.outcomes[n] = aborted
		} else if err != nil {
			l.outcomes[n] = unknown
		}
		l.mu.Unlock()
		time.Sleep(50 * time.Millisecond)
	}
}

// consume reads committed records. Each transaction spans all partitions, so the time between two complete transactions
// bounds the waits of the producer and of the consumer.
func (l *ledger) consume(ctx context.Context, opts []kgo.Opt) {
	cl, err := kgo.NewClient(append(slices.Clip(opts), kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(200*time.Millisecond))...)
	if err != nil {
		l.t.Error(err)
		return
	}
	defer cl.Close()
	for ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			n, _ := strconv.Atoi(string(r.Value))
			l.mu.Lock()
			defer l.mu.Unlock()
			if n < l.last[r.Partition] {
				l.t.Errorf("partition %d has transaction %d after %d", r.Partition, n, l.last[r.Partition]-1)
			}
			l.last[r.Partition] = n + 1
			l.seen[n]++
			if l.seen[n] < ledgerWidth {
				return
			}
			if l.bounded {
				l.longest[l.step] = max(l.longest[l.step], time.Since(l.consumed))
			}
			l.consumed = time.Now()
		})
	}
}

// setStep names the operator's next step, once the clients have recovered from the previous one.
func (l *ledger) setStep(step string, bounded bool) {
	l.awaitCommits()
	l.t.Log(time.Now().Format(time.TimeOnly), step)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.step, l.bounded = step, bounded
}

// awaitCommits waits until a transaction that begins after the call has been consumed, and returns the number of earlier
// ones.
func (l *ledger) awaitCommits() (earlier int) {
	l.t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	earlier = len(l.outcomes)
	for end := time.Now().Add(2 * time.Minute); slices.Min(l.last[:]) <= earlier; {
		if time.Now().After(end) {
			l.t.Fatalf("timed out waiting for transaction %d; the partitions are at %v", earlier, l.last)
		}
		l.mu.Unlock()
		time.Sleep(10 * time.Millisecond)
		l.mu.Lock()
	}
	return earlier
}

// check stops the clients and compares the outcomes with what was consumed, live and by readAll, which returns
// one line per committed record.
func (l *ledger) check(readAll func() string) {
	n := l.awaitCommits()
	l.stop()
	retained := make(map[string]int)
	for line := range strings.FieldsSeq(readAll()) {
		retained[line]++
	}
	for number, outcome := range l.outcomes[:n] {
		if got := retained[strconv.Itoa(number)]; got != l.seen[number] {
			l.t.Errorf("transaction %d has %d records, but %d were consumed live", number, got, l.seen[number])
		}
		if got := l.seen[number]; got != ledgerWidth && (got != 0 || outcome == committed) || got != 0 && outcome == aborted {
			l.t.Errorf("transaction %d has outcome %d, but %d of its records were consumed", number, outcome, got)
		}
	}
	l.t.Logf("%d transactions; longest waits: %v", n, l.longest)
	for step, wait := range l.longest {
		if wait > maxClientWait {
			l.t.Errorf("a client waited %v while %s, want at most %v", wait, step, maxClientWait)
		}
	}
}
