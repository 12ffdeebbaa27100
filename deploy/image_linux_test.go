package deploy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestImage runs Compose files for the apache/kafka, Confluent and Bitnami images, and Jocko's own, on Jocko's image.
func TestImage(t *testing.T) {
	dir, ok := inNamespaces(t, func(dir string) {
		buildImage(t, dir)
		createSecrets(t, dir)
	})
	if !ok {
		return
	}
	files, err := filepath.Glob("testdata/compose/*.yml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no Compose files: %v", err)
	}
	for _, name := range files {
		t.Run(filepath.Base(name), func(t *testing.T) { checkComposeFile(t, dir, readCompose(t, name)) })
	}
	for _, name := range []string{"compose.yml", "compose-cluster.yml"} {
		t.Run(name, func(t *testing.T) { checkShippedFile(t, dir, readCompose(t, name)) })
	}
	t.Run("new node with another cluster ID", func(t *testing.T) { checkJoiningClusterID(t, dir) })
	t.Run("no configuration", func(t *testing.T) {
		c := &container{Ports: []string{"9092:9092"}}
		f := &composeFile{Services: map[string]*container{"a": c}, Client: map[string]string{"bootstrap.servers": "localhost:9092"}}
		createContainers(t, dir, f)
		f.up()
		f.wantTopic(t, dir, 1)
		readFile(t, filepath.Join(dir, "volumes/a-anonymous/meta.properties"))
	})
	t.Run("dedicated controller", func(t *testing.T) { checkDedicatedController(t, dir) })
	t.Run("tools", func(t *testing.T) { checkTools(t, dir) })
	t.Run("address that only the host can reach", func(t *testing.T) {
		c := &container{Environment: variables{
			"KAFKA_LISTENERS": "PLAINTEXT://:9092", "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:29092",
		}}
		c.Healthcheck.Test = "kafka-broker-api-versions --bootstrap-server localhost:9092"
		createContainers(t, dir, &composeFile{Services: map[string]*container{"a": c}})
		c.up()
		c.awaitHealthy()
	})
	t.Run("one bootstrap address", func(t *testing.T) { checkBootstrapAddress(t, dir) })
	t.Run("volume of another user", func(t *testing.T) {
		c := &container{User: "65532:65532"}
		createContainers(t, dir, &composeFile{Services: map[string]*container{"a": c}})
		run(t, "chown", c.User, filepath.Join(dir, "volumes/a-anonymous"))
		c.up()
		c.awaitHealthy()
		c.process.stop(t)
		c.User = ""
		c.wantFailure("The broker runs as user 1000")
	})
	t.Run("Kafka's volume", func(t *testing.T) { checkKafkaVolume(t, dir) })
	t.Run("Testcontainers", func(t *testing.T) { checkTestcontainers(t, dir) })
}

func readCompose(t *testing.T, name string) *composeFile {
	f := new(composeFile)
	must(t, yaml.Unmarshal([]byte(readFile(t, name)), f))
	return f
}

// createSecrets fills dir/secrets. Brokers and clients share one self-signed certificate.
func createSecrets(t *testing.T, dir string) {
	requirePrograms(t, "openssl", "keytool")
	writeFile(t, filepath.Join(dir, "secrets/jaas.conf"), `KafkaServer {
  org.apache.kafka.common.security.plain.PlainLoginModule required
  username="alice" password="alice-secret"
  user_alice="alice-secret"
  user_bob="bob-secret";
};
`, 0o644)
	run(t, "sh", "-ec", `cd $0/secrets; echo changeit >password
		openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -addext subjectAltName=DNS:localhost -keyout key.pem -out cert.pem
		openssl pkcs12 -export -in cert.pem -inkey key.pem -passout pass:changeit -out store.p12
		keytool -importkeystore -srckeystore store.p12 -srcstorepass changeit -destkeystore kafka.keystore.jks -deststoretype JKS -deststorepass changeit
		keytool -importcert -noprompt -file cert.pem -keystore kafka.truststore.jks -storetype JKS -storepass changeit
		chmod -R a+rX .`, dir)
}

func (f *composeFile) up() {
	for _, c := range f.Services {
		c.up()
	}
	for _, c := range f.Services {
		c.awaitHealthy()
	}
}

// kcat runs kcat on the host with the file's client properties and the given changes to them.
func (f *composeFile) kcat(dir string, changes map[string]string, stdin string, args ...string) (string, error) {
	properties := maps.Clone(f.Client)
	maps.Copy(properties, changes)
	for name, value := range properties {
		if value != "" {
			args = append(args, "-X", name+"="+value)
		}
	}
	cmd := exec.Command("timeout", append([]string{"60", "kcat"}, args...)...)
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(stdin)
	return output(cmd)
}

