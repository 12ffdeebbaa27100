package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const recordsTrimLong = `Permanently delete the records before an offset or a time. This advances the
log start offset and deletes the segments below it. If the online backup is on, its
next checkpoint first saves those records. jocko backup checkpoint shows how to restore them.

--before latest deletes all committed records. A TIME selects the first record at or after it, or
the end of the log if there is none. Alternatively, --from-file reads the JSON format of
kafka-delete-records:
{"partitions":[{"topic":"orders","partition":0,"offset":100}],"version":1}, where offset -1 is
the high watermark.`

type recordsTrim struct {
	conn    connection
	format  outputFormat
	before  string
	file    string
	consent consent
	force   force
}

func newRecordsTrim() *cobra.Command {
	var c recordsTrim
	cmd := &cobra.Command{
		Use:   "trim TOPIC|PARTITION...",
		Short: "Delete the records before an offset or a time",
		Long:  recordsTrimLong,
		Example: `  jocko records trim orders --before 7d
  jocko records trim orders-3 --before 1204 --dry-run
  jocko records trim --from-file delete.json`,
		ValidArgsFunction: completeTopics(&c.conn, 0),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.StringVar(&c.before, "before", "",
		"delete records before this `OFFSET|TIME` (prefix a Unix time with @; see jocko help times)")
	f.StringVar(&c.file, "from-file", "", "read partitions and offsets from a JSON `file`")
	c.consent.addFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("before", "from-file")
	cmd.MarkFlagsOneRequired("before", "from-file")
	completeValues(cmd, "before", "latest")
	c.force.addFlag(cmd)
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *recordsTrim) run(cmd *cobra.Command, args []string) error {
	warnOfTimeAsOffset(cmd, "before")
	plan, err := c.planner(args)
	if err != nil {
		return err
	}
	describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
		lines, err := plan(ctx, adm)
		if err != nil {
			return "", err
		}
		// The trim uses the offsets that the user has seen, so that it keeps the records that arrive during the prompt.
		plan = func(context.Context, client.Client) ([]client.Trim, error) { return lines, nil }
		if c.isInFuture() {
			fmt.Fprintf(w, "Warning: %s is in the future, so it also selects the newest records. A time without a zone is UTC.\n", c.before)
		}
		return describeTrims(ctx, adm, w, lines)
	}
	obtainConsent := c.consent.confirmOnCluster
	if c.isInFuture() {
		obtainConsent = c.consent.requireOnCluster
	}
	if err := obtainConsent(cmd, &c.conn, describeLoss); err != nil {
		return err
	}
	execute := client.ExecuteTrims
	if c.consent.dryRun {
		execute = client.CheckTrims
	}
	trim := func(ctx context.Context, adm client.Client) (lines []client.Trim, failed, err error) {
		if lines, err = plan(ctx, adm); err != nil {
			return nil, nil, err
		}
		failed, err = execute(ctx, adm, lines)
		return lines, failed, err
	}
	return queryItems(cmd, &c.conn, c.format, trim, c.print)
}

// isInFuture reports whether --before is a time that has not come yet, as a local time without its zone can be.
func (c *recordsTrim) isInFuture() bool {
	const clockDifference = time.Minute // from the host on which the user has read the time
	start, err := parseStart(c.before, time.Now())
	return err == nil && !start.Absolute && start.At > time.Now().Add(clockDifference).UnixMilli()
}

// describeTrims writes the offsets that a plan would delete, and returns the prompt.
func describeTrims(ctx context.Context, adm client.Client, w io.Writer, plan []client.Trim) (string, error) {
	plan = slices.Clone(plan) // the check records its errors in the lines
	failed, err := client.CheckTrims(ctx, adm, plan)
	if err != nil {
		return "", err
	}
	var rows [][]string
	for _, l := range plan {
		name := client.PartitionName(l.Topic, l.Partition)
		switch {
		case l.Error != "":
		case l.Before > l.Start:
			rows = append(rows, []string{name, fmt.Sprintf("%d to %d", l.Start, l.Before-1), fmt.Sprint(l.Before - l.Start)})
		}
	}
	if len(rows) == 0 {
		return "", failed
	}
	err = writeTable(w, []string{"PARTITION", "OFFSETS TO DELETE", "COUNT"}, rows)
	printExpectedFailures(w, failed)
	return fmt.Sprintf("Permanently delete these records from %s?", count(len(rows), "partition")), err
}

// planner validates the arguments and returns a function that builds the plan.
func (c *recordsTrim) planner(args []string) (
	func(context.Context, client.Client) ([]client.Trim, error), error,
) {
	if c.file != "" {
		return c.fromFile(args)
	}
	if len(args) == 0 {
		return nil, usagef("TOPIC is missing")
	}
	selection, err := parseSelection(args)
	if err != nil {
		return nil, &usageError{err}
	}
	if err := c.force.check("trim", selection.topics()...); err != nil {
		return nil, err
	}
	start, err := parseStart(c.before, time.Now())
	switch {
	case err != nil && strings.HasPrefix(c.before, "@"):
		return nil, usagef("--before: %w", err)
	case err != nil || start.Back > 0:
		return nil, usagef("--before %q: want an offset or a time (see jocko help times)", c.before)
	}
	point := client.TrimPoint{At: start.At, Absolute: start.Absolute}
	return func(ctx context.Context, adm client.Client) ([]client.Trim, error) {
		partitions, err := selection.lookup(ctx, adm)
		if err != nil {
			return nil, err
		}
		return client.PlanTrims(ctx, adm, partitions, point)
	}, nil
}

func (c *recordsTrim) fromFile(args []string) (
	func(context.Context, client.Client) ([]client.Trim, error), error,
) {
	if len(args) > 0 {
		return nil, usagef("--from-file cannot be combined with TOPIC")
	}
	file, err := os.Open(c.file)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	lines, err := client.ParseTrims(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", c.file, err)
	}
	for _, line := range lines {
		if err := c.force.check("trim", line.Topic); err != nil {
			return nil, err
		}
	}
	return func(ctx context.Context, adm client.Client) ([]client.Trim, error) {
		return lines, client.ResolveTrims(ctx, adm, lines)
	}, nil
}

func (c *recordsTrim) print(out io.Writer, lines []client.Trim) error {
	var rows [][]string
	for _, l := range lines {
		rows = append(rows, []string{
			l.Topic, strconv.Itoa(int(l.Partition)), strconv.FormatInt(l.Before, 10), strconv.FormatInt(l.Start, 10),
			l.Result,
		})
	}
	return writeTable(out, []string{"TOPIC", "PARTITION", "BEFORE", "START", "RESULT"}, rows)
}
