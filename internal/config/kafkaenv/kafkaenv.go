// Package kafkaenv loads a broker's configuration the way the apache/kafka, Confluent and Bitnami container images do:
// from KAFKA_* and KAFKA_CFG_* variables, CLUSTER_ID, and files mounted at those images' paths.
//
// Clients and build tools use the KAFKA_ prefix too. Outside Jocko's image, the variables therefore apply only if one
// of them defines a broker; see definesBroker.
package kafkaenv

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/provider"
)

// ImageVariable is set to "true" in Jocko's container image. It is not a config.
const ImageVariable = "JOCKO_CONTAINER"

// TopicsVariable lists the topics to create at startup.
const TopicsVariable = "KAFKA_CREATE_TOPICS"

// mountedApplyFile is the default of apply.file in the image, if it exists.
const mountedApplyFile = "/etc/jocko/apply.yaml"

const (
	prefix        = "KAFKA_"
	bitnamiPrefix = "KAFKA_CFG_"
)

// Host is the machine or container that the broker runs on.
type Host struct {
	Root    string                 // prefix of the images' fixed paths; "" except in tests
	IsLocal func(name string) bool // reports whether a host name resolves only to this host
}

// Result is a loaded configuration.
type Result struct {
	Static  config.Map
	Notices []config.Notice
	Ignored []string          // sorted names of the JVM, Kubernetes service and image variables that were skipped
	Users   map[string]string // passwords of the SCRAM users to create in a cluster that has none
	// Topics and TopicSeparator are the values of TopicsVariable and its separator variable.
	Topics, TopicSeparator string
	// ZooKeeper is not nil if the broker must run under its RunAlone.
	ZooKeeper *ZooKeeper
}

// Load is like config.Load, but also applies the Kafka images' variables in in.Environ. It writes nothing.
//
// Besides the errors of config.Load and provider.Resolve, it fails for a security setting that would not be enforced,
// for a mounted file that cannot be read and, in the image, if the node would start empty while a volume holds Apache
// Kafka's or its own data.
func Load(in config.Input, host Host) (Result, error) {
	l := newLoader(host, in.Environ)
	others := slices.DeleteFunc(slices.Clone(in.Environ), func(v string) bool { return strings.HasPrefix(v, ImageVariable+"=") })
	in.Environ = others
	in.Resolve = func(values config.Map) (config.Map, error) { return provider.Resolve(values, others) }
	l.inImage = l.vars[ImageVariable] == "true"
	if l.inImage || l.definesBroker() {
		if err := errors.Join(l.readMountedFile(&in), l.translateVariables()); err != nil {
			return Result{}, err
		}
		in.Settings = l.settings
		in.Complete = l.complete
	} else {
		l.reportUnapplied()
		in.Complete = l.completeFromScriptVariables
	}
	static, notices, err := config.Load(in)
	l.Static = static
	l.Notices = append(l.Notices, notices...)
	return l.Result, err
}

// loader translates an environment in two steps (decision 0046). translateVariables converts the variables that name a
// key. config.Load merges those with the other sources and calls complete, which derives the keys that are still unset.
type loader struct {
	Host
	Result
	vars     map[string]string // the environment
	inImage  bool              // the process runs in Jocko's image
	bitnami  bool              // the environment was written for Bitnami's image
	settings []config.Setting  // from translateVariables; a later one overrides an earlier one

	values  config.Map       // from all sources; set by complete
	derived []config.Setting // for keys that no source sets
}

func newLoader(host Host, environ []string) *loader {
	l := &loader{Host: host, vars: make(map[string]string)}
	for _, v := range environ {
		name, value, _ := strings.Cut(v, "=")
		l.vars[name] = value
	}
	return l
}

// sortedNames returns the variables' names in order, which makes settings and errors deterministic.
func (l *loader) sortedNames() []string { return slices.Sorted(maps.Keys(l.vars)) }

// brokerKeys identify a broker's environment: no client has them, and nearly every broker sets at least one.
var brokerKeys = []string{
	"node.id", "process.roles", "listeners", "advertised.listeners", "log.dirs", "controller.quorum.voters",
	"controller.quorum.bootstrap.servers", "authorizer.class.name",
}

