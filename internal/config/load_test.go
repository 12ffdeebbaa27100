package config

import (
	"errors"
	"maps"
	"strings"
	"testing"
)

func TestLoadLayers(t *testing.T) {
	got, notices, err := Load(Input{
		File:      []byte("num.partitions=2\nlog.dirs=/a\nfetch.max.bytes=2048\n"),
		FileName:  "server.properties",
		Environ:   []string{"PATH=/bin", "JOCKO_LOG_DIRS=/b", "JOCKO_FETCH_MAX_BYTES=4096"},
		Overrides: []string{"fetch.max.bytes=8192", "broker.rack=a=b"},
	})
	want := Map{
		"num.partitions": "2", "log.dirs": "/b", "fetch.max.bytes": "8192",
		"broker.rack": "a=b",
	}
	if err != nil || len(notices) > 0 || !maps.Equal(got, want) {
		t.Fatalf("Load = %v, %v, %v; want %v", got, notices, err, want)
	}
}

func TestLoadReportsIneffectiveKeys(t *testing.T) {
	_, notices, err := Load(Input{FileName: "f", File: []byte(`
process.roles=broker,controller
controller.quorum.voters=1@localhost:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
node.id=1
retention.ms=5
flush.me=1
transaction.two.phase.commit.enable=false
listener.name.plaintext.num.network.threads=5
`)})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"retention.ms": "log.retention.ms", "flush.me": "Unknown key",
		"transaction.two.phase.commit.enable":         "Two-phase commit",
		"listener.name.plaintext.num.network.threads": "can be set per listener",
	}
	for _, n := range notices {
		if want[n.Key] == "" || !strings.Contains(n.Text, want[n.Key]) || n.From != "f" {
			t.Errorf("notice %+v", n)
		}
		delete(want, n.Key)
	}
	if len(want) > 0 {
		t.Errorf("no notice for: %v", want)
	}
}

func TestLoadRejectsInvalidConfigs(t *testing.T) {
	for in, want := range map[string]string{
		"replica.selector.class=com.example.Nearest": "configuration replica.selector.class: String must be one of: " + RackAware,
		"log.segment.bytes=1":                        "Invalid value 1 for configuration log.segment.bytes: Value must be at least 1048576 (set by f)",
		"log.dir.capacity.bytes=500":                 "Value must be at least 1048576 or equal to -1",
		"num.partitions=x":                           "Invalid value x for configuration num.partitions: Not a number of type INT",
		"security.providers=a":                       "security.providers is set, but is not supported: Java security providers",
		"authorizer.class.name=x":                    "Invalid value x for configuration authorizer.class.name: Java classes cannot be loaded",
		"super.users=User:a":                         "super.users is set, but authorizer.class.name is not",
		"super.users=User:a;b":                       "b is not a principal",
		"allow.everyone.if.no.acl.found=false":       "allow.everyone.if.no.acl.found is set, but authorizer.class.name is not",
		"node.id=1\nbroker.id=2":                     "node.id is 1 and broker.id is 2",
		"log.dirs=/a,,/b":                            "Configuration 'log.dirs' values must not be empty.",
		"a=\\u12":                                    `f: malformed \uxxxx escape`,
		"security.inter.broker.protocol=SSL":         "There is no listener with that security protocol",
		"listeners=PLAINTEXT://:9092\nnode.id=-1":    "Invalid value -1 for configuration node.id: Value must be at least 0",
		"ssl.keystore.password=a\nnum.partitions=":   "Invalid value  for configuration num.partitions",
	} {
		_, _, err := Load(Input{File: []byte(in), FileName: "f"})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", in, err, want)
		}
	}
	if _, _, err := Load(Input{Overrides: []string{"foo"}}); err == nil {
		t.Error("an override without a value was accepted")
	}
}

// TestLoadRejectsSecurityConfigs checks that a configuration that requests security does not start an unsecured
// broker.
func TestLoadRejectsSecurityConfigs(t *testing.T) {
	for _, in := range []string{
		"ssl.engine.factory.class=x", "listener.name.x.ssl.keystore.path=/x",
		"principal.builder.class=x",
		"listener.name.x.principal.builder.class=x",
	} {
		if _, _, err := Load(Input{File: []byte(in), FileName: "f"}); err == nil ||
			!strings.Contains(err.Error(), "is set, but is not supported") {
			t.Errorf("%s: %v", in, err)
		}
	}
	for _, in := range []string{
		"sasl.enabled.mechanisms=GSSAPI", "ssl.client.auth=none",
		"ssl.keystore.location=", "authorizer.class.name=",
	} {
		if _, _, err := Load(Input{File: []byte(in), FileName: "f"}); err != nil {
			t.Errorf("%s, the default: %v", in, err)
		}
	}
}

