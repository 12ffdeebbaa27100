package kafkaenv

import (
	"cmp"
	"fmt"
	"net"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
)

const zooKeeperKey = "zookeeper.connect"

// clusterAdvice is the next step for the brokers of a ZooKeeper cluster.
const clusterAdvice = "to form one cluster without ZooKeeper, set these on every broker: JOCKO_CLUSTER_JOIN to the " +
	"brokers' host names, JOCKO_CLUSTER_BOOTSTRAP_EXPECT to their number, and JOCKO_CLUSTER_SECRET. " +
	"See docs/reference/container-image.md#compose-files-with-zookeeper"

// replaceZooKeeper removes zookeeper.connect, which config.Load rejects, from the configuration of a container. Unless
// the node has other means to find a cluster, it sets l.ZooKeeper, or fails if the configs need several brokers.
func (l *loader) replaceZooKeeper() error {
	address := l.values[zooKeeperKey]
	if !l.inImage || address == "" {
		return nil
	}
	l.unset(zooKeeperKey)
	from := "server.properties"
	for _, s := range l.settings {
		if s.Key == zooKeeperKey {
			from = s.From
		}
	}
	if l.hasClusterConfigs() {
		l.Notices = append(l.Notices, config.Notice{Key: zooKeeperKey, From: from, Text: "ZooKeeper is not used."})
		return nil
	}
	for _, key := range []string{"offsets.topic.replication.factor", "default.replication.factor", "min.insync.replicas"} {
		if value := strings.TrimSpace(l.values[key]); value != "" && value != "1" {
			return fmt.Errorf("%s is set, and %s is %s, which needs several brokers; %s", zooKeeperKey, key, value, clusterAdvice)
		}
	}
	l.Notices = append(l.Notices, config.Notice{
		Key: zooKeeperKey, From: from, Text: "This broker runs standalone, and stores nothing in ZooKeeper. " +
			"If it is the only one, remove this setting and the ZooKeeper service.",
	})
	servers, chroot, _ := strings.Cut(address, "/")
	l.ZooKeeper = &ZooKeeper{Chroot: strings.TrimSuffix("/"+chroot, "/")}
	for server := range strings.SplitSeq(servers, ",") {
		l.ZooKeeper.Servers = append(l.ZooKeeper.Servers, strings.TrimSpace(server))
	}
	l.ZooKeeper.BrokerID = strings.TrimSpace(cmp.Or(l.values[config.NodeID.Name], l.values[config.BrokerID.Name], "-1"))
	return nil
}

// hasClusterConfigs reports whether the configuration names a quorum or the nodes to join.
func (l *loader) hasClusterConfigs() bool {
	return config.ClusterJoin.IsSet(l.values) || config.ClusterBootstrapExpect.IsSet(l.values) ||
		config.QuorumVoters.IsSet(l.values) || config.QuorumBootstrapServers.IsSet(l.values)
}

// deriveLegacyListeners converts the keys that preceded listeners until Kafka 3.0, and which files for ZooKeeper still
// use. As in Kafka, they apply only if the newer key is not set.
func (l *loader) deriveLegacyListeners() {
	port := cmp.Or(l.values["port"], "9092")
	if isNumber(l.vars["KAFKA_PORT"]) { // otherwise it is the URL of a Kubernetes Service
		port = l.vars["KAFKA_PORT"]
	}
	host, advertisedPort := l.values["advertised.host.name"], l.values["advertised.port"]
	if host+advertisedPort == "" || config.AdvertisedListeners.IsSet(l.values) {
		return
	}
	const from = "advertised.host.name and advertised.port"
	l.setDefault(config.Listeners.Name, "PLAINTEXT://:"+port, from)
	if listeners := config.Listeners.In(l.values); len(listeners) == 1 {
		name, _, _ := strings.Cut(listeners[0], "://")
		port = listeners[0][strings.LastIndex(listeners[0], ":")+1:]
		l.setDefault(config.AdvertisedListeners.Name, name+"://"+net.JoinHostPort(host, cmp.Or(advertisedPort, port)), from)
		l.unset("advertised.host.name")
		l.unset("advertised.port")
		l.unset("port")
	}
}

func isNumber(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }
