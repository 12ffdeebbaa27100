package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// backupRestore holds the flags of backup restore.
type backupRestore struct {
	conn                connection
	confirmation        consent
	selected            checkpointFlags
	change              protocol.RestoreTopicsRequest
	discarded           []string
	all, detach, cancel bool
}

func newBackupRestore() *cobra.Command {
	var o backupRestore
	var format outputFormat
	cmd := &cobra.Command{
		Use:   "restore [URL]",
		Short: "Restore topics into a running cluster",
		Long: `Restore topics and their group offsets from the online backup into a running cluster. Select the
topics with --topic or --all. Records keep their offsets, and nothing is overwritten. Clients do not
see a topic until it is completely restored.

URL defaults to the brokers' remote.storage.url. Any other URL must be listed in the config
remote.storage.restore.urls. The brokers read the bucket with their own credentials.

Run the command with --dry-run first. The plan names the groups that you must stop, and the Kafka
Streams applications whose local state you must delete.

If a producer has created a deleted topic again, add --replace. With --at, that flag also returns a
topic to an earlier state. The existing topic stays in use until the restore is complete, and is then
deleted, which you can undo too. Where it is not evident that you mean to delete that topic, the
command changes nothing, and shows the ID to give to --discard.

If a deleted topic's last records are not in the backup yet, the command waits for them.

The restore continues after Ctrl-C. Run the same command to wait again, or add --cancel to stop the
restore.

The exit code is 1 if nothing was restored. It is 3 if a restored topic lacks records or is inexact,
which means that its records and group offsets may not all be from the same moment.`,
		Example: `  jocko backup restore --topic orders
  jocko backup restore --topic orders --replace
  jocko backup restore --topic orders --as orders-before --at 2h
  jocko backup restore s3://backups/prod --all --dry-run`,
		Args: optionalURL,
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args, format) },
	}
	f := cmd.Flags()
	f.StringSliceVar(&o.change.Topics, "topic", nil, "restore the topic with this `name` or ID (repeatable)")
	f.BoolVar(&o.all, "all", false, "restore all topics, and the ACLs, quotas and group configs")
	f.StringVar(&o.change.NewName, "as", "", "restore the topic under another `name`; needs exactly one --topic")
	f.BoolVar(&o.change.Replace, "replace", false, "take the place of an existing topic of the same name, which is backed up and deleted")
	f.StringSliceVar(&o.discarded, "discard", nil, "let --replace delete the existing topic with this `ID` (repeatable)")
	f.BoolVar(&o.change.SkipExisting, "skip-existing", false, "skip the topics that exist and have had records")
	f.BoolVar(&o.change.OriginalRetention, "original-retention", false, "keep the original retention limits, which may delete restored records at once")
	f.BoolVar(&o.change.AcceptLoss, "accept-loss", false, "drop each partition's records up to its last missing or corrupt object, and restore the rest")
	f.BoolVar(&o.change.IgnoreSpace, "ignore-space", false, "restore even if the disks may fill up, or brokers may delete other topics' records early")
	f.BoolVar(&o.detach, "detach", false, "start the restore without waiting for it")
	f.BoolVar(&o.cancel, "cancel", false, "stop the restore, and delete the topics that it has not completed")
	cmd.MarkFlagsMutuallyExclusive("topic", "all")
	cmd.MarkFlagsMutuallyExclusive("replace", "all")
	cmd.MarkFlagsMutuallyExclusive("replace", "skip-existing")
	o.selected.add(cmd)
	o.confirmation.addFlags(cmd)
	o.conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// restoreResult is the JSON output of backup restore.
type restoreResult client.RestorePlan

func (o *backupRestore) run(cmd *cobra.Command, args []string, format outputFormat) error {
	switch {
	case len(o.change.Topics) == 0 && !o.all:
		return usagef("add --topic NAME or --all")
	case cmd.Flags().Changed("as") && len(o.change.Topics) != 1:
		return usagef("--as needs exactly one --topic")
	case len(o.discarded) > 0 && !o.change.Replace:
		return usagef("--discard needs --replace")
	case o.cancel:
		return o.cancelRestore(cmd, format)
	case len(args) > 0:
		o.change.Url = args[0]
	}
	o.change.BackupId, o.change.Checkpoint, o.change.AtMs = o.selected.backup, o.selected.number, o.selected.atMs
	o.change.IsAtRelative = o.selected.isRelative
	for _, text := range o.discarded {
		id, err := protocol.ParseUUID(text)
		if err != nil {
			return usagef("--discard needs the ID of a topic, as the plan shows it, and %q is none", text)
		}
		o.change.DiscardedIds = append(o.change.DiscardedIds, id)
	}
	obtainConsent := o.confirmation.confirm
	if o.change.Replace || o.change.IgnoreSpace {
		obtainConsent = o.confirmation.require
	}
	if err := obtainConsent(cmd, func(w io.Writer) (string, error) { return o.describeRisks(cmd, w) }); err != nil {
		return err
	}
	r, err := o.send(cmd, o.confirmation.dryRun)
	if err != nil {
		return err
	}

	out := cmd.OutOrStdout()
	if format.json() {
		out = io.Discard
	}
	err = cmp.Or(r.printPlan(out), r.checkRestoresAnything())
	switch {
	case err != nil, o.confirmation.dryRun:
	case o.detach:
		fmt.Fprintln(out, "The restore has started. Follow it with `jocko backup status`.")
		r.printRetention(out)
	default:
		err = o.await(cmd, r)
		if cmd.Context().Err() != nil {
			return errors.New("stopped waiting; the restore continues. Run the same command to wait again, or add --cancel to stop the restore")
		}
		err = errors.Join(err, r.reportOutcome(out))
	}
	if format.json() {
		return errors.Join(writeJSON(cmd.OutOrStdout(), r), err)
	}
	return err
}

