package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/regex"
)

// CheckTopic validates a topic's overrides against a broker's configuration. It fails with an *Error for the first
// unknown key or invalid value, for configs that contradict each other, or for tiered storage without a bucket.
func CheckTopic(overrides map[string]string, broker Lookup) error {
	return CheckTopicChange(nil, overrides, broker, false)
}

// CheckTopicChange is CheckTopic for a topic that had other overrides before. isTiered reports whether it has records in tiered
// storage, which it keeps even if the brokers' default changes. It also fails for a change that would lose them without consent.
func CheckTopicChange(before, overrides map[string]string, broker Lookup, isTiered bool) error {
	if err := checkAll(Topics, overrides, "topic"); err != nil {
		return withoutRedaction(err)
	}
	l := Inherited{Overrides: overrides, Broker: broker}
	if low, high := MinCompactionLagMs.number(l), MaxCompactionLagMs.number(l); low > high {
		return &Error{
			Key: MinCompactionLagMs.Name,
			Text: fmt.Sprintf("conflict topic config setting %s (%d) > %s (%d)",
				MinCompactionLagMs.Name, low, MaxCompactionLagMs.Name, high),
		}
	}
	return checkTiering(Inherited{Overrides: before, Broker: broker}, l, isTiered)
}

// checkAll validates each value against its key, in name order.
func checkAll(s *Set, values map[string]string, kind string) error {
	names := slices.Sorted(maps.Keys(values))
	for _, name := range names {
		if s.Get(name) == nil {
			return &Error{Key: name, Text: "Unknown " + kind + " config name: " + name}
		}
	}
	for _, name := range names {
		if err := s.Get(name).Check(values[name]); err != nil {
			return err
		}
	}
	return nil
}

// perListener lists the keys that Kafka updates dynamically only with a listener.name.NAME prefix.
var perListener = []string{
	"ssl.key.location", "ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key",
	"ssl.keystore.location", "ssl.keystore.password",
	"ssl.keystore.type", "ssl.truststore.certificates", "ssl.truststore.location",
	"ssl.truststore.password", "ssl.truststore.type",
}

// CheckBroker validates dynamic values for one broker, or for the cluster-wide default if perBroker is false. As in
// Kafka, unknown keys are accepted and their values are hidden. It fails with an *Error, with Request set, if a value
// is invalid, a key cannot be set dynamically at this level, or a restriction would not be enforced.
func CheckBroker(values map[string]string, perBroker bool) error {
	var readOnly, security, brokers []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch k := Brokers.Get(name); {
		case strings.Contains(name, ".ssl.") && listenerKey(name) != nil && listenerKey(name).Mode == ReadOnly:
			readOnly = append(readOnly, name)
		case isConnectionLimit(name): // may be a cluster-wide default even with a listener prefix
		case strings.HasPrefix(name, listenerPrefix):
			brokers = append(brokers, name)
		case k == nil:
		case k == TopicPolicy.Key && perBroker: // it would apply only while that node is the controller
			return requestError("These configs can be updated only at default cluster level: ", []string{name})
		case k.Mode == ReadOnly:
			readOnly = append(readOnly, name)
		case slices.Contains(perListener, name):
			security = append(security, name)
		case k.Mode == PerBroker:
			brokers = append(brokers, name)
		}
	}
	switch {
	case len(readOnly) > 0:
		return requestError("Cannot update these configs dynamically: ", readOnly)
	case len(security) > 0:
		return requestError("These security configs can be dynamically updated only per-listener using the listener prefix: ", security)
	case len(brokers) > 0 && !perBroker:
		return requestError("Cannot update these configs at default cluster level, broker id must be specified: ", brokers)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := checkDynamicValue(name, values[name]); err != nil {
			return &Error{Key: name, Text: err.Error(), Request: true}
		}
	}
	return nil
}

func requestError(text string, names []string) error {
	return &Error{Key: names[0], Text: text + "[" + strings.Join(names, ", ") + "]", Request: true}
}

// CheckClientMetrics validates the configs of a client metrics subscription. It fails with an *Error for the first
// unknown key or invalid value.
func CheckClientMetrics(overrides map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		k := Clients.Get(name)
		if k == nil {
			return &Error{
				Key: name, Text: "Unknown client metrics configuration: " + name,
				Request: true,
			}
		}
		if err := k.Check(overrides[name]); err != nil {
			return err
		}
	}
	if ms := ClientIntervalMs.number(Map(overrides)); ms < 100 || ms > 3_600_000 {
		return &Error{
			Key: ClientIntervalMs.Name, Request: true,
			Text: fmt.Sprintf("Invalid value %d for interval.ms, interval must be between 100 and 3600000 (1 hour)", ms),
		}
	}
	_, err := ClientPatterns(overrides)
	return err
}

// clientAttributes are the attributes by which a subscription can select clients.
var clientAttributes = []string{
	"client_instance_id", "client_id", "client_software_name", "client_software_version",
	"client_source_address", "client_source_port",
}

// ClientPatterns compiles a subscription's match patterns, keyed by attribute. Each must match a whole value. It fails
// with an *Error if an entry is not attribute=pattern, with a known attribute and a valid regular expression.
func ClientPatterns(overrides map[string]string) (map[string]*regex.Pattern, error) {
	patterns := make(map[string]*regex.Pattern)
	for _, pair := range ClientMatch.In(Map(overrides)) {
		name, pattern, _ := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		p, err := regex.Compile(strings.TrimSpace(pattern))
		if err != nil || strings.Count(pair, "=") != 1 || !slices.Contains(clientAttributes, name) {
			return nil, &Error{
				Key: ClientMatch.Name, Value: pair,
				Text: "Illegal client matching pattern: " + pair,
			}
		}
		patterns[name] = p
	}
	return patterns, nil
}
