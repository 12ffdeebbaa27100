package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

type partitionElect struct {
	conn         connection
	format       outputFormat
	consent      consent
	all, unclean bool
}

func newPartitionElect() *cobra.Command {
	var c partitionElect
	cmd := &cobra.Command{
		Use:   "elect [TOPIC|PARTITION...]",
		Short: "Elect preferred leaders, or leaders for offline partitions",
		Long: `Move leadership to each partition's first replica, if that is in sync.

With --unclean, give each offline partition a leader that is not in sync. THIS LOSES RECORDS: those
that only the unavailable replicas have, even if they were acknowledged. Start those brokers instead
if you can.`,
		Example: `  jocko partition elect --all
  jocko partition elect orders-0 orders-3
  jocko partition elect orders --unclean --dry-run`,
		ValidArgsFunction: completeTopics(&c.conn, 1),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.BoolVar(&c.all, "all", false, "select the partitions of all topics")
	f.BoolVar(&c.unclean, "unclean", false, "elect out-of-sync replicas of offline partitions, which can lose records")
	c.consent.addFlags(cmd)
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *partitionElect) run(cmd *cobra.Command, args []string) error {
	if c.all == (len(args) > 0) {
		return usagef("give either TOPIC or --all")
	}
	selection, err := parseSelectionOrNumbers(args)
	if err != nil {
		return &usageError{err}
	}
	listPartitions := selection.listPartitions
	describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
		partitions, err := listPartitions(ctx, adm)
		if err != nil {
			return "", err
		}
		// A partition that goes offline during the prompt gets no election, because the user has not seen it.
		listPartitions = func(context.Context, client.Client) ([]client.PartitionState, error) { return partitions, nil }
		return describeUncleanElections(w, partitions)
	}
	if c.unclean {
		if err := c.consent.requireOnCluster(cmd, &c.conn, describeLoss); err != nil {
			return err
		}
	}
	elect := func(ctx context.Context, adm client.Client) (elections []client.Election, failed, err error) {
		partitions, err := listPartitions(ctx, adm)
		if err != nil {
			return nil, nil, err
		}
		elections, err = client.ElectLeaders(ctx, adm, partitions, c.unclean, c.consent.dryRun)
		return elections, checkElections(elections), err
	}
	return queryItems(cmd, &c.conn, c.format, elect, printElections)
}

// describeUncleanElections writes the offline partitions, and returns the prompt.
func describeUncleanElections(w io.Writer, partitions []client.PartitionState) (string, error) {
	var rows [][]string
	for _, p := range partitions {
		if p.IsOffline() {
			rows = append(rows, []string{p.Name(), health.NameBrokers(p.Replicas)})
		}
	}
	if len(rows) == 0 {
		return "", nil
	}
	err := writeTable(w, []string{"OFFLINE PARTITION", "REPLICAS"}, rows)
	fmt.Fprintln(w, "The records that only the unavailable replicas have will be lost, even if they were acknowledged.")
	return fmt.Sprintf("Elect an out-of-sync leader for %s?", count(len(rows), "partition")), err
}

// checkElections returns an error that counts the failed elections, if there are any.
func checkElections(elections []client.Election) error {
	var failed int64
	for _, e := range elections {
		if e.Error != "" {
			failed++
		}
	}
	if failed == 0 {
		return nil
	}
	return fmt.Errorf("%s failed", client.Plural(failed, "election"))
}

func printElections(out io.Writer, elections []client.Election) error {
	if len(elections) == 0 {
		_, err := fmt.Fprintln(out, "no partition needs an election")
		return err
	}
	var rows [][]string
	for _, e := range elections {
		result := strings.TrimSuffix(e.Result+": "+e.Error, ": ")
		rows = append(rows, []string{e.Topic, strconv.Itoa(int(e.Partition)), strconv.Itoa(int(e.Leader)), result})
	}
	return writeTable(out, []string{"TOPIC", "PARTITION", "PREVIOUS LEADER", "RESULT"}, rows)
}
