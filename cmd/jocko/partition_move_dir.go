package main

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

type partitionMoveDir struct {
	conn           connection
	format         outputFormat
	broker         int32
	from, to       string
	dryRun, cancel bool
}

func newPartitionMoveDir() *cobra.Command {
	var c partitionMoveDir
	cmd := &cobra.Command{
		Use:   "move-dir [TOPIC|PARTITION...]",
		Short: "Move replicas between the log directories of a broker",
		Long: `Move replicas between the log directories of one broker. They stay available meanwhile.

Without TOPIC, all replicas in --from move. Without --to, each goes to the uncordoned directory with
the most free space. Nothing moves unless all of them fit. The broker config
replica.alter.log.dirs.io.max.bytes.per.second limits the rate.

The command waits for the moves. They continue if it is interrupted; --cancel stops them.`,
		Example: `  jocko partition move-dir --broker 1 --from /mnt/disk2
  jocko partition move-dir orders-0 orders-3 --broker 1 --to /mnt/disk3 --dry-run
  jocko partition move-dir --broker 1 --cancel`,
		ValidArgsFunction: completeTopics(&c.conn, 0),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.Int32Var(&c.broker, "broker", -1, "`id` of the broker")
	f.StringVar(&c.from, "from", "", "move the replicas in this log `directory`")
	f.StringVar(&c.to, "to", "", "move the replicas to this log `directory`")
	f.BoolVar(&c.cancel, "cancel", false, "cancel the moves in progress")
	addDryRunFlag(cmd, &c.dryRun)
	_ = cmd.MarkFlagRequired("broker")
	cmd.MarkFlagsOneRequired("from", "to", "cancel")
	cmd.MarkFlagsMutuallyExclusive("cancel", "from")
	cmd.MarkFlagsMutuallyExclusive("cancel", "to")
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *partitionMoveDir) run(cmd *cobra.Command, args []string) error {
	selection, err := parseSelection(args)
	if err != nil {
		return &usageError{err}
	}
	if len(args) == 0 && c.from == "" && !c.cancel {
		return usagef("give TOPIC or --from")
	}
	return c.conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) error {
		topics, err := selection.lookup(ctx, adm)
		if err != nil {
			return err
		}
		describe := func() ([]client.LogDir, error) { return client.DescribeLogDirs(ctx, adm, []int32{c.broker}, nil) }
		dirs, err := describe()
		if err != nil {
			return err
		}
		moves := client.PlanLogDirMoveCancellations(dirs, topics)
		if !c.cancel {
			moves, err = client.PlanLogDirMoves(dirs, topics, c.from, c.to)
		}
		if err == nil && !c.dryRun && len(moves) > 0 {
			if err = client.StartLogDirMoves(ctx, adm, c.broker, moves); err == nil && !c.cancel {
				var failed []client.LogDirMove
				if failed, err = awaitLogDirMoves(cmd, moves, describe); len(failed) > 0 {
					err = client.ExplainFailedLogDirMoves(ctx, adm, c.broker, failed)
				}
			}
		}
		if err != nil {
			return err
		}
		if err := c.print(cmd, moves); err != nil || !c.dryRun || len(moves) == 0 {
			return err
		}
		return client.CheckAlterCluster(ctx, adm)
	})
}

// awaitLogDirMoves shows the progress of moves until all are finished or some have failed, and returns the latter.
func awaitLogDirMoves(cmd *cobra.Command, moves []client.LogDirMove, describe func() ([]client.LogDir, error)) (
	[]client.LogDirMove, error,
) {
	var total int64
	for _, m := range moves {
		total += m.Size
	}
	var copied atomic.Int64
	defer showByteProgress(cmd.ErrOrStderr(), &copied, func() int64 { return total })()
	// A response can miss a move's completion between the two directories, so a failure must be seen twice.
	for delay, sawFailure := 10*time.Millisecond, false; ; delay = min(2*delay, progressPeriod) {
		dirs, err := describe()
		if err != nil {
			return nil, err
		}
		pending, left, failed := client.LogDirMoveProgress(dirs, moves)
		if len(failed) > 0 && sawFailure || len(failed) == 0 && pending == 0 {
			return failed, nil
		}
		sawFailure = len(failed) > 0
		copied.Store(max(total-left, 0))
		select {
		case <-cmd.Context().Done():
			fmt.Fprintln(cmd.ErrOrStderr(), "\nThe moves continue; `jocko log-dirs --long` shows them, and --cancel stops them.")
			return nil, cmd.Context().Err()
		case <-time.After(delay):
		}
	}
}

func (c *partitionMoveDir) print(cmd *cobra.Command, moves []client.LogDirMove) error {
	result := "moved"
	switch {
	case c.dryRun:
		result = "planned"
	case c.cancel:
		result = "canceled"
	}
	var rows [][]string
	for _, m := range moves {
		rows = append(rows, []string{
			m.Topic, strconv.Itoa(int(m.Partition)), oneLine(m.From), oneLine(m.To), config.HumanBytes(m.Size), result,
		})
	}
	return c.format.print(cmd, moves, []string{"TOPIC", "PARTITION", "FROM", "TO", "SIZE", "RESULT"}, rows)
}
