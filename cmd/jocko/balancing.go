package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// operationHelp ends the help of the commands that start an operation.
const operationHelp = `

The controller does the work, and continues after a failover. The command waits until it is done.
Ctrl-C only stops waiting: run the same command to wait again, or add --cancel to stop the work.`

const (
	// pollInterval is the shortest time between two status requests. A slow controller is polled less often.
	pollInterval = 500 * time.Millisecond
	// logProgressInterval is how often progress is printed if stderr is not a terminal.
	logProgressInterval = 30 * time.Second
	// maxPrintedRows limits each table of a plan. --json prints up to balance.MaxListed rows.
	maxPrintedRows = 50
)

// operation holds the flags that the commands for a balance.Operation share.
type operation struct {
	balance.Operation
	conn    *connection
	format  *outputFormat
	consent *consent
	cancel  bool
	detach  bool
}

// newOperation adds the connection, output and operation flags to cmd.
func newOperation(cmd *cobra.Command, kind balance.Kind) *operation {
	o := &operation{conn: new(connection), format: new(outputFormat), consent: new(consent)}
	o.addFlags(cmd, kind)
	if kind == balance.Maintenance { // it moves no replica, so it cannot shorten retention
		addDryRunFlag(cmd, &o.consent.dryRun)
	} else {
		o.consent.addFlags(cmd)
	}
	o.conn.addFlags(cmd)
	o.format.addFlag(cmd)
	return o
}

func (o *operation) addFlags(cmd *cobra.Command, kind balance.Kind) {
	o.Kind = kind
	cmd.Long += operationHelp
	f := cmd.Flags()
	f.BoolVar(&o.cancel, "cancel", false, "stop the operation and revert its running moves; finished moves stay")
	f.BoolVar(&o.detach, "detach", false, "start the operation without waiting for it")
	if kind != balance.Maintenance {
		f.BoolVar(&o.ShortenRetention, "shorten-retention", false,
			"accept that records are deleted sooner, if the disks cannot keep the current retention")
	}
}

// run starts or cancels the operation, waits for it, and prints its status. subject names it in messages, and done is
// the message for its success.
func (o *operation) run(cmd *cobra.Command, subject, done string) error {
	o.DryRun = o.consent.dryRun
	if o.ShortenRetention && !o.cancel {
		describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
			return o.describeShorterRetention(ctx, adm, w, isInScript(cmd))
		}
		if err := o.consent.requireOnCluster(cmd, o.conn, describeLoss); err != nil {
			return err
		}
	}
	status, err := o.perform(cmd)
	if err != nil {
		return err
	}
	err = printResult(cmd.OutOrStdout(), *o.format, status, func(out io.Writer, status *balance.Status) error {
		return o.printResult(out, status, subject, done)
	})
	if o.DryRun {
		return errors.Join(err, o.conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
			return client.CheckPlan(ctx, adm, subject, o.Operation, status)
		}))
	}
	return errors.Join(err, o.checkResult(status, subject))
}

// describeShorterRetention writes what --shorten-retention would delete, and returns the prompt. A person is prompted even if the
// current plan loses nothing, because the flag also applies to the moves that the controller plans later.
func (o *operation) describeShorterRetention(ctx context.Context, adm client.Client, w io.Writer, inScript bool) (string, error) {
	preview := o.Operation
	preview.Action, preview.DryRun = balance.Start, true
	plan, err := client.SendBalancing(ctx, adm, preview)
	if err != nil || inScript && len(plan.Losses) == 0 {
		return "", err
	}
	if len(plan.Losses) > 0 {
		fmt.Fprintf(w, "Retention shrinks: %s.\n", plan.DescribeLosses())
	} else {
		fmt.Fprintln(w, "The current plan keeps the retention, but the moves may shorten it if the disks fill up before they finish.")
	}
	return "Let the brokers delete their oldest records to make space for the moves?", nil
}

