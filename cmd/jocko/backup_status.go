package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newBackupStatus() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the online backup's age and cost, and running restores",
		Long: `Show the state of the online backup (off, starting, ok, retrying or failing), and the restores in progress.

Age is how far the most outdated partition's backup is behind, so a restore may lack the records of
that much time. A topic's upload is overdue, or late, if one of its partitions was not completely
uploaded at the last checkpoint. Requests estimates the writes and listings per month in the bucket,
at the recent rate.`,
		Example:           `  jocko backup status --watch`,
		Args:              maxArgs(0),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return query(cmd, &conn, format, client.ReadBackupStatus, printBackupStatus)
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func printBackupStatus(w io.Writer, s *client.BackupStatus) error {
	field := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "%-12s%s\n", name+":", value)
		}
	}
	duration := func(ms int64) string { return config.HumanDuration(time.Duration(ms) * time.Millisecond) }
	field("State", paintState(w, s.State))
	field("Problem", oneLine(s.Problem))
	if s.IsVersioned {
		field("Note", "the bucket is versioned, so it keeps deleted records and grows without limit, unless it has a lifecycle rule "+
			"that expires noncurrent versions and removes expired delete markers")
	}
	field("URL", oneLine(s.URL))
	if s.State == client.BackupOff {
		fmt.Fprintln(w, "To turn the backup on, set remote.storage.url on every node.")
	} else {
		field("Backup", s.BackupID)
		field("Schedule", fmt.Sprintf("a checkpoint every %s, kept for %s", duration(s.IntervalMs), duration(s.RetentionMs)))
	}
	if s.GraceUntilMs > 0 {
		field("Warning", fmt.Sprintf("backup.retention.ms was lowered from %s, and older checkpoints will "+
			"be deleted at %s. To keep them, raise backup.retention.ms again. To delete them now, "+
			"run `jocko backup expire`.", duration(s.GraceRetentionMs), timeOrDash(s.GraceUntilMs)))
	}
	if s.State != client.BackupOff && s.Checkpoint > 0 {
		field("Checkpoint", fmt.Sprintf("%d at %s", s.Checkpoint, formatCheckpointTime(s.CheckpointMs)))
		field("Age", millisOrUnknown(s.AgeMs))
		field("Contents", fmt.Sprintf("%s (%d with an overdue upload), %s", count(int(s.TopicCount), "topic"), s.LateTopicCount, config.HumanBytes(s.Size)))
		field("Requests", fmt.Sprintf("about %d per month", s.RequestsPerMonth))
	}
	if err := printPending(w, s.Pending); err != nil || len(s.Restores) == 0 {
		return err
	}

	var rows [][]string
	var problems []string
	for _, r := range s.Restores {
		rows = append(rows, []string{r.Topic, r.State, fmt.Sprintf("%d of %d", r.RestoredOffsets, r.Offsets), config.HumanBytes(r.Bytes)})
		problems = append(problems, r.Problems...)
	}
	fmt.Fprintln(w)
	err := writeTable(w, []string{"TOPIC", "STATE", "OFFSETS", "SIZE"}, rows)
	printPhrases(w, "Problems", problems)
	return err
}

// printPending writes nothing if no records wait for the backup.
func printPending(w io.Writer, pending []client.PendingTopic) error {
	if len(pending) == 0 {
		return nil
	}
	var rows [][]string
	var problems []string
	for _, t := range pending {
		left := "unknown"
		if t.Offsets > 0 {
			left = fmt.Sprint(t.Offsets)
		}
		rows = append(rows, []string{t.Topic, t.ID, t.Reason, timeOrDash(t.SinceMs), left})
		if t.Problem != "" {
			problems = append(problems, t.Topic+": "+t.Problem)
		}
	}
	fmt.Fprintln(w, "\nThese deleted records stay on the disks until the backup has them:")
	err := printRows(w, []string{"TOPIC", "ID", "REASON", "SINCE", "OFFSETS LEFT"}, rows, len(rows))
	printPhrases(w, "Waiting for", problems)
	return err
}
