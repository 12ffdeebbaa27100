package main

import (
	"io"
	"net"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newBrokerList() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List brokers with their state, partitions and disk usage",
		Long: `List the registered brokers. STATE is up, fenced, maintenance, decommissioning or unknown, or the
broker's most severe fault, such as disk-full. LEADERS and REPLICAS count the partitions of the topics
that you may describe. SIZE is the size of all logs on a broker, and FREE the free space of its disks.
RELEASE is its version of Jocko.`,
		Example: `  jocko broker list
  jocko broker list --watch`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return queryPartial(cmd, &conn, format, client.ListBrokerHealth, printBrokers)
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printBrokers(out io.Writer, brokers []client.BrokerListing) error {
	var rows [][]string
	var replicas int
	var sizes []*int64
	for _, b := range brokers {
		role := "-"
		if b.Controller {
			role = "controller"
		}
		rows = append(rows, []string{
			strconv.Itoa(int(b.ID)), net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), orDash(oneLine(b.Rack)), role, b.State,
			strconv.Itoa(b.Leaders), strconv.Itoa(b.Replicas), sizeText(b.Size), sizeText(b.Free), orDash(oneLine(b.Release)),
		})
		replicas += b.Replicas
		sizes = append(sizes, b.Size)
	}
	return writeTotals(out, []string{"BROKER", "ADDRESS", "RACK", "ROLE", "STATE", "LEADERS", "REPLICAS", "SIZE", "FREE", "RELEASE"}, rows,
		count(len(brokers), "broker"), count(replicas, "replica"), totalSize(sizes))
}
