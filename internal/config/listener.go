package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// SecurityProtocol is a listener's security protocol, numbered as in the Kafka protocol.
type SecurityProtocol int16

// The security protocols.
const (
	ProtocolPlaintext SecurityProtocol = iota
	ProtocolSSL
	ProtocolSASLPlaintext
	ProtocolSASLSSL
)

var securityProtocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// ParseSecurityProtocol returns the protocol with the given Kafka name, in any case. ok is false if there is none.
func ParseSecurityProtocol(name string) (p SecurityProtocol, ok bool) {
	i := slices.Index(securityProtocols, strings.ToUpper(name))
	return SecurityProtocol(max(i, 0)), i >= 0
}

// String returns Kafka's name for the protocol.
func (p SecurityProtocol) String() string { return securityProtocols[p] }

// UsesTLS reports whether connections are encrypted.
func (p SecurityProtocol) UsesTLS() bool { return p == ProtocolSSL || p == ProtocolSASLSSL }

// UsesSASL reports whether clients must authenticate with SASL.
func (p SecurityProtocol) UsesSASL() bool { return p == ProtocolSASLPlaintext || p == ProtocolSASLSSL }

// listenerPrefix begins the name of a config that applies to one listener (KIP-103).
const listenerPrefix = "listener.name."

// Scoped is the configuration of a listener or of one of its SASL mechanisms. It implements Lookup.
type Scoped struct {
	broker   Lookup
	prefixes []string // most specific first; the last is ""
}

// ForListener returns the configuration of a listener: listener.name.<listener>.<key> overrides <key>.
func ForListener(broker Lookup, listener string) Scoped {
	return Scoped{broker, []string{listenerPrefix + strings.ToLower(listener) + ".", ""}}
}

// ForMechanism returns the configuration of a SASL mechanism on a listener:
// listener.name.<listener>.<mechanism>.<key> overrides the listener's configuration.
func ForMechanism(broker Lookup, listener, mechanism string) Scoped {
	s := ForListener(broker, listener)
	s.prefixes = slices.Insert(s.prefixes, 0, s.prefixes[0]+strings.ToLower(mechanism)+".")
	return s
}

// Lookup returns the value of the most specific form of a key that is set.
func (s Scoped) Lookup(k *Key) (string, bool) { return s.broker.Lookup(&Key{Name: s.NameOf(k)}) }

// NameOf returns the name under which a key is set, for error messages. It is the key's own name if it is not set.
func (s Scoped) NameOf(k *Key) string {
	for _, prefix := range s.prefixes {
		if _, ok := s.broker.Lookup(&Key{Name: prefix + k.Name}); ok {
			return prefix + k.Name
		}
	}
	return k.Name
}

// listenerKey returns the declaration of a security key or connection limit that has a listener prefix, optionally
// followed by a SASL mechanism, under its full name. It returns nil for any other name.
func listenerKey(name string) *Key {
	rest, ok := strings.CutPrefix(name, listenerPrefix)
	if !ok {
		return nil
	}
	for range 2 {
		_, rest, _ = strings.Cut(rest, ".")
		if k := Brokers.Get(rest); k != nil && appliesPerListener(rest) {
			prefixed := *k
			prefixed.Name = name
			return &prefixed
		}
	}
	return nil
}

// appliesPerListener reports whether a broker key may have a listener prefix.
func appliesPerListener(name string) bool {
	return strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.") ||
		slices.Contains([]string{"principal.builder.class", "connections.max.reauth.ms"}, name) || isConnectionLimit(name)
}

// isConnectionLimit reports whether a key, with or without a listener prefix, is one of the limits that a broker and
// each of its listeners have (KIP-402, KIP-612).
func isConnectionLimit(name string) bool {
	return strings.HasSuffix("."+name, ".max.connections") || strings.HasSuffix("."+name, ".max.connection.creation.rate")
}

// BrokerKey returns the declaration of a broker key, which may have a listener prefix, or nil if it is unknown.
func BrokerKey(name string) *Key {
	if k := Brokers.Get(name); k != nil {
		return k
	}
	return cmp.Or(listenerKey(name), providerKey(name))
}

// isUnknownListenerSecurityKey reports whether name has a listener prefix and resembles a TLS or SASL key, but is unknown.
func isUnknownListenerSecurityKey(name string) bool {
	rest, ok := strings.CutPrefix(name, listenerPrefix)
	return ok && (strings.Contains(rest, ".ssl.") || strings.Contains(rest, ".sasl.")) && listenerKey(name) == nil
}

// checkListenerPrefixes rejects a security key whose prefix names no listener or SASL mechanism. Kafka ignores such a
// key, so a typo leaves a listener less protected than its operator expects.
func checkListenerPrefixes(values Map) error {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := checkListenerPrefix(values, name); err != nil {
			return err
		}
	}
	return nil
}

// checkListenerPrefix is checkListenerPrefixes for one name, which need not be in values.
func checkListenerPrefix(values Map, name string) error {
	if listenerKey(name) == nil || RoleOf(values) == ControllerOnly { // which does not know the brokers' listeners
		return nil
	}
	var listeners []string
	for _, entry := range slices.Concat(Listeners.In(values), splitList(ListenerSecurityProtocolMap.In(values))) {
		listener, _, _ := strings.Cut(entry, ":")
		listeners = append(listeners, strings.ToLower(strings.TrimSpace(listener)))
	}
	listener, rest, _ := strings.Cut(strings.TrimPrefix(name, listenerPrefix), ".")
	mechanism, key, _ := strings.Cut(rest, ".")
	switch {
	case !slices.Contains(listeners, listener) && (listener != "admin" || isConnectionLimit(name)):
		return fmt.Errorf("%s: there is no listener %q; the name must be in lower case", name, listener)
	case Brokers.Get(rest) == nil &&
		(!slices.Contains(saslMechanisms, mechanism) || strings.HasPrefix(key, "ssl.") || isConnectionLimit(key)):
		return fmt.Errorf("%s: %q is not a SASL mechanism in lower case, or the key does not depend on one", name, mechanism)
	}
	return nil
}

// saslMechanisms are Kafka's SASL mechanisms as they appear in config names.
var saslMechanisms = []string{"plain", "scram-sha-256", "scram-sha-512", "oauthbearer", "gssapi"}
