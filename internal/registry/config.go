package registry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/coordinator"
)

// A config holds the settings of a subject, or the global ones, including those that only another registry supports. It
// is immutable.
type config map[string]json.RawMessage

// Names of the supported settings.
const (
	levelSetting     = "compatibilityLevel"
	normalizeSetting = "normalize"
)

// unsupportedSettings change what a registration does, so they cannot be ignored.
var unsupportedSettings = []string{
	"alias", "compatibilityGroup", "defaultMetadata", "defaultRuleSet", "overrideMetadata", "overrideRuleSet", "validateFields",
}

func (c config) level() (l level) {
	_ = json.Unmarshal(c[levelSetting], &l) // it may be missing
	return cmp.Or(l, defaultLevel)
}

func (c config) normalizes() bool { return string(c[normalizeSetting]) == "true" }

// findUnsupported returns the name of an unsupported setting that is in use, or "".
func (c config) findUnsupported() string {
	for _, name := range unsupportedSettings {
		if !isEmpty(c[name]) {
			return name
		}
	}
	return ""
}

func (c config) equal(other config) bool {
	return maps.EqualFunc(c, other, func(a, b json.RawMessage) bool { return bytes.Equal(a, b) })
}

// merge returns the settings of c and of overrides, other than null ones.
func (c config) merge(overrides config) config {
	merged := make(config)
	maps.Copy(merged, c)
	for name, value := range overrides {
		if string(value) != "null" {
			merged[name] = value
		}
	}
	return merged
}

var defaultConfig = config{levelSetting: marshal(defaultLevel)}

func (s *state) effectiveConfig(subject string) config {
	return defaultConfig.merge(s.configs[""]).merge(s.configs[subject])
}

func (c *call) getConfig() (any, error) {
	return view(c, func(s *state) (config, error) {
		own, isSet := s.configs[c.subject]
		switch {
		case c.subject == "" || c.flag("defaultToGlobal"):
			return s.effectiveConfig(c.subject), nil
		case !isSet:
			return nil, configNotFound.errorf("Subject '%s' does not have subject-level compatibility configured", c.subject)
		}
		// Clients expect a level in every config.
		return config{levelSetting: s.effectiveConfig(c.subject)[levelSetting]}.merge(own), nil
	})
}

// decodeConfig returns the settings in the request, under their stored names.
func (c *call) decodeConfig() (config, error) {
	var all config
	var known struct {
		Level     string `json:"compatibility"`
		Stored    string `json:"compatibilityLevel"` // some clients send what they received
		Normalize *bool  `json:"normalize"`
	}
	if err := cmp.Or(c.decodeBody(&all), c.decodeBody(&known)); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if name != "compatibility" && name != levelSetting && name != normalizeSetting && !isEmpty(all[name]) {
			return nil, notPermitted.errorf("The setting %s is not supported. Only compatibility and normalize are.", name)
		}
	}
	changes := make(config)
	if known.Normalize != nil {
		changes[normalizeSetting] = marshal(*known.Normalize)
	}
	l := level(strings.ToUpper(cmp.Or(known.Level, known.Stored)))
	switch {
	case slices.Contains(levels, l):
		changes[levelSetting] = marshal(l)
	case l != "" || len(changes) == 0:
		return nil, invalidLevel.errorf("Invalid compatibility level '%s'. Set compatibility to one of %v.", l, levels)
	}
	return changes, nil
}

func (c *call) setConfig() (any, error) {
	changes, err := c.decodeConfig()
	if err != nil {
		return nil, err
	}
	_, err = update(c, func(s *state) (_ struct{}, _ []coordinator.Record, err error) {
		value := s.configs[c.subject].merge(changes)
		if c.subject != "" {
			value["subject"] = marshal(c.subject)
		}
		return struct{}{}, []coordinator.Record{newRecord(recordKey{Type: configKey, Subject: c.subject}, value)}, s.checkWritable(c.subject)
	})
	if err != nil {
		return nil, err
	}
	c.logChange("schema config changed", "config", string(marshal(changes)))
	return struct {
		Level     json.RawMessage `json:"compatibility,omitempty"`
		Normalize json.RawMessage `json:"normalize,omitempty"`
	}{changes[levelSetting], changes[normalizeSetting]}, nil
}

// deleteConfig returns the config that was in effect.
func (c *call) deleteConfig() (any, error) {
	previous, err := update(c, func(s *state) (config, []coordinator.Record, error) {
		if _, isSet := s.configs[c.subject]; !isSet && c.subject != "" {
			return nil, nil, newSubjectNotFound(c.subject)
		}
		return s.effectiveConfig(c.subject), s.tombstones(recordKey{Type: configKey, Subject: c.subject}), s.checkWritable(c.subject)
	})
	if err == nil {
		c.logChange("schema config deleted")
	}
	return previous, err
}
