package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/backup"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/declared"
	"github.com/travisjeffery/jocko/internal/vfs"
)

const bucketHelp = `URL is the cluster's remote.storage.url. The command needs no cluster, and only reads the bucket,
with the credentials of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, ~/.aws/credentials or a role.`

// checkBucketArgs rejects an invalid URL before another error can quote it, because it may hold a secret. It also rejects the path
// of an online backup, which would be taken for an offline one.
func checkBucketArgs(_ *cobra.Command, args []string) error {
	for _, arg := range args {
		if bucket.IsURL(arg) {
			if err := bucket.CheckURL(arg); err != nil {
				return err
			}
		} else if _, err := os.Stat(filepath.Join(arg, "checkpoints")); err == nil {
			u := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(vfs.Resolve(arg)), "/")}
			return fmt.Errorf("%s holds an online backup, whose URL is %s", arg, &u)
		}
	}
	return nil
}

// checkpointFlags selects a checkpoint of a bucket.
type checkpointFlags struct {
	backup       string
	number, atMs int64 // see archive.Backup.Read
}

func (f *checkpointFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.backup, "backup", "", "the backup's `ID`, if several clusters have written to the bucket")
	cmd.Flags().Func("at", "the checkpoint with a number, or the last one up to a time, as `N|TIME` (default: the newest)", f.parseAt)
}

func (f *checkpointFlags) parseAt(text string) (err error) {
	f.atMs = 0
	if f.number, err = strconv.ParseInt(text, 10, 64); err != nil {
		f.atMs, err = parseTime(text, time.Now())
	}
	if f.atMs == client.AtLatest {
		f.atMs = 0
	} else if err == nil && max(f.number, f.atMs) <= 0 {
		return errors.New("want the number or time of a checkpoint: see `jocko backup list URL --checkpoints`")
	}
	return err
}

// read returns the selected backup and checkpoint.
func (f *checkpointFlags) read(cmd *cobra.Command, backups []*archive.Backup) (*archive.Backup, *archive.Checkpoint, error) {
	b, err := archive.ChooseBackup(backups, f.backup)
	if err != nil {
		return nil, nil, err
	}
	c, err := b.Read(cmd.Context(), f.number, f.atMs)
	if errors.As(err, new(*archive.CorruptError)) {
		err = fmt.Errorf("%w; choose another with --at", err)
	}
	return b, c, err
}

// withBucket calls use with the store at a URL and its backups.
func withBucket(cmd *cobra.Command, rawURL string, use func(bucket.Store, []*archive.Backup) error) error {
	store, err := bucket.Open(rawURL, bucket.Options{FS: vfs.OS(), Dial: new(net.Dialer).DialContext})
	if err != nil {
		return &usageError{err}
	}
	defer store.Close()
	backups, err := archive.ListBackups(cmd.Context(), store)
	if err != nil {
		return err
	}
	return use(store, backups)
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
	NeededBy   []string      `json:"needed_by,omitempty"` // the later backups whose tiered topics may have records only in this one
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
	Problems   []string `json:"problems,omitempty"`
}

// bucketCheckpoint is one element of the JSON output of backup list --checkpoints.
type bucketCheckpoint struct {
	BackupID   string `json:"backup_id"`
	Checkpoint int64  `json:"checkpoint"`
	TimeMs     int64  `json:"time_ms"`
}

func describeCheckpoint(b *archive.Backup, c *archive.Checkpoint, versions []archive.Version) bucketBackup {
	result := bucketBackup{
		BackupID: b.ID, ClusterID: c.ClusterID, Checkpoint: c.Name.Number, TimeMs: c.Name.Time.UnixMilli(),
		OldestMs: b.Checkpoints[0].Time.UnixMilli(), Topics: []bucketTopic{}, Excluded: c.Excluded,
	}
	for _, v := range versions {
		t := bucketTopic{
			Topic: v.Topic.Name, ID: v.Topic.ID.String(), State: "deleted", Checkpoint: v.Checkpoint.Name.Number,
			CompleteMs: v.Topic.CompleteMs(), Partitions: len(v.Topic.Partitions),
		}
		t.Offsets, t.Size = v.Topic.Size()
		if v.Checkpoint == c {
			t.State = "live"
		} else if slices.Contains(c.Excluded, t.Topic) {
			t.State = "excluded"
		}
		for i, p := range v.Topic.Partitions {
			if p.IsPartial {
				t.Late = append(t.Late, fmt.Sprintf("%s-%d has never been uploaded completely", t.Topic, i))
			} else if p.TimeMs < v.Checkpoint.Name.Time.UnixMilli() {
				t.Late = append(t.Late, fmt.Sprintf("%s-%d is complete only up to %s", t.Topic, i, timeOrDash(p.TimeMs)))
			}
		}
		result.Topics = append(result.Topics, t)
	}
	return result
}

func formatCompleteTime(ms int64) string {
	if ms == 0 {
		return "(incomplete)"
	}
	return timeOrDash(ms)
}

