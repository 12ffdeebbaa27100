package main

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTopicDelete() *cobra.Command {
	var conn connection
	var format outputFormat
	var ifExists, dryRun bool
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
			remove := client.DeleteTopics
			if dryRun {
				remove = client.CheckTopicDeletions
			}
			var changes topicChanges
			err := conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				failed, err := remove(ctx, adm, topics)
				for _, topic := range slices.Sorted(maps.Keys(failed)) {
					if errors.Is(failed[topic], kerr.UnknownTopicOrPartition) && ifExists {
						changes.add(topicChange{Topic: topic, Result: "missing"}, nil)
						continue
					}
					changes.add(topicChange{Topic: topic, Result: resultOf(dryRun, "deleted")}, failed[topic])
				}
				return err
			})
			if err != nil {
				return err
			}
			return changes.print(cmd, format, "deleted")
		},
	}
	cmd.Flags().BoolVar(&ifExists, "if-exists", false,
		"ignore topics that do not exist")
	addDryRunFlag(cmd, &dryRun)
	force.addFlag(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}