// describeRisks writes the plan and returns a prompt, if the restore would do something that the operator should confirm.
func (o *backupRestore) describeRisks(cmd *cobra.Command, w io.Writer) (string, error) {
	plan, err := o.send(cmd, true)
	if err != nil {
		return "", err
	}
	var risks []string
	if slices.ContainsFunc(plan.Topics, func(t client.RestoredTopic) bool { return t.ReplacedID != "" }) {
		risks = append(risks, "the existing topic is deleted")
	}
	if len(plan.RunningGroups) > 0 && !isInScript(cmd) {
		risks = append(risks, "running consumers may skip records")
	}
	if o.change.IgnoreSpace {
		risks = append(risks, "the brokers may delete other topics' oldest records to make space")
	}
	if len(risks) == 0 || plan.checkRestoresAnything() != nil { // The command then prints the plan, and fails with the reason.
		return "", nil
	}
	for _, t := range plan.Topics { // The consent covers only the topics that the plan shows.
		if id, err := protocol.ParseUUID(t.ReplacedID); err == nil {
			o.change.DiscardedIds = append(o.change.DiscardedIds, id)
		}
	}
	return "Restore, although " + strings.Join(risks, ", and ") + "?", plan.printPlan(w)
}

// checkRestoresAnything returns an error if the plan is blocked, or changes nothing.
func (r *restoreResult) checkRestoresAnything() error {
	if len(r.Blockers) > 0 {
		return listFailure("nothing was restored", r.Blockers)
	}
	if r.ACLs+r.Quotas > 0 || len(r.Topics) == 0 || slices.ContainsFunc(r.Topics, client.RestoredTopic.IsChanged) {
		return nil
	}
	return errors.New("nothing was restored, because each topic was skipped or has been restored by an earlier command")
}

func (o *backupRestore) send(cmd *cobra.Command, dryRun bool) (*restoreResult, error) {
	r, err := o.request(cmd, dryRun)
	for shownAt := (time.Time{}); err == nil && r.IsEarly; { // The controller delays each of these responses.
		if time.Since(shownAt) >= logProgressInterval {
			shownAt = time.Now()
			fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", oneLine(strings.Join(r.Blockers, "; ")))
		}
		if r, err = o.request(cmd, dryRun); err != nil && cmd.Context().Err() != nil {
			return nil, errors.New("stopped waiting; nothing was restored, unless `jocko backup status` shows the restore")
		}
	}
	if err != nil && !dryRun && cmd.Context().Err() != nil {
		return nil, errors.New("interrupted; the cluster may have applied the request: see `jocko backup status`")
	}
	if err != nil {
		return nil, err
	}
	return (*restoreResult)(client.NewRestorePlan(r, dryRun)), nil
}

// request sends the restore or, with --cancel, its cancellation.
func (o *backupRestore) request(cmd *cobra.Command, dryRun bool) (*protocol.RestoreTopicsResponse, error) {
	if !o.cancel {
		o.change.DryRun = dryRun
		return changeBackup[*protocol.RestoreTopicsResponse](cmd, &o.conn, &o.change)
	}
	req := &protocol.CancelRestoreRequest{Topics: o.change.Topics, DryRun: dryRun}
	r, err := changeBackup[*protocol.CancelRestoreResponse](cmd, &o.conn, req)
	if err != nil {
		return nil, err
	}
	return &protocol.RestoreTopicsResponse{Topics: r.Topics}, nil
}

