package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/copier"
)

// copyResult is what `topic copy` prints with --json.
type copyResult struct {
	Source  string `json:"source"` // a topic or a file
	Target  string `json:"target"`
	Read    int64  `json:"read"`    // records that this run has examined
	Records int64  `json:"records"` // that it has written
	Bytes   int64  `json:"bytes"`
	// EarlierRecords were written by earlier runs of the same copy.
	EarlierRecords int64    `json:"earlier_records"`
	Schemas        int64    `json:"schemas"` // that were registered or saved
	Notes          []string `json:"notes"`
	Warnings       []string `json:"warnings"`
	Result         string   `json:"result"` // copied, planned or failed
}

// copyReport shows the progress and the result of a copy.
type copyReport struct {
	*topicCopy
	cmd     *cobra.Command
	counts  copier.Counts
	started time.Time
	result  copyResult
}

func newCopyReport(cmd *cobra.Command, c *topicCopy) *copyReport {
	return &copyReport{topicCopy: c, cmd: cmd, started: time.Now(), result: copyResult{Notes: []string{}, Warnings: []string{}}}
}

func (r *copyReport) note(text string) {
	r.result.Notes = append(r.result.Notes, text)
	if !r.quiet && !r.format.json() {
		printAboveProgress(r.cmd.ErrOrStderr(), escapeLine(text))
	}
}

func (r *copyReport) warn(text string) {
	r.result.Warnings = append(r.result.Warnings, text)
	printAboveProgress(r.cmd.ErrOrStderr(), "warning: "+escapeLine(text))
}

func (r *copyReport) showProgress() (stop func()) {
	if r.quiet {
		return func() {}
	}
	return showProgress(r.cmd.ErrOrStderr(), func() string {
		written, bytes := r.counts.Written.Load(), r.counts.Bytes.Load()
		line := fmt.Sprintf("copied %s, %s (%s)", client.Plural(written, "record"), config.HumanBytes(bytes), formatRate(written, bytes, time.Since(r.started)))
		if selected := r.counts.Selected.Load(); selected > 0 {
			return formatBar(min(float64(r.counts.Read.Load())/float64(selected), 1)) + " " + line
		}
		return line
	})
}

// print prints the counts, and returns the copy's error, or else that of the output.
func (r *copyReport) print(source copier.Source, copyErr error) error {
	if open := source.Select().OpenTransactions; len(open) > 0 && copyErr == nil {
		r.warn(fmt.Sprintf("open transactions hold back the last records of %s, such as %s from offset %d: repeat the copy when they have ended",
			client.Plural(int64(len(open)), "partition"), open[0].Partition, open[0].Unread.From))
	}
	result := &r.result
	result.Source, result.Target = cmp.Or(r.fromFile, source.Describe().Topic), cmp.Or(r.toFile, r.target.Name)
	result.Read, result.Records, result.Bytes = r.counts.Read.Load(), r.counts.Written.Load(), r.counts.Bytes.Load()
	result.EarlierRecords, result.Schemas, result.Result = r.counts.Earlier.Load(), r.counts.Schemas.Load(), resultOf(r.dryRun, "copied")
	if copyErr != nil {
		return r.printFailure(copyErr)
	}
	if r.format.json() {
		return writeJSON(r.cmd.OutOrStdout(), result)
	}
	out := r.cmd.OutOrStdout()
	if r.toFile == "-" {
		out = r.cmd.ErrOrStderr()
	}
	if r.quiet {
		return nil
	}
	_, err := fmt.Fprintln(out, escapeLine(r.summarize()))
	return err
}

func (r *copyReport) printFailure(copyErr error) error {
	result := &r.result
	result.Result = "failed"
	switch hasWritten := result.Records+result.EarlierRecords > 0 && !r.dryRun && r.toFile == ""; {
	case !hasWritten:
	case r.format.json():
		return cmp.Or(copyErr, writeJSON(r.cmd.OutOrStdout(), result))
	case r.target.KeepsNoProgress:
		fmt.Fprintf(r.cmd.ErrOrStderr(), "The copy is incomplete: %s has %s of it.\n", result.Target, client.Plural(result.Records, "record"))
	default:
		fmt.Fprintf(r.cmd.ErrOrStderr(), "The copy is incomplete: %s has %s of it. Repeat the command to continue.\n",
			result.Target, client.Plural(result.Records+result.EarlierRecords, "record"))
	}
	return copyErr
}

func (r *copyReport) summarize() string {
	result := &r.result
	amount := client.Plural(result.Records, "record")
	if !r.find.query.IsEmpty() {
		amount = fmt.Sprintf("%d of %s", result.Records, client.Plural(result.Read, "record"))
	}
	route := fmt.Sprintf("%s, %s, from %s to %s", amount, config.HumanBytes(result.Bytes), result.Source, result.Target)
	text := fmt.Sprintf("copied %s in %v", route, time.Since(r.started).Round(time.Millisecond))
	if r.dryRun {
		text = "would copy " + route
	}
	if result.EarlierRecords > 0 {
		text += fmt.Sprintf("; earlier runs have copied %s", client.Plural(result.EarlierRecords, "record"))
	}
	if result.EarlierRecords > 0 && result.Records == 0 {
		text += ", which --again would copy once more"
	}
	return text
}
