package main

import (
	"context"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// completionTimeout limits how long shell completion waits for the cluster.
const completionTimeout = time.Second

// completeTopics completes topic names for the first limit arguments, or for all if limit is 0.
func completeTopics(c *connection, limit int) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion,
		cobra.ShellCompDirective,
	) {
		if limit > 0 && len(args) >= limit {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return filterByPrefix(prefix, args, c.topicNames(cmd.Context())),
			cobra.ShellCompDirectiveNoFileComp
	}
}

// topicNames returns the cluster's topics, or nil if it does not respond within completionTimeout.
func (c *connection) topicNames(ctx context.Context) []string {
	var names []string
	quick := c.forCompletion()
	_ = quick.admin(ctx, func(ctx context.Context, adm client.Client) error {
		topics, err := adm.ListTopics(ctx)
		names = topics.Names()
		return err
	})
	return names
}

// plainWord matches the names that bash, zsh, fish and PowerShell all read as themselves, and that are not flags.
var plainWord = regexp.MustCompile(`^[\pL\pN_./:][\pL\pM\pN_./:=,@+-]*$`)

// filterByPrefix returns the names that start with prefix and are not in given. It omits a name that would need quotes: bash
// inserts a completion as it is, and Cobra's script evaluates the command line at the next Tab.
func filterByPrefix(prefix string, given, names []string) []string {
	seen := make(map[string]bool, len(given))
	for _, g := range given {
		seen[g] = true
	}
	var found []string
	for _, name := range names {
		if strings.HasPrefix(name, prefix) && !seen[name] && plainWord.MatchString(name) {
			found = append(found, name)
		}
	}
	return found
}

// completeValues registers a fixed list of completions for a flag.
func completeValues(cmd *cobra.Command, flag string, values ...string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values,
		cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic("BUG: " + err.Error())
	}
}

// printFishCompletion replaces the RunE of Cobra's `completion fish`. Cobra's script removes the quotes from the earlier words of
// the command line and then evaluates them, which would run a name that the user has quoted correctly.
func printFishCompletion(cmd *cobra.Command, _ []string) error {
	omitDescriptions, _ := cmd.Flags().GetBool("no-descriptions") // Cobra has declared the flag
	var script strings.Builder
	if err := cmd.Root().GenFishCompletion(&script, !omitDescriptions); err != nil {
		return err
	}
	_, err := io.WriteString(cmd.OutOrStdout(), strings.Replace(script.String(), "(commandline -opc)", "(string escape -- (commandline -opc))", 1))
	return err
}
