package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTopicDelete() *cobra.Command {
	var conn connection
	var format outputFormat
	var ifExists bool
	var force force
	cmd := &cobra.Command{
		Use:               "delete TOPIC...",
		Short:             "Delete topics and all of their records",
		Example:           `  jocko topic delete orders refunds`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&conn, 0),
		RunE: func(cmd *cobra.Command, topics []string) error {
			if err := force.check("delete", topics...); err != nil {
				return err
			}
			var changes topicChanges
			err := conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				responses, err := adm.DeleteTopics(ctx, topics...)
				for _, r := range responses.Sorted() {
					change := topicChange{Topic: r.Topic, Result: "deleted"}
					if errors.Is(r.Err, kerr.UnknownTopicOrPartition) && ifExists {
						change.Result, r.Err = "missing", nil
					}
					changes.add(change, client.WithMessage(r.Err, r.ErrMessage))
				}
				return err
			})
			if err != nil {
				return err
			}
			return changes.print(cmd, format)
		},
	}
	cmd.Flags().BoolVar(&ifExists, "if-exists", false,
		"ignore topics that do not exist")
	force.addFlag(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
