package config

import (
	"strings"
	"testing"
)

// A client cannot make a broker read a file or URL, or load a login module (CVE-2025-27817, CVE-2025-27819).
func TestSASLKeysAreStatic(t *testing.T) {
	for name, value := range map[string]string{
		"sasl.enabled.mechanisms":                                        "PLAIN",
		"sasl.jaas.config":                                               "com.sun.security.auth.module.JndiLoginModule required;",
		"sasl.bootstrap.password.file":                                   "/etc/passwd",
		"listener.name.a.sasl.enabled.mechanisms":                        "PLAIN",
		"listener.name.a.plain.sasl.jaas.config":                         "x required;",
		"listener.name.a.plain.connections.max.reauth.ms":                "1",
		"listener.name.a.oauthbearer.sasl.oauthbearer.jwks.endpoint.url": "file:///etc/passwd",
	} {
		if err := CheckBroker(map[string]string{name: value}, true); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got %v, want an error that names the key", name, err)
		}
	}
}
