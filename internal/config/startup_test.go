package config

import (
	"os"
	"strings"
	"testing"
)

// startupExceptions lists the keys for which startup validation differs from Kafka's, with the reason.
var startupExceptions = map[string]string{
	"authorizer.class.name":                           "the broker would be unsecured",
	"security.providers":                              "the broker would be unsecured",
	"client.quota.callback.class":                     "classes are never loaded; the key is reported as having no effect",
	"group.streams.topology.description.plugin.class": "as before",
	"log.cleaner.io.buffer.load.factor":               "NaN is within no bounds",
	"log.cleaner.io.max.bytes.per.second":             "NaN is within no bounds",
	"log.cleaner.min.cleanable.ratio":                 "NaN is within no bounds",
	"remote.log.manager.task.retry.jitter":            "NaN is within no bounds",
	"controller.quorum.voters":                        "voters are not required, and an external quorum is not joined",
	"listeners":                                       "controller listeners are not opened",
	"advertised.listeners":                            "as before",
	"listener.security.protocol.map":                  "as before",
	"remote.log.metadata.manager.class.name":          "empty means unset; there is no tiered storage",
	"remote.log.metadata.manager.impl.prefix":         "as before",
	"remote.log.metadata.manager.listener.name":       "as before",
	"remote.log.storage.manager.class.name":           "as before",
	"remote.log.storage.manager.impl.prefix":          "as before",
	"leader.replication.throttled.rate":               "Kafka validates it only on dynamic changes",
	"follower.replication.throttled.rate":             "as before",
	"replica.alter.log.dirs.io.max.bytes.per.second":  "as before",
	"max.connections.per.ip.overrides":                "-1 is not a valid limit",
	"zookeeper.connect":                               "it names another cluster",
	"offsets.commit.required.acks":                    "removed key, which is an error on the command line",
	"auto.include.jmx.reporter":                       "as before",
	"inter.broker.protocol.version":                   "as before",
}

// TestStartupValidationMatchesKafka checks that Load rejects the same configs as Apache Kafka.
func TestStartupValidationMatchesKafka(t *testing.T) {
	file, err := os.ReadFile("testdata/starts.tsv")
	if err != nil {
		t.Fatal(err)
	}
	differs := make(map[string]bool)
	for _, line := range strings.Split(strings.TrimSuffix(string(file), "\n"), "\n")[1:] {
		verdict, in, _ := strings.Cut(line, "\t")
		_, _, err := Load(Input{Overrides: append([]string{
			"process.roles=broker,controller", "node.id=1",
			"listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
			"controller.listener.names=CONTROLLER", "controller.quorum.voters=1@127.0.0.1:9093",
		}, strings.Split(in, "\t")...)})
		if (err == nil) == (verdict == "ok") {
			continue
		}
		key, _, _ := strings.Cut(in, "=")
		differs[key] = true
		if startupExceptions[key] == "" {
			t.Errorf("%s: Kafka's result is %s, ours is %v", strings.ReplaceAll(in, "\t", " "), verdict,
				err)
		}
	}
	for key := range startupExceptions {
		if !differs[key] {
			t.Errorf("%s matches Kafka: remove the exception", key)
		}
	}
}
