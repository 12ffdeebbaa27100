package config

import (
	"cmp"
	"slices"
	"strings"
)

// assignorNames maps the accepted elements of the group.*.assignors keys to the names that clients use.
var assignorNames = map[string]string{
	"uniform": "uniform",
	"range":   "range",
	"simple":  "simple",
	"sticky":  "sticky",

	"org.apache.kafka.coordinator.group.assignor.UniformAssignor":            "uniform",
	"org.apache.kafka.coordinator.group.assignor.RangeAssignor":              "range",
	"org.apache.kafka.coordinator.group.assignor.SimpleAssignor":             "simple",
	"org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor": "sticky",
}

// assignorList accepts non-empty lists of the given assignors.
func assignorList(allowed ...string) Rule {
	text := strings.Join(allowed, ", ") + ", or the class names of these assignors in Kafka"
	return Rule{text, func(_ string, v any, text string) (shown, reason string) {
		names := v.([]string)
		if len(names) == 0 {
			return strings.TrimSpace(text), "The list must not be empty"
		}
		for _, name := range names {
			if !slices.Contains(allowed, assignorNames[name]) {
				return name, "Custom assignors cannot be loaded. Use " + strings.Join(allowed, " or ")
			}
		}
		return "", ""
	}}
}

// ConsumerAssignors returns group.consumer.assignors as distinct short names ("uniform", "range"), the default
// first. The result is never empty.
func ConsumerAssignors(l Lookup) []string {
	names := GroupConsumerAssignors.In(l)
	for i, name := range names {
		names[i] = assignorNames[name]
	}
	return distinctStrings(names)
}

// ShareAssignor returns the short name of the assignor in group.share.assignors.
func ShareAssignor(l Lookup) string { return assignorNames[GroupShareAssignors.In(l)[0]] }

// StreamsAssignor returns the short name of a streams group's assignor, given the group's config.
func StreamsAssignor(group Lookup) string {
	name, _, _ := strings.Cut(GroupStreamsAssignorName.In(group), ",") // the broker's list, unless the group has one
	return cmp.Or(assignorNames[strings.TrimSpace(name)], GroupStreamsAssignors.Default)
}
