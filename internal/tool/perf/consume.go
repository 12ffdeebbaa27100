package perf

import (
	"context"
	"sync/atomic"
	"time"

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
func (c *Consumer) Run(ctx context.Context, source *records.Consumer) (*Result, error) {
	began := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if c.Duration > 0 {
		defer time.AfterFunc(c.Duration, cancel).Stop()
	}
	if err := source.Run(ctx, &counter{consumer: c}); err != nil {
		return nil, err
	}
	return newResult("consume", c.Topic, c.count.Load(), c.bytes.Load(), time.Since(began)), nil
}

// Progress returns the records consumed so far.
func (c *Consumer) Progress() Progress {
	return Progress{Records: c.count.Load(), Bytes: c.bytes.Load()}
}

// counter is a records.Sink that counts records, and publishes its totals once per poll.
type counter struct {
	consumer     *Consumer
	count, bytes int64
}

// Write counts a record. It returns records.ErrStop at the consumer's limit.
func (c *counter) Write(r *records.Record) error {
	c.count++
	c.bytes += int64(len(r.Key) + len(r.Value))
	if c.count == c.consumer.Records {
		return records.ErrStop
	}
	return nil
}

// Flush publishes the totals. It never fails.
func (c *counter) Flush() error {
	c.consumer.count.Store(c.count)
	c.consumer.bytes.Store(c.bytes)
	return nil
}