// wantTopic writes to a new topic, and checks that it has a replica on each broker.
func (f *composeFile) wantTopic(t *testing.T, dir string, partitions int) {
	_, err := f.kcat(dir, nil, "first\n", "-P", "-t", "orders", "-X", "enable.idempotence=true")
	must(t, err)
	eventually(t, func() error {
		var m struct {
			Brokers []any
			Topics  []struct{ Partitions []struct{ ISRs []any } }
		}
		out, err := f.kcat(dir, nil, "", "-L", "-J", "-t", "orders")
		if err = errors.Join(err, json.Unmarshal([]byte(out), &m)); err == nil && (len(m.Brokers) != len(f.Services) ||
			len(m.Topics[0].Partitions) != partitions || len(m.Topics[0].Partitions[0].ISRs) != len(f.Services)) {
			err = fmt.Errorf("unexpected metadata: %s", out)
		}
		return err
	})
}

func checkComposeFile(t *testing.T, dir string, f *composeFile) {
	createContainers(t, dir, f)
	first := f.Services[slices.Min(slices.Collect(maps.Keys(f.Services)))]
	if len(f.Services) > 1 {
		first.wantFailure("JOCKO_CLUSTER_SECRET")
		for _, c := range f.Services {
			c.Environment["JOCKO_CLUSTER_SECRET"] = "a-secret-for-this-test-only"
		}
	}
	f.up()
	f.wantTopic(t, dir, 4)
	if f.Rejected != nil {
		_, err := f.kcat(dir, f.Rejected, "rejected\n", "-P", "-t", "orders", "-X", "message.timeout.ms=3000")
		if err == nil {
			t.Errorf("a client with %v was not rejected", f.Rejected)
		}
	}
	env := first.Environment
	if env["KAFKA_CLIENT_USERS"] != "" { // Debian's kcat is too old for SCRAM with Kafka 4.
		var properties string
		for name, value := range f.Client {
			properties += name + "=" + value + "\n"
		}
		writeFile(t, filepath.Join(dir, "client.properties"), properties, 0o600)
		cmd := exec.Command("image/usr/bin/jocko", "topic", "describe", "orders", "--command-config=client.properties",
			"--sasl-mechanism=SCRAM-SHA-512", "--timeout=1m")
		cmd.Dir = dir
		mustOutput(t, cmd)
	}
	id := cmp.Or(env["CLUSTER_ID"], env["KAFKA_CLUSTER_ID"], env["KAFKA_KRAFT_CLUSTER_ID"])
	for _, c := range f.Services {
		if log := readFile(t, c.process.log); !strings.Contains(log, "cluster="+id+" ") {
			t.Errorf("%s is not in cluster %s", c.name, id)
		}
	}

	// Only the named volumes outlive the containers.
	for _, c := range f.Services {
		c.process.stop(t)
		volume, _, _ := strings.Cut(c.Volumes[len(c.Volumes)-1], ":")
		if run(t, "find", filepath.Join(dir, "volumes", volume), "-name", "orders-0") == "" {
			t.Errorf("volume %s does not have the topic", volume)
		}
	}
	first.Environment = maps.Clone(env)
	first.Environment["KAFKA_KRAFT_CLUSTER_ID"] = "another"
	first.wantFailure("is another, but the cluster's ID is " + id)
	first.Environment = env
	f.up()
	eventually(t, func() error {
		out, err := f.kcat(dir, nil, "", "-G", "readers", "-X", "auto.offset.reset=earliest", "-X", "enable.auto.commit=false",
			"-o", "beginning", "-e", "orders")
		if err == nil && out != "first\n" {
			err = fmt.Errorf("consumed %q", out)
		}
		return err
	})
}

// checkDedicatedController starts a controller that knows its name only from the bootstrap servers, and a broker that
// advertises only localhost. Both work with Kafka, whose controllers never connect to a broker.
func checkDedicatedController(t *testing.T, dir string) {
	controller := &container{Environment: variables{
		"KAFKA_NODE_ID": "1", "KAFKA_PROCESS_ROLES": "controller", "KAFKA_LISTENERS": "CONTROLLER://:9093", "KAFKA_NUM_PARTITIONS": "4",
	}}
	broker := &container{Ports: []string{"9092:9092"}, Environment: variables{
		"KAFKA_NODE_ID": "2", "KAFKA_PROCESS_ROLES": "broker", "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://localhost:9092",
	}}
	f := &composeFile{
		Services: map[string]*container{"controller": controller, "broker": broker},
		Client:   map[string]string{"bootstrap.servers": "localhost:9092"},
	}
	for _, c := range f.Services {
		maps.Copy(c.Environment, variables{
			"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": "controller:9093", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
			"KAFKA_INTER_BROKER_LISTENER_NAME": "PLAINTEXT", "JOCKO_CLUSTER_SECRET": "a-secret-for-this-test-only",
		})
	}
	createContainers(t, dir, f)
	f.up()
	delete(f.Services, "controller") // clients must not see it
	f.wantTopic(t, dir, 4)
}

