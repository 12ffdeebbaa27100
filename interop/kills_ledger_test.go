package interop

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// continuousClient is a client library whose producer and consumers keep running while brokers are killed. It uses
// the library's defaults, except for acks=all and starting at the earliest offset.
type continuousClient interface {
	// write sends values until ctx ends, and waits until each has been acknowledged or has failed.
	write(ctx context.Context, l *ledger) error
	// read reads the topic as a member of l.group until the context ends.
	read(ctx context.Context, l *ledger) error
}

// sendInterval is the time between two records.
const sendInterval = 5 * time.Millisecond

// ledger is an application's view of a topic: the values 0, 1, 2, ... that it has sent, the positions that were
// acknowledged, and the records that its group has read.
type ledger struct {
	t                   *testing.T
	addrs, topic, group string
	level               kgo.IsolationLevel // of the group
	started             func()             // called when a record was read

	mu          sync.Mutex
	sent        int
	acked, read map[position]string
	reread      int           // records that were read more than once
	lastAck     time.Time     // time of the last acknowledgement
	longestGap  time.Duration // longest time between two acknowledgements
	errs        []string      // errors that the client reported to the application
}

// position is a record's partition and offset.
type position struct {
	partition int32
	offset    int64
}

func newLedger(t *testing.T, addrs string, partitions int32, level kgo.IsolationLevel, started func()) *ledger {
	t.Helper()
	topic := newReplicatedTopic(t, addrs, partitions)
	return &ledger{
		t: t, addrs: addrs, topic: topic, group: topic + "-group", level: level, started: started,
		acked: map[position]string{}, read: map[position]string{},
	}
}

// writeAndRead returns a workload in which a two-member group consumes a producer's records. An idempotent
// producer's values must be stored once and in order.
func writeAndRead(c continuousClient, idempotent bool) workload {
	return func(ctx context.Context, t *testing.T, addrs string, started func()) string {
		l := newLedger(t, addrs, 6, kgo.ReadUncommitted(), started)
		log := l.runWithConsumers(c, func() { l.recordError("the producer ended", c.write(ctx, l)) })
		l.checkWritten(log, idempotent)
		if len(l.acked) < l.sent*9/10 {
			t.Errorf("%d of %d values failed to be produced", l.sent-len(l.acked), l.sent)
		}
		return fmt.Sprintf("%d sent, %d acknowledged, longest gap %.1f s; %d reread",
			l.sent, len(l.acked), l.longestGap.Seconds(), l.reread)
	}
}

// runWithConsumers calls write while a two-member group consumes, and returns the topic's final contents.
func (l *ledger) runWithConsumers(c continuousClient, write func()) (log map[int32][]*kgo.Record) {
	l.t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	for range 2 {
		readers.Go(func() { l.recordError("a consumer ended", c.read(ctx, l)) })
	}
	readers.Go(func() { l.watchCommitted(ctx) })
	write()
	log = readTopic(l.t, l.addrs, l.topic, l.level)
	retryFor(l.t, time.Minute, func() error { return l.allRead(log) })
	stop()
	readers.Wait()
	l.compare(log, l.read, "read")
	for _, s := range l.errs[:min(20, len(l.errs))] {
		l.t.Error("the client reported an error:", s)
	}
	return log
}

// send calls f with the values 0, 1 and so on until the context ends.
func (l *ledger) send(ctx context.Context, f func(value string)) {
	tick := time.NewTicker(sendInterval)
	defer tick.Stop()
	for ; ctx.Err() == nil; <-tick.C {
		f(strconv.Itoa(l.sent))
		l.sent++
	}
}

func (l *ledger) ack(partition int32, offset int64, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acked[position{partition, offset}] = value
	if !l.lastAck.IsZero() {
		l.longestGap = max(l.longestGap, time.Since(l.lastAck))
	}
	l.lastAck = time.Now()
}

func (l *ledger) recordRead(partition int32, offset int64, value string) {
	l.started()
	l.mu.Lock()
	defer l.mu.Unlock()
	at := position{partition, offset}
	if before, ok := l.read[at]; ok {
		l.reread++
		if before != value {
			l.t.Errorf("%v: consumed value changed from %s to %s", at, before, value)
		}
	}
	l.read[at] = value
}

// recordError records an error that the application should not have seen. It ignores refused connections, which are
// expected while a broker is down.
func (l *ledger) recordError(what string, err error) {
	if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.errs = append(l.errs, fmt.Sprintf("%s %s: %v", time.Now().Format("15:04:05.000"), what, err))
}

// watchCommitted fails the test if a committed offset of the group decreases before ctx ends.
func (l *ledger) watchCommitted(ctx context.Context) {
	before := make(map[int32]int64)
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		cl := newClient(l.t, l.addrs)
		offsets, _ := kadm.NewClient(cl).FetchOffsets(ctx, l.group) // empty on error
		cl.Close()
		offsets.Each(func(o kadm.OffsetResponse) {
			if o.Err == nil && o.At < before[o.Partition] {
				l.t.Errorf("partition %d: committed offset regressed from %d to %d", o.Partition, before[o.Partition],
					o.At)
			}
			before[o.Partition] = max(o.At, before[o.Partition])
		})
	}
}

func (l *ledger) allRead(log map[int32][]*kgo.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, recs := range log {
		for _, r := range recs {
			if _, ok := l.read[position{p, r.Offset}]; !ok {
				return fmt.Errorf("%d/%d was not read", p, r.Offset)
			}
		}
	}
	return nil
}

// compare fails the test if an expected record is not in the topic.
func (l *ledger) compare(log map[int32][]*kgo.Record, expected map[position]string, what string) {
	l.t.Helper()
	stored := make(map[position]string)
	for p, recs := range log {
		for _, r := range recs {
			stored[position{p, r.Offset}] = string(r.Value)
		}
	}
	for at, value := range expected {
		if stored[at] != value {
			l.t.Errorf("%v: value %s was %s, but the log contains %q", at, value, what, stored[at])
		}
	}
}

func (l *ledger) checkWritten(log map[int32][]*kgo.Record, idempotent bool) {
	l.t.Helper()
	l.compare(log, l.acked, "acknowledged")
	seen := make(map[int]bool)
	for p, recs := range log {
		last := -1
		for _, r := range recs {
			v, err := strconv.Atoi(string(r.Value))
			if err != nil || v >= l.sent {
				l.t.Errorf("%d/%d: value %q was never produced", p, r.Offset, r.Value)
			}
			if idempotent && (v <= last || seen[v]) {
				l.t.Errorf("%d/%d: value %d after %d is out of order or duplicated", p, r.Offset, v, last)
			}
			seen[v], last = true, v
		}
	}
}
