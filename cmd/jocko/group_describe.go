package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newGroupDescribe() *cobra.Command {
	var conn connection
	var format outputFormat
	var choice groupSelector
	cmd := &cobra.Command{
		Use:   "describe GROUP...",
		Short: "Show groups with their state, members, assignments, offsets and lag",
		Example: `  jocko group describe payments
  jocko group describe --all-groups --format json`,
		Args:              choice.args,
		ValidArgsFunction: completeGroups(&conn, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			describe := func(ctx context.Context, adm client.Client) (found []client.Group, failed, err error) {
				return choice.describe(ctx, adm, args)
			}
			return queryPartialItems(cmd, &conn, format, describe, printGroups)
		},
	}
	choice.addFlag(cmd)
	allowEmptyGroup(cmd)
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// describe returns the chosen groups with their offsets. found is not nil, so that its JSON is a list.
func (c *groupSelector) describe(ctx context.Context, adm client.Client,
	args []string,
) (found []client.Group, failed, err error) {
	var incomplete client.Incomplete
	names, err := c.names(ctx, adm, args)
	if err := incomplete.Absorb(err); err != nil {
		return nil, nil, err
	}
	described, errs, err := client.LookupGroups(ctx, adm, names)
	if err := incomplete.Absorb(err); err != nil {
		return nil, nil, err
	}
	found = append([]client.Group{}, described...)
	if err := incomplete.Absorb(client.AddGroupOffsets(ctx, adm, found)); err != nil {
		return nil, nil, err
	}
	return found, client.JoinGroupErrors(names, errs), incomplete.Err()
}

func printGroups(out io.Writer, groups []client.Group) error {
	for i := range groups {
		if i > 0 {
			fmt.Fprintln(out)
		}
		if err := printGroup(out, &groups[i]); err != nil {
			return err
		}
	}
	return nil
}

func printGroup(w io.Writer, d *client.Group) error {
	fmt.Fprintf(w,
		"group        %s\ntype         %s\nstate        %s\ncoordinator  broker %d\nassignor     %s\n",
		oneLine(d.Group), d.Type, paintState(w, d.State), d.Coordinator, orDash(oneLine(d.Assignor)))
	if d.Epoch != nil {
		fmt.Fprintf(w, "epoch        %d, assignment epoch %d\n", *d.Epoch, *d.AssignmentEpoch)
	}
	fmt.Fprintf(w, "members      %d\n", len(d.Members))
	if len(d.Members) > 0 {
		header := []string{"MEMBER", "INSTANCE", "CLIENT", "HOST", "PROTOCOL", "EPOCH", "SUBSCRIBED", "ASSIGNED"}
		if d.Type == client.GroupStreams {
			header = append(header[:4], "PROCESS", "ENDPOINT", "EPOCH", "ACTIVE", "STANDBY")
		}
		if err := writeTable(w, header, memberRows(d)); err != nil {
			return err
		}
	}
	if len(d.Partitions) == 0 {
		return nil
	}
	var rows [][]string
	var lags []*int64
	for _, p := range d.Partitions {
		rows = append(rows, append(offsetCells(&p), orDash(oneLine(p.Member))))
		lags = append(lags, p.Lag)
	}
	header := []string{"TOPIC", "PARTITION", "CURRENT", "END", "LAG", "AGE", "MEMBER"}
	if err := writeTotals(w, header, rows, count(len(rows), "partition"), totalLag(lags)); err != nil {
		return err
	}
	return printDeletedUnread(w, client.LagsBy("partition", []client.Group{*d}))
}

func memberRows(d *client.Group) [][]string {
	var rows [][]string
	for _, m := range d.Members {
		epoch, instance := "-", "-"
		if m.Epoch != nil {
			epoch = strconv.Itoa(int(*m.Epoch))
		}
		if m.Instance != nil {
			instance = oneLine(*m.Instance)
		}
		row := []string{oneLine(m.Member), instance, orDash(oneLine(m.Client)), m.Host}
		if s := m.Streams; s != nil {
			row = append(row, orDash(oneLine(s.Process)), orDash(oneLine(s.Endpoint)), epoch,
				withTarget(tasksText(s.Active), tasksText(s.TargetActive)),
				withTarget(tasksText(s.Standby), tasksText(s.TargetStandby)))
		} else {
			row = append(row, m.Protocol, epoch, subscription(&m),
				withTarget(partitionsText(m.Assignment), partitionsText(m.Target)))
		}
		rows = append(rows, row)
	}
	return rows
}

func subscription(m *client.GroupMember) string {
	words := m.Topics
	if m.TopicRegex != nil {
		words = append(slices.Clone(words), "/"+oneLine(*m.TopicRegex)+"/")
	}
	return orDash(strings.Join(words, ","))
}

func tasksText(tasks []string) string { return orDash(oneLine(strings.Join(tasks, ","))) }

// withTarget returns a member's current assignment, followed by its target assignment if they differ.
func withTarget(have, target string) string {
	if have == target {
		return have
	}
	return have + " -> " + target
}

// partitionsText returns the names of partitions in the form that arguments accept, or "-" if there are none.
func partitionsText(list []client.TopicPartitions) string {
	var names []string
	for _, t := range list {
		for _, p := range t.Partitions {
			names = append(names, client.PartitionName(t.Topic, p))
		}
	}
	return orDash(strings.Join(names, ","))
}