// checkShippedFile starts the brokers of one of Jocko's own files, and uses the console at each published port.
func checkShippedFile(t *testing.T, dir string, f *composeFile) {
	maps.DeleteFunc(f.Services, func(name string, _ *container) bool { return !strings.HasPrefix(name, "jocko") })
	f.Client = map[string]string{"bootstrap.servers": "localhost:9092"}
	createContainers(t, dir, f)
	f.up()
	f.wantTopic(t, dir, 1)
	for _, c := range f.Services {
		port := strings.Split(c.Ports[len(c.Ports)-1], ":")[1]
		eventually(t, func() error {
			// This call reaches every broker, and lists those that do not respond as incomplete.
			resp, err := http.Get("http://localhost:" + port + "/api/disks")
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			var body struct{ Result, Incomplete any }
			if err := json.NewDecoder(resp.Body).Decode(&body); err != nil || body.Result == nil || body.Incomplete != nil {
				return fmt.Errorf("the console of %s responded with %s: %+v (%v)", c.name, resp.Status, body, err)
			}
			return nil
		})
	}
}

// checkTools runs the commands of init containers and health checks.
func checkTools(t *testing.T, dir string) {
	c := &container{Environment: variables{
		"KAFKA_NODE_ID": "1", "KAFKA_SUPER_USERS": "User:ANONYMOUS", "KAFKA_LOG_DIRS": "/opt/kafka/data",
		"KAFKA_AUTHORIZER_CLASS_NAME": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	}}
	createContainers(t, dir, &composeFile{Services: map[string]*container{"a": c}})
	c.up()
	mustOutput(t, c.command("cub", "kafka-ready", "-b", "PLAINTEXT://a:9092", "1", "120"))
	writeFile(t, c.root+"/tools.sh", readFile(t, "testdata/tools.sh"), 0o755)
	mustOutput(t, c.command("/tools.sh", "localhost:9092"))
	for command, want := range map[string]string{
		"cub kafka-ready -b a:9092 2 1":                                 "1 of 2 brokers",
		"kafka-topics --zookeeper z:2181 --list":                        "does not use ZooKeeper",
		"kafka-topics --describe --unavailable-partitions":              "--unavailable-partitions is not supported",
		"kafka-topics --create --delete --topic orders":                 "cannot be combined",
		"kafka-configs --alter --user= --add-config a=1":                "--user needs a value",
		"kafka-configs --alter --topic orders --add-config a=1,b":       "must have the form",
		"kafka-topics --describe --topic absent":                        "UNKNOWN_TOPIC_OR_PARTITION",
		"kafka-storage format --add-scram x":                            "--add-scram is not supported",
		"kafka-acls --remove --topic private":                           "--remove is not supported",
		"kafka-console-consumer --topic orders --property print.x=true": "print.x is not supported",
		"kafka-console-consumer --topic a/b --timeout-ms 60000":         "a/b",
	} {
		_, err := output(c.command(strings.Fields(command)...))
		wantError(t, err, want)
	}
}

// checkJoiningClusterID adds a fourth node, whose CLUSTER_ID is wrong at first.
func checkJoiningClusterID(t *testing.T, dir string) {
	f := readCompose(t, "testdata/compose/confluent-cluster.yml")
	added := &container{Environment: maps.Clone(f.Services["kafka-1"].Environment)}
	for name, value := range added.Environment {
		added.Environment[name] = strings.ReplaceAll(value, "://kafka-1", "://kafka-4")
	}
	added.Environment["KAFKA_NODE_ID"], added.Environment["CLUSTER_ID"] = "4", "another"
	added.Environment["KAFKA_CONTROLLER_QUORUM_VOTERS"] += ",4@kafka-4:29093"
	f.Services["kafka-4"] = added
	createContainers(t, dir, f)
	for _, c := range f.Services {
		c.Environment["JOCKO_CLUSTER_SECRET"] = "a-secret-for-this-test-only"
	}
	delete(f.Services, "kafka-4")
	f.up()
	added.wantFailure("is another, but the cluster's ID is local-cluster")
	added.Environment["CLUSTER_ID"] = "local-cluster"
	added.up()
	added.awaitHealthy()
}

