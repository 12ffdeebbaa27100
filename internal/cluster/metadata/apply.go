package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Record is one metadata change, as stored in the metadata log.
type Record = protocol.Record

// ErrUnknownRecord is returned for a record type that only a later version can apply.
var ErrUnknownRecord = errors.New("record type is not supported by this version")

// Apply returns the image after records and the resulting delta; i is not modified. An error means that a record is
// invalid for this image. No controller produces such a record, so this node has diverged from the log.
func (i *Image) Apply(records []Record) (*Image, *Delta, error) {
	b := builder{
		image: *i, touched: newTouched(), topics: make(map[TopicID]*Topic),
		created: make(map[string]bool),
	}
	b.image.visible = nil
	for _, r := range records {
		if err := b.apply(r); err != nil {
			return nil, nil, fmt.Errorf("metadata record %T: %w", r, err)
		}
	}
	b.flush()
	return &b.image, b.touched.delta(&b.image), nil
}

// builder builds the next image. A changed topic is copied once and inserted into the maps at the end, so the cost
// does not multiply with its changed partitions.
type builder struct {
	image     Image
	touched   *touched
	topics    map[TopicID]*Topic // mutable copies
	created   map[string]bool    // names of new topics, not yet in the image
	ownsLoads bool               // image.loads has been copied and is mutable

	ownsArchives TopicID // its entry of image.archives has been copied and is mutable
	ownsTrims    TopicID // the same for image.trimsByTopic
}

func (b *builder) apply(r Record) error {
	switch r := r.(type) {
	case *protocol.ClusterRecord:
		b.image.clusterID = r.ClusterId
		b.image.generation = Generation{r.Generation, r.ParentGeneration, r.BackupBrokerEpoch}
		return nil
	case *protocol.TopicRecord:
		return b.topic(r)
	case *protocol.RemoveTopicRecord:
		return b.removeTopic(r)
	case *protocol.PartitionRecord:
		return b.partition(r)
	case *protocol.PartitionChangeRecord:
		return b.partitionChange(r)
	case *protocol.ConfigRecord:
		b.config(r)
		return nil
	case *protocol.OwnershipRecord: // obsolete
		return nil
	case *protocol.RegisterBrokerRecord:
		b.setBroker(registeredBroker(r))
		b.image.brokerEpoch = max(b.image.brokerEpoch, r.BrokerEpoch)
		return nil
	case *protocol.BrokerRegistrationChangeRecord:
		return b.brokerChange(r)
	case *protocol.UnregisterBrokerRecord:
		b.image.brokers = b.image.brokers.Delete(r.BrokerId)
		b.image.brokerEpoch = max(b.image.brokerEpoch, r.BrokerEpoch)
		b.touched.brokers[BrokerID(r.BrokerId)] = true
		return nil
	case *protocol.NodeRecord:
		b.image.nodes = b.image.nodes.Set(r.NodeId, &Node{
			ID: BrokerID(r.NodeId), Directory: r.DirectoryId, Address: r.Address, NoVote: r.NoVote,
			BackupDirectory: r.BackupDirectoryId, Role: config.Role(r.Role),
		})
		b.touched.nodes = true
		return nil
	case *protocol.RemoveNodeRecord:
		b.image.nodes = b.image.nodes.Delete(r.NodeId)
		b.touched.nodes = true
		return nil
	case *protocol.FeatureLevelRecord:
		b.feature(r.Name, r.FeatureLevel)
		return nil
	case *protocol.MirrorRecord:
		b.mirror(r)
		return nil
	case *protocol.MirroredTopicRecord:
		return b.mirroredTopic(r)
	case *protocol.BackupRecord:
		b.backup(r)
		return nil
	case *protocol.ArchiveRecord:
		return b.archive(r)
	case *protocol.RestoreRecord:
		return b.restore(r)
	case *protocol.HiddenTopicRecord:
		return b.hiddenTopic(r)
	case *protocol.TrimRecord:
		return b.trim(r)
	case *protocol.ProducerIdsRecord:
		b.image.nextProducerID = max(b.image.nextProducerID, r.NextProducerId)
		return nil
	}
	if IsIntentRecord(r) {
		return b.applyIntent(r)
	}
	return b.applySecurity(r)
}

// edit returns a mutable copy of a topic.
func (b *builder) edit(id TopicID) (*Topic, error) {
	if t := b.topics[id]; t != nil {
		return t, nil
	}
	before := b.image.TopicByID(id)
	if before == nil {
		return nil, unknownTopicError(id)
	}
	t := &Topic{Name: before.Name, ID: id, Partitions: slices.Clone(before.Partitions), IsAutomatic: before.IsAutomatic}
	b.topics[id] = t
	b.touched.topic(id, before)
	return t, nil
}

// findTopic returns the current state of a topic, or nil.
func (b *builder) findTopic(id TopicID) *Topic { return cmp.Or(b.topics[id], b.image.TopicByID(id)) }

func (b *builder) hasTopic(id TopicID) bool { return b.findTopic(id) != nil }

