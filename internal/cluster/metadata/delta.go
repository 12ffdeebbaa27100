package metadata

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Delta lists what changed between two images, for publishers. The values are in the images.
type Delta struct {
	DeletedTopics []*Topic // state before deletion
	// FromSnapshot means that a snapshot replaced the previous image, so no records connect the two. A topic's
	// absence then does not prove that it was deleted.
	FromSnapshot  bool
	ChangedTopics []*Topic // new topics and those with a changed partition, in their new state
	// ChangedPartitions holds the new or changed partitions of ChangedTopics, in their new state and in partition
	// order.
	ChangedPartitions map[TopicID][]*Partition
	// RenamedTopics has the previous state of those ChangedTopics that were hidden or shown, and so have another name now.
	RenamedTopics []*Topic

	ChangedBrokers []BrokerID
	ChangedConfigs []Resource
	Features       bool
	Nodes          bool // cluster members or their addresses changed
	Mirrors        bool
	MirroredTopics []TopicID              // the topics whose MirroredTopicRecord changed
	Restores       []TopicID              // the topics whose RestoreRecord may have changed
	Hidden         bool                   // a HiddenTopicRecord may have changed
	Trims          []*protocol.TrimRecord // the new ones
	SecurityDelta
	removedCredentials map[string]bool // by credentialKey
}

// VanishedTopics returns the previous state of the topics that clients no longer see.
func (d *Delta) VanishedTopics() []*Topic {
	return slices.DeleteFunc(slices.Concat(d.DeletedTopics, d.RenamedTopics), (*Topic).IsHidden)
}

// RemovesCredential reports whether a SCRAM credential was deleted, even if it was then created again. A Diff cannot tell
// that from a change of password, and reports both.
func (d *Delta) RemovesCredential(user string, mechanism int8) bool {
	return d.removedCredentials[credentialKey(user, mechanism)]
}

// Empty reports whether nothing changed.
func (d *Delta) Empty() bool {
	return len(d.DeletedTopics) == 0 && len(d.ChangedTopics) == 0 && len(d.ChangedBrokers) == 0 &&
		len(d.ChangedConfigs) == 0 && !d.Features && !d.Nodes && !d.Mirrors && len(d.MirroredTopics) == 0 &&
		len(d.Restores) == 0 && !d.Hidden && len(d.Trims) == 0 && d.SecurityDelta == SecurityDelta{}
}

// touched collects what an Apply changed.
type touched struct {
	topics   map[TopicID]*Topic // previous state; nil for new topics
	brokers  map[BrokerID]bool
	configs  map[Resource]bool
	feature  bool
	nodes    bool
	security SecurityDelta

	mirrors        bool
	mirroredTopics []TopicID
	restores       []TopicID
	hidden         bool
	trims          []*protocol.TrimRecord

	removedCredentials map[string]bool
}

func (t *touched) removeCredential(user string, mechanism int8) {
	if t.removedCredentials == nil {
		t.removedCredentials = make(map[string]bool)
	}
	t.removedCredentials[credentialKey(user, mechanism)] = true
}

func newTouched() *touched {
	return &touched{
		topics: make(map[TopicID]*Topic), brokers: make(map[BrokerID]bool),
		configs: make(map[Resource]bool),
	}
}

func (t *touched) topic(id TopicID, before *Topic) {
	if _, known := t.topics[id]; !known {
		t.topics[id] = before
	}
}

// delta builds the Delta that leads to next, in a deterministic order.
func (t *touched) delta(next *Image) *Delta {
	d := &Delta{
		Features: t.feature, Nodes: t.nodes, SecurityDelta: t.security, removedCredentials: t.removedCredentials,
		Mirrors: t.mirrors, MirroredTopics: t.mirroredTopics, Restores: t.restores, Hidden: t.hidden, Trims: t.trims,
	}
	for id, before := range t.topics {
		after := next.TopicByID(id)
		switch {
		case after != nil:
			d.ChangedTopics = append(d.ChangedTopics, after)
			d.changedPartitions(before, after)
			if before != nil && before.Name != after.Name {
				d.RenamedTopics = append(d.RenamedTopics, before)
			}
		case before != nil:
			d.DeletedTopics = append(d.DeletedTopics, before)
		}
	}
	slices.SortFunc(d.ChangedTopics, compareTopics)
	slices.SortFunc(d.DeletedTopics, compareTopics)
	slices.SortFunc(d.RenamedTopics, compareTopics)
	d.ChangedBrokers = slices.Sorted(maps.Keys(t.brokers))
	d.ChangedConfigs = slices.SortedFunc(maps.Keys(t.configs), compareResources)
	return d
}

