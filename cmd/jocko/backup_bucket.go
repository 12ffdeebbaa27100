package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/tool/backup"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/declared"
)

const bucketHelp = `URL defaults to the remote.storage.url of the cluster at --bootstrap. With a URL, the command needs
no cluster. The command reads the bucket directly, with the credentials in AWS_ACCESS_KEY_ID and
AWS_SECRET_ACCESS_KEY, in ~/.aws/credentials, or of an IAM role. A file URL must be readable on this
host.

Without a URL, the command sends your credentials only to Amazon S3, or to the endpoint in your
AWS_ENDPOINT_URL. If the cluster names another endpoint, the command fails and prints the URL, which
you can then give as the argument.`

// smallestUnixTime separates the numbers of checkpoints from Unix times. In seconds, it is a time in 2001, and no backup has that
// many checkpoints.
const smallestUnixTime = 1_000_000_000

// checkpointFlags selects a checkpoint of a bucket.
type checkpointFlags struct {
	backup       string
	number, atMs int64 // see archive.Backup.Read
	isRelative   bool  // atMs was given as an age
}

func (f *checkpointFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.backup, "backup", "", "the backup's `ID`, if several clusters have written to the bucket")
	cmd.Flags().Func("at", "select a checkpoint by its number, or the last one up to a time, as `N|TIME` (default: the newest)", f.parseAt)
}

func (f *checkpointFlags) parseAt(text string) (err error) {
	f.atMs, f.isRelative = 0, false
	if f.number, err = strconv.ParseInt(text, 10, 64); err != nil || f.number >= smallestUnixTime {
		f.number = 0
		now := time.Now()
		f.atMs, err = parseTime(text, now)
		tomorrowsMs, _ := parseTime(text, now.Add(24*time.Hour))
		f.isRelative = tomorrowsMs != f.atMs
	}
	if f.atMs == client.AtLatest {
		f.atMs = 0
	} else if err == nil && max(f.number, f.atMs) <= 0 {
		return errors.New("want the number or time of a checkpoint, such as 12, 2h or 2026-01-02T15:04:05Z")
	}
	return err
}

// read returns the selected checkpoint of a backup.
func (f *checkpointFlags) read(cmd *cobra.Command, b *archive.Backup) (*archive.Checkpoint, error) {
	c, err := b.Select(cmd.Context(), f.number, f.atMs)
	if errors.As(err, new(*archive.CorruptError)) {
		err = fmt.Errorf("%w; choose another with --at", err)
	}
	return c, err
}

// bucketReader holds the flags of a command that reads a bucket itself.
type bucketReader struct {
	conn     connection
	selected checkpointFlags
	// ownBackup is the ID of the cluster's current backup, if the URL came from the cluster and the bucket has that backup.
	ownBackup string
}

func (r *bucketReader) addFlags(cmd *cobra.Command) {
	r.selected.add(cmd)
	r.conn.addFlags(cmd)
}

// withBucket calls use with a store and its backups. The store is at the URL in args or, if there is none, at the cluster's URL.
func (r *bucketReader) withBucket(cmd *cobra.Command, args []string, use func(bucket.Store, []*archive.Backup) error) error {
	rawURL, clusterBackup, err := r.findURL(cmd, args)
	if err != nil {
		return err
	}
	store, err := bucket.Open(rawURL, bucket.Options{FS: vfs.OS(), Dial: new(net.Dialer).DialContext})
	if err != nil {
		return &usageError{err}
	}
	defer store.Close()
	backups, err := archive.ListBackups(cmd.Context(), store)
	if err == nil && len(backups) == 0 {
		err = errors.New("there is no backup at this URL")
	}
	if err != nil && len(args) == 0 {
		return fmt.Errorf("reading the cluster's remote.storage.url, %s, from this host: %w", rawURL, err)
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(backups, func(b *archive.Backup) bool { return b.ID == clusterBackup }) {
		r.ownBackup = clusterBackup
	}
	return use(store, backups)
}

// findURL returns the URL in args. If there is none, it returns the cluster's URL and the ID of the cluster's current backup.
// It fails if the cluster's URL would send the user's credentials to a host that the user has not chosen.
func (r *bucketReader) findURL(cmd *cobra.Command, args []string) (rawURL, backupID string, err error) {
	if len(args) > 0 {
		return args[0], "", nil
	}
	var status *client.BackupStatus
	err = r.conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
		status, err = client.ReadBackupStatus(ctx, adm)
		return err
	})
	if err != nil {
		return "", "", fmt.Errorf("no URL was given, and the cluster's URL could not be read: %w", err)
	}
	if status.URL == "" {
		return "", "", errors.New("no URL was given, and the cluster has no remote.storage.url")
	}
	if err := bucket.CheckForeignURL(status.URL); err != nil {
		command := cmd.CommandPath() + " " + client.ShellQuote(status.URL)
		if status.BackupID != "" && cmd.Name() != "list" { // With a URL, the cluster's own backup is no longer the default.
			command += " --backup " + client.ShellQuote(cmp.Or(r.selected.backup, status.BackupID))
		}
		return "", "", fmt.Errorf("your credentials were not sent to the cluster's remote.storage.url, because %w. "+
			"If you trust that URL, run `%s`", err, command)
	}
	return status.URL, status.BackupID, nil
}

