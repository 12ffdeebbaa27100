package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/perf"
	"github.com/travisjeffery/jocko/internal/tool/records"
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
	o := c.conn.consumeOptions(records.TopicSelector{Names: args})
	o.Partitions = c.partitions
	o.Start = start
	o.End.Now = c.records == 0 && c.duration == 0
	if o.Committed, err = c.conn.readsCommitted(); err != nil {
		return err
	}
	source, err := records.OpenConsumer(cmd.Context(), c.conn.open, o)
	if err != nil {
		return err
	}
	defer source.Close()
	consumer := &perf.Consumer{Topic: args[0], Records: c.records, Duration: c.duration}
	began := time.Now()
	stop := showProgress(cmd.ErrOrStderr(), func() string { return formatThroughput(consumer.Progress(), began) })
	result, err := consumer.Run(cmd.Context(), source)
	stop()
	if err != nil {
		return err
	}
	return printPerfResult(cmd.OutOrStdout(), c.format, result)
}
