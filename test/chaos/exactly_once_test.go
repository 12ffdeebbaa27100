package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/test/tier"
)

// exactlyOnce is a campaign of consume-transform-produce client processes. They run behind a fault-injecting proxy
// and are killed and paused at random, while the broker is killed and restarted.
type exactlyOnce struct {
	t            *testing.T
	rnd          *rand.Rand
	target       *Target
	topics       BankTopics
	config       TransformerConfig
	history      *TransactionHistory
	proxy        *Proxy
	transformers *Transformers
	live         *CommittedReader
	monitor      *OpenTransactionMonitor
	params       exactlyOnceParams
	inputs       int32 // partitions of the input
	started      time.Time
}

// exactlyOnceParams holds the parameters of a campaign.
type exactlyOnceParams struct {
	name                string
	seed                uint64
	transfers           int64
	v1                  bool // transactions version 1
	consumer            bool // the consumer group protocol
	replayTxnRequests   bool // late EndTxn and TxnOffsetCommit, which version 1 doesn't survive
	clients             int
	poll                int
	clientFaultInterval time.Duration // mean time between two kills or pauses of clients
	brokerKillInterval  time.Duration // mean time between two kills of the broker
	session             time.Duration // time-out of members
	timeout             time.Duration // of transactions
	limit               time.Duration // time allowed to consume all input
}

// TestExactlyOnce is a short run that exercises every part of the campaign.
func TestExactlyOnce(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	transfers := int64(20_000)
	if testing.Short() {
		transfers = 4_000
	}
	for i, s := range exactlyOnceVariants {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.seed, s.transfers, s.clients, s.poll = uint64(i+1),
				transfers/int64(len(exactlyOnceVariants)), 2, 10
			s.clientFaultInterval, s.brokerKillInterval, s.session, s.timeout, s.limit = 1500*time.Millisecond, 3*time.Second,
				1200*time.Millisecond, 3*time.Second, 2*time.Minute
			runExactlyOnce(t, s)
		})
	}
}

var exactlyOnceVariants = []exactlyOnceParams{
	{name: "transactions version 2", replayTxnRequests: true},
	{name: "transactions version 2 in a consumer group", replayTxnRequests: true, consumer: true},
	{name: "transactions version 1", v1: true},
}

// TestExactlyOnceCampaign is the long form of TestExactlyOnce, mostly with transactions version 2.
func TestExactlyOnceCampaign(t *testing.T) {
	if *transfersFlag == 0 {
		t.Skip("campaign: -faults.transfers=5000000")
	}
	for i, s := range exactlyOnceVariants {
		t.Run(s.name, func(t *testing.T) {
			s.seed, s.transfers, s.clients, s.poll = *SeedFlag+uint64(i), *transfersFlag*[]int64{
				7,
				2, 1,
			}[i]/10, 4, 25
			s.clientFaultInterval, s.brokerKillInterval, s.session, s.timeout, s.limit = 4*time.Second, 15*time.Second,
				3*time.Second, 6*time.Second, 90*time.Minute
			runExactlyOnce(t, s)
		})
	}
}

func runExactlyOnce(t *testing.T, s exactlyOnceParams) {
	t.Logf("seed %d", s.seed)
	if *PeerFlag != "" {
		s.brokerKillInterval *= 10 // an external broker starts slowly
	}
	e := &exactlyOnce{
		t: t, rnd: rand.New(rand.NewPCG(s.seed, 8)), target: NewTarget(t), params: s,
		inputs: 8,
	}
	e.history = NewTransactionHistory(s.transfers, 4)
	e.setUp()
	e.injectFaults()
	e.drain()
	e.check()
	if t.Failed() {
		t.Logf("broker log:\n%s", e.target.Log())
	}
}

// setUp makes the topics and the input, and starts everything.
func (e *exactlyOnce) setUp() {
	t := e.t
	// An external broker keeps topics from earlier runs.
	run := fmt.Sprintf("%d-%x", e.params.seed, time.Now().UnixNano()&0xffffff)
	e.topics = BankTopics{
		Input: "input-" + run, Receipts: "receipts-" + run,
		Entries: [Sides]string{"debits-" + run, "credits-" + run}, Partitions: e.history.partitions,
	}
	c, err := Connect(TCP(e.target.Addr))
	Must(t, err)
	defer c.Close()
	// OpenTransactionMonitor relies on append timestamps.
	arrival := map[string]string{"message.timestamp.type": "LogAppendTime"}
	Must(t, c.CreateTopic(e.topics.Input, e.inputs, nil))
	Must(t, c.CreateTopic(e.topics.Receipts, 1, arrival))
	for _, name := range e.topics.Entries {
		Must(t, c.CreateTopic(name, int32(e.topics.Partitions), arrival))
	}
	e.target.Await(append(e.outputs(), e.topics.Input)...)
	e.fill()
	e.proxy = NewProxy(t, e.target.Addrs, NewRequestFaults(e.params.seed, e.params.replayTxnRequests ||
		*holesFlag), nil)
	e.config = TransformerConfig{
		Addr: e.proxy.Addr(), Group: "transformers-" + run, Topics: e.topics, Old: e.params.v1,
		Consumer: e.params.consumer,
		Timeout:  e.params.timeout, Session: e.params.session, Poll: e.params.poll,
	}
	e.started = time.Now()
	e.live = NewCommittedReader(t, e.target.Addr, nil, e.outputs()...)
	e.monitor = MonitorTransactions(e.target, e.params.timeout, e.partitions())
	t.Cleanup(func() { e.monitor.Stop() })
	e.transformers = NewTransformers(t, e.config, e.history, e.params.clients)
}

