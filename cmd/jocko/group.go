package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newGroup() *cobra.Command {
	return commandGroup("group", "List, describe and delete groups, and manage their offsets",
		newGroupList(), newGroupDescribe(), newGroupLag(), newGroupResetOffsets(), newGroupSeek(),
		newGroupDeleteOffsets(), newGroupDelete())
}

// groupSelector selects groups by name or with --all-groups.
type groupSelector struct{ all bool }

func (g *groupSelector) addFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&g.all, "all-groups", false,
		"select all groups that consume topics")
}

// args requires either group names or --all-groups, but not both.
func (g *groupSelector) args(_ *cobra.Command, args []string) error {
	switch {
	case g.all && len(args) > 0:
		return fmt.Errorf("--all-groups cannot be combined with group names")
	case !g.all && len(args) == 0:
		return fmt.Errorf("GROUP is missing: specify a group or --all-groups")
	}
	return nil
}

// names returns the selected groups without duplicates, in argument order, or sorted for --all-groups.
func (g *groupSelector) names(
	ctx context.Context,
	adm client.Client,
	args []string,
) ([]string, error) {
	if g.all {
		return client.ConsumerGroups(ctx, adm)
	}
	var names []string
	for _, name := range args {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// completeGroups completes group names for the first limit arguments, or for all if limit is 0.
func completeGroups(c *connection, limit int) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion,
		cobra.ShellCompDirective,
	) {
		if limit > 0 && len(args) >= limit {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return filterByPrefix(prefix, args, c.groupNames(cmd.Context())),
			cobra.ShellCompDirectiveNoFileComp
	}
}

// groupNames returns the cluster's groups, or nil if it does not respond within completionTimeout.
func (c *connection) groupNames(ctx context.Context) []string {
	var names []string
	quick := c.forCompletion()
	_ = quick.admin(ctx, func(ctx context.Context, adm client.Client) error {
		groups, err := client.ListGroups(ctx, adm, nil, nil)
		for _, g := range groups {
			names = append(names, g.Group)
		}
		return err
	})
	return names
}

// completeTopicFlag registers topic name completion for a flag.
func completeTopicFlag(cmd *cobra.Command, c *connection, flag string) {
	complete := func(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion,
		cobra.ShellCompDirective,
	) {
		return filterByPrefix(prefix, nil, c.topicNames(cmd.Context())),
			cobra.ShellCompDirectiveNoFileComp
	}
	if err := cmd.RegisterFlagCompletionFunc(flag, complete); err != nil {
		panic("BUG: " + err.Error())
	}
}
