package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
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

New partitions change the partition to which producers send each key, so a key's records are no
longer in order. In a compacted topic, the old values then stay for ever, because tombstones go to
another partition. The command therefore prompts if a compacted topic has records.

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
	alteration := client.TopicAlteration{Partitions: c.partitions, Set: set, Unset: c.unset}
	describeLoss := func(ctx context.Context, adm client.Client, w io.Writer) (string, error) {
		return describeAlteration(ctx, adm, w, topics, alteration, isInScript(cmd) && !c.consent.dryRun)
	}
	if c.partitions > 0 || client.AffectsRetention(client.ConfigChanges(set, c.unset)) {
		if c.consent.dryRun {
			_, err = c.conn.bindDescriber(cmd.Context(), describeLoss)(cmd.ErrOrStderr())
		} else {
			err = c.consent.requireOnCluster(cmd, &c.conn, describeLoss)
		}
		if err != nil {
			return err
		}
	}
	var failed map[string]error
	var warnings map[string]string
	err = c.conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
		failed, warnings, err = alteration.Execute(ctx, adm, topics, c.consent.dryRun)
		return err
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

// describeAlteration writes what the new configs would delete and what the new partitions would strand, and returns the prompt.
// See warnOfDeletions for skipEmpty.
func describeAlteration(ctx context.Context, adm client.Client, w io.Writer, topics []string, alteration client.TopicAlteration,
	skipEmpty bool,
) (prompt string, err error) {
	rejected, _, err := alteration.Execute(ctx, adm, topics, true)
	if err != nil {
		return "", err
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return rejected[topic] != nil })
	if warnOfTopicDeletions(ctx, adm, w, topics, client.ConfigChanges(alteration.Set, alteration.Unset), skipEmpty) {
		prompt = deletingChangePrompt
	}
	if alteration.Partitions == 0 || len(topics) == 0 {
		return prompt, nil
	}
	plans, err := adm.PlanPartitionGrowth(ctx, alteration.Partitions, topics...)
	for _, plan := range plans {
		if plan.Consequence != "" {
			fmt.Fprintln(w, "Warning:", plan.Consequence)
			prompt = cmp.Or(prompt, "Add the partitions, and move keys away from their old values?")
		}
	}
	return prompt, err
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
