package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newClusterVoters() *cobra.Command {
	var conn connection
	var format outputFormat
	var add, remove nodeID
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "voters",
		Short: "Show or change the voters of the metadata quorum",
		Long: `Show the nodes that replicate the cluster metadata. One voter is the leader, and a majority of
voters must acknowledge each change. Observers replicate the metadata but do not vote.

The cluster automatically chooses 1, 3 or 5 voters and replaces failed ones. --remove demotes a
voter until --add promotes it again. The promotion may be deferred until another voter leaves.`,
		Example: `  jocko cluster voters
  jocko cluster voters --remove 3`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !add.isSet && !remove.isSet {
				if dryRun {
					return usagef("--dry-run requires --add or --remove")
				}
				return queryPartial(cmd, &conn, format, client.DescribeLastKnownVoters, printVoters)
			}
			node, participle := add.id, "added"
			apply, plan := client.AddVoter, client.PlanAddVoter
			if remove.isSet {
				node, participle = remove.id, "removed"
				apply, plan = client.RemoveVoter, client.PlanRemoveVoter
			}
			change := func(ctx context.Context, adm client.Client) (*client.VoteChange, error) {
				if dryRun {
					return plan(ctx, adm, node)
				}
				return apply(ctx, adm, node)
			}
			return query(cmd, &conn, format, change, func(out io.Writer, done *client.VoteChange) error {
				_, err := fmt.Fprintf(out, "vote of node %d %s\n", done.Node, describeResult(done.Result, participle))
				return err
			})
		},
	}
	cmd.Flags().Var(&add, "add", "promote node `N` to voter")
	cmd.Flags().Var(&remove, "remove", "demote node `N` to observer")
	addDryRunFlag(cmd, &dryRun)
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("add", "remove", "watch")
	return cmd
}

func printVoters(w io.Writer, nodes []client.QuorumNode) error {
	var rows [][]string
	for _, n := range nodes {
		id := strconv.Itoa(int(n.Node))
		if n.Node < 0 { // The node has left the cluster and is about to be removed.
			id = "-"
		}
		rows = append(rows, []string{
			id, n.Role, dashIfNegative(n.Lag), sinceCaughtUp(n),
			orDash(n.Address), orDash(n.Directory),
		})
	}
	return writeTable(w, []string{"NODE", "ROLE", "LAG", "CAUGHT-UP", "ADDRESS", "DIRECTORY"}, rows)
}

// sinceCaughtUp formats the time since the node was last caught up with the metadata log.
func sinceCaughtUp(n client.QuorumNode) string {
	if n.CaughtUp < 0 {
		return "-"
	}
	ago := time.Since(time.UnixMilli(n.CaughtUp)).Round(time.Second)
	if ago < 2*time.Second { // The leader contacts each node several times a second.
		return "now"
	}
	return ago.String() + " ago"
}

// nodeID is a flag value that holds a node ID.
type nodeID struct {
	id    int32
	isSet bool
}

func (n *nodeID) String() string { return "" }
func (n *nodeID) Type() string   { return "node" }

// Set implements pflag.Value. It fails if s is not a node ID.
func (n *nodeID) Set(s string) error {
	id, err := parseNodeID(s)
	n.id, n.isSet = id, true
	return err
}

func parseNodeID(s string) (int32, error) {
	id, err := strconv.ParseInt(s, 10, 32)
	if err != nil || id < 0 {
		return 0, fmt.Errorf("want a node ID, as shown by jocko cluster voters, not %q", s)
	}
	return int32(id), nil
}
