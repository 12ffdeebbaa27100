package control

import (
	"iter"
	"reflect"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The functions in this file return the metadata records with which Reset changes the latest image, which they call current.
// Kafka's admin APIs could not do the same: they cannot restore a user without the user's password, or a sensitive config.

// allowDeletion returns the records that let DeleteRecords empty the topics, whatever their cleanup.policy is.
func allowDeletion(current *metadata.Image, topics []string) (records []metadata.Record) {
	for _, name := range topics {
		if current.Topic(name) != nil {
			records = append(records, &protocol.ConfigRecord{
				ResourceType: metadata.TopicResource, ResourceName: name, Name: "cleanup.policy", Value: new("delete"),
			})
		}
	}
	return records
}

// restoreConfigs returns the records that restore the configs of the baseline. A topic that is not part of the baseline gets the
// configs that it had when the reset began, which beforeReset holds.
func restoreConfigs(current, baseline, beforeReset *metadata.Image) (records []metadata.Record) {
	resources := make(map[metadata.Resource]bool)
	for _, img := range []*metadata.Image{current, baseline} {
		for resource := range img.Configs() {
			resources[resource] = true
		}
	}
	for resource := range resources {
		source := baseline
		switch isTopic := resource.Type == metadata.TopicResource; {
		case resource.Type == metadata.DeclaredResource: // the brokers keep their own notes there
			continue
		case isTopic && (current.Topic(resource.Name) == nil || isSystemTopic(resource.Name)):
			continue
		case isTopic && baseline.Topic(resource.Name) == nil:
			source = beforeReset
		}
		records = append(records, changeConfigs(resource, current.Config(resource), source.Config(resource))...)
	}
	return records
}

func changeConfigs(resource metadata.Resource, current, wanted map[string]string) (records []metadata.Record) {
	set := func(key string, value *string) {
		records = append(records, &protocol.ConfigRecord{ResourceType: resource.Type, ResourceName: resource.Name, Name: key, Value: value})
	}
	for key := range current {
		if _, isWanted := wanted[key]; !isWanted {
			set(key, nil)
		}
	}
	for key, value := range wanted {
		if old, isSet := current[key]; !isSet || old != value {
			set(key, &value)
		}
	}
	return records
}

// restoreSecurity returns the records that restore the ACLs, users, delegation tokens and quotas of the baseline.
func restoreSecurity(current, baseline *metadata.Image) []metadata.Record {
	return slices.Concat(
		restoreEntries(current.ACLs(), baseline.ACLs(), func(r *protocol.AccessControlEntryRecord) metadata.Record {
			return &protocol.RemoveAccessControlEntryRecord{Id: r.Id}
		}),
		restoreEntries(current.SCRAMCredentials(), baseline.SCRAMCredentials(), func(r *protocol.UserScramCredentialRecord) metadata.Record {
			return &protocol.RemoveUserScramCredentialRecord{Name: r.Name, Mechanism: r.Mechanism}
		}),
		restoreEntries(current.DelegationTokens(), baseline.DelegationTokens(), func(r *protocol.DelegationTokenRecord) metadata.Record {
			return &protocol.RemoveDelegationTokenRecord{TokenId: r.TokenId}
		}),
		restoreEntries(current.Quotas(), baseline.Quotas(), func(r *protocol.ClientQuotaRecord) metadata.Record {
			return &protocol.ClientQuotaRecord{Entity: r.Entity, Key: r.Key, Remove: true}
		}),
	)
}

// restoreEntries removes the entries that the baseline lacks, and then adds those that only the baseline has. An image holds each
// entry as the record that creates the entry, and remove returns the record that deletes it.
func restoreEntries[R metadata.Record](current, baseline iter.Seq[R], remove func(R) metadata.Record) (records []metadata.Record) {
	contains := func(entries iter.Seq[R], wanted R) bool {
		for entry := range entries {
			if reflect.DeepEqual(entry, wanted) {
				return true
			}
		}
		return false
	}
	for entry := range current {
		if !contains(baseline, entry) {
			records = append(records, remove(entry))
		}
	}
	for entry := range baseline {
		if !contains(current, entry) {
			records = append(records, entry)
		}
	}
	return records
}