// perform returns the final status of the operation, or the first one if the command does not wait.
func (o *operation) perform(cmd *cobra.Command) (status *balance.Status, err error) {
	o.Action = balance.Start
	if o.cancel {
		o.Action = balance.Cancel
	}
	wire, err := o.conn.open(cmd.Context())
	if err != nil {
		return nil, err
	}
	defer wire.Close()
	send := func(op balance.Operation) (s *balance.Status, err error) {
		err = o.conn.call(cmd.Context(), wire, func(ctx context.Context, adm client.Client) error {
			s, err = client.SendBalancing(ctx, adm, op)
			return err
		})
		return s, err
	}
	if status, err = send(o.Operation); err != nil || o.DryRun || o.cancel || o.detach {
		return status, err
	}
	if len(status.Losses) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: retention shrinks: %s\n", status.DescribeLosses())
	}
	describe := o.Operation
	describe.Action = balance.Describe
	status, err = awaitOperation(cmd.Context(), cmd.ErrOrStderr(), status, func() (*balance.Status, error) { return send(describe) })
	if err != nil && cmd.Context().Err() != nil {
		return nil, errors.New("detached; the operation continues. Run the same command to wait again, or add --cancel to stop it")
	}
	return status, err
}

// awaitOperation polls until an operation has ended or is blocked, and shows its progress on w. It outlasts failovers.
func awaitOperation(ctx context.Context, w io.Writer, first *balance.Status, poll func() (*balance.Status, error)) (*balance.Status, error) {
	p := &operationProgress{started: time.Now()}
	p.update(first)
	defer showProgress(w, func() string { return *p.line.Load() })()
	var printed time.Time
	for delay, lastNote := pollInterval/5, ""; ; {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		start := time.Now()
		status, err := poll()
		delay = min(max(pollInterval, 3*time.Since(start)), 10*pollInterval)
		var code *kerr.Error
		var note string
		switch {
		case errors.As(err, &code) && !code.Retriable, errors.Is(err, kerr.UnknownTopicOrPartition):
			return nil, err
		case err != nil:
			note, delay = "retrying: "+errorText(err), pollInterval
		case status.State != balance.StateRunning && status.State != balance.StatePaused:
			return status, nil
		default:
			note = describeDelay(status)
			p.update(status)
		}
		if note != lastNote && note != "" && ctx.Err() == nil {
			printAboveProgress(w, note)
		}
		lastNote = note
		if !isTerminal(w) && time.Since(printed) >= logProgressInterval {
			printed = time.Now()
			fmt.Fprintln(w, *p.line.Load())
		}
	}
}

// describeDelay returns what holds an operation up, or "".
func describeDelay(s *balance.Status) string {
	for _, m := range s.Moves {
		if m.Problem != "" {
			return fmt.Sprintf("waiting for %s: %s", client.PartitionName(m.Topic, m.Partition), m.Problem)
		}
	}
	if s.State == balance.StatePaused {
		return "paused: " + s.Paused
	}
	return ""
}

// operationProgress derives a progress line from successive statuses.
type operationProgress struct {
	started    time.Time
	totalMoves int // the most that were ever left
	totalBytes int64
	line       atomic.Pointer[string]
}

func (p *operationProgress) update(s *balance.Status) {
	left := s.RunningMoves + s.PendingMoves
	p.totalMoves, p.totalBytes = max(p.totalMoves, left), max(p.totalBytes, s.Bytes)
	done := float64(p.totalMoves-left) / float64(max(p.totalMoves, 1))
	if p.totalBytes > 0 {
		done = 1 - float64(s.Bytes)/float64(p.totalBytes)
	}
	line := fmt.Sprintf("%s %d of %d moves, %s left", formatBar(done), p.totalMoves-left, p.totalMoves, config.HumanBytes(s.Bytes))
	eta := time.Duration(s.EstimateMs) * time.Millisecond
	if done >= 0.05 { // the rate limit gives only a lower bound
		eta = max(eta, time.Duration(float64(time.Since(p.started))*(1-done)/done))
	}
	if s.State == balance.StatePaused {
		line += ", paused"
	} else if eta >= time.Second {
		line += ", ETA " + eta.Round(time.Second).String()
	}
	p.line.Store(&line)
}

// checkResult returns an error if the operation did not reach its goal.
func (o *operation) checkResult(s *balance.Status, subject string) error {
	switch {
	case o.cancel:
	case s.State == balance.StateCanceled:
		return fmt.Errorf("%s was canceled", subject)
	case s.State == balance.StateBlocked:
		return fmt.Errorf("%s is blocked. It continues when the cause is fixed, unless you add --cancel", subject)
	}
	return nil
}

