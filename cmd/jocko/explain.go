package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/explain"
)

func newExplain() *cobra.Command {
	cmd := commandGroup("explain", "Forecast record retention and disk usage",
		newExplainTopic(), newExplainDisk(), newExplainBroker())
	cmd.Long = `Explain how long records are retained, what limits their retention, and how full disks will get.

Forecasts assume that records keep arriving at the average rate since the oldest retained record,
based on timestamps. Use jocko simulate to see the effect of another topic, rate or broker.`
	return cmd
}

// explainFlags holds the flags shared by the explain subcommands.
type explainFlags struct {
	conn   connection
	format outputFormat
}

func (c *explainFlags) addFlags(cmd *cobra.Command) {
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
}

// survey collects the cluster state that forecasts are based on, and passes it to show. If that state is incomplete, it
// then fails like queryPartial.
func (c *explainFlags) survey(ctx context.Context, show func(*client.ClusterModel) error) error {
	return c.surveyFor(ctx, new(explain.Scenario), show)
}

// surveyFor is like survey, and also collects what a simulation of the scenario needs.
func (c *explainFlags) surveyFor(ctx context.Context, scenario *explain.Scenario, show func(*client.ClusterModel) error) error {
	var found *client.ClusterModel
	var incomplete *client.Incomplete
	err := c.conn.admin(ctx, func(ctx context.Context, adm client.Client) (err error) {
		incomplete, err = client.Gather(ctx, adm, func() (err error) {
			found, err = scenario.Survey(ctx, adm)
			return err
		})
		return err
	})
	if err != nil {
		return err
	}
	return joinIncomplete(show(found), incomplete)
}

// print writes the topic and disk forecasts.
func (c *explainFlags) print(w io.Writer, topics []explain.Topic, disks []explain.Disk) error {
	if c.format.json() {
		return writeJSON(w, map[string]any{"topics": topics, "disks": disks})
	}
	var paragraphs []string
	for i := range topics {
		paragraphs = append(paragraphs, topics[i].Describe())
	}
	for i := range disks {
		paragraphs = append(paragraphs, disks[i].Describe())
	}
	_, err := fmt.Fprintln(w, strings.Join(paragraphs, "\n\n"))
	return err
}

func newExplainTopic() *cobra.Command {
	var c explainFlags
	cmd := &cobra.Command{
		Use:               "topic TOPIC...",
		Short:             "Explain how long topics retain records, and why",
		Example:           "  jocko explain topic orders",
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&c.conn, 0),
		RunE: func(cmd *cobra.Command, names []string) error {
			return c.survey(cmd.Context(), func(found *client.ClusterModel) error {
				all, _ := explain.Forecast(found.Cluster)
				var topics []explain.Topic
				for _, name := range names {
					at := found.Find(name)
					if at < 0 {
						return unknownTopicError(name)
					}
					topics = append(topics, all[at])
				}
				return c.print(cmd.OutOrStdout(), topics, []explain.Disk{})
			})
		},
	}
	c.addFlags(cmd)
	return cmd
}

func newExplainDisk() *cobra.Command {
	var c explainFlags
	cmd := &cobra.Command{
		Use:     "disk",
		Short:   "Explain how full the brokers' disks are, when they will fill up, and what happens then",
		Example: "  jocko explain disk",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.survey(cmd.Context(), func(found *client.ClusterModel) error {
				_, disks := explain.Forecast(found.Cluster)
				return c.print(cmd.OutOrStdout(), []explain.Topic{}, disks)
			})
		},
	}
	c.addFlags(cmd)
	return cmd
}

func newExplainBroker() *cobra.Command {
	var c explainFlags
	cmd := &cobra.Command{
		Use:     "broker ID",
		Short:   "Explain a broker's disk usage and the retention of its topics",
		Example: "  jocko explain broker 2",
		Args:    requireArgs("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.ParseInt(args[0], 10, 32)
			if err != nil || len(args) > 1 {
				return usagef("want one broker ID, as shown by `jocko cluster describe`")
			}
			return c.survey(cmd.Context(), func(found *client.ClusterModel) error {
				brokerView := found.ForBroker(int32(id))
				if len(brokerView.Disks) == 0 {
					return fmt.Errorf("broker %d does not exist or has no usable disk: see `jocko cluster describe` and "+
						"`jocko log-dirs`", id)
				}
				topics, disks := explain.Forecast(brokerView)
				if c.format.json() {
					return c.print(cmd.OutOrStdout(), topics, disks)
				}
				if err := c.print(cmd.OutOrStdout(), nil, disks); err != nil || len(topics) == 0 {
					return err
				}
				fmt.Fprintln(cmd.OutOrStdout())
				return printForecasts(cmd.OutOrStdout(), topics)
			})
		},
	}
	c.addFlags(cmd)
	return cmd
}

func printForecasts(w io.Writer, topics []explain.Topic) error {
	var rows [][]string
	for i := range topics {
		t := &topics[i]
		rows = append(rows, []string{
			t.Topic, config.HumanBytes(t.Bytes), config.HumanBytes(int64(t.BytesPerDay)), t.RetentionText(), t.LimitedBy,
		})
	}
	return writeTable(w, []string{"TOPIC", "SIZE", "PER DAY", "RETENTION", "LIMITED BY"}, rows)
}

func unknownTopicError(name string) error {
	return client.FlattenShardErrors(fmt.Errorf("topic %s: %w", name, kerr.UnknownTopicOrPartition))
}
