package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newTopic() *cobra.Command {
	return commandGroup("topic", "Create, list, describe, alter, copy and delete topics",
		newTopicCreate(), newTopicList(), newTopicDescribe(), newTopicAlter(), newTopicCopy(), newTopicDelete(),
		aliasUnder("topic", newProduce()), aliasUnder("topic", newConsume()))
}

// topicChange is the outcome of a change to one topic, as printed with --format json.
type topicChange struct {
	Topic      string `json:"topic"`
	ID         string `json:"id,omitempty"`
	Partitions int32  `json:"partitions,omitempty"`
	Replicas   int16  `json:"replicas,omitempty"`
	Result     string `json:"result"` // created, exists, altered, deleted, missing, valid, planned, failed
	Error      string `json:"error,omitempty"`
	Warning    string `json:"warning,omitempty"` // broker's message on success
	Undo       string `json:"undo,omitempty"`    // whether and how the online backup can undo a deletion
	// Clients has a sentence for each client that has recently used a deleted topic.
	Clients []string `json:"clients,omitempty"`
}

// topicChanges collects the outcome for each topic on the command line.
type topicChanges struct {
	list []topicChange
	errs []error
}

func (t *topicChanges) add(c topicChange, err error) {
	if err != nil {
		c.Result, c.Error, c.Warning = "failed", errorText(err), ""
		c.Undo = ""
		t.errs = append(t.errs, fmt.Errorf("topic %s: %w", c.Topic, err))
	}
	t.list = append(t.list, c)
}

// print prints the changes and returns the joined errors of those that failed. participle names the change.
func (t *topicChanges) print(cmd *cobra.Command, format outputFormat, participle string) error {
	if format.json() {
		if err := writeJSON(cmd.OutOrStdout(), t.list); err != nil {
			return err
		}
		return errors.Join(t.errs...)
	}
	for _, c := range t.list {
		if c.Error != "" {
			continue
		}
		var detail string
		if c.Partitions > 0 && c.Replicas > 0 {
			detail = " " + describeShape(int(c.Partitions), int(c.Replicas))
		}
		if _, err := fmt.Fprintf(cmd.OutOrStdout(), "%s %s%s\n", c.Topic, describeResult(c.Result, participle), detail); err != nil {
			return err
		}
		for _, sentence := range c.Clients {
			fmt.Fprintln(cmd.ErrOrStderr(), sentence)
		}
		if c.Undo != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), c.Undo)
		}
		if c.Warning != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %s\n", c.Warning)
		}
	}
	return errors.Join(t.errs...)
}

// describeShape formats the size of a new topic, in parentheses.
func describeShape(partitions, replicas int) string {
	return fmt.Sprintf("(%s, %s each)", client.Plural(int64(partitions), "partition"), client.Plural(int64(replicas), "replica"))
}