func (o *backupRestore) cancelRestore(cmd *cobra.Command, format outputFormat) error {
	if o.change.NewName != "" { // so that --cancel can be added to the command that began it
		o.change.Topics = []string{o.change.NewName}
	}
	r, err := o.send(cmd, true)
	if err != nil {
		return err
	}
	if len(r.Topics) > 0 && !o.confirmation.dryRun {
		describeLoss := func(w io.Writer) (string, error) {
			var names []string
			for _, t := range r.Topics {
				names = append(names, t.Topic)
			}
			printPhrases(w, "Partly restored topics", names)
			return fmt.Sprintf("Stop the restore, and delete %s?", count(len(names), "topic")), nil
		}
		if err := o.confirmation.confirm(cmd, describeLoss); err != nil {
			return err
		}
		if r, err = o.send(cmd, false); err != nil {
			return err
		}
	}
	return printResult(cmd.OutOrStdout(), format, r, func(w io.Writer, r *restoreResult) error {
		if len(r.Topics) == 0 {
			fmt.Fprintln(w, "no restore is in progress")
		}
		for _, t := range r.Topics {
			fmt.Fprintf(w, "restore of %s %s\n", t.Topic, describeResult(t.Result, "canceled"))
		}
		return nil
	})
}

func (r *restoreResult) printPlan(w io.Writer) error {
	var rows [][]string
	for _, t := range r.Topics {
		name := t.Topic
		if t.Source != t.Topic {
			name += " (from " + t.Source + ")"
		}
		upTo := formatCompleteTime(t.CompleteMs)
		if t.IsFinal && t.Inexact == "" {
			upTo += " (its deletion)"
		}
		rows = append(rows, []string{name, fmt.Sprint(t.Partitions), fmt.Sprint(t.Offsets), config.HumanBytes(t.Size), fmt.Sprint(t.Groups), upTo, t.Result})
	}
	if slices.ContainsFunc(r.Topics, func(t client.RestoredTopic) bool { return t.IsFinal }) {
		fmt.Fprintf(w, "Backup %s\n", r.BackupID)
	} else if len(rows) > 0 {
		fmt.Fprintf(w, "Backup %s, checkpoint %d at %s\n", r.BackupID, r.Checkpoint, formatCheckpointTime(r.TimeMs))
	}
	err := printRows(w, []string{"TOPIC", "PARTITIONS", "OFFSETS", "SIZE", "GROUPS", "UP TO", "STATE"}, rows, len(rows))
	if r.ACLs+r.Quotas > 0 {
		fmt.Fprintf(w, "with %s and %s\n", count(int(r.ACLs), "ACL"), count(int(r.Quotas), "quota"))
	}
	for _, acl := range r.CreatedACLs { // Unlike the other lists, this one is never shortened.
		fmt.Fprintln(w, "  - ACL", oneLine(acl))
	}
	printPhrases(w, "Inexact", r.listInexact())
	printPhrases(w, "Notes", r.Notes)
	printPhrases(w, "Stop these groups before the restore, because a running consumer can skip records", r.RunningGroups)
	printPhrases(w, "Stop these Kafka Streams applications, and delete their local state (state.dir) on every instance", r.StreamsApplications)
	return err
}

func (r *restoreResult) listInexact() []string {
	topicsByReason := make(map[string][]string)
	for _, t := range r.Topics {
		if t.IsChanged() {
			topicsByReason[t.Inexact] = append(topicsByReason[t.Inexact], t.Topic)
		}
	}
	return listInexact(topicsByReason)
}

// await updates r until each topic is restored, has failed or is gone, and shows the progress. It outlasts restarts.
func (o *backupRestore) await(cmd *cobra.Command, r *restoreResult) error {
	wire, err := o.conn.open(cmd.Context())
	if err != nil {
		return fmt.Errorf("the restore continues, but this command cannot show its progress: %w", err)
	}
	defer wire.Close()
	w := newRestoreWatch(cmd.ErrOrStderr(), r, o.conn.timeout)
	defer showByteProgress(w.stderr, &w.done, func() int64 { return w.total })()
	for delay := pollInterval / 5; len(w.pending) > 0; {
		select {
		case <-time.After(delay):
		case <-cmd.Context().Done():
			return cmd.Context().Err()
		}
		start := time.Now()
		err := o.conn.call(cmd.Context(), wire, w.poll)
		delay = min(max(pollInterval, 3*time.Since(start)), 10*pollInterval)
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
			return fmt.Errorf("the restore continues, but this command cannot show its progress: %w", err)
		}
		if err != nil && cmd.Context().Err() == nil {
			w.settledSince = time.Time{}
			w.printOnce("retrying: " + errorText(err))
		}
	}
	return nil
}

// A restoreWatch follows the topics of a restore.
type restoreWatch struct {
	stderr  io.Writer
	pending map[string]*client.RestoredTopic
	// A broker may not know of the request yet, so a topic counts as failed or gone only after nothing was in progress for settleTime.
	settleTime   time.Duration
	settledSince time.Time

	done     atomic.Int64 // bytes, estimated
	total    int64
	printed  map[string]bool
	loggedAt time.Time
}

