package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newCluster() *cobra.Command {
	return commandGroup("cluster", "Inspect and manage the cluster", newClusterDescribe(), newClusterHealth(),
		newClusterRebalance(), newClusterMoves(), newClusterUpgrade(), newClusterVoters(), newClusterRemove(), newClusterRecover())
}

func newClusterDescribe() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:     "describe",
		Short:   "Show the cluster's id, controller, metadata quorum, features and brokers",
		Aliases: []string{"info"},
		Example: `  jocko cluster describe
  jocko cluster describe --bootstrap kafka-1:9092 --json`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return queryPartial(cmd, &conn, format, client.DescribeCluster, printCluster)
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printCluster(w io.Writer, d *client.Cluster) error {
	controller := health.NameIDs("node", d.Controller)
	if d.Controller < 0 {
		controller = paint(w, styleBad, "none") + ": " + client.NoMajority
	}
	fmt.Fprintf(w, "cluster     %s\nprotocol    Kafka %s\ncontroller  %s\n", d.ClusterID,
		d.Protocol, controller)
	var dedicated []string
	for _, c := range d.Controllers {
		dedicated = append(dedicated, fmt.Sprintf("%d (%s)", c.ID, describeNodeState(d, c.Fenced)))
	}
	if len(dedicated) > 0 {
		fmt.Fprintf(w, "            dedicated controllers: %s\n", strings.Join(dedicated, ", "))
	}
	if q := d.Quorum; q != nil {
		fmt.Fprintf(w, "quorum      led by node %d in epoch %d, voters %s, observers %s\n", q.Leader,
			q.LeaderEpoch, client.ListIDs(q.Voters), client.ListIDs(q.Observers))
	}
	features := make(map[string]string, len(d.Features))
	for name, level := range d.Features {
		features[name] = strconv.Itoa(int(level))
	}
	fmt.Fprintf(w, "features    %s\n", orDash(joinConfigs(features)))
	var rows [][]string
	for _, b := range d.Brokers {
		rows = append(rows, []string{
			strconv.Itoa(int(b.ID)), b.Host, strconv.Itoa(int(b.Port)),
			orDash(b.Rack), describeNodeState(d, b.Fenced),
		})
	}
	return writeTable(w, []string{"BROKER", "HOST", "PORT", "RACK", "STATE"}, rows)
}

func describeNodeState(d *client.Cluster, fenced bool) string {
	switch {
	case fenced:
		return "fenced"
	case d.Controller < 0:
		return "unknown" // There is no controller to fence it.
	}
	return "up"
}
