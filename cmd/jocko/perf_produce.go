package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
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
			cl, err := load.conn.open(cmd.Context(), opts...)
			if err != nil {
				return err
			}
			defer cl.Close()
			pool := newValuePool(load.size)
			run := &loadRun{load: &load, client: cl, value: func(i int64, _ time.Time) []byte {
				return pool.at(i)
			}}
			stop := showProgress(cmd.ErrOrStderr(), run.progress(time.Now()))
			took := run.run(cmd.Context())
			stop()
			result := newPerfResult("produce", args[0], run.acked, run.acked*int64(load.size), took)
			result.Failed = run.failed
			result.Latency = newLatencyResult(&run.latency)
			if load.rate > 0 {
				result.Late = newLatencyResult(&run.late)
			}
			if err := result.print(cmd.OutOrStdout(), load.format); err != nil {
				return err
			}
			if run.failure != nil {
				return fmt.Errorf("%s not acknowledged: %w", client.Plural(run.failed, "record"),
					run.failure)
			}
			return nil
		},
	}
	load.addFlags(cmd, 5*time.Millisecond)
	return cmd
}
