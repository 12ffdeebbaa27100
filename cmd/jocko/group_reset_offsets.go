package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const groupResetLong = `Change the committed offsets of groups that have no members.

Without --execute, the command only prints the plan. --export prints it as CSV for --from-file:
topic,partition,offset for one group, or group,topic,partition,offset for several. An offset
outside the log is clamped to the log start or end offset. If no record is at or after the
requested time, the end offset is used. A group that does not exist is created.

For a share group, the command sets the start offsets and discards the record of what was
delivered and acknowledged.`

type groupReset struct {
	conn      connection
	format    outputFormat
	consent   consent
	choice    groupSelector
	to        resetFlags
	topics    []string
	allTopics bool
	execute   bool
	export    bool
	share     bool
}

func newGroupResetOffsets() *cobra.Command {
	var c groupReset
	cmd := &cobra.Command{
		Use:   "reset-offsets GROUP...",
		Short: "Change the committed offsets of groups that have no members",
		Long:  groupResetLong,
		Example: `  jocko group reset-offsets payments --all-topics --to-earliest
  jocko group reset-offsets payments --topic orders --topic refunds-3 --shift-by -100 --execute
  jocko group reset-offsets payments --topic orders --to-datetime 2026-01-02 --export > plan.csv
  jocko group reset-offsets payments --from-file plan.csv --execute`,
		Args:              c.choice.args,
		ValidArgsFunction: completeGroups(&c.conn, 0),
		RunE:              c.run,
	}
	f := cmd.Flags()
	c.choice.addFlag(cmd)
	c.to.addFlags(cmd)
	f.StringArrayVar(&c.topics, "topic", nil, partitionSelectionHelp)
	f.BoolVar(&c.allTopics, "all-topics", false, "select every partition with a committed offset")
	f.BoolVar(&c.share, "share", false, "create a group that does not exist as a share group")
	f.BoolVar(&c.export, "export", false, "print the plan as CSV, for --from-file")
	addExecuteFlag(cmd, &c.execute, "commit the new offsets")
	c.consent.addYesFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("topic", "all-topics", "from-file")
	cmd.MarkFlagsOneRequired("topic", "all-topics", "from-file")
	completeTopicFlag(cmd, &c.conn, "topic")
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("export", "format", "json")
	return cmd
}

func (c *groupReset) run(cmd *cobra.Command, args []string) error {
	target, err := c.to.target(cmd.Flags(), time.Now())
	if err != nil {
		return &usageError{err}
	}
	c.consent.dryRun = !c.execute
	if err := c.reset(cmd, args, target); err != nil {
		return err
	}
	if !c.execute && !c.export && !c.format.json() {
		fmt.Fprintln(cmd.ErrOrStderr(), "Nothing was changed: add --execute to apply the plan.")
	}
	return nil
}

// reset computes the new offsets of the selected groups, commits them unless this is a dry run, and prints them.
func (c *groupReset) reset(cmd *cobra.Command, args []string, target client.ResetTarget) error {
	selection, err := parseSelection(c.topics)
	if err != nil {
		return usagef("--topic: %w", err)
	}
	var file client.ResetPlan
	if target.Kind == client.ResetFromFile {
		if file, err = readResetPlan(c.to.file, args); err != nil {
			return err
		}
	}
	var names []string
	var resets []client.OffsetReset
	var failed error
	// resetGroups sets resets and failed. A second call uses the same groups, so that it resets only those that the user has seen.
	resetGroups := func(ctx context.Context, adm client.Client, commit bool) error {
		scopes, err := selection.resolve(ctx, adm)
		if err != nil {
			return err
		}
		if names == nil {
			if names, err = c.choice.names(ctx, adm, args); err != nil {
				return err
			}
		}
		found, missing, err := client.LookupGroups(ctx, adm, names)
		if err != nil && len(found)+len(missing) == 0 {
			return err
		}
		for _, name := range names { // An unavailable coordinator affects only its own groups.
			if err != nil && missing[name] == nil && !slices.ContainsFunc(found, func(g client.Group) bool { return g.Group == name }) {
				missing[name] = fmt.Errorf("group %s: its coordinator is unavailable: see `jocko cluster health`", name)
			}
		}
		var resetters []*client.Resetter
		for _, name := range names {
			resetters = append(resetters, &client.Resetter{Adm: adm, Group: name, Target: target, Scopes: scopes, File: file[name], Share: c.share})
		}
		mode := client.CheckReset
		switch {
		case commit:
			mode = client.ExecuteReset
		case c.export && !cmd.Flags().Changed(dryRunFlag):
			mode = client.PlanReset
		}
		resets, failed = client.ResetGroups(ctx, resetters, found, missing, mode)
		resets = append([]client.OffsetReset{}, resets...) // JSON has [] for none
		return nil
	}
	describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
		if err := resetGroups(ctx, adm, false); err != nil {
			return "", err
		}
		return describeOffsetResets(w, resets, failed)
	}
	if err := c.consent.confirmOnCluster(cmd, &c.conn, describeLoss); err != nil {
		return err
	}
	err = c.conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error { return resetGroups(ctx, adm, !c.consent.dryRun) })
	if err != nil {
		return err
	}
	return errors.Join(c.print(cmd, resets, len(args) == 1), failed)
}

// describeOffsetResets writes the committed offsets that a plan would replace, and returns the prompt. failed has the plan's errors.
func describeOffsetResets(w io.Writer, plan []client.OffsetReset, failed error) (string, error) {
	plan = slices.DeleteFunc(slices.Clone(plan), func(r client.OffsetReset) bool { return r.Current == nil || *r.Current == r.Offset })
	if len(plan) == 0 {
		return "", failed
	}
	err := printOffsetResets(w, plan)
	printExpectedFailures(w, failed)
	return fmt.Sprintf("Replace %s? Consumers will skip or repeat the records between the old and the new offsets.", count(len(plan), "committed offset")), err
}

// print writes the plan or the result to stdout, and notes about it to stderr. singleGroup is true if exactly one
// group was named.
func (c *groupReset) print(cmd *cobra.Command, resets []client.OffsetReset, singleGroup bool) error {
	for _, r := range resets {
		if r.Note != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "%s: %s: %s\n", oneLine(r.Group), client.PartitionName(r.Topic, r.Partition), r.Note)
		}
	}
	switch {
	case c.export:
		useExactOutput(cmd)
		return client.WriteResetPlan(cmd.OutOrStdout(), resets, singleGroup)
	case c.format.json():
		return writeJSON(cmd.OutOrStdout(), resets)
	case len(resets) == 0:
		return nil
	}
	return printOffsetResets(cmd.OutOrStdout(), resets)
}

func printOffsetResets(w io.Writer, resets []client.OffsetReset) error {
	var rows [][]string
	for _, r := range resets {
		rows = append(rows, []string{
			oneLine(r.Group), r.Topic, strconv.Itoa(int(r.Partition)), offsetOrDash(r.Current),
			strconv.FormatInt(r.Offset, 10), r.Result,
		})
	}
	return writeTable(w, []string{"GROUP", "TOPIC", "PARTITION", "CURRENT", "NEW", "RESULT"}, rows)
}
