package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// IgnoredValue is a stored dynamic broker config that fails validation and is not in effect.
type IgnoredValue struct {
	Key    string
	Source Source // SourceDynamicBroker or SourceDynamicDefaultBroker
	Reason string // never contains a password
}

// Ignored returns the values that Resolve left out of b, in a deterministic order.
func (b *Broker) Ignored() []IgnoredValue { return b.ignored }

// Resolve is like WithDynamic, but leaves out the values that startup validation would reject, so
// that the next layer applies. The metadata can contain such values if an older version stored
// them, if they were validated against another broker's static config, or if two changes raced.
// Resolve copies and validates both maps; callers on a request path must cache the result.
func (b *Broker) Resolve(perBroker, cluster map[string]string) *Broker {
	r := b.WithDynamic(maps.Clone(perBroker), maps.Clone(cluster))
	for _, l := range r.dynamicLayers() {
		for _, name := range slices.Sorted(maps.Keys(l.values)) {
			err := cmp.Or(checkDynamicValue(name, l.values[name]), b.checkDynamicProvider(name, l.values[name]))
			if err == nil && l.source == SourceDynamicBroker { // a cluster-wide value may be for another broker's listener
				err = b.CheckDynamicListener(name, l.values[name])
			}
			if err != nil {
				r.ignore(l, name, err)
			} else {
				l.values[name] = trimPadding(name, l.values[name])
			}
		}
	}
	// Removing a value exposes the layer below it, which may be invalid too.
	for slices.ContainsFunc(constraints, r.ignoreViolation) {
	}
	return r
}

func (b *Broker) dynamicLayers() []layer {
	layers := b.layers()
	return layers[:2]
}

func (b *Broker) ignore(l layer, name string, reason error) {
	delete(l.values, name)
	b.ignored = append(b.ignored, IgnoredValue{name, l.source, reason.Error()})
}

// ignoreViolation removes one dynamic value if b violates c, and reports whether it did. It prefers
// a value whose removal alone satisfies c.
func (b *Broker) ignoreViolation(c constraint) bool {
	err := c.check(b)
	if err == nil {
		return false
	}
	for _, force := range []bool{false, true} {
		for _, name := range c.keys {
			for _, l := range b.dynamicLayers() {
				value, ok := l.values[name]
				if !ok {
					continue
				}
				delete(l.values, name)
				if force || c.check(b) == nil {
					b.ignore(l, name, err)
					return true
				}
				l.values[name] = value
			}
		}
	}
	return false
}

// trimPadding returns a long value in canonical form. Broker defaults are parsed once per topic
// while metadata is applied, so kilobytes of zeros, spaces or repeated elements would stall it.
func trimPadding(name, value string) string {
	if k := Brokers.Get(name); len(value) > 64 && k != nil && !k.Sensitive() {
		return k.withoutDuplicates(k.text(value))
	}
	return value
}

// checkDynamicValue validates one dynamic broker config in isolation.
func checkDynamicValue(name, value string) error {
	if err := cmp.Or(checkDynamicReference(name, value), CheckValue(name, value), checkEnforced(name, value)); err != nil {
		return err
	}
	if err := checkDynamicSASL(name); err != nil {
		return err
	}
	if rest, ok := strings.CutPrefix(name, "listener.name."); ok {
		_, name, _ = strings.Cut(rest, ".")
	}
	k := Brokers.Get(name)
	if k == nil {
		return nil
	}
	// Kafka accepts 0 for these two at startup only: no client could connect to revert the change.
	if name == MaxConnections.Name || name == MaxConnectionCreationRate.Name {
		k = &Key{Name: name, Type: k.Type, Rule: atLeast(1)}
	}
	return k.Check(value)
}

// CheckDynamicListener applies the startup checks that depend on b's listeners to a dynamic config. It fails if the name's
// prefix matches no listener or SASL mechanism, or if the value requires client certificates where there is no TLS.
func (b *Broker) CheckDynamicListener(name, value string) error {
	if !strings.HasPrefix(name, listenerPrefix) && name != SSLClientAuth.Name {
		return nil
	}
	if err := checkListenerPrefix(b.static, name); err != nil || !strings.HasSuffix(name, SSLClientAuth.Name) {
		return err
	}
	values := Map{}
	maps.Copy(values, b.static)
	values[name] = value
	endpoints, err := ParseEndpoints(values)
	if err != nil {
		return err
	}
	return checkClientAuthEnforced(values, endpoints)
}

