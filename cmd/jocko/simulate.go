package main

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/explain"
)

type simulate struct {
	explainFlags
	scenario explain.Scenario
}

func newSimulate() *cobra.Command {
	var c simulate
	cmd := &cobra.Command{
		Use:   "simulate",
		Short: "Forecast retention after a change of topics, rates or brokers",
		Long: `Forecast retention, disk usage and imminent deletions after a hypothetical change: a new topic,
more partitions, a different produce rate, different configs, or a different number of brokers.
Nothing is changed.

DELETED SOON estimates the existing bytes, on all replicas, that the change would delete. It assumes
that a partition's records arrived evenly between its oldest and its newest one. As in a
decommission, enough brokers must remain for each topic's replication factor.

Added brokers are assumed to have the same disks as the smallest broker. After brokers are added or
removed, replicas are assumed to be evenly balanced.`,
		Example: `  jocko simulate --topic clicks --partitions 12 --rate 5MB
  jocko simulate --topic orders --partitions 24
  jocko simulate --topic orders --config retention.topic.bytes=500GB
  jocko simulate --add-brokers 2`,
		Args: maxArgs(0),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringVar(&c.scenario.Topic, "topic", "", "`topic` to change or add")
	f.IntVarP(&c.scenario.Partitions, "partitions", "p", 0, "number of partitions of the topic")
	f.IntVarP(&c.scenario.Replicas, "replicas", "r", 0, "replication factor, for a new topic")
	f.StringVar(&c.scenario.Rate, "rate", "", "produce rate of the topic in `bytes` per second, such as 500kB or 5MB")
	f.StringArrayVarP(&c.scenario.Configs, "config", "c", nil, "topic config as `key=value` (see jocko help units); may be repeated")
	f.IntVar(&c.scenario.AddBrokers, "add-brokers", 0, "`number` of brokers to add")
	f.Int32SliceVar(&c.scenario.RemoveBrokers, "remove-brokers", nil, "`ids` of the brokers to remove")
	addFlagAliases(cmd, "replicas", "replication-factor")
	cmd.MarkFlagsOneRequired("topic", "add-brokers", "remove-brokers")
	completeTopicFlag(cmd, &c.conn, "topic")
	c.addFlags(cmd)
	return cmd
}

func (c *simulate) run(cmd *cobra.Command, _ []string) error {
	if err := c.scenario.Validate(cmd.Flags().Changed); err != nil {
		return &usageError{err}
	}
	return c.surveyFor(cmd.Context(), &c.scenario, func(now *client.ClusterModel) error {
		result, err := explain.Simulate(now, &c.scenario)
		switch {
		case errors.As(err, new(explain.ScenarioError)):
			return &usageError{err}
		case err != nil:
			return err
		}
		return printResult(cmd.OutOrStdout(), c.format, result, printSimulation)
	})
}

func printSimulation(w io.Writer, result *explain.Simulation) error {
	var rows [][]string
	for _, t := range result.Topics {
		retentionNow := "-"
		if t.Now != nil {
			retentionNow = t.Now.RetentionText()
		}
		if !t.IsNoteworthy() {
			continue
		}
		rows = append(rows, []string{
			t.Topic, retentionNow, t.Then.RetentionText(), t.Then.LimitedBy, config.HumanBytes(t.Lost),
		})
	}
	if err := writeTable(w, []string{"TOPIC", "RETENTION", "SIMULATED", "LIMITED BY", "DELETED SOON"}, rows); err != nil {
		return err
	}
	if result.Warning != "" {
		fmt.Fprintln(w, "Warning:", result.Warning)
	}
	fmt.Fprintln(w)
	err := printDisks(w, result.Disks)
	for i := range result.Disks {
		if text := result.Disks[i].DescribeShortfall(); text != "" {
			fmt.Fprintln(w, text)
		}
	}
	return err
}

func printDisks(w io.Writer, disks []explain.Disk) error {
	var rows [][]string
	for i := range disks {
		d := &disks[i]
		rows = append(rows, []string{
			strconv.Itoa(int(d.Broker)), strings.Join(d.Dirs, ","), config.HumanBytes(d.Used), config.HumanBytes(d.Ceiling),
			d.FullInText(), config.HumanBytes(d.Missing),
		})
	}
	return writeTable(w, []string{"BROKER", "DIRS", "USED", "CEILING", "REACHED IN", "SHORTFALL"}, rows)
}
