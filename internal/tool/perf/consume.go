package perf

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/records"
)

// Consumer measures how fast records are fetched, validated and decoded.
type Consumer struct {
	Topic    string        // for the result
	Records  int64         // stop after this many; 0: no limit
	Duration time.Duration // stop after this long; 0: no limit

	count, bytes atomic.Int64
}

// Run consumes until the source ends, a limit is reached or ctx is canceled. It fails if the source does.
func (c *Consumer) Run(ctx context.Context, source *records.Fetcher) (*Result, error) {
	began := time.Now()
	err := c.countRecords(ctx, source)
	if err != nil && ctx.Err() == nil {
		return nil, err
	}
	return newResult("consume", c.Topic, c.count.Load(), c.bytes.Load(), time.Since(began)), nil
}

// Progress returns the records consumed so far.
func (c *Consumer) Progress() Progress {
	return Progress{Records: c.count.Load(), Bytes: c.bytes.Load()}
}

func (c *Consumer) countRecords(ctx context.Context, f *records.Fetcher) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if c.Duration > 0 {
		defer time.AfterFunc(c.Duration, func() { cancel(records.ErrStop) }).Stop()
	}
	failed := make(chan error, 1)
	go func() { failed <- f.Run(ctx) }()
	d := records.Decoder{Decompressor: kgo.DefaultDecompressor()}
	for in := range f.Out {
		var n, size int64
		err := d.Decode(in, func(r *records.Record) error {
			n, size = n+1, size+int64(len(r.Key)+len(r.Value))
			if c.Records > 0 && c.count.Load()+n >= c.Records {
				return records.ErrStop
			}
			return nil
		})
		c.count.Add(n)
		c.bytes.Add(size)
		if err != nil {
			cancel(err)
			<-failed
			return ignoreStop(err)
		}
	}
	return ignoreStop(<-failed)
}

func ignoreStop(err error) error {
	if errors.Is(err, records.ErrStop) {
		return nil
	}
	return err
}
