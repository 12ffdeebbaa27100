package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/tool/backup"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newOfflineBackup() *cobra.Command {
	commands := []*cobra.Command{newOfflineBackupCreate(), newOfflineBackupVerify(), newOfflineBackupRestore()}
	for _, cmd := range commands {
		cmd.Args = cobra.MatchAll(rejectOnlineBackups, cmd.Args)
	}
	cmd := commandGroup("offline-backup", "Back up and restore the directories of stopped nodes", commands...)
	cmd.Long = `An offline backup is a copy of a stopped node's directories. Unlike the online backup, an offline
backup also contains passwords and the state of transactions. To back up a running cluster, see
jocko backup.`
	return cmd
}

// rejectOnlineBackups fails if an argument is a URL, or the directory of an online backup. The error does not quote a URL, because
// an invalid one may hold a secret.
func rejectOnlineBackups(_ *cobra.Command, args []string) error {
	for _, arg := range args {
		if bucket.IsURL(arg) {
			return errors.New("an offline backup is a directory, and has no URL: to back up to a bucket, " +
				"set remote.storage.url on every node, and see `jocko backup --help`")
		}
		if url := findDirectoryURL(arg); url != "" {
			return fmt.Errorf("%s holds an online backup: see `jocko backup list %s`", arg, client.ShellQuote(url))
		}
	}
	return nil
}

// nodeFlags selects the directories of a node on this host in the same way as `jocko server`.
type nodeFlags struct {
	server serverFlags
	file   string
}

const nodeFlagsHelp = `Run the command on the node's host, as the broker's user. It finds the node's directories like
jocko server: from --config, the JOCKO_ environment variables and --data (default ./jocko-data).`

func (f *nodeFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.file, "config", "", "the node's properties `file`")
	cmd.Flags().Var(&f.server.data, "data", "the node's only log directory, `DIR`")
}

// load returns the node's static configuration.
func (f *nodeFlags) load() (config.Lookup, error) {
	var args []string
	if f.file != "" {
		args = append(args, f.file)
	}
	loaded, err := f.server.load(args)
	if err != nil {
		return nil, err
	}
	return config.NewBroker(loaded.Static), nil
}

// checkID fails if the configuration has another node ID than a backup.
func (f *nodeFlags) checkID(m *backup.Manifest) error {
	cfg, err := f.load()
	if err != nil {
		return err
	}
	hasID := config.NodeID.IsSet(cfg) || config.BrokerID.IsSet(cfg)
	if id := config.ID(cfg); hasID && id != m.Node {
		return fmt.Errorf("the backup is of node %d, but node.id is %d: restore each node from its own backup", m.Node, id)
	}
	return nil
}

// layout returns the node's directories as absolute paths.
func (f *nodeFlags) layout() (l backup.Layout, err error) {
	cfg, err := f.load()
	if err != nil {
		return l, err
	}
	for _, dir := range append(config.Dirs(cfg), config.MetadataDir(cfg)) { // the last one holds the metadata log
		if l.Metadata = slices.Index(l.Dirs, dir); l.Metadata < 0 {
			l.Metadata, l.Dirs = len(l.Dirs), append(l.Dirs, dir)
		}
	}
	return l, nil
}

// backupResult is one element of the JSON output of the offline-backup commands.
type backupResult struct {
	Backup  string    `json:"backup"`
	Cluster string    `json:"cluster_id"`
	Node    int32     `json:"node"`
	Created time.Time `json:"created"`
	Size    int64     `json:"size"`   // bytes
	Result  string    `json:"result"` // planned, prepared, created, verified, restorable or restored
	// MissingLogs is that of backup.Manifest.
	MissingLogs []string `json:"missing_logs,omitempty"`
}

func printBackups(cmd *cobra.Command, format outputFormat, dirs []string, set []*backup.Manifest, result string) error {
	var results []backupResult
	var rows [][]string
	for i, m := range set {
		if n := len(m.MissingLogs); n > 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s lacks %s for which node %d had no log, such as %s: was every volume mounted?\n",
				dirs[i], count(n, "partition"), m.Node, m.MissingLogs[0])
		}
		results = append(results, backupResult{dirs[i], m.Cluster, m.Node, m.Created, m.Size(), result, m.MissingLogs})
		rows = append(rows, []string{
			oneLine(dirs[i]), m.Cluster, strconv.Itoa(int(m.Node)), m.Created.Format(time.RFC3339), config.HumanBytes(m.Size()), result,
		})
	}
	return format.print(cmd, results, []string{"BACKUP", "CLUSTER", "NODE", "CREATED", "SIZE", "RESULT"}, rows)
}

