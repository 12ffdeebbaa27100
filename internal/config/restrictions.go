package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A key without effect usually causes a warning. The checks in this file stop startup or reject a dynamic change
// instead if the key asks for a restriction, because its author would believe that the broker is protected.

var (
	securityTopic = regexp.MustCompile(`(^|\.)(ssl|tls|sasl|jaas|kerberos|ldap|acls?|security|authorizer|auth|` +
		`authentication|authorization|confluent\.metadata\.server)(\.|$)`)
	// clientKey matches the client settings that often end up in a broker's configuration.
	clientKey = regexp.MustCompile(`^(security\.protocol|sasl\.(mechanisms?|user(name)?|password)|` +
		`ssl\.(ca|certificate)\.location)$`)
)

// IsUnknownSecurityKey reports whether name is not a broker key, but suggests a security setting of another
// distribution or a plugin.
func IsUnknownSecurityKey(name string) bool {
	return BrokerKey(name) == nil && securityTopic.MatchString(name) && !clientKey.MatchString(name)
}

// restrictionPrefixes match the keys that restrict who can connect, or what they can do.
var restrictionPrefixes = []string{
	"ssl.", "sasl.", "listeners", "listener.security.", "authorizer.", "super.users", "allow.everyone.", "admin.ssl.",
	"admin.credentials.", "console.enable", "console.read.only", "audit.", "cluster.secret", "connections.max.",
	"connection.", "max.connection", "max.unauthenticated.", "socket.request.max.", "message.max.", "delegation.token.",
	"delete.topic.", "auto.create.topics.", "topic.policy", "config.providers", "console.oidc.",
}

func isRestriction(k *Key) bool {
	return k != nil && k.Status == Supported &&
		slices.ContainsFunc(restrictionPrefixes, func(p string) bool { return strings.HasPrefix(k.Name, p) })
}

// javaDefaults holds, for the keys that select a Java implementation, the values that Go's TLS is equivalent to. Another
// one may check more, as SPIFFE and FIPS providers do.
var javaDefaults = map[string][]string{
	"ssl.provider":               {"", "SunJSSE"},
	"ssl.trustmanager.algorithm": {"", "PKIX", "SunPKIX", "SunX509", "X509", "X.509"},
}

// removedQuotas are the default quotas of Kafka versions before 3.0.
var removedQuotas = []string{"quota.producer.default", "quota.consumer.default"}

// checkEnforced returns an error if a config asks for a restriction that would have no effect.
func checkEnforced(name, value string) error {
	const unprotected = "ignoring it could leave the broker unprotected"
	base := name
	if rest, ok := strings.CutPrefix(name, listenerPrefix); ok {
		_, base, _ = strings.Cut(rest, ".")
	}
	isValue := func(v string) bool { return strings.EqualFold(v, strings.TrimSpace(value)) }
	if equivalent := javaDefaults[base]; equivalent != nil && !slices.ContainsFunc(equivalent, isValue) {
		return fmt.Errorf("%s is set, but is not supported: Java security providers cannot be loaded, and %s", name, unprotected)
	}
	if BrokerKey(name) != nil {
		return nil
	}
	if isRestriction(Brokers.Get(base)) {
		return fmt.Errorf("%s cannot be set per listener, and %s. Set %s for the whole broker", name, unprotected, base)
	}
	if meant := findMisspelledRestriction(base); meant != "" {
		return fmt.Errorf("%s is not a known key, and %s. Did you mean %s?", name, unprotected,
			strings.TrimSuffix(name, base)+meant)
	}
	if slices.Contains(removedQuotas, name) {
		return fmt.Errorf("%s is set, but is not supported: remove it, and set a default quota with jocko quota set", name)
	}
	if IsUnknownSecurityKey(name) || IsUnknownSecurityKey(strings.ToLower(name)) {
		return fmt.Errorf("%s is not a known key, and %s. Remove it if the broker does not need it", name, unprotected)
	}
	return nil
}

// spellingVariants undoes the mistakes that change many characters of a key.
var spellingVariants = strings.NewReplacer("_", ".", "-", ".", "policies", "policy")

// findMisspelledRestriction returns the restricting key that is at most two edits from name, apart from letter case and
// spellingVariants, or "".
func findMisspelledRestriction(name string) (meant string) {
	name = spellingVariants.Replace(strings.ToLower(name))
	best := 3
	for k := range Brokers.All() {
		if len(name) >= len(k.Name)+best || !isRestriction(k) { // a dynamic config's name can be kilobytes long
			continue
		}
		if d := editDistance(name, k.Name); d < best {
			meant = k.Name
			best = d
		}
	}
	return meant
}

// checkClientAuthEnforced returns an error if client certificates are required where there is no TLS.
func checkClientAuthEnforced(values Map, e *Endpoints) error {
	admin := Endpoint{Name: "admin"}
	if AdminSSLEnable.In(values) {
		admin.Protocol = ProtocolSSL
	}
	anyTLS := hasControllerWithTLS(values)
	usesTLS := make(map[string]bool) // by prefixed key; a client listener may be named admin
	listeners := append(slices.Clip(e.Listen), admin)
	prefixed := func(l Endpoint) string { return ForListener(values, l.Name).prefixes[0] + SSLClientAuth.Name }
	for i, l := range listeners {
		usesTLS[prefixed(l)] = usesTLS[prefixed(l)] || l.Protocol.UsesTLS()
		anyTLS = anyTLS || l.Protocol.UsesTLS() && i < len(e.Listen)
	}
	for _, l := range listeners {
		if name := prefixed(l); strings.TrimSpace(values[name]) == "required" && !usesTLS[name] {
			return fmt.Errorf("%s is required, but that listener does not use TLS, so it would admit clients "+
				"without a certificate", name)
		}
	}
	if SSLClientAuth.In(values) == "required" && !anyTLS && len(e.Listen) > 0 {
		return fmt.Errorf("%s is required, but no client listener uses TLS, so clients would be admitted without a "+
			"certificate", SSLClientAuth.Name)
	}
	return nil
}

// hasControllerWithTLS reports whether a KRaft controller listener, which Jocko does not open, would use TLS.
func hasControllerWithTLS(l Lookup) bool {
	var controllers []Endpoint
	for _, name := range ControllerListenerNames.In(l) {
		controllers = append(controllers, Endpoint{Name: strings.ToUpper(name)})
	}
	return setProtocols(l, controllers) == nil &&
		slices.ContainsFunc(controllers, func(e Endpoint) bool { return e.Protocol.UsesTLS() })
}
