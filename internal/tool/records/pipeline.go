package records

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// Plan configures how input is split into records and how they are sent.
type Plan struct {
	Parser     LineParser
	Delimiter  []byte
	Raw        int  // if not 0, split the input every Raw bytes instead
	Whole      bool // treat each input as one record instead
	Acks       int16
	Compressor kgo.Compressor
	InFlight   int           // maximum in-flight requests per partition
	Linger     time.Duration // how long a batch waits for more input
	Deadline   time.Duration // how long to retry without progress
	Timeout    time.Duration // per request
}

// Pipeline reads, batches and sends records concurrently.
type Pipeline struct {
	Plan   *Plan
	Client *kgo.Client
	Target *Target
	Names  []string     // display names of the inputs
	Sent   atomic.Int64 // records acknowledged (written, with acks 0)
	Bytes  atomic.Int64 // key and value bytes of those records
}

// Run reads the inputs in order and returns when all valid records are acknowledged or sending fails. Canceling ctx
// ends the input, but records already read are still sent.
func (p *Pipeline) Run(ctx context.Context, inputs []io.Reader) error {
	// Records read before an interrupt are still sent.
	g, sendCtx := errgroup.WithContext(context.WithoutCancel(ctx))
	outs := make([]chan<- *batch, len(p.Target.leaders))
	var b *batcher
	for i, leader := range p.Target.leaders {
		ch := make(chan *batch, p.Plan.InFlight)
		outs[i] = ch
		s := &batchSender{
			client: p.Client, topic: p.Target.Topic, topicID: p.Target.id, partition: int32(i),
			leader: leader, in: ch,
			acks: p.Plan.Acks, inFlight: p.Plan.InFlight, deadline: p.Plan.Deadline,
			timeout: p.Plan.Timeout,
			acked: func(sent *batch) {
				p.Sent.Add(int64(sent.count))
				p.Bytes.Add(sent.bytes)
				b.release(sent)
			},
		}
		g.Go(func() error { return s.run(sendCtx) })
	}
	b = newBatcher(p.Target.Topic, outs, p.Target.maxBytes, p.Plan.Compressor, p.Target.identity)
	readCtx, stopReading := context.WithCancel(ctx)
	defer stopReading()
	var inputErr error
	g.Go(func() error {
		defer func() {
			for _, out := range outs {
				close(out)
			}
		}()
		var err error
		inputErr, err = p.batch(readCtx, sendCtx, b, inputs)
		return err
	})
	if err := g.Wait(); err != nil {
		return err
	}
	return inputErr
}

// batch reads the inputs into b. inputErr reports invalid or unreadable input; the records before it are still sent.
// err reports a send failure.
func (p *Pipeline) batch(readCtx, sendCtx context.Context, b *batcher,
	inputs []io.Reader,
) (inputErr, err error) {
	r := p.reader()
	go r.run(readCtx, inputs)
	linger := time.NewTimer(p.Plan.Linger)
	defer linger.Stop()
	var m Message
	at := inputPosition{names: p.Names}
	for {
		select {
		case c, ok := <-r.chunks:
			if !ok {
				return r.err, b.flush(sendCtx)
			}
			p.Plan.Parser.now = time.Now().UnixMilli()
			inputErr = r.split(c, func(record []byte) error {
				at.next(c.input)
				if err := p.Plan.Parser.parse(record, &m); err != nil {
					return fmt.Errorf("%s: %w", at, err)
				}
				return b.add(sendCtx, &m)
			})
			r.release(c)
			if sendCtx.Err() != nil {
				return nil, context.Cause(sendCtx)
			}
			if inputErr != nil {
				return inputErr, b.flush(sendCtx)
			}
			linger.Reset(p.Plan.Linger)
		case <-linger.C:
			if err := b.flush(sendCtx); err != nil {
				return nil, err
			}
		case <-readCtx.Done():
			return readCtx.Err(), b.flush(sendCtx)
		case <-sendCtx.Done():
			return nil, context.Cause(sendCtx)
		}
	}
}

// inputPosition locates a record in the inputs.
type inputPosition struct {
	names []string // of the inputs
	input int
	line  int64 // 1-based; 0 before the first record
}

func (p *inputPosition) next(input int) {
	if input != p.input {
		p.input, p.line = input, 0
	}
	p.line++
}

func (p inputPosition) String() string {
	return fmt.Sprintf("%s, line %d", p.names[p.input], p.line)
}

func (p *Pipeline) reader() *chunkReader {
	switch {
	case p.Plan.Raw > 0:
		return newChunkReader(nil, p.Plan.Raw)
	case p.Plan.Whole:
		return newWholeReader(p.Target.maxBytes)
	case p.Plan.Parser.JSON:
		// JSON can be longer than the data it encodes.
		return newChunkReader([]byte("\n"), 4*p.Target.maxBytes)
	}
	return newChunkReader(p.Plan.Delimiter, p.Target.maxBytes)
}
