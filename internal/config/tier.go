package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/preview"
)

// The keys of tiered storage (KIP-405 and KIP-950). See decision 0080.
var (
	_ = declare(Brokers, Key{
		Name: "log.remote.storage.enable", Type: TypeBoolean, Default: "false", Importance: Medium, Mode: ClusterWide, JockoOnly: true,
		Doc:     "The default of the topic config remote.storage.enable. It applies to all topics that are not compacted, including existing ones. Topics that have become tiered stay tiered if you set it to false again.",
		Preview: preview.TieredStorage,
	})
	_ = declare(Brokers, Key{
		Name: "log.local.retention.bytes", Type: TypeLong, Default: "-2", Rule: atLeast(-2), Importance: Medium, Mode: ClusterWide,
		Doc:     "The default of local.retention.bytes.",
		Preview: preview.TieredStorage,
	})
	_ = declare(Brokers, Key{
		Name: "log.local.retention.ms", Type: TypeLong, Default: "-2", Rule: atLeast(-2), Importance: Medium, Mode: ClusterWide,
		Doc:     "The default of local.retention.ms.",
		Preview: preview.TieredStorage,
	})
	RemoteFetchMaxWaitMs = Millis{declare(Brokers, Key{
		Name: "remote.fetch.max.wait.ms", Type: TypeInt, Default: "500", Rule: atLeast(1), Importance: Medium, Mode: ClusterWide,
		Doc:     "How long a fetch waits for records from tiered storage if it has no other records to return. This applies even if the client's fetch.max.wait.ms is lower.",
		Preview: preview.TieredStorage,
	})}

	RemoteStorageEnable = Bool{declare(Topics, Key{
		Name: "remote.storage.enable", Type: TypeBoolean, Default: "false", Importance: Medium,
		Synonyms: []Synonym{{Name: "log.remote.storage.enable"}},
		Doc:      "Whether the topic uses tiered storage. Brokers may then evict old records from their disks, and read those records from the bucket at remote.storage.url.",
		Preview:  preview.TieredStorage,
	})}
	LocalRetentionBytes = Bytes{declare(Topics, Key{
		Name: "local.retention.bytes", Type: TypeLong, Default: "-2", Rule: atLeast(-2), Importance: Medium,
		Synonyms: []Synonym{{Name: "log.local.retention.bytes"}},
		Doc:      "Bytes that each replica of a tiered topic keeps on its disk, if there is space; -2 means retention.bytes.",
		Preview:  preview.TieredStorage,
	})}
	LocalRetentionMs = Millis{declare(Topics, Key{
		Name: "local.retention.ms", Type: TypeLong, Default: "-2", Rule: atLeast(-2), Importance: Medium,
		Synonyms: []Synonym{{Name: "log.local.retention.ms"}},
		Doc:      "How long a tiered topic keeps records on the brokers' disks, if there is space; -2 means retention.ms.",
		Preview:  preview.TieredStorage,
	})}
	RemoteLogCopyDisable = Bool{declare(Topics, Key{
		Name: "remote.log.copy.disable", Type: TypeBoolean, Default: "false", Importance: Medium,
		Doc:     "Whether a tiered topic stops evicting records from the brokers' disks. The online backup still uploads the topic's records.",
		Preview: preview.TieredStorage,
	})}
	RemoteLogDeleteOnDisable = Bool{declare(Topics, Key{
		Name: "remote.log.delete.on.disable", Type: TypeBoolean, Default: "false", Importance: Medium,
		Doc:     "Whether remote.storage.enable may be set to false on a tiered topic. Turning tiering off deletes the records that are only in the bucket.",
		Preview: preview.TieredStorage,
	})}
)

// inheritedRetention is the value of local.retention.* that stands for retention.*.
const inheritedRetention = -2

// IsTierKey reports whether a topic config belongs to tiered storage.
func IsTierKey(name string) bool {
	return strings.HasPrefix(name, "remote.") || strings.HasPrefix(name, "local.retention.")
}

// WantsTier reports whether a topic's configs require it to be tiered. The brokers' default does not count on a node without
// a bucket, nor for a compacted topic, to which Inherited does not pass it on.
func WantsTier(topic Inherited) bool {
	return RemoteStorageEnable.In(topic) && (RemoteStorageEnable.IsSet(Map(topic.Overrides)) || RemoteStorageURL.In(topic.Broker) != "")
}

// LocalRetention returns a tiered topic's effective local.retention.bytes and local.retention.ms. A negative one is no limit.
func LocalRetention(topic Lookup) (bytes int64, age time.Duration) {
	bytes, age = RetentionBytes.In(topic), RetentionMs.In(topic)
	if LocalRetentionBytes.number(topic) != inheritedRetention {
		bytes = LocalRetentionBytes.In(topic)
	}
	if LocalRetentionMs.number(topic) != inheritedRetention {
		age = LocalRetentionMs.In(topic)
	}
	return bytes, age
}

