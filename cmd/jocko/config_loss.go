package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// deletingChangePrompt follows the warnings about a change of configs that makes topics keep fewer records.
const deletingChangePrompt = "Make this change, and permanently delete those records?"

// warnOfDeletions writes warnings if the changes of a resource would make topics or the backup keep fewer records, and reports
// whether it did. With skipEmpty, it ignores the topics that have no records now.
func warnOfDeletions(ctx context.Context, adm client.Client, w io.Writer, r client.ConfigResource, changes []client.ConfigChange,
	skipEmpty bool,
) (hasWarned bool) {
	switch r.Kind {
	case kmsg.ConfigResourceTypeTopic:
		return warnOfTopicDeletions(ctx, adm, w, []string{r.Name}, changes, skipEmpty)
	case kmsg.ConfigResourceTypeBroker:
		inTopics, inBackup := client.PredictDefaultDeletions(ctx, adm, r.Name, changes)
		if inTopics != "" && (!skipEmpty || client.DefaultDiscardsRecords(ctx, adm, r.Name, changes)) {
			fmt.Fprintf(w, "Warning: in the topics that use this default, %s\n", inTopics)
			hasWarned = true
		}
		if inBackup != "" {
			fmt.Fprintf(w, "Warning: in the online backup, %s\n", inBackup)
			hasWarned = true
		}
	}
	return hasWarned
}

// warnOfTopicDeletions is warnOfDeletions for topics that all get the same changes.
func warnOfTopicDeletions(ctx context.Context, adm client.Client, w io.Writer, topics []string, changes []client.ConfigChange,
	skipEmpty bool,
) (hasWarned bool) {
	byTopic := make(map[string][]client.ConfigChange)
	for _, topic := range topics {
		byTopic[topic] = changes
	}
	warnings := client.PredictDeletions(ctx, adm, byTopic)
	affected := slices.Sorted(maps.Keys(warnings))
	if skipEmpty {
		affected = client.TopicsWithRecords(ctx, adm, affected)
	}
	for _, topic := range affected {
		fmt.Fprintf(w, "Warning: in topic %s, %s\n", topic, warnings[topic])
	}
	return len(affected) > 0
}