// checkBootstrapAddress checks that a node runs standalone only if its bootstrap address resolves to no other host.
// Otherwise each node behind that name would bootstrap its own cluster.
func checkBootstrapAddress(t *testing.T, dir string) {
	c := &container{Environment: variables{
		"KAFKA_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093", "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS": "nodes:9093",
	}}
	createContainers(t, dir, &composeFile{Services: map[string]*container{"a": c}})
	const hosts = "127.0.0.1 localhost\n10.1.0.2 a nodes\n"
	writeFile(t, c.root+"/etc/hosts", hosts+"10.1.0.3 nodes\n", 0o644)
	c.wantFailure("list every node, or use cluster.join")
	writeFile(t, c.root+"/etc/hosts", hosts, 0o644)
	c.up()
	c.awaitHealthy()
}

// checkKafkaVolume checks that a volume with Kafka's data stops startup and is not modified, with and without log.dirs.
func checkKafkaVolume(t *testing.T, dir string) {
	for _, name := range []string{"apache-single", "confluent-single", "bitnami-single"} {
		t.Run(name, func(t *testing.T) {
			f := readCompose(t, "testdata/compose/"+name+".yml")
			createContainers(t, dir, f)
			data := filepath.Join(dir, "volumes/data")
			if name == "bitnami-single" {
				data += "/kafka/data"
			}
			writeFile(t, data+"/meta.properties", "version=1\nnode.id=1\ncluster.id=5L6g3nShT-eMCtK--X86sw\n", 0o666)
			writeFile(t, data+"/__cluster_metadata-0/00000000000000000000.log", "", 0o666)
			list := func() string { return run(t, "find", filepath.Join(dir, "volumes"), "-printf", "%p %s %T@\n") }
			before := list()
			for _, c := range f.Services {
				c.wantFailure("jocko import kafka")
			}
			if after := list(); after != before {
				t.Errorf("volumes changed from\n%s\nto\n%s", before, after)
			}
		})
	}
}

// checkTestcontainers starts the image as the Kafka modules of Testcontainers do: a shell waits for a script, which is
// copied in once the host port is known, and the module then waits for a line in the log.
func checkTestcontainers(t *testing.T, dir string) {
	const advertise = "#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://$(hostname -i):9093\n"
	const format = `cd /etc/confluent/docker; . ./bash-config; sed -i /KAFKA_ZOOKEEPER_CONNECT/d configure
		echo kafka-storage format >>configure; echo >ensure; ./configure; ./launch`
	for name, module := range map[string]struct{ script, log string }{
		"Java":           {"/etc/kafka/docker/run", "Transitioning from RECOVERY to RUNNING"},
		"Java Confluent": {"/etc/confluent/docker/run", "Transitioning from RECOVERY to RUNNING"},
		".NET":           {"KAFKA_ADVERTISED_LISTENERS+=,; /etc/confluent/docker/run", "[KafkaServer id=1] started"},
		"Kafka's scripts": {
			`set -e; file=/opt/kafka/config/server.properties; kafka-storage.sh format -t "$(kafka-storage.sh random-uuid)" -c $file
			/opt/kafka/bin/kafka-server-start.sh $file --override num.partitions=1`, "Kafka Server started",
		},
		"Go and Python": {"set -e; " + format, "Kafka Server started"},
	} {
		t.Run(name, func(t *testing.T) {
			c := &container{Ports: []string{"32768:9092"}, Environment: variables{
				"CLUSTER_ID": "4L6g3nShT-eMCtK--X86sw", "KAFKA_NODE_ID": "1", "KAFKA_BROKER_ID": "1",
				"KAFKA_PROCESS_ROLES": "broker,controller", "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
				"KAFKA_CONTROLLER_QUORUM_VOTERS": "1@localhost:9094", "KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER",
				"KAFKA_LISTENERS":                      "PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093,CONTROLLER://0.0.0.0:9094",
				"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
				"KAFKA_LOG_FLUSH_INTERVAL_MESSAGES":    "9223372036854775807", "KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS": "1",
				"KAFKA_REST_BOOTSTRAP_SERVERS": "PLAINTEXT://0.0.0.0:9093",
			}}
			f := &composeFile{Services: map[string]*container{"a": c}, Client: map[string]string{"bootstrap.servers": "localhost:32768"}}
			createContainers(t, dir, f)
			c.up("sh", "-c", "while [ ! -f /tmp/start.sh ]; do sleep 0.1; done; /tmp/start.sh")
			writeFile(t, c.root+"/tmp/new", advertise+module.script+"\n", 0o755)
			must(t, os.Rename(c.root+"/tmp/new", c.root+"/tmp/start.sh"))
			t.Cleanup(func() { run(t, "sh", "-c", "kill -KILL $(ip netns pids a)") }) // as the engine does
			eventually(t, func() error {
				if log := readFile(t, c.process.log); !strings.Contains(log, module.log) {
					return fmt.Errorf("no %q in the log:\n%s", module.log, log)
				}
				return nil
			})
			f.wantTopic(t, dir, 1)
		})
	}
}
