package kafkaimport

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/quota"
)

// readMetadata reads all available copies of the metadata log and returns the most up to date one. A broker's own copy
// may lack the last records, because it only follows the quorum. It fails if a committed record could be missed; see
// selectTopology.
func (p *Plan) readMetadata(kafka config.Map) (*kraftLog, error) {
	own := slices.DeleteFunc(slices.Clone(p.opt.From), func(dir string) bool { return !hasMetadataLog(dir) })
	var best *kraftLog
	hasOwn := false
	p.replaced = make(map[int32]string)
	for _, dir := range slices.Concat(own, p.opt.Metadata) {
		meta, err := readMeta(dir)
		if err != nil {
			return nil, err
		}
		if meta.cluster != p.Cluster {
			return nil, fmt.Errorf("%s belongs to cluster %s, not %s", dir, meta.cluster, p.Cluster)
		}
		l, err := p.readLog(dir, kafka)
		if err != nil {
			return nil, err
		}
		if meta.node == p.Node {
			hasOwn = true
		} else {
			p.replaced[meta.node] = dir
		}
		if best == nil || l.position() > best.position() {
			best = l
			p.MetadataFrom = dir
		}
	}
	switch self := metadata.BrokerID(p.Node); {
	case !hasOwn:
		return nil, fmt.Errorf("node %d's %s was not found: add its metadata.log.dir with --metadata", p.Node, metadataLogName)
	case best.zkMigration != zkMigrationNone && best.zkMigration != zkPostMigration:
		return nil, errors.New("the migration from ZooKeeper is not finalized: finalize it with Kafka first, while the brokers run")
	case p.role != config.ControllerOnly && best.image.Broker(self) == nil:
		return nil, fmt.Errorf("node %d is not a registered broker", p.Node)
	case p.role == config.ControllerOnly && best.image.Load(self).Replicas > 0:
		return nil, fmt.Errorf("node %d is only a controller, but still has replicas: reassign them with Kafka first", p.Node)
	}
	p.MetadataOffset = best.end
	return best, p.selectTopology(best, kafka)
}

// readLog reads the metadata log in a directory. Like Kafka, it discards a write that a crash interrupted.
func (p *Plan) readLog(dir string, kafka config.Map) (*kraftLog, error) {
	isRunning := isLocked(dir)
	if isRunning && !p.opt.DryRun {
		return nil, fmt.Errorf("%s is in use by a running controller: stop it first", dir)
	}
	listener, _, _ := strings.Cut(kafka[config.ControllerListenerNames.Name], ",")
	l, err := readKRaftLog(metadataLogPath(dir), strings.TrimSpace(listener))
	switch {
	case err != nil || !l.isTorn || isRunning:
	case exists(filepath.Join(dir, cleanShutdownFile)):
		err = fmt.Errorf("%s is corrupt: it ends in a partial batch despite a clean shutdown", metadataLogPath(dir))
	default:
		p.notef("skipping a partial batch at the end of %s, at offset %d", metadataLogPath(dir), l.end)
	}
	return l, err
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
		// Kafka validates a config only when it is set, so old topics keep keys that have since been removed.
		configs := kafka.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})
		for _, key := range slices.Sorted(maps.Keys(configs)) {
			if config.Topics.Get(key) == nil {
				p.notef("topic %s: dropping %s, which Kafka 4.4 ignores", t.Name, key)
				records = append(records, &protocol.ConfigRecord{ResourceType: metadata.TopicResource, ResourceName: t.Name, Name: key})
			}
		}
	}
	img, _, err := kafka.Apply(records)
	return img, err
}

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
		if p.isInUse(img, resource) {
			configErrs = append(configErrs, checkConfigs(resource, values, broker))
		}
	}
	if errors.Join(configErrs...) == nil { // otherwise the same values would be reported twice
		configErrs = p.checkDynamicConfigs(img)
	}
	return slices.Concat(errs, configErrs, checkSecurity(img, p.static))
}

// isInUse reports whether a resource's configs apply to anything. ZooKeeper kept those of former brokers, and Kafka's tools
// cannot delete them.
func (p *Plan) isInUse(img *metadata.Image, r metadata.Resource) bool {
	id, err := strconv.ParseInt(r.Name, 10, 32)
	return r.Type != metadata.BrokerResource || err != nil || int32(id) == p.Node || img.Broker(metadata.BrokerID(id)) != nil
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
	if _, set := static[config.AuthorizerClassName.Name]; !set && img.ACLCount() > 0 && config.RoleOf(static) != config.ControllerOnly {
		errs = append(errs, fmt.Errorf("the cluster's %d ACLs would not be enforced, because %s is not set: set it with "+
			"--override, to an empty value if that is intended", img.ACLCount(), config.AuthorizerClassName.Name))
	}
	for r := range img.ACLs() {
		if err := metadata.ACLOf(r).Validate(); err != nil {
			errs = append(errs, fmt.Errorf("ACL %s: %w. Start Kafka, and remove it with kafka-acls.sh", metadata.ACLOf(r), err))
		}
	}
	for r := range img.Quotas() {
		_, err := quota.Normalize(r.Entity)
		if err == nil {
			err = quota.CheckValue(r.Entity, r.Key, r.Value)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("quota %s of %s: %w. %s", r.Key, metadata.QuotaEntityName(r.Entity), err, deleteConfigHint))
		}
	}
	return errs
}
