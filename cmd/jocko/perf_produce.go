package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/perf"
)

const perfProduceLong = `Produce random records and print the throughput and acknowledgement latency.

With --rate, latency is measured from a record's scheduled send time, even if the client could
not accept it then; "late" is the delay until the client accepted it. Without --rate, latency is
measured from the moment the record is submitted, and mostly reflects queueing in the client.

At the end, it waits for all buffered records. For a client with a quota, set --rate.`

func newPerfProduce() *cobra.Command {
	var load perfLoad
	cmd := &cobra.Command{
		Use:   "produce TOPIC",
		Short: "Measure producer throughput and acknowledgement latency",
		Long:  perfProduceLong,
		Example: `  jocko perf produce bench --records 1000000 --size 1024
  jocko perf produce bench --rate 10000 --duration 1m --linger 0`,
		Args:              cobra.MatchAll(requireArgs("TOPIC"), maxArgs(1)),
		ValidArgsFunction: completeTopics(&load.conn, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := load.check(1); err != nil {
				return &usageError{err}
			}
			opts, err := load.options(cmd, args[0])
			if err != nil {
				return &usageError{err}
			}
			if load.dryRun {
				return load.preview(cmd, args[0])
			}
			cl, err := load.openProducer(cmd, args[0], opts)
			if err != nil {
				return err
			}
			defer cl.Close()
			producer := perf.NewProducer(cl, load.load(args[0]))
			began := time.Now()
			stop := showProgress(cmd.ErrOrStderr(), func() string {
				p := producer.Progress()
				return fmt.Sprintf("%s, p99 %.2f ms", formatThroughput(p, began), float64(p.P99)/1e6)
			})
			result, err := producer.Run(cmd.Context())
			stop()
			return cmp.Or(printPerfResult(cmd.OutOrStdout(), load.format, result), err)
		},
	}
	load.addFlags(cmd, 5*time.Millisecond)
	return cmd
}
