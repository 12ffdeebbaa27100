package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// groupProtocols are the valid values of --group-protocol.
var groupProtocols = []string{client.GroupAuto, client.GroupClassic, client.GroupConsumer}

// groupFlags holds the flags for consuming as a group member.
type groupFlags struct{ client.GroupOptions }

func (g *groupFlags) addFlags(cmd *cobra.Command, conn *connection) {
	f := cmd.Flags()
	f.StringVarP(&g.ID, "group", "g", "", "join this `group` and commit the offsets of printed records")
	f.StringVar(
		&g.Protocol,
		"group-protocol",
		client.GroupAuto,
		"group protocol: classic, consumer (KIP-848), or `auto`, which uses consumer if the cluster supports it and "+
			"the group has no classic members",
	)
	f.StringVar(
		&g.Instance,
		"group-instance-id",
		"",
		"join as a static member with this `id`, which keeps its partitions until its session times out",
	)
	cmd.MarkFlagsMutuallyExclusive("group", "partition")
	completeValues(cmd, "group-protocol", client.GroupAuto, client.GroupClassic,
		client.GroupConsumer)
	complete := func(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion,
		cobra.ShellCompDirective,
	) {
		return filterByPrefix(prefix, nil, conn.groupNames(cmd.Context())),
			cobra.ShellCompDirectiveNoFileComp
	}
	if err := cmd.RegisterFlagCompletionFunc("group", complete); err != nil {
		panic("BUG: " + err.Error())
	}
}

func (g *groupFlags) check(start records.Start) error {
	switch {
	case !slices.Contains(groupProtocols, g.Protocol):
		return fmt.Errorf("--group-protocol %s: want auto, classic or consumer", g.Protocol)
	case start.Absolute || start.Back > 0:
		return fmt.Errorf("--offset: with --group, want beginning, end or @TIME")
	}
	return nil
}
