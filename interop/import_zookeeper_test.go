package interop

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/interop/brokers"
)

// TestImportAfterZooKeeper fills Kafka 3.9 in ZooKeeper mode, migrates it to KRaft (KIP-866), and imports its two brokers
// and its controller. A transaction stays open throughout.
func TestImportAfterZooKeeper(t *testing.T) {
	t.Parallel()
	for name, upgrade := range map[string]bool{"at once": false, "after an upgrade": true} {
		t.Run(name, func(t *testing.T) {
			m := newMigration(t)
			m.startOnZooKeeper()
			m.fill()
			m.createTopic("wide", 24) // the migration writes its partitions out of order
			m.write(m.cl, "wide", 17, 0, 3)
			m.topics = append(m.topics, "wide")
			records := m.readRecords()
			settings := m.describe()

			controller := m.migrateToKRaft()
			if upgrade {
				controller = m.upgradeKafka(controller)
			}
			m.switchToJocko(append(m.nodes, controller)...)
			m.expectSame("settings", settings, m.describe)
			m.expectSame("records", records, m.readRecords)
			m.resume()
			created, err := m.adm.CreateTopic(m.ctx, -1, -1, nil, "defaults")
			if err != nil || created.NumPartitions != 5 || created.ReplicationFactor != 2 {
				t.Errorf("got %+v, %v; want the controller's 5 partitions of 2 replicas", created, err)
			}
			m.stopBrokers()
			m.checkSource()
		})
	}
}

const standardAuthorizerClass = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// newNodeOptions returns the options of a node whose whole configuration comes from configure.
func (m *migration) newNodeOptions() brokers.Options {
	dir := m.t.TempDir()
	return brokers.Options{
		Dir: dir, Port: portWithFreeGossipPort(m.t), Properties: filepath.Join(dir, "server.properties"),
		Jars: brokers.Server39Jars, Heap: "384m", Java: []string{"-XX:TieredStopAtLevel=1"},
		Config: config.Map{"log.dirs": filepath.Join(dir, "data")},
	}
}

// configure changes the nodes' server.properties. An empty value removes a key.
func (m *migration) configure(changes config.Map, nodes ...brokers.Options) {
	for _, o := range nodes {
		maps.Copy(o.Config, changes)
		maps.DeleteFunc(o.Config, func(_, value string) bool { return value == "" })
		m.must(os.WriteFile(o.Properties, config.FormatProperties(o.Config), 0o644))
	}
}

func (m *migration) start(kind brokers.Kind, o brokers.Options) *brokers.Broker {
	b, err := brokers.Start(m.ctx, kind, o)
	m.must(err)
	m.killAtEnd(b)
	return b
}

func (m *migration) restartBrokers() {
	m.stopBrokers()
	m.setNodes(brokers.StartAll(m.ctx, brokers.Kafka, m.options))
}

func (m *migration) startOnZooKeeper() {
	classPath, err := brokers.Server39Jars.ClassPath(m.ctx)
	m.must(err)
	dir := m.t.TempDir()
	port := fmt.Sprint(portWithFreeGossipPort(m.t))
	file := filepath.Join(dir, "zoo.cfg")
	m.must(os.WriteFile(file, config.FormatProperties(config.Map{
		"dataDir": dir, "clientPort": port, "clientPortAddress": "127.0.0.1", "admin.enableServer": "false",
	}), 0o644))
	startDaemon(m.t, "zookeeper", brokers.Java(m.ctx, classPath, "org.apache.zookeeper.server.ZooKeeperServerMain", file))
	for id := range 2 {
		o := m.newNodeOptions()
		sasl, err := brokers.FindAddr()
		m.must(err)
		m.addrs = append(m.addrs, fmt.Sprint("127.0.0.1:", o.Port))
		m.sasl = append(m.sasl, sasl)
		m.configure(config.Map{
			"broker.id": fmt.Sprint(id), "zookeeper.connect": "127.0.0.1:" + port, "zookeeper.connection.timeout.ms": "60000",
			"listeners": "PLAINTEXT://" + m.addrs[id] + ",CLIENT://" + sasl, "log.dirs": logDirs(o.Dir, "data"),
			"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS",
			"listener.security.protocol.map":                      "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT",
			"sasl.enabled.mechanisms":                             "SCRAM-SHA-256",
			"listener.name.client.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",

			"default.replication.factor": "2", "offsets.topic.replication.factor": "2", "transaction.state.log.replication.factor": "2",
			"transaction.state.log.min.isr": "1", "transaction.state.log.num.partitions": "3", "group.initial.rebalance.delay.ms": "0",
			"log.cleaner.backoff.ms": "200", "log.cleaner.dedupe.buffer.size": "4194304", "log.segment.delete.delay.ms": "100",
			"inter.broker.protocol.version": "3.9", "controlled.shutdown.max.retries": "1", "controlled.shutdown.retry.backoff.ms": "100",
		}, o)
		m.options = append(m.options, o)
	}
	m.restartBrokers()
	m.connect()
}

