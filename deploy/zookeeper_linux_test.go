package deploy

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const zkServer = "/usr/share/zookeeper/bin/zkServer.sh"

// TestImageForZooKeeper runs the brokers of Compose files for ZooKeeper. Their ZooKeeper is a real one on the host.
func TestImageForZooKeeper(t *testing.T) {
	dir, ok := inNamespaces(t, func(dir string) {
		requirePrograms(t, zkServer)
		buildImage(t, dir)
	})
	if !ok {
		return
	}
	t.Run("one broker", func(t *testing.T) { checkOneZooKeeperBroker(t, dir) })
	t.Run("several brokers", func(t *testing.T) { checkSeveralZooKeeperBrokers(t, dir) })
}

func startZooKeeper(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, dir+"/zoo.cfg", "clientPort=2181\ntickTime=2000\nadmin.enableServer=false\ndataDir="+dir+"\n", 0o644)
	start(t, exec.Command(zkServer, "start-foreground", dir+"/zoo.cfg"))
}

// checkOneZooKeeperBroker runs a file for wurstmeister/kafka, with declared topics from the variable and a mounted file.
func checkOneZooKeeperBroker(t *testing.T, dir string) {
	writeFile(t, filepath.Join(dir, "jocko/apply.yaml"), "topics: [{name: payments, partitions: 2}]\n", 0o644)
	c := &container{Ports: []string{"19092:9092"}, Volumes: []string{"./jocko:/etc/jocko", "data:/kafka"}, Environment: variables{
		"KAFKA_ZOOKEEPER_CONNECT": "10.1.0.1/kafka", "KAFKA_BROKER_ID": "1001", "KAFKA_CREATE_TOPICS": "orders:5:1,users:1:1:compact",
		"KAFKA_ADVERTISED_HOST_NAME": "localhost", "KAFKA_ADVERTISED_PORT": "19092",
	}}
	f := &composeFile{Services: map[string]*container{"a": c}, Client: map[string]string{"bootstrap.servers": "localhost:19092"}}
	createContainers(t, dir, f)
	startZooKeeper(t)
	f.up()
	exported := run(t, filepath.Join(dir, "image/usr/bin/jocko"), "export", "--bootstrap=localhost:19092")
	for _, want := range []string{"name: payments", "cleanup.policy: compact"} {
		if !strings.Contains(exported, want) {
			t.Errorf("a ready broker lacks %q:\n%s", want, exported)
		}
	}
	f.wantTopic(t, dir, 5)
	readFile(t, filepath.Join(dir, "volumes/data/kafka-logs/meta.properties"))
	if log := readFile(t, c.process.log); !strings.Contains(log, "runs standalone") {
		t.Errorf("no notice about ZooKeeper:\n%s", log)
	}

	// ZooKeeper still has the session of the killed process.
	must(t, c.process.cmd.Process.Kill())
	<-c.process.done
	f.up()
}

// checkSeveralZooKeeperBrokers runs brokers that each have the environment of a file with one broker.
func checkSeveralZooKeeperBrokers(t *testing.T, dir string) {
	f := &composeFile{Services: make(map[string]*container)}
	for _, name := range []string{"a", "b", "late"} {
		f.Services[name] = &container{Environment: variables{"KAFKA_CFG_ZOOKEEPER_CONNECT": "10.1.0.1:2181"}}
	}
	createContainers(t, dir, f)
	a, b := f.Services["a"], f.Services["b"]
	for _, c := range []*container{a, b} {
		c.up()
		c.awaitHealthy()
	}
	startZooKeeper(t)
	eventually(t, func() error {
		if a.process.exited() == b.process.exited() {
			return fmt.Errorf("want exactly one broker to exit")
		}
		return nil
	})
	if b.process.exited() {
		a, b = b, a
	}
	if log := readFile(t, a.process.log); a.process.err == nil || !strings.Contains(log, "JOCKO_CLUSTER_JOIN") {
		t.Errorf("the broker exited with %v:\n%s", a.process.err, log)
	}
	late := f.Services["late"]
	late.wantFailure(fmt.Sprintf("the broker on host %q has the same zookeeper.connect", b.name))
	if log := readFile(t, late.process.log); strings.Contains(log, "broker ready") {
		t.Errorf("a second broker has served clients:\n%s", log)
	}

	// The advice of the error forms one cluster, whatever the ports.
	b.process.stop(t)
	run(t, "sh", "-c", "rm -r $0/volumes/*/*", dir)
	brokers := []*container{late, a, b}
	for i, c := range brokers {
		c.Environment["KAFKA_ADVERTISED_LISTENERS"] = fmt.Sprintf("PLAINTEXT://%s:%d9092,HOST://localhost:909%d", c.name, i+1, i)
		c.Environment["KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"] = "PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT"
		c.Environment["JOCKO_CLUSTER_JOIN"] = "a,b,late"
		c.Environment["JOCKO_CLUSTER_BOOTSTRAP_EXPECT"] = "3"
		c.Environment["JOCKO_CLUSTER_SECRET"] = "a-secret-for-this-test-only"
	}
	f.up()
	mustOutput(t, late.command("cub", "kafka-ready", "-b", "late:19092", "3", "60"))

	// On the listener for the host, each container reaches only its own broker.
	for i, c := range brokers {
		topics := fmt.Sprintf("kafka-topics --bootstrap-server localhost:909%d --topic %s", i, c.name)
		mustOutput(t, c.command("bash", "-ec", "set -o pipefail; $0 --create --partitions 3; $0 --describe | grep 'PartitionCount: 3'", topics))
	}
}
