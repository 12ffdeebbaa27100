package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

type partitionRecover struct {
	conn    connection
	format  outputFormat
	consent consent
	broker  int32
	force   bool
	all     bool
}

func newPartitionRecover() *cobra.Command {
	var c partitionRecover
	cmd := &cobra.Command{
		Use:   "recover [TOPIC|PARTITION...]",
		Short: "Bring back partitions that are corrupt or offline, giving up what no replica has",
		Long: `Bring back the partitions that are corrupt or have no leader. The partitions' brokers read the logs
and repair what they can from other copies. The command shows what would still be lost, and
prompts. A script needs --yes. If you select a single partition, its log is read even if it appears
intact.

The command then salvages the corrupt replicas. Every valid record keeps its offset, and consumers
skip the lost records. The original segments are quarantined, with zeros in place of unreadable
blocks, so make an image of a failing disk first. A partition without a leader gets the replica with
the longest log as its leader, or starts empty if no replica has a log.

The command skips a partition if a replica's broker is down, or if another replica has records that
would be lost. --force accepts the loss anyway, unless that replica is in the ISR and may have all
records. The command requires Jocko, and DESCRIBE and ALTER on the cluster.`,
		Example: `  jocko partition recover orders --dry-run
  jocko partition recover orders
  jocko partition recover orders-3 --yes --json
  jocko partition recover --all`,
		ValidArgsFunction: completeTopics(&c.conn, 1),
		RunE:              c.run,
	}
	cmd.Flags().Int32Var(&c.broker, "broker", -1, "only salvage the replicas on the broker with this `id`, and elect no leader")
	cmd.Flags().BoolVar(&c.all, "all", false, "select the partitions of all topics")
	cmd.Flags().BoolVar(&c.force, "force", false, "continue even if a copy outside the ISR may have the lost records")
	c.consent.addFlags(cmd)
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *partitionRecover) run(cmd *cobra.Command, args []string) error {
	if c.all == (len(args) > 0) {
		return usagef("give either TOPIC or --all")
	}
	selection, err := parseSelectionOrNumbers(args)
	if err != nil {
		return &usageError{err}
	}
	return c.conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) error {
		stop := showElapsed(cmd.ErrOrStderr(), "reading the logs")
		recovery, err := c.plan(ctx, adm, selection)
		stop()
		if err != nil {
			return err
		}
		out := cmd.OutOrStdout()
		if c.consent.dryRun || recovery.CountDue() == 0 {
			return errors.Join(printResult(out, c.format, recovery, printRecoveryPlan), recovery.Err())
		}
		if !c.format.json() {
			_ = printRecoveryPlan(out, recovery)
		}
		describeLoss := func(w io.Writer) (string, error) {
			if isPlanVisible := !c.format.json() && (isTerminal(out) || isInScript(cmd)); !isPlanVisible {
				_ = printRecoveryPlan(w, recovery)
			}
			return fmt.Sprintf("Recover %s and accept this loss?", client.Plural(recovery.CountDue(), "partition")), nil
		}
		if err := c.consent.require(cmd, describeLoss); err != nil {
			return err
		}
		stop = showElapsed(cmd.ErrOrStderr(), "recovering")
		recovery.Execute(ctx, adm)
		stop()
		return errors.Join(printResult(out, c.format, recovery, printRecovered), recovery.Err())
	})
}

func (c *partitionRecover) plan(ctx context.Context, adm client.Client, selection partitionSelection) (*client.Recovery, error) {
	listing, cancel := context.WithTimeout(ctx, c.conn.timeout)
	defer cancel()
	partitions, err := selection.listPartitions(listing, adm)
	if err != nil {
		return nil, err
	}
	opt := client.RecoveryOptions{Force: c.force, ReadLeaders: len(partitions) == 1}
	if c.broker >= 0 {
		opt.Broker = &c.broker
	}
	return client.PlanRecovery(ctx, adm, partitions, opt)
}

func printRecoveryPlan(out io.Writer, r *client.Recovery) error {
	if len(r.Partitions) == 0 {
		fmt.Fprintln(out, "No partition is offline or known to be corrupt.")
	}
	for i := range r.Partitions {
		p := &r.Partitions[i]
		if i > 0 {
			fmt.Fprintln(out)
		}
		if p.Error != "" {
			fmt.Fprintf(out, "%s cannot be recovered: %s\n", p.Name(), p.Error)
			continue
		}
		for _, s := range p.Replicas {
			printSalvagePlan(out, s)
		}
		if p.NeedsElection {
			fmt.Fprintf(out, "%s has no leader. %s\n", p.Name(), describeElection(p))
		}
	}
	return nil
}

func isEmpty(p *client.PartitionRecovery) bool {
	return !slices.ContainsFunc(p.Replicas, func(s *client.Salvage) bool { return s.End > 0 })
}

func describeElection(p *client.PartitionRecovery) string {
	if isEmpty(p) && p.TieredEnd > 0 {
		return fmt.Sprintf("No replica has records. The partition would keep the records in tiered "+
			"storage, lose any later records, and continue at offset %d.", p.TieredEnd)
	}
	if isEmpty(p) {
		return "No replica has records, so it would lose all of them and start again at offset 0."
	}
	var ends []string
	for _, s := range p.Replicas {
		ends = append(ends, fmt.Sprintf("%d on broker %d", s.End, s.Broker))
	}
	text := "The most recent log would lead; the end offset is " + strings.Join(ends, ", ") + "."
	if len(p.Unavailable) > 0 {
		text += " Any later records, which only " + health.NameBrokers(p.Unavailable) + " had, would be lost."
	}
	if p.TieredEnd > 0 {
		text += fmt.Sprintf(" The records below offset %d are in tiered storage, and would be kept.", p.TieredEnd)
	}
	return text
}

func printRecovered(out io.Writer, r *client.Recovery) error {
	fmt.Fprintln(out)
	hasQuarantined := false
	for i := range r.Partitions {
		p := &r.Partitions[i]
		switch {
		case p.Error != "":
			fmt.Fprintf(out, "%s was not recovered: %s\n", p.Name(), p.Error)
		case !p.Recovered:
		case isEmpty(p) && p.TieredEnd > 0:
			fmt.Fprintf(out, "Recovered %s with the records in tiered storage.\n", p.Name())
		case isEmpty(p):
			fmt.Fprintf(out, "Recovered %s without records.\n", p.Name())
			fmt.Fprintln(out, "  Its consumer groups still have their old offsets, and could skip new records. Reset them with `jocko group reset-offsets`.")
		case len(p.Unavailable) > 0:
			fmt.Fprintf(out, "Recovered %s without the records that only %s had.\n", p.Name(), health.NameBrokers(p.Unavailable))
		default:
			fmt.Fprintf(out, "Recovered %s with %s lost.\n", p.Name(), client.Plural(p.Replicas[0].LostOffsets, "offset"))
		}
		hasQuarantined = hasQuarantined || slices.ContainsFunc(p.Replicas, func(s *client.Salvage) bool { return s.Quarantined != "" })
	}
	if hasQuarantined {
		fmt.Fprintln(out, "The original segments are quarantined; see `jocko quarantine list`.")
	}
	return nil
}

func printSalvagePlan(out io.Writer, s *client.Salvage) {
	replica := fmt.Sprintf("%s on broker %d", client.PartitionName(s.Topic, s.Partition), s.Broker)
	switch {
	case !s.IsNeeded() && s.End == 0:
		fmt.Fprintf(out, "%s is empty.\n", replica)
		return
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
