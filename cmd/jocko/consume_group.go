package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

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
	case g.ID == "":
		return fmt.Errorf("--group: want a name")
	case !slices.Contains(groupProtocols, g.Protocol):
		return fmt.Errorf("--group-protocol %s: want auto, classic or consumer", g.Protocol)
	case start.Absolute || start.Back > 0:
		return fmt.Errorf("--offset: with --group, want beginning, end or @TIME")
	}
	return nil
}

// runMember consumes as a group member. One client fetches and another maintains the membership, which gives exact
// control over the records printed and the offsets committed.
func (c *consume) runMember(
	cmd *cobra.Command,
	wanted records.TopicSelector,
	start records.Start,
	end records.End,
	format records.Formatter,
) error {
	cl, err := c.conn.open(cmd.Context(), kgo.BrokerMaxReadBytes(1<<30))
	if err != nil {
		return err
	}
	defer cl.Close()
	p := &printer{w: cmd.OutOrStdout(), format: format, remaining: c.count, decoder: records.Decoder{
		Committed: c.committed, Decompressor: kgo.DefaultDecompressor(),
	}}
	m, err := c.prepareMember(cmd.Context(), cl, wanted, start, end, p)
	if err != nil {
		return err
	}
	growPipe(cmd.OutOrStdout())
	membership, err := c.conn.open(cmd.Context(), m.Options()...)
	if err != nil {
		return err
	}
	defer membership.Close()
	return m.Run(cmd.Context(), membership)
}

// prepareMember does all lookups before joining the group, so that a failure does not cause a needless rebalance.
func (c *consume) prepareMember(ctx context.Context, cl *kgo.Client, wanted records.TopicSelector,
	start records.Start, end records.End, p *printer,
) (*records.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, c.conn.timeout)
	defer cancel()
	group := c.group.GroupOptions
	if err := group.ResolveProtocol(ctx, cl); err != nil {
		return nil, err
	}
	topics, err := wanted.Find(ctx, client.Wrap(cl), nil)
	if err != nil {
		return nil, err
	}
	m := records.NewMember(cl, group, topics, start.At, c.fetchOptions(),
		records.MemberSink{Write: p.printBatches, Flush: p.flush})
	if end.Now || end.Until != nil {
		err = m.StopAt(ctx, topics, end)
	}
	return m, err
}

// printBatches prints batches and returns the offset after the last record printed.
func (p *printer) printBatches(in records.Batches, last bool) (next int64, err error) {
	err = p.print(in, last)
	switch {
	case errors.Is(err, records.ErrStop):
		return p.decoder.Record.Offset + 1, err
	case in.End >= 0:
		return min(in.Next, in.End), err
	}
	return in.Next, err
}
