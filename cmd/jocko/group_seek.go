package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const groupSeekLong = `Move the committed offsets of a group that has no members, like rpk group seek.

Unlike jocko group reset-offsets, which has more options, this command needs no --execute to
commit the new offsets. Without --topics, it moves every partition for which the
group has a committed offset.

As in rpk, a number is a Unix time, and not an offset: see jocko help times.`

func newGroupSeek() *cobra.Command {
	var c groupReset
	var to string
	cmd := &cobra.Command{
		Use:   "seek GROUP",
		Short: "Move a group's committed offsets to the start, the end or a time",
		Long:  groupSeekLong,
		Example: `  jocko group seek payments --to start
  jocko group seek payments --to 2h --topics orders,refunds --dry-run`,
		Args:              cobra.MatchAll(requireArgs("GROUP"), maxArgs(1)),
		ValidArgsFunction: completeGroups(&c.conn, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			target, err := parseSeekTarget(to, time.Now())
			if err != nil {
				return usagef("--to: %w", err)
			}
			for i, topic := range c.topics {
				if strings.Contains(topic, ":") {
					return usagef("--topics: %q is not a topic name; to select partitions, use jocko group reset-offsets", topic)
				}
				c.topics[i] = topic + ":all" // as in rpk, never a partition
			}
			return c.reset(cmd, args, target)
		},
	}
	f := cmd.Flags()
	f.StringVar(&to, "to", "", "new `position`: start, end, or the first record at or after a TIME (see jocko help times)")
	f.StringSliceVar(&c.topics, "topics", nil, "move only these `topics`, comma separated")
	c.consent.addFlags(cmd)
	addFlagAliases(cmd, "topics", "topic")
	cmd.MarkFlagsOneRequired("to")
	completeValues(cmd, "to", "start", "end")
	completeTopicFlag(cmd, &c.conn, "topics")
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

// parseSeekTarget parses --to.
func parseSeekTarget(s string, now time.Time) (client.ResetTarget, error) {
	at, err := parseTime(s, now)
	_, notNumber := strconv.ParseInt(s, 10, 64)
	switch {
	case notNumber == nil && (err != nil || at == 0):
		return client.ResetTarget{}, fmt.Errorf("%s is not a Unix time of 10, 13, 16 or 19 digits; "+
			"for an offset, use jocko group reset-offsets --to-offset", s)
	case err != nil:
		return client.ResetTarget{}, err
	case at == client.AtEarliest:
		return client.ResetTarget{Kind: client.ResetToEarliest}, nil
	case at == client.AtLatest:
		return client.ResetTarget{Kind: client.ResetToLatest}, nil
	}
	return client.ResetTarget{Kind: client.ResetToTime, N: at}, nil
}