// chooseBackup returns the backup that --backup names. The default is the cluster's own backup, or else the only one.
//
// It warns if the default leaves other backups unread. A cluster that replaces a lost one begins a new, empty backup at the same URL,
// and an operator could mistake the result for that of the lost cluster's backup.
func (r *bucketReader) chooseBackup(cmd *cobra.Command, backups []*archive.Backup) (*archive.Backup, error) {
	defaultsToOwnBackup := r.selected.backup == "" && r.ownBackup != ""
	if defaultsToOwnBackup && len(backups) > 1 {
		fmt.Fprintf(cmd.ErrOrStderr(), "Warning: the bucket has %d backups, and this command reads only the cluster's current backup, %s. "+
			"To read another backup, find its ID with `jocko backup list` and add --backup ID.\n", len(backups), oneLine(r.ownBackup))
	}
	return archive.ChooseBackup(backups, cmp.Or(r.selected.backup, r.ownBackup))
}

// bucketBackup is one checkpoint of a backup in the JSON output of backup list and verify.
type bucketBackup struct {
	BackupID   string        `json:"backup_id"`
	ClusterID  string        `json:"cluster_id"`
	Checkpoint int64         `json:"checkpoint"`
	TimeMs     int64         `json:"time_ms"`
	OldestMs   int64         `json:"oldest_ms"` // the time of the backup's oldest checkpoint
	Topics     []bucketTopic `json:"topics"`
	Excluded   []string      `json:"excluded,omitempty"`
	NeededBy   []string      `json:"needed_by,omitempty"`   // the later backups whose tiered topics may have records only in this one
	ReleasedBy []string      `json:"released_by,omitempty"` // the later backups that needed this one, and no longer do
}

type bucketTopic struct {
	Topic      string   `json:"topic"`
	ID         string   `json:"id"`
	State      string   `json:"state"`      // live, deleted or excluded
	Checkpoint int64    `json:"checkpoint"` // the last that has it
	CompleteMs int64    `json:"complete_ms"`
	Partitions int      `json:"partitions"`
	Offsets    int64    `json:"offsets"`
	Size       int64    `json:"size"`
	Late       []string `json:"late,omitempty"`
	Inexact    string   `json:"inexact,omitempty"` // why the topic may be from another moment than the others
	Problems   []string `json:"problems,omitempty"`
}

// bucketCheckpoint is one element of the JSON output of backup list --checkpoints.
type bucketCheckpoint struct {
	BackupID   string `json:"backup_id"`
	Checkpoint int64  `json:"checkpoint"`
	TimeMs     int64  `json:"time_ms"`
	IsExact    bool   `json:"exact"`
	// IsUntrimmed means that the checkpoint still has the records that were trimmed shortly before it.
	IsUntrimmed bool `json:"untrimmed"`
}

