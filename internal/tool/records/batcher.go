package records

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/pool"
	"github.com/travisjeffery/jocko/internal/record"
)

const (
	// batchFill is the target batch size, if the topic allows it.
	batchFill = 1 << 20
	// openBytes limits the total size of open batches. With many partitions, each batch is smaller.
	openBytes = 64 << 20
	// spareBatches is the number of in-flight batches allowed in addition to the open ones, across all partitions.
	spareBatches = 16
)

// batcher assigns records to partitions and passes full batches to their senders. It is not safe for concurrent use.
type batcher struct {
	partitions []batchedPartition
	byKey      kgo.TopicPartitioner  // Kafka's default: murmur2 of the key
	keyed      kgo.Record            // reusable argument for byKey
	roundRobin roundRobinPartitioner // partitioner for records without a key
	fill       int                   // size at which a batch is sent
	limit      int                   // maximum batch size: the topic's max.message.bytes
	compressor kgo.Compressor
	identity   ProducerIdentity
	free       chan *batch
	records    int64 // records added so far
}

type batchedPartition struct {
	open     *batch // nil if no records are buffered
	sequence int32  // of the next record
	out      chan<- *batch
}

func newBatcher(topic string, outs []chan<- *batch, limit int, compressor kgo.Compressor,
	identity ProducerIdentity,
) *batcher {
	b := &batcher{
		byKey: kgo.StickyKeyPartitioner(nil).ForTopic(topic),
		fill:  min(batchFill, limit, max(openBytes/len(outs), 16<<10)), limit: limit,
		compressor: compressor, identity: identity,
		free:       make(chan *batch, len(outs)+spareBatches),
		roundRobin: newRoundRobinPartitioner(rand.IntN(len(outs))),
	}
	for range cap(b.free) {
		b.free <- &batch{}
	}
	for _, out := range outs {
		b.partitions = append(b.partitions, batchedPartition{out: out})
	}
	return b
}

// add appends a record to its partition's batch. It blocks while too many batches are in flight.
func (b *batcher) add(ctx context.Context, m *Message) error {
	at := b.choosePartition(m)
	p := &b.partitions[at]
	if p.open == nil {
		if err := b.start(ctx, p, at); err != nil {
			return err
		}
	}
	body, total := p.open.size(m)
	if p.open.count > 0 && (len(p.open.buf)+total > b.fill || p.open.count >= maxBatchRecords) {
		if err := b.send(ctx, p); err != nil {
			return err
		}
		if at == b.roundRobin.current {
			b.roundRobin.advance(len(b.partitions))
		}
		return b.add(ctx, m)
	}
	if need := record.HeaderSize + total; need > b.limit {
		return fmt.Errorf("record %d is %d bytes, above the limit of %d: %w", b.records+1,
			need, b.limit, kerr.MessageTooLarge)
	}
	p.open.add(m, body)
	p.open.bytes += int64(len(m.key) + len(m.value))
	b.records++
	return nil
}

func (b *batcher) choosePartition(m *Message) int {
	switch {
	case m.partition >= 0:
		return int(m.partition)
	case m.key == nil:
		return b.roundRobin.next(len(b.partitions))
	}
	b.keyed.Key = m.key
	return b.byKey.Partition(&b.keyed, len(b.partitions))
}

func (b *batcher) start(ctx context.Context, p *batchedPartition, at int) error {
	select {
	case p.open = <-b.free:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	*p.open = batch{partition: int32(at), buf: p.open.buf, sealed: make(chan struct{})}
	if p.open.buf == nil {
		p.open.buf = make([]byte, 0, b.fill)
	}
	p.open.buf = p.open.buf[:record.HeaderSize]
	return nil
}

// scratchPool holds compression buffers.
var scratchPool = pool.NewPool(nil, func(b *bytes.Buffer) { b.Reset(); pool.PoisonBytes(b.Bytes()) })

// send assigns the open batch its sequence number and passes it to the sender. The batch is sealed concurrently.
func (b *batcher) send(ctx context.Context, p *batchedPartition) error {
	full := p.open
	p.open = nil
	full.sequence = -1
	if b.identity.id >= 0 {
		full.sequence = p.sequence
		p.sequence = record.AddSequence(p.sequence, full.count)
	}
	go func() {
		scratch := scratchPool.Get()
		full.seal(b.compressor, scratch, b.limit, b.identity)
		scratchPool.Put(scratch)
		close(full.sealed)
	}()
	select {
	case p.out <- full:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// flush sends every non-empty batch.
func (b *batcher) flush(ctx context.Context) error {
	b.roundRobin.onFlush(len(b.partitions))
	for i := range b.partitions {
		p := &b.partitions[i]
		if p.open == nil || p.open.count == 0 {
			continue
		}
		if err := b.send(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// release returns a batch to the free list.
func (b *batcher) release(sent *batch) {
	pool.PoisonBytes(sent.buf)
	b.free <- sent
}