// fill writes the input.
func (e *exactlyOnce) fill() {
	cl, err := kgo.NewClient(kgo.SeedBrokers(e.target.Addr),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(5*time.Millisecond))
	Must(e.t, err)
	defer cl.Close()
	for n := range e.params.transfers {
		r := &kgo.Record{
			Topic: e.topics.Input, Partition: int32(n % int64(e.inputs)),
			Value: Transfer{n}.Input(),
		}
		cl.Produce(context.Background(), r, func(_ *kgo.Record, err error) {
			if err != nil {
				e.t.Errorf("the input: %v", err)
			}
		})
	}
	Must(e.t, cl.Flush(context.Background()))
}

func (e *exactlyOnce) outputs() []string {
	return append([]string{e.topics.Receipts}, e.topics.Entries[:]...)
}

func (e *exactlyOnce) partitions() []Partition {
	out := []Partition{{e.topics.Receipts, 0}}
	for _, name := range e.topics.Entries {
		for i := range int32(e.topics.Partitions) {
			out = append(out, Partition{name, i})
		}
	}
	return out
}

// injectFaults injects faults until all input is consumed.
func (e *exactlyOnce) injectFaults() {
	jittered := func(mean time.Duration) <-chan time.Time {
		return time.After(mean/2 + time.Duration(e.rnd.Int64N(int64(mean))))
	}
	clients, broker, poll, limit := jittered(e.params.clientFaultInterval), jittered(e.params.brokerKillInterval),
		time.NewTicker(250*time.Millisecond), time.After(e.params.limit)
	defer poll.Stop()
	report := time.NewTicker(time.Minute)
	defer report.Stop()
	for {
		select {
		case <-clients:
			e.injectClientFault()
			clients = jittered(e.params.clientFaultInterval)
		case <-broker:
			e.target.KillAndStart()
			broker = jittered(e.params.brokerKillInterval)
		case <-poll.C:
			if left, err := e.remaining(); err == nil && left == 0 {
				return
			}
		case <-report.C:
			e.t.Logf("%d of %d transfers left; %s", e.mustRemaining(), e.params.transfers,
				e.transformers.Summary())
		case <-limit:
			e.t.Fatalf("%d transfers left after %v; client errors: %s\nbroker log:\n%s",
				e.mustRemaining(), e.params.limit, strings.Join(e.transformers.failures, "\n"),
				e.target.Log())
		}
	}
}

// injectClientFault kills, pauses or disconnects a client.
func (e *exactlyOnce) injectClientFault() {
	slot := e.rnd.IntN(e.params.clients)
	switch n := e.rnd.IntN(10); {
	case n < 4:
		e.transformers.Kill(slot)
	case n < 6: // shorter than the session
		e.transformers.Pause(slot, time.Duration(1+e.rnd.Int64N(int64(e.params.session))), false)
	case n < 8: // longer than the session timeout and usually the transaction timeout
		e.transformers.Pause(slot,
			e.params.session+time.Duration(e.rnd.Int64N(int64(2*e.params.timeout))),
			false)
	case n < 9:
		e.transformers.Pause(slot, time.Duration(1+e.rnd.Int64N(int64(e.params.timeout))), true)
	default:
		e.proxy.CloseConnections()
	}
}

// remaining returns the number of transfers that the group has not committed.
func (e *exactlyOnce) remaining() (int64, error) {
	c, err := Connect(TCP(e.target.Addr))
	if err != nil {
		return 0, err
	}
	defer c.Close()
	committed, err := c.Committed(e.config.Group, e.topics.Input, e.inputs)
	if err != nil {
		return 0, err
	}
	left := e.params.transfers
	for _, n := range committed {
		left -= max(0, n)
	}
	return left, nil
}