func describeCheckpoint(b *archive.Backup, c *archive.Checkpoint, versions []archive.TopicVersion) bucketBackup {
	result := bucketBackup{
		BackupID: b.ID, ClusterID: c.ClusterID, Checkpoint: c.Name.Number, TimeMs: c.Name.Time.UnixMilli(),
		OldestMs: b.Checkpoints[0].Time.UnixMilli(), Topics: []bucketTopic{}, Excluded: c.Excluded,
	}
	for _, v := range versions {
		t := bucketTopic{
			Topic: v.Topic.Name, ID: v.Topic.ID.String(), State: "deleted", Checkpoint: v.Checkpoint.Name.Number,
			CompleteMs: v.Topic.CompleteMs(), Partitions: len(v.Topic.Partitions), Inexact: v.Topic.Inexact,
		}
		t.Offsets, t.Size = v.Topic.Size()
		if v.Checkpoint == c {
			t.State = "live"
		} else if slices.Contains(c.Excluded, t.Topic) && !v.Checkpoint.Name.IsFinal() {
			t.State = "excluded"
		}
		for i, p := range v.Topic.Partitions {
			if p.IsPartial {
				t.Late = append(t.Late, fmt.Sprintf("%s-%d has never been uploaded completely", t.Topic, i))
			} else if p.TimeMs < v.Checkpoint.CutMs {
				t.Late = append(t.Late, fmt.Sprintf("%s-%d is complete only up to %s", t.Topic, i, timeOrDash(p.TimeMs)))
			}
		}
		result.Topics = append(result.Topics, t)
	}
	return result
}

// formatCheckpointTime includes the milliseconds. With only the seconds, --at would select the checkpoint before.
func formatCheckpointTime(ms int64) string {
	return archive.Name{Time: time.UnixMilli(ms).UTC()}.FormatTime()
}

// listInexact returns a line for each reason, with the topics to which it applies.
func listInexact(topicsByReason map[string][]string) (lines []string) {
	const maxNames = 50
	for _, reason := range slices.Sorted(maps.Keys(topicsByReason)) {
		if reason != "" {
			lines = append(lines, health.Abbreviate(topicsByReason[reason], maxNames)+": "+reason)
		}
	}
	return lines
}

func formatCompleteTime(ms int64) string {
	if ms == 0 {
		return "(incomplete)"
	}
	return timeOrDash(ms)
}

func printBucketBackup(w io.Writer, b bucketBackup) error {
	fmt.Fprintf(w, "Backup %s of cluster %s, since %s\nCheckpoint %d at %s\n", oneLine(b.BackupID), oneLine(b.ClusterID), timeOrDash(b.OldestMs),
		b.Checkpoint, formatCheckpointTime(b.TimeMs))
	switch {
	case len(b.ReleasedBy) > 0 && len(b.NeededBy) > 0:
		fmt.Fprintf(w, "Backup %s no longer needs this backup. Delete this backup only if you will not restore from backup %s, which still refers to it.\n",
			oneLine(strings.Join(b.ReleasedBy, ", ")), oneLine(strings.Join(b.NeededBy, ", ")))
	case len(b.ReleasedBy) > 0:
		fmt.Fprintln(w, "No later backup needs this backup any longer, and it does not expire. "+
			"Unless you want to restore from it, delete the directories with its ID below checkpoints/ and records/.")
	default:
		for _, id := range b.NeededBy {
			fmt.Fprintf(w, "Needed by backup %s for older records of tiered topics: do not delete this backup.\n", oneLine(id))
		}
	}
	var rows [][]string
	var late []string
	var size int64
	inexact := make(map[string][]string)
	for _, t := range b.Topics {
		if len(t.Late) == 0 {
			inexact[t.Inexact] = append(inexact[t.Inexact], t.Topic)
		}
		rows = append(rows, []string{
			t.Topic, t.ID, t.State, fmt.Sprint(t.Partitions), fmt.Sprint(t.Offsets), config.HumanBytes(t.Size), formatCompleteTime(t.CompleteMs),
		})
		late = append(late, t.Late...)
		size += t.Size
	}
	header := []string{"TOPIC", "ID", "STATE", "PARTITIONS", "OFFSETS", "SIZE", "UP TO"}
	err := writeTotals(w, header, rows, count(len(rows), "topic"), config.HumanBytes(size))
	printPhrases(w, "Late", late)
	printPhrases(w, "Inexact", listInexact(inexact))
	printPhrases(w, "Excluded by backup.enable, or being restored", b.Excluded)
	return err
}

