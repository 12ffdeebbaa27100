package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// promoteBackoff is the time between the attempts of --wait.
const promoteBackoff = time.Second

func newMirrorPromote() *cobra.Command {
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "promote NAME [TOPIC...]",
		Short: "Stop copying topics and allow writes to them",
		Long: `Stop copying the given topics, or all topics of the mirror, and allow writes to them. Stop the
topics' producers and consumers on the source first. After the promotion, start them with this
cluster's address.

The controller checks that:

  - the source receives no more records, and every record is copied
  - no transaction is open
  - the groups have no members in the source
  - this cluster has every record that the groups have not read yet

The controller then copies the group offsets and allows writes. If a check fails, nothing is
promoted. The promotion can take a minute, regardless of --timeout.

If you block writes to the source with ACLs, do that after the promotion. Until then, the mirror
copies those ACLs, so they would block writes to this cluster too.

Use --force if the source is lost. The command then promotes what has been copied, aborts open
transactions, and lowers group offsets that are beyond the end of the copy. It prints these effects
and prompts first. A script needs --yes.`,
		Example: `  jocko mirror promote legacy
  jocko mirror promote legacy orders refunds --wait 5m
  jocko mirror promote primary --force --yes`,
	}
	c := newMirrorChange(cmd, protocol.MirrorPromote, "promoted")
	cmd.Flags().BoolVar(&c.req.Force, "force", false, "promote what has been copied, even if records are left behind")
	cmd.Flags().DurationVar(&wait, "wait", 0, "retry for this long while the promotion is blocked")
	printText := func(w io.Writer, r mirrorResult) error {
		return errors.Join(printMirrorCuts(w, r.Cuts), printCappedOffsets(w, r.CappedOffsets), c.printText(w, r))
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if c.req.Force {
			if err := c.consent.require(cmd, c.describeLoss(cmd, args, "Promote, and leave behind what is not copied?", printText)); err != nil {
				return err
			}
		}
		result, err := c.sendUntilUnblocked(cmd, args, time.Now().Add(wait))
		if err != nil {
			return err
		}
		err = printResult(cmd.OutOrStdout(), c.format, result, printText)
		if result.Result == resultBlocked {
			return fmt.Errorf("nothing was promoted because of %s", count(len(result.Blockers), "blocker"))
		}
		return err
	}
	return cmd
}

// sendUntilUnblocked returns the first result that has no blockers or arrives after the deadline.
func (c *mirrorChange) sendUntilUnblocked(cmd *cobra.Command, args []string, deadline time.Time) (mirrorResult, error) {
	var printed string
	for {
		result, err := c.send(cmd, args, c.consent.dryRun)
		isInterrupted := err != nil && client.IsConnectionError(err) && !c.consent.dryRun
		switch mayRetry := time.Now().Before(deadline); {
		case isInterrupted && mayRetry:
			result.Blockers = []string{"the connection to this cluster failed"}
		case isInterrupted:
			fmt.Fprintln(cmd.ErrOrStderr(), "The connection failed. `jocko mirror status` shows whether the topics were promoted.")
			return result, &unknownError{err}
		case err != nil, result.Result != resultBlocked, !mayRetry:
			return result, err
		}
		if result.Blockers[0] != printed {
			printed = result.Blockers[0]
			fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", oneLine(printed))
		}
		select {
		case <-time.After(promoteBackoff):
		case <-cmd.Context().Done():
			return result, cmd.Context().Err()
		}
	}
}

// printMirrorCuts prints every partition that may lose records in a forced promotion, and counts the others. The table is
// not shortened, because the command cannot be repeated with --json.
func printMirrorCuts(w io.Writer, cuts []client.MirrorCut) error {
	if len(cuts) == 0 {
		return nil
	}
	var rows [][]string
	var oldestMs int64
	for _, c := range cuts {
		oldestMs = max(oldestMs, c.SourceAgeMs)
		var missing string
		switch {
		case c.SourceEnd < 0:
			missing = fmt.Sprintf("any from %d", c.End)
		case c.SourceEnd > c.End:
			missing = fmt.Sprintf("%d to %d", c.End, c.SourceEnd-1)
		case len(c.AbortedOffsets) == 0:
			continue
		}
		var aborted []string
		for _, offset := range c.AbortedOffsets {
			aborted = append(aborted, fmt.Sprint(offset))
		}
		rows = append(rows, []string{c.Topic, fmt.Sprint(c.Partition), orDash(missing), orDash(strings.Join(aborted, ","))})
	}
	if len(rows) > 0 {
		if err := writeTable(w, []string{"TOPIC", "PARTITION", "OFFSETS NOT COPIED", "ABORTED TRANSACTIONS START AT"}, rows); err != nil {
			return err
		}
	}
	fmt.Fprintf(w, "Complete at the last contact with the source: %d of %s.\n", len(cuts)-len(rows), count(len(cuts), "partition"))
	when := ""
	if oldestMs > 0 {
		when = fmt.Sprintf(", up to %s ago,", millisOrUnknown(oldestMs))
	}
	_, err := fmt.Fprintf(w, "Anything written to the source after that contact%s is unknown and not copied.\n", when)
	if oldestMs > 0 {
		printCopyEnds(w, cuts)
	}
	return err
}

// printCopyEnds prints one line per topic, from which the missing records can be read if the source returns.
func printCopyEnds(w io.Writer, cuts []client.MirrorCut) {
	fmt.Fprint(w, "Any such records would begin at these offsets (partition:offset):")
	for i, c := range cuts {
		if i == 0 || cuts[i-1].Topic != c.Topic {
			fmt.Fprint(w, "\n  ", c.Topic)
		}
		fmt.Fprintf(w, " %d:%d", c.Partition, c.End)
	}
	fmt.Fprintln(w)
}

func printCappedOffsets(w io.Writer, offsets []client.MirrorCappedOffset) error {
	if len(offsets) == 0 {
		return nil
	}
	var rows [][]string
	for _, o := range offsets {
		rows = append(rows, []string{o.Group, o.Topic, fmt.Sprint(o.Partition), fmt.Sprint(o.SourceOffset), fmt.Sprint(o.Offset)})
	}
	fmt.Fprintln(w, "These groups have consumed records that are not copied:")
	return writeTable(w, []string{"GROUP", "TOPIC", "PARTITION", "SOURCE OFFSET", "CONTINUES AT"}, rows)
}