// CheckBrokerChange validates a change of a broker's configuration (KIP-226). before and after are
// results of Resolve, and set holds the values that the request sets in the layer source. A value
// that was already ignored blocks neither other changes nor its own deletion. The error is an *Error.
func CheckBrokerChange(before, after *Broker, source Source, set map[string]string) error {
	if err := checkIgnored(before, after, source, set); err != nil {
		return err
	}
	for _, name := range threadCounts {
		k := Brokers.Get(name)
		current, n := k.number(before), k.number(after)
		if low, high := max(current/2, 1), 2*current; n != current && (n < low || n > high) {
			return rangeError(k, n, fmt.Sprintf(
				"between %d and %d: one change can at most halve or double the current value %d", low, high, current))
		}
	}
	for _, unit := range []string{"ms", "bytes"} {
		err, old := checkLocalRetention(after, unit), checkLocalRetention(before, unit)
		if err != nil && (old == nil || old.Error() != err.Error()) {
			return err
		}
	}
	return nil
}

// CheckClusterDefaults validates a change of the cluster-wide defaults for a broker that has b's static config and no
// dynamic values of its own, which could mask an invalid default. It fails with an *Error if the change sets an invalid
// value or invalidates a stored one.
func CheckClusterDefaults(b *Broker, before, after, set map[string]string) error {
	return checkIgnored(b.Resolve(nil, before), b.Resolve(nil, after), SourceDynamicDefaultBroker, set)
}

// checkIgnored rejects a change that sets an invalid value or invalidates a stored one.
func checkIgnored(before, after *Broker, source Source, set map[string]string) error {
	known := make(map[IgnoredValue]bool)
	for _, v := range before.ignored {
		known[IgnoredValue{Key: v.Key, Source: v.Source}] = true
	}
	for _, v := range after.ignored {
		_, requested := set[v.Key]
		if requested && v.Source == source || !known[IgnoredValue{Key: v.Key, Source: v.Source}] {
			return &Error{Key: v.Key, Text: v.Reason, Request: true}
		}
	}
	return nil
}

// threadCounts are the keys that one change can at most halve or double, as in Kafka. Kafka also lists
// num.replica.fetchers, whose default here differs from broker to broker, and so gives no value to compare with.
var threadCounts = []string{
	"background.threads", "log.cleaner.threads", "num.io.threads", "num.network.threads",
	"num.recovery.threads.per.data.dir",
	"remote.log.manager.copier.thread.pool.size", "remote.log.manager.expiration.thread.pool.size",
	"remote.log.manager.follower.thread.pool.size", "remote.log.reader.threads",
}

// checkLocalRetention requires copy lag <= local retention <= retention (KIP-405) for the unit "ms"
// or "bytes". It is not a constraint, because Kafka checks it only for dynamic changes.
func checkLocalRetention(l Lookup, unit string) error {
	const unlimited, inherit = -1, -2
	local, lag := Brokers.Get("log.local.retention."+unit), Brokers.Get("log.remote.copy.lag."+unit)
	limit := inheritedNumber(Topics.Get("retention."+unit), l)
	if n := local.number(l); n != inherit {
		if limit >= 0 && (n == unlimited || n > limit) {
			return rangeError(local, n, fmt.Sprintf("-2, or between 0 and log.retention.%s (%d)", unit, limit))
		}
		limit = n
	}
	if n := lag.number(l); limit >= 0 && n > limit {
		return rangeError(lag, n, fmt.Sprintf("between -1 and the effective %s (%d)", local.Name, limit))
	}
	return nil
}

func rangeError(k *Key, value int64, valid string) error {
	return &Error{Key: k.Name, Value: fmt.Sprint(value), Reason: "Value must be " + valid, Request: true}
}
