package config

import (
	"strconv"
	"strings"
)

// Broker is a broker's static configuration with its dynamic configs layered on top. It is immutable; WithDynamic
// returns an updated copy.
type Broker struct {
	static    Map
	perBroker Map // dynamic configs of this broker
	cluster   Map // dynamic cluster-wide defaults
	ignored   []IgnoredValue
}

// NewBroker returns a configuration with the given static values.
func NewBroker(static Map) *Broker { return &Broker{static: static} }

// WithDynamic returns a copy of b with the given per-broker and cluster-wide dynamic values. The maps must not be
// modified afterwards.
func (b *Broker) WithDynamic(perBroker, cluster map[string]string) *Broker {
	return &Broker{static: b.static, perBroker: perBroker, cluster: cluster}
}

// WithoutPerBroker returns the configuration without this broker's own dynamic values.
func (b *Broker) WithoutPerBroker() *Broker { return b.WithDynamic(nil, b.cluster) }

// Lookup returns the value of a broker key from the first layer that sets it: per-broker, cluster-wide or static.
func (b *Broker) Lookup(k *Key) (string, bool) {
	if b == nil {
		return "", false
	}
	for _, layer := range b.layers() {
		if v, ok := layer.values[k.Name]; ok {
			return v, true
		}
	}
	return "", false
}

type layer struct {
	values Map
	source Source
}

func (b *Broker) layers() [3]layer {
	return [3]layer{
		{b.perBroker, SourceDynamicBroker},
		{b.cluster, SourceDynamicDefaultBroker},
		{b.static, SourceStaticBroker},
	}
}

// Inherited is the configuration of a topic or group: its overrides, with the broker's synonym keys as fallback.
type Inherited struct {
	Overrides map[string]string
	Broker    Lookup // may be nil
}

// Lookup returns the value of a topic or group key.
func (h Inherited) Lookup(k *Key) (string, bool) {
	if v, ok := h.Overrides[k.Name]; ok {
		return v, true
	}
	if h.Broker == nil || k == RemoteStorageEnable.Key && isCompacted(h) {
		return "", false
	}
	for _, s := range k.Synonyms {
		if v, ok := h.Broker.Lookup(Brokers.Get(s.Name)); ok {
			v = s.convert(v)
			if k == RetentionMs.Key && isNegative(v) {
				v = "-1" // any negative broker default is unlimited, but the topic key only allows -1
			}
			return v, true
		}
	}
	return "", false
}

// convert converts a synonym's value to the key's unit. It leaves -1 (no limit) unchanged.
func (s Synonym) convert(v string) string {
	n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
	if s.Factor == 0 || err != nil || n == -1 {
		return v
	}
	return strconv.FormatInt(n*s.Factor, 10)
}

func isNegative(v string) bool {
	n, _ := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
	return n < 0
}
