package kafkaimport

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/quota"
)

// readMetadata reads all available copies of the metadata log and returns the most up to date one. A broker's own copy
// may lack the last records, because it only follows the quorum. It fails if a committed record could be missed; see
// checkQuorum.
func (p *Plan) readMetadata(kafka config.Map) (*kraftLog, error) {
	dirs := p.opt.Metadata
	if dir := kafka[config.MetadataLogDir.Name]; dir != "" && hasMetadataLog(dir) {
		dirs = append([]string{dir}, dirs...)
	}
	for _, from := range p.opt.From {
		if hasMetadataLog(from) {
			dirs = append([]string{from}, dirs...)
		}
	}
	var best *kraftLog
	var nodes []int32
	for _, dir := range dirs {
		meta, err := readMeta(dir)
		if err != nil {
			return nil, err
		}
		if meta.cluster != p.Cluster {
			return nil, fmt.Errorf("%s belongs to cluster %s, not %s", dir, meta.cluster, p.Cluster)
		}
		if isLocked(dir) {
			return nil, fmt.Errorf("%s is in use by a running controller: stop it first", dir)
		}
		l, err := readKRaftLog(metadataLogPath(dir))
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, meta.node)
		if best == nil || l.position() > best.position() {
			best, p.MetadataFrom = l, dir
		}
	}
	switch {
	case !slices.Contains(nodes, p.Node):
		return nil, fmt.Errorf("node %d's %s was not found: add its metadata.log.dir with --metadata", p.Node, metadataLogName)
	case best.zkMigration != zkMigrationNone && best.zkMigration != zkPostMigration:
		return nil, errors.New("the migration from ZooKeeper is not finalized: finalize it with Kafka first")
	case best.image.Broker(metadata.BrokerID(p.Node)) == nil:
		return nil, fmt.Errorf("node %d is not a registered broker", p.Node)
	}
	p.MetadataOffset = best.end
	return best, checkQuorum(best, kafka["controller.quorum.voters"], nodes)
}

// checkQuorum returns an error if committed metadata could be missed. A majority of the voters has all of it. The
// logs of the given nodes have been compared, and those of the brokers will be when the cluster starts.
func checkQuorum(l *kraftLog, staticVoters string, nodes []int32) error {
	// A dynamic quorum records its voters in the log (KIP-853). A static one has them only in the configuration.
	voters := l.voters
	if len(voters) == 0 {
		for voter := range strings.SplitSeq(staticVoters, ",") {
			id, _, _ := strings.Cut(strings.TrimSpace(voter), "@")
			n, err := strconv.ParseInt(id, 10, 32)
			if err != nil {
				return fmt.Errorf("the quorum's voters are unknown: controller.quorum.voters is %q", staticVoters)
			}
			voters = append(voters, int32(n))
		}
	}
	missing := slices.DeleteFunc(slices.Clone(voters), func(id int32) bool {
		return slices.Contains(nodes, id) || l.image.Broker(metadata.BrokerID(id)) != nil
	})
	if 2*len(missing) < len(voters) {
		return nil
	}
	return fmt.Errorf("separate controllers %v may have newer metadata than this broker: stop them, copy their metadata "+
		"directories to this host, and add each with --metadata (a majority of the %d voters is enough)", missing, len(voters))
}

// convertImage returns the metadata of a stopped Jocko cluster that is equivalent to Kafka's. The result depends only
// on Kafka's image, so any node's seed can initialize the cluster.
func (p *Plan) convertImage(kafka *metadata.Image) (*metadata.Image, error) {
	records := []metadata.Record{&protocol.ClusterRecord{ClusterId: p.Cluster}}
	for _, f := range controller.Features {
		if f.Name == controller.JockoVersion || f.Name == "kraft.version" { // KRaft has no record of either
			records = append(records, &protocol.FeatureLevelRecord{Name: f.Name, FeatureLevel: f.New})
		}
	}
	for t := range kafka.Topics() {
		for _, partition := range t.Partitions {
			records = append(records, fencedPartition(t.ID, partition))
		}
		for _, key := range obsoleteTopicKeys {
			if value, ok := kafka.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})[key]; ok {
				p.notef("topic %s: dropping %s=%s, which Kafka 4.0 removed", t.Name, key, value)
				records = append(records, &protocol.ConfigRecord{ResourceType: metadata.TopicResource, ResourceName: t.Name, Name: key})
			}
		}
	}
	img, _, err := kafka.Apply(records)
	return img, err
}

// obsoleteTopicKeys are the topic configs that Kafka 4.0 removed. They are dropped, because checkImage would reject
// them.
var obsoleteTopicKeys = []string{"message.downconversion.enable", "message.format.version", "message.timestamp.difference.max.ms"}

// kafkaLostDir is Kafka's DirectoryId.LOST, which differs from metadata.LostDir. Its other reserved IDs mean that no
// directory is assigned.
var kafkaLostDir = protocol.UUID{15: 2}

