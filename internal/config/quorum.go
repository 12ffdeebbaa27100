package config

import (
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
		Doc: "The nodes of the cluster, as id@host:port of their controller listeners. If it lists several nodes and cluster.join is not set, it provides the defaults of cluster.join, cluster.bootstrap.expect, cluster.listener and cluster.advertised.host. Jocko selects the voters itself, and cannot join a KRaft quorum.",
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

// SerfPortOffset is the default distance from the port of cluster.listener to that of serf.listener: 9093 to 7946.
const SerfPortOffset = -1147

// checkCluster rejects a configuration for a KRaft topology that Jocko cannot reproduce.
func checkCluster(l Lookup) error {
	roles := List{Brokers.Get("process.roles")}
	if set := roles.In(l); roles.IsSet(l) && (!slices.Contains(set, "broker") ||
		!slices.Contains(set, "controller")) {
		return fmt.Errorf("process.roles is %s: every Jocko node is both broker and controller. See the guide to "+
			"migrating from Apache Kafka", strings.Join(set, ","))
	}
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

// deriveDiscovery returns the values of the cluster keys that correspond to a KRaft quorum of several nodes. Inter-node
// traffic takes over the controller listener, and each node's Serf port follows from its controller port. The result is nil
// for a single node, and if cluster.join is set.
func deriveDiscovery(l Lookup) (Map, error) {
	q, err := parseQuorum(l)
	if err != nil || len(q.members) == 0 || ClusterJoin.IsSet(l) {
		return nil, err
	}
	listen, hasListener := findControllerEndpoint(l, Listeners)
	switch voters := q.key == QuorumVoters.Name; {
	case voters && q.self == Endpoint{}:
		return nil, fmt.Errorf("%s does not list this node, %d: list every node, or use cluster.join. Jocko cannot join a "+
			"KRaft quorum", q.key, ID(l))
	case len(q.members) == 1 && (voters || hasListener && listen.Port == q.members[0].Port && isOwnHost(l, q.members[0].Host)):
		return nil, nil
	case len(q.members) == 1:
		return nil, fmt.Errorf("%s lists %s, which is not a listener of this node: list every node, or use cluster.join. "+
			"Jocko cannot join a KRaft quorum", q.key, q.members[0].Addr())
	case voters && !hasListener:
		listen = Endpoint{Port: q.self.Port}
	case !hasListener:
		return nil, fmt.Errorf("%s is set, but listeners has no listener of controller.listener.names", q.key)
	case voters && listen.Port != q.self.Port:
		return nil, fmt.Errorf("%s lists this node as %s, but its controller listener has port %d", q.key, q.self.Addr(), listen.Port)
	case !voters:
		q.self, _ = findControllerEndpoint(l, AdvertisedListeners)
		for _, e := range q.members {
			if q.self.Host == "" && e.Port == listen.Port && isOwnHost(l, e.Host) {
				q.self = e
			}
		}
	}
	var join []string
	for _, e := range q.members {
		if SerfListener.IsSet(l) {
			join = append(join, e.Host)
			continue
		}
		if e.Port+SerfPortOffset <= 0 {
			return nil, fmt.Errorf("%s has a port below %d, so there is no default for serf.listener: set it", q.key, 1-SerfPortOffset)
		}
		if !canTunnel(l) {
			e.Port += SerfPortOffset
		}
		join = append(join, e.Addr())
	}
	derived := Map{
		ClusterJoin.Name: strings.Join(join, ","), ClusterBootstrapExpect.Name: strconv.Itoa(len(join)),
		ClusterListener.Name: listen.Addr(), ClusterAdvertisedHost.Name: q.self.Host,
	}
	listen.Port += SerfPortOffset
	derived[SerfListener.Name] = listen.Addr()
	return derived, nil
}

// canTunnel reports whether gossip can use the controller listeners of a KRaft quorum, because no key moves inter-node
// traffic to other ports.
func canTunnel(l Lookup) bool { return !SerfListener.IsSet(l) && !ClusterListener.IsSet(l) }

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
