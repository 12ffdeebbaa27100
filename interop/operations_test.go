package interop

import (
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/ports"
	"github.com/travisjeffery/jocko/test/tier"
)

// A securedCluster has three nodes with TLS, SCRAM and ACLs. The fixture's own commands use a listener without a login.
type securedCluster struct {
	*consoleFixture
	first *brokers.Broker
}

func startSecuredCluster(t *testing.T) securedCluster {
	f := newConsoleFixture(t)
	cluster, err := brokers.StartCluster(t.Context(), brokers.Jocko, 3, brokers.Options{
		Dir: t.TempDir(), Admin: true, TLS: true, Config: map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SASL_SSL", "sasl.enabled.mechanisms": "SCRAM-SHA-256,PLAIN",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:ANONYMOUS",
			"default.replication.factor": "3", "offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "3",
			"group.initial.rebalance.delay.ms": "0",
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range cluster {
		t.Cleanup(b.Kill)
	}
	f.connect(cluster[0].Addr)
	return securedCluster{f, cluster[0]}
}

func (c securedCluster) javaLogin(user string) map[string]string {
	return map[string]string{
		"security.protocol": "SASL_SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": c.first.Truststore(),
		"sasl.mechanism":   "SCRAM-SHA-256",
		"sasl.jaas.config": fmt.Sprintf(`org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password="%s-secret";`, user, user),
	}
}

// kcat runs a script in which KCAT stands for a command that logs in. It uses PLAIN, because SCRAM needs librdkafka 2.6.1.
func (c securedCluster) kcat(user, password, script string) *exec.Cmd {
	kcat := fmt.Sprintf("kcat -b %s -X security.protocol=SASL_SSL -X ssl.ca.location=%s -X sasl.mechanism=PLAIN -X sasl.username=%s -X sasl.password=%s",
		c.first.TLSAddr, c.first.Truststore(), user, password)
	return exec.Command("sh", "-c", strings.ReplaceAll(script, "KCAT", kcat))
}

// await runs a command as a user until its output matches all patterns, and returns that output.
func (c securedCluster) await(user, args string, patterns ...string) (out string) {
	c.t.Helper()
	retryFor(c.t, connectTimeout, func() error {
		cmd := exec.Command(c.binary, append(strings.Fields(args), "-b", c.first.TLSAddr, "--command-config", writeProperties(c.t, c.javaLogin(user)))...)
		printed, _ := cmd.CombinedOutput() // the doctor fails if it finds something
		out = string(printed)
		return matchAll(out, patterns)
	})
	return out
}

func matchAll(text string, patterns []string) error {
	for _, pattern := range patterns {
		if !regexp.MustCompile("(?m)" + pattern).MatchString(text) {
			return fmt.Errorf("no match for %s in:\n%s", pattern, text)
		}
	}
	return nil
}

// startFailingSink starts a worker with a connector whose task fails at the first record of the topic, which must not be JSON.
func startFailingSink(t *testing.T, addr, topic string, overrides map[string]string) (worker *daemon, restAddr string) {
	restAddr = ports.FreeAddr(t)
	config := workerConfig(addr, "workers", restAddr)
	delete(config, "exactly.once.source.support")
	maps.Copy(config, overrides)
	worker = startTool(t, "worker", "connect-distributed", writeProperties(t, config))
	putConnector(t, restAddr, "export", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector", "file": filepath.Join(t.TempDir(), "out"), "topics": topic,
		"value.converter": "org.apache.kafka.connect.json.JsonConverter",
	})
	return worker, restAddr
}

// TestOperatingASecuredCluster asks who is connected, who is locked out, what has drifted and whether Connect is healthy.
func TestOperatingASecuredCluster(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("kcat"); err != nil {
		tier.Missing(t, "kcat is not installed")
	}
	c := startSecuredCluster(t)
	for _, user := range []string{"admin", "shop", "billing", "connect", "reader"} {
		output(t, c.command("user create --password-file - "+user), user+"-secret")
	}
	c.jocko("topic create orders invoices --partitions 3")
	c.jocko("acl create --allow-principal shop --operation write --topic orders")
	c.jocko("acl create --allow-principal billing --operation read --topic invoices --group billing")
	c.jocko("acl create --allow-principal reader --operation describe --topic orders")
	c.jocko("acl create --allow-principal connect --operation all --topic workers- --group workers --prefixed")
	c.jocko("acl create --allow-principal connect --operation read --topic orders --group connect-export")

	startDaemon(t, "shop", c.kcat("shop", "shop-secret", "for i in $(seq 1800); do echo order-$i | KCAT -X client.id=checkout -P -t orders; sleep 1; done"))
	startDaemon(t, "stale", c.kcat("reader", "old-secret", "for i in $(seq 900); do KCAT -X client.id=nightly -L -m 1; sleep 1; done"))
	startDaemon(t, "denied", c.kcat("shop", "shop-secret", "for i in $(seq 900); do echo x | KCAT -X message.timeout.ms=2000 -P -t invoices; sleep 2; done"))
	consumer := c.javaLogin("billing")
	consumer["client.id"] = "<b>invoicer</b>"
	startTool(t, "billing", "console-consumer", "--bootstrap-server", c.first.TLSAddr, "--topic", "invoices", "--group", "billing",
		"--command-config", writeProperties(t, consumer))
	// Only the worker's own client reveals a status topic with such a name.
	worker := map[string]string{"status.storage.topic": "workers-state"}
	for key, value := range c.javaLogin("connect") {
		worker[key], worker["consumer."+key] = value, value
	}
	daemon, _ := startFailingSink(t, c.first.TLSAddr, "orders", worker)

	c.await("admin", "client list", `^shop +checkout +librdkafka \S+ +127\.0\.0\.1 .* orders +-$`,
		`^billing +<b>invoicer</b> +apache-kafka-java 4\.\S+ +127\.0\.0\.1 .* - +invoices$`)
	if out := c.await("reader", "client list --json", `"checkout"`); strings.Contains(out, "invoice") || strings.Contains(out, "workers") {
		t.Errorf("a user who may describe one topic sees:\n%s", out)
	}
	c.await("admin", "topic delete invoices --dry-run", `Client "<b>invoicer</b>" of user "billing" at 127\.0\.0\.1 read invoices`)
	c.await("admin", "connector list", `^export +- +RUNNING `, `^export +0 +FAILED .* workers-state$`, `Tolerance exceeded.* Caused by: .*Unrecognized token 'order'`)
	out := c.await("admin", "doctor", `user "reader" at 127\.0\.0\.1 \(client ID "nightly"\) has failed to log in`,
		`user "shop" at 127\.0\.0\.1 .* it lacks DESCRIBE on TOPIC "invoices"`, `task 0 of connector "export" has failed`)
	if regexp.MustCompile(`user "(connect|billing)"|missing worker`).MatchString(out) {
		t.Errorf("the doctor blames an application that works:\n%s", out)
	}

	declared := writeTemp(t, output(t, c.command("export"), ""))
	c.await("admin", "apply --check "+declared, `^0 changes planned$`)
	c.jocko("config set topic orders retention.ms=30d")
	c.await("admin", "apply --check "+declared, `retention\.ms`, `has 1 difference from the files`)

	c.runBrowser("operations.test.js", "CONSOLE_URL=http://"+c.first.AdminAddr+"/")

	if err := daemon.Stop(); err != nil {
		t.Error(err)
	}
	c.await("admin", "connector list --status-topic workers-state", `^export +- +NO_WORKER `)
}

// TestConnectorsOnKafka checks that the state of Connect and a drift check need nothing specific to Jocko.
func TestConnectorsOnKafka(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	b, err := brokers.Start(t.Context(), brokers.Kafka, brokers.Options{
		Dir: t.TempDir(), Heap: "256m", Config: map[string]string{"offsets.topic.num.partitions": "1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)
	f.connect(b.Addr)
	f.addNumbers()
	_, restAddr := startFailingSink(t, b.Addr, "numbers", nil)
	retryFor(t, connectTimeout, func() error {
		out, err := tryOutput(f.command("connector list --json"), "")
		var report struct {
			Connectors []struct {
				Name, State, Worker string
				Tasks               []struct{ State string }
			}
		}
		if err != nil || json.Unmarshal([]byte(out), &report) != nil || fmt.Sprint(report.Connectors) != "[{export RUNNING "+restAddr+" [{FAILED}]}]" {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	})
	f.jocko("apply --check " + writeTemp(t, output(t, f.command("export"), "")))
	if _, err := tryOutput(f.command("client list"), ""); err == nil || !strings.Contains(err.Error(), "does not list its clients") {
		t.Errorf("client list: %v", err)
	}
	f.jocko("topic delete numbers")
}
