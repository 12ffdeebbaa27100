package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// maxTransactionWarnings is the number of partitions with an open transaction that are named individually.
const maxTransactionWarnings = 10

// isolationFlags holds the flags that select a consumer's isolation level.
type isolationFlags struct{ committed, uncommitted bool }

func (i *isolationFlags) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&i.committed, "committed", false,
		"skip records of open and aborted transactions; the default, unless isolation.level is read_uncommitted")
	f.BoolVar(&i.uncommitted, "uncommitted", false, "also print records of open and aborted transactions (read_uncommitted)")
	cmd.MarkFlagsMutuallyExclusive("committed", "uncommitted")
}

// readsCommitted reports whether the flags or else the client properties select read_committed.
func (i *isolationFlags) readsCommitted(cmd *cobra.Command, conn *connection) (bool, error) {
	switch {
	case cmd.Flags().Changed("committed"):
		return i.committed, nil
	case cmd.Flags().Changed("uncommitted"):
		return !i.uncommitted, nil
	}
	return conn.readsCommitted()
}

// readsCommitted reports whether the client properties select read_committed.
func (c *connection) readsCommitted() (bool, error) {
	if _, err := c.options(); err != nil { // This loads the properties.
		return false, err
	}
	committed, err := clientconfig.ReadsCommitted(c.properties)
	if err != nil {
		return false, &propertiesError{err}
	}
	return committed, nil
}

// warnOpenTransactions names the records that a consumer with an end cannot read.
func warnOpenTransactions(stderr io.Writer, open []records.OpenTransaction) {
	if len(open) == 0 {
		return
	}
	for _, t := range open[:min(len(open), maxTransactionWarnings)] {
		fmt.Fprintf(stderr, "warning: %s has an open transaction, which holds back offsets %d to %d\n",
			t.Partition, t.Unread.From, t.Unread.To-1)
	}
	if more := len(open) - maxTransactionWarnings; more > 0 {
		fmt.Fprintf(stderr, "warning: open transactions hold back records in %s\n", client.Plural(int64(more), "further partition"))
	}
	fmt.Fprintln(stderr, "Find the transaction with `jocko txn list`, or add --uncommitted to print those records too.")
}

// warnUncommittedShareGroup warns unless a share group is known to read committed records. The broker applies the group's
// isolation level to all members, and does not mark the records that were aborted.
func (c *consume) warnUncommittedShareGroup(cmd *cobra.Command) {
	const key = "share.isolation.level"
	isCommitted := false
	_ = c.conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error { // A member may lack DESCRIBE_CONFIGS.
		resource := client.ConfigResource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: c.shareGroup}
		found, err := client.DescribeConfigs(ctx, adm, []client.ConfigResource{resource}, []string{key}, false)
		if err != nil {
			return err
		}
		for _, e := range found[0].Configs {
			isCommitted = isCommitted || e.Key == key && e.Value != nil && *e.Value == "read_committed"
		}
		return nil
	})
	if !isCommitted {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: the topic has transactions, and a share group also receives aborted records unless "+
			"its config %[1]s is read_committed: set that with `jocko config set group GROUP %[1]s=read_committed`\n", key)
	}
}