func unknownTopicError(id TopicID) error { return fmt.Errorf("topic %v does not exist", id) }

// flush inserts the edited topics into the image.
func (b *builder) flush() {
	for id, t := range b.topics {
		b.image.topics = b.image.topics.Set(t.Name, t)
		b.image.byID = b.image.byID.Set(id, t)
	}
}

func (b *builder) topic(r *protocol.TopicRecord) error {
	id := r.TopicId
	if b.hasTopic(id) {
		return fmt.Errorf("topic id %v exists", id)
	}
	if b.created[r.Name] || b.image.Topic(r.Name) != nil {
		return fmt.Errorf("topic %s exists", r.Name)
	}
	b.topics[id] = &Topic{Name: r.Name, ID: id, IsAutomatic: r.IsAutomatic}
	b.created[r.Name] = true
	b.touched.topic(id, nil)
	return nil
}

func (b *builder) removeTopic(r *protocol.RemoveTopicRecord) error {
	t, err := b.edit(r.TopicId)
	if err != nil {
		return err
	}
	delete(b.topics, t.ID)
	b.image.partitions -= len(t.Partitions)
	for _, p := range t.Partitions {
		b.load(p, -1)
	}
	b.image.byID = b.image.byID.Delete(t.ID)
	b.image.topicIntents = b.image.topicIntents.Delete(t.ID)
	b.image.mirroredTopics = b.image.mirroredTopics.Delete(t.ID)
	b.image.archives = b.image.archives.Delete(t.ID)
	b.image.restores = b.image.restores.Delete(t.ID)
	b.image.hidden = b.image.hidden.Delete(t.ID)
	b.image.trimsByTopic = b.image.trimsByTopic.Delete(t.ID)
	b.releaseName(t.Name)
	return nil
}

// releaseName frees the name of a topic, and deletes the configs of that name.
func (b *builder) releaseName(topic string) {
	delete(b.created, topic)
	b.image.topics = b.image.topics.Delete(topic)
	if res := (Resource{TopicResource, topic}); b.image.Config(res) != nil {
		for name, value := range b.image.Config(res) {
			b.image.configBytes -= estimateConfig(res, name, value)
		}
		b.image.configs = b.image.configs.Delete(resourceKey(res))
		b.touched.configs[res] = true
	}
}

func (b *builder) partition(r *protocol.PartitionRecord) error {
	t, err := b.edit(r.TopicId)
	if err != nil {
		return err
	}
	p := &Partition{
		ID: r.PartitionId, Leader: BrokerID(r.Leader),
		LeaderEpoch: record.LeaderEpoch(r.LeaderEpoch), PartitionEpoch: r.PartitionEpoch,
		Replicas: BrokerIDs(r.Replicas), ISR: BrokerIDs(r.Isr),
		ELR: BrokerIDs(r.EligibleLeaderReplicas), LastKnownELR: BrokerIDs(r.LastKnownElr),
		Adding: BrokerIDs(r.AddingReplicas), Removing: BrokerIDs(r.RemovingReplicas),
		Dirs:       slices.Clone(r.Directories),
		Recovering: r.LeaderRecoveryState == 1, UncleanEpoch: record.LeaderEpoch(r.UncleanEpoch),
	}
	switch {
	case p.ID >= 0 && int(p.ID) < len(t.Partitions):
		b.load(t.Partitions[p.ID], -1)
		t.Partitions[p.ID] = p
	case int(p.ID) == len(t.Partitions):
		t.Partitions = append(t.Partitions, p)
		b.image.partitions++
	default:
		return fmt.Errorf("partition %d is out of range for a topic with %d partitions", p.ID, len(t.Partitions))
	}
	b.load(p, 1)
	return nil
}

// load adds n times p's replicas to the brokers' loads.
func (b *builder) load(p *Partition, n int) {
	if !b.ownsLoads {
		b.ownsLoads = true
		loads := make(map[BrokerID]Load, len(b.image.loads))
		maps.Copy(loads, b.image.loads)
		b.image.loads = loads
	}
	for at, id := range p.Replicas {
		l := b.image.loads[id]
		l.Replicas += n
		if at == 0 {
			l.Leaders += n
		}
		b.image.loads[id] = l
	}
}

