package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newMirror() *cobra.Command {
	cmd := commandGroup("mirror", "Copy a running Kafka or Jocko cluster with identical offsets",
		newMirrorCreate(), newMirrorList(), newMirrorStatus(), newMirrorVerify(), newMirrorPromote(), newMirrorAlter(),
		newMirrorPause(), newMirrorResume(), newMirrorDismiss(), newMirrorDelete())
	cmd.Long = `A mirror continuously copies topics, their configs, ACLs and group offsets from a source cluster to
the Jocko cluster at --bootstrap. Every record keeps its offset. Consumers can read a mirrored topic
at once. The topic is read-only until you promote it, which stops the copying and allows writes.

Changing a mirror needs ALTER on the cluster, and showing one needs DESCRIBE.`
	return cmd
}

// mirrorChange holds the flags and the request of a command that changes a mirror.
type mirrorChange struct {
	conn       connection
	format     outputFormat
	consent    consent
	req        *protocol.ManageMirrorRequest
	participle string
}

// mirrorResult is the JSON output of a command that changes a mirror.
type mirrorResult struct {
	Mirror string `json:"mirror"`
	Result string `json:"result"`
	client.MirrorChange
}

// resultBlocked is the result of a promotion, or of the dry run of a creation, that has blockers.
const resultBlocked = "blocked"

// newMirrorChange adds the common flags to cmd, whose arguments are a mirror and, for some actions, its topics.
func newMirrorChange(cmd *cobra.Command, action int8, participle string) *mirrorChange {
	c := &mirrorChange{req: protocol.NewManageMirrorRequest(), participle: participle}
	c.req.Action = action
	takesTopics := action == protocol.MirrorPromote || action == protocol.MirrorDismiss
	cmd.Args = requireArgs("NAME")
	if !takesTopics {
		cmd.Args = cobra.MatchAll(cmd.Args, maxArgs(1))
	}
	cmd.ValidArgsFunction = completeMirrors(&c.conn, takesTopics)
	switch action {
	case protocol.MirrorCreate, protocol.MirrorAlter, protocol.MirrorPromote, protocol.MirrorDelete:
		c.consent.addFlags(cmd)
	default:
		addDryRunFlag(cmd, &c.consent.dryRun)
	}
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return c
}

// run sends the request and prints its result.
func (c *mirrorChange) run(cmd *cobra.Command, args []string) error {
	result, err := c.send(cmd, args, c.consent.dryRun)
	if err != nil {
		return err
	}
	return printResult(cmd.OutOrStdout(), c.format, result, c.printText)
}

func (c *mirrorChange) send(cmd *cobra.Command, args []string, dryRun bool) (mirrorResult, error) {
	c.req.Name = args[0]
	c.req.Topics = args[1:]
	c.req.DryRun = dryRun
	result := mirrorResult{Mirror: c.req.Name, Result: c.participle}
	if dryRun {
		result.Result = resultValid
	}
	err := c.conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
		defer showElapsed(cmd.ErrOrStderr(), "waiting for the controller")()
		result.MirrorChange, err = client.ChangeMirror(ctx, adm, c.req)
		return err
	})
	if len(result.Blockers) > 0 && (dryRun || c.req.Action == protocol.MirrorPromote) {
		result.Result = resultBlocked
	}
	return result, err
}

// describeLoss returns a function that shows the dry run of a change that loses data.
func (c *mirrorChange) describeLoss(cmd *cobra.Command, args []string, prompt string, printText func(io.Writer, mirrorResult) error,
) lossDescriber {
	return func(w io.Writer) (string, error) {
		preview, err := c.send(cmd, args, true)
		if err != nil {
			return "", err
		}
		return prompt, printText(w, preview)
	}
}

