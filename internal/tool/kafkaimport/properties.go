package kafkaimport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/auth/sasl"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/provider"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// readKafkaConfig reads the node's server.properties. The import needs it, because the metadata has no static
// configs such as the retention time or the authorizer.
func (p *Plan) readKafkaConfig() (config.Map, error) {
	p.KafkaConfig = p.opt.Config
	if p.KafkaConfig == "" {
		p.KafkaConfig = findKafkaConfig(p.opt.From[0], p.Node)
	}
	if p.KafkaConfig == "" {
		return nil, fmt.Errorf("no Kafka configuration with node.id=%d and log directory %s was found: give it with --config", p.Node, p.opt.From[0])
	}
	original, err := readProperties(p.KafkaConfig)
	if err != nil {
		return nil, err
	}
	// Overrides can replace a provider that cannot be loaded, and can have references themselves.
	for key, value := range p.opt.Overrides {
		if config.IsProviderKey(key) || config.Reference.MatchString(value) || config.Reference.MatchString(original[key]) {
			original[key] = value
		}
	}
	kafka, err := provider.Resolve(original, os.Environ())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.KafkaConfig, err)
	}
	p.opt.Overrides = provider.RestoreReferences(p.opt.Overrides, kafka, original) // the reverse: it resolves them
	p.restoreReferences = func(static config.Map) config.Map { return provider.RestoreReferences(static, original, kafka) }
	switch id := kafkaNodeID(kafka); {
	case id != strconv.Itoa(int(p.Node)):
		return nil, fmt.Errorf("%s has node.id %q, but %s belongs to node %d", p.KafkaConfig, id, p.opt.From[0], p.Node)
	case !strings.Contains(kafka["process.roles"], "broker"):
		return nil, fmt.Errorf("node %d is not a broker, and Jocko has no separate controllers: import the brokers, and "+
			"pass this directory to each with --metadata", p.Node)
	case len(config.Dirs(kafka)) != len(p.opt.From):
		return nil, fmt.Errorf("%s lists the log directories %v: give each with --from", p.KafkaConfig, config.Dirs(kafka))
	}
	return kafka, nil
}

// kafkaNodeID returns node.id, or else its older name broker.id.
func kafkaNodeID(kafka config.Map) string {
	if id, ok := kafka[config.NodeID.Name]; ok {
		return strings.TrimSpace(id)
	}
	return strings.TrimSpace(kafka[config.BrokerID.Name])
}

// findKafkaConfig returns the configuration of a node in its usual locations, or "". A file must name both the node and
// the log directory, because Kafka's distribution has sample files with plausible IDs.
func findKafkaConfig(logDir string, node int32) string {
	parent := filepath.Dir(logDir)
	for _, home := range []string{parent, filepath.Dir(parent), "/etc/kafka", "/opt/kafka", "/opt/bitnami/kafka"} {
		for _, pattern := range []string{"*.properties", "kraft/*.properties", "config/*.properties", "config/kraft/*.properties"} {
			names, _ := filepath.Glob(filepath.Join(home, pattern)) // on error, --config is required
			names = slices.DeleteFunc(names, func(name string) bool {
				kafka, err := readProperties(name)
				return err != nil || kafka["process.roles"] == "" || kafkaNodeID(kafka) != strconv.Itoa(int(node)) ||
					!slices.ContainsFunc(config.Dirs(kafka), func(dir string) bool { return vfs.Resolve(dir) == vfs.Resolve(logDir) })
			})
			if len(names) > 1 {
				return "" // ambiguous
			}
			if len(names) == 1 {
				return names[0]
			}
		}
	}
	return ""
}

