package config

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Source is the origin of a config's effective value, numbered as in DescribeConfigs.
type Source int8

// Kafka's sources.
const (
	SourceUnknown Source = iota
	SourceTopic
	SourceDynamicBroker
	SourceDynamicDefaultBroker
	SourceStaticBroker
	SourceDefault
	SourceBrokerLogger
	SourceClientMetrics
	SourceGroup
)

// SourceDerived is specific to Jocko. It marks a value computed from other configs.
const SourceDerived Source = 100

// Derived returns a read-only entry for a size that is computed from other configs, as described by doc.
func Derived(name string, bytes int64, doc string) Entry {
	value := strconv.FormatInt(bytes, 10)
	return Entry{
		Key: &Key{Name: name, Type: TypeLong, Doc: doc}, Name: name, Value: &value,
		Source: SourceDerived, ReadOnly: true,
	}
}

// Entry is one config as DescribeConfigs reports it.
type Entry struct {
	Key      *Key
	Name     string
	Value    *string // nil if null or sensitive
	Source   Source
	ReadOnly bool
	Synonyms []Value // in order of precedence
}

// Value is a config's value in one layer. Name is the key in that layer, which may be a broker key for a topic
// config.
type Value struct {
	Name   string
	Value  *string
	Source Source
}

// DescribeTopic returns all configs of a topic with the given overrides. The default of min.insync.replicas depends
// on the number of replicas.
func DescribeTopic(overrides map[string]string, b *Broker, replicas int) []Entry {
	return DescribeTopicKeys(overrides, b, replicas, anyKey)
}

// DescribeTopicKeys is like DescribeTopic, but spends no time on the keys that are not wanted.
func DescribeTopicKeys(overrides map[string]string, b *Broker, replicas int, isWanted func(name string) bool) []Entry {
	entries := describeInherited(Topics, SourceTopic, overrides, b, isWanted)
	ReplaceDefault(entries, MinInsyncReplicas, MinISR(0, replicas))
	return entries
}

// ReplaceDefault makes the entry of a key that is not set show the default that is in effect, instead of Kafka's.
func ReplaceDefault(entries []Entry, k Int, effective int) {
	for i := range entries {
		if e := &entries[i]; e.Name == k.Name && e.Source == SourceDefault {
			e.Value = new(strconv.Itoa(effective))
			e.Synonyms = []Value{{Name: e.Name, Value: e.Value, Source: SourceDefault}}
		}
	}
}

// DescribeGroup returns all configs of a group with the given overrides.
func DescribeGroup(overrides map[string]string, b *Broker) []Entry {
	return describeInherited(Groups, SourceGroup, overrides, b, anyKey)
}

// DescribeClientMetrics returns the configs of a client metrics subscription.
func DescribeClientMetrics(overrides map[string]string) []Entry {
	return describeInherited(Clients, SourceClientMetrics, overrides, nil, anyKey)
}

func anyKey(string) bool { return true }

func describeInherited(s *Set, source Source, overrides map[string]string, b *Broker, isWanted func(name string) bool) []Entry {
	var entries []Entry
	for k := range s.All() {
		if !isWanted(k.Name) {
			continue
		}
		if _, set := overrides[k.Name]; k.Internal && !set && !(source == SourceGroup &&
			k.setOnBroker(b)) {
			continue
		}
		entries = append(entries, k.inheritedEntry(source, overrides, b))
	}
	return entries
}

// setOnBroker reports whether the key's broker synonym is set. If it is not, Kafka hides a group's internal keys.
func (k *Key) setOnBroker(b *Broker) bool {
	return len(k.Synonyms) > 0 && Brokers.Get(k.Synonyms[0].Name).IsSet(b)
}

// inheritedEntry describes a topic or group key. Like Kafka, it lists only the values of the first broker synonym,
// and only if that has a value.
func (k *Key) inheritedEntry(source Source, overrides map[string]string, b *Broker) Entry {
	e := Entry{Key: k, Name: k.Name, Source: SourceDefault}
	if v, ok := overrides[k.Name]; ok {
		e.Synonyms = append(e.Synonyms, Value{k.Name, k.displayValue(k.text(v)), source})
	}
	if len(k.Synonyms) > 0 {
		e.Synonyms = append(e.Synonyms, Brokers.Get(k.Synonyms[0].Name).synonymValues(b)...)
	} else if source == SourceGroup {
		e.Synonyms = append(e.Synonyms, Value{k.Name, k.displayValue(k.Default), SourceDefault})
	}
	e.Value = k.effectiveDisplayValue(Inherited{Overrides: overrides, Broker: b})
	if len(e.Synonyms) > 0 {
		e.Source = e.Synonyms[0].Source
		if e.Value == nil { // The key has no default, but its synonym does.
			e.Value = e.Synonyms[0].Value
		}
	}
	return e
}

