package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// Kafka's keys for the members of a KRaft quorum. Jocko uses them only for discovery, and selects its own voters.
var (
	QuorumVoters = List{declare(Brokers, Key{
		Name: "controller.quorum.voters", Type: TypeList, Importance: High,
		Doc: "The nodes with the controller role, as id@host:port of their controller listeners. Unless cluster.join is set, it provides the defaults of cluster.join, cluster.bootstrap.expect, cluster.listener and cluster.advertised.host. Jocko selects the voters itself, and cannot join a KRaft quorum.",
	})}
	QuorumBootstrapServers = List{declare(Brokers, Key{
		Name: "controller.quorum.bootstrap.servers", Type: TypeList, Importance: High,
		Doc: "Like controller.quorum.voters, as host:port without IDs. It is used if that key is not set.",
	})}
	ControllerListenerNames = List{declare(Brokers, Key{
		Name: "controller.listener.names", Type: TypeList, Null: true, Importance: High,
		Doc: "Names of the listeners that do not serve clients. In a cluster that controller.quorum.voters describes, the first one's address carries inter-node RPC.",
	})}
)

// serfPortOffset is the default distance from the port of cluster.listener to that of serf.listener: 9093 to 7946.
const serfPortOffset = -1147

// checkCluster rejects a configuration for a KRaft topology that Jocko cannot reproduce.
func checkCluster(l Lookup) error {
	_, err := deriveDiscovery(l)
	return err
}

// quorum holds the controller endpoints of a KRaft configuration.
type quorum struct {
	key     string // that lists them
	members []Endpoint
	self    Endpoint // this node's entry among the voters, or zero
}

func parseQuorum(l Lookup) (q quorum, err error) {
	q.key = QuorumBootstrapServers.Name
	for _, server := range QuorumBootstrapServers.In(l) {
		e, err := parseHostPort(server)
		if err != nil {
			return q, fmt.Errorf("%s has %q: want host:port", q.key, server)
		}
		if !slices.Contains(q.members, e) {
			q.members = append(q.members, e)
		}
	}
	if len(QuorumVoters.In(l)) == 0 {
		return q, nil
	}
	q = quorum{key: QuorumVoters.Name}
	for _, voter := range QuorumVoters.In(l) {
		id, address, _ := strings.Cut(voter, "@")
		n, err := strconv.ParseInt(id, 10, 32)
		e, parseErr := parseHostPort(address)
		switch {
		case err != nil || parseErr != nil:
			return q, fmt.Errorf("%s has %q: want id@host:port", q.key, voter)
		case slices.Contains(q.members, e):
			return q, fmt.Errorf("%s lists %s twice", q.key, address)
		case int32(n) == ID(l):
			q.self = e
		}
		q.members = append(q.members, e)
	}
	return q, nil
}

func parseHostPort(s string) (Endpoint, error) {
	host, port, err := net.SplitHostPort(s)
	n, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil || host == "" {
		return Endpoint{}, errors.New("invalid host:port")
	}
	return Endpoint{Host: host, Port: int(n)}, nil
}

// deriveDiscovery returns the values of the cluster keys that correspond to a KRaft quorum. Inter-node traffic takes over
// the controller listener, and each node's Serf port follows from its controller port. The result is nil for a standalone
// node, and if cluster.join is set.
func deriveDiscovery(l Lookup) (Map, error) {
	q, err := parseQuorum(l)
	if err != nil || ClusterJoin.IsSet(l) {
		return nil, err
	}
	role := RoleOf(l)
	if len(q.members) == 0 {
		if role == BrokerOnly {
			return nil, fmt.Errorf("process.roles is broker, but no controller is given: set %s or %s",
				QuorumBootstrapServers.Name, ClusterJoin.Name)
		}
		return nil, nil
	}
	isSole := q.isSoleMember(l)
	if isSole && !expectsPeers(l) {
		return nil, nil
	}
	locate := q.locateController
	if role == BrokerOnly {
		locate = q.locateBroker
	}
	listen, advertised, err := locate(l)
	if err != nil {
		return nil, err
	}
	// Kafka's sample files bind to all interfaces, but no other host could use their quorum. Loopback needs no secret.
	isLocal := q.isOnLoopback() && (advertised == "" || IsLoopback(advertised))
	if isLocal && normalizeWildcard(listen).Host == "" && !hasClusterSecret(l) {
		listen.Host = cmp.Or(advertised, q.members[0].Host)
	}
	seeds, err := q.listSeeds(l)
	if err != nil {
		return nil, err
	}
	derived := Map{
		ClusterBootstrapExpect.Name: strconv.Itoa(len(seeds)), ClusterListener.Name: listen.Addr(),
		ClusterAdvertisedHost.Name: advertised,
	}
	if !isSole {
		derived[ClusterJoin.Name] = strings.Join(seeds, ",")
	}
	if role != BrokerOnly { // the other nodes derive the same port from their list
		listen.Port += serfPortOffset
		derived[SerfListener.Name] = listen.Addr()
	}
	return derived, nil
}

// expectsPeers reports whether a node is meant for a cluster even if its quorum has one member. Kafka's file for a single
// node does not differ from that of the only voter among several brokers, so a key that only clusters need decides.
func expectsPeers(l Lookup) bool {
	return RoleOf(l) != Combined || hasClusterSecret(l) || ClusterBootstrapExpect.IsSet(l)
}

func (q quorum) isOnLoopback() bool {
	return !slices.ContainsFunc(q.members, func(e Endpoint) bool { return !IsLoopback(e.Host) })
}

