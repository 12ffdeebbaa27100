package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// abandonment is the JSON output of backup abandon.
type abandonment struct {
	Result string                `json:"result"` // planned or abandoned
	Topics []client.PendingTopic `json:"topics"`
}

func printAbandonment(w io.Writer, a abandonment) error {
	for _, t := range a.Topics {
		fmt.Fprintf(w, "deleted topic %s (%s) %s\n", t.Topic, t.ID, describeResult(a.Result, "abandoned"))
	}
	return nil
}

func newBackupAbandon() *cobra.Command {
	var conn connection
	var format outputFormat
	var confirmation consent
	cmd := &cobra.Command{
		Use:   "abandon TOPIC...",
		Short: "Remove deleted topics from the disks before the backup has them",
		Long: `Remove deleted topics from the disks, although the backup lacks some of their records. Give each
topic's name, or its ID from jocko backup status.

A deleted topic normally stays on the disks until it is completely in the backup. Use this command if
that cannot happen, as when a partition was lost together with its broker. The cluster saves what it
can, and a restore then reports the topic as inexact.`,
		Example:           `  jocko backup abandon orders`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, topics []string) error {
			abandon := func(dryRun bool) (abandonment, error) {
				r, err := changeBackup[*protocol.AbandonTopicsResponse](cmd, &conn, &protocol.AbandonTopicsRequest{Topics: topics, DryRun: dryRun})
				if err != nil {
					return abandonment{}, err
				}
				return abandonment{Result: resultOf(dryRun, "abandoned"), Topics: client.NewPendingTopics(r.Topics)}, nil
			}
			describeLoss := func(w io.Writer) (string, error) {
				planned, err := abandon(true)
				if err != nil {
					return "", err
				}
				return "Give up the records that the backup lacks?", printPending(w, planned.Topics)
			}
			if err := confirmation.require(cmd, describeLoss); err != nil {
				return err
			}
			result, err := abandon(confirmation.dryRun)
			if err != nil {
				return err
			}
			return printResult(cmd.OutOrStdout(), format, result, printAbandonment)
		},
	}
	confirmation.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