func (o *operation) printResult(w io.Writer, s *balance.Status, subject, done string) error {
	switch {
	case o.DryRun && o.cancel:
		fmt.Fprintf(w, "canceling would revert %s and drop %d pending\n", client.Plural(int64(s.RunningMoves), "running move"), s.PendingMoves)
		return nil
	case o.DryRun:
		return printPlan(w, s)
	case o.cancel && s.State == balance.StateDone:
		fmt.Fprintf(w, "%s is not running\n", subject)
		return nil
	case o.cancel:
		fmt.Fprintf(w, "%s canceled\n", subject)
		if o.Kind == balance.Rebalance && s.Automatic {
			fmt.Fprintln(w, "Automatic balancing resumes shortly unless you set auto.balance.enable=false.")
		}
		return nil
	case o.detach:
		fmt.Fprintf(w, "%s started: %s\nFollow it with `jocko cluster moves`.\n", subject, summarizeMoves(s))
		return nil
	case s.State == balance.StateDone:
		fmt.Fprintln(w, done)
	}
	return printBlocked(w, s)
}

// summarizeMoves describes the work that is left in one line.
func summarizeMoves(s *balance.Status) string {
	text := client.Plural(int64(s.RunningMoves+s.PendingMoves), "move")
	if s.Bytes > 0 {
		text += fmt.Sprintf(", %s to copy, at least %v at %s/s per broker", config.HumanBytes(s.Bytes),
			max(time.Duration(s.EstimateMs)*time.Millisecond, time.Second).Round(time.Second), config.HumanBytes(s.Rate))
	}
	return text
}

// printPlan prints the moves, the blocked moves and the effect on retention.
func printPlan(w io.Writer, s *balance.Status) error {
	var rows [][]string
	for _, m := range s.Moves {
		state := "pending"
		if m.Running {
			state = strings.TrimSuffix("running: "+m.Problem, ": ")
		}
		rows = append(rows, []string{
			m.Topic, strconv.Itoa(int(m.Partition)), client.ListIDs(m.From), client.ListIDs(m.To), config.HumanBytes(m.Bytes),
			string(m.Reason), state,
		})
	}
	err := printRows(w, []string{"TOPIC", "PARTITION", "FROM", "TO", "TO COPY", "REASON", "STATE"}, rows, s.RunningMoves+s.PendingMoves)
	fmt.Fprintln(w, summarizeMoves(s))
	if s.Paused != "" && s.PendingMoves > 0 {
		fmt.Fprintln(w, "paused: "+s.Paused)
	}
	rows = nil
	for _, l := range s.Losses {
		rows = append(rows, []string{
			l.Topic, config.HumanDuration(time.Duration(l.BeforeMs) * time.Millisecond),
			config.HumanDuration(time.Duration(l.AfterMs) * time.Millisecond), strconv.Itoa(int(l.Broker)),
		})
	}
	if len(rows) > 0 {
		fmt.Fprintln(w)
		if s.DeletedBytes > 0 {
			fmt.Fprintf(w, "About %s of existing records would be deleted at once.\n", config.HumanBytes(s.DeletedBytes))
		}
		fmt.Fprintln(w, "At the current write rates, retention shrinks. This needs --shorten-retention:")
	}
	return errors.Join(err, printRows(w, []string{"TOPIC", "RETENTION NOW", "AFTERWARDS", "LIMITED BY BROKER"}, rows, len(rows)), printBlocked(w, s))
}

func printBlocked(w io.Writer, s *balance.Status) error {
	var rows [][]string
	hasPinned := false
	for _, b := range s.Blocked {
		row := []string{orDash(b.Topic), "-", "-", string(b.Reason), b.Cause}
		if b.Topic != "" {
			row[1] = strconv.Itoa(int(b.Partition))
		}
		if b.Broker >= 0 {
			row[2] = strconv.Itoa(int(b.Broker))
		}
		rows, hasPinned = append(rows, row), hasPinned || b.Pinned
	}
	if len(rows) > 0 {
		fmt.Fprintln(w, "\nBlocked:")
	}
	err := printRows(w, []string{"TOPIC", "PARTITION", "BROKER", "REASON", "CAUSE"}, rows, s.BlockedMoves)
	if hasPinned {
		fmt.Fprintf(w, "`jocko cluster rebalance --unpin` also moves the %s.\n", client.Plural(int64(s.Pinned), "explicitly assigned partition"))
	}
	return err
}

// printRows prints the first rows of a table that has total rows, or nothing if it is empty.
func printRows(w io.Writer, header []string, rows [][]string, total int) error {
	if len(rows) == 0 {
		return nil
	}
	err := writeTable(w, header, rows[:min(len(rows), maxPrintedRows)])
	if total > maxPrintedRows {
		fmt.Fprintf(w, "... and %d more (see --json)\n", total-maxPrintedRows)
	}
	return err
}
