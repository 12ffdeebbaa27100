package config

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A protection is a config whose default can keep fewer records, or admit more, than a value that an operator sets. A node remembers
// these configs, so that a forgotten line does not lift one.
type protection struct {
	key *Key // of a broker, or of a topic that inherits it
	// isWeaker reports whether the configuration now protects less than before. Both are as the key's users see them.
	isWeaker func(now, before Lookup) bool
	// listeners selects the listeners to which the key applies, and is nil for a key of the whole broker.
	listeners func(SecurityProtocol) bool
	mechanism string // the SASL mechanism to which the key applies, if there is one
	isLocal   bool   // the nodes of a cluster commonly differ in it
}

var protections = []protection{
	{key: RetentionMs.Key, isWeaker: isShorter(RetentionMs.In)},
	{key: DeleteRetentionMs.Key, isWeaker: isShorter(DeleteRetentionMs.In)},
	{key: MinCompactionLagMs.Key, isWeaker: isShorter(MinCompactionLagMs.In)},
	{key: OffsetsRetentionMinutes.Key, isWeaker: isShorter(OffsetsRetentionMinutes.In)},
	{key: BackupRetentionMs.Key, isWeaker: isShorter(BackupRetentionMs.In)},
	{key: CleanupPolicy.Key, isWeaker: loses(func(l Lookup) bool { return !slices.Contains(CleanupPolicy.In(l), "delete") })},
	{key: LogCleanerEnable.Key, isWeaker: loses(func(l Lookup) bool { return !LogCleanerEnable.In(l) })},
	// With a producer's timestamps, new records can be too old for the retention.
	{key: MessageTimestampType.Key, isWeaker: loses(hasValue(MessageTimestampType, "LogAppendTime"))},
	{key: RetentionHold.Key, isWeaker: loses(IsRetentionHeld)},
	{key: RemoteStorageURL.Key, isWeaker: differs(RemoteStorageURL.Key)},
	{key: DeleteTopicEnable.Key, isWeaker: loses(func(l Lookup) bool { return !DeleteTopicEnable.In(l) })},

	{key: AuthorizerClassName.Key, isWeaker: loses(HasAuthorizer)},
	{key: TopicPolicy.Key, isWeaker: differs(TopicPolicy.Key)},
	{key: MaxConnectionsPerIP.Key, isWeaker: loses(func(l Lookup) bool { return MaxConnectionsPerIP.In(l) == 0 })}, // an allow list
	{key: MaxConnectionsPerIPOverrides.Key, isWeaker: loses(bansAddress)},
	{key: SSLClientAuth.Key, isWeaker: loses(hasValue(SSLClientAuth, "required")), listeners: SecurityProtocol.UsesTLS},
	{key: SSLPrincipalMappingRules.Key, isWeaker: differs(SSLPrincipalMappingRules.Key), listeners: usesOnlyTLS},
	{key: ConnectionsMaxReauthMs.Key, isWeaker: loses(endsSessions), listeners: SecurityProtocol.UsesSASL},
	{key: KerberosPrincipalRules.Key, isWeaker: differs(KerberosPrincipalRules.Key), mechanism: "GSSAPI"},
	{key: PlainSCRAMUsersEnable.Key, isWeaker: loses(hasValue(PlainSCRAMUsersEnable, "false")), mechanism: "PLAIN"},
	// Other names and groups escape the ACLs that deny something.
	{key: OAuthSubClaimName.Key, isWeaker: differs(OAuthSubClaimName.Key), mechanism: "OAUTHBEARER"},
	{key: OAuthGroupsClaimName.Key, isWeaker: differs(OAuthGroupsClaimName.Key), mechanism: "OAUTHBEARER"},
	{key: OAuthGroupsClaimDelimiter.Key, isWeaker: differs(OAuthGroupsClaimDelimiter.Key), mechanism: "OAUTHBEARER"},
	{key: OAuthExpectedAudience.Key, isWeaker: differs(OAuthExpectedAudience.Key), mechanism: "OAUTHBEARER"},
	{key: OAuthExpectedIssuer.Key, isWeaker: differs(OAuthExpectedIssuer.Key), mechanism: "OAUTHBEARER"},

	{key: Listeners.Key, isWeaker: loses(lacksPlaintextListener), isLocal: true},
	{key: ListenerSecurityProtocolMap.Key, isWeaker: loses(lacksPlaintextListener), isLocal: true},
	{key: AdminCredentialsFile.Key, isWeaker: onAdminEndpoint(differs(AdminCredentialsFile.Key)), isLocal: true},
	{key: AdminSSLEnable.Key, isWeaker: onAdminEndpoint(loses(AdminSSLEnable.In)), isLocal: true},
	{key: ConsoleEnable.Key, isWeaker: onAdminEndpoint(loses(hasValue(ConsoleEnable, "false"))), isLocal: true},
	{key: ConsoleReadOnly.Key, isWeaker: onAdminEndpoint(loses(ConsoleReadOnly.In)), isLocal: true},
}