func newRestoreWatch(stderr io.Writer, r *restoreResult, settleTime time.Duration) *restoreWatch {
	w := &restoreWatch{
		stderr: stderr, pending: make(map[string]*client.RestoredTopic), settleTime: settleTime, printed: make(map[string]bool), loggedAt: time.Now(),
	}
	for i, t := range r.Topics {
		if t.IsChanged() {
			w.pending[t.Topic] = &r.Topics[i]
			w.total += t.Size
		}
	}
	return w
}

func (w *restoreWatch) poll(ctx context.Context, adm client.Client) error {
	status, err := client.DescribeBackup(ctx, adm, slices.Collect(maps.Keys(w.pending))...)
	if err != nil {
		return err
	}
	for _, t := range w.pending {
		t.Result = client.RestoreCanceled // unless the status has it
	}
	left, isRunning := int64(0), false
	for _, s := range status.Restores {
		t := w.pending[s.Topic]
		if t == nil || s.TopicId.String() == t.ReplacedID { // An earlier command may have restored the topic that is being replaced.
			continue
		}
		t.Result, t.LostOffsets, t.Problems = s.State, s.LostOffsets, s.Problems
		if s.State == client.RestoreDone {
			delete(w.pending, s.Topic)
			continue
		}
		isRunning = isRunning || s.State != client.RestoreFailed
		left += int64(float64(t.Size) * (1 - float64(s.RestoredOffsets)/float64(max(s.Offsets, 1))))
		for _, problem := range s.Problems {
			w.printOnce("waiting: " + problem)
		}
	}
	w.done.Store(max(w.total-left, 0))
	if !isTerminal(w.stderr) && time.Since(w.loggedAt) >= logProgressInterval {
		w.loggedAt = time.Now()
		fmt.Fprintf(w.stderr, "%s of %s left\n", config.HumanBytes(left), config.HumanBytes(w.total))
	}

	if isRunning || w.settledSince.IsZero() {
		w.settledSince = time.Now()
	} else if time.Since(w.settledSince) >= w.settleTime {
		clear(w.pending)
	}
	return nil
}

func (w *restoreWatch) printOnce(note string) {
	if !w.printed[note] && len(w.printed) < maxPrintedRows {
		w.printed[note] = true
		printAboveProgress(w.stderr, oneLine(note))
	}
}

const failedRestoreAdvice = `These topics stay hidden from clients, and replace no existing topic. Do one of the following:
  - Put the missing or corrupt objects back in the bucket. The restore then continues.
  - Repeat the command with --accept-loss, which drops each partition's records up to its last bad object.
  - Repeat the command with --cancel, and then restore an earlier checkpoint with --at.`

// reportOutcome prints what was restored, and returns an error for the rest.
func (r *restoreResult) reportOutcome(w io.Writer) error {
	var restored int
	var lost, failed, gone []string
	for _, t := range r.Topics {
		switch t.Result {
		case client.RestoreDone:
			restored++
		case client.RestoreFailed:
			failed = append(failed, t.Problems...)
		case client.RestoreCanceled:
			gone = append(gone, t.Topic)
		}
		if t.LostOffsets > 0 {
			lost = append(lost, fmt.Sprintf("%s lacks %d of %s", t.Topic, t.LostOffsets, client.Plural(t.Offsets, "offset")))
		}
	}
	if restored > 0 {
		fmt.Fprintf(w, "%s restored. Clients must discard any offsets or local state that they kept from before the restore.\n", count(restored, "topic"))
		r.printRetention(w)
	}
	incomplete := listFailure("the restore is incomplete", slices.Concat(lost, r.listInexact()))
	err := listFailure("the restore has failed", failed)
	if err != nil {
		err = errors.Join(err, client.LinesError(strings.Split(failedRestoreAdvice, "\n")...))
	}
	if err = errors.Join(err, listFailure("topics were canceled or deleted during the restore", gone)); err != nil {
		return errors.Join(err, incomplete)
	}
	if incomplete != nil {
		return &unknownError{incomplete}
	}
	return nil
}

func (r *restoreResult) printRetention(w io.Writer) {
	var commands []string
	for _, t := range r.Topics {
		if len(t.Retention) > 0 && (t.Result == client.RestoreDone || t.Result == client.RestoreRunning) {
			commands = append(commands, fmt.Sprintf("jocko config set topic %s %s", t.Topic, strings.Join(t.Retention, " ")))
		}
	}
	printPhrases(w, "Retention is unlimited on the restored topics. These commands set the original limits, which delete older records", commands)
}
