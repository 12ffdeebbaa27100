package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/connectors"
)

func newConnector() *cobra.Command {
	return commandGroup("connector", "Show the state of Kafka Connect's connectors", newConnectorList())
}

type connectorList struct {
	conn        connection
	format      outputFormat
	options     connectors.Options
	printTraces bool
}

func newConnectorList() *cobra.Command {
	var c connectorList
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List connectors and their tasks, with the errors of those that have failed",
		Long: `List the connectors and tasks of Kafka Connect, with the errors of those that have failed. The command
reads the status topics of distributed workers, so it needs READ on those topics, and no access to a
worker. It also works against Apache Kafka.

The states are those of Connect, and NO_WORKER if the worker has left. To see that, you need DESCRIBE on
the cluster and on the workers' group.

The exit code is 3 if a status topic was not found, or if a missing permission may hide a failure. A
failed task does not change the exit code; use jocko doctor for that.`,
		Example: `  jocko connector list
  jocko connector list --trace
  jocko connector list --status-topic cdc-state`,
		Args: maxArgs(0),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringSliceVar(&c.options.StatusTopics, "status-topic", nil,
		"read the workers' status.storage.topic with this `name`, instead of searching for it (repeatable)")
	f.BoolVar(&c.printTraces, "trace", false, "print the whole stack trace of each failure")
	c.conn.addFlags(cmd)
	completeTopicFlag(cmd, &c.conn, "status-topic")
	c.conn.addWatchFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *connectorList) run(cmd *cobra.Command, _ []string) error {
	list := func(ctx context.Context, adm client.Client) (report *connectors.Report, gap, err error) {
		report, err = connectors.List(ctx, adm, c.options)
		if report != nil && report.Gap != "" {
			gap = &unknownError{errors.New(report.Gap)}
		}
		return report, gap, err
	}
	return queryPartialItems(cmd, &c.conn, c.format, list, c.print)
}

func (c *connectorList) print(out io.Writer, report *connectors.Report) error {
	if len(report.StatusTopics) == 0 {
		_, err := fmt.Fprintln(out, "No status topic of Kafka Connect was found among the topics that you may read.")
		return err
	}
	var rows [][]string
	var failures strings.Builder
	for _, connector := range report.Connectors {
		rows = append(rows, []string{connector.Name, "-", connector.State, connector.Worker, connector.StatusTopic})
		c.printFailure(&failures, "Connector "+oneLine(connector.Name), &connector.Status)
		for _, t := range connector.Tasks {
			rows = append(rows, []string{connector.Name, strconv.Itoa(t.ID), t.State, t.Worker, connector.StatusTopic})
			c.printFailure(&failures, fmt.Sprintf("Task %d of %s", t.ID, oneLine(connector.Name)), &t.Status)
		}
	}
	if err := writeTable(out, []string{"CONNECTOR", "TASK", "STATE", "WORKER", "STATUS-TOPIC"}, rows); err != nil {
		return err
	}
	_, err := io.WriteString(out, failures.String())
	return err
}

func (c *connectorList) printFailure(w io.Writer, subject string, s *connectors.Status) {
	if s.State != connectors.Failed {
		return
	}
	fmt.Fprintf(w, "\n%s has failed:\n", subject)
	text := s.Error
	if c.printTraces {
		text = strings.ReplaceAll(s.Trace, "\t", "  ")
	}
	for line := range strings.Lines(text) {
		fmt.Fprintln(w, " ", escapeLine(strings.TrimRight(line, "\r\n")))
	}
}
