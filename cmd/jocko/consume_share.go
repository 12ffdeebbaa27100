package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

func (c *consume) addShareGroupFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.shareGroup, "share-group", "", "join this share `group` and accept the printed records")
	for _, flag := range []string{
		"group", "group-protocol", "group-instance-id", "partition", "offset", "from-beginning", "until", "exit", "committed", "uncommitted",
	} {
		cmd.MarkFlagsMutuallyExclusive("share-group", flag)
	}
}

// runShareMember consumes as a member of a share group until it is interrupted or has printed --count records.
func (c *consume) runShareMember(cmd *cobra.Command, wanted records.TopicSelector, p *printer) error {
	isOverridden := func(override string) bool { return strings.HasPrefix(override, clientconfig.IsolationLevel+"=") }
	if slices.ContainsFunc(c.conn.security.overrides, isOverridden) {
		return usagef("-X %s has no effect on a share group: set the group's config share.isolation.level", clientconfig.IsolationLevel)
	}
	if c.dryRun {
		return c.preview(cmd, wanted, c.shareGroup)
	}
	return records.ConsumeShared(cmd.Context(), c.conn.open, records.ShareOptions{
		Group: c.shareGroup, Topics: wanted, Count: c.count, MaxWait: c.maxWait, Timeout: c.conn.timeout,
		OnTransaction: func() { c.warnUncommittedShareGroup(cmd) },
		OnAckError: func(err error) {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: printed records may be delivered again: %s\n", errorText(err))
		},
	}, p)
}