// TestUnknownKeys checks that an unknown key is an error on the command line and a notice in a file, and that a file
// with only unknown keys is rejected.
func TestUnknownKeys(t *testing.T) {
	_, _, err := Load(Input{Overrides: []string{"log.retension.ms=5"}})
	if err == nil || !strings.Contains(err.Error(),
		"--override log.retension.ms: Unknown key. Did you mean log.retention.ms?") {
		t.Error(err)
	}
	_, _, err = Load(Input{Overrides: []string{"retention.ms=5"}})
	if err == nil || !strings.Contains(err.Error(),
		"its broker equivalent is log.retention.ms") {
		t.Error(err)
	}
	_, _, err = Load(Input{
		FileName: "consumer.properties",
		File:     []byte("bootstrap.servers=x\ngroup.id=y\n"),
	})
	if err == nil || !strings.Contains(err.Error(),
		"consumer.properties: none of its 2 keys is a broker config, for example bootstrap.servers") {
		t.Error(err)
	}
	_, notices, err := Load(Input{FileName: "f", File: []byte("node.id=1\nnum.partition=5\n")})
	if err != nil || len(notices) != 1 ||
		!strings.Contains(notices[0].Text, "Did you mean num.partitions?") {
		t.Errorf("%+v, %v", notices, err)
	}
	if _, _, err := Load(Input{FileName: "f", File: []byte("# nothing\n")}); err != nil {
		t.Error(err)
	}
}

// TestLoadRejectsExternalQuorum rejects the KRaft topologies that Jocko cannot reproduce.
func TestLoadRejectsExternalQuorum(t *testing.T) {
	const base = "node.id=1\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n" +
		"advertised.listeners=PLAINTEXT://kafka-1:9092\n"
	for in, want := range map[string]string{
		"process.roles=broker": "no controller is given",
		"process.roles=broker\ncontroller.quorum.voters=1@a:9093":                     "need different IDs",
		"process.roles=controller\nlisteners=PLAINTEXT://:9092":                       "serves no clients",
		"process.roles=broker,controller\ncontroller.quorum.voters=1@a:9093,2@b:9093": "",
		"controller.quorum.voters=2@a:9093":                                           "does not list this node, 1",
		"controller.quorum.voters=2@a:9093,3@b:9093":                                  "does not list this node, 1",
		"controller.quorum.voters=1@a:9093,2@a:9093":                                  "lists a:9093 twice",
		"controller.quorum.voters=1@a:9193,2@b:9193":                                  "its controller listener has port 9093",
		"controller.quorum.voters=1@a:9093,2@b:1000":                                  "no default for serf.listener",
		"controller.quorum.voters=1@a:9093":                                           "",
		"controller.quorum.bootstrap.servers=kafka-1:9093":                            "",
		"controller.quorum.bootstrap.servers=localhost:9093":                          "",
		"controller.quorum.bootstrap.servers=127.0.0.1:9093":                          "",
		"controller.quorum.bootstrap.servers=kafka-2:9093":                            "lists kafka-2:9093, which is not a listener of this node",
		"controller.quorum.bootstrap.servers=localhost:9193":                          "which is not a listener of this node",
		"controller.quorum.bootstrap.servers=localhost:9093,b:9093":                   "",
		"controller.quorum.bootstrap.servers=localhost":                               "want host:port",
		"zookeeper.connect=z:2181":                                                    "cannot join an Apache Kafka cluster",
	} {
		_, _, err := Load(Input{FileName: "f", File: []byte(base + in)})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", in, err, want)
		}
	}
}

func TestID(t *testing.T) {
	for _, c := range []struct {
		in   Map
		want int32
	}{
		{Map{}, 1},
		{Map{"broker.id": "4"}, 4},
		{Map{"node.id": "5"}, 5},
		{Map{"node.id": "5", "broker.id": "-1"}, 5},
	} {
		if got := ID(c.in); got != c.want {
			t.Errorf("ID(%v) = %d, want %d", c.in, got, c.want)
		}
	}
}

