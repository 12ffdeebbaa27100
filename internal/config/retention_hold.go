package config

import "maps"

// The values of RetentionHold that the cluster sets by itself.
const (
	HoldAfterRestore      = "offline-restore"
	HoldAfterMetadataLoss = "metadata-loss"
)

const holdOff = "off"

// RetentionHold suspends retention while the cluster cannot be sure that its limits are the ones that the operator wants.
var RetentionHold = Text{declare(Brokers, Key{
	Name: "log.retention.hold", Type: TypeString, Default: holdOff, Rule: oneOf(holdOff, "on", HoldAfterRestore, HoldAfterMetadataLoss),
	Importance: Medium, Mode: ClusterWide, JockoOnly: true,
	Doc: "With any value but off, no limit on age or size deletes records, a full disk deletes none early, and no group's offsets expire. The cluster sets this config after an offline restore, and when it may have lost recent metadata.",
})}

// IsRetentionHeld reports whether a broker's configuration suspends retention.
func IsRetentionHeld(broker Lookup) bool { return RetentionHold.In(broker) != holdOff }

// Enforced returns a topic's configuration without the limits that its broker's RetentionHold suspends.
func (h Inherited) Enforced() Inherited {
	if !IsRetentionHeld(h.Broker) {
		return h
	}
	overrides := make(map[string]string)
	maps.Copy(overrides, h.Overrides)
	for _, k := range []*Key{RetentionMs.Key, RetentionBytes.Key, RetentionTopicBytes.Key, RetentionPercent.Key} {
		overrides[k.Name] = "-1"
	}
	return Inherited{Overrides: overrides, Broker: h.Broker}
}