// ResetIneffectiveLocalRetention sets each local.retention.* limit that checkTiering would reject to -2 in topic.Overrides.
// A topic that is tiered by the brokers' default may have a local limit above its retention.*, but a restore enables tiering
// on the topic itself, which is then validated. The lower limit applied anyway, so the topic keeps the same records.
func ResetIneffectiveLocalRetention(topic Inherited) {
	for local, total := range map[*Key]*Key{LocalRetentionBytes.Key: RetentionBytes.Key, LocalRetentionMs.Key: RetentionMs.Key} {
		if checkLocalLimit(topic, local, total) != nil {
			topic.Overrides[local.Name] = fmt.Sprint(inheritedRetention)
		}
	}
}

// DiscardsTier reports whether a topic's own configs demand the deletion of its tiered records. No default can do that.
func DiscardsTier(overrides Map) bool {
	return RemoteLogDeleteOnDisable.In(overrides) && RemoteStorageEnable.IsSet(overrides) && !RemoteStorageEnable.In(overrides)
}

func isCompacted(topic Lookup) bool { return slices.Contains(CleanupPolicy.In(topic), "compact") }

// checkTiering validates a change of a topic's configs with Kafka's rules and error texts. isTiered reports whether the
// topic has tiered partitions now, which the brokers' default can cause without any override.
func checkTiering(before, after Inherited, isTiered bool) error {
	const onlyDeletion = "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list."
	reject := func(text string) error { return &Error{Key: RemoteStorageEnable.Name, Text: text} }
	// Tiering is chosen or off if the topic's own override says so. Otherwise the topic follows the brokers' default.
	wasChosen := RemoteStorageEnable.In(Map(before.Overrides))
	isChosen := RemoteStorageEnable.In(Map(after.Overrides))
	isOff := RemoteStorageEnable.IsSet(Map(after.Overrides)) && !isChosen
	isDiscarded := DiscardsTier(after.Overrides)
	staysTiered := isTiered && !isDiscarded
	dropsOwnChoice := wasChosen && !RemoteStorageEnable.In(after) && !isDiscarded
	turnsOffWithoutDeletion := staysTiered && isOff
	hasBucket := after.Broker != nil && RemoteStorageURL.In(after.Broker) != ""
	switch {
	case isChosen && !wasChosen && !hasBucket:
		return reject("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage. " +
			"Set " + RemoteStorageURL.Name + " on every node.")
	case isChosen && isCompacted(after):
		return reject(onlyDeletion)
	case staysTiered && isCompacted(after) && !isCompacted(before):
		return reject(onlyDeletion + " The cluster's default has made this topic tiered. To compact it, set " +
			"`remote.storage.enable=false,remote.log.delete.on.disable=true`, which deletes the records that are only in the bucket.")
	case dropsOwnChoice, turnsOffWithoutDeletion:
		return reject("It is invalid to disable remote storage without deleting remote data. If you want to keep the remote data " +
			"and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable " +
			"remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
	case isChosen: // The limits are checked only if the topic itself enables tiering, so that a new default invalidates no topic.
		return cmp.Or(checkLocalLimit(after, LocalRetentionBytes.Key, RetentionBytes.Key), checkLocalLimit(after, LocalRetentionMs.Key, RetentionMs.Key))
	}
	return nil
}

// checkLocalLimit rejects a local.retention.* limit that exceeds its retention.* limit, or that differs from it while
// eviction is disabled.
func checkLocalLimit(topic Lookup, localKey, totalKey *Key) error {
	local, total := localKey.number(topic), totalKey.number(topic)
	reject := func(reason string) error { return &Error{Key: localKey.Name, Value: fmt.Sprint(local), Reason: reason} }
	switch {
	case local == inheritedRetention, local == total:
	case total >= 0 && local < 0:
		return reject(fmt.Sprintf("Value must not be -1 as %s value is set as %d.", totalKey.Name, total))
	case total >= 0 && local > total:
		return reject(fmt.Sprintf("Value must not be more than %s property value: %d", totalKey.Name, total))
	case RemoteLogCopyDisable.In(topic):
		return &Error{Key: localKey.Name, Text: fmt.Sprintf("When `%s` is set to true, the `%s` and `%s` must be set to the identical "+
			"value because there will be no more logs copied to the remote storage.", RemoteLogCopyDisable.Name, localKey.Name, totalKey.Name)}
	}
	return nil
}