func readProperties(name string) (config.Map, error) {
	b, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	m, err := config.ParseProperties(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return m, nil
}

// convertConfig returns Jocko's static configuration. It is returned even with an error.
func (p *Plan) convertConfig(ctx context.Context, kafka config.Map, img *metadata.Image) (config.Map, error) {
	static := maps.Clone(kafka)
	controllerPort := removeKRaftKeys(static)
	static[config.LogDirs.Name] = strings.Join(p.opt.To, ",")
	if cordoned := config.CordonedLogDirs.In(kafka); len(cordoned) > 0 {
		for i, dir := range cordoned {
			if at := slices.IndexFunc(p.opt.From, func(from string) bool { return vfs.Resolve(from) == vfs.Resolve(dir) }); at >= 0 {
				cordoned[i] = p.opt.To[at]
			}
		}
		static[config.CordonedLogDirs.Name] = strings.Join(cordoned, ",")
	}
	// Keep Kafka's behavior where Jocko's default differs.
	clusterDefaults := img.Config(metadata.Resource{Type: metadata.BrokerResource})
	for key, value := range map[string]string{
		config.AutoBalanceEnable.Name:        "false",
		config.DefaultReplicationFactor.Name: "1", config.MinInsyncReplicas.Name: "1", config.Listeners.Name: "PLAINTEXT://:9092",
	} {
		if static[key] == "" && clusterDefaults[key] == "" {
			static[key] = value
		}
	}
	// Make the configs match the existing topics, whose partition counts determine the coordinator of each key.
	for topic, key := range map[string]config.Int{
		"__consumer_offsets": config.OffsetsTopicNumPartitions, "__transaction_state": config.TransactionStateLogNumPartitions,
		"__share_group_state": config.ShareCoordinatorStateTopicNumPartitions,
	} {
		if t := img.Topic(topic); t != nil {
			static[key.Name] = strconv.Itoa(len(t.Partitions))
		}
	}
	maps.Copy(static, p.opt.Overrides)
	endpoints, err := config.ParseEndpoints(static)
	if err == nil && img.BrokerCount() > 1 {
		err = p.addClusterKeys(static, endpoints, img, controllerPort)
	} else if p.opt.SecretFile != "" {
		p.notef("--secret-file has no effect, because the cluster has only one broker")
	}
	if err != nil {
		return static, err
	}
	return static, p.checkStaticConfig(ctx, static, endpoints)
}

// removeKRaftKeys removes the KRaft quorum, its listeners and the leftovers of a migration from ZooKeeper. It returns
// the port of such a listener, or "".
func removeKRaftKeys(static config.Map) (controllerPort string) {
	controllers := strings.Split(strings.ToLower(strings.ReplaceAll(static["controller.listener.names"], " ", "")), ",")
	for _, key := range []config.List{config.AdvertisedListeners, config.Listeners} {
		if !key.IsSet(static) {
			continue
		}
		kept := slices.DeleteFunc(key.In(static), func(listener string) bool {
			name, address, _ := strings.Cut(listener, "://")
			if !slices.Contains(controllers, strings.ToLower(name)) {
				return false
			}
			_, controllerPort, _ = net.SplitHostPort(address)
			return true
		})
		if len(kept) == 0 {
			delete(static, key.Name)
		} else {
			static[key.Name] = strings.Join(kept, ",")
		}
	}
	maps.DeleteFunc(static, func(key, _ string) bool {
		return strings.HasPrefix(key, "controller.quorum.") || strings.HasPrefix(key, "zookeeper.") || slices.Contains([]string{
			"process.roles", "controller.listener.names", "sasl.mechanism.controller.protocol", "early.start.listeners",
			config.MetadataLogDir.Name, config.LogDir.Name,
		}, key) || slices.ContainsFunc(controllers, func(name string) bool { return strings.HasPrefix(key, "listener.name."+name+".") })
	})
	return controllerPort
}

// serfPort returns the Serf port of a broker that advertises port on its inter-broker listener. Every node must
// derive the same one, and brokers that share a host need different ones. For 9092 it is Serf's default.
func serfPort(port int32) string {
	const offset = 9092 - 7946
	if port < 1024+offset { // subtracting would give a privileged port
		return strconv.Itoa(int(port + offset))
	}
	return strconv.Itoa(int(port - offset))
}

// addClusterKeys configures discovery from the brokers' registered inter-broker listeners. Overrides take precedence.
func (p *Plan) addClusterKeys(static config.Map, endpoints *config.Endpoints, img *metadata.Image, controllerPort string) error {
	listener := endpoints.Listen[endpoints.InterBrokerIndex()]
	var self metadata.Listener
	var join []string
	hosts := make(map[string]bool)
	for b := range img.Brokers() {
		l, ok := b.Listener(listener.Name)
		if !ok {
			return fmt.Errorf("broker %d has no listener %s, which is this node's inter-broker listener", b.ID, listener.Name)
		}
		if int32(b.ID) == p.Node {
			self = l
		}
		join = append(join, net.JoinHostPort(l.Host, serfPort(l.Port)))
		hosts[l.Host] = true
	}
	static[config.ClusterJoin.Name] = strings.Join(join, ",")
	// The newest metadata is certain to be chosen only if the first start waits for every broker (decision 0045).
	static[config.ClusterBootstrapExpect.Name] = strconv.Itoa(len(join))
	static[config.ClusterAdvertisedHost.Name] = self.Host
	static[config.SerfListener.Name] = net.JoinHostPort(listener.Host, serfPort(self.Port))
	switch {
	case controllerPort != "": // firewalls already allow it
		static[config.ClusterListener.Name] = net.JoinHostPort(listener.Host, controllerPort)
	case len(hosts) < len(join): // the default, the next port, may be another broker's
		static[config.ClusterListener.Name] = net.JoinHostPort(listener.Host, strconv.Itoa(int(self.Port)+1000))
	}
	if p.opt.SecretFile != "" {
		if _, err := os.Stat(p.opt.SecretFile); err != nil {
			return fmt.Errorf("cluster secret: %w", err)
		}
		static[config.ClusterSecretFile.Name] = p.opt.SecretFile
	}
	maps.Copy(static, p.opt.Overrides)
	hasSecret := config.ClusterSecretFile.IsSet(static) || config.ClusterSecret.IsSet(static)
	if !hasSecret && !config.IsLoopback(listener.Host) {
		return errors.New("a cluster needs a secret: put the same long random string in a file on every node " +
			"(openssl rand -base64 32), and give it with --secret-file")
	}
	return nil
}

// checkStaticConfig validates the configuration like a starting node, and notes the keys that have no effect.
func (p *Plan) checkStaticConfig(ctx context.Context, static config.Map, endpoints *config.Endpoints) error {
	in := config.Input{File: config.FormatProperties(static), FileName: p.KafkaConfig}
	for key, value := range p.opt.Overrides { // Load rejects an unknown key only as an override
		in.Overrides = append(in.Overrides, key+"="+value)
	}
	_, notices, err := config.Load(in)
	if err != nil {
		return err
	}
	for _, n := range notices {
		p.notef("%s has no effect. %s", n.Key, n.Text)
	}
	return errors.Join(checkCluster(static, endpoints), config.CheckAuthorizer(static), checkSASL(ctx, static, endpoints))
}

// checkCluster validates the inter-node configs and the cluster secret. A secret file that only the broker's user can
// read is checked when the broker starts.
func checkCluster(static config.Map, endpoints *config.Endpoints) error {
	cluster, err := config.ParseCluster(static, endpoints)
	if cluster == nil {
		return err
	}
	source, text := config.ClusterSecret.Name, config.ClusterSecret.In(static)
	if path := config.ClusterSecretFile.In(static); path != "" {
		contents, err := os.ReadFile(path)
		if err != nil {
			return nil
		}
		source, text = path, string(contents)
	} else if text == "" {
		return nil
	}
	if _, err := cluster.ParseSecrets(text); err != nil {
		return fmt.Errorf("%s %w", source, err)
	}
	return nil
}

// checkSASL rejects SASL listeners that Jocko cannot serve, such as those with Kerberos. It skips listeners that
// would download OAuth keys.
func checkSASL(ctx context.Context, static config.Map, endpoints *config.Endpoints) error {
	for _, e := range endpoints.Listen {
		mechanisms := config.SASLEnabledMechanisms.In(config.ForListener(static, e.Name))
		if !e.Protocol.UsesSASL() || slices.Contains(mechanisms, sasl.OAuthBearer) && !slices.Contains(mechanisms, "GSSAPI") {
			continue
		}
		opt := sasl.Options{Now: time.Now, ReadFile: os.ReadFile, Logger: slog.New(slog.DiscardHandler)}
		if _, err := sasl.NewServer(ctx, static, e.Name, opt); err != nil {
			return fmt.Errorf("listener %s: %w", e.Name, err)
		}
	}
	return nil
}