// DescribeBroker returns all configs of a broker.
func DescribeBroker(b *Broker) []Entry {
	var entries []Entry
	for k := range Brokers.All() {
		if !k.Internal || k.IsSet(b) {
			entries = append(entries, k.brokerEntry(b))
		}
	}
	layers := b.layers()
	return append(entries, unknownEntries(layers[:]...)...)
}

func (k *Key) brokerEntry(b *Broker) Entry {
	e := Entry{
		Key: k, Name: k.Name, Source: SourceDefault, ReadOnly: k.Mode == ReadOnly,
		Synonyms: k.synonymValues(b),
	}
	if !k.Null || k.IsSet(b) {
		e.Value = k.displayValue(k.text(k.raw(b)))
	}
	if len(e.Synonyms) > 0 {
		e.Source = e.Synonyms[0].Source
	}
	return e
}

// synonymValues lists a broker key's values in order of precedence, followed by those of its synonyms. It returns
// nil if the key is null.
func (k *Key) synonymValues(b *Broker) []Value {
	if k.Null && !k.IsSet(b) {
		return nil
	}
	list := k.layerValues(b)
	for _, s := range k.Synonyms {
		list = append(list, Brokers.Get(s.Name).layerValues(b)...)
	}
	return list
}

func (k *Key) layerValues(b *Broker) []Value {
	var list []Value
	if b != nil {
		for _, l := range b.layers() {
			if v, ok := l.values[k.Name]; ok {
				list = append(list, Value{k.Name, k.displayValue(v), l.source})
			}
		}
	}
	if !k.Null {
		list = append(list, Value{k.Name, k.displayValue(k.Default), SourceDefault})
	}
	return list
}

// displayValue returns v as DescribeConfigs reports it: nil if it is sensitive, and otherwise without duplicates and
// without the secrets within it.
func (k *Key) displayValue(v string) *string {
	if k.Sensitive() {
		return nil
	}
	return new(k.Redact(k.withoutDuplicates(v)))
}

// withoutDuplicates removes the repeated elements of a list. It returns other values unchanged.
func (k *Key) withoutDuplicates(v string) string {
	if list := splitList(v); k.Type == TypeList && len(distinctStrings(list)) < len(list) {
		return strings.Join(distinctStrings(list), ",")
	}
	return v
}

func (k *Key) effectiveDisplayValue(l Lookup) *string {
	if k.Null && !k.IsSet(l) {
		return nil
	}
	return k.displayValue(k.text(k.raw(l)))
}

// DescribeClusterDefault returns the cluster-wide dynamic defaults that are set.
func DescribeClusterDefault(cluster map[string]string) []Entry {
	var entries []Entry
	l := layer{cluster, SourceDynamicDefaultBroker}
	for k := range Brokers.All() {
		if v, ok := cluster[k.Name]; ok {
			value := Value{k.Name, k.displayValue(v), l.source}
			entries = append(entries, Entry{
				Key: k, Name: k.Name, Value: value.Value,
				Source: l.source, Synonyms: []Value{value},
			})
		}
	}
	return append(entries, unknownEntries(l)...)
}

// unknownEntries describes unknown keys and keys with a listener prefix. The values of unknown keys are hidden,
// because they might be secrets. The layers are in order of precedence. Each key has one entry, with a synonym for every layer that sets it.
func unknownEntries(layers ...layer) []Entry {
	synonyms := make(map[string][]Value)
	for _, l := range layers {
		for name, value := range l.values {
			if Brokers.Get(name) != nil {
				continue
			}
			v := Value{Name: name, Source: l.source}
			if k := listenerKey(name); k != nil {
				v.Value = k.displayValue(value)
			}
			synonyms[name] = append(synonyms[name], v)
		}
	}
	var entries []Entry
	for _, name := range slices.Sorted(maps.Keys(synonyms)) {
		e := Entry{Name: name, Source: synonyms[name][0].Source, ReadOnly: true, Synonyms: synonyms[name]}
		if e.Key = listenerKey(name); e.Key != nil {
			e.Value, e.ReadOnly = e.Synonyms[0].Value, e.Key.Mode == ReadOnly
		}
		entries = append(entries, e)
	}
	return entries
}

// Type returns the type of the entry's value, or TypeUnknown for an unknown key.
func (e *Entry) Type() Type {
	if e.Key == nil {
		return TypeUnknown
	}
	return e.Key.Type
}

// Sensitive reports whether the entry's value is hidden.
func (e *Entry) Sensitive() bool { return e.Key == nil || e.Key.Sensitive() }

// Doc returns the key's documentation, including the reason if it is not supported.
func (e *Entry) Doc() string {
	if e.Key == nil {
		return ""
	}
	if e.Key.Reason != "" {
		return e.Key.Doc + " " + e.Key.Reason
	}
	return e.Key.Doc
}