func newBackupList() *cobra.Command {
	var reader bucketReader
	var format outputFormat
	var checkpoints bool
	cmd := &cobra.Command{
		Use:   "list [URL]",
		Short: "List the backups, topics and checkpoints in a bucket",
		Long:  "List the online backups in a bucket, with the topics that can be restored, including deleted ones.\n\n" + bucketHelp,
		Example: `  jocko backup list
  jocko backup list s3://backups/prod
  jocko backup list file:///mnt/backup --checkpoints`,
		Args: optionalURL,
		RunE: func(cmd *cobra.Command, args []string) error {
			return reader.withBucket(cmd, args, func(_ bucket.Store, all []*archive.Backup) error {
				backups := all
				if reader.selected != (checkpointFlags{}) {
					b, err := reader.chooseBackup(cmd, backups)
					if err != nil {
						return err
					}
					backups = []*archive.Backup{b}
				}
				if checkpoints {
					return listCheckpoints(cmd, format, backups)
				}
				later, err := findSuccessors(cmd, all)
				return errors.Join(listBucketTopics(cmd, format, backups, reader.selected, later), err)
			})
		},
	}
	cmd.Flags().BoolVar(&checkpoints, "checkpoints", false, "list the checkpoints instead of the topics")
	reader.addFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("checkpoints", "at")
	format.addFlag(cmd)
	return cmd
}

func listCheckpoints(cmd *cobra.Command, format outputFormat, backups []*archive.Backup) error {
	var results []bucketCheckpoint
	var rows [][]string
	for _, b := range backups {
		isExact := b.FindExact(cmd.Context())
		for _, n := range b.Checkpoints {
			results = append(results, bucketCheckpoint{b.ID, n.Number, n.Time.UnixMilli(), isExact(n), n.IsUntrimmed})
			rows = append(rows, []string{b.ID, fmt.Sprint(n.Number), n.FormatTime(), fmt.Sprint(isExact(n)), fmt.Sprint(n.IsUntrimmed)})
		}
	}
	return format.print(cmd, results, []string{"BACKUP", "CHECKPOINT", "TIME", "EXACT", "UNTRIMMED"}, rows)
}

// successors has for each backup the IDs of the later backups that have it as a predecessor, and of those that formerly had.
type successors struct{ neededBy, releasedBy map[string][]string }

// findSuccessors reads the newest checkpoint of each backup. After an error, the result may lack some backups that need others, and
// has none that have released others.
func findSuccessors(cmd *cobra.Command, backups []*archive.Backup) (s successors, failed error) {
	if len(backups) < 2 {
		return s, nil
	}
	s = successors{make(map[string][]string), make(map[string][]string)}
	for _, b := range backups {
		c, err := new(checkpointFlags).read(cmd, b)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("cannot read backup %s, which may still need objects of the other backups: %w", b.ID, err))
			continue
		}
		for _, id := range c.Predecessors {
			s.neededBy[id] = append(s.neededBy[id], b.ID)
		}
		for _, id := range c.FormerPredecessors {
			s.releasedBy[id] = append(s.releasedBy[id], b.ID)
		}
	}
	if failed != nil {
		s.releasedBy = nil
	}
	return s, failed
}

// keepLastVersions drops the live version of each topic that also has a later, final checkpoint.
func keepLastVersions(versions []archive.TopicVersion) []archive.TopicVersion {
	hasFinal := make(map[archive.TopicID]bool)
	for _, v := range versions {
		hasFinal[v.Topic.ID] = hasFinal[v.Topic.ID] || v.Checkpoint.Name.IsFinal()
	}
	return slices.DeleteFunc(versions, func(v archive.TopicVersion) bool { return hasFinal[v.Topic.ID] && !v.Checkpoint.Name.IsFinal() })
}

