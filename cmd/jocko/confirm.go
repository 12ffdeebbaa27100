package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// consent holds the flags of a command that destroys data after showing what it would do.
type consent struct{ dryRun, yes bool }

func (c *consent) addFlags(cmd *cobra.Command) {
	addDryRunFlag(cmd, &c.dryRun)
	cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "do not prompt for confirmation")
}

// require returns nil if --yes is set or the user confirms the prompt on a terminal.
func (c *consent) require(cmd *cobra.Command, prompt string) error {
	if c.yes {
		return nil
	}
	if !isTerminal(cmd.InOrStdin()) {
		return errors.New("nothing was changed: add --yes to confirm")
	}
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
