package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/balance"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

type topicAlter struct {
	conn       connection
	format     outputFormat
	partitions int32
	configs    []string
	unset      []string
	consent    consent
	force      force
	factor     operation // --replication-factor
}

func newTopicAlter() *cobra.Command {
	var c topicAlter
	cmd := &cobra.Command{
		Use:   "alter TOPIC...",
		Short: "Add partitions to topics, and change their configs or replication factor",
		Long: `Add partitions to topics, and change their configs or replication factor.

--replication-factor adds or removes replicas of one topic, and cannot be combined with other changes.
Nothing moves if there are too few brokers or too little space. With -1, the topic follows the
cluster's default as the cluster grows.`,
		Example: `  jocko topic alter orders --partitions 24
  jocko topic alter orders --config retention.ms=1h --unset cleanup.policy
  jocko topic alter orders --replication-factor 3`,
		Args:              requireArgs("TOPIC"),
		ValidArgsFunction: completeTopics(&c.conn, 0),
		RunE:              c.run,
	}
	f := cmd.Flags()
	f.Int32VarP(&c.partitions, "partitions", "p", 0, "increase the number of partitions to this total")
	f.StringArrayVarP(&c.configs, "config", "c", nil,
		"topic config to set as `key=value` (see jocko help units); may be repeated")
	f.StringArrayVar(&c.unset, "unset", nil,
		"topic config `key` to reset to its default; may be repeated")
	c.consent.addFlags(cmd)
	addFlagAliases(cmd, dryRunFlag, "validate-only")
	f.Int16VarP(&c.factor.ReplicationFactor, "replicas", "r", 0, "change the replication factor to this number, or to the default with -1")
	addFlagAliases(cmd, "replicas", "replication-factor")
	c.factor.conn, c.factor.format, c.factor.consent = &c.conn, &c.format, &c.consent
	c.factor.addFlags(cmd, balance.ReplicationFactor)
	cmd.MarkFlagsOneRequired("partitions", "config", "unset", "replicas", "cancel")
	c.force.addFlag(cmd)
	c.conn.addFlags(cmd)
	c.format.addFlag(cmd)
	return cmd
}

func (c *topicAlter) run(cmd *cobra.Command, topics []string) error {
	if err := c.force.check("alter", topics...); err != nil {
		return err
	}
	if f := cmd.Flags(); f.Changed("replicas") || c.factor.cancel || c.factor.detach || c.factor.ShortenRetention {
		return c.changeFactor(cmd, topics)
	}
	set, err := client.ParseSettings(c.configs)
	if err != nil {
		return usagef("--config: %w", err)
	}
	if cmd.Flags().Changed("partitions") && c.partitions < 1 {
		return usagef("--partitions: want a number above 0")
	}
	configChanges := client.ConfigChanges(set, c.unset)
	describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
		rejected, err := client.AlterTopicConfigs(ctx, adm, topics, set, c.unset, true)
		if err != nil || !warnOfTopicDeletions(ctx, adm, w, topics, rejected, configChanges) {
			return "", err
		}
		return deletingChangePrompt, nil
	}
	if len(configChanges) > 0 {
		if err := c.consent.confirmOnCluster(cmd, &c.conn, describeLoss); err != nil {
			return err
		}
	}
	failed, warnings := map[string]error{}, map[string]string{}
	err = c.conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
		if len(configChanges) > 0 {
			if failed, err = client.AlterTopicConfigs(ctx, adm, topics, set, c.unset,
				c.consent.dryRun); err != nil {
				return err
			}
			if c.consent.dryRun {
				warnOfTopicDeletions(ctx, adm, cmd.ErrOrStderr(), topics, failed, configChanges)
			}
		}
		return c.addPartitions(ctx, adm, topics, failed, warnings)
	})
	if err != nil {
		return err
	}
	result := "altered"
	if c.consent.dryRun {
		result = resultValid
	}
	var changes topicChanges
	for _, t := range topics {
		changes.add(topicChange{
			Topic: t, Partitions: c.partitions, Result: result, Warning: warnings[t],
		}, failed[t])
	}
	return changes.print(cmd, c.format, "altered")
}

// warnOfTopicDeletions calls warnOfDeletions for each topic whose changes are not rejected, and reports whether any had a warning.
func warnOfTopicDeletions(ctx context.Context, adm client.Client, w io.Writer, topics []string, rejected map[string]error,
	changes []client.ConfigChange,
) (hasWarned bool) {
	for _, topic := range topics {
		r := client.ConfigResource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}
		if rejected[topic] == nil && warnOfDeletions(ctx, adm, w, r, changes) {
			hasWarned = true
		}
	}
	return hasWarned
}

// changeFactor changes the replication factor, or cancels that change.
func (c *topicAlter) changeFactor(cmd *cobra.Command, topics []string) error {
	o := &c.factor
	switch {
	case len(topics) > 1 || cmd.Flags().Changed("partitions") || len(c.configs)+len(c.unset) > 0:
		return usagef("a replication factor change applies to one topic, and cannot be combined with other changes")
	case !o.cancel && o.ReplicationFactor < 1 && o.ReplicationFactor != -1:
		return usagef("--replication-factor: want a number above 0, or -1")
	}
	o.Topic = topics[0]
	done := fmt.Sprintf("%s has %s", o.Topic, client.Plural(int64(o.ReplicationFactor), "replica"))
	if o.ReplicationFactor == -1 {
		done = o.Topic + " has the default replication factor"
	}
	return o.run(cmd, "the replication factor change of "+o.Topic, done)
}

// addPartitions increases the partition count of each topic that is not in failed, and adds the broker's errors to
// failed and its messages to warnings.
func (c *topicAlter) addPartitions(ctx context.Context, adm client.Client, topics []string,
	failed map[string]error, warnings map[string]string,
) error {
	if c.partitions == 0 {
		return nil
	}
	var list []string
	for _, t := range topics {
		if failed[t] == nil {
			list = append(list, t)
		}
	}
	if len(list) == 0 {
		return nil
	}
	update := adm.UpdatePartitions
	if c.consent.dryRun {
		update = adm.ValidateUpdatePartitions
	}
	responses, err := update(ctx, int(c.partitions), list...)
	if err != nil {
		return err
	}
	for _, r := range responses.Sorted() {
		if r.Err != nil {
			failed[r.Topic] = client.WithMessage(r.Err, r.ErrMessage)
		} else {
			warnings[r.Topic] = r.ErrMessage
		}
	}
	return nil
}
