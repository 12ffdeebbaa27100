package topiccopy

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
)

// InheritedConfigs decide which records a topic accepts and keeps. The copy has overrides for them even if they are the source's
// defaults, because each local broker has its own, which can change. It could otherwise delete what the source keeps forever.
var InheritedConfigs = []string{
	config.CleanupPolicy.Name, config.RetentionMs.Name, config.RetentionBytes.Name, config.DeleteRetentionMs.Name,
	config.MinCompactionLagMs.Name, config.MaxCompactionLagMs.Name, config.MaxMessageBytes.Name, config.MessageTimestampType.Name,
	config.MessageTimestampAfterMaxMs.Name, config.MessageTimestampBeforeMaxMs.Name, config.CompressionType.Name,
}

// ListDefaults returns a broker's defaults of the InheritedConfigs.
func ListDefaults(broker *config.Broker) config.Map {
	defaults := make(config.Map)
	for _, e := range config.DescribeTopic(nil, broker, 1) {
		if e.Value != nil && slices.Contains(InheritedConfigs, e.Name) {
			defaults[e.Name] = *e.Value
		}
	}
	return defaults
}