// fencedPartition returns a partition's state while all of its brokers are fenced: it has no leader or ISR, and a new
// leader epoch. If it still had a leader, that broker leads again, because only its log is certain to have every
// record written with acks=1. The other in-sync replicas remain candidates in case it does not return.
func fencedPartition(topic metadata.TopicID, before *metadata.Partition) *protocol.PartitionRecord {
	p := *before
	// Like the ISR, the eligible leader replicas have every committed record (KIP-966).
	p.ELR = slices.Concat(p.ISR, p.ELR)
	if p.Leader != metadata.NoLeader {
		p.LastKnownELR = slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.ELR, p.LastKnownELR))))
		p.ELR = []metadata.BrokerID{p.Leader}
	}
	p.Leader = metadata.NoLeader
	p.ISR = nil
	p.Recovering = false
	p.LeaderEpoch++
	p.PartitionEpoch++
	p.Dirs = make([]protocol.UUID, len(p.Replicas))
	for i, id := range p.Replicas {
		switch dir, _ := before.DirOf(id); {
		case dir == kafkaLostDir: // its disk failed (KIP-858)
			p.Dirs[i] = metadata.LostDir
		case !metadata.ReservedDir(dir):
			p.Dirs[i] = dir
		}
	}
	return p.Record(topic)
}

// checkImage returns an error for everything in img that the node would lose or not enforce. It continues after an
// error, so that an operator can fix all of them in one restart of Kafka. The result may contain nils.
func (p *Plan) checkImage(img *metadata.Image) (errs []error) {
	for name, level := range img.Features() {
		if !slices.ContainsFunc(controller.Features, func(f controller.Feature) bool {
			return f.Name == name && f.Min <= level && level <= f.Max
		}) {
			errs = append(errs, fmt.Errorf("feature %s at level %d is not supported", name, level))
		}
	}
	for t := range img.Topics() {
		for _, partition := range t.Partitions {
			if len(partition.Adding)+len(partition.Removing) > 0 {
				errs = append(errs, fmt.Errorf("partition %s-%d is being reassigned: complete or cancel that with Kafka first",
					t.Name, partition.ID))
			}
		}
	}
	var configErrs []error
	broker := config.NewBroker(p.static).WithDynamic(nil, img.Config(metadata.Resource{Type: metadata.BrokerResource}))
	for resource, values := range img.Configs() {
		configErrs = append(configErrs, checkConfigs(resource, values, broker))
	}
	if errors.Join(configErrs...) == nil { // otherwise the same values would be reported twice
		configErrs = p.checkDynamicConfigs(img)
	}
	return slices.Concat(errs, configErrs, checkSecurity(img, p.static))
}

// deleteConfigHint is the advice for an unusable dynamic config, which --override cannot change.
const deleteConfigHint = "Start Kafka, and delete it with kafka-configs.sh"

// checkDynamicConfigs returns an error for each dynamic config that this broker would ignore because it conflicts
// with the new static configuration. It notes those that have no effect.
func (p *Plan) checkDynamicConfigs(img *metadata.Image) (errs []error) {
	own := img.Config(metadata.Resource{Type: metadata.BrokerResource, Name: strconv.Itoa(int(p.Node))})
	cluster := img.Config(metadata.Resource{Type: metadata.BrokerResource})
	for _, v := range config.NewBroker(p.static).Resolve(own, cluster).Ignored() {
		errs = append(errs, fmt.Errorf("dynamic broker config %s would be ignored: %s. %s", v.Key, v.Reason, deleteConfigHint))
	}
	for _, values := range []map[string]string{own, cluster} {
		for _, name := range slices.Sorted(maps.Keys(values)) {
			if reason := config.NoEffectReason(name); reason != "" {
				p.notef("dynamic broker config %s has no effect. %s", name, reason)
			}
		}
	}
	return errs
}

// checkConfigs validates a resource's dynamic configs as if they were being set now.
func checkConfigs(r metadata.Resource, values map[string]string, broker config.Lookup) error {
	var kind string
	var err error
	switch r.Type {
	case metadata.TopicResource:
		if strings.EqualFold(strings.TrimSpace(values[config.RemoteStorageEnable.Name]), "true") {
			return fmt.Errorf("topic %s uses tiered storage, so its remote records would be lost", r.Name)
		}
		kind, err = "topic", config.CheckTopic(values, broker)
	case metadata.BrokerResource:
		kind, err = "broker", config.CheckBroker(values, r.Name != "")
	case metadata.GroupResource:
		kind, err = "group", config.CheckGroup(values, broker)
	case metadata.ClientMetricsResource:
		kind, err = "client metrics subscription", config.CheckClientMetrics(values)
	default:
		kind, err = "resource", fmt.Errorf("unknown resource type %d with keys %v", r.Type, slices.Sorted(maps.Keys(values)))
	}
	if err != nil {
		return fmt.Errorf("dynamic config of %s %q: %w. %s", kind, r.Name, err, deleteConfigHint)
	}
	return nil
}

// checkSecurity returns an error for each ACL or quota that would not be enforced. Dropping one silently could grant
// access that Kafka denied.
func checkSecurity(img *metadata.Image, static config.Map) (errs []error) {
	if _, set := static[config.AuthorizerClassName.Name]; !set && img.ACLCount() > 0 {
		errs = append(errs, fmt.Errorf("the cluster's %d ACLs would not be enforced, because %s is not set: set it with "+
			"--override, to an empty value if that is intended", img.ACLCount(), config.AuthorizerClassName.Name))
	}
	for r := range img.ACLs() {
		if err := metadata.ACLOf(r).Validate(); err != nil {
			errs = append(errs, fmt.Errorf("ACL %s: %w", metadata.ACLOf(r), err))
		}
	}
	for r := range img.Quotas() {
		_, err := quota.Normalize(r.Entity)
		if err == nil {
			err = quota.CheckValue(r.Entity, r.Key, r.Value)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("quota %s of %s: %w", r.Key, metadata.QuotaEntityName(r.Entity), err))
		}
	}
	return errs
}
