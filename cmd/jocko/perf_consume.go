package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const perfConsumeLong = `Consume a topic, validate and decode every record, and print the throughput.

Without --records or --duration, it stops at the end offsets observed at startup.`

type perfConsume struct {
	conn       connection
	format     outputFormat
	records    int64
	duration   time.Duration
	offset     string
	partitions []int32
}

func newPerfConsume() *cobra.Command {
	var c perfConsume
	cmd := &cobra.Command{
		Use:   "consume TOPIC",
		Short: "Measure consumer throughput",
		Long:  perfConsumeLong,
		Example: `  jocko perf consume bench
  jocko perf consume bench --offset end --duration 1m`,
		Args:              cobra.MatchAll(requireArgs("TOPIC"), maxArgs(1)),
		ValidArgsFunction: completeTopics(&c.conn, 1),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.Int64VarP(&c.records, "records", "n", 0,
		"stop after this many records, waiting for them if necessary")
	f.DurationVarP(&c.duration, "duration", "d", 0,
		"stop after this long, waiting for more records until then")
	f.StringVarP(&c.offset, "offset", "o", "beginning", "start position: "+startHelp)
	f.Int32SliceVarP(&c.partitions, "partition", "p", nil, "partitions to read (default all)")
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *perfConsume) run(cmd *cobra.Command, args []string) error {
	start, err := parseStart(c.offset, time.Now())
	if err != nil {
		return usagef("--offset: %w", err)
	}
	if c.records < 0 || c.duration < 0 {
		return usagef("--records and --duration can't be negative")
	}
	cl, err := c.conn.open(cmd.Context(), kgo.BrokerMaxReadBytes(1<<30))
	if err != nil {
		return err
	}
	defer cl.Close()
	source := consume{conn: c.conn, partitions: c.partitions, exit: c.records == 0 &&
		c.duration == 0, maxWait: 500 * time.Millisecond}
	f, err := source.newFetcher(cmd.Context(), cl, client.TopicSelector{Names: args}, start,
		client.End{Now: source.exit})
	if err != nil {
		return err
	}
	var records, bytes atomic.Int64
	began := time.Now()
	stop := showProgress(cmd.ErrOrStderr(), func() string {
		return fmt.Sprintf("%s, %s (%s)", client.Plural(records.Load(), "record"),
			config.HumanBytes(bytes.Load()), formatRate(records.Load(), bytes.Load(), time.Since(began)))
	})
	err = c.count(cmd.Context(), f, &records, &bytes)
	took := time.Since(began)
	stop()
	if err != nil && cmd.Context().Err() == nil {
		return err
	}
	return newPerfResult("consume", args[0], records.Load(), bytes.Load(),
		took).print(cmd.OutOrStdout(), c.format)
}

// count consumes and counts records until the end offsets, --records or --duration is reached.
func (c *perfConsume) count(
	ctx context.Context,
	f *client.Fetcher,
	records, bytes *atomic.Int64,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if c.duration > 0 {
		defer time.AfterFunc(c.duration, func() { cancel(client.ErrStop) }).Stop()
	}
	failed := make(chan error, 1)
	go func() { failed <- f.Run(ctx) }()
	d := client.Decoder{Decompressor: kgo.DefaultDecompressor()}
	for in := range f.Out {
		var n, size int64
		err := d.Decode(in, func(r *client.Record) error {
			n, size = n+1, size+int64(len(r.Key)+len(r.Value))
			if c.records > 0 && records.Load()+n >= c.records {
				return client.ErrStop
			}
			return nil
		})
		records.Add(n)
		bytes.Add(size)
		if err != nil {
			cancel(err)
			<-failed
			return ignoreStop(err)
		}
	}
	return ignoreStop(<-failed)
}

func ignoreStop(err error) error {
	if errors.Is(err, client.ErrStop) {
		return nil
	}
	return err
}
