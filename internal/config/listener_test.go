package config

import (
	"maps"
	"strings"
	"testing"
)

func TestListenerPrefixes(t *testing.T) {
	for name, valid := range map[string]bool{
		"listener.name.external.ssl.client.auth":                 true,
		"listener.name.external.plain.connections.max.reauth.ms": true,
		"listener.name.admin.ssl.client.auth":                    true,
		"listener.name.external.max.connections":                 true,
		"listener.name.external.max.connection.creation.rate":    true,
		"listener.name.admin.max.connections":                    false,
		"listener.name.extrenal.max.connections":                 false,
		"listener.name.external.plain.max.connections":           false,
		"listener.name.EXTERNAL.ssl.client.auth":                 false,
		"listener.name.extrenal.ssl.client.auth":                 false,
		"listener.name.external.PLAIN.connections.max.reauth.ms": false,
		"listener.name.external.plain.ssl.client.auth":           false,
		"listener.name.external.scram.connections.max.reauth.ms": false,
	} {
		value := "1000"
		if strings.HasSuffix(name, "client.auth") {
			value = "required"
		}
		_, err := checkSettings(Map{
			"listeners": "EXTERNAL://:9092", "listener.security.protocol.map": "EXTERNAL:SASL_SSL", name: value,
			"admin.ssl.enable": "true",
		}, nil)
		if (err == nil) != valid || err != nil && !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got error %v, want valid=%v", name, err, valid)
		}
	}
}

func TestReadOnlyKeyWithListenerPrefix(t *testing.T) {
	err := CheckBroker(Map{"listener.name.ssl.ssl.principal.mapping.rules": "RULE:^.*$/admin/"}, true)
	if err == nil || !strings.Contains(err.Error(), "Cannot update these configs dynamically") {
		t.Errorf("got %v, want the key to be read-only", err)
	}
}

func TestFormatProperties(t *testing.T) {
	m := Map{"a b=c:d": "  padded\\ ", "#key": "line\r\nbreak\t", "unicode": "é𝄞", "empty": "", "x": "=:#!"}
	got, err := ParseProperties(FormatProperties(m))
	if err != nil || !maps.Equal(got, m) {
		t.Errorf("got %q, %v, want %q", got, err, m)
	}
}

func TestSecurityTyposStopStartup(t *testing.T) {
	for name, value := range map[string]string{
		"ssl.client.aut": "required", "admin.credential.file": "/x", "listener": "SSL://:9092",
		"authoriser.class.name": StandardAuthorizer, "super.users": "User:admin,User:bob",
	} {
		_, err := checkSettings(Map{name: value, "authorizer.class.name": StandardAuthorizer}, nil)
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s=%s: got error %v, want one that names the key", name, value, err)
		}
	}
}
