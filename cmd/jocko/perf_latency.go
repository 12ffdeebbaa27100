package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const perfLatencyLong = `Produce at a fixed rate, consume the same records, and print the end-to-end
latency.

Latency is measured from a record's scheduled send time, even if the client could not accept it
then, until it is consumed. "late" is the delay between the scheduled time and the client
accepting the record.`

// stampBytes is the size of the value prefix that holds the run ID and the record's due time.
const stampBytes = 16

// arrivalTimeout is how long to wait for acknowledged records to be consumed.
const arrivalTimeout = 5 * time.Second

func newPerfLatency() *cobra.Command {
	load := perfLoad{rate: 1000}
	cmd := &cobra.Command{
		Use:   "latency TOPIC",
		Short: "Measure end-to-end latency at a fixed rate",
		Long:  perfLatencyLong,
		Example: `  jocko perf latency bench --rate 1000 --duration 1m
  jocko perf latency bench --rate 10000 --acks 1 --size 100 --format json`,
		Args:              cobra.MatchAll(requireArgs("TOPIC"), maxArgs(1)),
		ValidArgsFunction: completeTopics(&load.conn, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := load.check(stampBytes); err != nil {
				return &usageError{err}
			}
			if load.rate == 0 {
				return usagef("--rate: must be above 0 to measure latency")
			}
			opts, err := load.options(cmd, args[0])
			if err != nil {
				return &usageError{err}
			}
			return measureLatency(cmd, &load, args[0], opts)
		},
	}
	load.addFlags(cmd, 0)
	return cmd
}

func measureLatency(cmd *cobra.Command, load *perfLoad, topic string, opts []kgo.Opt) error {
	ctx := cmd.Context()
	cl, err := load.conn.open(ctx, opts...)
	if err != nil {
		return err
	}
	defer cl.Close()
	// Use a separate connection so that a waiting fetch does not block produce requests.
	reader, err := load.conn.open(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	source := consume{conn: load.conn, maxWait: 500 * time.Millisecond}
	createCtx, cancel := context.WithTimeout(ctx, load.conn.timeout)
	defer cancel()
	if _, err := client.AwaitTopic(createCtx, cl, topic); err != nil {
		return err
	}
	f, err := source.newFetcher(ctx, reader, client.TopicSelector{Names: []string{topic}},
		client.Start{At: client.AtLatest}, client.End{})
	if err != nil {
		return err
	}
	a := &arrivals{run: rand.Uint64(), epoch: time.Now(), changed: make(chan struct{}, 1)}
	// Keep consuming the records already sent, even after an interrupt.
	readCtx, stopReading := context.WithCancel(context.WithoutCancel(ctx))
	defer stopReading()
	failed := make(chan error, 1)
	go func() { failed <- a.read(readCtx, f) }()

	pool := newValuePool(load.size)
	run := &loadRun{load: load, client: cl, value: func(i int64, due time.Time) []byte {
		return a.stamp(pool.at(i), due)
	}}
	stop := showProgress(cmd.ErrOrStderr(), a.progress)
	took := run.run(ctx)
	err = a.await(run.acked, failed)
	stop()
	stopReading()
	a.mu.Lock()
	defer a.mu.Unlock()
	result := newPerfResult("latency", topic, a.count, a.count*int64(load.size), took)
	result.Failed = run.failed
	result.Latency, result.Late = newLatencyResult(&a.latency), newLatencyResult(&run.late)
	if printErr := result.print(cmd.OutOrStdout(), load.format); printErr != nil {
		return printErr
	}
	if run.failure != nil {
		return fmt.Errorf("%s not acknowledged: %w", client.Plural(run.failed, "record"),
			run.failure)
	}
	return err
}

// arrivals records the end-to-end latency of a run's records as they are consumed.
type arrivals struct {
	run     uint64    // distinguishes this run's records from others in the topic
	epoch   time.Time // origin of the stamped times
	changed chan struct{}

	mu      sync.Mutex
	latency histogram
	count   int64
}

// stamp returns a copy of value that starts with the run ID and the due time.
func (a *arrivals) stamp(value []byte, due time.Time) []byte {
	v := append([]byte(nil), value...)
	binary.BigEndian.PutUint64(v, a.run)
	binary.BigEndian.PutUint64(v[8:], uint64(due.Sub(a.epoch)))
	return v
}

// read consumes records until ctx is done.
func (a *arrivals) read(ctx context.Context, f *client.Fetcher) error {
	fetchErr := make(chan error, 1)
	go func() { fetchErr <- f.Run(ctx) }()
	d := client.Decoder{Decompressor: kgo.DefaultDecompressor()}
	var failure error
	for in := range f.Out {
		now := time.Since(a.epoch)
		if failure != nil {
			continue
		}
		a.mu.Lock()
		failure = d.Decode(in, func(r *client.Record) error {
			if len(r.Value) >= stampBytes && binary.BigEndian.Uint64(r.Value) == a.run {
				a.latency.record(now - time.Duration(binary.BigEndian.Uint64(r.Value[8:])))
				a.count++
			}
			return nil
		})
		a.mu.Unlock()
		select {
		case a.changed <- struct{}{}:
		default:
		}
	}
	return errors.Join(failure, <-fetchErr)
}

// await waits until count records have arrived.
func (a *arrivals) await(count int64, failed <-chan error) error {
	timeout := time.NewTimer(arrivalTimeout)
	defer timeout.Stop()
	for {
		a.mu.Lock()
		have := a.count
		a.mu.Unlock()
		if have >= count {
			return nil
		}
		select {
		case <-a.changed:
		case err := <-failed:
			return err
		case <-timeout.C:
			return fmt.Errorf("%s acknowledged but not read back within %v",
				client.Plural(count-have, "record"), arrivalTimeout)
		}
	}
}

func (a *arrivals) progress() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return fmt.Sprintf("%s read, p50 %.2f ms, p99 %.2f ms", client.Plural(a.count, "record"),
		float64(a.latency.quantile(0.5))/1e6, float64(a.latency.quantile(0.99))/1e6)
}
