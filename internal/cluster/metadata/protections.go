package metadata

import (
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
)

// protectionPrefix begins the name of a feature that holds a static config of a node as key=value. Every version stores the features
// of a registration without knowing them, so remembering a config neither needs an upgraded controller nor prevents a rollback.
const protectionPrefix = "jocko.config:"

// ProtectionFeatures returns the features that make a registration remember a result of config.ProtectiveValues.
func ProtectionFeatures(values config.Map) []SupportedFeature {
	features := []SupportedFeature{{Name: protectionPrefix}} // It distinguishes a node without such configs from one that remembers none.
	for _, key := range slices.Sorted(maps.Keys(values)) {
		features = append(features, SupportedFeature{Name: protectionPrefix + key + "=" + values[key]})
	}
	return features
}

// ProtectiveValues returns the static configs that the registration remembers. They are not known for version 1.0.
func (b *Broker) ProtectiveValues() (values config.Map, isKnown bool) {
	values = make(config.Map)
	for _, f := range b.Features {
		setting, isProtection := strings.CutPrefix(f.Name, protectionPrefix)
		isKnown = isKnown || isProtection
		if key, value, hasValue := strings.Cut(setting, "="); isProtection && hasValue {
			values[key] = value
		}
	}
	return values, isKnown
}
