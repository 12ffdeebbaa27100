package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newQuarantine() *cobra.Command {
	return commandGroup("quarantine", "List and remove quarantined directories",
		newQuarantineList(), newQuarantineRemove(), newQuarantineMetadata())
}

// quarantineFlags holds the flags that `quarantine list` and `quarantine remove` share.
type quarantineFlags struct {
	conn   connection
	format outputFormat
	broker int32
}

func (f *quarantineFlags) add(cmd *cobra.Command) {
	cmd.Flags().Int32Var(&f.broker, "broker", -1, "only the broker with this `id`")
	f.conn.addFlags(cmd)
	f.format.addFlag(cmd)
}

// list returns the quarantined directories of the selected brokers.
func (f *quarantineFlags) list(ctx context.Context, adm client.Client) ([]client.QuarantinedDir, error) {
	ctx, cancel := context.WithTimeout(ctx, f.conn.timeout)
	defer cancel()
	if f.broker < 0 {
		return client.ListQuarantined(ctx, adm, nil)
	}
	return client.ListQuarantined(ctx, adm, []int32{f.broker})
}

func printQuarantined(out io.Writer, dirs []client.QuarantinedDir) error {
	var rows [][]string
	for _, q := range dirs {
		rows = append(rows, []string{
			strconv.Itoa(int(q.Broker)), oneLine(q.Dir), oneLine(q.Name), config.HumanBytes(q.Size), orDash(q.KeepReason),
		})
	}
	return writeTable(out, []string{"BROKER", "DIR", "NAME", "SIZE", "KEEP BECAUSE"}, rows)
}

func newQuarantineList() *cobra.Command {
	var f quarantineFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the partition directories that brokers keep but do not serve",
		Long: `List the partition directories that the running brokers keep but do not serve: corrupt, stale or
reassigned replicas, whose names end in -stray, and directories of unknown topics. Retention does
not free their space. The last column shows why one cannot be compared with the replicas of its
partition. "jocko quarantine remove --dry-run" compares the others.`,
		Example: `  jocko quarantine list
  jocko quarantine list --broker 2 --json`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return queryPartial(cmd, &f.conn, f.format, f.list, printQuarantined)
		},
	}
	f.add(cmd)
	f.conn.addWatchFlags(cmd)
	return cmd
}

type quarantineRemove struct {
	quarantineFlags
	consent    consent
	all, force bool
}

// quarantineRemoval is one element of `quarantine remove --format json`.
type quarantineRemoval struct {
	client.QuarantinedDir
	Result string `json:"result"` // removed, would be removed or kept
	Error  string `json:"error,omitempty"`
	// Unique holds the offsets that no in-sync replica has. It is set with --force or --dry-run.
	Unique []client.Loss `json:"unique,omitempty"`

	err error
}

func newQuarantineRemove() *cobra.Command {
	var c quarantineRemove
	cmd := &cobra.Command{
		Use:   "remove [NAME...]",
		Short: "Permanently delete quarantined directories",
		Long: `Permanently delete quarantined directories. The brokers keep running.

The broker reads each directory and compares it with the in-sync replicas of its partition. If it
holds intact records that they do not have, it is kept and the command fails. --force lists the
offsets of those records and then deletes it anyway. The command requires ALTER on the cluster.`,
		Example: `  jocko quarantine remove --all --dry-run
  jocko quarantine remove orders-3.5f1c0d9be2a34477a1b06c1d0e9f8a72-stray
  jocko quarantine remove --all --broker 2 --yes`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if c.all == (len(args) > 0) {
				return usagef("give either NAME or --all")
			}
			return c.conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				return c.run(ctx, cmd, adm, args)
			})
		},
	}
	cmd.Flags().BoolVar(&c.all, "all", false, "remove all quarantined directories")
	cmd.Flags().BoolVar(&c.force, "force", false, "also remove directories that may hold the only copy of some records")
	c.consent.addFlags(cmd)
	c.add(cmd)
	return cmd
}

