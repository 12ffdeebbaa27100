package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// confirmationHelp is the text of `jocko help confirmation`.
const confirmationHelp = `A command that can lose something irreversibly follows one rule:

  On a terminal    it shows what would be lost, and prompts. Any reply but y or yes changes nothing,
                   and the command exits with 1.
  In a script      it runs if its name says that it deletes, or if it discards no records. Otherwise,
                   it shows what would be lost, changes nothing, and exits with 1.
  With --yes       it runs without a prompt.
  With --dry-run   it changes nothing, and never prompts.

A command is on a terminal if its standard input is one, even if its output goes to a file or a pipe.
It is in a script under cron, under ssh, docker exec or kubectl exec without -t, and if it reads
from a pipe or from /dev/null. --force overrides a safety check, and does not replace --yes.

These commands prompt on a terminal, and need --yes in a script:

  Retention     config set, config unset, topic alter and apply, if a topic or the online backup would
                keep fewer records; a script may change an empty topic without --yes
  Partitions    topic alter and apply, if they add partitions to a compacted topic that has records
  Moves         broker decommission, cluster rebalance, partition move and topic alter with
                --shorten-retention; a script needs --yes only if the plan shortens a retention
  Recovery      partition recover, partition elect --unclean, cluster recover --execute, mirror
                promote --force, quarantine metadata --force; cluster remove --force, which needs
                --yes only if the node has the only complete copy of a partition
  Restores      backup restore, if it replaces a topic or has --ignore-space; backup abandon
  Trims         records trim, if --before is a time in the future
  Pruning       apply --prune, if it removes anything

These commands prompt on a terminal, and run in a script:

  Records       topic delete, records trim, txn abort, txn force-terminate, quarantine remove
  Offsets       group delete, group delete-offsets; group seek and group reset-offsets --execute, if
                they replace a committed offset
  Mirrors       mirror delete --delete-topics; mirror create and mirror alter, if --adopt takes over
                a local topic
  Backups       backup reset, backup expire, backup accept-loss; backup restore with --cancel, or
                while a group of a restored topic is running
  Schemas       schema delete --permanent
  Metadata      cluster upgrade, quarantine metadata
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
	cmd.Flags().BoolVarP(&c.yes, yesFlag, "y", false, "accept the loss without a prompt (see jocko help confirmation)")
}

// isPending reports whether a loss still needs the user's consent.
func (c *consent) isPending() bool { return !c.yes && !c.dryRun }

// willPrompt reports whether a loss needs consent, and a person can give it.
func (c *consent) willPrompt(cmd *cobra.Command) bool { return c.isPending() && !isInScript(cmd) }

// isInScript reports whether nobody can reply to a prompt. The controlling terminal does not count, because a test runner or a
// loop over a file has one too.
func isInScript(cmd *cobra.Command) bool { return !isTerminal(cmd.InOrStdin()) }

// A lossDescriber writes what would be lost to w, and returns the prompt, or "" if nothing needs consent.
type lossDescriber = func(w io.Writer) (prompt string, err error)

// A clusterLossDescriber is a lossDescriber that sends requests.
type clusterLossDescriber = func(ctx context.Context, adm client.Client, w io.Writer) (prompt string, err error)

// confirm is for a command whose name says that it deletes, or that discards no records. It returns nil if the command may
// continue, and fails if describeLoss does, or if the user declines. A script needs neither the requests of describeLoss nor
// their permissions.
func (c *consent) confirm(cmd *cobra.Command, describeLoss lossDescriber) error {
	if isInScript(cmd) {
		return nil
	}
	return c.require(cmd, describeLoss)
}

// require is like confirm for every other loss. It also fails in a script, unless describeLoss returns no prompt.
func (c *consent) require(cmd *cobra.Command, describeLoss lossDescriber) error {
	if !c.isPending() {
		return nil
	}
	if isInScript(cmd) {
		return rejectLoss(cmd, describeLoss)
	}
	screen, closeScreen, err := openPromptScreen(cmd)
	if err != nil {
		return fmt.Errorf("nothing was changed, because the prompt cannot be shown; add --yes to skip it: %w", err)
	}
	defer closeScreen()
	prompt, err := describeLoss(screen)
	if err != nil || prompt == "" {
		return err
	}
	fmt.Fprintf(screen, "%s [y/N] ", escapeLine(prompt))
	return readConfirmation(cmd)
}

// rejectLoss prints the loss and fails, or prints nothing and returns nil if nothing needs consent.
func rejectLoss(cmd *cobra.Command, describeLoss lossDescriber) error {
	var loss strings.Builder
	prompt, err := describeLoss(&loss)
	if err != nil || prompt == "" {
		return err
	}
	fmt.Fprint(cmd.ErrOrStderr(), loss.String())
	return fmt.Errorf("nothing was changed, because the input is not a terminal on which to confirm %q: add --yes to confirm", prompt)
}

// openPromptScreen returns a writer to the terminal from which the command reads.
func openPromptScreen(cmd *cobra.Command) (screen io.Writer, closeScreen func(), err error) {
	if isTerminal(cmd.ErrOrStderr()) {
		return cmd.ErrOrStderr(), func() {}, nil
	}
	name := "CONOUT$"
	if runtime.GOOS != "windows" {
		input := streamFile(cmd.InOrStdin())
		if _, err := input.Write(nil); err == nil { // A terminal is usually open for both reading and writing.
			return newTextWriter(input), func() {}, nil
		}
		name = "/dev/tty"
	}
	terminal, err := os.OpenFile(name, os.O_WRONLY, 0)
	return newTextWriter(terminal), func() { terminal.Close() }, err
}

// confirmOnCluster is like confirm for a loss that only the cluster can describe. --timeout does not apply to the user's reply.
func (c *consent) confirmOnCluster(cmd *cobra.Command, conn *connection, describeLoss clusterLossDescriber) error {
	return c.confirm(cmd, conn.bindDescriber(cmd.Context(), describeLoss))
}

// requireOnCluster is like require for a loss that only the cluster can describe.
func (c *consent) requireOnCluster(cmd *cobra.Command, conn *connection, describeLoss clusterLossDescriber) error {
	return c.require(cmd, conn.bindDescriber(cmd.Context(), describeLoss))
}

func (c *connection) bindDescriber(ctx context.Context, describeLoss clusterLossDescriber) lossDescriber {
	return func(w io.Writer) (prompt string, err error) {
		err = c.admin(ctx, func(ctx context.Context, adm client.Client) (err error) {
			prompt, err = describeLoss(ctx, adm, w)
			return err
		})
		return prompt, err
	}
}

// printExpectedFailures tells the user before a prompt which items of the command are expected to fail. failed may be nil.
func printExpectedFailures(w io.Writer, failed error) {
	if failed != nil {
		fmt.Fprintf(w, "These are expected to fail:\n%s\n", errorText(failed))
	}
}

// readConfirmation returns nil if the user replies with y or yes.
func readConfirmation(cmd *cobra.Command) error {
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
