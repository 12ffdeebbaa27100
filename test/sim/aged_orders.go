package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
)

// ordersTopic is the name whose topics the operator deletes, trims and replaces; see aged_undo.go. Each of those topics has three
// replicas. This file has their clients and their ledger.
var ordersTopic = agedTopic{name: "orders", partitions: 2, replicas: 3}

// An order is the value of a record of ordersTopic. Offsets cannot identify those records, because several topics have the name in turn.
// A transaction writes its number to each partition.
type order struct {
	number    int
	partition int32
}

const orderFormat = "order %d in partition %d"

func (o order) String() string { return fmt.Sprintf(orderFormat, o.number, o.partition) }

func parseOrder(value string) (o order) {
	_, _ = fmt.Sscanf(value, orderFormat, &o.number, &o.partition) // The number 0 is in no ledger.
	return o
}

// orderLedger is what the clients of ordersTopic know.
type orderLedger struct {
	mu   sync.Mutex
	last int
	// acknowledged has the time at which each plain write or commit succeeded.
	acknowledged map[order]time.Time
	// commits has the numbers of all transactions, and whether their producer has sent the commit.
	commits map[int]bool
	// delivered has the orders that the share group has received.
	delivered map[order]bool
	// deliveredFirstHand has those that it has received from the topic to which they were written, as far as that is certain.
	deliveredFirstHand map[order]bool
	// restoredTo is the highest number that a restore may have copied into another topic.
	restoredTo int
	// trimmedTo is the highest number that a trim may have hidden from the share group.
	trimmedTo int
}

func newOrderLedger() *orderLedger {
	return &orderLedger{
		acknowledged: make(map[order]time.Time), commits: make(map[int]bool),
		delivered: make(map[order]bool), deliveredFirstHand: make(map[order]bool),
	}
}

func (l *orderLedger) update(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// startOrderClients starts a plain producer, a transactional producer and a share consumer.
func (c *agedClients) startOrderClients() {
	l := c.h.undo.ledger
	plain, transactional, consumer := c.h.newRand(), c.h.newRand(), c.h.newRand()
	c.producing.Go(func() { c.produceOrders(plain, l.writePlain) })
	c.producing.Go(func() {
		c.produceOrders(transactional, l.transact, kgo.TransactionalID(ordersTopic.name), kgo.TransactionTimeout(10*time.Second))
	})
	c.consuming.Go(func() { c.consumeOrders(consumer) })
}

// produceOrders runs one producer after another, each until its first error. Half of them address the topic by its name, and so
// continue in the next topic of that name without noticing.
func (c *agedClients) produceOrders(r *rand.Rand, write func(context.Context, *rand.Rand, *kgo.Client) error, opts ...kgo.Opt) {
	for wait(c.produceCtx, time.Second) {
		d := killableDialer{cluster: c.h.Cluster}
		d.ctx, d.kill = context.WithTimeout(c.produceCtx, 30*time.Second)
		all := append(slices.Clip(opts), kgo.Dialer(d.dial), kgo.WithContext(d.ctx), kgo.MetadataMinAge(time.Second),
			kgo.DefaultProduceTopic(ordersTopic.name), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(1))
		if r.IntN(2) == 0 {
			all = append(all, kgo.MaxVersions(kversion.V4_0_0()))
		}
		cl := c.h.Client(c.h.pool, all...)
		c.producing.Go(func() {
			<-d.ctx.Done()
			cl.Close() // Nothing else fails the records in flight.
		})
		_, _, err := cl.ProducerID(d.ctx) // See tokenLedger.transact.
		for err == nil && wait(d.ctx, upTo(r, time.Second)) {
			err = write(d.ctx, r, cl)
		}
		d.kill()
	}
}

func sendOrder(ctx context.Context, cl *kgo.Client, o order) error {
	return cl.ProduceSync(ctx, &kgo.Record{Partition: o.partition, Value: []byte(o.String())}).FirstErr()
}

func (l *orderLedger) writePlain(ctx context.Context, r *rand.Rand, cl *kgo.Client) error {
	o := order{partition: r.Int32N(ordersTopic.partitions)}
	l.update(func() {
		l.last++
		o.number = l.last
	})
	if err := sendOrder(ctx, cl, o); err != nil {
		return err
	}
	l.update(func() { l.acknowledged[o] = time.Now() })
	return nil
}

// transact runs a transaction that waits after each of its records, so that a deletion usually finds it open.
func (l *orderLedger) transact(ctx context.Context, r *rand.Rand, cl *kgo.Client) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	var number int
	l.update(func() {
		l.last++
		number = l.last
		l.commits[number] = false
	})
	for partition := range ordersTopic.partitions {
		if err := sendOrder(ctx, cl, order{number, partition}); err != nil {
			return err
		}
		wait(ctx, upTo(r, 2*time.Second))
	}
	if r.IntN(4) == 0 {
		return cl.EndTransaction(ctx, kgo.TryAbort)
	}
	l.update(func() { l.commits[number] = true })
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	l.update(func() {
		for partition := range ordersTopic.partitions {
			l.acknowledged[order{number, partition}] = time.Now()
		}
	})
	return nil
}

