package config

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// checkCluster rejects a configuration that belongs to a multi-node KRaft cluster. The node would not join that
// cluster, so its data would appear to be lost.
func checkCluster(l Lookup) error {
	roles := List{Brokers.Get("process.roles")}
	if set := roles.In(l); roles.IsSet(l) && (!slices.Contains(set, "broker") ||
		!slices.Contains(set, "controller")) {
		return fmt.Errorf("process.roles is %s: every Jocko node is both broker and controller. See the guide to "+
			"migrating from Apache Kafka", strings.Join(set, ","))
	}
	if err := checkVoters(l); err != nil {
		return err
	}
	return checkBootstrap(l)
}

func checkVoters(l Lookup) error {
	for _, voter := range (List{Brokers.Get("controller.quorum.voters")}).In(l) {
		id, address, _ := strings.Cut(voter, "@")
		n, err := strconv.ParseInt(id, 10, 32)
		if _, _, parseErr := splitAddress(address); err != nil || parseErr != nil {
			return fmt.Errorf("controller.quorum.voters has %q: want id@host:port", voter)
		}
		if int32(n) != ID(l) {
			return fmt.Errorf("controller.quorum.voters lists node %d, but this is node %d: Jocko cannot join a "+
				"KRaft quorum. See the guide to migrating from Apache Kafka", n, ID(l))
		}
	}
	return nil
}

// checkBootstrap accepts a single bootstrap server, which must be this node's own controller listener.
func checkBootstrap(l Lookup) error {
	servers := List{Brokers.Get("controller.quorum.bootstrap.servers")}.In(l)
	for _, server := range servers {
		host, port, err := splitAddress(server)
		if err != nil {
			return fmt.Errorf("controller.quorum.bootstrap.servers has %q: want host:port", server)
		}
		if len(servers) > 1 || !isOwnController(l, host, port) {
			return fmt.Errorf("controller.quorum.bootstrap.servers lists %s, which is not a listener of this node: "+
				"Jocko cannot join a KRaft quorum. See the guide to migrating from Apache Kafka", strings.Join(servers, ","))
		}
	}
	return nil
}

func splitAddress(s string) (host, port string, err error) {
	host, port, err = net.SplitHostPort(s)
	if _, parseErr := strconv.ParseUint(port, 10, 16); err == nil && (parseErr != nil || host == "") {
		err = errors.New("invalid host:port")
	}
	return host, port, err
}

// isOwnController reports whether an address belongs to a listener in controller.listener.names. The host must be
// loopback, or appear in listeners or advertised.listeners.
func isOwnController(l Lookup, host, port string) bool {
	names := List{Brokers.Get("controller.listener.names")}.In(l)
	ownHosts := []string{"localhost"}
	portMatches := false
	for _, e := range append(Listeners.In(l), AdvertisedListeners.In(l)...) {
		m := endpointPattern.FindStringSubmatch(e)
		if m == nil {
			continue
		}
		ownHosts = append(ownHosts, m[2])
		portMatches = portMatches || m[3] == port && slices.ContainsFunc(names, func(n string) bool {
			return strings.EqualFold(n, m[1])
		})
	}
	ip := net.ParseIP(host)
	return portMatches && (ip != nil && ip.IsLoopback() || slices.Contains(ownHosts, host))
}
