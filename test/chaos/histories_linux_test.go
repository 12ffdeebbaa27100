package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestHistories injects about one fault per second into brokers in separate network namespaces while clients of all
// kinds run. After recovery, everything acknowledged to a client must hold on every replica.
//
// Without -faults.histories it runs briefly, with few faults, to exercise every part.
func TestHistories(t *testing.T) {
	tier.Integration(t)
	if testing.Short() {
		t.Skip("takes about 30 seconds")
	}
	if !inNamespaces(t) {
		return
	}
	hosts := newHosts(t, *nodesFlag)
	each, all := 12*time.Second, *historiesFlag
	if all > 0 {
		each = min(3*time.Minute, all)
	}
	began, faults, operations := time.Now(), 0, 0
	for seed := *SeedFlag; seed == *SeedFlag || time.Since(began) < all; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			hosts.t = t
			h := newHistory(t, hosts, seed, each)
			defer h.report()
			if *quietFlag {
				oversubscribe(t, 4)
				time.Sleep(each)
			} else {
				h.injectFaults(each)
			}
			h.verify()
			faults, operations = faults+h.faults, operations+h.operations()
		})
	}
	t.Logf("%d faults and %d operations in %v", faults, operations, time.Since(began).Round(time.Second))
}

// history is a cluster with its clients, the injected faults and the clients' results.
type history struct {
	*largeCluster
	hosts  *hosts
	seed   uint64
	r      *rand.Rand
	began  time.Time
	events []string // fault log
	faults int      // number of faults started

	records  *RecordHistory
	load     *Load
	follower *assignedReader
	group    *readingGroup

	bank         *exactlyOnce
	duration     time.Duration
	input        chan error // of the producer of the bank's input, when it has ended
	transformers *Transformers
	committed    *CommittedReader
}

// The topics of plain records.
const (
	plainTopic      = "plain"      // whose producer may repeat records
	idempotentTopic = "idempotent" // whose producer may not
	topicPartitions = 4
)

// transfersPerSecond is the pace of the bank's input.
const transfersPerSecond = 200

// sessionTimeout is the members' session timeout, the minimum that the default config allows. transactionTimeout is
// their transaction timeout.
const (
	sessionTimeout     = 6 * time.Second
	transactionTimeout = 10 * time.Second
)

func newHistory(t *testing.T, hosts *hosts, seed uint64, duration time.Duration) *history {
	h := &history{
		largeCluster: &largeCluster{hosts.cluster(t.TempDir(), 1<<30, config.Map{})}, hosts: hosts, seed: seed,
		r: rand.New(rand.NewPCG(seed, 20)), records: NewRecordHistory(), began: time.Now(), duration: duration,
	}
	for _, p := range h.Brokers {
		p.hostFaults = seed%2 == 0 && !p.isBinary()
	}
	h.StartAll()
	for i := range h.Brokers {
		for j := range h.Brokers {
			h.Await(i, j, true)
		}
	}
	h.bank = &exactlyOnce{
		t: t, history: NewTransactionHistory(int64(duration.Seconds()*transfersPerSecond), 2), inputs: topicPartitions,
		topics: BankTopics{Input: "input", Receipts: "receipts", Entries: [Sides]string{"debits", "credits"}, Partitions: 2},
	}
	c, err := h.Brokers[0].dial()
	Must(t, err)
	defer c.Close()
	for name, partitions := range map[string]int32{
		plainTopic: topicPartitions, idempotentTopic: topicPartitions, "input": topicPartitions, "receipts": 1, "debits": 2, "credits": 2,
	} {
		// A disk that is full for a while must not cost them their oldest records.
		Must(t, c.CreateTopic(name, partitions, map[string]string{"retention.ms": "86400000", "segment.bytes": "1048576"}))
	}
	h.awaitFullISR()
	h.startClients()
	return h
}

// addresses are those of all brokers.
func (h *history) addresses() string {
	var all []string
	for _, p := range h.Brokers {
		all = append(all, p.Addr)
	}
	return strings.Join(all, ",")
}

// client returns a client tuned to rediscover leaders and coordinators quickly.
func (h *history) client(opts ...kgo.Opt) *kgo.Client {
	h.t.Helper()
	cl, err := kgo.NewClient(append(h.options(), opts...)...)
	Must(h.t, err)
	h.t.Cleanup(cl.CloseAllowingRebalance)
	return cl
}

