package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

type logDirs struct {
	conn    connection
	format  outputFormat
	topics  []string
	brokers []int32
	long    bool
}

func newLogDirs() *cobra.Command {
	var c logDirs
	cmd := &cobra.Command{
		Use:   "log-dirs",
		Short: "Show brokers' log directories and partition sizes",
		Long: `Show brokers' log directories, the sizes of their partitions, and the free space
on their disks.

A log's lag is how far its end offset is behind the high watermark. For a future log, which is
being moved into the directory, it is the distance to the log it will replace. If a directory is
offline, the command prints the available information and then fails.`,
		Example: `  jocko log-dirs
  jocko log-dirs --topics orders --topics refunds-3 --long
  jocko log-dirs --brokers 1,2 --format json`,
		Args: maxArgs(0),
		RunE: c.run,
	}
	f := cmd.Flags()
	f.StringArrayVar(&c.topics, "topics", nil, "only "+partitionSelectionHelp)
	f.Int32SliceVar(&c.brokers, "brokers", nil, "`ids` of the brokers to query (default all)")
	f.BoolVarP(&c.long, "long", "l", false, "also print a line for each partition")
	completeTopicFlag(cmd, &c.conn, "topics")
	c.conn.addFlags(cmd)
	c.conn.addWatchFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *logDirs) run(cmd *cobra.Command, _ []string) error {
	selection, err := parseSelection(c.topics)
	if err != nil {
		return usagef("--topics: %w", err)
	}
	describe := func(ctx context.Context, adm client.Client) (dirs []client.LogDir, failed, err error) {
		topics, err := selection.lookup(ctx, adm)
		if err != nil {
			return nil, nil, err
		}
		dirs, err = client.DescribeLogDirs(ctx, adm, c.brokers, topics)
		for _, d := range dirs {
			if d.Error != "" {
				failed = errors.Join(failed, fmt.Errorf("%s of broker %d is offline: %s", d.Dir, d.Broker, d.Error))
			}
		}
		return dirs, failed, err
	}
	return queryPartialItems(cmd, &c.conn, c.format, describe, c.print)
}

func (c *logDirs) print(out io.Writer, dirs []client.LogDir) error {
	var rows, logs [][]string
	var size int64
	for i := range dirs {
		d := &dirs[i]
		size += d.Size()
		state := "online"
		if d.Error != "" {
			state = "offline"
		}
		broker := strconv.Itoa(int(d.Broker))
		rows = append(rows, []string{
			broker, oneLine(d.Dir), state, strconv.Itoa(len(d.Partitions)), config.HumanBytes(d.Size()),
			bytesOrDash(d.Usable), bytesOrDash(d.Total),
		})
		for _, p := range d.Partitions {
			kind := "current"
			if p.Future {
				kind = "future"
			}
			logs = append(logs, []string{
				broker, oneLine(d.Dir), p.Topic, strconv.Itoa(int(p.Partition)),
				strconv.FormatInt(p.Size, 10), strconv.FormatInt(p.Lag, 10), kind,
			})
		}
	}
	err := writeTotals(out, []string{"BROKER", "DIR", "STATE", "LOGS", "SIZE", "FREE", "DISK"}, rows,
		count(len(logs), "log"), config.HumanBytes(size))
	if err != nil || !c.long {
		return err
	}
	fmt.Fprintln(out)
	return writeTable(out, []string{"BROKER", "DIR", "TOPIC", "PARTITION", "BYTES", "LAG", "LOG"},
		logs)
}

func bytesOrDash(n *int64) string {
	if n == nil {
		return "-"
	}
	return config.HumanBytes(*n)
}