type comparison = func(now, before Lookup) bool

// isShorter compares durations, of which a negative one is unlimited.
func isShorter(duration func(Lookup) time.Duration) comparison {
	return func(now, before Lookup) bool {
		return duration(now) >= 0 && (duration(before) < 0 || duration(now) < duration(before))
	}
}

func loses(property func(Lookup) bool) comparison {
	return func(now, before Lookup) bool { return property(before) && !property(now) }
}

// differs is for a key of which any value but the default may restrict something.
func differs(k *Key) comparison {
	return func(now, before Lookup) bool { return TrimSpace(k.raw(now)) != TrimSpace(k.raw(before)) }
}

func onAdminEndpoint(isWeaker comparison) comparison {
	return func(now, before Lookup) bool { return AdminListener.In(now) != "" && isWeaker(now, before) }
}

func hasValue(k Text, value string) func(Lookup) bool {
	return func(l Lookup) bool { return k.In(l) == value }
}

func endsSessions(l Lookup) bool { return ConnectionsMaxReauthMs.In(l) > 0 }

func bansAddress(l Lookup) bool {
	return slices.ContainsFunc(splitList(MaxConnectionsPerIPOverrides.In(l)), func(override string) bool {
		return TrimSpace(override[strings.LastIndex(override, ":")+1:]) == "0"
	})
}

func usesOnlyTLS(p SecurityProtocol) bool { return p == ProtocolSSL }

func lacksPlaintextListener(l Lookup) bool {
	endpoints, err := ParseEndpoints(l)
	return err == nil && !slices.ContainsFunc(endpoints.Listen, func(e Endpoint) bool { return e.Protocol == ProtocolPlaintext })
}

// A scope is one thing that a protection applies to: the broker, its topics, or a listener.
type scope struct {
	names []Synonym // the broker keys that set the protection there; the first that is set applies
	view  func(broker Lookup) Lookup
}

// listKeys returns the broker keys that set the protection, in the order of their precedence.
func (p protection) listKeys() []Synonym {
	if Topics.Get(p.key.Name) == p.key {
		return p.key.Synonyms
	}
	return []Synonym{{Name: p.key.Name}}
}

// listScopes returns the scopes of the protection on a node with a configuration.
func (p protection) listScopes(cfg Lookup) (scopes []scope) {
	names := p.listKeys()
	switch {
	case !takesEffectOn(RoleOf(cfg), names[0].Name):
		return nil
	case Topics.Get(p.key.Name) == p.key:
		return []scope{{names, func(broker Lookup) Lookup { return Inherited{Broker: broker} }}}
	case p.listeners == nil && p.mechanism == "":
		return []scope{{names, func(broker Lookup) Lookup { return broker }}}
	}
	endpoints, err := ParseEndpoints(cfg)
	if err != nil { // The node does not start.
		return nil
	}
	for _, e := range endpoints.Listen {
		if prefixes := p.listPrefixes(cfg, e); len(prefixes) > 0 {
			s := scope{view: func(broker Lookup) Lookup { return Scoped{broker, prefixes} }}
			for _, prefix := range prefixes {
				s.names = append(s.names, Synonym{Name: prefix + p.key.Name})
			}
			scopes = append(scopes, s)
		}
	}
	return scopes
}

// listPrefixes returns the prefixes with which the protection's key applies to a listener.
func (p protection) listPrefixes(cfg Lookup, e Endpoint) []string {
	listener := ForListener(cfg, e.Name)
	isMechanism := func(name string) bool { return strings.EqualFold(name, p.mechanism) }
	switch {
	case p.mechanism != "" && e.Protocol.UsesSASL() && slices.ContainsFunc(SASLEnabledMechanisms.In(listener), isMechanism):
		return ForMechanism(cfg, e.Name, p.mechanism).prefixes
	case p.mechanism != "" || !p.listeners(e.Protocol):
		return nil
	case p.key == SSLClientAuth.Key && e.Protocol.UsesSASL(): // KIP-684
		return listener.prefixes[:1]
	}
	return listener.prefixes
}

// ProtectiveValues returns the values of a static configuration that a node must remember for FindLostProtections. They have no secrets.
func ProtectiveValues(static Map) Map {
	values := make(Map)
	for _, p := range protections {
		for _, s := range p.listScopes(static) {
			for _, key := range s.names {
				if value, isSet := static[key.Name]; isSet {
					values[key.Name] = BrokerKey(key.Name).Redact(value)
				}
			}
		}
	}
	return values
}

// ListProtectedKeys returns the names of the broker keys that FindLostProtections examines, without listener prefixes.
func ListProtectedKeys() (names []string) {
	for _, p := range protections {
		for _, key := range p.listKeys() {
			names = append(names, key.Name)
		}
	}
	return names
}

// isLiftedByEmptyValue reports whether a broker key, which may have a listener prefix, is a protection whose default is empty.
func isLiftedByEmptyValue(name string) bool {
	return slices.ContainsFunc(protections, func(p protection) bool {
		isKey := name == p.key.Name || listenerKey(name) != nil && strings.HasSuffix(name, "."+p.key.Name)
		return isKey && p.key.Default == ""
	})
}

// A LostProtection is a line whose omission would make a node keep fewer records or admit more.
type LostProtection struct {
	Protection string // the same for all keys that set this protection
	IsLocal    bool   // other nodes say nothing about what this node needs
	Key        string
	Former     string // the value that restores the protection
	Default    string // the value that applies without the line
}

// FindLostProtections returns the protections that b lacks only because its static configuration omits a key in remembered, which
// is a result of ProtectiveValues. A protection is not lost if a dynamic config decides it, or if one of its keys has a new value.
func (b *Broker) FindLostProtections(remembered Map) (lost []LostProtection) {
	current := ProtectiveValues(b.static)
	restored := make(Map)
	maps.Copy(restored, remembered)
	maps.Copy(restored, b.static)
	before := NewBroker(restored).WithDynamic(b.perBroker, b.cluster)
	for _, p := range protections {
		for _, s := range p.listScopes(b) {
			if key, isLost := s.findOmitted(current, remembered); isLost && p.isWeaker(s.view(b), s.view(before)) {
				lost = append(lost, LostProtection{
					Protection: p.key.Name, IsLocal: p.isLocal,
					Key: key.Name, Former: remembered[key.Name], Default: key.convertBack(p.key.raw(s.view(b))),
				})
			}
		}
	}
	return lost
}

// findOmitted returns the first of the scope's keys that is remembered but no longer set, unless another has been set on purpose.
func (s scope) findOmitted(current, remembered Map) (omitted Synonym, found bool) {
	for _, key := range s.names {
		value, isSet := current[key.Name]
		former, wasSet := remembered[key.Name]
		switch {
		case isSet && (!wasSet || value != former):
			return Synonym{}, false
		case wasSet && !isSet && !found:
			omitted, found = key, true
		}
	}
	return omitted, found
}

// convertBack is the inverse of convert, for a value that is not negative.
func (s Synonym) convertBack(v string) string {
	n, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
	if s.Factor == 0 || err != nil {
		return v
	}
	return strconv.FormatInt(n/s.Factor, 10)
}
