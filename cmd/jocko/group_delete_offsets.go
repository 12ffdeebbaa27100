package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newGroupDeleteOffsets() *cobra.Command {
	var conn connection
	var format outputFormat
	var topics []string
	var consent consent
	cmd := &cobra.Command{
		Use:   "delete-offsets GROUP",
		Short: "Delete a group's offsets for topics it is not subscribed to",
		Example: `  jocko group delete-offsets payments --topic orders
  jocko group delete-offsets payments --topic orders-0,orders-3`,
		Args:              cobra.MatchAll(requireArgs("GROUP"), maxArgs(1)),
		ValidArgsFunction: completeGroups(&conn, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			selection, err := parseSelection(topics)
			if err != nil {
				return usagef("--topic: %w", err)
			}
			if len(topics) == 0 {
				return usagef("--topic is required")
			}
			describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
				return describeOffsetDeletions(ctx, adm, w, args[0], selection)
			}
			if err := consent.confirmOnCluster(cmd, &conn, describeLoss); err != nil {
				return err
			}
			deleteOffsets := client.DeleteOffsets
			if consent.dryRun {
				deleteOffsets = client.PlanOffsetDeletions
			}
			remove := func(ctx context.Context, adm client.Client) (done []client.OffsetDeletion, failed, err error) {
				scopes, err := selection.resolve(ctx, adm)
				if err != nil {
					return nil, nil, err
				}
				done, err = deleteOffsets(ctx, adm, args[0], scopes)
				return done, joinOffsetDeletionErrors(done), err
			}
			return queryItems(cmd, &conn, format, remove, printDeletions)
		},
	}
	cmd.Flags().StringArrayVar(&topics, "topic", nil, partitionSelectionHelp)
	completeTopicFlag(cmd, &conn, "topic")
	consent.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func joinOffsetDeletionErrors(deletions []client.OffsetDeletion) (failed error) {
	for _, d := range deletions {
		if d.Error != "" {
			failed = errors.Join(failed, fmt.Errorf("%s: %s", client.PartitionName(d.Topic, d.Partition), d.Error))
		}
	}
	return failed
}

// describeOffsetDeletions writes the committed offsets that would be deleted, and returns the prompt.
func describeOffsetDeletions(ctx context.Context, adm client.Client, w io.Writer, group string, selection partitionSelection) (string, error) {
	scopes, err := selection.resolve(ctx, adm)
	if err != nil {
		return "", err
	}
	plan, err := client.PlanOffsetDeletions(ctx, adm, group, scopes)
	if err != nil {
		return "", err
	}
	offsets, isComplete := listCommittedOffsets(ctx, adm, []string{group})
	committed := make(map[string]string)
	for _, offset := range offsets[group] {
		committed[client.PartitionName(offset.Topic, offset.Partition)] = offsetOrDash(offset.Current)
	}
	absent := "none"
	if !isComplete {
		absent = "unknown"
	}
	var rows [][]string
	for _, d := range plan {
		if d.Error == "" {
			name := client.PartitionName(d.Topic, d.Partition)
			rows = append(rows, []string{name, cmp.Or(committed[name], absent)})
		}
	}
	failed := joinOffsetDeletionErrors(plan)
	if len(rows) == 0 {
		return "", failed
	}
	err = writeTable(w, []string{"PARTITION", "COMMITTED OFFSET"}, rows)
	printExpectedFailures(w, failed)
	return fmt.Sprintf("Delete these offsets of group %s?", oneLine(group)), err
}

func printDeletions(out io.Writer, done []client.OffsetDeletion) error {
	var rows [][]string
	for _, d := range done {
		rows = append(rows, []string{d.Topic, strconv.Itoa(int(d.Partition)), d.Result})
	}
	return writeTable(out, []string{"TOPIC", "PARTITION", "RESULT"}, rows)
}
