package config

import (
	"cmp"
	"slices"
	"strings"
	"testing"
)

func TestUnenforcedRestrictionsStopStartup(t *testing.T) {
	for setting, starts := range map[string]bool{
		"client.quota.callback.class=com.example.Quotas":      false,
		"quota.producer.default=1000":                         false,
		"ssl.provider=BCJSSE":                                 false,
		"ssl.provider=SunJSSE":                                true,
		"listener.name.ssl.ssl.trustmanager.algorithm=Spiffe": false,
		"ssl.trustmanager.algorithm=PKIX":                     true,
		"ssl.crl.file=/revoked.pem":                           false,
		"ldap.java.naming.provider.url=ldap://directory":      false,
		"sasl.mechanism=PLAIN":                                true,
		"max.connection.per.ip=5":                             false,
		"max.connections.per.ip.overrides=10.0.0.0/8:0":       false,
		"max.connections.per.ip.overrides=[::1]:0,app-1:5":    true,
		"topic.policies=*: partitions<=1":                     false,
		"SSL.CLIENT.AUTH=required":                            false,
		"max_connections_per_ip=5":                            false,
		"listener.name.nope.max.connections=5":                false,
		"my.plugin.setting=1":                                 true,
		"delete.topics.enable=false":                          false,
		"listener.name.plaintext.max.connection=5":            false,
		"listener.name.plaintext.max.connections.per.ip=5":    false,
		"listener.name.plaintext.socket.request.max.bytes=9":  false,
		"listener.name.plaintext.num.network.threads=5":       true,
		"ssl.client.auth=required":                            false,
		"listener.name.plaintext.ssl.client.auth=required":    false,
		"listener.name.admin.ssl.client.auth=required":        false,
	} {
		name, value, _ := strings.Cut(setting, "=")
		_, _, err := Load(Input{File: []byte("node.id=1\n" + setting), FileName: "f"})
		if (err == nil) != starts || err != nil && !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got error %v, want starts=%v", setting, err, starts)
		}
		set := Map{name: value}
		before := NewBroker(Map{"node.id": "1"})
		err = cmp.Or(CheckBroker(set, true), CheckBrokerChange(before, before.Resolve(set, nil), SourceDynamicBroker, set))
		if !starts && err == nil || BrokerKey(name) == nil && starts && err != nil {
			t.Errorf("%s: as a dynamic config, got error %v", setting, err)
		}
	}
}

func TestSuperUsersKeepUnicodeSpaces(t *testing.T) {
	got := SuperUserList(Map{SuperUsers.Name: " User:a\u00a0;\tUser:b\u3000 "})
	if want := []string{"User:a\u00a0", "User:b\u3000"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Whichever key holds a secret within its value, neither an error nor a description contains it.
func TestSecretsWithinValuesAreRedacted(t *testing.T) {
	const secret = "s3cr3tS3cr3tS3cr3t"
	check := func(name string, texts ...any) {
		t.Helper()
		for _, text := range texts {
			if err, ok := text.(error); ok {
				text = err.Error()
			}
			if value, ok := text.(*string); ok && value != nil {
				text = *value
			}
			if s, _ := text.(string); strings.Contains(s, secret) {
				t.Errorf("%s: %s", name, s)
			}
		}
	}
	for _, value := range []string{"https://u:" + secret + "@host/p", "https://host/p?key=" + secret, "M required password=" + secret} {
		values := make(Map)
		for k := range Brokers.All() {
			values[k.Name] = value
			values["listener.name.plaintext."+k.Name] = value
			_, err := checkSettings(Map{k.Name: value}, nil)
			check(k.Name, err, CheckBroker(Map{k.Name: value}, true))
		}
		for _, e := range append(DescribeBroker(NewBroker(values)), DescribeClusterDefault(values)...) {
			check(e.Name, e.Value)
			for _, synonym := range e.Synonyms {
				check(e.Name, synonym.Value)
			}
		}
	}
	for _, in := range []Input{
		{Overrides: []string{"cluster.secrte=" + secret}},
		{Overrides: []string{"cluster.secret:" + secret}},
		{Overrides: []string{"client.telemetry.otlp.endpoint=u:" + secret + "@host"}},
		{File: []byte(secret + "\n")},
		{File: []byte("node.id=1\n" + secret + "\n")},
		{File: []byte("ssl.keystore.key=-----BEGIN PRIVATE KEY-----\n" + secret + ".\n-----END PRIVATE KEY-----\n")},
	} {
		_, notices, err := Load(in)
		check("Load", err)
		for _, n := range notices {
			check("notice", n.Key, n.Text)
		}
	}
}

// The controller checks and describes tenants' configs, so those are redacted without regular expressions.
func TestTenantConfigsAreRedactedWhole(t *testing.T) {
	const value = "visible password=s3cr3t"
	for set, check := range map[*Set]func(map[string]string, Lookup) error{Topics: CheckTopic, Groups: CheckGroup} {
		for k := range set.All() {
			if got := k.Redact(value); got != "[hidden]" {
				t.Errorf("%s: redacted to %q", k.Name, got)
			}
			if err := check(Map{k.Name: value}, NewBroker(Map{})); err != nil && strings.Contains(err.Error(), "s3cr3t") {
				t.Errorf("%s: %v", k.Name, err)
			}
		}
	}
	if got := LeaderReplicationThrottledReplicas.Redact("0:1,1:2"); got != "0:1,1:2" {
		t.Errorf("a list of replicas is redacted to %q", got)
	}
}

func TestLongScalarsAreRejected(t *testing.T) {
	zeros := strings.Repeat("0", maxScalarBytes)
	for _, err := range []error{
		CheckGroup(Map{"share.auto.offset.reset": "by_duration:PT" + zeros + "1S"}, NewBroker(Map{})),
		CheckTopic(Map{"min.cleanable.dirty.ratio": "0.5" + zeros}, NewBroker(Map{})),
	} {
		if err == nil || !strings.Contains(err.Error(), "The limit is 256 bytes") {
			t.Errorf("got %v", err)
		}
	}
}
