package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newClusterRemove() *cobra.Command {
	var conn connection
	var format outputFormat
	var consent consent
	var force bool
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Permanently remove a node from the cluster",
		Long: `Permanently remove a node: unregister it, remove it from the metadata quorum and stop replicating
metadata to it. Stop the node first. If it restarts with its data, it rejoins the cluster.

The removal is rejected while any partition has a replica on the node, and the error lists those
partitions. jocko broker decommission moves them, and also removes the node. --force leaves them
under-replicated, and loses any records that exist only on this node.`,
		Example: `  jocko cluster remove 3`,
		Args:    cobra.MatchAll(requireArgs("NODE"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := parseNodeID(args[0])
			if err != nil {
				return &usageError{err}
			}
			describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
				plan, err := client.PlanNodeRemoval(ctx, adm, id, force)
				if err != nil || plan.Lost == 0 && isInScript(cmd) {
					return "", err
				}
				fmt.Fprintf(w, "The removal leaves %s under-replicated, and %d without a complete copy.\n",
					count(plan.UnderReplicated, "partition"), plan.Lost)
				return fmt.Sprintf("Remove node %d, and lose the records that exist only on it?", id), nil
			}
			if force {
				if err := consent.requireOnCluster(cmd, &conn, describeLoss); err != nil {
					return err
				}
			}
			remove := func(ctx context.Context, adm client.Client) (*client.NodeRemoval, error) {
				if consent.dryRun {
					return client.PlanNodeRemoval(ctx, adm, id, force)
				}
				return client.RemoveNode(ctx, adm, id, force)
			}
			return query(cmd, &conn, format, remove, func(out io.Writer, done *client.NodeRemoval) error {
				if done.UnderReplicated+done.Lost > 0 {
					fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s left under-replicated, %d without a complete copy\n",
						client.Plural(int64(done.UnderReplicated), "partition"), done.Lost)
				}
				_, err := fmt.Fprintf(out, "node %d %s\n", done.Node, describeResult(done.Result, "removed"))
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "remove the node even if partitions have replicas on it")
	consent.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