func TestParseEndpoints(t *testing.T) {
	for _, c := range []struct{ listeners, advertised, protocols, inter, want string }{
		{"", "", "", "", "PLAINTEXT=127.0.0.1:9092 advertised PLAINTEXT=127.0.0.1:9092 inter PLAINTEXT"},
		{"plaintext://:9092", "", "", "", "PLAINTEXT=:9092 advertised PLAINTEXT=:9092 inter PLAINTEXT"},
		{
			"PLAINTEXT://0.0.0.0:0", "", "", "",
			"PLAINTEXT=0.0.0.0:0 advertised PLAINTEXT=:0 inter PLAINTEXT",
		},
		{
			"PLAINTEXT://[::1]:1,A://h:2", "A://pub:7", "PLAINTEXT:PLAINTEXT,a:plaintext", "a",
			"PLAINTEXT=[::1]:1 A=h:2 advertised PLAINTEXT=[::1]:1 A=pub:7 inter A",
		},
		{
			"A://127.0.0.1:1,B://[::1]:1", "", "A:PLAINTEXT,B:PLAINTEXT", "",
			"A=127.0.0.1:1 B=[::1]:1 advertised A=127.0.0.1:1 B=[::1]:1 inter A",
		},
		{
			"PLAINTEXT://h", "", "", "",
			"Invalid value PLAINTEXT://h for configuration listeners: Want NAME://host:port",
		},
		{"h:9092", "", "", "", "Invalid value h:9092 for configuration listeners: Want NAME://host:port"},
		{
			"PLAINTEXT://h:70000", "", "", "",
			"Invalid value PLAINTEXT://h:70000 for configuration listeners: The port must be between 0 and 65535",
		},
		{
			"PLAINTEXT://a:1,PLAINTEXT://b:2", "", "", "",
			"Invalid value PLAINTEXT for configuration listeners: Each listener must have a different name",
		},
		{
			"PLAINTEXT://a:1,A://b:1", "", "PLAINTEXT:PLAINTEXT,A:PLAINTEXT", "",
			"Invalid value A://b:1 for configuration listeners: Each listener must have a different port unless exactly one listener has an IPv4 address and the other IPv6 address",
		},
		{"A://h:1", "", "", "", "No security protocol defined for listener A"},
		{"A://h:1", "", "A:SASL_SSL", "", "A=h:1 advertised A=h:1 inter A"},
		{
			"A://h:1", "", "A:FOO", "",
			"Invalid value FOO for configuration listener.security.protocol.map: No such security protocol",
		},
		{
			"PLAINTEXT://h:1", "B://h:1", "", "",
			"Invalid value B://h:1 for configuration advertised.listeners: There is no listener of that name",
		},
		{
			"PLAINTEXT://h:1", "PLAINTEXT://0.0.0.0:1", "", "",
			"Cannot use a nonroutable meta-address",
		},
		{
			"PLAINTEXT://h:1", "", "", "X",
			"Invalid value X for configuration inter.broker.listener.name: There is no listener of that name",
		},
	} {
		in := make(Map)
		for key, v := range map[string]string{
			"listeners": c.listeners, "advertised.listeners": c.advertised,
			"listener.security.protocol.map": c.protocols, "inter.broker.listener.name": c.inter,
		} {
			if v != "" {
				in[key] = v
			}
		}
		got := ""
		if e, err := ParseEndpoints(in); err != nil {
			got = err.Error()
		} else {
			got = showEndpoints(e.Listen) + "advertised " + showEndpoints(e.Advertised) + "inter " +
				e.InterBroker
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v:\n%s, want\n%s", in, got, c.want)
		}
	}
}

func showEndpoints(list []Endpoint) string {
	s := ""
	for _, e := range list {
		s += e.Name + "=" + e.Addr() + " "
	}
	return s
}

// TestLoadAcceptsKRaftFile loads the file of a combined broker and controller node.
func TestLoadAcceptsKRaftFile(t *testing.T) {
	static, _, err := Load(Input{FileName: "server.properties", File: []byte(`
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
log.dirs=/tmp/kraft-combined-logs
offsets.topic.replication.factor=1
log.retention.hours=168
`)})
	if err != nil {
		t.Fatal(err)
	}
	e, err := ParseEndpoints(static)
	if err != nil {
		t.Fatal(err)
	}
	want := "PLAINTEXT=:9092 advertised PLAINTEXT=localhost:9092 "
	if got := showEndpoints(e.Listen) + "advertised " + showEndpoints(e.Advertised); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if _, err := ParseEndpoints(Map{
		"listeners":                 "CONTROLLER://:9093",
		"controller.listener.names": "controller",
	}); err == nil {
		t.Error("a node without a client listener was accepted")
	}
}

// port is a --port flag.
var port = Flag{
	Name: "--port", Key: "listeners", Value: "PLAINTEXT://127.0.0.1:1234",
	Supersedes: []string{"advertised.listeners"},
}

// TestLoadFlags checks that a flag overrides the file and the environment, and that superseded keys are reported.
func TestLoadFlags(t *testing.T) {
	got, notices, err := Load(Input{
		File:     []byte("listeners=PLAINTEXT://:9092\nadvertised.listeners=PLAINTEXT://h:9092\n"),
		FileName: "f", Environ: []string{"JOCKO_LISTENERS=PLAINTEXT://:9093"},
		Overrides: []string{"node.id=2"}, Flags: []Flag{port},
	})
	if want := (Map{"listeners": "PLAINTEXT://127.0.0.1:1234", "node.id": "2"}); err != nil ||
		!maps.Equal(got, want) {
		t.Errorf("Load = %v, %v; want %v", got, err, want)
	}
	if want := (Notice{"advertised.listeners", "f", "--port overrides it."}); len(notices) != 1 ||
		notices[0] != want {
		t.Errorf("notices %v, want %v", notices, want)
	}
}