// isSoleMember reports whether the quorum consists of this node.
func (q quorum) isSoleMember(l Lookup) bool {
	if len(q.members) != 1 {
		return false
	}
	if q.key == QuorumVoters.Name {
		return q.self == q.members[0]
	}
	listen, hasListener := findControllerEndpoint(l, Listeners)
	return hasListener && listen.Port == q.members[0].Port && isOwnHost(l, q.members[0].Host)
}

// locateController returns the inter-node address of a node with the controller role, and its advertised host or "".
func (q quorum) locateController(l Lookup) (listen Endpoint, advertised string, err error) {
	listen, hasListener := findControllerEndpoint(l, Listeners)
	if q.key == QuorumVoters.Name {
		switch {
		case q.self == Endpoint{}:
			err = fmt.Errorf("%s does not list this node, %d: list every node with the controller role, or set "+
				"process.roles=broker. Jocko cannot join a KRaft quorum", q.key, ID(l))
		case !hasListener:
			listen = Endpoint{Port: q.self.Port}
		case listen.Port != q.self.Port:
			err = fmt.Errorf("%s lists this node as %s, but its controller listener has port %d", q.key, q.self.Addr(), listen.Port)
		}
		return listen, q.self.Host, err
	}
	switch {
	case len(q.members) == 1 && !expectsPeers(l):
		err = fmt.Errorf("%s lists %s, which is not a listener of this node: list every node, or use cluster.join. "+
			"Jocko cannot join a KRaft quorum", q.key, q.members[0].Addr())
	case !hasListener:
		err = fmt.Errorf("%s is set, but listeners has no listener of controller.listener.names", q.key)
	}
	self, _ := findControllerEndpoint(l, AdvertisedListeners)
	for _, e := range q.members {
		if self.Host == "" && e.Port == listen.Port && isOwnHost(l, e.Host) {
			self = e
		}
	}
	return listen, self.Host, err
}

// SharedHostPortOffset is the distance from a broker's inter-broker port to that of its cluster.listener, if it has no
// controller listener and shares its host. A port next to its own is often that of another node.
const SharedHostPortOffset = 1000

// locateBroker is like locateController for a BrokerOnly node, to which Kafka gives no controller listener. It takes the
// controllers' port, which firewalls tend to allow, unless a controller may run on this host.
func (q quorum) locateBroker(l Lookup) (listen Endpoint, advertised string, err error) {
	if q.self != (Endpoint{}) {
		return listen, "", fmt.Errorf("%s lists this node, %d, but process.roles is broker: brokers and controllers need "+
			"different IDs", q.key, ID(l))
	}
	clients, err := ParseEndpoints(l)
	if err != nil {
		return listen, "", err
	}
	inter := clients.Listen[clients.InterBrokerIndex()]
	local := slices.DeleteFunc(slices.Clone(q.members), func(e Endpoint) bool { return !isOwnHost(l, e.Host) })
	port := q.members[0].Port
	host := clients.Advertised[clients.InterBrokerIndex()].Host
	if len(local) > 0 || host == "" {
		port = offsetPort(inter.Port, SharedHostPortOffset)
	}
	listen = Endpoint{Host: inter.Host, Port: nextUnusedPort(port, slices.Concat(clients.Listen, local))}
	// Kafka's controllers never connect to a broker, so a sole broker may advertise only localhost.
	if IsLoopback(host) && !q.isOnLoopback() {
		listen.Host = ""
		advertised = OwnHostname
	}
	return listen, advertised, nil
}

// listSeeds returns the members as entries of cluster.join.
func (q quorum) listSeeds(l Lookup) (seeds []string, err error) {
	for _, e := range q.members {
		if SerfListener.IsSet(l) {
			seeds = append(seeds, e.Host)
			continue
		}
		if e.Port+serfPortOffset <= 0 {
			return nil, fmt.Errorf("%s has a port below %d, so there is no default for serf.listener: set it", q.key, 1-serfPortOffset)
		}
		if !canTunnel(l) {
			e.Port += serfPortOffset
		}
		seeds = append(seeds, e.Addr())
	}
	return seeds, nil
}

// canTunnel reports whether gossip can use the controller listeners of a KRaft quorum, because no key moves their
// inter-node traffic to other ports.
func canTunnel(l Lookup) bool {
	return !SerfListener.IsSet(l) && (!ClusterListener.IsSet(l) || RoleOf(l) == BrokerOnly)
}

// withDefaults is a Lookup with additional values for the keys that it does not set.
type withDefaults struct {
	values   Lookup
	defaults Map
}

func (w withDefaults) Lookup(k *Key) (string, bool) {
	if value, ok := w.values.Lookup(k); ok {
		return value, true
	}
	return w.defaults.Lookup(k)
}

// findControllerEndpoint returns the entry of key for the first of controller.listener.names.
func findControllerEndpoint(l Lookup, key List) (_ Endpoint, ok bool) {
	names := ControllerListenerNames.In(l)
	for _, e := range key.In(l) {
		if m := endpointPattern.FindStringSubmatch(e); m != nil && len(names) > 0 && strings.EqualFold(names[0], m[1]) {
			port, err := strconv.Atoi(m[3])
			return Endpoint{Host: m[2], Port: port}, err == nil
		}
	}
	return Endpoint{}, false
}

// isOwnHost reports whether host is loopback, or appears in listeners or advertised.listeners.
func isOwnHost(l Lookup, host string) bool {
	return IsLoopback(host) || slices.ContainsFunc(slices.Concat(Listeners.In(l), AdvertisedListeners.In(l)), func(e string) bool {
		m := endpointPattern.FindStringSubmatch(e)
		return m != nil && m[2] == host
	})
}
