package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

type partitionRecover struct {
	conn    connection
	format  outputFormat
	consent consent
	broker  int32
	force   bool
}

func newPartitionRecover() *cobra.Command {
	var c partitionRecover
	cmd := &cobra.Command{
		Use:   "recover PARTITION",
		Short: "Salvage a corrupt replica that no other copy can repair",
		Long: `Salvage a replica whose corrupt records no other copy has. The broker reads the whole log and
repairs what it can from other replicas and quarantined directories. The command shows the offsets
that would still be lost and prompts for confirmation.

The broker then takes the partition offline, reads the log again and rewrites the corrupt segments.
Every valid record keeps its offset, consumers skip the lost offsets, and none is reused. Copies of
the original segments are quarantined, with zeros in place of unreadable blocks: image a failing
disk first. An interrupt before the rewrite ends changes nothing.

The command is rejected if another copy has some of those offsets, or if the broker of another
replica is down. --force accepts the loss anyway, unless that replica is in the ISR and may have all
of them. The command requires Jocko and ALTER on the cluster.`,
		Example: `  jocko partition recover orders-3 --dry-run
  jocko partition recover orders-3
  jocko partition recover orders-3 --broker 2 --yes --json`,
		Args:              cobra.MatchAll(requireArgs("PARTITION"), maxArgs(2)),
		ValidArgsFunction: completeTopics(&c.conn, 1),
		RunE:              c.run,
	}
	cmd.Flags().Int32Var(&c.broker, "broker", -1, "`id` of the replica's broker; needed only without a leader or a sole replica")
	cmd.Flags().BoolVar(&c.force, "force", false, "salvage even if a copy outside the ISR may have the lost records")
	c.consent.addFlags(cmd)
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *partitionRecover) run(cmd *cobra.Command, args []string) error {
	tp, err := parseOnePartition(args)
	if err != nil {
		return err
	}
	topic, partition, out := tp.Topic, tp.Partition, cmd.OutOrStdout()
	return c.conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) error {
		broker, err := c.findBroker(ctx, adm, topic, partition)
		if err != nil {
			return err
		}
		stop := showElapsed(cmd.ErrOrStderr(), "reading the log")
		plan, err := client.PlanSalvage(ctx, adm, broker, topic, partition, c.force)
		stop()
		if err != nil {
			return err
		}
		if c.consent.dryRun || !plan.IsNeeded() {
			return c.print(out, plan)
		}
		if !c.format.json() {
			printSalvagePlan(out, plan)
		} else if !c.consent.yes {
			printSalvagePlan(cmd.ErrOrStderr(), plan)
		}
		if err := c.consent.require(cmd, "Recover the partition and accept this loss?"); err != nil {
			return err
		}
		stop = showElapsed(cmd.ErrOrStderr(), "rewriting the log")
		done, err := client.ExecuteSalvage(ctx, adm, plan)
		stop()
		if err != nil {
			return err
		}
		return c.print(out, done)
	})
}

// findBroker returns the broker whose replica to salvage.
func (c *partitionRecover) findBroker(ctx context.Context, adm client.Client, topic string, partition int32) (int32, error) {
	if _, _, err := client.LookupTopic(ctx, adm, topic, []int32{partition}); err != nil || c.broker >= 0 {
		return c.broker, err
	}
	meta, err := adm.Metadata(ctx, topic)
	if err != nil {
		return -1, err
	}
	switch p := meta.Topics[topic].Partitions[partition]; {
	case p.Leader >= 0:
		return p.Leader, nil
	case len(p.Replicas) == 1:
		return p.Replicas[0], nil
	default:
		return -1, fmt.Errorf("%s has no leader: select one of the brokers %s with --broker", client.PartitionName(topic, partition),
			client.ListIDs(p.Replicas))
	}
}

func (c *partitionRecover) print(out io.Writer, s *client.Salvage) error {
	switch {
	case c.format.json():
		return writeJSON(out, s)
	case !s.Recovered:
		printSalvagePlan(out, s)
		return nil
	}
	_, err := fmt.Fprintf(out, "\nRecovered %s with %s lost.\n", client.PartitionName(s.Topic, s.Partition), client.Plural(s.LostOffsets, "offset"))
	if s.Quarantined != "" {
		_, err = fmt.Fprintf(out, "The original segments are in %s; see `jocko quarantine list`.\n", s.Quarantined)
	}
	return err
}

func printSalvagePlan(out io.Writer, s *client.Salvage) {
	replica := fmt.Sprintf("%s on broker %d", client.PartitionName(s.Topic, s.Partition), s.Broker)
	switch {
	case !s.IsNeeded():
		fmt.Fprintf(out, "%s is intact.\n", replica)
		return
	case len(s.Losses) == 0:
		fmt.Fprintf(out, "%s is marked as corrupt: %s\nAll its remaining records are valid and would be kept.\n", replica, s.Corruption)
		return
	}
	fmt.Fprintf(out, "%s would lose %d of its %s:\n\n", replica, s.LostOffsets, client.Plural(s.End-s.Start, "offset"))
	var rows [][]string
	for _, l := range s.Losses {
		offsets, data := "-", "missing"
		if l.To > l.From {
			offsets = fmt.Sprintf("%d-%d", l.From, l.To-1)
		}
		if l.Bytes > 0 {
			data = config.HumanBytes(l.Bytes) + " corrupt"
		}
		rows = append(rows, []string{offsets, strconv.FormatInt(l.To-l.From, 10), data, timeOrDash(l.Previous), timeOrDash(l.Next)})
	}
	_ = writeTable(out, []string{"OFFSETS", "COUNT", "DATA", "AFTER", "BEFORE"}, rows)
	printUnknownTransactions(out, s.UnknownTransactions)
}

func printUnknownTransactions(out io.Writer, txns []client.UnknownTransaction) {
	if len(txns) == 0 {
		return
	}
	fmt.Fprint(out, "\nThese transactions may have ended in the lost offsets, and their outcome is unknown:\n\n")
	var rows [][]string
	for _, t := range txns {
		result := "aborted: read_committed consumers skip its records"
		if !t.Aborted {
			result = "ends with the producer's next transaction, which may commit it"
		}
		rows = append(rows, []string{strconv.FormatInt(t.ProducerID, 10), fmt.Sprintf("%d-%d", t.From, t.To-1), result})
	}
	_ = writeTable(out, []string{"PRODUCER", "OFFSETS", "RESULT"}, rows)
}

func timeOrDash(ms int64) string {
	if ms < 0 {
		return "-"
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339)
}
