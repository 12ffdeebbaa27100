package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newGroupDelete() *cobra.Command {
	var conn connection
	var format outputFormat
	var choice groupSelector
	var consent consent
	var ifExists bool
	cmd := &cobra.Command{
		Use:   "delete GROUP...",
		Short: "Delete empty groups and their offsets",
		Example: `  jocko group delete payments
  jocko group delete --all-groups`,
		Args:              choice.args,
		ValidArgsFunction: completeGroups(&conn, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			listNames := func(ctx context.Context, adm client.Client) ([]string, error) { return choice.names(ctx, adm, args) }
			describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
				names, err := listNames(ctx, adm)
				if err != nil {
					return "", err
				}
				// --all-groups must not delete a group that is created during the prompt.
				listNames = func(context.Context, client.Client) ([]string, error) { return names, nil }
				return describeGroupDeletions(ctx, adm, w, names, ifExists)
			}
			if err := consent.confirmOnCluster(cmd, &conn, describeLoss); err != nil {
				return err
			}
			remove := func(ctx context.Context, adm client.Client) (changes []client.GroupChange, failed, err error) {
				names, err := listNames(ctx, adm)
				if err != nil {
					return nil, nil, err
				}
				if consent.dryRun {
					return client.PlanGroupDeletions(ctx, adm, names, ifExists)
				}
				changes, failed = client.DeleteGroups(ctx, adm, names, ifExists)
				return changes, failed, nil
			}
			return queryItems(cmd, &conn, format, remove, printGroupChanges)
		},
	}
	choice.addFlag(cmd)
	cmd.Flags().BoolVar(&ifExists, "if-exists", false,
		"ignore groups that do not exist")
	consent.addFlags(cmd)
	allowEmptyGroup(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// describeGroupDeletions writes the groups that would be deleted with the topics of their offsets, and returns the prompt.
func describeGroupDeletions(ctx context.Context, adm client.Client, w io.Writer, names []string, ifExists bool) (string, error) {
	plan, failed, err := client.PlanGroupDeletions(ctx, adm, names, ifExists)
	if err != nil {
		return "", err
	}
	var deletable []string
	for _, change := range plan {
		if change.Result == client.ResultPlanned {
			deletable = append(deletable, change.Group)
		}
	}
	if len(deletable) == 0 {
		return "", failed
	}
	offsets, isComplete := listCommittedOffsets(ctx, adm, deletable)
	var rows [][]string
	for _, group := range deletable {
		var topics []string
		for _, offset := range offsets[group] {
			topics = append(topics, offset.Topic)
		}
		slices.Sort(topics)
		topics = slices.Compact(topics)
		if !isComplete {
			topics = append(topics, "(some are unknown)")
		}
		rows = append(rows, []string{oneLine(group), cmp.Or(strings.Join(topics, ", "), "none")})
	}
	err = writeTable(w, []string{"GROUP", "TOPICS WITH COMMITTED OFFSETS"}, rows)
	printExpectedFailures(w, failed)
	return fmt.Sprintf("Delete %s with all committed offsets?", count(len(rows), "group")), err
}

// listCommittedOffsets returns the committed offsets of each group for a prompt. It does not fail, because an offset that cannot be
// read must not prevent a deletion.
func listCommittedOffsets(ctx context.Context, adm client.Client, names []string) (offsets map[string][]client.GroupOffset, isComplete bool) {
	groups, failed, err := client.LookupGroups(ctx, adm, names)
	if err == nil {
		err = client.AddGroupOffsets(ctx, adm, groups)
	}
	offsets = make(map[string][]client.GroupOffset)
	for _, g := range groups {
		offsets[g.Group] = slices.DeleteFunc(g.Partitions, func(p client.GroupOffset) bool { return p.Current == nil })
	}
	return offsets, err == nil && client.JoinGroupErrors(names, failed) == nil
}

func printGroupChanges(out io.Writer, changes []client.GroupChange) error {
	for _, c := range changes {
		if c.Error != "" {
			continue
		}
		if _, err := fmt.Fprintf(out, "%s %s\n", oneLine(c.Group), describeResult(c.Result, "deleted")); err != nil {
			return err
		}
	}
	return nil
}
