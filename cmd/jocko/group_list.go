package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Valid values of --state and --type, in Kafka's spelling.
var (
	groupStates = []string{
		"Assigning", "CompletingRebalance", "Dead", "Empty", "NotReady",
		"PreparingRebalance", "Reconciling", "Stable",
	}
	groupTypes = []string{client.GroupClassic, client.GroupConsumer, client.GroupShare, client.GroupStreams}
)

type groupList struct {
	conn          connection
	format        outputFormat
	states, types []string
	long          bool
}

func newGroupList() *cobra.Command {
	var c groupList
	cmd := &cobra.Command{
		Use:   "list [PATTERN]",
		Short: "List groups, one per line",
		Example: `  jocko group list
  jocko group list --long 'payments-*'
  jocko group list --state empty,dead --type consumer`,
		Args:              maxArgs(1),
		ValidArgsFunction: completeGroups(&c.conn, 1),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.StringSliceVar(&c.states, "state", nil, "only groups in these `states`: "+
		strings.Join(groupStates, ", "))
	f.StringSliceVar(&c.types, "type", nil, "only groups of these `types`: "+
		strings.Join(groupTypes, ", "))
	f.BoolVarP(&c.long, "long", "l", false,
		"print a table with type, state, protocol type, coordinator, members and lag")
	completeValues(cmd, "state", groupStates...)
	completeValues(cmd, "type", groupTypes...)
	c.conn.addFlags(cmd)
	c.conn.addWatchFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *groupList) run(cmd *cobra.Command, args []string) error {
	pattern := "*"
	if len(args) > 0 {
		pattern = args[0]
	}
	if err := client.CheckPattern(pattern); err != nil {
		return usagef("PATTERN %q: %w", pattern, err)
	}
	states, err := canonicalNames(c.states, groupStates)
	if err != nil {
		return usagef("--state: %w", err)
	}
	types, err := canonicalNames(c.types, groupTypes)
	if err != nil {
		return usagef("--type: %w", err)
	}
	list := func(ctx context.Context, adm client.Client) ([]client.GroupSummary, error) {
		groups, err := client.ListGroups(ctx, adm, types, states)
		return slices.DeleteFunc(groups, func(g client.GroupSummary) bool {
			return !client.MatchName(pattern, g.Group)
		}), err
	}
	if !c.long && !c.format.json() {
		return queryPartial(cmd, &c.conn, c.format, list, printGroupNames)
	}
	listWithLags := func(ctx context.Context, adm client.Client) ([]client.GroupListing, error) {
		var incomplete client.Incomplete
		groups, err := list(ctx, adm)
		if err := incomplete.Absorb(err); err != nil {
			return nil, err
		}
		return client.AddGroupLags(ctx, adm, groups, &incomplete), incomplete.Err()
	}
	return queryPartial(cmd, &c.conn, c.format, listWithLags, printGroupListings)
}

// canonicalNames matches each given name against known, ignoring case, and returns Kafka's spelling.
func canonicalNames(given, known []string) ([]string, error) {
	var names []string
	for _, g := range given {
		i := slices.IndexFunc(known, func(k string) bool {
			return strings.EqualFold(k, strings.TrimSpace(g))
		})
		if i < 0 {
			return nil, fmt.Errorf("unknown value %q: want %s", g, strings.Join(known, ", "))
		}
		names = append(names, known[i])
	}
	return names, nil
}

func printGroupNames(out io.Writer, groups []client.GroupSummary) error {
	for _, g := range groups {
		if _, err := fmt.Fprintln(out, oneLine(g.Group)); err != nil {
			return err
		}
	}
	return nil
}

func printGroupListings(out io.Writer, groups []client.GroupListing) error {
	var rows [][]string
	var lags []*int64
	for _, g := range groups {
		members := "?"
		if g.Members != nil {
			members = strconv.Itoa(*g.Members)
		}
		lag := offsetOrDash(g.Lag)
		if g.LagUnknown {
			lag = "?"
		}
		rows = append(rows, []string{
			oneLine(g.Group), orDash(g.Type), orDash(g.State), orDash(g.ProtocolType), health.NameIDs("broker", g.Coordinator),
			members, lag, ageOrDash(g.LagSeconds),
		})
		if g.Lag != nil || g.LagUnknown {
			lags = append(lags, g.Lag)
		}
	}
	return writeTotals(out, []string{"GROUP", "TYPE", "STATE", "PROTOCOL", "COORDINATOR", "MEMBERS", "LAG", "AGE"}, rows,
		count(len(groups), "group"), totalLag(lags))
}
