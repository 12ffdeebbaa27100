package main

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/perf"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

const perfLatencyLong = `Produce at a fixed rate, consume the same records, and print the end-to-end
latency.

Latency is measured from a record's scheduled send time, even if the client could not accept it
then, until it is consumed. "late" is the delay between the scheduled time and the client
accepting the record.`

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
			if err := load.check(perf.StampBytes); err != nil {
				return &usageError{err}
			}
			if load.rate == 0 {
				return usagef("--rate: must be above 0 to measure latency")
			}
			opts, err := load.options(cmd, args[0])
			if err != nil {
				return &usageError{err}
			}
			if load.dryRun {
				return load.preview(cmd, args[0])
			}
			return measureLatency(cmd, &load, args[0], opts)
		},
	}
	load.addFlags(cmd, 0)
	return cmd
}

func measureLatency(cmd *cobra.Command, load *perfLoad, topic string, opts []kgo.Opt) error {
	ctx := cmd.Context()
	cl, err := load.openProducer(cmd, topic, opts)
	if err != nil {
		return err
	}
	defer cl.Close()
	o := load.conn.consumeOptions(records.TopicSelector{Names: []string{topic}})
	o.Start.At = client.AtLatest
	source, err := records.OpenConsumer(ctx, load.conn.open, o)
	if err != nil {
		return err
	}
	defer source.Close()
	test := perf.NewLatencyTest(cl, source, load.load(topic))
	stop := showProgress(cmd.ErrOrStderr(), func() string {
		p := test.Progress()
		return fmt.Sprintf("%s read, p50 %.2f ms, p99 %.2f ms", client.Plural(p.Records, "record"),
			float64(p.P50)/1e6, float64(p.P99)/1e6)
	})
	result, err := test.Run(ctx)
	stop()
	return cmp.Or(printPerfResult(cmd.OutOrStdout(), load.format, result), err)
}
