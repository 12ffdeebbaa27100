package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// exactlyOnce is a campaign: client processes that consume, transform and produce in transactions,
// behind a proxy that mistreats their requests, killed and paused at random, over a broker that is
// killed and started again (R5).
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
	shape        exactlyOnceShape
	inputs       int32 // partitions of the input
	started      time.Time
}

// exactlyOnceShape is what differs between campaigns.
type exactlyOnceShape struct {
	name      string
	seed      uint64
	transfers int64
	old       bool // transactions version 1
	consumer  bool // the consumer group protocol
	holes     bool // late EndTxn and TxnOffsetCommit, which version 1 doesn't survive
	clients   int
	poll      int
	every     time.Duration // mean time between two kills or pauses of clients
	bounce    time.Duration // mean time between two kills of the broker
	session   time.Duration // time-out of members
	timeout   time.Duration // of transactions
	limit     time.Duration // until all input is consumed, above what is lost with the broker down
}

// TestExactlyOnce is short: a look at every part of the campaign.
func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	transfers := int64(20_000)
	if testing.Short() {
		transfers = 4_000
	}
	for i, s := range exactlyOnceShapes {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.seed, s.transfers, s.clients, s.poll = uint64(i+1),
				transfers/int64(len(exactlyOnceShapes)), 2, 10
			s.every, s.bounce, s.session, s.timeout, s.limit = 1500*time.Millisecond, 3*time.Second,
				1200*time.Millisecond, 3*time.Second, 2*time.Minute
			runExactlyOnce(t, s)
		})
	}
}

var exactlyOnceShapes = []exactlyOnceShape{
	{name: "transactions version 2", holes: true},
	{name: "transactions version 2 in a consumer group", holes: true, consumer: true},
	{name: "transactions version 1", old: true},
}

// TestExactlyOnceCampaign is TestExactlyOnce for long: most of it with transactions version 2.
func TestExactlyOnceCampaign(t *testing.T) {
	if *transfersFlag == 0 {
		t.Skip("campaign: -faults.transfers=5000000")
	}
	for i, s := range exactlyOnceShapes {
		t.Run(s.name, func(t *testing.T) {
			s.seed, s.transfers, s.clients, s.poll = *SeedFlag+uint64(i), *transfersFlag*[]int64{
				7,
				2, 1,
			}[i]/10, 4, 25
			s.every, s.bounce, s.session, s.timeout, s.limit = 4*time.Second, 15*time.Second,
				3*time.Second, 6*time.Second, 90*time.Minute
			runExactlyOnce(t, s)
		})
	}
}

func runExactlyOnce(t *testing.T, s exactlyOnceShape) {
	t.Logf("seed %d", s.seed)
	if *PeerFlag != "" {
		s.bounce *= 10 // it takes its time to start
	}
	e := &exactlyOnce{
		t: t, rnd: rand.New(rand.NewPCG(s.seed, 8)), target: NewTarget(t), shape: s,
		inputs: 8,
	}
	e.history = NewTransactionHistory(s.transfers, 4)
	e.setUp()
	e.disturb()
	e.settle()
	e.check()
	if t.Failed() {
		t.Logf("the broker's log:\n%s", e.target.Log())
	}
}

// setUp makes the topics and the input, and starts everything.
func (e *exactlyOnce) setUp() {
	t := e.t
	// a control keeps its topics
	run := fmt.Sprintf("%d-%x", e.shape.seed, time.Now().UnixNano()&0xffffff)
	e.topics = BankTopics{
		Input: "input-" + run, Receipts: "receipts-" + run,
		Entries: [Sides]string{"debits-" + run, "credits-" + run}, Partitions: e.history.partitions,
	}
	c, err := Connect(TCP(e.target.Addr))
	Must(t, err)
	defer c.Close()
	// transactionWatch goes by it
	arrival := map[string]string{"message.timestamp.type": "LogAppendTime"}
	Must(t, c.CreateTopic(e.topics.Input, e.inputs, nil))
	Must(t, c.CreateTopic(e.topics.Receipts, 1, arrival))
	for _, name := range e.topics.Entries {
		Must(t, c.CreateTopic(name, int32(e.topics.Partitions), arrival))
	}
	e.target.Await(append(e.outputs(), e.topics.Input)...)
	e.fill()
	e.proxy = NewProxy(t, e.target.Addrs, NewRequestFaults(e.shape.seed, e.shape.holes ||
		*holesFlag), nil)
	e.config = TransformerConfig{
		Addr: e.proxy.Addr(), Group: "transformers-" + run, Topics: e.topics, Old: e.shape.old,
		Consumer: e.shape.consumer,
		Timeout:  e.shape.timeout, Session: e.shape.session, Poll: e.shape.poll,
	}
	e.started = time.Now()
	e.live = NewCommittedReader(t, e.target.Addr, nil, e.outputs()...)
	e.monitor = MonitorTransactions(e.target, e.shape.timeout, e.partitions())
	t.Cleanup(func() { e.monitor.Stop() })
	e.transformers = NewTransformers(t, e.config, e.history, e.shape.clients)
}