func (c *mirrorChange) printText(w io.Writer, r mirrorResult) error {
	printPhrases(w, "Blockers", r.Blockers)
	printPhrases(w, "Notes", r.Notes)
	if r.Result == resultBlocked {
		return nil
	}
	outcome := describeResult(r.Result, c.participle)
	heading := "Topics"
	switch c.req.Action {
	case protocol.MirrorCreate, protocol.MirrorAlter:
		heading = adoptedHeading
	case protocol.MirrorPromote:
		outcome = count(len(r.Topics), "topic") + " " + outcome
	case protocol.MirrorDismiss:
		outcome = "the incidents of " + count(len(r.Topics), "topic") + " " + outcome
	case protocol.MirrorDelete:
		if len(r.Topics) > 0 {
			outcome += " with " + count(len(r.Topics), "topic")
		}
	}
	printPhrases(w, heading, r.Topics)
	_, err := fmt.Fprintf(w, "mirror %s: %s\n", oneLine(r.Mirror), outcome)
	return err
}

// printPhrases prints the first phrases under a heading, or nothing if there are none.
func printPhrases(w io.Writer, heading string, phrases []string) {
	if len(phrases) == 0 {
		return
	}
	fmt.Fprintln(w, paint(w, styleHeading, heading+":"))
	for _, phrase := range phrases[:min(len(phrases), maxPrintedRows)] {
		fmt.Fprintln(w, "  -", oneLine(phrase))
	}
	if omitted := len(phrases) - maxPrintedRows; omitted > 0 {
		fmt.Fprintf(w, "  ... and %d more (see --json)\n", omitted)
	}
}

// completeMirrors completes the name of a mirror and then, if withTopics is set, its topics.
func completeMirrors(c *connection, withTopics bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		var mirrors []client.Mirror
		_ = c.forCompletion().admin(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
			mirrors, err = client.ListMirrors(ctx, adm)
			return err
		})
		var names []string
		for _, m := range mirrors {
			if len(args) == 0 {
				names = append(names, m.Name)
			} else if withTopics && m.Name == args[0] {
				for _, t := range m.Topics {
					names = append(names, t.Name)
				}
			}
		}
		return filterByPrefix(prefix, args, names), cobra.ShellCompDirectiveNoFileComp
	}
}

func newMirrorPause() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "pause NAME",
		Short: "Stop copying until the mirror is resumed",
		Long: `Stop copying records, topics, ACLs and group offsets. The topics stay read-only. Records that the
source deletes during the pause are never copied.`,
		Example: `  jocko mirror pause legacy`,
	}
	cmd.RunE = newMirrorChange(cmd, protocol.MirrorPause, "paused").run
	return cmd
}

func newMirrorResume() *cobra.Command {
	cmd := &cobra.Command{Use: "resume NAME", Short: "Continue a paused mirror", Example: `  jocko mirror resume legacy`}
	cmd.RunE = newMirrorChange(cmd, protocol.MirrorResume, "resumed").run
	return cmd
}

func newMirrorDismiss() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dismiss NAME [TOPIC...]",
		Short: "Acknowledge the incidents of mirrored topics",
		Long: `Print and clear the incidents of the given topics, or of all topics. An incident is a reason why a
copy may be incomplete, such as records that the source deleted before they were copied. The mirror
reports an incident until you dismiss it. Dismissing an incident repairs nothing.

If you name a topic that was promoted and then deleted in this cluster, the mirror copies that topic
again.`,
		Example: `  jocko mirror dismiss legacy orders`,
	}
	cmd.RunE = newMirrorChange(cmd, protocol.MirrorDismiss, "dismissed").run
	return cmd
}

func newMirrorDelete() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a mirror",
		Long: `Delete a mirror. Promoted topics stay, and the source is not changed.

If the mirror still has read-only topics, promote them first, or add --delete-topics to delete them.
On a terminal, --delete-topics lists the topics and prompts.`,
		Example: `  jocko mirror delete legacy
  jocko mirror delete trial --delete-topics --yes`,
	}
	c := newMirrorChange(cmd, protocol.MirrorDelete, "deleted")
	cmd.Flags().BoolVar(&c.req.DeleteTopics, "delete-topics", false, "also delete the local topics that are not promoted")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if c.req.DeleteTopics {
			if err := c.consent.confirm(cmd, c.describeLoss(cmd, args, "Delete the mirror and these topics?", c.printText)); err != nil {
				return err
			}
		}
		return c.run(cmd, args)
	}
	return cmd
}
