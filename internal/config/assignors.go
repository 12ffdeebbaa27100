package config

import "strings"

// assignorNames maps the accepted elements of group.consumer.assignors to the names that clients use.
var assignorNames = map[string]string{
	"uniform": "uniform",
	"range":   "range",

	"org.apache.kafka.coordinator.group.assignor.UniformAssignor": "uniform",
	"org.apache.kafka.coordinator.group.assignor.RangeAssignor":   "range",
}

var consumerAssignors = Rule{"uniform, range, or the class names of these assignors in Kafka", checkConsumerAssignors}

func checkConsumerAssignors(_ string, v any, text string) (shown, reason string) {
	names := v.([]string)
	if len(names) == 0 {
		return strings.TrimSpace(text), "The list must not be empty"
	}
	for _, name := range names {
		if assignorNames[name] == "" {
			return name, "Custom assignors cannot be loaded. Use uniform or range"
		}
	}
	return "", ""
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
