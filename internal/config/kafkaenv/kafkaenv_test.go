package kafkaenv

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

const (
	image      = ImageVariable + "=true "
	saslBroker = "KAFKA_LISTENERS=SASL_PLAINTEXT://:9092 KAFKA_SASL_ENABLED_MECHANISMS=PLAIN "
	jaasOpts   = "KAFKA_OPTS=-Xmx1g+-Djava.security.auth.login.config=ROOT/jaas.conf"
	plain      = "org.apache.kafka.common.security.plain.PlainLoginModule required"
	jockoMeta  = "version=1\nnode.id=1\ncluster.id=a\n"
)

type files = map[string]string

func mounts(paths ...string) (table string) {
	for _, path := range append(paths, "/", "/tmp", "/var/lib/jocko") {
		table += "1 2 0:3 / " + path + " rw - ext4 /dev/a rw\n"
	}
	return table
}

// load returns the outcome of Load as lines of text. In env, spaces separate variables, + is a space, and ROOT is the
// directory that holds the files.
func load(t *testing.T, env string, contents files, flags ...config.Flag) (lines []string) {
	root := t.TempDir()
	for name, text := range contents {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	in := config.Input{Flags: flags}
	for v := range strings.FieldsSeq(env) {
		in.Environ = append(in.Environ, strings.NewReplacer("+", " ", "ROOT/", root+"/").Replace(v))
	}
	r, err := Load(in, Host{Root: root, IsLocal: func(name string) bool { return name == "self" }})
	if err != nil {
		return []string{"error: " + strings.ReplaceAll(err.Error(), root, "")}
	}
	for _, key := range slices.Sorted(maps.Keys(r.Static)) {
		lines = append(lines, key+"="+strings.ReplaceAll(r.Static[key], root, ""))
	}
	for _, n := range r.Notices {
		lines = append(lines, "notice: "+strings.TrimPrefix(n.From, root))
	}
	if len(r.Users) > 0 {
		lines = append(lines, fmt.Sprint("users: ", r.Users))
	}
	return lines
}

// A developer's shell often has variables for Kafka's scripts and for clients.
func TestClientEnvironmentHasNoEffect(t *testing.T) {
	const shell = "KAFKA_HOME=/opt/kafka KAFKA_BROKERS=a:9092 KAFKA_BOOTSTRAP_SERVERS=a:9092 KAFKA_SASL_PASSWORD=x " +
		"KAFKA_SASL_JAAS_CONFIG=x KAFKA_SSL_TRUSTSTORE_LOCATION=/x KAFKA_SECURITY_PROTOCOL=SSL KAFKA_TLS_ENABLED=1 " +
		"CLUSTER_ID_X=1 KAFKA_CLUSTER_NAME=prod KAFKA_OPTS=-Djavax.net.ssl.trustStore=/x KAFKA_LISTENERS= CLUSTER_ID=prod"
	if got := load(t, shell, files{"mnt/shared/config/server.properties": "node.id=7"}); got != nil {
		t.Errorf("got %q", got)
	}
	got := load(t, shell+" KAFKA_LOG_RETENTION_HOURS=1 KAFKA_SASL_ENABLED_MECHANISMS=PLAIN", nil)
	if want := []string{"notice: KAFKA_LOG_RETENTION_HOURS", "notice: KAFKA_SASL_ENABLED_MECHANISMS"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestIgnoredVariables(t *testing.T) {
	got := load(t, "KAFKA_NODE_ID=2 KAFKA_HEAP_OPTS=-Xmx1g KAFKA_JMX_PORT=9101 KAFKA_LOG4J_LOGGERS=a=INFO KAFKA_OPTS=-Da=b "+
		"KAFKA_JMX_OPTS=-Dcom.sun.management.jmxremote.ssl=false KAFKA_REST_LISTENERS=http://:8082 KAFKA_VERSION=4 "+
		"KAFKA_PORT=tcp://10.0.0.1:9092 KAFKA_SERVICE_HOST=10.0.0.1 KAFKA_SERVICE_PORT_TLS=9093 KAFKA_SSL_PORT=tcp://10.0.0.2:1 "+
		"KAFKA_SASL_PORT_9092_TCP_ADDR=10.0.0.1 KAFKA_0_EXTERNAL_SERVICE_PORT=9094 ALLOW_PLAINTEXT_LISTENER=yes CLUSTER_ID=", nil)
	if want := []string{"node.id=2", "process.roles=broker,controller"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFlagsOverrideVariables(t *testing.T) {
	got := load(t, "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:9092", nil,
		config.Flag{Name: "--port", Key: "listeners", Value: "PLAINTEXT://127.0.0.1:1", Supersedes: []string{"advertised.listeners"}})
	want := []string{"listeners=PLAINTEXT://127.0.0.1:1", "process.roles=broker,controller", "notice: KAFKA_ADVERTISED_LISTENERS"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLoad(t *testing.T) {
	const kafkaData = "var/lib/kafka/data/bootstrap.checkpoint"
	const bitnamiSASL = "KAFKA_CFG_LISTENERS=SASL_PLAINTEXT://:9092 "
	for _, c := range []struct {
		name, env string
		files     files
		want      string // lines of the outcome; one that starts with "error: " may be any part of the error
	}{
		{
			"stray characters", image + `KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://a:1, CLUSTER_ID="abc"`, nil,
			"advertised.listeners=PLAINTEXT://a:1\nlisteners=PLAINTEXT://:1\ncluster.id=abc",
		},
		{
			"escapes", image + `KAFKA_LISTENERS=A_B-C://:1 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A_B-C:SSL ` +
				`KAFKA_LISTENER_NAME_A__B___C_SSL_CLIENT_AUTH=required KAFKA_BROKER_RACK=a\\b\u0063`, nil,
			"listener.name.a_b-c.ssl.client.auth=required\nbroker.rack=a\\bc",
		},
		{
			"precedence", "JOCKO_LOG_DIRS=/a KAFKA_CFG_LOG_DIRS=/b KAFKA_LOG_DIRS=/c", nil,
			"log.dirs=/c\nnotice: JOCKO_LOG_DIRS\nnotice: KAFKA_CFG_LOG_DIRS",
		},
		{"listeners from advertised", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://[::1]:1", nil, "listeners=PLAINTEXT://:1"},
		{
			"config provider", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://${env:HOST}:${env:PORT} HOST=a PORT=1 KAFKA_CONFIG_PROVIDERS=env " +
				"KAFKA_CONFIG_PROVIDERS_ENV_CLASS=org.apache.kafka.common.config.provider.EnvVarConfigProvider", nil,
			"advertised.listeners=PLAINTEXT://a:1\nlisteners=PLAINTEXT://:1",
		},
		{"undeclared config provider", "JOCKO_BROKER_RACK=${env:RACK} RACK=a", nil, "error: broker.rack: it refers to a provider"},
		{"image defaults", image, nil, "listeners=PLAINTEXT://:9092\nadvertised.listeners=PLAINTEXT://localhost:9092\nlog.dirs=/var/lib/jocko"},
		{"Jocko's variables", image + "JOCKO_ADVERTISED_LISTENERS=PLAINTEXT://a:1", nil, "listeners=PLAINTEXT://:9092"},
		{"controller listener", "KAFKA_LISTENERS=PLAINTEXT://:1,CONTROLLER://:2", nil, "controller.listener.names=CONTROLLER"},
		{"cluster ID", image + "CLUSTER_ID=abc", nil, "cluster.id=abc"},
		{"Bitnami cluster ID", image + "KAFKA_KRAFT_CLUSTER_ID_FILE=ROOT/id", files{"id": "abc\n"}, "cluster.id=abc"},
		{"invalid cluster ID", image + "CLUSTER_ID=$(kafka-storage+random-uuid)", nil, "error: (set by CLUSTER_ID)"},
		{"invalid value", image + "KAFKA_NUM_PARTITIONS=x", nil, "error: (set by KAFKA_NUM_PARTITIONS)"},
		{
			"unknown keys", image + "KAFKA_MAKE_TOPICS=a KAFKA_SECURITY_PROTOCOL=SSL", nil,
			"notice: KAFKA_MAKE_TOPICS\nnotice: KAFKA_SECURITY_PROTOCOL",
		},
		{"command", image + "KAFKA_NODE_ID_COMMAND=hostname", nil, "error: KAFKA_NODE_ID_COMMAND is not supported"},
		{"command without the prefix", image + "HOSTNAME_COMMAND=hostname", nil, "error: HOSTNAME_COMMAND is not supported"},
		{"separate controller", image + "KAFKA_PROCESS_ROLES=controller KAFKA_LISTENERS=CONTROLLER://:9093", nil, "process.roles=controller"},
		{"ZooKeeper", image + "KAFKA_ZOOKEEPER_CONNECT=z:2181", nil, "notice: KAFKA_ZOOKEEPER_CONNECT\nlisteners=PLAINTEXT://:9092"},
		{"ZooKeeper outside the image", "KAFKA_NODE_ID=1 KAFKA_ZOOKEEPER_CONNECT=z:2181", nil, "error: zookeeper.connect"},
		{
			"ZooKeeper with replication", image + "KAFKA_ZOOKEEPER_CONNECT=z KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=3", nil,
			"error: needs several brokers",
		},
		{
			"advertised host and port", image + "KAFKA_ADVERTISED_HOST_NAME=a KAFKA_ADVERTISED_PORT=1 KAFKA_PORT=2", nil,
			"listeners=PLAINTEXT://:2\nadvertised.listeners=PLAINTEXT://a:1",
		},
		{
			"advertised host", image + "KAFKA_ADVERTISED_HOST_NAME=a KAFKA_LISTENERS=PLAINTEXT://:3", nil,
			"advertised.listeners=PLAINTEXT://a:3",
		},
		{"topics outside the image", "KAFKA_CREATE_TOPICS=a:1:1", nil, "notice: KAFKA_CREATE_TOPICS"},
		{"empty ZooKeeper variable", "KAFKA_NODE_ID=1 KAFKA_ZOOKEEPER_CONNECT=", nil, "node.id=1"},
		{
			"mounted file", image + "KAFKA_NODE_ID=2",
			files{"mnt/shared/config/server.properties": "node.id=1\nlog.dirs=/a"},
			"node.id=2\nlog.dirs=/a",
		},
		{"init scripts", image, files{"docker-entrypoint-initdb.d/a.sh": ""}, "notice: /docker-entrypoint-initdb.d"},
		{
			"own bootstrap server", "KAFKA_LISTENERS=PLAINTEXT://:1,CONTROLLER://:2 KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=self:2",
			nil, "advertised.listeners=CONTROLLER://self:2",
		},
		{
			"other bootstrap server", "KAFKA_LISTENERS=PLAINTEXT://:1,CONTROLLER://:2 KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=other:2",
			nil, "error: not a listener of this node",
		},

		{"custom authorizer", "KAFKA_AUTHORIZER_CLASS_NAME=a.B", nil, "error: (set by KAFKA_AUTHORIZER_CLASS_NAME)"},
		{"misspelled key", image + "KAFKA_SUPER_USER=User:a", nil, "error: Did you mean super.users"},
		{"unknown security key", image + "KAFKA_CONFLUENT_AUTHORIZER_ACCESS_RULE_PROVIDERS=a", nil, "error: unprotected"},
		{"unescaped listener", saslBroker + "KAFKA_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG=a", nil, "error: write __"},
		{"Java security option", image + "KAFKA_OPTS=-Djdk.tls.disabledAlgorithms=a", nil, "error: -Djdk.tls.disabledAlgorithms,"},
		{"plaintext not allowed", image + "ALLOW_PLAINTEXT_LISTENER=no", nil, "error: uses PLAINTEXT"},
		{
			"keystore files", "KAFKA_LISTENERS=SSL://:1 KAFKA_SSL_KEYSTORE_FILENAME=k.jks KAFKA_SSL_KEY_CREDENTIALS=p KAFKA_CFG_NUM_PARTITIONS=1",
			files{"etc/kafka/secrets/p": "pw\n"},
			"ssl.keystore.location=/etc/kafka/secrets/k.jks\nssl.key.password=pw",
		},
		{"missing credentials", "KAFKA_LISTENERS=SSL://:1 KAFKA_SSL_KEY_CREDENTIALS=p", nil, "error: KAFKA_SSL_KEY_CREDENTIALS: open"},
		{
			"no secure listener", image + "KAFKA_SSL_KEYSTORE_FILENAME=k KAFKA_CLIENT_USERS=a", nil,
			"notice: KAFKA_SSL_KEYSTORE_FILENAME\nnotice: KAFKA_CLIENT_USERS",
		},
		{
			"Bitnami PEM", "KAFKA_CFG_LISTENERS=SSL://:1 KAFKA_TLS_TYPE=PEM KAFKA_TLS_SSL_CLIENT_AUTH=requested",
			files{
				"bitnami/kafka/config/certs/kafka.keystore.pem": "", "bitnami/kafka/config/certs/kafka.keystore.key": "",
				"opt/bitnami/kafka/config/certs/kafka.truststore.pem": "",
			},
			"ssl.client.auth=required\nlistener.name.ssl.ssl.client.auth=requested\n" +
				"ssl.key.location=/bitnami/kafka/config/certs/kafka.keystore.key\n" +
				"ssl.truststore.location=/opt/bitnami/kafka/config/certs/kafka.truststore.pem",
		},

		{"JAAS file", saslBroker + jaasOpts, nil, "sasl.jaas.file=/jaas.conf"},
		{"JAAS file without a broker's variables", "JOCKO_LISTENERS=SASL_SSL://:1 " + jaasOpts, nil, "sasl.jaas.file=/jaas.conf"},
		{"JAAS file and Java security option", "JOCKO_LISTENERS=SASL_SSL://:1 " + jaasOpts + "+-Djdk.tls.a=b", nil, "error: -Djdk.tls.a,"},
		{"krb5.conf", image + "KAFKA_LISTENERS=SASL_SSL://:1 KAFKA_OPTS=-Djava.security.krb5.conf=/k", nil, "sasl.kerberos.config.file=/k"},
		{"krb5.conf without a broker's variables", "JOCKO_LISTENERS=SASL_SSL://:1 KAFKA_OPTS=-Djava.security.krb5.conf=/k", nil, "sasl.kerberos.config.file=/k"},
		{"default realm in a Java option", "KAFKA_LISTENERS=SASL_SSL://:1 KAFKA_OPTS=-Djava.security.krb5.realm=R", nil, "error: default_realm = R"},
		{"config overrides JAAS option", saslBroker + jaasOpts + " JOCKO_SASL_JAAS_FILE=/a", nil, "sasl.jaas.file=/a"},
		{
			"Bitnami JAAS file", bitnamiSASL,
			files{"bitnami/kafka/config/kafka_jaas.conf": ""},
			"sasl.jaas.file=/bitnami/kafka/config/kafka_jaas.conf",
		},
		{
			"Bitnami users", bitnamiSASL + `KAFKA_CLIENT_USERS=a,b KAFKA_CLIENT_PASSWORDS=1;2" KAFKA_INTER_BROKER_PASSWORD=3`, nil,
			"users: map[a:1 b:2\"]\nsasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512\n" +
				"listener.name.sasl_plaintext.plain.sasl.jaas.config=" + plain + ` "user_a"="1" "user_b"="2\"";`,
		},
		{
			"Bitnami inter-broker user", bitnamiSASL + "KAFKA_INTER_BROKER_USER=i KAFKA_INTER_BROKER_PASSWORD=3 " +
				"KAFKA_CFG_INTER_BROKER_LISTENER_NAME=SASL_PLAINTEXT KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-256", nil,
			"users: map[i:3]\nlistener.name.sasl_plaintext.plain.sasl.jaas.config=" + plain + ` "user_i"="3";`,
		},
		{
			"Bitnami listener name", bitnamiSASL + "KAFKA_CFG_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG=x", nil,
			"listener.name.sasl_plaintext.plain.sasl.jaas.config=x",
		},
		{"Bitnami default user", bitnamiSASL, nil, "error: there is no default"},
		{"Bitnami password count", bitnamiSASL + "KAFKA_CLIENT_USERS=a,b KAFKA_CLIENT_PASSWORDS=1", nil, "error: one password for each"},

		{"no volume", image, files{"proc/self/mountinfo": mounts("/var/lib/kafka2")}, "log.dirs=/var/lib/jocko"},
		{"volume", image, files{"proc/self/mountinfo": mounts("/tmp/kafka-logs")}, "log.dirs=/tmp/kafka-logs"},
		{"parent volume", image, files{"proc/self/mountinfo": mounts("/bitnami")}, "log.dirs=/bitnami/kafka/data"},
		{
			"data before volume", image,
			files{"proc/self/mountinfo": mounts("/bitnami"), "var/lib/jocko/meta.properties": jockoMeta},
			"log.dirs=/var/lib/jocko\nnotice: /bitnami/kafka/data",
		},
		{
			"unreadable data before volume", image,
			files{"proc/self/mountinfo": mounts("/bitnami"), "var/lib/jocko/meta.properties/a": ""},
			"log.dirs=/var/lib/jocko",
		},
		{
			"data outside log.dirs", image + "KAFKA_LOG_DIRS=ROOT/new",
			files{"var/lib/jocko/meta.properties": jockoMeta},
			"error: log.dirs is /new, but this node's data is in /var/lib/jocko",
		},
		{
			"log.dirs named like a partition", image + "KAFKA_LOG_DIRS=ROOT/var/lib/jocko/node-1",
			files{"var/lib/jocko/node-1/lost+found/a": ""},
			"log.dirs=/var/lib/jocko/node-1",
		},
		{
			"two data directories", image,
			files{"tmp/kafka-logs/meta.properties": jockoMeta, "var/lib/jocko/meta.properties": jockoMeta},
			"error: there is data in /tmp/kafka-logs and /var/lib/jocko",
		},
		{"Kafka's data", image, files{kafkaData: ""}, "error: `jocko import kafka`"},
		{"Kafka's data outside log.dirs", image + "KAFKA_LOG_DIRS=ROOT/new", files{kafkaData: ""}, "error: `jocko import kafka`"},
		{"imported data", image, files{kafkaData: "", "var/lib/jocko/meta.properties": jockoMeta}, "log.dirs=/var/lib/jocko"},
		{"imported to log.dirs", image + "KAFKA_LOG_DIRS=ROOT/new", files{kafkaData: "", "new/meta.properties": jockoMeta}, "log.dirs=/new"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := load(t, c.env, c.files)
			for want := range strings.SplitSeq(c.want, "\n") {
				part, isError := strings.CutPrefix(want, "error: ")
				if !slices.Contains(got, want) && !(isError && strings.HasPrefix(got[0], "error: ") && strings.Contains(got[0], part)) {
					t.Errorf("got\n%s\nwant %s", strings.Join(got, "\n"), want)
				}
			}
			if c.name == "keystore files" && slices.Contains(got, "ssl.client.auth=required") {
				t.Error("a stray KAFKA_CFG_ variable selected Bitnami's defaults")
			}
		})
	}
}