// definesBroker reports whether the environment was written for a Kafka broker.
func (l *loader) definesBroker() bool {
	for name, value := range l.vars {
		if value != "" && strings.HasPrefix(name, prefix) && !isIgnored(name, value) &&
			(strings.HasPrefix(name, bitnamiPrefix) || slices.Contains(brokerKeys, keyOf(name))) {
			return true
		}
	}
	return false
}

// reportUnapplied adds a notice for each variable that names a broker config, unless clients have that config too.
func (l *loader) reportUnapplied() {
	for _, name := range l.sortedNames() {
		key := keyOf(name)
		shared := key != config.SASLEnabledMechanisms.Name && key != "ssl.client.auth" &&
			(strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl."))
		isConfig := config.BrokerKey(key) != nil || name == TopicsVariable
		if strings.HasPrefix(name, prefix) && l.vars[name] != "" && isConfig && !shared {
			l.Notices = append(l.Notices, config.Notice{
				Key: key, From: name, Text: "Outside the container image, KAFKA_ variables " +
					"apply only if one of them defines a broker, such as KAFKA_NODE_ID. Set that, or use the JOCKO_ prefix.",
			})
		}
	}
}

var (
	// unescape maps the part of a name after its prefix to a key. Longer sequences come first.
	unescape = strings.NewReplacer("___", "-", "__", "_", "_", ".")

	// bitnamiListeners restores the underscores that Bitnami's image allows without escaping.
	bitnamiListeners = strings.NewReplacer("name.sasl.ssl.", "name.sasl_ssl.", "name.sasl.plaintext.", "name.sasl_plaintext.")

	// aliases maps the variables whose names are not those of their keys.
	aliases = map[string]string{
		"CLUSTER_ID": "cluster.id", "KAFKA_KRAFT_CLUSTER_ID": "cluster.id", "KAFKA_LOGS_DIRS": "log.dirs",
		"KAFKA_SEGMENT_BYTES": "log.segment.bytes", "KAFKA_MAX_MESSAGE_BYTES": "message.max.bytes",
	}
)

// keyOf returns the config key that a variable names.
func keyOf(name string) string {
	if key, ok := aliases[name]; ok {
		return key
	}
	rest, bitnami := strings.CutPrefix(name, bitnamiPrefix)
	key := unescape.Replace(strings.ToLower(strings.TrimPrefix(rest, prefix)))
	if restored := bitnamiListeners.Replace(key); bitnami && config.BrokerKey(restored) != nil {
		return restored
	}
	return key
}

var (
	// ignored matches the variables for the JVM, for the images' own scripts and client files, and for Confluent's REST
	// proxy, and those that Kubernetes sets for a Service whose name starts with "kafka".
	ignored = regexp.MustCompile(`^KAFKA_((.*_)?OPTS|(JMX|LOG4J|TOOLS_LOG4J|REST)_.*|HOME|VERSION|DEBUG|DATA_DIRS|` +
		`ENABLE_KRAFT|INITIAL_CONTROLLERS|SKIP_KRAFT_STORAGE_INIT|CLIENT_(LISTENER(_NAME)?|SASL_MECHANISM)|` +
		`CONTROLLER_(USER|PASSWORD)(_FILE)?|PORT|(.*_)?(SERVICE_(HOST|PORT(_.*)?)|PORT_\d+_(TCP|UDP|SCTP)(_.*)?))$`)
	// commandVariable matches the commands with which wurstmeister/kafka computes configs.
	commandVariable = regexp.MustCompile(`^(HOSTNAME|PORT|BROKER_ID|RACK)_COMMAND$`)
	serviceURL      = regexp.MustCompile(`^(tcp|udp|sctp)://`)
)

// isIgnored reports whether a variable has the prefix but is not meant for the broker. The value distinguishes a
// Kubernetes Service's port variable, which holds a URL, from a config that ends in ".port".
func isIgnored(name, value string) bool {
	return ignored.MatchString(name) || strings.HasSuffix(name, "_PORT") && serviceURL.MatchString(value)
}

// translateVariables converts the variables that set keys directly to l.settings. It returns all errors joined. An
// unknown key is an error only if it concerns security, because the images accept any variable.
func (l *loader) translateVariables() error {
	errs := []error{l.readFileVariables(), l.checkJavaOptions()}
	var plain []config.Setting
	for _, name := range l.sortedNames() {
		key := keyOf(name)
		value := trimValue(key, l.vars[name])
		switch {
		case l.inImage && value != "" && commandVariable.MatchString(name):
			errs = append(errs, fmt.Errorf("%s is not supported: set the value itself", name))
		case !strings.HasPrefix(name, prefix) && aliases[name] == "": // not Kafka's
		case name == TopicsVariable:
			l.Topics = value
		case name == TopicsVariable+"_SEPARATOR":
			l.TopicSeparator = value
		case secretVariable.MatchString(name): // see deriveTLS
		case bitnamiVariable.MatchString(name):
			l.bitnami = true
		case isIgnored(name, value):
			l.Ignored = append(l.Ignored, name)
		case value == "" && (key == config.ClusterID.Name || key == zooKeeperKey || slices.Contains(brokerKeys, key)):
			// An empty value means unset.
		case strings.HasSuffix(name, "_COMMAND"): // some images run it to compute the value
			errs = append(errs, fmt.Errorf("%s is not supported: set the value itself", name))
		case config.IsUnknownSecurityKey(key):
			errs = append(errs, fmt.Errorf("%s is set, but %s is not supported, and ignoring it could leave the broker "+
				"unprotected. In a variable's name, write __ for an underscore and ___ for a hyphen", name, key))
		case strings.HasPrefix(name, bitnamiPrefix):
			// Files for the other images often have a stray KAFKA_CFG_ variable, but not for these keys.
			l.bitnami = l.bitnami || slices.Contains(brokerKeys, key) || key == config.ControllerListenerNames.Name
			l.settings = append(l.settings, config.Setting{Key: key, Value: unescapeValue(value), From: name})
		default:
			plain = append(plain, config.Setting{Key: key, Value: unescapeValue(value), From: name})
		}
	}
	l.settings = append(l.settings, plain...) // As in Bitnami's image, KAFKA_X overrides KAFKA_CFG_X.
	return errors.Join(errs...)
}

// trimValue removes stray characters that some of the images tolerate.
func trimValue(key, value string) string {
	switch key {
	case config.Listeners.Name, config.AdvertisedListeners.Name, "listener.security.protocol.map":
		return strings.TrimRight(value, ", ") // Testcontainers for .NET appends a list that may be empty
	case config.ClusterID.Name:
		return strings.Trim(value, `"'`) // Compose keeps the quotes of NAME="value"
	}
	return value
}

// unescapeValue interprets backslashes as in a properties file, because that is where the images write the value.
func unescapeValue(value string) string {
	if !strings.Contains(value, `\`) {
		return value
	}
	if p, err := config.ParseProperties([]byte("k=" + value)); err == nil && len(p) == 1 {
		return p["k"]
	}
	return value
}

// bitnamiDirs returns the directories in which Bitnami's image expects configuration files, by precedence.
func (l *loader) bitnamiDirs() []string {
	mounted := l.vars["KAFKA_MOUNTED_CONF_DIR"]
	if mounted == "" {
		mounted = l.Root + "/bitnami/kafka/config"
	}
	return []string{mounted, l.Root + "/opt/bitnami/kafka/config"}
}

// findFile returns the path of name in the first directory that has it or cannot be searched, or "". An unsearchable
// directory counts, so that reading the file fails instead of its settings being dropped silently.
func findFile(dirs []string, name string) string {
	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, os.ErrNotExist) {
			return filepath.Join(dir, name)
		}
	}
	return ""
}

// readMountedFile reads the server.properties that a Kafka image would use, unless in already has a file.
func (l *loader) readMountedFile(in *config.Input) (err error) {
	if !l.inImage || in.FileName != "" {
		return nil
	}
	if dir := l.Root + "/docker-entrypoint-initdb.d"; findFile([]string{dir}, ".") != "" {
		l.Notices = append(l.Notices, config.Notice{Key: "init scripts", From: dir, Text: "They are not run."})
	}
	in.FileName = findFile(append(l.bitnamiDirs(), l.Root+"/mnt/shared/config"), "server.properties")
	if in.FileName != "" {
		in.File, err = textfile.Read(in.FileName)
	}
	return err
}

// complete returns the settings that the images derive from the others. It implements config.Input.Complete.
func (l *loader) complete(values config.Map) ([]config.Setting, error) {
	l.values = maps.Clone(values)
	if err := l.replaceZooKeeper(); err != nil {
		return nil, err
	}
	l.deriveLegacyListeners()
	l.deriveListeners()
	if len(l.settings) > 0 {
		// This selects Kafka's behavior where Jocko's defaults differ, such as automatic balancing.
		l.setDefault("process.roles", "broker,controller", "the image's default")
	}
	if l.inImage {
		l.setDefault(config.ApplyFile.Name, findFile([]string{l.Root}, mountedApplyFile), "the image's default")
	}
	l.recognizeOwnController()
	endpoints, err := config.ParseEndpoints(l.values)
	if err != nil {
		return l.derived, nil // config.Load reports it.
	}
	err = errors.Join(l.deriveTLS(endpoints.Listen), l.deriveSASL(endpoints.Listen), l.checkPlaintext(endpoints.Listen))
	if err == nil && l.inImage {
		err = l.selectLogDir()
	}
	return l.derived, err
}

// recognizeOwnController handles a sole controller that lists its own host name in controller.quorum.bootstrap.servers,
// while its listeners bind to all interfaces. It advertises that address, which shows that the entry is this node.
func (l *loader) recognizeOwnController() {
	servers := config.QuorumBootstrapServers.In(l.values)
	names := config.ControllerListenerNames.In(l.values)
	if len(servers) != 1 || len(names) == 0 || config.RoleOf(l.values) == config.BrokerOnly {
		return
	}
	if host, _, err := net.SplitHostPort(servers[0]); err != nil || config.IsLoopback(host) || !l.IsLocal(host) {
		return
	}
	advertised := append(config.AdvertisedListeners.In(l.values), names[0]+"://"+servers[0])
	l.derived = append(l.derived, config.Setting{Key: config.AdvertisedListeners.Name, Value: strings.Join(advertised, ",")})
}

// setDefault sets a key that has no value yet, unless value is empty. The first call for a key therefore wins. from
// names the source in errors.
func (l *loader) setDefault(key, value, from string) {
	if _, ok := l.values[key]; !ok && value != "" {
		l.values[key] = value
		l.derived = append(l.derived, config.Setting{Key: key, Value: value, From: from})
	}
}

// unset removes a key that has been replaced.
func (l *loader) unset(key string) {
	delete(l.values, key)
	l.derived = append(l.derived, config.Setting{Key: key})
}

var listenerHost = regexp.MustCompile(`://[^,]*:`)

// deriveListeners sets the defaults of the listener keys. As in Confluent's image, the listeners default to the
// advertised ones, bound to all interfaces. Only a standalone node advertises localhost by default, because that
// address is wrong for the peers and clients of a cluster.
func (l *loader) deriveListeners() {
	for _, s := range slices.Backward(l.settings) {
		if s.Key == config.AdvertisedListeners.Name {
			l.setDefault(config.Listeners.Name, listenerHost.ReplaceAllString(l.values[s.Key], "://:"), s.From)
		}
	}
	if l.inImage && !config.Listeners.IsSet(l.values) && config.RoleOf(l.values) != config.ControllerOnly {
		l.setDefault(config.Listeners.Name, "PLAINTEXT://:9092", "the image's default")
		if !l.hasClusterConfigs() && l.ZooKeeper == nil { // a file for ZooKeeper expects Kafka's default, the host name
			l.setDefault(config.AdvertisedListeners.Name, "PLAINTEXT://localhost:9092", "the image's default")
		}
	}
	// Otherwise clients could connect to the controller listener, which is often not secured.
	if len(l.settings) > 0 && slices.ContainsFunc(config.Listeners.In(l.values), func(e string) bool {
		return strings.HasPrefix(e, "CONTROLLER://")
	}) {
		l.setDefault(config.ControllerListenerNames.Name, "CONTROLLER", "the image's default")
	}
}
