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
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// IdempotentProducer keeps up to five batches in flight to one partition, like Kafka's clients, and resends
// unacknowledged batches unchanged and in order.
type IdempotentProducer struct {
	history  *RecordHistory
	to       *Stream
	dial     Dialer
	rnd      *rand.Rand
	producer int64
	epoch    int16
	sequence int32
	window   []*sentBatch // not acknowledged

	records, retries, rejections *atomic.Int64
}

// window is the number of batches a partition remembers per producer, and thus the in-flight limit.
const window = 5

// stallTimeout is how long a producer may go without an acknowledgement.
const stallTimeout = time.Minute

// Run produces until ctx is done. It returns only unexpected errors.
func (w *IdempotentProducer) Run(ctx context.Context) error {
	progress := time.Now()
	for ctx.Err() == nil {
		before := len(w.window)
		err := w.runConnection(ctx, &progress)
		var kerr protocol.Error
		if errors.As(err, &kerr) {
			return err
		}
		if time.Since(progress) > stallTimeout {
			return fmt.Errorf("%d batches, before %d, are not acknowledged since %v: %w",
				len(w.window), before, time.Since(progress), err)
		}
	}
	return nil
}

// runConnection produces on one connection until it fails.
func (w *IdempotentProducer) runConnection(ctx context.Context, progress *time.Time) error {
	c, err := Connect(w.dial)
	if err != nil {
		return err
	}
	defer c.Close()
	if w.producer < 0 || len(w.window) == 0 && w.rnd.IntN(20) == 0 {
		if w.producer, w.epoch, err = c.InitProducerID(); err != nil {
			w.producer = -1
			var kerr protocol.Error
			if errors.As(err, &kerr) && kerr == protocol.ErrCoordinatorLoadInProgress {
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

// round sends up to a window of batches, retries first, and reads the responses.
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
			w.retries.Add(1)
		}
		b.sent = true
		c.correlation++
		if err := c.send(frame(&rq, produceVersion, c.correlation)); err != nil {
			return err
		}
	}
	var left []*sentBatch
	for _, b := range w.window[:n] {
		offset, err := c.readProduceResponse()
		var kerr protocol.Error
		switch {
		case err == nil:
			w.history.Acknowledge(w.to.to, b.first, b.n, offset, 0)
			w.records.Add(int64(b.n))
			continue
		case !errors.As(err, &kerr):
			return err // batches already acknowledged are resent and must be deduplicated
		case kerr != protocol.ErrOutOfOrderSequenceNumber &&
			kerr != protocol.ErrNotLeaderOrFollower:
			return fmt.Errorf("records from %d on, %d batches before them unacknowledged: %w",
				b.first.Number, len(left), err)
		}
		w.rejections.Add(1)
		left = append(left, b)
	}
	w.window = append(left, w.window[n:]...)
	return nil
}

// readProduceResponse reads the response to a single-batch Produce request.
func (c *Client) readProduceResponse() (int64, error) {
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
