package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// backupChange is the JSON output of backup checkpoint and reset.
type backupChange struct {
	BackupID   string   `json:"backup_id"`
	Checkpoint int64    `json:"checkpoint,omitempty"`
	TimeMs     int64    `json:"time_ms,omitempty"`
	Result     string   `json:"result"` // planned, written or reset
	Late       []string `json:"late,omitempty"`
	// Untrimmed is the checkpoint before this one, if that was written for trimmed records.
	Untrimmed int64 `json:"untrimmed_checkpoint,omitempty"`
}

func changeBackup[R protocol.Message](cmd *cobra.Command, conn *connection, req protocol.Message) (result R, err error) {
	err = conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) error {
		defer showElapsed(cmd.ErrOrStderr(), "waiting for the controller")()
		result, err = client.SendBackupOperation[R](ctx, adm, req)
		return err
	})
	return result, err
}

// listFailure returns an error with a line for each of the first causes, or nil if there are none.
func listFailure(summary string, causes []string) error {
	if len(causes) == 0 {
		return nil
	}
	var text strings.Builder
	printPhrases(&text, summary, causes)
	return client.LinesError(strings.Split(strings.TrimSpace(text.String()), "\n")...)
}

func newBackupCheckpoint() *cobra.Command {
	var conn connection
	var format outputFormat
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "checkpoint",
		Short: "Bring the online backup up to date now",
		Long: `Upload the newest records and write a checkpoint now, for example before a risky change.

The command names the problem and exits with 1 if some partitions are still not uploaded after about
a minute, or if a fault makes the checkpoint inexact (not all from the same moment). The uploads
continue, so you can repeat the command.`,
		Example:           `  jocko backup checkpoint`,
		Args:              maxArgs(0),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := changeBackup[*protocol.CheckpointBackupResponse](cmd, &conn, &protocol.CheckpointBackupRequest{DryRun: dryRun})
			if err != nil {
				return err
			}
			text := fmt.Sprintf("checkpoint %d of backup %s written at %s", r.Checkpoint, r.BackupId, formatCheckpointTime(r.TimeMs))
			if r.UntrimmedCheckpoint > 0 {
				text += fmt.Sprintf("\n--at %d restores the same moment with the records that were trimmed from %s",
					r.UntrimmedCheckpoint, health.Abbreviate(r.TrimmedTopics, maxPrintedRows))
			}
			if dryRun {
				text = "a checkpoint would be written"
			}
			change := backupChange{r.BackupId, r.Checkpoint, r.TimeMs, resultOf(dryRun, "written"), r.Blockers, r.UntrimmedCheckpoint}
			return cmp.Or(change.print(cmd, format, text), listFailure("the checkpoint is incomplete", r.Blockers))
		},
	}
	addDryRunFlag(cmd, &dryRun)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func (c backupChange) print(cmd *cobra.Command, format outputFormat, text string) error {
	if format.json() {
		return writeJSON(cmd.OutOrStdout(), c)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), text)
	return err
}

// warnOfTieredTopics fails only if the request does.
func warnOfTieredTopics(cmd *cobra.Command, conn *connection) error {
	return conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
		tiers, err := client.DescribeTiers(ctx, adm)
		if len(tiers) > 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: the older records of %s stay only in the previous backup, "+
				"if the bucket still has that backup: do not delete the previous backup while `jocko backup list` shows it as needed\n",
				count(len(tiers), "tiered topic"))
		}
		return err
	})
}

func newBackupReset() *cobra.Command {
	var conn connection
	var format outputFormat
	var confirmation consent
	cmd := &cobra.Command{
		Use:   "reset",
		Short: "Begin a new online backup beside the current one",
		Long: `Begin a backup with a new ID, and upload everything again. Use this command after the bucket was
emptied or replaced, or after the cluster was cloned, recovered with jocko cluster recover, or
restored from an offline backup.

You can still restore from the previous backup. That backup no longer expires, and stays in the
bucket until you delete it.

Tiered topics are not uploaded again. Their older records stay in the previous backup, so keep that
backup while jocko backup list shows it as needed.`,
		Example:           `  jocko backup reset`,
		Args:              maxArgs(0),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reset := changeBackup[*protocol.ResetBackupResponse]
			if _, err := reset(cmd, &conn, &protocol.ResetBackupRequest{DryRun: true}); err != nil {
				return err
			}
			if err := warnOfTieredTopics(cmd, &conn); err != nil {
				return err
			}
			if confirmation.dryRun {
				return backupChange{Result: client.ResultPlanned}.print(cmd, format, "a new backup would begin, and upload everything again")
			}
			describeLoss := func(w io.Writer) (string, error) {
				fmt.Fprintln(w, "The cluster can never write to the current backup again. Until the new backup is complete, newer records have no backup.")
				return "Begin a new backup, and upload everything again?", nil
			}
			if err := confirmation.confirm(cmd, describeLoss); err != nil {
				return err
			}
			r, err := reset(cmd, &conn, new(protocol.ResetBackupRequest))
			if err != nil {
				return err
			}
			text := fmt.Sprintf("backup %s has begun; the previous one stays in the bucket until you delete it", r.BackupId)
			if pending := listFailure("the new backup has no complete checkpoint yet, "+
				"and the cluster keeps trying (see `jocko backup status`)", r.Blockers); pending != nil {
				text += "\n" + pending.Error()
			}
			return backupChange{BackupID: r.BackupId, Result: "reset", Late: r.Blockers}.print(cmd, format, text)
		},
	}
	confirmation.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// expiry is the JSON output of backup expire.
