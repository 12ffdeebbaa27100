package config

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Keys for multi-node clusters.
var (
	ClusterID = Text{declare(Brokers, Key{
		Name: "cluster.id", Type: TypeString, Null: true, Importance: Low, JockoOnly: true,
		Rule: Rule{"up to 64 letters, digits and characters of `-_.+/=`", checkClusterID},
		Doc:  "ID to give a new cluster instead of a random one, like the argument of kafka-storage.sh format. A node does not start in a cluster that has a different ID.",
	})}
	ClusterListener = Text{declare(Brokers, Key{
		Name: "cluster.listener", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Doc: "Address (host:port) to listen on for inter-node RPC. Defaults to the host of the inter-broker listener and the next port that no client listener uses (9093). With controller.quorum.voters, a controller uses its controller listener. A node that is only a broker then uses the controllers' port or, if it may share a controller's host, its inter-broker port plus 1000. If another node on the same host needs the default port, a broker-only node or a container uses its inter-broker port plus 1234.",
	})}
	ClusterAdvertisedHost = Text{declare(Brokers, Key{
		Name: "cluster.advertised.host", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Doc: "Host name or address advertised to other nodes. Defaults to the host of cluster.listener or, if that is all interfaces, the advertised host of the inter-broker listener.",
	})}
	SerfListener = Text{declare(Brokers, Key{
		Name: "serf.listener", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Doc: "Address (host:port) to listen on for Serf node discovery, over TCP and UDP. Defaults to the host of cluster.listener and its port minus 1147 (7946). Nodes that discover each other through controller.quorum.voters gossip on the controller port instead, unless this key or cluster.listener is set.",
	})}
	ClusterJoin = List{declare(Brokers, Key{
		Name: "cluster.join", Type: TypeList, Importance: High, JockoOnly: true,
		Doc: "Nodes to contact to join the cluster, as the host or host:port of their serf.listener. Without a port, both 7946 and the port of this node's serf.listener are tried. One reachable node is enough. A name may resolve to several addresses, and all nodes may use the same list. Also set by --join.",
	})}
	ClusterBootstrapExpect = Int{declare(Brokers, Key{
		Name: "cluster.bootstrap.expect", Type: TypeInt, Default: "1", Rule: between(1, 100),
		Importance: High, JockoOnly: true,
		Doc: "Number of nodes with the controller role that must discover each other to bootstrap a new cluster. A node that finds an existing cluster joins it instead. With the value 1 and cluster.join set, the node only joins. Also set by --bootstrap-expect.",
	})}
	ClusterSecret = Text{declare(Brokers, Key{
		Name: "cluster.secret", Type: TypePassword, Null: true, Importance: High, JockoOnly: true,
		Doc: "Shared secret that authenticates and encrypts inter-node traffic. Required unless cluster.listener and serf.listener are bound to loopback, and must then be random and at least 12 characters long; use 20 or more. During a rotation it is followed by lines of the form \"accept: SECRET\".",
	})}
	ClusterSecretFile = Text{declare(Brokers, Key{
		Name: "cluster.secret.file", Type: TypeString, Null: true, Importance: High, JockoOnly: true,
		Doc: "File that contains cluster.secret. Leading and trailing whitespace is ignored. It is reloaded when it changes.",
	})}
	ClusterReplicationEncryption = Bool{declare(Brokers, Key{
		Name: "cluster.replication.encryption", Type: TypeBoolean, Default: "true", Importance: Low, JockoOnly: true,
		Doc: "Whether replicated records are encrypted. If two brokers both set it to false, they authenticate each other with TLS and then replicate in plaintext, which anyone on the network path can read and modify. All other inter-node traffic stays encrypted.",
	})}
	ClusterCertificateFile = Text{declare(Brokers, Key{
		Name: "cluster.certificate.file", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Doc: "PEM file with this node's certificate for cluster.listener, used instead of one derived from cluster.secret. It is reloaded when it changes, as are the key and authorities files.",
	})}
	ClusterKeyFile = Text{declare(Brokers, Key{
		Name: "cluster.key.file", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Doc: "PEM file with the private key of cluster.certificate.file.",
	})}
	ClusterAuthoritiesFile = Text{declare(Brokers, Key{
		Name: "cluster.authorities.file", Type: TypeString, Null: true, Importance: Medium, JockoOnly: true,
		Doc: "PEM file with the certificate authorities trusted for other nodes. They should issue certificates only to this cluster.",
	})}
)

var clusterIDPattern = regexp.MustCompile(`^[\w.+/=-]{0,64}$`)

func checkClusterID(_ string, _ any, text string) (shown, reason string) {
	if !clusterIDPattern.MatchString(strings.TrimSpace(text)) {
		return text, "Want up to 64 letters, digits and characters of -_.+/="
	}
	return "", ""
}

// OwnHostname is the value of Cluster.Advertised that stands for the host's name.
const OwnHostname = "0.0.0.0"

// Cluster holds a node's inter-node addresses and bootstrap settings.
type Cluster struct {
	Listen     Endpoint // inter-node RPC; Name is empty
	Gossip     Endpoint // Serf; Name is empty
	Advertised string   // host advertised to other nodes; if empty, that of the inter-broker listener
	Join       []string
	// Tunnel is set if gossip reaches this node through Listen. Join then has the Listen addresses of the seeds.
	Tunnel bool
	// Expect is the number of nodes that bootstrap a cluster, or 0 if this node only joins.
	Expect int
	// SpareListen and SpareGossip replace Listen and Gossip where another node on the host needs those. They follow from the
	// inter-broker port, which no other node has. Their ports are 0 if the address was configured.
	SpareListen, SpareGossip Endpoint
}

// ParseCluster parses the cluster keys. It returns nil for a standalone node, which sets none of them and lists no
// other node in a KRaft quorum.
//
// A malformed address is an *Error. It also fails if a KRaft quorum cannot be converted, if the secret and certificate
// keys contradict each other, or if other hosts could connect and there is no secret.
func ParseCluster(l Lookup, clients *Endpoints) (*Cluster, error) {
	derived, err := deriveDiscovery(l)
	if err != nil {
		return nil, err
	}
	tunnel := derived != nil && canTunnel(l)
	given := l
	l = withDefaults{l, derived}
	if RoleOf(l) == Combined && !slices.ContainsFunc([]*Key{
		ClusterListener.Key, SerfListener.Key, ClusterJoin.Key, ClusterBootstrapExpect.Key,
		ClusterAdvertisedHost.Key,
	}, func(k *Key) bool { return k.IsSet(l) }) {
		return nil, nil
	}
	c := &Cluster{
		Join: ClusterJoin.In(l), Expect: ClusterBootstrapExpect.In(l),
		Advertised: ClusterAdvertisedHost.In(l), Tunnel: tunnel,
	}
	if c.Expect == 1 && len(c.Join) > 0 || RoleOf(l) == BrokerOnly {
		c.Expect = 0
	}
	for _, node := range c.Join {
		if _, port, err := net.SplitHostPort(node); err == nil && !isPort(port) { // An entry without a port is a host.
			return nil, &Error{Key: ClusterJoin.Name, Value: node, Reason: "Want host or host:port"}
		}
	}
	if c.Listen, err = parseClusterListener(l, clients); err != nil {
		return nil, err
	}
	if c.Gossip, err = parseAddress(l, SerfListener, c.Listen, serfPortOffset); err != nil {
		return nil, err
	}
	if ClusterListener.In(l) == "" {
		c.Listen.Port = nextUnusedPort(c.Listen.Port, append(slices.Clip(clients.Listen), c.Gossip))
	}
	if SerfListener.In(l) == "" {
		c.Gossip.Port = nextUnusedPort(c.Gossip.Port, append(slices.Clip(clients.Listen), c.Listen))
	}
	if len(clients.Listen) > 0 && (derived == nil || RoleOf(l) == BrokerOnly) { // a quorum's list fixes its members' ports
		c.deriveSpares(given, clients)
	}
	if c.Advertised == "" {
		c.Advertised = c.Listen.Host
	}
	if c.Advertised == "" && len(clients.Listen) == 0 {
		c.Advertised = OwnHostname
	}
	return c, c.checkSecret(l)
}

// sparePortOffset is the distance of the spare ports from the inter-broker port. It is not round, because the distances
// between the client ports of one host are.
const sparePortOffset = 1234

// deriveSpares sets the spare of each inter-node address that l does not configure.
func (c *Cluster) deriveSpares(l Lookup, clients *Endpoints) {
	port := clients.Listen[clients.InterBrokerIndex()].Port
	if ClusterListener.In(l) == "" {
		c.SpareListen = Endpoint{Host: c.Listen.Host, Port: nextUnusedPort(offsetPort(port, sparePortOffset), clients.Listen)}
	}
	if SerfListener.In(l) == "" {
		c.SpareGossip = Endpoint{Host: c.Gossip.Host, Port: nextUnusedPort(offsetPort(port, -sparePortOffset), clients.Listen)}
	}
}

// parseClusterListener parses cluster.listener. Its default follows from the inter-broker listener, or is the controller
// listener of a dedicated controller.
func parseClusterListener(l Lookup, clients *Endpoints) (Endpoint, error) {
	if len(clients.Listen) > 0 {
		return parseAddress(l, ClusterListener, clients.Listen[clients.InterBrokerIndex()], 1)
	}
	controller, found := findControllerEndpoint(l, Listeners)
	if !found && ClusterListener.In(l) == "" {
		return Endpoint{}, errors.New("process.roles is controller, but this node has no address: set cluster.listener")
	}
	return parseAddress(l, ClusterListener, controller, 0)
}

// offsetPort returns port plus offset, or 0 (any free port) if port is 0 or the sum is out of range.
func offsetPort(port, offset int) int {
	if sum := port + offset; port != 0 && sum > 0 && sum < 1<<16 {
		return sum
	}
	return 0
}

// parseAddress parses the host:port in key. If it is empty, the result has the host of base and its port plus
// portOffset, or port 0 if the base port is 0.
func parseAddress(l Lookup, key Text, base Endpoint, portOffset int) (Endpoint, error) {
	value := key.In(l)
	if value == "" {
		return normalizeWildcard(Endpoint{Host: base.Host, Port: offsetPort(base.Port, portOffset)}), nil
	}
	host, port, err := net.SplitHostPort(value)
	n, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil {
		return Endpoint{}, &Error{Key: key.Name, Value: value, Reason: "Want host:port"}
	}
	return normalizeWildcard(Endpoint{Host: host, Port: int(n)}), nil
}

// nextUnusedPort returns the lowest port at or above port that none of the listeners uses. It returns 0
// (any free port) if port is 0 or there is no such port.
func nextUnusedPort(port int, listeners []Endpoint) int {
	for port != 0 && slices.ContainsFunc(listeners, func(e Endpoint) bool { return e.Port == port }) {
		port = (port + 1) % (1 << 16)
	}
	return port
}

func isPort(s string) bool {
	n, err := strconv.ParseUint(s, 10, 16)
	return err == nil && n > 0
}

// normalizeWildcard represents "all interfaces" as an empty host.
func normalizeWildcard(e Endpoint) Endpoint {
	if e.Host == "0.0.0.0" || e.Host == "::" {
		e.Host = ""
	}
	return e
}

// ErrNoClusterSecret is wrapped by the error of ParseCluster if other hosts could join without authentication.
var ErrNoClusterSecret = errors.New("cluster.secret is missing")

// checkSecret rejects a configuration in which other hosts could connect as peers without authentication.
func (c *Cluster) checkSecret(l Lookup) error {
	files := 0
	for _, k := range []Text{ClusterCertificateFile, ClusterKeyFile, ClusterAuthoritiesFile} {
		if k.In(l) != "" {
			files++
		}
	}
	switch {
	case ClusterSecret.In(l) != "" && ClusterSecretFile.In(l) != "":
		return errors.New("cluster.secret and cluster.secret.file are both set: set one of them")
	case files != 0 && files != 3:
		return errors.New("cluster.certificate.file, cluster.key.file and cluster.authorities.file must be set together")
	case hasClusterSecret(l) || c.isOnLoopback():
		return nil
	case files == 3:
		return errors.New("cluster.secret is missing: certificates protect only cluster.listener, so serf.listener " +
			"still requires the secret")
	}
	return fmt.Errorf("%w: other hosts can reach cluster.listener (%s) or serf.listener (%s) "+
		"and could join the cluster. Set the same long random secret on all nodes, with cluster.secret.file "+
		"or JOCKO_CLUSTER_SECRET",
		ErrNoClusterSecret, c.Listen.Addr(), c.Gossip.Addr())
}

func hasClusterSecret(l Lookup) bool {
	return ClusterSecret.In(l) != "" || ClusterSecretFile.In(l) != ""
}

// isOnLoopback reports whether only this host can reach the inter-node ports.
func (c *Cluster) isOnLoopback() bool { return IsLoopback(c.Listen.Host) && IsLoopback(c.Gossip.Host) }

// IsLoopback reports whether host is localhost or a loopback address.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
