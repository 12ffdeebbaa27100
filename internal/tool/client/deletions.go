package client

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
)

// PredictDeletions returns a warning for each topic that would keep fewer records after its changes. It judges by the configs,
// not by the records that the topic has now. It omits the topics whose configs it cannot read, whose changes fail anyway.
func PredictDeletions(ctx context.Context, adm Client, changes map[string][]ConfigChange) map[string]string {
	const topicsPerRequest = 200
	warnings := make(map[string]string)
	for topics := range slices.Chunk(slices.Collect(maps.Keys(changes)), topicsPerRequest) {
		described, _ := DescribeConfigs(ctx, adm, topicResources(topics), nil, false)
		for _, topic := range described {
			before, after := previewChanges(topic.Configs, changes[topic.Name])
			if deleted := listDeletions(before, after); len(deleted) > 0 {
				warnings[topic.Name] = "this deletes " + strings.Join(deleted, ", and ")
			}
		}
	}
	return warnings
}

// previewChanges returns a topic's effective configs before and after the valid changes.
func previewChanges(entries []ConfigEntry, changes []ConfigChange) (before, after config.Lookup) {
	values := make(config.Map)
	inherited := make(config.Map)
	for _, e := range entries {
		if e.Value != nil {
			values[e.Key] = *e.Value
		}
		for _, s := range slices.Backward(e.Synonyms) { // the first has precedence
			if s.Value != nil && s.Key != e.Key {
				inherited[s.Key] = *s.Value
			}
		}
	}
	before = maps.Clone(values)
	for _, c := range changes {
		switch key := config.Topics.Get(c.Key); {
		case c.Op == kmsg.IncrementalAlterConfigOpDelete:
			delete(values, c.Key)
		case key == nil || key.Check(c.Value) != nil:
		case c.Op == kmsg.IncrementalAlterConfigOpSet:
			values[c.Key] = c.Value
		case c.Op == kmsg.IncrementalAlterConfigOpAppend && key.Type == config.TypeList:
			values[c.Key] = key.Append(values, c.Value)
		}
	}
	return before, config.Inherited{Overrides: values, Broker: inherited}
}

// listDeletions describes the records that only the configs in after delete.
func listDeletions(before, after config.Lookup) (deleted []string) {
	hasPolicy := func(l config.Lookup, policy string) bool { return slices.Contains(config.CleanupPolicy.In(l), policy) }
	if hasPolicy(after, "compact") && !hasPolicy(before, "compact") {
		deleted = append(deleted, "all but the latest record of each key")
	}
	if !hasPolicy(after, "delete") {
		return deleted
	}
	isLowered := func(from, to float64) bool { return to >= 0 && (to < from || from < 0 || !hasPolicy(before, "delete")) }
	if age := config.RetentionMs.In(after); isLowered(float64(config.RetentionMs.In(before)), float64(age)) {
		deleted = append(deleted, "the records older than "+formatMillis(float64(age.Milliseconds())))
	}
	if size := config.RetentionBytes.In(after); isLowered(float64(config.RetentionBytes.In(before)), float64(size)) {
		deleted = append(deleted, "the oldest records beyond "+formatSize(size)+" per partition")
	}
	if size := config.RetentionTopicBytes.In(after); isLowered(float64(config.RetentionTopicBytes.In(before)), float64(size)) {
		deleted = append(deleted, "the oldest records beyond "+formatSize(size)+" in total")
	}
	if percent := config.RetentionPercent.In(after); isLowered(config.RetentionPercent.In(before), percent) {
		deleted = append(deleted, "the oldest records beyond "+strconv.FormatFloat(percent, 'f', -1, 64)+"% of a broker's disks")
	}
	return deleted
}
