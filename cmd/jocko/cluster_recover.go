package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/node"
)

func newClusterRecover() *cobra.Command {
	var format outputFormat
	var consent consent
	var execute bool
	cmd := &cobra.Command{
		Use:   "recover [DIR]",
		Short: "Recover the cluster from one node after losing a majority of voters",
		Long: `Make a surviving node the only voter of the metadata quorum. Use this when the cluster cannot elect
a controller because a majority of voters have permanently lost their disks. Stop the node first.

DIR is the node's metadata.log.dir, or its first log directory (default ./jocko-data). Without
--execute, the command prints the last term and entry of the metadata log and changes nothing. If
several nodes survive, choose the one with the highest term, then the highest entry. Metadata that
exists only on the other nodes is lost.

"Recovering from quorum loss" in docs/manual/monitor.md has the steps before and after recovery.`,
		Example: `  jocko cluster recover /var/lib/jocko
  jocko cluster recover /var/lib/jocko --execute`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := metadataDir(vfs.OS(), args)
			consent.dryRun = !execute
			if err := consent.require(cmd, func(w io.Writer) (string, error) { return describeQuorumRecovery(w, dir) }); err != nil {
				return err
			}
			found, err := node.Recover(vfs.OS(), dir, execute)
			if err != nil {
				return err
			}
			r := recovery{dir, found.LastTerm, found.LastIndex, found.Voters, execute}
			if format.json() {
				return writeJSON(cmd.OutOrStdout(), r)
			}
			return r.print(cmd.OutOrStdout())
		},
	}
	addExecuteFlag(cmd, &execute, "perform the recovery")
	consent.addYesFlag(cmd)
	format.addFlag(cmd)
	return cmd
}

// describeQuorumRecovery writes what a recovery from the metadata log in dir would lose, and returns the prompt.
func describeQuorumRecovery(w io.Writer, dir string) (string, error) {
	found, err := node.Recover(vfs.OS(), dir, false)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(w, "The voters are %s. This node's metadata log ends at term %d, entry %d.\n",
		strings.Join(found.Voters, ", "), found.LastTerm, found.LastIndex)
	fmt.Fprintln(w, "Any later changes to topics, configs, users and ACLs exist only on the other nodes, and will be lost.")
	return "Make this node the only voter?", nil
}

// recovery is the result of `jocko cluster recover`.
type recovery struct {
	Directory string   `json:"directory"`
	LastTerm  uint64   `json:"last_term"`
	LastEntry uint64   `json:"last_entry"`
	Voters    []string `json:"voters"` // before recovery
	Recovered bool     `json:"recovered"`
}

func (r recovery) print(w io.Writer) error {
	next := "Nothing was changed. If a majority of these voters are permanently lost, add --execute."
	if r.Recovered {
		next = `This node is now the only voter. Start it.

Before you start any other node, change its configuration:
  - set cluster.join to this node
  - remove cluster.bootstrap.expect
Otherwise, empty nodes may discover only each other and bootstrap a second cluster.`
	}
	_, err := fmt.Fprintf(w, "last term   %d\nlast entry  %d\nvoters      %s\n\n%s\n", r.LastTerm, r.LastEntry,
		strings.Join(r.Voters, ", "), next)
	return err
}