func (h *history) options() []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(strings.Split(h.addresses(), ",")...), kgo.MetadataMinAge(200 * time.Millisecond),
		kgo.RequestTimeoutOverhead(3 * time.Second), kgo.DialTimeout(time.Second), kgo.UnknownTopicRetries(-1),
		kgo.AlwaysRetryEOF(), // of a process that was killed while it was paused
		kgo.RetryBackoffFn(func(n int) time.Duration { return time.Duration(min(n, 10)*20) * time.Millisecond }),
	}
}

// startClients starts all clients.
func (h *history) startClients() {
	t := h.t
	h.load = &Load{
		t: t, history: h.records, addr: h.addresses(), seed: h.seed, failed: make(chan struct{}), pace: 4 * time.Millisecond,
		options: append(h.options(), kgo.RequiredAcks(kgo.AllISRAcks())),
	}
	if *quietFlag {
		h.load.pace = time.Millisecond // what all replicas hold has to fit in memory
	}
	for p := range int32(topicPartitions) {
		h.load.workers = append(h.load.workers, h.load.newFranzProducer(p%2 == 0, TP(idempotentTopic, p)))
	}
	h.load.workers = append(h.load.workers, h.load.newFranzProducer(false, TP(plainTopic, 0), TP(plainTopic, 1)),
		h.load.newFranzProducer(true, TP(plainTopic, 2), TP(plainTopic, 3)))
	t.Cleanup(func() { h.load.end() })
	h.load.Start()
	h.follower = h.readAssigned()
	h.group = h.readInGroup(2)
	h.input = make(chan error, 1)
	go func() { h.input <- h.fill() }()
	h.committed = NewCommittedReader(t, h.addresses(), nil, h.bank.outputs()...)
	h.transformers = NewTransformers(t, TransformerConfig{
		Addr: h.addresses(), Group: "transformers", Topics: h.bank.topics, Timeout: transactionTimeout,
		Session: sessionTimeout, Poll: 50,
	}, h.bank.history, 2)
}

// end stops the load. It is safe to call after the load has finished.
func (l *Load) end() {
	l.Pause()
	for _, f := range l.franz {
		f.client.Close()
	}
}

// fill writes the bank's input, each transfer once, as long as the history lasts.
func (h *history) fill() error {
	cl := h.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordRetries(1<<30))
	var failed error
	pace := time.NewTicker(time.Second / transfersPerSecond)
	defer pace.Stop()
	began, n := time.Now(), int64(0)
	for ; n < h.bank.history.transfers && time.Since(began) < h.duration; n++ {
		<-pace.C
		r := &kgo.Record{Topic: "input", Partition: int32(n % topicPartitions), Value: Transfer{n}.Input()}
		cl.Produce(context.Background(), r, func(_ *kgo.Record, err error) { failed = errors.Join(failed, err) })
	}
	h.bank.history.limit(n)
	return errors.Join(cl.Flush(context.Background()), failed)
}

// operations returns the number of records written and read, including the bank's.
func (h *history) operations() int {
	return int(h.load.batches.Load()+h.follower.read.Load()+h.group.read.Load()) + 4*int(h.bank.history.transfers)
}

// logEvent records a timestamped event.
func (h *history) logEvent(format string, args ...any) {
	h.events = append(h.events, fmt.Sprintf("%8.3f ", time.Since(h.began).Seconds())+fmt.Sprintf(format, args...))
}

// report logs the faults of a failed history. With -artifacts it also saves the brokers' logs and disks.
func (h *history) report() {
	if !h.t.Failed() {
		return
	}
	h.t.Logf("seed %d, started at %s:\n%s", h.seed, h.began.UTC().Format(time.TimeOnly), strings.Join(h.events, "\n"))
	dir := h.t.ArtifactDir()
	for i, p := range h.Brokers {
		p.Kill()
		name := filepath.Join(dir, fmt.Sprint("broker-", i+1))
		_ = os.WriteFile(name+".log", []byte(p.Log.String()), 0o600)
		if err := os.CopyFS(name, os.DirFS(h.Dirs[i])); err != nil {
			h.t.Logf("failed to save the data directory of broker %d: %v", i+1, err)
		}
	}
}