func newOfflineBackupCreate() *cobra.Command {
	var node nodeFlags
	var format outputFormat
	var prepare, dryRun bool
	cmd := &cobra.Command{
		Use:   "create BACKUP",
		Short: "Copy a stopped node's data to a new directory",
		Long: `Copy all data of a stopped node to the new directory BACKUP: its records, transactions, group
offsets, topics, configs, users, ACLs and quotas. In a cluster, stop all nodes before you back up
any, and back up each to its own directory.

To shorten the downtime, first run the command with --prepare while the node is running. The next
run then copies only the files that have changed. An interrupted run resumes in the same way.

` + nodeFlagsHelp,
		Example: `  jocko offline-backup create /backups/monday --data /var/lib/jocko
  jocko offline-backup create /backups/monday/node-1 --config server.properties --prepare`,
		Args: cobra.MatchAll(requireArgs("BACKUP"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			layout, err := node.layout()
			if err != nil {
				return err
			}
			if dryRun {
				m, err := backup.Plan(layout, args[0], !prepare)
				if err != nil {
					return err
				}
				return printBackups(cmd, format, args, []*backup.Manifest{m}, client.ResultPlanned)
			}
			create, result := backup.Create, "created"
			if prepare {
				create, result = backup.Prepare, "prepared"
			}
			var p backup.Progress
			stop := showByteProgress(cmd.ErrOrStderr(), &p.Done, p.Total.Load)
			m, err := create(cmd.Context(), layout, args[0], &p)
			stop()
			if err != nil {
				return err
			}
			return printBackups(cmd, format, args, []*backup.Manifest{m}, result)
		},
	}
	cmd.Flags().BoolVar(&prepare, "prepare", false, "copy a running node's files in advance; the result cannot be restored yet")
	addDryRunFlag(cmd, &dryRun)
	node.add(cmd)
	format.addFlag(cmd)
	return cmd
}

func newOfflineBackupVerify() *cobra.Command {
	var format outputFormat
	var partial bool
	cmd := &cobra.Command{
		Use:   "verify BACKUP...",
		Short: "Check that the backups of a cluster's nodes are intact and consistent",
		Long: `Check the size and checksum of every file in each BACKUP directory. Also check that the backups
cover all brokers of one cluster, and that no node restarted between its own backup and another
node's backup.`,
		Example: `  jocko offline-backup verify /backups/monday/node-1 /backups/monday/node-2 /backups/monday/node-3
  jocko offline-backup verify /backups/monday/node-1 --partial`,
		Args: requireArgs("BACKUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var set []*backup.Manifest
			var p backup.Progress
			for _, dir := range args {
				m, err := backup.Read(dir)
				if err != nil {
					return err
				}
				set = append(set, m)
				p.Total.Add(m.Size())
			}
			missing, err := backup.CheckSet(set)
			if len(missing) > 0 && !partial {
				return fmt.Errorf("no backup of %s was given: add it, or use --partial", health.NameIDs("broker", missing...))
			}
			stop := showByteProgress(cmd.ErrOrStderr(), &p.Done, p.Total.Load)
			for i := 0; i < len(set) && err == nil; i++ {
				err = set[i].Verify(cmd.Context(), args[i], &p)
			}
			stop()
			if err != nil {
				return err
			}
			return printBackups(cmd, format, args, set, "verified")
		},
	}
	cmd.Flags().BoolVar(&partial, "partial", false, "accept backups of only some of the cluster's brokers")
	format.addFlag(cmd)
	return cmd
}

func newOfflineBackupRestore() *cobra.Command {
	var node nodeFlags
	var format outputFormat
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "restore BACKUP",
		Short: "Copy a backup to a stopped node's empty directories",
		Long: `Copy the backup in the directory BACKUP to a stopped node, and verify every file. The node's
directories must be missing or empty. The node must have as many directories as the original node,
but their paths may differ. If the command is interrupted, the node does not start until you run the
command again.

In a cluster, restore all nodes before you start any. The restored nodes start a new generation of
the cluster, which rejects every node that was not restored. A running cluster likewise rejects a
restored node: start that node with empty directories instead.

The restored cluster deletes no old records until you run jocko config unset cluster
log.retention.hold, because they may have outlived their retention since the backup.

` + nodeFlagsHelp,
		Example: `  jocko offline-backup restore /backups/monday/node-1 --config server.properties
  jocko offline-backup restore /backups/monday --data /var/lib/jocko --dry-run`,
		Args: cobra.MatchAll(requireArgs("BACKUP"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error { return restoreNode(cmd, args, &node, format, dryRun) },
	}
	addDryRunFlag(cmd, &dryRun)
	node.add(cmd)
	format.addFlag(cmd)
	return cmd
}

func restoreNode(cmd *cobra.Command, args []string, node *nodeFlags, format outputFormat, dryRun bool) error {
	layout, err := node.layout()
	if err != nil {
		return err
	}
	m, err := backup.Read(args[0])
	if err != nil {
		return err
	}
	if err := node.checkID(m); err != nil {
		return err
	}
	var p backup.Progress
	stop, result := showByteProgress(cmd.ErrOrStderr(), &p.Done, m.Size), "restorable"
	switch err = m.CheckTarget(args[0], layout); {
	case err != nil:
	case dryRun:
		err = m.Verify(cmd.Context(), args[0], &p)
	default:
		result = "restored"
		err = m.Restore(cmd.Context(), args[0], layout, &p)
	}
	stop()
	if err != nil {
		return err
	}
	return printBackups(cmd, format, args, []*backup.Manifest{m}, result)
}
