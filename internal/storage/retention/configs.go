package retention

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
)

// TopicOf returns the retention policy of a topic, given its effective configs and the broker's.
// Limit is Unlimited: the caller derives it from [RulesOf] and the broker's disks.
func TopicOf(internal bool, topic config.Inherited, broker config.Lookup) Topic {
	if !internal && config.WantsTier(topic) {
		return TieredTopic(topic)
	}
	return Topic{
		Limit: Unlimited, Protection: protectionOf(internal, topic, broker),
		Kept:   internal || !slices.Contains(config.CleanupPolicy.In(topic), "delete"),
		MinAge: config.RetentionMinMs.In(topic).Milliseconds(), MinBytes: config.RetentionMinBytes.In(topic),
	}
}

// TieredTopic is TopicOf for a topic that is tiered, whatever its configs say.
func TieredTopic(topic config.Lookup) Topic {
	keepsLocal := config.RemoteLogCopyDisable.In(topic)
	return Topic{Limit: Unlimited, IsTiered: !keepsLocal, Kept: keepsLocal, Protection: Tiered}
}

// Protection is the reason why disk pressure never shortens a topic. It is empty if there is none.
type Protection string

// The protections, as shown to operators.
const (
	Internal          Protection = "internal topic"
	Compacted         Protection = "compacted"
	Tiered            Protection = "tiered"
	InfiniteRetention Protection = "infinite retention"
	LongRetention     Protection = "retention above the broker default"
)

func protectionOf(internal bool, topic, broker config.Lookup) Protection {
	defaults := config.Inherited{Broker: broker}
	policy := config.CleanupPolicy.In(topic)
	age, bytes := config.RetentionMs.In(topic), config.RetentionBytes.In(topic)
	switch {
	case internal:
		return Internal
	case slices.Contains(policy, "compact"):
		return Compacted
	case !slices.Contains(policy, "delete"), age < 0 && bytes < 0:
		return InfiniteRetention
	case exceeds(age, config.RetentionMs.In(defaults)), exceeds(bytes, config.RetentionBytes.In(defaults)):
		return LongRetention
	}
	return ""
}

// exceeds reports whether limit a is larger than limit b. A negative limit is infinite.
func exceeds[T ~int64](a, b T) bool { return b >= 0 && (a < 0 || a > b) }

// RulesOf returns the configs that determine a topic's share.
func RulesOf(topic config.Lookup) Rules {
	return Rules{
		Percent: config.RetentionPercent.In(topic), TopicBytes: config.RetentionTopicBytes.In(topic),
	}
}
