package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newGroupLag() *cobra.Command {
	var conn connection
	var format outputFormat
	var by string
	var choice groupSelector
	cmd := &cobra.Command{
		Use:   "lag [GROUP...]",
		Short: "Show the consumer lag of groups (default all groups)",
		Long: `Show the consumer lag of groups (default all groups).

LAG is the number of unread records, and AGE is the age of the oldest one. A dash means unknown.
Records that were deleted before the group read them are not part of LAG, and are reported below it.`,
		Example: `  jocko group lag payments
  jocko group lag --by group`,
		ValidArgsFunction: completeGroups(&conn, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(lagLevels, by) {
				return usagef("--by %s: want partition, topic or group", by)
			}
			choice.all = len(args) == 0
			sumLags := func(ctx context.Context, adm client.Client) (lags []client.Lag, failed, err error) {
				found, failed, err := choice.describe(ctx, adm, args)
				return client.LagsBy(by, found), failed, err
			}
			return queryPartialItems(cmd, &conn, format, sumLags, func(out io.Writer, lags []client.Lag) error {
				return printLags(out, by, lags)
			})
		},
	}
	cmd.Flags().StringVar(&by, "by", "partition",
		"report lag per `partition`, or summed by topic or group")
	completeValues(cmd, "by", lagLevels...)
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

var lagLevels = []string{"partition", "topic", "group"}

// offsetCells returns the columns shared by `group describe` and `group lag`.
func offsetCells(p *client.GroupOffset) []string {
	return []string{
		p.Topic, strconv.Itoa(int(p.Partition)), offsetOrDash(p.Current),
		offsetOrDash(p.End), offsetOrDash(p.Lag), ageOrDash(p.LagSeconds),
	}
}

func offsetOrDash(o *int64) string {
	if o == nil {
		return "-"
	}
	return strconv.FormatInt(*o, 10)
}

// ageOrDash returns a lag in seconds as a duration such as 1h2m3s.
func ageOrDash(seconds *float64) string {
	if seconds == nil {
		return "-"
	}
	return (time.Duration(math.Round(*seconds)) * time.Second).String()
}

// lagText formats a lag, and marks a sum that lacks partitions as a lower bound.
func lagText(l *client.Lag) string {
	if l.Partial && l.Lag != nil {
		return ">=" + offsetOrDash(l.Lag)
	}
	return offsetOrDash(l.Lag)
}

func printLags(out io.Writer, by string, lags []client.Lag) error {
	var rows [][]string
	header := []string{"GROUP", "LAG", "AGE"}
	switch by {
	case "partition":
		header = []string{"GROUP", "TOPIC", "PARTITION", "CURRENT", "END", "LAG", "AGE"}
	case "topic":
		header = []string{"GROUP", "TOPIC", "LAG", "AGE"}
	}
	var values []*int64
	for _, l := range lags {
		values = append(values, l.Lag)
		row := []string{oneLine(l.Group)}
		switch by {
		case "partition":
			row = append(row, l.Topic, strconv.Itoa(int(*l.Partition)), offsetOrDash(l.Current),
				offsetOrDash(l.End))
		case "topic":
			row = append(row, l.Topic)
		}
		rows = append(rows, append(row, lagText(&l), ageOrDash(l.LagSeconds)))
		if l.Partial {
			values = append(values, nil) // the total is a lower bound too
		}
	}
	if err := writeTotals(out, header, rows, totalLag(values)); err != nil {
		return err
	}
	return printDeletedUnread(out, lags)
}

// printDeletedUnread writes a line for each element of lags whose group has missed records.
func printDeletedUnread(out io.Writer, lags []client.Lag) error {
	for _, l := range lags {
		if l.DeletedUnread == 0 {
			continue
		}
		scope := ""
		switch {
		case l.Partition != nil:
			scope = " of " + client.PartitionName(l.Topic, *l.Partition)
		case l.Topic != "":
			scope = " of " + l.Topic
		}
		_, err := fmt.Fprintf(out, "Deleted before group %s read them: %s%s\n", oneLine(l.Group), client.Plural(l.DeletedUnread, "offset"), scope)
		if err != nil {
			return err
		}
	}
	return nil
}
