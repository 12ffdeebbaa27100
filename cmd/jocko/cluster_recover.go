package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/vfs"
)

func newClusterRecover() *cobra.Command {
	var format outputFormat
	var force bool
	cmd := &cobra.Command{
		Use:   "recover [DIR]",
		Short: "Go on with one node after most voters were lost for good",
		Long: `Makes a node that is left the only one that votes on the metadata. It is for a cluster that can't
elect a controller any more, because the disks of most voters are lost for good. Stop the node first.

DIR is the node's metadata.log.dir, or its first log dir (default ./jocko-data). Without --force the
command says how much of the metadata is there, and changes nothing. If several nodes are left, choose
the one with the latest term, and among those the one with the latest entry: what only the others know
is lost.

docs/cluster.md says what to do before and after.`,
		Example: `  jocko cluster recover /var/lib/jocko
  jocko cluster recover /var/lib/jocko --force`,
		Args: atMost(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := metadataFolder(vfs.OS(), args)
			found, err := node.Recover(vfs.OS(), dir, force)
			if err != nil {
				return err
			}
			r := recovery{dir, found.LastTerm, found.LastIndex, found.Voters, force}
			if format.json() {
				return writeJSON(cmd.OutOrStdout(), r)
			}
			return r.print(cmd.OutOrStdout())
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "do it")
	format.addFlag(cmd)
	return cmd
}

// recovery is what the command found, and did.
type recovery struct {
	Directory string   `json:"directory"`
	LastTerm  uint64   `json:"last_term"`
	LastEntry uint64   `json:"last_entry"`
	Voters    []string `json:"voters"` // before
	Recovered bool     `json:"recovered"`
}

func (r recovery) print(w io.Writer) error {
	next := "Nothing was changed. If most of these voters are lost for good, add --force."
	if r.Recovered {
		next = `This node is the only voter now. Start it.

Before you start any other node, change its configuration:
  - set cluster.join to this node
  - remove cluster.bootstrap.expect
Otherwise empty nodes may find only each other, and begin a second cluster.`
	}
	_, err := fmt.Fprintf(w, "last term   %d\nlast entry  %d\nvoters      %s\n\n%s\n", r.LastTerm, r.LastEntry,
		strings.Join(r.Voters, ", "), next)
	return err
}
