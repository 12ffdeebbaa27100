package main

import (
	"context"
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

// filterByPrefix returns the names that start with prefix and are not in given.
func filterByPrefix(prefix string, given, names []string) []string {
	seen := make(map[string]bool, len(given))
	for _, g := range given {
		seen[g] = true
	}
	var found []string
	for _, name := range names {
		if strings.HasPrefix(name, prefix) && !seen[name] {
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