// consumeOrders runs the members of a share group in turn. They often pause, so that a deletion finds a backlog.
func (c *agedClients) consumeOrders(r *rand.Rand) {
	l := c.h.undo.ledger
	c.runConsumers(r, ordersTopic.name, func(ctx context.Context, newClient func(...kgo.Opt) *kgo.Client) {
		cl := newClient(kgo.ShareGroup(ordersTopic.name), kgo.ShareMaxRecords(8), kgo.ShareMaxRecordsStrict())
		for ctx.Err() == nil {
			for _, rec := range cl.PollFetches(ctx).Records() {
				l.noteDelivery(parseOrder(string(rec.Value)))
				rec.Ack(kgo.AckAccept)
			}
			_ = cl.FlushAcks(ctx) // The records are then delivered again.
			pause := 100 * time.Millisecond
			if c.produceCtx.Err() == nil && r.IntN(4) == 0 {
				pause = upTo(r, 12*time.Second)
			}
			wait(ctx, pause)
		}
	})
}

func (l *orderLedger) noteDelivery(o order) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delivered[o] = true
	if o.number > l.restoredTo {
		l.deliveredFirstHand[o] = true
	}
}

// readOrders returns what a read_committed consumer receives from a partition. It fails while a transaction is open there.
func readOrders(conn *chaos.Client, tp chaos.Partition) (orders []order, _ error) {
	next, err := conn.Offset(tp, -2)
	if err != nil {
		return nil, err
	}
	for {
		f, err := conn.FetchCommitted(tp, next, 1<<20)
		if err != nil || next >= f.High {
			return orders, err
		}
		if len(f.Records) == 0 {
			return nil, fmt.Errorf("%v serves no committed record at offset %d, and ends at %d", tp, next, f.High)
		}
		for b, rest, err := record.Next(f.Records); err == nil; b, rest, err = record.Next(rest) {
			next = int64(b.NextOffset())
			if admitBatch(&f, b) {
				for _, r := range decodeRecords(b) {
					orders = append(orders, parseOrder(r.value))
				}
			}
		}
	}
}

// checkKept returns an error unless the orders that are live or restorable include each acknowledged one, and have each transaction
// either whole or not at all.
func (l *orderLedger) checkKept(kept map[order]bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	byNumber := func(a, b order) int { return 2*(a.number-b.number) + int(a.partition-b.partition) }
	lost := slices.DeleteFunc(slices.SortedFunc(maps.Keys(l.acknowledged), byNumber), func(o order) bool { return kept[o] })
	if len(lost) > 0 {
		var first []string
		for _, o := range lost[:min(len(lost), 5)] {
			first = append(first, fmt.Sprintf("%v, acknowledged at %s", o, l.acknowledged[o].UTC().Format(time.TimeOnly)))
		}
		return fmt.Errorf("%d acknowledged records are neither live nor restorable: %s", len(lost), strings.Join(first, "; "))
	}
	for _, o := range slices.SortedFunc(maps.Keys(kept), byNumber) {
		wasCommitSent, isTransaction := l.commits[o.number]
		if isTransaction && !wasCommitSent {
			return fmt.Errorf("%v is visible, although its transaction was aborted", o)
		}
		if other := (order{o.number, 1 - o.partition}); isTransaction && !kept[other] {
			return fmt.Errorf("a transaction is split: %v is committed, and %v is not", o, other)
		}
	}
	return nil
}

// checkDelivered returns an error if the share group has skipped an order of a live partition. The group begins at the end of a new
// topic, so it need not receive the orders before its first one. A restore must keep that position. A delivery from a restored copy does
// not show where the group began, because a restore of an earlier checkpoint can give the group an earlier position.
func (l *orderLedger) checkDelivered(orders []order) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	hasBegun := false
	for _, o := range orders {
		if hasBegun && !l.delivered[o] && o.number > l.trimmedTo {
			return fmt.Errorf("the group has skipped %v", o)
		}
		hasBegun = hasBegun || l.deliveredFirstHand[o]
	}
	return nil
}