type expiry struct {
	Result string `json:"result"` // planned or expired
	// Checkpoints counts those that are deleted, and UntilMs is the time of the newest of them.
	Checkpoints int      `json:"checkpoints"`
	UntilMs     int64    `json:"until_ms"`
	Notes       []string `json:"notes,omitempty"`
}

func printExpiry(w io.Writer, e expiry) error {
	verb := "are being deleted"
	if e.Result == client.ResultPlanned {
		verb = "would be deleted"
	}
	if e.Checkpoints == 0 {
		fmt.Fprintln(w, "No checkpoint is older than backup.retention.ms.")
	} else {
		fmt.Fprintf(w, "The checkpoints up to %s (%d in all) %s, and with them the deleted topics and records that no newer checkpoint contains.\n",
			timeOrDash(e.UntilMs), e.Checkpoints, verb)
	}
	printPhrases(w, "Notes", e.Notes)
	return nil
}

func newBackupExpire() *cobra.Command {
	var conn connection
	var format outputFormat
	var confirmation consent
	cmd := &cobra.Command{
		Use:   "expire",
		Short: "Apply a lower backup.retention.ms now",
		Long: `Delete the checkpoints that are older than backup.retention.ms now. After you lower that config, the
cluster normally waits for a day before it deletes checkpoints, so that you can correct a mistyped
value. Use this command if the bucket is full, or if deleted records must leave the bucket sooner.`,
		Example: `  jocko config set cluster backup.retention.ms=86400000
  jocko backup expire`,
		Args:              maxArgs(0),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			expire := func(dryRun bool) (expiry, error) {
				r, err := changeBackup[*protocol.ExpireBackupResponse](cmd, &conn, &protocol.ExpireBackupRequest{DryRun: dryRun})
				if err != nil {
					return expiry{}, err
				}
				e := expiry{Result: resultOf(dryRun, "expired"), Checkpoints: len(r.Checkpoints), Notes: r.Notes}
				if e.Checkpoints > 0 {
					e.UntilMs = r.Checkpoints[e.Checkpoints-1].TimeMs
				}
				return e, nil
			}
			describeLoss := func(w io.Writer) (string, error) {
				planned, err := expire(true)
				if err != nil {
					return "", err
				}
				return "Apply backup.retention.ms now?", printExpiry(w, planned)
			}
			if err := confirmation.confirm(cmd, describeLoss); err != nil {
				return err
			}
			e, err := expire(confirmation.dryRun)
			if err != nil {
				return err
			}
			return printResult(cmd.OutOrStdout(), format, e, printExpiry)
		},
	}
	confirmation.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// acceptedLoss is the JSON output of backup accept-loss.
type acceptedLoss struct {
	Result string   `json:"result"` // planned or accepted
	Lost   []string `json:"lost"`
	// Recoverable has the missing ranges that are not given up, because a replica is uploading them again.
	Recoverable []string `json:"recoverable,omitempty"`
}

func printAcceptedLoss(w io.Writer, l acceptedLoss) error {
	switch {
	case len(l.Lost) == 0 && len(l.Recoverable) == 0:
		fmt.Fprintln(w, "No object of these topics is missing from the bucket. To skip a corrupt object, move it out of the bucket and repeat the command.")
	case len(l.Lost) == 0:
	case l.Result == client.ResultPlanned:
		fmt.Fprintln(w, "These records are missing from both the bucket and the brokers' disks, and consumers would skip them:")
	default:
		fmt.Fprintln(w, "Consumers now skip these records:")
	}
	for _, line := range l.Lost {
		fmt.Fprintln(w, "  "+oneLine(line))
	}
	return nil
}

func newBackupAcceptLoss() *cobra.Command {
	var conn connection
	var format outputFormat
	var confirmation consent
	cmd := &cobra.Command{
		Use:   "accept-loss TOPIC...",
		Short: "Let consumers skip tiered records that the bucket has lost",
		Long: `Let the consumers of tiered topics skip the offsets whose objects are missing from the bucket. The
records before and after those offsets stay readable. The exception is a transaction whose commit or
abort marker may have been in a missing object: that transaction counts as aborted.

The command first lists the offset ranges and those transactions. It never skips records that a
running broker still has. Start any stopped broker beforehand, because its disk may have the
records.`,
		Example: `  jocko backup accept-loss orders --dry-run
  jocko backup accept-loss orders`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&conn, 0),
		RunE: func(cmd *cobra.Command, topics []string) error {
			accept := func(dryRun bool) (acceptedLoss, error) {
				req := &protocol.AcceptTierLossRequest{Topics: topics, DryRun: dryRun}
				r, err := changeBackup[*protocol.AcceptTierLossResponse](cmd, &conn, req)
				if err != nil {
					return acceptedLoss{}, err
				}
				return acceptedLoss{Result: resultOf(dryRun, "accepted"), Lost: append([]string{}, r.Lost...), Recoverable: r.Recoverable}, nil
			}
			loss, err := accept(true)
			if err == nil && !confirmation.dryRun && len(loss.Lost) > 0 {
				describeLoss := func(w io.Writer) (string, error) {
					return fmt.Sprintf("Give up %s?", count(len(loss.Lost), "range")), printAcceptedLoss(w, loss)
				}
				if err = confirmation.confirm(cmd, describeLoss); err == nil {
					loss, err = accept(false)
				}
			}
			if err != nil {
				return err
			}
			return cmp.Or(printResult(cmd.OutOrStdout(), format, loss, printAcceptedLoss),
				listFailure("some ranges were not given up, because a broker is uploading their "+
					"records again; repeat the command when the upload has ended", loss.Recoverable))
		},
	}
	confirmation.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
