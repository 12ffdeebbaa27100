package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newBroker() *cobra.Command {
	return commandGroup("broker", "List brokers and take them out of service",
		newBrokerList(), newBrokerDecommission(), newBrokerMaintenance(), newBrokerSafeToStop())
}

func newBrokerDecommission() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "decommission ID",
		Short: "Move all replicas off a broker and remove it from the cluster",
		Long: `Move all replicas off a broker and take it out of the metadata quorum. When the command has
finished, stop the node: the cluster then removes it. The broker may already be dead, as long as its
partitions have other replicas.

Nothing moves if the other brokers are too few, are in too few racks or lack the space.`,
		Example: `  jocko broker decommission 4
  jocko broker decommission 4 --dry-run
  jocko broker decommission 4 --cancel`,
		Args: cobra.MatchAll(requireArgs("ID"), maxArgs(1)),
	}
	o := newOperation(cmd, balance.Decommission)
	cmd.Flags().BoolVar(&o.AllowFewerRacks, "allow-fewer-racks", false, "accept that partitions span fewer racks afterwards")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if o.Broker, err = parseNodeID(args[0]); err != nil {
			return &usageError{err}
		}
		return o.run(cmd, fmt.Sprintf("decommissioning of broker %d", o.Broker),
			fmt.Sprintf("broker %d is decommissioned; the cluster removes it once it has stopped", o.Broker))
	}
	return cmd
}

func newBrokerMaintenance() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "maintenance ID",
		Short: "Move leadership off a broker until its maintenance ends",
		Long: `Put a broker into maintenance. It keeps its replicas, but leads only the partitions that no other
broker can lead, even after a restart. Meanwhile no reassignments start, and the broker is not treated
as dead however long it is down. --end returns partition leadership.`,
		Example: `  jocko broker maintenance 2
  jocko broker maintenance 2 --end`,
		Args: cobra.MatchAll(requireArgs("ID"), maxArgs(1)),
	}
	o := newOperation(cmd, balance.Maintenance)
	cmd.Flags().Lookup("cancel").Usage = "end the maintenance"
	addFlagAliases(cmd, "cancel", "end")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if o.Broker, err = parseNodeID(args[0]); err != nil {
			return &usageError{err}
		}
		return o.run(cmd, fmt.Sprintf("maintenance of broker %d", o.Broker), fmt.Sprintf("broker %d is in maintenance", o.Broker))
	}
	return cmd
}

func newBrokerSafeToStop() *cobra.Command {
	var conn connection
	var format outputFormat
	var wait time.Duration
	var ignoreUnreplicated bool
	cmd := &cobra.Command{
		Use:   "safe-to-stop ID...",
		Short: "Check that stopping brokers leaves the cluster available",
		Long: `Check that every partition keeps min.insync.replicas, and the metadata quorum its majority, if the
given brokers stop together. A replica with a fault, such as a corrupt log or a full disk, does not
count. The exit code is 0 if it is safe, and 1 otherwise.`,
		Example: `  jocko broker safe-to-stop 2
  jocko broker safe-to-stop 2 --wait 10m`,
		Args: requireArgs("ID"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			ids := make([]int32, len(args))
			for i, arg := range args {
				if ids[i], err = parseNodeID(arg); err != nil {
					return &usageError{err}
				}
			}
			var check *client.StopCheck
			err = conn.retryUntil(cmd, wait, func(ctx context.Context, adm client.Client) (problems []string, err error) {
				if check, err = client.CheckStop(ctx, adm, ids, ignoreUnreplicated); err != nil {
					return nil, err
				}
				return check.Problems, nil
			})
			switch {
			case err != nil:
				return err
			case format.json():
				err = writeJSON(cmd.OutOrStdout(), check)
			case check.Safe:
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "safe to stop %s\n", health.NameIDs("broker", ids...))
			}
			return errors.Join(err, problemsError("not safe to stop", check.Problems))
		},
	}
	cmd.Flags().DurationVar(&wait, "wait", 0, "wait up to this long for it to become safe")
	cmd.Flags().BoolVar(&ignoreUnreplicated, "ignore-unreplicated", false, "accept that partitions with a single replica go offline")
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
