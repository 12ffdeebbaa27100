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

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/kafkaenv"
	"github.com/travisjeffery/jocko/internal/config/provider"
	"github.com/travisjeffery/jocko/internal/node"
)

// readKafkaConfig reads the node's server.properties. The import needs it, because the metadata has no static
// configs such as the retention time or the authorizer.
func (p *Plan) readKafkaConfig() (config.Map, error) {
	p.KafkaConfig = p.opt.Config
	if p.KafkaConfig == "" {
		p.KafkaConfig = findKafkaConfig(p.opt.From[0], p.Node)
	}
	if p.KafkaConfig == "" && p.dirs[0].meta.isLegacy && !slices.ContainsFunc(p.opt.From, hasMetadataLog) {
		return nil, fmt.Errorf("%w. If it was migrated, give its configuration with --config", zooKeeperModeError(p.opt.From[0]))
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
	p.role = config.RoleOf(kafka)
	switch id := kafkaNodeID(kafka); {
	case !config.ProcessRoles.IsSet(kafka) && kafka["zookeeper.connect"] != "":
		return nil, zooKeeperModeError(p.KafkaConfig)
	case id != strconv.Itoa(int(p.Node)):
		return nil, fmt.Errorf("%s has node.id %q, but %s belongs to node %d", p.KafkaConfig, id, p.opt.From[0], p.Node)
	case !config.ProcessRoles.IsSet(kafka):
		return nil, fmt.Errorf("%s has no process.roles: give the file that Kafka ran with", p.KafkaConfig)
	case p.role != config.ControllerOnly && len(config.Dirs(kafka)) != len(p.opt.From):
		return nil, fmt.Errorf("%s lists the log directories %v: give each with --from", p.KafkaConfig, config.Dirs(kafka))
	}
	if dir := config.MetadataLogDir.In(kafka); dir != "" && hasMetadataLog(dir) && !slices.Contains(p.opt.From, dir) {
		p.opt.Metadata = append([]string{dir}, p.opt.Metadata...)
	}
	return maps.Clone(kafka), nil // restoreReferences would take a change for a resolved reference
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
				dirs := append(config.Dirs(kafka), config.MetadataLogDir.In(kafka))
				return err != nil || kafka["process.roles"] == "" || kafkaNodeID(kafka) != strconv.Itoa(int(node)) ||
					!slices.ContainsFunc(dirs, func(dir string) bool { return dir != "" && vfs.Resolve(dir) == vfs.Resolve(logDir) })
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
	b, err := textfile.Read(name)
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
	removeKRaftKeys(static)
	var controllerPort string
	if p.voters == nil {
		controllerPort = removeRoles(static)
	} else {
		p.addQuorumKeys(static)
	}
	static[config.LogDirs.Name] = strings.Join(p.opt.To, ",")
	if cordoned := config.CordonedLogDirs.In(kafka); len(cordoned) > 0 {
		for i, dir := range cordoned {
			if at := slices.IndexFunc(p.opt.From, func(from string) bool { return vfs.Resolve(from) == vfs.Resolve(dir) }); at >= 0 {
				cordoned[i] = p.opt.To[at]
			}
		}
		static[config.CordonedLogDirs.Name] = strings.Join(cordoned, ",")
	}
	p.addKafkaDefaults(static, img)
	// Make the configs match the existing topics, whose partition counts determine the coordinator of each key.
	for topic, key := range map[string]config.Int{
		"__consumer_offsets": config.OffsetsTopicNumPartitions, "__transaction_state": config.TransactionStateLogNumPartitions,
		"__share_group_state": config.ShareCoordinatorStateTopicNumPartitions,
	} {
		if t := img.Topic(topic); t != nil {
			static[key.Name] = strconv.Itoa(len(t.Partitions))
		}
	}
	isCluster := p.voters != nil || img.BrokerCount() > 1
	switch {
	case p.opt.SecretFile == "":
	case isCluster:
		static[config.ClusterSecretFile.Name] = p.opt.SecretFile
	default:
		p.notef("--secret-file has no effect, because the cluster has only one broker")
	}
	maps.Copy(static, p.opt.Overrides)
	if err := p.addScriptSettings(static); err != nil {
		return static, err
	}
	endpoints, err := config.ParseEndpoints(static)
	switch {
	case err != nil:
	case p.voters == nil && isCluster:
		err = p.addClusterKeys(static, endpoints, img, controllerPort)
	case p.voters != nil && p.role == config.BrokerOnly:
		p.avoidSharedPort(static, endpoints, img)
	}
	if err != nil {
		return static, err
	}
	return static, p.checkStartup(ctx, static, img)
}

// addScriptSettings adds the paths of the JAAS file and krb5.conf, which Kafka takes from KAFKA_OPTS instead of server.properties.
func (p *Plan) addScriptSettings(static config.Map) error {
	settings, err := kafkaenv.ScriptSettings(static, os.Environ())
	if err != nil {
		return err
	}
	for _, s := range settings {
		if static[s.Key], err = filepath.Abs(s.Value); err != nil {
			return err
		}
		p.notef("setting %s=%s, as the variable %s does for Kafka", s.Key, static[s.Key], s.From)
	}
	return nil
}

// addKafkaDefaults keeps Kafka's behavior where Jocko's default differs. A key goes only to the role that decides it,
// because it would otherwise override the value of the other role.
func (p *Plan) addKafkaDefaults(static config.Map, img *metadata.Image) {
	clusterDefaults := img.Config(metadata.Resource{Type: metadata.BrokerResource})
	setDefault := func(key, value string) {
		if static[key] == "" && clusterDefaults[key] == "" {
			static[key] = value
		}
	}
	role := config.RoleOf(static)
	if role != config.BrokerOnly {
		setDefault(config.AutoBalanceEnable.Name, "false")
		setDefault(config.DefaultReplicationFactor.Name, "1")
	}
	if role != config.ControllerOnly {
		setDefault(config.MinInsyncReplicas.Name, "1")
		setDefault(config.Listeners.Name, "PLAINTEXT://:9092")
	} else if key := config.MinInsyncReplicas.Name; static[key] != "" && clusterDefaults[key] == "" {
		p.notef("dropping the controller's %s, because Kafka applied the brokers' value", key)
		delete(static, key)
	}
}

// removeKRaftKeys removes the KRaft quorum, the security settings of its listeners, and the leftovers of a migration from
// ZooKeeper.
func removeKRaftKeys(static config.Map) {
	prefixes := []string{"controller.quorum.", "zookeeper.", "password.encoder."}
	for _, name := range config.ControllerListenerNames.In(static) {
		prefixes = append(prefixes, "listener.name."+strings.ToLower(name)+".")
	}
	maps.DeleteFunc(static, func(key, _ string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
	})
	for _, key := range []string{"sasl.mechanism.controller.protocol", "early.start.listeners", config.MetadataLogDir.Name, config.LogDir.Name} {
		delete(static, key)
	}
}

// removeRoles removes process.roles and the controller listeners. It returns the port of such a listener, or "".
func removeRoles(static config.Map) (controllerPort string) {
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
	delete(static, config.ProcessRoles.Name)
	delete(static, config.ControllerListenerNames.Name)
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
		static[config.ClusterListener.Name] = net.JoinHostPort(listener.Host, strconv.Itoa(int(self.Port)+config.SharedHostPortOffset))
	}
	maps.Copy(static, p.opt.Overrides)
	return nil
}