func (c *quarantineRemove) run(ctx context.Context, cmd *cobra.Command, adm client.Client, names []string) error {
	// Each broker checks its own removals, so those that are up need not wait for the others.
	var incomplete client.Incomplete
	dirs, err := c.list(ctx, adm)
	if err := incomplete.Absorb(err); err != nil {
		return err
	}
	for _, name := range names {
		if !slices.ContainsFunc(dirs, func(q client.QuarantinedDir) bool { return q.Name == name }) {
			return errors.Join(fmt.Errorf("no quarantined directory is named %s: see `jocko quarantine list`", name), incomplete.Err())
		}
	}
	dirs = slices.DeleteFunc(dirs, func(q client.QuarantinedDir) bool { return !c.all && !slices.Contains(names, q.Name) })
	results := c.plan(ctx, cmd.ErrOrStderr(), adm, dirs)
	describeLoss := func(w io.Writer) (string, error) {
		return "Permanently delete these directories?", printQuarantined(w, dirs)
	}
	if len(dirs) > 0 {
		if err := c.consent.confirm(cmd, describeLoss); err != nil {
			return err
		}
	}
	var rows [][]string
	var errs []error
	for i := range results {
		r := &results[i]
		if r.err == nil && !c.consent.dryRun {
			r.Result = "removed"
			r.err = client.RemoveQuarantined(ctx, adm, &r.QuarantinedDir, c.force, r.Unique)
		}
		if r.err != nil {
			r.Result = "kept"
			r.Error = errorText(r.err)
			errs = append(errs, fmt.Errorf("%s: %w", r.Name, r.err))
		}
		rows = append(rows, []string{strconv.Itoa(int(r.Broker)), oneLine(r.Name), config.HumanBytes(r.Size), r.Result})
	}
	errs = append(errs, c.format.print(cmd, results, []string{"BROKER", "NAME", "SIZE", "RESULT"}, rows))
	return joinIncomplete(errors.Join(errs...), &incomplete)
}

// plan lists the offsets that a forced removal would lose. Without --force or --dry-run it sends no request, because
// the removal itself compares the records.
func (c *quarantineRemove) plan(ctx context.Context, out io.Writer, adm client.Client, dirs []client.QuarantinedDir,
) []quarantineRemoval {
	results := []quarantineRemoval{}
	for _, q := range dirs {
		r := quarantineRemoval{QuarantinedDir: q, Result: "would be removed"}
		if c.force || c.consent.dryRun {
			r.Unique, r.err = client.PlanRemoval(ctx, adm, &q, c.force)
		}
		if r.err == nil && len(r.Unique) > 0 {
			fmt.Fprintf(out, "%s on broker %d holds records that no in-sync replica has, at these offsets:\n", oneLine(q.Name), q.Broker)
			for _, l := range r.Unique {
				fmt.Fprintf(out, "  %d-%d\n", l.From, l.To-1)
			}
		}
		results = append(results, r)
	}
	return results
}

// metadataQuarantine is the output of `quarantine metadata --format json`.
type metadataQuarantine struct {
	Directory   string `json:"directory"`
	Quarantined string `json:"quarantined"` // the new path; empty in a dry run
}

func newQuarantineMetadata() *cobra.Command {
	var format outputFormat
	var consent consent
	var flags nodeFlags
	var force bool
	cmd := &cobra.Command{
		Use:   "metadata",
		Short: "Quarantine a stopped node's metadata log, so that it fetches a new one",
		Long: `Quarantine the metadata log of a stopped node. At its next start, the node fetches the metadata from
the other nodes and keeps its partitions. Use this if the log is corrupt, or is from before a quorum
recovery. The rest of the cluster must be running and have a controller.

The command is rejected if the log lists no other node, because it may be the only copy. --force
overrides this for a log that is too corrupt to list them. To undo the command, rename the
directory back before you start the node.

If metadata.log.dir is not one of log.dirs, "jocko quarantine list" does not show the quarantined
log. Delete it yourself once the node has rejoined.

` + nodeFlagsHelp,
		Example: `  jocko quarantine metadata --data /var/lib/jocko`,
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			layout, err := flags.layout()
			if err != nil {
				return err
			}
			r := metadataQuarantine{Directory: filepath.Join(layout.Dirs[layout.Metadata], raft.DirName)}
			_, err = node.QuarantineMetadata(vfs.OS(), layout.Dirs[0], r.Directory, force, false)
			text := r.Directory + " would be quarantined"
			if err == nil && !consent.dryRun {
				describeLoss := func(io.Writer) (string, error) {
					if isInScript(cmd) && !force { // the other nodes have the metadata
						return "", nil
					}
					return "Quarantine " + r.Directory + "? Once the node starts, any metadata that exists only in this log is lost.", nil
				}
				if err = consent.require(cmd, describeLoss); err == nil {
					r.Quarantined, err = node.QuarantineMetadata(vfs.OS(), layout.Dirs[0], r.Directory, force, true)
					text = "The metadata log is now " + r.Quarantined + ". Start the node.\n" +
						"To undo this, rename it to " + r.Directory + " before you start the node."
				}
			}
			switch {
			case err != nil:
				return err
			case format.json():
				return writeJSON(cmd.OutOrStdout(), r)
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
			return err
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "quarantine the log even if it lists no other node")
	flags.add(cmd)
	consent.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
