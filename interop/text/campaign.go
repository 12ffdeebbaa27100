package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// maxMessageBytes bounds a batch, and therefore a line. Some generated source files have lines longer than the
// default limit of 1 MiB.
const maxMessageBytes = 2 << 20

// campaign holds the state shared by all runs.
type campaign struct {
	dir             string
	broker          *brokers.Broker
	text            *text
	pool            []*reader
	log             io.Writer
	concurrentReads bool          // run a topic's readers concurrently
	timeout         time.Duration // of one write or read
	jars            string        // class path of Kafka's clients
	classes         string        // directory of Text.class
	topics          atomic.Int32  // created so far
}

// run sends the text through one writer and its readers.
type run struct {
	writer         *writer
	codec          string
	size           int64
	readerRotation int // selects the readers
}

// result is the outcome of a run.
type result struct {
	run
	sent   *digest
	took   time.Duration
	stored *stored
	reads  []read
	err    error // of the writer, the stored batches or the topic
}

// read is one reader's part of a result.
type read struct {
	reader *reader
	got    *digest
	took   time.Duration
	err    error // also set if the output differs from the input
}

// combinedErr returns all errors of the run, or nil.
func (r *result) combinedErr() error {
	err := r.err
	for _, rd := range r.reads {
		if rd.err != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", rd.reader.name, rd.err))
		}
	}
	if err != nil {
		return fmt.Errorf("%s, %s: %w", r.writer.name, r.codec, err)
	}
	return nil
}

const readersPerRun = 3

// runAll executes the runs with the given concurrency and returns the results of those that were not interrupted.
func (c *campaign) runAll(ctx context.Context, runs []run, concurrency int) []*result {
	results := make([]*result, len(runs))
	var wg sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	for i, r := range runs {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if ctx.Err() != nil {
				return
			}
			res := c.runOne(ctx, r)
			if ctx.Err() != nil {
				return
			}
			if err := res.combinedErr(); err != nil {
				c.logf(r, "%v", err)
			}
			results[i] = res
		})
	}
	wg.Wait()
	return slices.DeleteFunc(results, func(r *result) bool { return r == nil })
}

// runOne executes a run on a new topic, which it deletes afterwards.
func (c *campaign) runOne(ctx context.Context, r run) *result {
	res := &result{run: r}
	topic := fmt.Sprintf("text-%d", c.topics.Add(1))
	res.err = wire.CreateTopic(ctx, c.broker.Addr, topic, 1,
		map[string]string{"max.message.bytes": fmt.Sprint(maxMessageBytes)})
	if res.err != nil {
		return res
	}
	defer func() {
		res.err = errors.Join(res.err, wire.DeleteTopic(context.WithoutCancel(ctx), c.broker.Addr,
			topic))
	}()
	c.logf(r, "%d MB", r.size/1_000_000)
	res.err = c.writeAndInspect(ctx, topic, res)
	if res.sent == nil {
		return res
	}
	chosen := chooseReaders(r.writer, c.pool, readersPerRun, r.readerRotation)
	res.reads = make([]read, len(chosen))
	var wg sync.WaitGroup
	for i, reader := range chosen {
		wg.Go(func() {
			rd := c.read(ctx, reader, topic, res.sent)
			c.logf(r, "%s: %s, %s", reader.name, speed(rd.got.bytes, rd.took), outcome(rd.err))
			res.reads[i] = rd
		})
		if !c.concurrentReads {
			wg.Wait()
		}
	}
	wg.Wait()
	return res
}

// writeAndInspect writes the text and checks what the broker stored.
func (c *campaign) writeAndInspect(ctx context.Context, topic string, res *result) (err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	began := time.Now()
	if res.sent, err = c.write(ctx, res.writer, topic, res.codec, res.size); err != nil {
		return err
	}
	res.took = time.Since(began)
	ends, err := wire.EndOffsets(ctx, c.broker.Addr, topic, 1)
	if err != nil {
		return err
	}
	if ends[0] != res.sent.lines {
		err = fmt.Errorf("the end offset is %d after %d lines", ends[0], res.sent.lines)
	}
	stored, inspectErr := inspect(c.broker.Addr, topic, ends[0])
	if inspectErr != nil {
		return errors.Join(err, inspectErr)
	}
	res.stored = stored
	c.logf(res.run, "written: %s; %d bytes in batches: %s", speed(res.sent.bytes, res.took),
		stored.bytes, stored.codecs())
	return errors.Join(err, stored.check(res.writer, res.codec))
}

func (c *campaign) read(ctx context.Context, r *reader, topic string, want *digest) read {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	rd := read{reader: r, got: newDigest()}
	began := time.Now()
	rd.err = r.read(ctx, c, topic, want.lines, rd.got)
	rd.took = time.Since(began)
	if rd.err == nil && !rd.got.equal(want) {
		rd.err = fmt.Errorf("differs: %s; want %s", rd.got, want)
	}
	return rd
}

// logf logs the progress of a run.
func (c *campaign) logf(r run, format string, args ...any) {
	fmt.Fprintf(c.log, "%s %s, %s: %s\n", time.Now().Format(time.TimeOnly), r.writer.name, r.codec,
		fmt.Sprintf(format, args...))
}

func speed(bytes int64, took time.Duration) string {
	return fmt.Sprintf("%.1f MB/s", float64(bytes)/1e6/took.Seconds())
}

func outcome(err error) string {
	if err != nil {
		return "FAILED: " + err.Error()
	}
	return "same"
}
