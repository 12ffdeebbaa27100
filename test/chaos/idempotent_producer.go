package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// IdempotentProducer is an idempotent producer that has up to five batches of one partition on
// their way, as Kafka's clients have, and sends what was not acknowledged again, as it was and in
// its order.
type IdempotentProducer struct {
	history  *RecordHistory
	to       *Stream
	dial     Dialer
	rnd      *rand.Rand
	producer int64
	epoch    int16
	sequence int32
	window   []*sentBatch // not acknowledged

	records, repeats, refusals *atomic.Int64
}

// window is how many batches of a producer a partition remembers, and so how many may be on their
// way.
const window = 5

// stuck is how long a producer may be without an acknowledgement.
const stuck = time.Minute

// Work sends until ctx ends. It returns an error that no producer should see.
func (w *IdempotentProducer) Work(ctx context.Context) error {
	progress := time.Now()
	for ctx.Err() == nil {
		before := len(w.window)
		err := w.connection(ctx, &progress)
		var answered protocol.Error
		if errors.As(err, &answered) {
			return err
		}
		if time.Since(progress) > stuck {
			return fmt.Errorf("%d batches, before %d, are not acknowledged since %v: %w",
				len(w.window), before, time.Since(progress), err)
		}
	}
	return nil
}

// connection sends on one connection until it ends, which is its error.
func (w *IdempotentProducer) connection(ctx context.Context, progress *time.Time) error {
	c, err := Connect(w.dial)
	if err != nil {
		return err
	}
	defer c.Close()
	if w.producer < 0 || len(w.window) == 0 && w.rnd.IntN(20) == 0 {
		if w.producer, w.epoch, err = c.InitProducerID(); err != nil {
			w.producer = -1
			var answered protocol.Error
			if errors.As(err, &answered) && answered == protocol.ErrCoordinatorLoadInProgress {
				return net.ErrClosed
			}
			return err
		}
		w.sequence = 0
	}
	for ctx.Err() == nil {
		if err := w.round(c); err != nil {
			return err
		}
		*progress = time.Now()
	}
	return nil
}

// round sends a window of batches, those that were sent before first, and takes their answers.
func (w *IdempotentProducer) round(c *Client) error {
	for len(w.window) < window {
		w.window = append(w.window, w.build())
	}
	n := 1 + w.rnd.IntN(window)
	for _, b := range w.window[:n] {
		rq := protocol.ProduceRequest{
			Acks: -1, TimeoutMs: 10_000,
			TopicData: []protocol.ProduceRequestTopicProduceData{{
				Name: w.to.to.Topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: w.to.to.Index, Records: b.bytes}},
			}},
		}
		if b.sent {
			w.repeats.Add(1)
		}
		b.sent = true
		c.correlation++
		if err := c.send(frame(&rq, produceVersion, c.correlation)); err != nil {
			return err
		}
	}
	var left []*sentBatch
	for _, b := range w.window[:n] {
		offset, err := c.produced()
		var answered protocol.Error
		switch {
		case err == nil:
			w.history.Acknowledge(w.to.to, b.first, b.n, offset, 0)
			w.records.Add(int64(b.n))
			continue
		case !errors.As(err, &answered):
			return err // what was acknowledged before is sent again, and must be found a duplicate
		case answered != protocol.ErrOutOfOrderSequenceNumber &&
			answered != protocol.ErrNotLeaderOrFollower:
			return fmt.Errorf("records from %d on, %d batches before them unacknowledged: %w",
				b.first.Number, len(left), err)
		}
		w.refusals.Add(1)
		left = append(left, b)
	}
	w.window = append(left, w.window[n:]...)
	return nil
}

// produced reads the answer to a produce request of one batch.
func (c *Client) produced() (int64, error) {
	body, err := c.receive()
	if err != nil {
		return -1, err
	}
	d := protocol.NewDecoder(body)
	if _, err := protocol.DecodeResponseHeader(d, protocol.Produce, produceVersion); err != nil {
		return -1, err
	}
	var rs protocol.ProduceResponse
	if err := rs.Decode(d, produceVersion); err != nil {
		return -1, err
	}
	p := rs.Responses[0].PartitionResponses[0]
	return p.BaseOffset, CodeError(p.ErrorCode)
}

func (w *IdempotentProducer) build() *sentBatch {
	n := 1 + w.rnd.IntN(20)
	first := w.history.Send(w.to, n, 0)
	b := record.NewBuilder(record.None, 0)
	b.SetProducer(record.ProducerID(w.producer), record.ProducerEpoch(w.epoch), w.sequence, false)
	w.sequence = record.AddSequence(w.sequence, int32(n))
	for i := range n {
		k := RecordID{first.Stream, first.Number + int32(i)}
		b.Append(time.Now().UnixMilli(), k.Key(), k.Value(w.rnd.IntN(200)))
	}
	return &sentBatch{first: first, n: n, bytes: clone(b.Build())}
}
