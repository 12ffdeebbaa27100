package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// shareFetchRecords is the most records that one fetch acquires, as with the Java consumer's max.poll.records.
const shareFetchRecords = 500

func (c *consume) addShareGroupFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.shareGroup, "share-group", "", "join this share `group` and accept the printed records")
	for _, flag := range []string{
		"group", "group-protocol", "group-instance-id", "partition", "offset", "from-beginning", "until", "exit", "committed",
	} {
		cmd.MarkFlagsMutuallyExclusive("share-group", flag)
	}
}

// runShareMember consumes as a member of a share group until it is interrupted or has printed --count records.
func (c *consume) runShareMember(cmd *cobra.Command, wanted records.TopicSelector, format records.Formatter) error {
	if c.shareGroup == "" {
		return usagef("--share-group: want a name")
	}
	ctx := cmd.Context()
	topics, err := c.findTopicNames(ctx, wanted)
	if err != nil {
		return err
	}
	limit := int64(shareFetchRecords)
	if c.count > 0 { // a record that is acquired but not printed uses up a delivery attempt
		limit = min(limit, c.count)
	}
	var ackErr atomic.Pointer[error]
	cl, err := c.conn.open(ctx, kgo.ShareGroup(c.shareGroup), kgo.ConsumeTopics(topics...), kgo.FetchMaxWait(c.maxWait),
		kgo.ShareMaxRecords(int32(limit)), kgo.ShareMaxRecordsStrict(), kgo.BrokerMaxReadBytes(1<<30),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, r := range results {
				if r.Err != nil {
					ackErr.Store(&r.Err)
				}
			}
		}))
	if err != nil {
		return err
	}
	defer cl.Close()
	p := &printer{w: cmd.OutOrStdout(), format: format, remaining: c.count}
	for err == nil && ctx.Err() == nil {
		err = p.printAcquired(cl, cl.PollFetches(ctx))
		flushCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.conn.timeout)
		if flushErr := cl.FlushAcks(flushCtx); flushErr != nil {
			ackErr.Store(&flushErr)
		}
		cancel()
		if failed := ackErr.Swap(nil); failed != nil {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: printed records may be delivered again: %v\n", *failed)
		}
	}
	if errors.Is(err, records.ErrStop) || errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

func (c *consume) findTopicNames(ctx context.Context, wanted records.TopicSelector) (names []string, err error) {
	cl, err := c.conn.open(ctx)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, c.conn.timeout)
	defer cancel()
	topics, err := wanted.Find(ctx, client.Wrap(cl), nil)
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names, err
}

// printAcquired prints records. It accepts them once they are written, and releases the others.
func (p *printer) printAcquired(cl *kgo.Client, fetches kgo.Fetches) (err error) {
	defer cl.MarkAcks(kgo.AckRelease) // those not accepted below
	acquired, printed := fetches.Records(), 0
	for ; printed < len(acquired) && err == nil; printed++ {
		p.decoder.Record.Set(acquired[printed])
		err = p.printRecord(&p.decoder.Record)
	}
	if err != nil && !errors.Is(err, records.ErrStop) {
		return err
	}
	if err := p.flush(); err != nil {
		return err
	}
	for _, r := range acquired[:printed] {
		r.Ack(kgo.AckAccept)
	}
	for _, e := range fetches.Errors() {
		if err == nil && !kerr.IsRetriable(e.Err) {
			err = e.Err
		}
	}
	return err
}