// migrateToKRaft follows Kafka's guide up to the finalization, and returns the running controller.
func (m *migration) migrateToKRaft() *brokers.Broker {
	const migrationKey = "zookeeper.metadata.migration.enable"
	o := m.newNodeOptions()
	o.Java = append(o.Java, "-Dorg.slf4j.simpleLogger.log.org.apache.kafka.metadata.migration=info")
	m.controllers = []brokers.Options{o}
	address := fmt.Sprint("127.0.0.1:", o.Port)
	migrating := config.Map{migrationKey: "true", "controller.quorum.voters": "3000@" + address, "controller.listener.names": "CONTROLLER"}
	m.configure(migrating, o)
	m.configure(config.Map{
		"process.roles": "controller", "node.id": "3000", "listeners": "CONTROLLER://" + address,
		"zookeeper.connect": m.options[0].Config["zookeeper.connect"], "inter.broker.listener.name": "PLAINTEXT",
		"authorizer.class.name": standardAuthorizerClass, "super.users": "User:ANONYMOUS",
		"num.partitions": "5", "default.replication.factor": "2",
	}, o)
	cluster, err := m.adm.BrokerMetadata(m.ctx)
	m.must(err)
	classPath, err := o.Jars.ClassPath(m.ctx)
	m.must(err)
	m.must(brokers.FormatKafka(m.ctx, classPath, o.Properties, cluster.Cluster))
	controller := m.start(brokers.Kafka, o)

	m.configure(migrating, m.options...)
	m.restartBrokers()
	retryFor(m.t, migrationTimeout, func() error {
		if !strings.Contains((&daemon{log: controller.LogFile()}).text(), "to DUAL_WRITE") {
			return errors.New("the controller has not copied ZooKeeper's metadata")
		}
		return nil
	})

	withoutZooKeeper := config.Map{migrationKey: "", "zookeeper.connect": ""}
	for _, b := range m.options {
		m.configure(withoutZooKeeper, b)
		m.configure(config.Map{
			"process.roles": "broker", "node.id": b.Config["broker.id"], "authorizer.class.name": standardAuthorizerClass,
		}, b)
	}
	m.restartBrokers()

	m.must(controller.Stop())
	m.configure(withoutZooKeeper, o)
	m.must(controller.Restart(m.ctx))
	m.awaitISR("orders", 0, 1)
	return controller
}

// upgradeKafka restarts all nodes with the latest Kafka, raises the feature levels, and returns the running controller.
func (m *migration) upgradeKafka(controller *brokers.Broker) *brokers.Broker {
	m.must(controller.Stop())
	m.controllers[0].Jars = brokers.ServerJars
	controller = m.start(brokers.Kafka, m.controllers[0])
	for i := range m.options {
		m.options[i].Jars = brokers.ServerJars
	}
	m.restartBrokers()
	tool(m.t, "", "features", "--bootstrap-server", m.addrs[0], "upgrade", "--feature", "metadata.version=33",
		"--feature", "group.version=1", "--feature", "eligible.leader.replicas.version=1")
	m.awaitISR("orders", 0, 1)
	return controller
}
