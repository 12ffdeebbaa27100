package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/wire"
)

// paced is a fixed-rate load: one franz-go producer with the usual linger of 5 ms, and a consumer group with one
// member. Records are distributed round-robin over the partitions.
type paced struct {
	perSecond int
	topics    int
	parts     int32 // per topic
	valueSize int
	options   []kgo.Opt // override the client's defaults
}

// settleTime is how long a load runs before measurement starts, so that the consumer has a position in every
// partition.
const settleTime = 3 * time.Second

// run measures the latency from a record's scheduled send time until it is acknowledged and until it is consumed.
func (l paced) run(ctx context.Context, e *env) (values, error) {
	var topics []string
	for i := range l.topics {
		own := *e
		own.topic = fmt.Sprintf("%s-%d", e.topic, i)
		if err := own.create(ctx, l.parts, nil); err != nil {
			return nil, err
		}
		topics = append(topics, own.topic)
		defer func() {
			if e.broker.Running() {
				_ = wire.DeleteTopic(context.WithoutCancel(ctx), e.broker.Addr, own.topic) // the next run has its own topics
			}
		}()
	}
	cl, err := l.client(ctx, e, topics)
	if err != nil {
		return nil, err
	}
	defer cl.Close()

	n := int((settleTime + e.length()).Seconds() * float64(l.perSecond))
	f := &pacedRun{start: time.Now(), interval: time.Second / time.Duration(l.perSecond), first: int(settleTime.Seconds()) * l.perSecond}
	consumed := make(chan error, 1)
	limited, cancel := context.WithTimeout(ctx, 4*(settleTime+e.length())+time.Minute)
	defer cancel()
	go func() { consumed <- f.consume(limited, cl, n) }()
	f.produce(limited, cl, l, topics, f.first)
	m, err := e.meter()
	if err != nil {
		return nil, err
	}
	f.produce(limited, cl, l, topics, n)
	if err := errors.Join(cl.Flush(limited), <-consumed, f.failed); err != nil {
		return nil, err
	}
	v, err := perSize(m, int64(n-f.first)*int64(l.valueSize), int64(n-f.first))
	f.acked.fill(v, "ack ")
	f.read.fill(v, "")
	return v, err
}

// client joins the group and returns once the partitions are assigned.
func (l paced) client(ctx context.Context, e *env, topics []string) (*kgo.Client, error) {
	assigned := make(chan struct{})
	var once sync.Once
	options := append(idempotent.options(),
		kgo.SeedBrokers(e.broker.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(1<<20),
		kgo.ConsumerGroup(e.topic), kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { once.Do(func() { close(assigned) }) }),
	)
	cl, err := kgo.NewClient(append(options, l.options...)...)
	if err != nil {
		return nil, err
	}
	select {
	case <-assigned:
		return cl, nil
	case <-time.After(time.Minute):
		err = errors.New("the consumer got no partitions within a minute")
	case <-ctx.Done():
		err = ctx.Err()
	}
	cl.Close()
	return nil, err
}

// pacedRun is the state of one run. Records with sequence numbers below first are warm-up.
type pacedRun struct {
	start    time.Time
	interval time.Duration
	first    int
	next     int

	acked  histogram // acked and failed are accessed only by promises, which run serially
	failed error
	read   histogram
}

func (f *pacedRun) due(seq int) time.Time { return f.start.Add(time.Duration(seq) * f.interval) }

// produce sends records on schedule until n have been sent in total.
func (f *pacedRun) produce(ctx context.Context, cl *kgo.Client, l paced, topics []string, n int) {
	body := randomBody(l.valueSize, 1)
	for ctx.Err() == nil && f.next < n {
		sleepUntil(ctx, f.due(f.next).Add(time.Millisecond))
		for ; f.next < n && time.Until(f.due(f.next)) <= 0; f.next++ {
			seq := f.next
			value := append(make([]byte, 0, l.valueSize), body...)
			binary.BigEndian.PutUint64(value, uint64(seq))
			at := seq % (len(topics) * int(l.parts))
			cl.Produce(ctx, &kgo.Record{Topic: topics[at%len(topics)], Partition: int32(at / len(topics)), Value: value},
				func(_ *kgo.Record, err error) {
					if err != nil {
						f.failed = err
					} else if seq >= f.first {
						f.acked.add(int64(time.Since(f.due(seq))))
					}
				})
		}
	}
}

// consume reads n records and checks that none was written twice.
func (f *pacedRun) consume(ctx context.Context, cl *kgo.Client, n int) error {
	seen := make([]int64, n) // offset + 1, or 0 if not yet seen
	for remaining := n; remaining > 0; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			return fmt.Errorf("%d of %d records read: %w", n-remaining, n, err)
		}
		now := time.Now()
		for r := range fetches.RecordsAll() {
			seq := binary.BigEndian.Uint64(r.Value)
			if seq >= uint64(n) {
				return fmt.Errorf("VOID: a record %d, of %d", seq, n)
			}
			switch seen[seq] {
			case 0:
			case r.Offset + 1: // redelivered from the committed offset after a rebalance
				continue
			default:
				return fmt.Errorf("VOID: record %d is at %s/%d offset %d, and at %d", seq, r.Topic, r.Partition, r.Offset, seen[seq]-1)
			}
			seen[seq] = r.Offset + 1
			remaining--
			if int(seq) >= f.first {
				f.read.add(int64(now.Sub(f.due(int(seq)))))
			}
		}
	}
	return nil
}