func printBucketBackup(w io.Writer, b bucketBackup) error {
	fmt.Fprintf(w, "Backup %s of cluster %s, since %s\nCheckpoint %d at %s\n", oneLine(b.BackupID), oneLine(b.ClusterID), timeOrDash(b.OldestMs),
		b.Checkpoint, timeOrDash(b.TimeMs))
	for _, id := range b.NeededBy {
		fmt.Fprintf(w, "Needed by backup %s for older records of tiered topics: do not delete it.\n", oneLine(id))
	}
	var rows [][]string
	var late []string
	var size int64
	for _, t := range b.Topics {
		rows = append(rows, []string{
			t.Topic, t.ID, t.State, fmt.Sprint(t.Partitions), fmt.Sprint(t.Offsets), config.HumanBytes(t.Size), formatCompleteTime(t.CompleteMs),
		})
		late = append(late, t.Late...)
		size += t.Size
	}
	header := []string{"TOPIC", "ID", "STATE", "PARTITIONS", "OFFSETS", "SIZE", "UP TO"}
	err := writeTotals(w, header, rows, count(len(rows), "topic"), config.HumanBytes(size))
	printPhrases(w, "Late", late)
	printPhrases(w, "Excluded by backup.enable, or being restored", b.Excluded)
	return err
}

func newBackupList() *cobra.Command {
	var selected checkpointFlags
	var format outputFormat
	var checkpoints bool
	cmd := &cobra.Command{
		Use:   "list URL",
		Short: "List the backups, topics and checkpoints in a bucket",
		Long:  "List the online backups in a bucket, with the topics that can be restored, including deleted ones.\n\n" + bucketHelp,
		Example: `  jocko backup list s3://backups/prod
  jocko backup list file:///mnt/backup --checkpoints`,
		Args: cobra.MatchAll(requireArgs("URL"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withBucket(cmd, args[0], func(_ bucket.Store, all []*archive.Backup) error {
				backups := all
				if selected != (checkpointFlags{}) || len(backups) == 0 {
					b, err := archive.ChooseBackup(backups, selected.backup)
					if err != nil {
						return err
					}
					backups = []*archive.Backup{b}
				}
				if checkpoints {
					return listCheckpoints(cmd, format, backups)
				}
				neededBy, err := findNeeded(cmd, all)
				return errors.Join(listBucketTopics(cmd, format, backups, selected, neededBy), err)
			})
		},
	}
	cmd.Flags().BoolVar(&checkpoints, "checkpoints", false, "list the checkpoints instead of the topics")
	selected.add(cmd)
	cmd.MarkFlagsMutuallyExclusive("checkpoints", "at")
	format.addFlag(cmd)
	return cmd
}

func listCheckpoints(cmd *cobra.Command, format outputFormat, backups []*archive.Backup) error {
	var results []bucketCheckpoint
	var rows [][]string
	for _, b := range backups {
		for _, n := range b.Checkpoints {
			results = append(results, bucketCheckpoint{b.ID, n.Number, n.Time.UnixMilli()})
			rows = append(rows, []string{b.ID, fmt.Sprint(n.Number), n.Time.Format(time.RFC3339)})
		}
	}
	return format.print(cmd, results, []string{"BACKUP", "CHECKPOINT", "TIME"}, rows)
}

// findNeeded returns, for each backup, those whose newest checkpoint has it as a predecessor. After an error, it may lack some.
func findNeeded(cmd *cobra.Command, backups []*archive.Backup) (neededBy map[string][]string, failed error) {
	if len(backups) < 2 {
		return nil, nil
	}
	neededBy = make(map[string][]string)
	for one := range slices.Chunk(backups, 1) {
		b, c, err := new(checkpointFlags).read(cmd, one)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("backup %s may need the others: %w", one[0].ID, err))
			continue
		}
		for _, id := range c.Predecessors {
			neededBy[id] = append(neededBy[id], b.ID)
		}
	}
	return neededBy, failed
}

func listBucketTopics(cmd *cobra.Command, format outputFormat, backups []*archive.Backup, selected checkpointFlags, neededBy map[string][]string,
) (failed error) {
	results := []bucketBackup{}
	for one := range slices.Chunk(backups, 1) {
		b, c, err := selected.read(cmd, one)
		if err == nil {
			var versions []archive.Version
			versions, err = backup.ListVersions(cmd.Context(), b, c, nil)
			result := describeCheckpoint(b, c, versions)
			result.NeededBy = neededBy[b.ID]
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

// verifyBucket is the online form of backup verify.
func verifyBucket(cmd *cobra.Command, format outputFormat, rawURL string, selected checkpointFlags, topics []string) error {
	return withBucket(cmd, rawURL, func(store bucket.Store, backups []*archive.Backup) error {
		b, c, err := selected.read(cmd, backups)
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
	var selected checkpointFlags
	cmd := &cobra.Command{
		Use:   "export URL",
		Short: "Write a backup's topics, users, ACLs and quotas as a file for jocko apply",
		Long: `Write the topics, users, ACLs and quotas of an online backup to standard output, in the format of
jocko apply. After a restore, it supplies the users, the ACLs on the cluster and the original topic
configs. Add the passwords, which no backup has. It omits the numbers of replicas, so that it fits a
cluster of any size.

` + bucketHelp,
		Example: `  jocko backup export s3://backups/prod > cluster.yaml`,
		Args:    cobra.MatchAll(requireArgs("URL"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withBucket(cmd, args[0], func(_ bucket.Store, backups []*archive.Backup) error {
				_, c, err := selected.read(cmd, backups)
				if err != nil {
					return err
				}
				file, missing := declared.ExportCheckpoint(c)
				return printExport(cmd, file, missing)
			})
		},
	}
	selected.add(cmd)
	return cmd
}