// mustRemaining retries remaining until the coordinator has loaded.
func (e *exactlyOnce) mustRemaining() int64 {
	limit := time.After(CallTimeout)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		left, err := e.remaining()
		if err == nil {
			return left
		}
		select {
		case <-tick.C:
		case <-limit:
			e.t.Fatalf("fetching committed offsets: %v", err)
		}
	}
}

// drain stops the clients and waits for open transactions to end, at most until they must have timed out.
func (e *exactlyOnce) drain() {
	t := e.t
	e.transformers.Stop()
	e.proxy.Close() // cancels pending replays
	limit := time.After(e.params.timeout + overdue + 5*time.Second)
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		state, err := e.describeOpen()
		if err == nil && state == "" {
			return
		}
		select {
		case <-tick.C:
		case <-limit:
			t.Errorf("%v: %s, %v after the last client stopped: %v", Hanging, state,
				e.params.timeout+overdue, err)
			return
		}
	}
}

// describeOpen lists the open transactions and the partitions whose last stable offset is below the high watermark.
func (e *exactlyOnce) describeOpen() (string, error) {
	c, err := Connect(TCP(e.target.Addr))
	if err != nil {
		return "", err
	}
	defer c.Close()
	open, err := c.OpenTransactions()
	if err != nil {
		return "", err
	}
	var names []string
	for _, o := range open {
		if strings.HasPrefix(o.name, e.config.Group) {
			names = append(names, o.name)
		}
	}
	for _, tp := range e.partitions() {
		stable, err := c.EndOffset(tp, true)
		if err != nil {
			return "", err
		}
		if high, err := c.EndOffset(tp, false); err != nil || high != stable {
			names = append(names, fmt.Sprintf("%v is stable to %d of %d", tp, stable, high))
		}
	}
	return strings.Join(names, ", "), nil
}

// check reads everything once more, from the start and after one more kill of the broker, and
// checks the history.
func (e *exactlyOnce) check() {
	t := e.t
	for _, p := range e.monitor.Stop() {
		t.Error(p)
	}
	if t.Failed() {
		return // open transactions block read_committed
	}
	e.target.KillAndStart()
	e.target.Await(e.outputs()...)
	c, err := Connect(TCP(e.target.Addr))
	Must(t, err)
	defer c.Close()
	ends := map[Partition]int64{}
	for _, tp := range e.partitions() {
		ends[tp], err = c.EndOffset(tp, true)
		Must(t, err)
	}
	reread := NewCommittedReader(t, e.target.Addr, e.addRecord, e.outputs()...)
	limit := time.Minute + time.Duration(e.params.transfers)*50*time.Microsecond
	for _, r := range []*CommittedReader{e.live, reread} {
		if err := r.WaitUntil(ends, limit); err != nil {
			t.Errorf("%v: read_committed: %v", Lost, err)
		}
	}
	reread.Close()
	for _, p := range append(e.history.Check(), e.live.Differences(reread)...) {
		t.Error(p)
	}
	if left := e.mustRemaining(); left != 0 {
		t.Errorf("%v: offsets: %d transfers are no longer committed", Lost, left)
	}
	e.report(ends)
}

// addRecord enters a record that a reader was served.
func (e *exactlyOnce) addRecord(r *kgo.Record) {
	if r.Topic == e.topics.Receipts {
		rc, err := ReadReceipt(r.Value)
		if err != nil {
			e.history.Report(Changed, "offset %d of the receipts: %v", r.Offset, err)
			return
		}
		e.history.AddReceipt(rc)
		return
	}
	en, err := ReadEntry(r.Value)
	if err != nil {
		e.history.Report(Changed, "%s-%d, offset %d: %v", r.Topic, r.Partition, r.Offset, err)
		return
	}
	side := Debits
	if r.Topic == e.topics.Entries[Credits] {
		side = Credits
	}
	e.history.AddEntry(side, int(r.Partition), en)
}

func (e *exactlyOnce) report(ends map[Partition]int64) {
	var all int64
	for _, n := range ends {
		all += n
	}
	w := e.monitor
	e.t.Logf("%d transfers in %v, %d transactions; %d output offsets, %d visible; %s; %d broker kills; %d checks saw "+
		"%d open transactions, the longest open for %v",
		e.params.transfers, time.Since(e.started).Round(time.Second), e.history.Committed(), all,
		2*e.params.transfers+int64(e.history.Committed()),
		e.transformers.Summary(), len(e.target.outages), w.checks, w.open,
		w.longest.Round(time.Millisecond))
	e.t.Logf("requests: %s", e.proxy.faults.Summary())
	if n := len(e.transformers.failures); n > 0 {
		e.t.Logf("sample of fatal client errors: %s",
			strings.Join(e.transformers.failures[max(0, n-5):], "; "))
	}
}
