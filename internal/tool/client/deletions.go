package client

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
)

// unreadableConfigsWarning is the prediction for a change of retention whose current value is unknown.
const unreadableConfigsWarning = "this may delete records, depending on the current configs, which could not be read"

// retentionKey matches the configs of topics and brokers that can decide which records are kept, and a few that cannot.
var retentionKey = regexp.MustCompile(`retention|cleanup\.policy|compaction\.lag|^remote\.`)

// AffectsRetention returns false if the changes of a topic or a broker certainly delete no record.
func AffectsRetention(changes []ConfigChange) bool {
	return slices.ContainsFunc(changes, func(c ConfigChange) bool { return retentionKey.MatchString(c.Key) })
}

// PredictDeletions returns a warning for each topic that would keep fewer records after its changes, or whose configs it cannot
// read. It judges by the configs, not by the records that the topic has now; see TopicsWithRecords.
func PredictDeletions(ctx context.Context, adm Client, changes map[string][]ConfigChange) map[string]string {
	affected := slices.DeleteFunc(slices.Collect(maps.Keys(changes)), func(topic string) bool { return !AffectsRetention(changes[topic]) })
	warnings := make(map[string]string)
	for topics := range slices.Chunk(affected, topicsPerConfigRequest) {
		configs := readTopicConfigs(ctx, adm, topics)
		tiers, _ := DescribeTiers(ctx, adm, topics...)
		for _, topic := range topics {
			if configs[topic] == nil {
				warnings[topic] = unreadableConfigsWarning
				continue
			}
			before, after := previewTopicChanges(configs[topic], changes[topic])
			var defaults config.Map
			isUnset := func(k *config.Key) bool { return k.IsSet(before) && !k.IsSet(after) }
			if isUnset(config.RetentionMs.Key) || isUnset(config.RetentionBytes.Key) || isUnset(config.CleanupPolicy.Key) {
				// A topic's synonyms lack those with other units, such as log.retention.hours.
				defaults, _ = previewChanges(config.Brokers, readBrokerConfigs(ctx, adm, ""), nil)
			}
			deleted := listDeletions(before, config.Inherited{Overrides: after, Broker: defaults}, tiers[topic] != nil)
			if defaults != nil && len(defaults) == 0 {
				warnings[topic] = "this may delete records, depending on the brokers' defaults, which could not be read"
			} else if len(deleted) > 0 {
				warnings[topic] = describeDeletions(deleted)
			}
		}
	}
	return warnings
}

// RetentionConfigs are the topic configs that decide which records a topic keeps. No other config affects PredictDeletions.
var RetentionConfigs = []string{
	config.CleanupPolicy.Name, config.RetentionMs.Name, config.RetentionBytes.Name, config.RetentionTopicBytes.Name,
	config.RetentionPercent.Name, config.RemoteStorageEnable.Name, config.RemoteLogDeleteOnDisable.Name,
	config.DeleteRetentionMs.Name, config.MinCompactionLagMs.Name,
}

// MayDeleteRecords reports whether setting configs could make a topic keep fewer records, now or once it is tiered or has another
// cleanup policy. entries must include the topic's RetentionConfigs. Unlike PredictDeletions, it sends no request, so it cannot
// miss a deletion by failing.
func MayDeleteRecords(entries []ConfigEntry, configs map[string]string) bool {
	before, after := previewTopicChanges(entries, ConfigChanges(configs, nil))
	deletes := func(isTiered bool) bool {
		return len(listDeletions(before, config.Inherited{Overrides: after}, isTiered)) > 0
	}
	if deletes(false) || deletes(true) {
		return true
	}
	const bothPolicies = "compact,delete" // under which every limit applies
	before[config.CleanupPolicy.Name], after[config.CleanupPolicy.Name] = bothPolicies, bothPolicies
	return deletes(false)
}

// previewTopicChanges is previewChanges for a topic. It omits an inherited remote.storage.enable, because config.DiscardsTier
// considers only the topic's own value.
func previewTopicChanges(entries []ConfigEntry, changes []ConfigChange) (before, after config.Map) {
	entries = slices.DeleteFunc(slices.Clone(entries), func(e ConfigEntry) bool {
		return e.Key == config.RemoteStorageEnable.Name && e.Source != kmsg.ConfigSourceDynamicTopicConfig.String()
	})
	return previewChanges(config.Topics, entries, changes)
}

// PredictDefaultDeletions is like PredictDeletions for the configs of a broker, or of the cluster if the ID is empty. It returns a
// warning for the topics that inherit those configs, and one for the online backup. Each is "" if nothing would be deleted.
func PredictDefaultDeletions(ctx context.Context, adm Client, brokerID string, changes []ConfigChange) (inTopics, inBackup string) {
	if !AffectsRetention(changes) {
		return "", ""
	}
	current := readBrokerConfigs(ctx, adm, brokerID)
	if current == nil {
		return unreadableConfigsWarning, ""
	}
	before, after := previewChanges(config.Brokers, current, changes)
	age := config.BackupRetentionMs.In(after)
	if config.RemoteStorageURL.In(before) != "" && age < config.BackupRetentionMs.In(before) {
		inBackup = "this deletes the checkpoints older than " + formatMillis(float64(age.Milliseconds())) +
			", and with them the deleted topics and records that no newer checkpoint contains. " +
			"The deletion begins in a day, or when you run `jocko backup expire`"
	}
	deleted := listDeletions(config.Inherited{Broker: before}, config.Inherited{Broker: after}, false)
	if config.IsRetentionHeld(before) && !config.IsRetentionHeld(after) {
		deleted = append(deleted, "the records and the groups' offsets that are past their retention")
	}
	if ceiling := config.LogRetentionDiskUsagePercent.In(after); ceiling < config.LogRetentionDiskUsagePercent.In(before) {
		deleted = append(deleted, fmt.Sprintf("the oldest records while the logs use more than %d%% of a disk", ceiling))
	}
	return describeDeletions(deleted), inBackup
}