// fill writes the input.
func (e *exactlyOnce) fill() {
	cl, err := kgo.NewClient(kgo.SeedBrokers(e.target.Addr),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(5*time.Millisecond))
	Must(e.t, err)
	defer cl.Close()
	for n := range e.shape.transfers {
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

// disturb does what is to be borne until all input is consumed.
func (e *exactlyOnce) disturb() {
	around := func(mean time.Duration) <-chan time.Time {
		return time.After(mean/2 + time.Duration(e.rnd.Int64N(int64(mean))))
	}
	clients, broker, look, limit := around(e.shape.every), around(e.shape.bounce),
		time.NewTicker(250*time.Millisecond), time.After(e.shape.limit)
	defer look.Stop()
	report := time.NewTicker(time.Minute)
	defer report.Stop()
	for {
		select {
		case <-clients:
			e.disturbClient()
			clients = around(e.shape.every)
		case <-broker:
			e.target.KillAndStart()
			broker = around(e.shape.bounce)
		case <-look.C:
			if left, err := e.left(); err == nil && left == 0 {
				return
			}
		case <-report.C:
			e.t.Logf("%d of %d transfers left; %s", e.leftForSure(), e.shape.transfers,
				e.transformers.Summary())
		case <-limit:
			e.t.Fatalf("%d transfers left after %v; errors of clients: %s\nthe broker's log:\n%s",
				e.leftForSure(), e.shape.limit, strings.Join(e.transformers.failures, "\n"),
				e.target.Log())
		}
	}
}

// disturbClient kills, pauses or cuts off.
func (e *exactlyOnce) disturbClient() {
	slot := e.rnd.IntN(e.shape.clients)
	switch n := e.rnd.IntN(10); {
	case n < 4:
		e.transformers.Kill(slot)
	case n < 6: // shorter than the session
		e.transformers.Pause(slot, time.Duration(1+e.rnd.Int64N(int64(e.shape.session))), false)
	case n < 8: // longer than the session and, mostly, the transaction may last
		e.transformers.Pause(slot,
			e.shape.session+time.Duration(e.rnd.Int64N(int64(2*e.shape.timeout))),
			false)
	case n < 9:
		e.transformers.Pause(slot, time.Duration(1+e.rnd.Int64N(int64(e.shape.timeout))), true)
	default:
		e.proxy.Cut()
	}
}

// left is how many transfers the group hasn't committed.
func (e *exactlyOnce) left() (int64, error) {
	c, err := Connect(TCP(e.target.Addr))
	if err != nil {
		return 0, err
	}
	defer c.Close()
	committed, err := c.Committed(e.config.Group, e.topics.Input, e.inputs)
	if err != nil {
		return 0, err
	}
	left := e.shape.transfers
	for _, n := range committed {
		left -= max(0, n)
	}
	return left, nil
}

// leftForSure is left when the coordinator has loaded.
func (e *exactlyOnce) leftForSure() int64 {
	limit := time.After(CallTimeout)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		left, err := e.left()
		if err == nil {
			return left
		}
		select {
		case <-tick.C:
		case <-limit:
			e.t.Fatalf("the committed offsets: %v", err)
		}
	}
}

// settle ends the clients and waits until no transaction is open: as long as one may time out, and
// no longer.
func (e *exactlyOnce) settle() {
	t := e.t
	e.transformers.Stop()
	e.proxy.Close() // with it go the late requests
	limit := time.After(e.shape.timeout + overdue + 5*time.Second)
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		state, err := e.unsettled()
		if err == nil && state == "" {
			return
		}
		select {
		case <-tick.C:
		case <-limit:
			t.Errorf("%v: %s, %v after the last client: %v", Hanging, state,
				e.shape.timeout+overdue, err)
			return
		}
	}
}

// unsettled names what is still open: transactions, or partitions whose last stable offset is not
// their end.
func (e *exactlyOnce) unsettled() (string, error) {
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
		return // what is open can't be read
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
	again := NewCommittedReader(t, e.target.Addr, e.addRecord, e.outputs()...)
	limit := time.Minute + time.Duration(e.shape.transfers)*50*time.Microsecond
	for _, r := range []*CommittedReader{e.live, again} {
		if err := r.Until(ends, limit); err != nil {
			t.Errorf("%v: read_committed: %v", Lost, err)
		}
	}
	again.Close()
	for _, p := range append(e.history.Check(), e.live.Differences(again)...) {
		t.Error(p)
	}
	if left := e.leftForSure(); left != 0 {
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
	e.t.Logf("%d transfers in %v, %d transactions; %d offsets of output, of which %d are visible; %s; %d kills of the broker; %d looks at open transactions saw %d, the longest open for %v",
		e.shape.transfers, time.Since(e.started).Round(time.Second), e.history.Committed(), all,
		2*e.shape.transfers+int64(e.history.Committed()),
		e.transformers.Summary(), len(e.target.downs), w.looks, w.open,
		w.longest.Round(time.Millisecond))
	e.t.Logf("requests: %s", e.proxy.faults.Summary())
	if n := len(e.transformers.failures); n > 0 {
		e.t.Logf("some of the errors that ended clients: %s",
			strings.Join(e.transformers.failures[max(0, n-5):], "; "))
	}
}
