package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/health"
	"github.com/travisjeffery/jocko/internal/tool/backup"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newBackup() *cobra.Command {
	commands := []*cobra.Command{
		newBackupStatus(), newBackupCheckpoint(), newBackupList(), newBackupVerify(), newBackupRestore(), newBackupExport(), newBackupReset(),
		newBackupCreate(),
	}
	for _, cmd := range commands {
		cmd.Args = cobra.MatchAll(checkBucketArgs, cmd.Args)
	}
	return commandGroup("backup", "Back up and restore topics, clusters and nodes", commands...)
}

// selectsOnline reports whether a command line has a URL or a flag of the online backup. It fails if it also has an offline flag.
func selectsOnline(cmd *cobra.Command, args []string, offlineFlags ...string) (bool, error) {
	var online, offline string
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		switch {
		case !f.Changed, f.Name == dryRunFlag, f.Name == "format", f.Name == "json":
		case slices.Contains(offlineFlags, f.Name):
			offline = "--" + f.Name
		default:
			online = "--" + f.Name
		}
	})
	if slices.ContainsFunc(args, bucket.IsURL) {
		online = "a URL"
	}
	if online != "" && offline != "" {
		return false, usagef("%s is for an offline backup in a directory, and %s for the online backup", offline, online)
	}
	return online != "", nil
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

// backupResult is one element of the JSON output of the backup commands.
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

func newBackupCreate() *cobra.Command {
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
		Example: `  jocko backup create /backups/monday --data /var/lib/jocko
  jocko backup create /backups/monday/node-1 --config server.properties --prepare`,
		Args: cobra.MatchAll(requireArgs("BACKUP"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if bucket.IsURL(args[0]) {
				return usagef("this command writes only to a directory: to back up to a bucket, set remote.storage.url on every node")
			}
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

func newBackupVerify() *cobra.Command {
	var format outputFormat
	var partial bool
	var selected checkpointFlags
	var topics []string
	cmd := &cobra.Command{
		Use:   "verify URL | BACKUP...",
		Short: "Check that a backup is intact",
		Long: `With a URL, download a checkpoint of the online backup and the deleted topics before it, and check
every checksum. A missing or corrupt object is an error. A partition that is late is only listed.

` + bucketHelp + `

With the directories of offline backups, check the size and checksum of every file, that they cover
all brokers of one cluster, and that no node restarted between its own backup and another's.`,
		Example: `  jocko backup verify s3://backups/prod
  jocko backup verify /backups/monday/node-1 /backups/monday/node-2 /backups/monday/node-3
  jocko backup verify /backups/monday/node-1 --partial`,
		Args: requireArgs("URL or BACKUP"),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch isOnline, err := selectsOnline(cmd, args, "partial"); {
			case err != nil:
				return err
			case isOnline && (len(args) > 1 || !bucket.IsURL(args[0])):
				return usagef("to verify the online backup, give its URL as the only argument, and name topics with --topic")
			case isOnline:
				return verifyBucket(cmd, format, args[0], selected, topics)
			}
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
	cmd.Flags().StringSliceVar(&topics, "topic", nil, "verify only the topic with this `name` or ID (repeatable)")
	selected.add(cmd)
	format.addFlag(cmd)
	return cmd
}

func newBackupRestore() *cobra.Command {
	var node nodeFlags
	var online onlineRestore
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "restore [URL | BACKUP]",
		Short: "Restore topics from the online backup, or a node from an offline one",
		Long: `With --topic or --all, restore topics and their group offsets from the online backup into a running
cluster. Records keep their offsets, and nothing is overwritten. The brokers read URL, by default
their remote.storage.url, with their own credentials. Clients do not see a topic until it is complete.
Ctrl-C only stops waiting: run the same command to wait again, or add --cancel to stop the work.

With the directory BACKUP, copy an offline backup to a stopped node, and verify every file. The node's
directories must be missing or empty. Their paths may differ from the original ones, but not their
number. If the command is interrupted, the node does not start until it is run again.
In a cluster, restore all nodes before you start any. The restored nodes start a new generation of
the cluster, which rejects every node that was not restored. A running cluster likewise rejects a
restored node: start it with empty directories instead.
` + nodeFlagsHelp,
		Example: `  jocko backup restore --topic orders
  jocko backup restore --topic orders --as orders-before --at 2h
  jocko backup restore s3://backups/prod --all --dry-run
  jocko backup restore /backups/monday/node-1 --config server.properties`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch isOnline, err := selectsOnline(cmd, args, "config", "data"); {
			case err != nil:
				return err
			case isOnline || len(args) == 0:
				return online.run(cmd, args, format)
			}
			if _, err := os.Stat(args[0]); errors.Is(err, fs.ErrNotExist) && args[0] == filepath.Base(args[0]) {
				return fmt.Errorf("there is no directory %s: to restore a topic from the online backup, use --topic %[1]s", args[0])
			}
			return restoreNode(cmd, args, &node, format, online.confirmation.dryRun)
		},
	}
	online.addFlags(cmd)
	node.add(cmd)
	format.addFlag(cmd)
	return cmd
}

// restoreNode is the offline form of backup restore.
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
