package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// confirmationHelp is the text of `jocko help confirmation`.
const confirmationHelp = `A command that can lose something irreversibly follows one rule:

  On a terminal        it shows what would be lost, and prompts. Any reply but y or yes changes
                       nothing, and the command exits with 1.
  With --yes           it runs without a prompt.
  Without a terminal   it runs without a prompt.
  With --dry-run       it changes nothing, and never prompts.

A command is on a terminal only if its standard input, output and error all are. It therefore does
not prompt in a pipeline, with a redirection, or under ssh, docker exec or kubectl exec without -t.
Use --dry-run there to see the loss first. --force overrides a safety check, and does not skip the
prompt.

These commands prompt:

  Records       topic delete, records trim, txn abort, txn force-terminate, partition recover,
                partition elect --unclean, cluster remove --force, quarantine remove
  Retention     config set, config unset, topic alter and apply, if a topic or the online backup would
                keep fewer records
  Moves         broker decommission, cluster rebalance, partition move and topic alter, if they have
                --shorten-retention
  Offsets       group delete, group delete-offsets; group seek and group reset-offsets --execute, if
                they replace a committed offset
  Mirrors       mirror promote --force, mirror delete --delete-topics; mirror create and mirror alter,
                if --adopt takes over a local topic
  Backups       backup reset, backup expire, backup accept-loss; backup restore with --replace,
                --cancel or --ignore-space, or while a group of a restored topic is running
  Schemas       schema delete --permanent
  Metadata      cluster upgrade, cluster recover --execute, quarantine metadata
  Access        acl delete, user delete, token expire, profile delete; profile save, if it replaces a
                profile`

// newConfirmationHelp returns a help topic, which is not runnable.
func newConfirmationHelp() *cobra.Command {
	return &cobra.Command{Use: "confirmation", Short: "When a command prompts before it loses data", Long: confirmationHelp}
}

const yesFlag = "yes"

// consent holds the flags of a command that can lose something irreversibly. It implements the rule of confirmationHelp.
type consent struct{ dryRun, yes bool }

func (c *consent) addFlags(cmd *cobra.Command) {
	addDryRunFlag(cmd, &c.dryRun)
	c.addYesFlag(cmd)
}

// addYesFlag is for a command that is a dry run by default, and so sets c.dryRun itself.
func (c *consent) addYesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&c.yes, yesFlag, "y", false, "do not prompt on a terminal (see jocko help confirmation)")
}

// willPrompt requires all three streams to be a terminal, so that a script that redirects any of them does not block.
func (c *consent) willPrompt(cmd *cobra.Command) bool {
	isInteractive := isTerminal(cmd.InOrStdin()) && isTerminal(cmd.OutOrStdout()) && isTerminal(cmd.ErrOrStderr())
	return isInteractive && !c.yes && !c.dryRun
}

// confirm returns nil if the command may continue. It fails if describeLoss does, or if the user declines.
//
// describeLoss writes what would be lost to w, and returns the prompt, or "" if nothing would be lost. It is called only if the
// user can be prompted, so a script needs neither its requests nor their permissions.
func (c *consent) confirm(cmd *cobra.Command, describeLoss func(w io.Writer) (prompt string, err error)) error {
	if !c.willPrompt(cmd) {
		return nil
	}
	prompt, err := describeLoss(cmd.ErrOrStderr())
	if err != nil || prompt == "" {
		return err
	}
	return readConfirmation(cmd, prompt)
}

// confirmOnCluster is like confirm for a loss that only the cluster can describe. --timeout does not apply to the user's reply.
func (c *consent) confirmOnCluster(cmd *cobra.Command, conn *connection,
	describeLoss func(ctx context.Context, adm client.Client, w io.Writer) (prompt string, err error),
) error {
	return c.confirm(cmd, func(w io.Writer) (prompt string, err error) {
		err = conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
			prompt, err = describeLoss(ctx, adm, w)
			return err
		})
		return prompt, err
	})
}

// printExpectedFailures tells the user before a prompt which items of the command are expected to fail. failed may be nil.
func printExpectedFailures(w io.Writer, failed error) {
	if failed != nil {
		fmt.Fprintf(w, "These are expected to fail:\n%s\n", escapeControls(errorText(failed)))
	}
}

// readConfirmation prints a prompt, and returns nil if the user accepts it.
func readConfirmation(cmd *cobra.Command, prompt string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "%s [y/N] ", prompt)
	lines := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		lines <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-cmd.Context().Done():
		return cmd.Context().Err()
	case line := <-lines:
		if line != "y" && line != "yes" {
			return errors.New("nothing was changed")
		}
		return nil
	}
}

// adminWithoutDeadline is like admin for work whose duration depends on the data or the user.
func (c *connection) adminWithoutDeadline(ctx context.Context, f func(context.Context, client.Client) error) error {
	cl, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	adm := client.Wrap(cl)
	adm.SetTimeoutMillis(c.timeoutMillis())
	return client.FlattenShardErrors(f(ctx, adm))
}