func (b *builder) partitionChange(r *protocol.PartitionChangeRecord) error {
	t, err := b.edit(r.TopicId)
	if err != nil {
		return err
	}
	if r.PartitionId < 0 || int(r.PartitionId) >= len(t.Partitions) {
		return fmt.Errorf("partition %d is out of range for a topic with %d partitions", r.PartitionId, len(t.Partitions))
	}
	p := *t.Partitions[r.PartitionId]
	p.PartitionEpoch++
	if r.Leader != -2 {
		p.Leader = BrokerID(r.Leader)
		p.LeaderEpoch++
		// The last ISR member is elected again even if it has crashed or was rolled back, as the sole candidate.
		returned := slices.Contains(p.LastKnownELR, p.Leader) && !slices.Contains(p.ISR, p.Leader)
		if r.LeaderRecoveryState == 1 || returned {
			p.UncleanEpoch = p.LeaderEpoch
		}
	}
	if r.LeaderRecoveryState != -1 {
		p.Recovering = r.LeaderRecoveryState == 1
	}
	if r.Replicas != nil {
		b.load(t.Partitions[r.PartitionId], -1)
		p.Replicas = BrokerIDs(r.Replicas)
		b.load(&p, 1)
	}
	setIfPresent(&p.ISR, r.Isr)
	setIfPresent(&p.ELR, r.EligibleLeaderReplicas)
	setIfPresent(&p.LastKnownELR, r.LastKnownElr)
	setIfPresent(&p.Adding, r.AddingReplicas)
	setIfPresent(&p.Removing, r.RemovingReplicas)
	if r.Directories != nil {
		p.Dirs = slices.Clone(r.Directories)
	}
	t.Partitions[r.PartitionId] = &p
	return nil
}

func setIfPresent(field *[]BrokerID, ids []int32) {
	if ids != nil {
		*field = BrokerIDs(ids)
	}
}

func (b *builder) config(r *protocol.ConfigRecord) {
	res := Resource{r.ResourceType, r.ResourceName}
	// Copy once per Apply: the map of a touched resource already belongs to this builder.
	next := b.image.Config(res)
	if !b.touched.configs[res] {
		next = maps.Clone(next)
	}
	if next == nil {
		next = make(map[string]string)
	}
	if old, found := next[r.Name]; found {
		b.image.configBytes -= estimateConfig(res, r.Name, old)
	}
	if r.Value == nil {
		delete(next, r.Name)
	} else {
		next[r.Name] = *r.Value
		b.image.configBytes += estimateConfig(res, r.Name, *r.Value)
	}
	if len(next) == 0 {
		b.image.configs = b.image.configs.Delete(resourceKey(res))
	} else {
		b.image.configs = b.image.configs.Set(resourceKey(res), next)
	}
	b.touched.configs[res] = true
}

// estimateConfig returns what one config adds to Image.ConfigBytes. What a client chooses counts twice, for a parsed
// copy and for the rounding of allocations.
func estimateConfig(r Resource, name, value string) int64 {
	const overhead = 256
	if r.Type != TopicResource && r.Type != GroupResource {
		return 0
	}
	return int64(overhead + len(name) + 2*(len(r.Name)+len(value)))
}

func (b *builder) feature(name string, level int16) {
	if level == 0 {
		b.image.features = b.image.features.Delete(name)
	} else {
		b.image.features = b.image.features.Set(name, level)
	}
	b.image.featuresEpoch++
	b.touched.feature = true
}

func (b *builder) setBroker(br *Broker) {
	b.image.brokers = b.image.brokers.Set(int32(br.ID), br)
	b.touched.brokers[br.ID] = true
}

func (b *builder) brokerChange(r *protocol.BrokerRegistrationChangeRecord) error {
	before := b.image.Broker(BrokerID(r.BrokerId))
	if before == nil {
		return fmt.Errorf("broker %d is not registered", r.BrokerId)
	}
	if before.Epoch != r.BrokerEpoch {
		return fmt.Errorf("broker %d is registered in epoch %d, not %d", r.BrokerId, before.Epoch,
			r.BrokerEpoch)
	}
	br := *before
	switch r.Fenced {
	case 1:
		br.Fenced = true
	case -1:
		br.Fenced = false
	}
	if r.InControlledShutdown == 1 {
		br.InControlledShutdown = true
	}
	if r.LogDirs != nil {
		br.Dirs = slices.Clone(r.LogDirs)
	}
	if r.CordonedLogDirs != nil {
		br.Cordoned = slices.Clone(r.CordonedLogDirs)
	}
	b.setBroker(&br)
	return nil
}

func registeredBroker(r *protocol.RegisterBrokerRecord) *Broker {
	br := &Broker{
		ID: BrokerID(r.BrokerId), Epoch: r.BrokerEpoch, Incarnation: r.IncarnationId,
		Fenced:               r.Fenced,
		InControlledShutdown: r.InControlledShutdown, Rack: r.Rack, Dirs: slices.Clone(r.LogDirs),
		Cordoned: slices.Clone(r.CordonedLogDirs),
	}
	for _, e := range r.EndPoints {
		br.Listeners = append(br.Listeners, Listener{
			Name: e.Name, Host: e.Host,
			Port: int32(e.Port), Protocol: e.SecurityProtocol,
		})
	}
	for _, f := range r.Features {
		br.Features = append(br.Features, SupportedFeature{
			Name: f.Name, Min: f.MinSupportedVersion,
			Max: f.MaxSupportedVersion,
		})
	}
	return br
}

// BrokerIDs converts broker IDs from their wire type. The result is never nil.
func BrokerIDs(ids []int32) []BrokerID {
	out := make([]BrokerID, len(ids))
	for i, id := range ids {
		out[i] = BrokerID(id)
	}
	return out
}