// readBrokerConfigs returns the configs of a broker, or of any one if the ID is empty. It returns nil if that fails.
func readBrokerConfigs(ctx context.Context, adm Client, id string) []ConfigEntry {
	if id == "" {
		found, _ := findAdminBroker(ctx, adm) // the next request fails too
		id = strconv.Itoa(int(found))
	}
	described, err := DescribeConfigs(ctx, adm, []ConfigResource{{kmsg.ConfigResourceTypeBroker, id}}, nil, false)
	if err != nil {
		return nil
	}
	return described[0].Configs
}

// previewChanges returns the values of a resource before and after the valid changes.
func previewChanges(keys *config.Set, entries []ConfigEntry, changes []ConfigChange) (before, after config.Map) {
	before = make(config.Map)
	overridden := make(config.Map)
	for _, e := range entries {
		if e.Value != nil {
			before[e.Key] = *e.Value
		}
		for _, s := range slices.Backward(e.Synonyms) { // the first has precedence
			if s.Value != nil && s.Key == e.Key && s.Source != e.Source {
				overridden[s.Key] = *s.Value
			}
		}
	}
	after = maps.Clone(before)
	for _, c := range changes {
		switch key := keys.Get(c.Key); {
		case c.Op == kmsg.IncrementalAlterConfigOpDelete && overridden[c.Key] != "":
			after[c.Key] = overridden[c.Key]
		case c.Op == kmsg.IncrementalAlterConfigOpDelete:
			delete(after, c.Key)
		case key == nil || key.Check(c.Value) != nil:
		case c.Op == kmsg.IncrementalAlterConfigOpSet:
			after[c.Key] = c.Value
		case c.Op == kmsg.IncrementalAlterConfigOpAppend && key.Type == config.TypeList:
			after[c.Key] = key.Append(after, c.Value)
		}
	}
	return before, after
}

// describeDeletions formats a result of listDeletions as a warning, or returns "" if nothing is deleted.
func describeDeletions(deleted []string) string {
	if len(deleted) == 0 {
		return ""
	}
	return "this deletes " + strings.Join(deleted, ", and ")
}

// listDeletions describes the records that only the configs in after delete.
func listDeletions(before config.Lookup, after config.Inherited, isTiered bool) (deleted []string) {
	if isTiered && config.DiscardsTier(after.Overrides) {
		deleted = append(deleted, "the records that are only in the bucket")
	}
	hasPolicy := func(l config.Lookup, policy string) bool { return slices.Contains(config.CleanupPolicy.In(l), policy) }
	if hasPolicy(after, "compact") && !hasPolicy(before, "compact") {
		deleted = append(deleted, "all but the latest record of each key")
	}
	if hasPolicy(after, "compact") && hasPolicy(before, "compact") {
		if age := config.MinCompactionLagMs.In(after); age < config.MinCompactionLagMs.In(before) {
			deleted = append(deleted, "the earlier records of each key once they are older than "+formatMillis(float64(age.Milliseconds())))
		}
		if age := config.DeleteRetentionMs.In(after); age < config.DeleteRetentionMs.In(before) {
			deleted = append(deleted, "the tombstones older than "+formatMillis(float64(age.Milliseconds())))
		}
	}
	if !hasPolicy(after, "delete") {
		return deleted
	}
	isLowered := func(from, to float64) bool { return to >= 0 && (to < from || from < 0 || !hasPolicy(before, "delete")) }
	if age := config.RetentionMs.In(after); isLowered(float64(config.RetentionMs.In(before)), float64(age)) {
		deleted = append(deleted, "the records older than "+formatMillis(float64(age.Milliseconds())))
	}
	if size := config.RetentionBytes.In(after); isLowered(float64(config.RetentionBytes.In(before)), float64(size)) {
		deleted = append(deleted, "the oldest records beyond "+config.HumanBytes(size)+" per partition")
	}
	if isTiered && !config.DiscardsTier(after.Overrides) { // its share only evicts
		return deleted
	}
	if size := config.RetentionTopicBytes.In(after); isLowered(float64(config.RetentionTopicBytes.In(before)), float64(size)) {
		deleted = append(deleted, "the oldest records beyond "+config.HumanBytes(size)+" in total")
	}
	if percent := config.RetentionPercent.In(after); isLowered(config.RetentionPercent.In(before), percent) {
		deleted = append(deleted, "the oldest records beyond "+strconv.FormatFloat(percent, 'f', -1, 64)+"% of a broker's disks")
	}
	return deleted
}
