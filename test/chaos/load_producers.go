package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// BatchProducer sends one batch after the other to one partition.
type BatchProducer struct {
	l      *Load
	s      *Stream
	acks   int16
	codecs []record.Codec
	rnd    *rand.Rand

	idempotent bool
	producer   int64
	epoch      int16
	pending    *sentBatch // idempotent only: unacknowledged batch to resend unchanged
	seq        int32
}

type sentBatch struct {
	first RecordID
	n     int
	bytes []byte
	sent  bool // once at least
}

func (l *Load) newBatchProducer(tp Partition, acks int16, idempotent bool,
	codecs ...record.Codec,
) *BatchProducer {
	s := l.history.NewStream(tp, false)
	return &BatchProducer{
		l: l, s: s, acks: acks, codecs: codecs, idempotent: idempotent, producer: -1,
		rnd: rand.New(rand.NewPCG(l.seed, uint64(s.id)+100)),
	}
}

func (r *BatchProducer) work(ctx context.Context) error {
	c, err := Connect(r.l.dial)
	if err != nil {
		return err
	}
	defer c.Close()
	if r.idempotent && r.producer < 0 {
		if r.producer, r.epoch, err = c.InitProducerID(); err != nil {
			return err
		}
	}
	for ctx.Err() == nil {
		b := r.pending
		if b == nil {
			b = r.build()
		} else {
			r.l.retries.Add(1)
		}
		if r.idempotent {
			r.pending = b
		}
		offset, err := c.Produce(r.s.to, b.bytes, r.acks)
		if err != nil {
			return fmt.Errorf("produce to %v: %w", r.s.to, err)
		}
		r.pending = nil
		r.l.history.Acknowledge(r.s.to, b.first, b.n, offset, 0)
		r.l.batches.Add(1)
	}
	return nil
}

func (r *BatchProducer) build() *sentBatch {
	n := 1 + r.rnd.IntN(20)
	first := r.l.history.Send(r.s, n, 0)
	b := record.NewBuilder(r.codecs[r.rnd.IntN(len(r.codecs))], 0)
	if r.idempotent {
		b.SetProducer(record.ProducerID(r.producer), record.ProducerEpoch(r.epoch), r.seq, false)
		r.seq = record.AddSequence(r.seq, int32(n))
	}
	for i := range n {
		k := RecordID{first.Stream, first.Number + int32(i)}
		b.Append(time.Now().UnixMilli(), k.Key(), k.Value(r.rnd.IntN(2000)))
	}
	return &sentBatch{first: first, n: n, bytes: clone(b.Build())}
}

// FranzProducer sends through franz-go, which retries over kills by itself.
type FranzProducer struct {
	l       *Load
	client  *kgo.Client
	streams []*Stream
	slots   chan struct{} // limits in-flight records
	failed  sync.Once     // the first error is reported
	rnd     *rand.Rand
}

func (l *Load) newFranzProducer(idempotent bool, to ...Partition) *FranzProducer {
	f := &FranzProducer{
		l: l, slots: make(chan struct{}, 200),
		rnd: rand.New(rand.NewPCG(l.seed, uint64(l.generation)+1000)),
	}
	opts := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(l.addr, ",")...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()),
		kgo.RequestTimeoutOverhead(10 * time.Second),
		kgo.StopProducerOnDataLossDetected(), kgo.UnknownTopicRetries(-1),
		kgo.RecordRetries(1 << 30),
	}
	if !idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()),
			kgo.ProducerBatchCompression(kgo.SnappyCompression()))
	}
	var err error
	f.client, err = kgo.NewClient(append(opts, l.options...)...)
	Must(l.t, err)
	for _, tp := range to {
		f.streams = append(f.streams, l.history.NewStream(tp, !idempotent))
	}
	l.franz = append(l.franz, f)
	return f
}

func (f *FranzProducer) work(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case f.slots <- struct{}{}:
		}
		time.Sleep(f.l.pace)
		s := f.streams[f.rnd.IntN(len(f.streams))]
		r := f.l.history.Send(s, 1, 0)
		rec := &kgo.Record{
			Topic: s.to.Topic, Partition: s.to.Index, Key: r.Key(),
			Value: r.Value(f.rnd.IntN(1000)),
		}
		f.client.Produce(context.Background(), rec, func(rec *kgo.Record, err error) {
			<-f.slots
			if errors.Is(err, kgo.ErrClientClosed) {
				return // the test is over
			}
			if err != nil {
				f.failed.Do(func() { f.l.t.Errorf("franz-go produce to %v, record %v: %v", s.to, r, err) })
				return
			}
			f.l.history.Acknowledge(s.to, r, 1, rec.Offset, 0)
			f.l.batches.Add(1)
		})
	}
}