// TestLoadCommandLine checks that command-line errors are distinguished from file errors.
func TestLoadCommandLine(t *testing.T) {
	for name, c := range map[string]struct {
		in      Input
		want    string
		command bool
	}{
		"twice": {
			Input{Overrides: []string{"listeners=PLAINTEXT://:9092"}, Flags: []Flag{port}},
			"--port conflicts with --override listeners: use only one of them", true,
		},
		"superseded key": {
			Input{Overrides: []string{"advertised.listeners=PLAINTEXT://h:1"}, Flags: []Flag{port}},
			"--port conflicts with --override advertised.listeners", true,
		},
		"no key": {Input{Overrides: []string{"x"}}, "--override [hidden]: want key=value", true},
		"unknown": {
			Input{Overrides: []string{"log.dirz=/a"}},
			"Unknown key. Did you mean log.dirs?", true,
		},
		"a container's variable": {
			Input{Overrides: []string{"KAFKA_NUM_PARTITIONS=3"}},
			"--override KAFKA_NUM_PARTITIONS: Unknown key. Did you mean num.partitions?", true,
		},
		"a misspelled variable": {
			Input{Overrides: []string{"KAFKA_CFG_NUM_PARTITION=3"}},
			"--override KAFKA_CFG_NUM_PARTITION: Unknown key. Did you mean num.partitions?", true,
		},
		"camel case": {
			Input{Overrides: []string{"autoCreateTopicsEnable="}},
			"--override autoCreateTopicsEnable: Unknown key. Did you mean auto.create.topics.enable?", true,
		},
		"a long unknown key":    {Input{Overrides: []string{"NOTHING_LIKE_ANY_KEY=1"}}, "--override NOTHING_LIKE_ANY_KEY: Unknown key.", true},
		"a secret with padding": {Input{Overrides: []string{"c2VjcmV0IG9mIGEgZmlsZQ=="}}, "--override [hidden]: Unknown key.", true},
		"a file with a secret":  {Input{File: []byte("c2VjcmV0IG9mIGEgZmlsZQ=x"), FileName: "f"}, "for example [hidden]", false},
		"shorter":               {Input{Overrides: []string{"log.di=/a"}}, "Did you mean log.dir?", true},
		"a bad value":           {Input{Overrides: []string{"node.id=x"}}, "(set by --override)", true},
		"a bad file":            {Input{File: []byte("node.id=x"), FileName: "f"}, "(set by f)", false},
		"a variable": {
			Input{Environ: []string{"JOCKO_NODE_ID=x"}}, "(set by JOCKO_NODE_ID)", false,
		},
		"one directory twice": {
			Input{File: []byte("log.dirs=/a,/b,/a/"), FileName: "f"},
			"log.dirs lists directory /a twice, as /a and as /a/", false,
		},
	} {
		_, _, err := Load(c.in)
		var command *CommandLineError
		if err == nil || !strings.Contains(err.Error(), c.want) ||
			errors.As(err, &command) != c.command {
			t.Errorf("%s: %v, command-line error: %v; want %q", name, err,
				errors.As(err, &command), c.want)
		}
	}
}

// TestLoadEmptyFile checks that an empty file, which is probably a mistake, produces a notice.
func TestLoadEmptyFile(t *testing.T) {
	_, notices, err := Load(Input{File: []byte("# nothing\n\n"), FileName: "f"})
	if want := (Notice{"", "f", "The file sets no keys."}); err != nil || len(notices) != 1 ||
		notices[0] != want {
		t.Errorf("%v, %v; want %v", notices, err, want)
	}
	if _, notices, err := Load(Input{}); err != nil || len(notices) != 0 {
		t.Errorf("no file: %v, %v", notices, err)
	}
}

func TestKeysOfOtherRole(t *testing.T) {
	values := Map{
		"log.retention.ms": "-1", "message.max.bytes": "1", "auto.create.topics.enable": "false", "num.partitions": "2",
		"unclean.leader.election.enable": "true", "log.dirs": "/a", "delete.topic.enable": "false", "num.io.threads": "8",
	}
	for roles, want := range map[string]string{
		"broker,controller": "",
		"broker":            "num.partitions unclean.leader.election.enable",
		"controller":        "auto.create.topics.enable log.retention.ms message.max.bytes",
	} {
		values["process.roles"] = roles
		var keys []string
		for _, n := range keysOfOtherRole(values, nil) {
			keys = append(keys, n.Key)
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("%s: got notices for %q, want %q", roles, got, want)
		}
	}
}
