package kafkaimport

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
)

// selectTopology sets p.voters if the nodes keep their roles. They do unless every broker is a voter and the reverse, or
// the operator has given the controllers' logs to the brokers.
//
// It returns an error if committed metadata could be missed. A majority of the voters has all of it, and the logs of
// imported nodes are compared when the cluster starts.
func (p *Plan) selectTopology(l *kraftLog, kafka config.Map) error {
	voters, err := listVoters(l, kafka)
	if err != nil {
		return err
	}
	var missing []int32
	for _, v := range voters {
		if p.replaced[v.id] == "" && l.image.Broker(metadata.BrokerID(v.id)) == nil {
			missing = append(missing, v.id)
		}
	}
	switch {
	case len(p.replaced) == 0:
		if len(missing) > 0 || l.image.BrokerCount() > len(voters) || p.role != config.Combined {
			p.voters = voters
		}
	case p.role == config.ControllerOnly:
		return fmt.Errorf("node %d is a controller, which needs no other node's log: omit --metadata", p.Node)
	case 2*len(missing) >= len(voters):
		return fmt.Errorf("separate controllers %v may have newer metadata than this broker: stop them, copy their metadata "+
			"directories to this host, and add each with --metadata (a majority of the %d voters is enough)", missing, len(voters))
	}
	return nil
}

// listVoters returns KRaft's voters. A dynamic quorum records them in the log (KIP-853), and a static one only in the
// configuration.
func listVoters(l *kraftLog, kafka config.Map) (voters []voter, err error) {
	if len(l.voters) > 0 {
		return l.voters, nil
	}
	static := kafka[config.QuorumVoters.Name]
	for entry := range strings.SplitSeq(static, ",") {
		id, address, _ := strings.Cut(strings.TrimSpace(entry), "@")
		n, err := strconv.ParseInt(id, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("the quorum's voters are unknown: controller.quorum.voters is %q", static)
		}
		voters = append(voters, voter{int32(n), address})
	}
	return voters, nil
}

// addQuorumKeys configures discovery for nodes that keep their roles. The newest metadata is certain to be chosen only if
// the first start waits for every voter (decision 0045), which Kafka's bootstrap servers need not list.
func (p *Plan) addQuorumKeys(static config.Map) {
	var entries, addresses []string
	for _, v := range p.voters {
		entries = append(entries, fmt.Sprintf("%d@%s", v.id, v.address))
		addresses = append(addresses, v.address)
	}
	if slices.ContainsFunc(p.voters, func(v voter) bool { return v.id == p.Node }) {
		static[config.QuorumVoters.Name] = strings.Join(entries, ",")
		static[config.ClusterBootstrapExpect.Name] = strconv.Itoa(len(entries))
		return
	}
	static[config.QuorumBootstrapServers.Name] = strings.Join(addresses, ",")
	if p.role != config.BrokerOnly {
		static[config.ClusterBootstrapExpect.Name] = "1" // an observer only joins
	}
}

// avoidSharedPort gives a broker without a controller listener its own cluster.listener if another broker on its host
// could have the same default. On loopback the default already differs.
func (p *Plan) avoidSharedPort(static config.Map, endpoints *config.Endpoints, img *metadata.Image) {
	listener := endpoints.Listen[endpoints.InterBrokerIndex()]
	own, _ := img.Broker(metadata.BrokerID(p.Node)).Listener(listener.Name)
	if config.ClusterListener.IsSet(static) || config.IsLoopback(own.Host) {
		return
	}
	for b := range img.Brokers() {
		if l, _ := b.Listener(listener.Name); l.Host == own.Host && int32(b.ID) != p.Node {
			static[config.ClusterListener.Name] = net.JoinHostPort(listener.Host, strconv.Itoa(listener.Port+config.SharedHostPortOffset))
		}
	}
}

// controllerKeys are the keys that Kafka reads on the active controller, and not on a broker.
var controllerKeys = []string{
	"alter.config.policy.class.name", "create.topic.policy.class.name", "delete.topic.enable",
	"auto.leader.rebalance.enable", "leader.imbalance.check.interval.seconds", "unclean.leader.election.enable",
	"broker.session.timeout.ms",
	"delegation.token.expiry.check.interval.ms", "delegation.token.expiry.time.ms", "delegation.token.max.lifetime.ms",
}

// adoptControllerConfig copies the settings of the controllers that a broker replaces into its configuration, and notes
// each change.
func (p *Plan) adoptControllerConfig(kafka config.Map) error {
	controller, path, err := p.readControllerConfig()
	if controller == nil {
		return err
	}
	adopt := func(key string) {
		switch value, isSet := controller[key]; {
		case value == kafka[key]:
		case isSet:
			p.notef("using %s=%s from the controller's %s", key, value, path)
			kafka[key] = value
		case key == config.UncleanLeaderElectionEnable.Name: // it would begin to risk records
			p.notef("dropping %s=%s, which had no effect, because the controller's %s does not set it", key, kafka[key], path)
			delete(kafka, key)
		default:
			p.notef("the broker's %s will take effect; Kafka read it only on the controllers", key)
		}
	}
	for _, key := range controllerKeys {
		adopt(key)
	}
	// A broker's own values apply to auto-created topics, and the controller's to the others (KAFKA-19655). With the
	// larger of the two, no topic gets fewer replicas than before.
	for _, k := range []config.Int{config.NumPartitions, config.DefaultReplicationFactor} {
		if k.In(controller) > k.In(kafka) {
			adopt(k.Name)
		} else if k.In(controller) < k.In(kafka) {
			p.notef("the broker's %s=%d will apply to all new topics; the controller's was %d", k.Name, k.In(kafka), k.In(controller))
		}
	}
	return nil
}

// readControllerConfig reads the configuration of a controller that this broker replaces. It returns nil if there is none.
func (p *Plan) readControllerConfig() (controller config.Map, path string, err error) {
	path = p.opt.ControllerConfig
	if len(p.replaced) == 0 && path != "" {
		return nil, "", errors.New("--controller-config is for brokers that replace their controllers, and needs the " +
			"controllers' directories with --metadata. To keep the controllers, omit it and import them too")
	}
	if len(p.replaced) == 0 || p.role == config.Combined && path == "" {
		return nil, "", nil
	}
	for _, id := range slices.Sorted(maps.Keys(p.replaced)) {
		if path == "" {
			path = findKafkaConfig(p.replaced[id], id)
		}
	}
	if path == "" {
		return nil, "", errors.New("the controllers' configuration has the defaults of new topics, such as the replication " +
			"factor: copy the file of one of them to this host, and give it with --controller-config")
	}
	controller, err = readProperties(path)
	if err != nil {
		return nil, "", err
	}
	if !slices.Contains(config.ProcessRoles.In(controller), "controller") {
		return nil, "", fmt.Errorf("%s is not the configuration of a controller: give one with --controller-config", path)
	}
	for _, key := range slices.Concat(controllerKeys, []string{config.NumPartitions.Name, config.DefaultReplicationFactor.Name}) {
		if config.Reference.MatchString(controller[key]) {
			return nil, "", fmt.Errorf("%s: %s refers to a config provider of the controller's host: give a copy of the "+
				"file that has the value", path, key)
		}
	}
	return controller, path, nil
}