// changedPartitions records a topic's changed partitions; before is nil for a new topic. Unchanged partitions share
// pointers, so this is cheap.
func (d *Delta) changedPartitions(before, after *Topic) {
	var changed []*Partition
	for i, p := range after.Partitions {
		if before == nil || i >= len(before.Partitions) || !samePartition(before.Partitions[i], p) {
			changed = append(changed, p)
		}
	}
	if d.ChangedPartitions == nil {
		d.ChangedPartitions = make(map[TopicID][]*Partition)
	}
	d.ChangedPartitions[after.ID] = changed
}

func compareTopics(a, b *Topic) int {
	return cmp.Or(strings.Compare(a.Name, b.Name), slices.Compare(a.ID[:], b.ID[:]))
}

func compareResources(a, b Resource) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), strings.Compare(a.Name, b.Name))
}

// Diff compares two images that no records connect, as after a snapshot restore. Values that the images do not share
// are compared field by field.
func Diff(a, b *Image) *Delta {
	t := newTouched()
	for topic := range a.Topics() {
		if b.TopicByID(topic.ID) == nil {
			t.topic(topic.ID, topic)
		}
	}
	for topic := range b.Topics() {
		if before := a.TopicByID(topic.ID); before == nil || !sameTopic(before, topic) {
			t.topic(topic.ID, before)
		}
	}
	diffBrokers(t, a, b)
	diffConfigs(t, a, b)
	diffMirrors(t, a, b)
	diffRestores(t, a, b)
	diffHidden(t, a, b)
	t.security = diffSecurity(a, b)
	for c := range a.SCRAMCredentials() {
		if next := b.SCRAMCredential(c.Name, c.Mechanism); next == nil || !bytes.Equal(next.StoredKey, c.StoredKey) {
			t.removeCredential(c.Name, c.Mechanism)
		}
	}
	t.feature = a.featuresEpoch != b.featuresEpoch ||
		!maps.Equal(maps.Collect(a.Features()), maps.Collect(b.Features()))
	t.nodes = !slices.EqualFunc(slices.Collect(a.Nodes()), slices.Collect(b.Nodes()),
		func(a, b *Node) bool { return *a == *b })
	d := t.delta(b)
	d.FromSnapshot = true
	return d
}

func diffBrokers(t *touched, a, b *Image) {
	for br := range a.Brokers() {
		if b.Broker(br.ID) == nil {
			t.brokers[br.ID] = true
		}
	}
	for br := range b.Brokers() {
		if before := a.Broker(br.ID); before == nil || !sameBroker(before, br) {
			t.brokers[br.ID] = true
		}
	}
}

func diffConfigs(t *touched, a, b *Image) {
	for r := range a.Configs() {
		if b.Config(r) == nil {
			t.configs[r] = true
		}
	}
	for r, c := range b.Configs() {
		if !maps.Equal(a.Config(r), c) {
			t.configs[r] = true
		}
	}
}

func sameTopic(a, b *Topic) bool {
	return a == b || a.Name == b.Name && slices.EqualFunc(a.Partitions, b.Partitions, samePartition)
}

func samePartition(a, b *Partition) bool {
	return a == b || a.ID == b.ID && a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch &&
		a.PartitionEpoch == b.PartitionEpoch &&
		slices.Equal(a.Replicas, b.Replicas) && slices.Equal(a.ISR, b.ISR) &&
		slices.Equal(a.ELR, b.ELR) &&
		slices.Equal(a.LastKnownELR, b.LastKnownELR) && slices.Equal(a.Adding, b.Adding) &&
		slices.Equal(a.Removing, b.Removing) &&
		slices.Equal(a.Dirs, b.Dirs) && a.Recovering == b.Recovering && a.UncleanEpoch == b.UncleanEpoch
}

func sameBroker(a, b *Broker) bool {
	return a == b || a.ID == b.ID && a.Epoch == b.Epoch && a.Incarnation == b.Incarnation &&
		a.Fenced == b.Fenced &&
		a.InControlledShutdown == b.InControlledShutdown && slices.Equal(a.Cordoned, b.Cordoned) &&
		samePointer(a.Rack, b.Rack) && slices.Equal(a.Listeners, b.Listeners) &&
		slices.Equal(a.Dirs, b.Dirs) && slices.Equal(a.Features, b.Features)
}

func samePointer(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }
