package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
)

// The keys of a node that has peers.
var (
	ClusterListener = Text{declare(Brokers, Key{
		Name: "cluster.listener", Type: TypeString, Null: true, Importance: Medium, Ours: true,
		Doc: "Address, host:port, on which the nodes of a cluster reach each other. Without it: the host of the inter-broker listener, and the next port that no client listener uses (9093).",
	})}
	ClusterAdvertisedHost = Text{declare(Brokers, Key{
		Name: "cluster.advertised.host", Type: TypeString, Null: true, Importance: Medium, Ours: true,
		Doc: "Host name or address at which other nodes reach this one. Without it: the host of cluster.listener, or, where that is all interfaces, the advertised host of the inter-broker listener.",
	})}
	SerfListener = Text{declare(Brokers, Key{
		Name: "serf.listener", Type: TypeString, Null: true, Importance: Medium, Ours: true,
		Doc: "Address, host:port, on which the nodes of a cluster find each other, by TCP and UDP. Without it: the host of cluster.listener, and the port 1147 below its own (7946).",
	})}
	ClusterJoin = List{declare(Brokers, Key{
		Name: "cluster.join", Type: TypeList, Importance: High, Ours: true,
		Doc: "Nodes of the cluster to join, host or host:port of their serf.listener. Without a port, both 7946 and the port of this node's serf.listener are tried. One that answers is enough. A name may have several addresses. All nodes can have the same list. Also --join.",
	})}
	ClusterBootstrapExpect = Int{declare(Brokers, Key{
		Name: "cluster.bootstrap.expect", Type: TypeInt, Default: "1", Rule: between(1, 100),
		Importance: High, Ours: true,
		Doc: "Nodes that begin a new cluster together, when so many see each other. A node that finds a cluster joins that instead. 1 with cluster.join only joins. Also --bootstrap-expect.",
	})}
	ClusterSecret = Text{declare(Brokers, Key{
		Name: "cluster.secret", Type: TypePassword, Null: true, Importance: High, Ours: true,
		Doc: "Secret that the nodes of a cluster share: it authenticates and encrypts all that they say to each other. Needed as soon as others than this machine reach them.",
	})}
	ClusterSecretFile = Text{declare(Brokers, Key{
		Name: "cluster.secret.file", Type: TypeString, Null: true, Importance: High, Ours: true,
		Doc: "File that holds cluster.secret. Space and line ends around it don't count.",
	})}
	ClusterCertificateFile = Text{declare(Brokers, Key{
		Name: "cluster.certificate.file", Type: TypeString, Null: true, Importance: Medium, Ours: true,
		Doc: "PEM file with this node's certificate for cluster.listener, in place of one made from cluster.secret. It is read again when it changes, as are the two files that belong to it.",
	})}
	ClusterKeyFile = Text{declare(Brokers, Key{
		Name: "cluster.key.file", Type: TypeString, Null: true, Importance: Medium, Ours: true,
		Doc: "PEM file with the private key of cluster.certificate.file.",
	})}
	ClusterAuthoritiesFile = Text{declare(Brokers, Key{
		Name: "cluster.authorities.file", Type: TypeString, Null: true, Importance: Medium, Ours: true,
		Doc: "PEM file with the authorities whose certificates other nodes may show. They should issue to this cluster alone.",
	})}
)

// Cluster is how a node reaches its peers.
type Cluster struct {
	Listen     Endpoint // of the cluster listener; its Name is empty
	Gossip     Endpoint // of Serf; likewise
	Advertised string   // host that other nodes are told, "": that of the inter-broker listener
	Join       []string
	// Expect is how many nodes begin a cluster together; 0: this one only joins.
	Expect int
}