// checkStartup runs the validation of a starting node, and notes its warnings and the keys that have no effect.
func (p *Plan) checkStartup(ctx context.Context, static config.Map, img *metadata.Image) error {
	written, err := provider.Resolve(p.restoreReferences(static), os.Environ()) // as the node will read it
	if err != nil {
		return err
	}
	in := config.Input{File: config.FormatProperties(written), FileName: p.KafkaConfig}
	for key, value := range p.opt.Overrides { // Load rejects an unknown key only as an override
		in.Overrides = append(in.Overrides, key+"="+value)
	}
	loaded, notices, err := config.Load(in)
	if err != nil {
		return err
	}
	for _, n := range notices {
		p.notef("%s has no effect. %s", n.Key, n.Text)
	}
	var warnings strings.Builder
	handler := slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn})
	err = node.Check(ctx, loaded, img, node.Env{Logger: slog.New(handler)})
	for line := range strings.Lines(warnings.String()) {
		_, text, _ := strings.Cut(strings.TrimSpace(line), slog.MessageKey+"=")
		p.notef("the node will log %s", text)
	}
	switch {
	case errors.Is(err, config.ErrNoClusterSecret):
		return errors.New("a cluster needs a secret: put the same long random string in a file on every node " +
			"(openssl rand -base64 32), and give it with --secret-file")
	case err != nil:
		return fmt.Errorf("the node would not start (--override changes a key of %s): %w", p.KafkaConfig, err)
	}
	return nil
}