func listBucketTopics(cmd *cobra.Command, format outputFormat, backups []*archive.Backup, selected checkpointFlags, later successors,
) (failed error) {
	results := []bucketBackup{}
	for _, b := range backups {
		c, err := selected.read(cmd, b)
		if err == nil {
			var versions []archive.TopicVersion
			versions, err = backup.ListVersions(cmd.Context(), b, c, nil)
			versions = keepLastVersions(versions)
			result := describeCheckpoint(b, c, versions)
			result.NeededBy, result.ReleasedBy = later.neededBy[b.ID], later.releasedBy[b.ID]
			results = append(results, result)
		}
		failed = errors.Join(failed, err)
	}
	if format.json() {
		return errors.Join(writeJSON(cmd.OutOrStdout(), results), failed)
	}
	for i, b := range results {
		if i > 0 {
			fmt.Fprintln(cmd.OutOrStdout())
		}
		failed = errors.Join(failed, printBucketBackup(cmd.OutOrStdout(), b))
	}
	return failed
}

func newBackupVerify() *cobra.Command {
	var reader bucketReader
	var format outputFormat
	var topics []string
	cmd := &cobra.Command{
		Use:   "verify [URL]",
		Short: "Check that a backup is intact",
		Long: `Download a checkpoint of the online backup, and the topics that were deleted before that checkpoint,
and check every checksum. A missing or corrupt object is an error. A partition whose upload was
behind at the checkpoint is listed as late, but is not an error.

Without URL and --backup, the command verifies the cluster's current backup.

` + bucketHelp,
		Example: `  jocko backup verify
  jocko backup verify s3://backups/prod --topic orders`,
		Args: optionalURL,
		RunE: func(cmd *cobra.Command, args []string) error { return verifyBucket(cmd, args, &reader, format, topics) },
	}
	cmd.Flags().StringSliceVar(&topics, "topic", nil, "verify only the topic with this `name` or ID (repeatable)")
	reader.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func verifyBucket(cmd *cobra.Command, args []string, reader *bucketReader, format outputFormat, topics []string) error {
	return reader.withBucket(cmd, args, func(store bucket.Store, backups []*archive.Backup) error {
		b, err := reader.chooseBackup(cmd, backups)
		if err != nil {
			return err
		}
		c, err := reader.selected.read(cmd, b)
		if err != nil {
			return err
		}
		versions, failed := backup.ListVersions(cmd.Context(), b, c, topics)
		var p backup.Progress
		stop := showByteProgress(cmd.ErrOrStderr(), &p.Done, p.Total.Load)
		problems, err := backup.VerifyVersions(cmd.Context(), store, versions, &p)
		stop()
		if err != nil {
			return err
		}

		result := describeCheckpoint(b, c, versions)
		for i := range problems {
			result.Topics[i].Problems = problems[i]
		}
		failed = errors.Join(failed, listFailure("some partitions cannot be restored completely", slices.Concat(problems...)))
		err = cmp.Or(printResult(cmd.OutOrStdout(), format, result, printBucketBackup), failed)
		if err == nil && !format.json() {
			fmt.Fprintf(cmd.OutOrStdout(), "%s verified\n", count(len(versions), "topic"))
		}
		return err
	})
}

func newBackupExport() *cobra.Command {
	var reader bucketReader
	cmd := &cobra.Command{
		Use:   "export [URL]",
		Short: "Write a backup's topics, users, ACLs and quotas as a file for jocko apply",
		Long: `Write the topics, users, ACLs and quotas of an online backup to standard output, in the format of
jocko apply. Apply the file after a restore to add what the restore leaves out: the users, the ACLs
on the cluster and the original topic configs. Add the users' passwords to the file first, because
an online backup does not contain them. The file omits replication factors, so that it fits a
cluster of any size.

Without URL and --backup, the command reads the cluster's current backup.

` + bucketHelp,
		Example: `  jocko backup export > cluster.yaml
  jocko backup export s3://backups/prod > cluster.yaml`,
		Args: optionalURL,
		RunE: func(cmd *cobra.Command, args []string) error {
			return reader.withBucket(cmd, args, func(_ bucket.Store, backups []*archive.Backup) error {
				b, err := reader.chooseBackup(cmd, backups)
				if err != nil {
					return err
				}
				c, err := reader.selected.read(cmd, b)
				if err != nil {
					return err
				}
				file, missing := declared.ExportCheckpoint(c)
				return printExport(cmd, file, missing)
			})
		},
	}
	reader.addFlags(cmd)
	return cmd
}
