package config

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

func parseLines(t *testing.T, lines string) Map {
	values, err := ParseProperties([]byte(strings.ReplaceAll(lines, " ", "\n")))
	if err != nil {
		t.Fatal(err)
	}
	return values
}

func TestFindLostProtections(t *testing.T) {
	const (
		authorizer = "authorizer.class.name=" + StandardAuthorizer
		tls        = "listeners=A://:1,B://:2 inter.broker.listener.name=A listener.security.protocol.map=A:SSL,B:SASL_SSL "
		oauth      = "listeners=SASL_SSL://:1 inter.broker.listener.name=SASL_SSL sasl.enabled.mechanisms=OAUTHBEARER "
		compose    = "node.id=1 num.partitions=3 auto.create.topics.enable=false offsets.topic.replication.factor=1 " +
			"transaction.state.log.min.isr=1 group.initial.rebalance.delay.ms=0 log.retention.hours=168 log.retention.bytes=1073741824 " +
			"log.segment.bytes=1073741824 delete.topic.enable=true log.cleanup.policy=delete allow.everyone.if.no.acl.found=true " +
			"listeners=PLAINTEXT://:9092,HOST://:9094 listener.security.protocol.map=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT"
	)
	for _, c := range []struct{ before, now, dynamic, want string }{ // want has key=former>default
		{before: "log.retention.ms=-1", want: "log.retention.ms=-1>604800000"},
		{before: "log.retention.ms=-1", now: "log.retenton.ms=-1", want: "log.retention.ms=-1>604800000"},
		{before: "log.retention.hours=720", want: "log.retention.hours=720>168"},
		{before: "log.retention.minutes=20160 log.retention.hours=24", now: "log.retention.hours=24", want: "log.retention.minutes=20160>1440"},
		{before: "log.retention.ms=-1 log.retention.hours=168", now: "log.retention.hours=168", want: "log.retention.ms=-1>604800000"},
		{before: "log.retention.ms=-1", dynamic: "log.retention.bytes=1", want: "log.retention.ms=-1>604800000"},
		{before: "log.cleanup.policy=compact", want: "log.cleanup.policy=compact>delete"},
		{before: "log.cleaner.enable=false", want: "log.cleaner.enable=false>true"},
		{before: "log.cleaner.min.compaction.lag.ms=5", want: "log.cleaner.min.compaction.lag.ms=5>0"},
		{before: "log.message.timestamp.type=LogAppendTime", want: "log.message.timestamp.type=LogAppendTime>CreateTime"},
		{before: "offsets.retention.minutes=43200", want: "offsets.retention.minutes=43200>10080"},
		{before: "remote.storage.url=s3://backups/a?region=b", want: "remote.storage.url=s3://backups/a?region=b>"},
		{before: "delete.topic.enable=false " + authorizer, want: "delete.topic.enable=false>true " + authorizer + ">"},
		{before: "max.connections.per.ip=0", want: "max.connections.per.ip=0>2147483647"},
		{before: "max.connections.per.ip.overrides=a:5,b:0", want: "max.connections.per.ip.overrides=a:5,b:0>"},
		{before: oauth + "sasl.oauthbearer.groups.claim.name=groups", now: oauth, want: "sasl.oauthbearer.groups.claim.name=groups>"},
		{before: tls + "ssl.client.auth=required", now: tls, want: "ssl.client.auth=required>none"},
		{before: tls + "listener.name.b.ssl.client.auth=required", now: tls, want: "listener.name.b.ssl.client.auth=required>none"},
		{before: oauth + "sasl.oauthbearer.expected.audience=kafka", now: oauth, want: "sasl.oauthbearer.expected.audience=kafka>"},
		{before: "listeners=SSL://:1", want: "listeners=SSL://:1>PLAINTEXT://127.0.0.1:9092"},
		{
			before: "listeners=PLAINTEXT://:1 listener.security.protocol.map=PLAINTEXT:SSL", now: "listeners=PLAINTEXT://:1",
			want: "listener.security.protocol.map=PLAINTEXT:SSL>" + ListenerSecurityProtocolMap.Default,
		},
		{before: "console.read.only=true admin.credentials.file=/f", want: "admin.credentials.file=/f> console.read.only=true>false"},

		// These lose nothing, or do so on purpose.
		{before: compose},
		{now: compose},
		{before: "max.connections.per.ip.overrides=a:50"},
		{before: "log.retention.hours=24 log.cleanup.policy=compact,delete offsets.retention.minutes=60"},
		{before: "log.retention.ms=-1", now: "log.retention.ms=1000"},
		{before: "log.retention.ms=-1", now: "log.retention.hours=168"},
		{before: "log.retention.ms=-1 log.retention.hours=168", now: "log.retention.hours=72"},
		{before: "log.retention.ms=-1 log.retention.hours=720", now: "log.retention.ms=-1"},
		{before: "log.retention.hours=720", dynamic: "log.retention.ms=1000"},
		{before: "log.retention.ms=-1 " + authorizer, now: "process.roles=controller"},
		{before: authorizer, now: "authorizer.class.name="},
		{before: tls + "ssl.client.auth=required", now: "listeners=PLAINTEXT://:1"},
		{before: tls + "ssl.client.auth=required", now: tls + "listener.name.a.ssl.client.auth=required"},
		{before: "console.read.only=true", now: "admin.listener="},
	} {
		remembered, now := ProtectiveValues(parseLines(t, c.before)), parseLines(t, c.now)
		dynamic := parseLines(t, c.dynamic)
		var got []string
		restored, accepted := maps.Clone(now), maps.Clone(now)
		for _, l := range NewBroker(now).WithDynamic(nil, dynamic).FindLostProtections(remembered) {
			got = append(got, fmt.Sprintf("%s=%s>%s", l.Key, l.Former, l.Default))
			restored[l.Key], accepted[l.Key] = l.Former, l.Default
			if err := CheckValue(l.Key, l.Default); err != nil {
				t.Errorf("the line that accepts the default is invalid: %v", err)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("from %q to %q: got %q, want %q", c.before, c.now, got, c.want)
		}
		for _, corrected := range []Map{restored, accepted} {
			if lost := NewBroker(corrected).WithDynamic(nil, dynamic).FindLostProtections(remembered); len(lost) > 0 {
				t.Errorf("from %q to %v: %+v is still lost", c.before, corrected, lost)
			}
		}
	}
}

func TestEmptyVariableLiftsNoProtection(t *testing.T) {
	const variable = "JOCKO_AUTHORIZER_CLASS_NAME="
	file := []byte("authorizer.class.name=" + StandardAuthorizer)
	if _, _, err := Load(Input{File: file, FileName: "f", Environ: []string{variable}}); err == nil || !strings.Contains(err.Error(), "set it to none") {
		t.Errorf("an empty variable beside the file's line: got %v", err)
	}
	for _, c := range []struct {
		in   Input
		want Map
	}{
		{Input{Environ: []string{variable}}, Map{}},
		{Input{Settings: []Setting{{Key: "remote.storage.url", From: "KAFKA_REMOTE_STORAGE_URL"}}}, Map{}},
		{Input{File: file, Environ: []string{variable + "none"}}, Map{"authorizer.class.name": ""}},
		{Input{File: file, Overrides: []string{"authorizer.class.name="}}, Map{"authorizer.class.name": ""}},
		{Input{Environ: []string{"JOCKO_ADMIN_LISTENER=", "JOCKO_SSL_CLIENT_AUTH=none"}}, Map{"admin.listener": "", "ssl.client.auth": "none"}},
	} {
		if got, _, err := Load(c.in); err != nil || !maps.Equal(got, c.want) {
			t.Errorf("%+v: got %v and %v, want %v", c.in, got, err, c.want)
		}
	}
}

func TestProtectiveValuesHaveNoSecrets(t *testing.T) {
	for _, p := range protections {
		if p.key.Sensitive() {
			t.Errorf("%s is a secret", p.key.Name)
		}
	}
	if values := ProtectiveValues(Map{RemoteStorageURL.Name: "s3://key:hunter2@backups"}); strings.Contains(fmt.Sprint(values), "hunter2") {
		t.Errorf("a node remembers %v", values)
	}
}
