package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file rejects the changes that would make a coordinator lose its state. Kafka accepts them, so a tool that is given
// the pattern .* applies them without a warning.

// requiredConfigs returns the overrides without which a topic would lose a coordinator's records. They must be overrides,
// because a default can change. The result is nil for a topic that is not internal.
func requiredConfigs(topic string) config.Map {
	switch {
	case topic == metadata.ShareStateTopic: // Its coordinator prunes it, and needs every update of a key.
		return config.Map{config.CleanupPolicy.Name: "delete", config.RetentionMs.Name: "-1", config.RetentionBytes.Name: "-1"}
	case metadata.IsInternal(topic):
		return config.Map{config.CleanupPolicy.Name: "compact"}
	}
	return nil
}

// checkRequiredConfigs rejects a change that removes one of a topic's requiredConfigs, or gives it another value. It accepts
// a value that was wrong before, so that an imported topic's other configs can be changed.
func checkRequiredConfigs(topic string, before, after map[string]string) error {
	required := requiredConfigs(topic)
	for _, key := range slices.Sorted(maps.Keys(required)) {
		isChanged := after[key] != before[key] || has(after, key) != has(before, key)
		if isChanged && strings.TrimSpace(after[key]) != required[key] {
			return protocol.Reject(protocol.ErrPolicyViolation,
				fmt.Sprintf("The internal topic %s needs %s=%s, or its coordinator would lose its state.", topic, key, required[key]))
		}
	}
	return nil
}

// checkMayGrow rejects more partitions for an internal topic.
func checkMayGrow(topic string) error {
	if !metadata.IsInternal(topic) {
		return nil
	}
	return protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
		"The internal topic %s cannot get more partitions, because its coordinator would search for its state in the wrong ones.", topic))
}

// checkMayDeleteByName rejects the deletion of an internal topic by its name, which is how Kafka's tools delete what a pattern
// matches. A deletion by ID remains as an operator's last resort.
func checkMayDeleteByName(topic string) error {
	if !metadata.IsInternal(topic) {
		return nil
	}
	return protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
		"The internal topic %s holds a coordinator's state. To discard that state, run `jocko topic delete %[1]s --force`.", topic))
}
