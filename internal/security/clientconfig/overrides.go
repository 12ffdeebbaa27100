package clientconfig

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/config"
)

// rpkNames maps the names of rpk's -X options to librdkafka's.
var rpkNames = map[string]string{
	"brokers":  BootstrapServers,
	"user":     saslUsername,
	"pass":     saslPassword,
	"tls.ca":   "ssl.ca.location",
	"tls.cert": "ssl.certificate.location",
	"tls.key":  "ssl.key.location",
}

// rpkTLSEnabled is the option that rpk has instead of security.protocol.
const rpkTLSEnabled = "tls.enabled"

// Overrides are client properties from the command line, which take precedence over those of a file.
type Overrides struct {
	properties config.Map
	useTLS     *bool // what rpk's options select; nil leaves it to security.protocol
	useSASL    bool  // rpk's user option implies SASL
}

// ParseOverrides parses key=value arguments. A key is a name of the Java client, of librdkafka or of rpk. The last value
// of a repeated key applies.
//
// It fails for an argument of another form, for a user without a password or the reverse, and for a property that has
// no effect on a connection. Errors contain no secret.
func ParseOverrides(args []string) (Overrides, error) {
	o := Overrides{properties: make(config.Map, len(args))}
	for _, arg := range args {
		key, value, ok := strings.Cut(arg, "=")
		if !ok || key == "" {
			return o, fmt.Errorf("%q is not of the form key=value", redact.MalformedSetting(arg))
		}
		o.properties[key] = value
	}
	if err := o.translateRPKOptions(); err != nil {
		return o, err
	}
	renameProperties(o.properties, librdkafkaNames)

	_, hasUser := o.properties[saslUsername]
	_, hasPassword := o.properties[saslPassword]
	if hasUser != hasPassword {
		return o, fmt.Errorf("%s and %s must be given together", saslUsername, saslPassword)
	}
	for _, name := range IgnoredProperties(o.properties) {
		if name != saslUsername && name != saslPassword {
			return o, fmt.Errorf("%s is not a connection property: see `jocko help connection`", name)
		}
	}
	return o, nil
}

// translateRPKOptions replaces rpk's names with librdkafka's. It fails if tls.enabled is not a boolean.
func (o *Overrides) translateRPKOptions() error {
	p := o.properties
	_, o.useSASL = p["user"]
	if p["tls.ca"] != "" || p["tls.cert"] != "" {
		o.useTLS = new(true)
	}
	if text, ok := p[rpkTLSEnabled]; ok {
		enabled, err := strconv.ParseBool(text)
		if err != nil {
			return fmt.Errorf("%s=%s: want true or false", rpkTLSEnabled, text)
		}
		o.useTLS = &enabled
		delete(p, rpkTLSEnabled)
	}
	renameProperties(p, rpkNames)
	return nil
}

// Get returns the value for a property, by its name in the Java client, or "" if it is not overridden.
func (o Overrides) Get(name string) string { return o.properties[name] }

// Has reports whether a property is overridden, even with an empty value.
func (o Overrides) Has(name string) bool {
	_, isSet := o.properties[name]
	return isSet
}

// supersededProperties maps a property to the prefixes of those that belong to its previous value, and must not be
// combined with a new one. Above all, the credentials of one schema registry must not be sent to another.
var supersededProperties = map[string][]string{
	"ssl.truststore.location":    {"ssl.truststore."},
	"ssl.keystore.location":      {"ssl.key"},
	SASLJAASConfig:               {saslUsername, saslPassword, KerberosKeytab, KerberosPrincipal},
	SchemaRegistryPrefix + "url": {SchemaRegistryPrefix},
}

// Apply returns a copy of raw, which is a result of ReadRawProperties or nil, with the overrides. It fails if rpk's
// options change a security.protocol that is invalid.
func (o Overrides) Apply(raw config.Map) (config.Map, error) {
	p := make(config.Map)
	maps.Copy(p, raw)
	for name, value := range o.properties {
		if value == raw[name] {
			continue
		}
		for _, prefix := range supersededProperties[name] {
			DeleteProperties(p, prefix)
		}
	}
	maps.Copy(p, o.properties)
	if o.useTLS == nil && !o.useSASL {
		return p, nil
	}
	protocol, err := ParseProtocol(p)
	if err != nil {
		return nil, err
	}
	useTLS := protocol.UsesTLS()
	if o.useTLS != nil {
		useTLS = *o.useTLS
	}
	SetProtocol(p, useTLS, o.useSASL || protocol.UsesSASL())
	return p, nil
}

// SetProtocol sets security.protocol.
func SetProtocol(p config.Map, useTLS, useSASL bool) {
	protocol := config.ProtocolPlaintext
	switch {
	case useTLS && useSASL:
		protocol = config.ProtocolSASLSSL
	case useTLS:
		protocol = config.ProtocolSSL
	case useSASL:
		protocol = config.ProtocolSASLPlaintext
	}
	p[SecurityProtocol] = protocol.String()
}

// DeleteProperties deletes the properties whose names start with prefix.
func DeleteProperties(p config.Map, prefix string) {
	maps.DeleteFunc(p, func(name, _ string) bool { return strings.HasPrefix(name, prefix) })
}
