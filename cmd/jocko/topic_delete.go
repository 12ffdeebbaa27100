package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTopicDelete() *cobra.Command {
	var conn connection
	var format outputFormat
	var ifExists bool
	var confirmation consent
	var force force
	cmd := &cobra.Command{
		Use:   "delete TOPIC...",
		Short: "Delete topics and all of their records",
		Long: `Delete topics and all of their records. On a terminal, the command first shows the topics' sizes, the
groups that are reading them and the clients that have used them in the last ten minutes, and prompts
for confirmation. --dry-run names these clients too. A deletion without a prompt names the
applications that are still connected.

If the online backup is on, the command shows how to undo the deletion. The cluster then uploads
each topic's last records in the background, and frees its disk space afterwards. jocko backup status
shows the topics that still wait for that.`,
		Example:           `  jocko topic delete orders refunds`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&conn, 0),
		RunE: func(cmd *cobra.Command, topics []string) error {
			if err := force.check("delete", topics...); err != nil {
				return err
			}
			describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
				return describeTopicDeletion(ctx, adm, w, topics)
			}
			if err := confirmation.confirmOnCluster(cmd, &conn, describeLoss); err != nil {
				return err
			}
			var changes topicChanges
			err := conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				var use map[string][]string
				if !confirmation.willPrompt(cmd) {
					use = client.DescribeTopicUse(ctx, adm, topics, !confirmation.dryRun)
				}
				undo := client.DescribeUndo(ctx, adm, topics)
				err := conn.call(ctx, adm.Wire, func(ctx context.Context, adm client.Client) error {
					return changes.deleteTopics(ctx, adm, topics, undo, ifExists, confirmation.dryRun)
				})
				changes.addClients(use)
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
	confirmation.addFlags(cmd)
	force.addFlag(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// deleteTopics deletes topics, and adds the outcome of each. It fails only if the request does.
func (t *topicChanges) deleteTopics(ctx context.Context, adm client.Client, topics []string, undo map[string]client.Undo, ifExists, dryRun bool,
) (err error) {
	var failed map[string]error
	var warnings map[string]string
	if dryRun {
		failed, err = client.CheckTopicDeletions(ctx, adm, topics)
	} else {
		failed, warnings, err = client.DeleteTopics(ctx, adm, topics)
	}
	for _, topic := range slices.Sorted(maps.Keys(failed)) {
		if errors.Is(failed[topic], kerr.UnknownTopicOrPartition) && ifExists {
			t.add(topicChange{Topic: topic, Result: "missing"}, nil)
			continue
		}
		change := topicChange{Topic: topic, Result: resultOf(dryRun, "deleted"), Undo: undo[topic].Expected, Warning: warnings[topic]}
		if change.Warning != "" {
			change.Undo = undo[topic].IfUnsaved
		}
		t.add(change, failed[topic])
	}
	return err
}

// addClients adds the sentences of client.DescribeTopicUse to the topics that were deleted, or could be.
func (t *topicChanges) addClients(use map[string][]string) {
	for i := range t.list {
		if c := &t.list[i]; c.Error == "" && c.Result != "missing" {
			c.Clients = use[c.Topic]
		}
	}
}

// describeTopicDeletion writes the size and the readers of each topic that exists, and returns the prompt.
func describeTopicDeletion(ctx context.Context, adm client.Client, w io.Writer, topics []string) (string, error) {
	listed, err := client.ListTopicSizes(ctx, adm, "*", true)
	if listed == nil { // a broker that is down only leaves sizes unknown
		return "", err
	}
	undo := client.DescribeUndo(ctx, adm, topics)
	tiers, _ := client.DescribeTiers(ctx, adm, topics...) // like the other sizes, it must not prevent a deletion
	readers, readersErr := listReaders(ctx, adm)
	var rows [][]string
	for _, t := range listed {
		if !slices.Contains(topics, t.Topic) {
			continue
		}
		size := "unknown"
		if t.Size != nil {
			size = config.HumanBytes(*t.Size)
		}
		if tiers[t.Topic] != nil {
			size += " local, " + config.HumanBytes(tiers.Size(t.Topic)) + " tiered"
		}
		groups := readers[t.Topic]
		if readersErr != nil {
			groups = append(groups, "(some are unknown)")
		}
		rows = append(rows, []string{t.Topic, size, cmp.Or(oneLine(strings.Join(groups, ", ")), "none")})
	}
	if len(rows) == 0 {
		return "", nil
	}
	err = writeTable(w, []string{"TOPIC", "SIZE", "ACTIVE GROUPS"}, rows)
	use := client.DescribeTopicUse(ctx, adm, topics, false)
	for _, row := range rows {
		for _, sentence := range use[row[0]] {
			fmt.Fprintln(w, sentence)
		}
		if sentence := undo[row[0]].Expected; sentence != "" {
			fmt.Fprintln(w, sentence)
		}
	}
	return fmt.Sprintf("Delete %s with all records?", count(len(rows), "topic")), err
}

// listReaders returns the groups with a member that reads each topic. After an error, the result may lack some.
func listReaders(ctx context.Context, adm client.Client) (map[string][]string, error) {
	listed, listErr := client.ListGroups(ctx, adm, nil, nil)
	var names []string
	for _, g := range listed {
		if g.State != "Empty" {
			names = append(names, g.Group)
		}
	}
	groups, failed, err := client.LookupGroups(ctx, adm, names)
	readers := make(map[string][]string)
	for _, g := range groups {
		var topics []string
		for _, m := range g.Members {
			topics = append(topics, m.Topics...)
			for _, assigned := range m.Assignment {
				topics = append(topics, assigned.Topic)
			}
		}
		slices.Sort(topics)
		for _, topic := range slices.Compact(topics) {
			readers[topic] = append(readers[topic], g.Group)
		}
	}
	return readers, cmp.Or(listErr, err, client.JoinGroupErrors(names, failed))
}