// ParseCluster reads the keys of the cluster. It returns nil for a node that is to be alone: one that
// sets none of them.
func ParseCluster(l Lookup, clients *Endpoints) (*Cluster, error) {
	if !slices.ContainsFunc([]*Key{
		ClusterListener.Key, SerfListener.Key, ClusterJoin.Key, ClusterBootstrapExpect.Key,
		ClusterAdvertisedHost.Key,
	}, func(k *Key) bool { return k.IsSet(l) }) {
		return nil, nil
	}
	c := &Cluster{
		Join: ClusterJoin.In(l), Expect: ClusterBootstrapExpect.In(l),
		Advertised: ClusterAdvertisedHost.In(l),
	}
	if c.Expect == 1 && len(c.Join) > 0 {
		c.Expect = 0
	}
	for _, node := range c.Join {
		if _, port, err := net.SplitHostPort(node); err == nil && !isPort(port) { // else it is a host
			return nil, &Error{Key: ClusterJoin.Name, Value: node, Reason: "Want host or host:port"}
		}
	}
	var err error
	inter := clients.Listen[clients.InterBrokerIndex()]
	if c.Listen, err = address(l, ClusterListener, inter, 1); err != nil {
		return nil, err
	}
	if c.Gossip, err = address(l, SerfListener, c.Listen, -1147); err != nil {
		return nil, err
	}
	if ClusterListener.In(l) == "" {
		c.Listen.Port = nextUnusedPort(c.Listen.Port, append(slices.Clip(clients.Listen), c.Gossip))
	}
	if SerfListener.In(l) == "" {
		c.Gossip.Port = nextUnusedPort(c.Gossip.Port, append(slices.Clip(clients.Listen), c.Listen))
	}
	if c.Advertised == "" {
		c.Advertised = c.Listen.Host
	}
	return c, c.checkSecret(l)
}

// address is the value of a key, or what lies beside another address: any free port beside any free
// port.
func address(l Lookup, key Text, beside Endpoint, by int) (Endpoint, error) {
	value := key.In(l)
	if value == "" {
		e := Endpoint{Host: beside.Host}
		if port := beside.Port + by; beside.Port != 0 && port > 0 && port < 1<<16 {
			e.Port = port
		}
		return everywhere(e), nil
	}
	host, port, err := net.SplitHostPort(value)
	n, bad := strconv.ParseUint(port, 10, 16)
	if err != nil || bad != nil {
		return Endpoint{}, &Error{Key: key.Name, Value: value, Reason: "Want host:port"}
	}
	return everywhere(Endpoint{Host: host, Port: int(n)}), nil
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

// everywhere writes "all interfaces" in one way.
func everywhere(e Endpoint) Endpoint {
	if e.Host == "0.0.0.0" || e.Host == "::" {
		e.Host = ""
	}
	return e
}

// checkSecret refuses a node that strangers could talk to as if they were its peers.
func (c *Cluster) checkSecret(l Lookup) error {
	files := 0
	for _, k := range []Text{ClusterCertificateFile, ClusterKeyFile, ClusterAuthoritiesFile} {
		if k.In(l) != "" {
			files++
		}
	}
	secret := ClusterSecret.In(l) != "" || ClusterSecretFile.In(l) != ""
	switch {
	case ClusterSecret.In(l) != "" && ClusterSecretFile.In(l) != "":
		return errors.New("cluster.secret and cluster.secret.file are both set: set one of them")
	case files != 0 && files != 3:
		return errors.New("cluster.certificate.file, cluster.key.file and cluster.authorities.file belong together: set all of them, or none")
	case secret || IsLoopback(c.Listen.Host) && IsLoopback(c.Gossip.Host):
		return nil
	case files == 3:
		return errors.New("cluster.secret is missing: the certificates protect cluster.listener, and it protects serf.listener")
	}
	return fmt.Errorf("cluster.secret is missing: other machines reach cluster.listener (%s) or serf.listener (%s), and could make "+
		"themselves members. Give all nodes the same long random secret, with cluster.secret.file or JOCKO_CLUSTER_SECRET",
		c.Listen.Addr(), c.Gossip.Addr())
}

// IsLoopback reports whether only this machine reaches a host to listen on.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
