package metadata

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// model is the reference for Image. It stores the cluster state as the latest record of each kind and does not use
// Image.
type model struct {
	cluster       string
	topics        map[protocol.UUID]string
	partitions    map[string]protocol.PartitionRecord // by topic id and number
	brokers       map[int32]protocol.RegisterBrokerRecord
	nodes         map[int32]protocol.NodeRecord
	configs       map[string]string
	features      map[string]int16
	featureWrites int64
	producerID    int64
	brokerEpoch   int64
}

func newModel() *model {
	return &model{
		topics: map[protocol.UUID]string{}, partitions: map[string]protocol.PartitionRecord{},
		brokers: map[int32]protocol.RegisterBrokerRecord{}, nodes: map[int32]protocol.NodeRecord{},
		configs: map[string]string{}, features: map[string]int16{}, featureWrites: -1,
	}
}

func partitionKey(id protocol.UUID, n int32) string { return fmt.Sprintf("%v/%04d", id, n) }

func (m *model) apply(r Record) {
	switch r := r.(type) {
	case *protocol.ClusterRecord:
		m.cluster = r.ClusterId
	case *protocol.TopicRecord:
		m.topics[r.TopicId] = r.Name
	case *protocol.RemoveTopicRecord:
		maps.DeleteFunc(m.configs, func(k, _ string) bool {
			return strings.HasPrefix(k, "2/"+m.topics[r.TopicId]+"/")
		})
		maps.DeleteFunc(m.partitions, func(k string, _ protocol.PartitionRecord) bool {
			return strings.HasPrefix(k, fmt.Sprint(r.TopicId)+"/")
		})
		delete(m.topics, r.TopicId)
	case *protocol.PartitionRecord:
		m.partitions[partitionKey(r.TopicId, r.PartitionId)] = *r
	case *protocol.PartitionChangeRecord:
		m.change(r)
	case *protocol.RegisterBrokerRecord:
		m.brokers[r.BrokerId] = *r
		m.brokerEpoch = max(m.brokerEpoch, r.BrokerEpoch)
	case *protocol.BrokerRegistrationChangeRecord:
		m.changeBroker(r)
	case *protocol.UnregisterBrokerRecord:
		delete(m.brokers, r.BrokerId)
	case *protocol.NodeRecord:
		m.nodes[r.NodeId] = *r
	case *protocol.RemoveNodeRecord:
		delete(m.nodes, r.NodeId)
	case *protocol.ConfigRecord:
		key := fmt.Sprintf("%d/%s/%s", r.ResourceType, r.ResourceName, r.Name)
		if r.Value == nil {
			delete(m.configs, key)
		} else {
			m.configs[key] = *r.Value
		}
	case *protocol.FeatureLevelRecord:
		m.featureWrites++
		if r.FeatureLevel == 0 {
			delete(m.features, r.Name)
		} else {
			m.features[r.Name] = r.FeatureLevel
		}
	case *protocol.ProducerIdsRecord:
		m.producerID = max(m.producerID, r.NextProducerId)
	}
}

func (m *model) change(r *protocol.PartitionChangeRecord) {
	key := partitionKey(r.TopicId, r.PartitionId)
	p := m.partitions[key]
	p.PartitionEpoch++
	if r.Leader != -2 {
		p.Leader = r.Leader
		p.LeaderEpoch++
		if r.LeaderRecoveryState == 1 || slices.Contains(p.LastKnownElr, r.Leader) && !slices.Contains(p.Isr, r.Leader) {
			p.UncleanEpoch = p.LeaderEpoch
		}
	}
	if r.LeaderRecoveryState != -1 {
		p.LeaderRecoveryState = r.LeaderRecoveryState
	}
	for _, f := range []struct {
		to   *[]int32
		from []int32
	}{
		{&p.Replicas, r.Replicas},
		{&p.Isr, r.Isr},
		{&p.EligibleLeaderReplicas, r.EligibleLeaderReplicas},
		{&p.LastKnownElr, r.LastKnownElr},
		{&p.AddingReplicas, r.AddingReplicas},
		{&p.RemovingReplicas, r.RemovingReplicas},
	} {
		if f.from != nil {
			*f.to = f.from
		}
	}
	if r.Directories != nil {
		p.Directories = r.Directories
	}
	m.partitions[key] = p
}

func (m *model) changeBroker(r *protocol.BrokerRegistrationChangeRecord) {
	b := m.brokers[r.BrokerId]
	if r.Fenced != 0 {
		b.Fenced = r.Fenced == 1
	}
	if r.InControlledShutdown == 1 {
		b.InControlledShutdown = true
	}
	if r.LogDirs != nil {
		b.LogDirs = r.LogDirs
	}
	if r.CordonedLogDirs != nil {
		b.CordonedLogDirs = r.CordonedLogDirs
	}
	m.brokers[r.BrokerId] = b
}

func (m *model) load(id int32) (l Load) {
	for _, p := range m.partitions {
		for at, replica := range p.Replicas {
			if replica == id && at == 0 {
				l.Leaders++
			}
			if replica == id {
				l.Replicas++
			}
		}
	}
	return l
}

// lines returns the model's state as text, one item per line.
func (m *model) lines() []string {
	out := []string{
		fmt.Sprint("cluster ", m.cluster, " producers ", m.producerID, " brokers ", m.brokerEpoch),
		fmt.Sprint("features at ", m.featureWrites),
	}
	for id, name := range m.topics {
		out = append(out, fmt.Sprint("topic ", name, " ", id))
	}
	for key, p := range m.partitions {
		out = append(out, fmt.Sprint("partition ", key, p.Replicas, p.Isr, p.EligibleLeaderReplicas,
			p.LastKnownElr, p.AddingReplicas,
			p.RemovingReplicas, p.Directories, p.Leader, p.LeaderRecoveryState == 1, p.LeaderEpoch,
			p.PartitionEpoch, p.UncleanEpoch))
	}
	for id := int32(1); id <= 3; id++ {
		out = append(out, fmt.Sprint("load ", id, m.load(id)))
	}
	for id, b := range m.brokers {
		out = append(out, fmt.Sprint("broker ", id, b.BrokerEpoch, b.IncarnationId, b.EndPoints,
			b.Features, rack(b.Rack), b.Fenced,
			b.InControlledShutdown, b.LogDirs, b.CordonedLogDirs))
	}
	for id, n := range m.nodes {
		out = append(out, fmt.Sprint("node ", id, n.DirectoryId, n.Address, n.NoVote, n.BackupDirectoryId))
	}
	for key, v := range m.configs {
		out = append(out, "config "+key+"="+v)
	}
	for name, level := range m.features {
		out = append(out, fmt.Sprint("feature ", name, " ", level))
	}
	slices.Sort(out)
	return out
}

func rack(r *string) string {
	if r == nil {
		return "none"
	}
	return *r
}

// imageLines returns an image's state in the same format, using its public accessors.
func imageLines(i *Image) []string {
	out := []string{
		fmt.Sprint("cluster ", i.ClusterID(), " producers ", i.NextProducerID(), " brokers ",
			i.LastBrokerEpoch()),
		fmt.Sprint("features at ", i.FeaturesEpoch()),
	}
	for t := range i.Topics() {
		out = append(out, fmt.Sprint("topic ", t.Name, " ", t.ID))
		for n, p := range t.Partitions {
			out = append(out, fmt.Sprint("partition ", partitionKey(t.ID, int32(n)), p.Replicas,
				p.ISR, p.ELR, p.LastKnownELR, p.Adding,
				p.Removing, p.Dirs, p.Leader, p.Recovering, p.LeaderEpoch, p.PartitionEpoch, p.UncleanEpoch))
		}
	}
	for id := BrokerID(1); id <= 3; id++ {
		out = append(out, fmt.Sprint("load ", id, i.Load(id)))
	}
	for b := range i.Brokers() {
		var ends []protocol.RegisterBrokerRecordBrokerEndpoint
		for _, l := range b.Listeners {
			ends = append(ends, protocol.RegisterBrokerRecordBrokerEndpoint{
				Name: l.Name,
				Host: l.Host, Port: uint16(l.Port), SecurityProtocol: l.Protocol,
			})
		}
		out = append(out, fmt.Sprint("broker ", b.ID, b.Epoch, b.Incarnation, ends, b.Features,
			rack(b.Rack), b.Fenced,
			b.InControlledShutdown, b.Dirs, b.Cordoned))
	}
	for n := range i.Nodes() {
		out = append(out, fmt.Sprint("node ", n.ID, n.Directory, n.Address, n.NoVote, n.BackupDirectory))
		if i.Node(n.ID) != n || i.NodeOf(n.Directory).Directory != n.Directory {
			out = append(out, fmt.Sprint("lost node ", n.ID))
		}
	}
	for res, c := range i.Configs() {
		for name, v := range c {
			out = append(out, fmt.Sprintf("config %d/%s/%s=%s", res.Type, res.Name, name, v))
		}
	}
	for name, level := range i.Features() {
		out = append(out, fmt.Sprint("feature ", name, " ", level))
	}
	slices.Sort(out)
	return out
}

func ids(t *rapid.T, name string) []int32 {
	return rapid.SliceOfN(rapid.Int32Range(1, 3), 0, 3).Draw(t, name)
}

// maybeIDs may be nil, which changes nothing.
func maybeIDs(t *rapid.T, name string) []int32 {
	if rapid.Bool().Draw(t, name+"?") {
		return nil
	}
	return append([]int32{}, ids(t, name)...)
}

func dirIDs(t *rapid.T, name string) (out []protocol.UUID) {
	for _, id := range ids(t, name) {
		out = append(out, protocol.UUID{byte(id)})
	}
	return out
}

func maybeDirs(t *rapid.T, name string) []protocol.UUID {
	if rapid.Bool().Draw(t, name+"?") {
		return nil
	}
	return append([]protocol.UUID{}, dirIDs(t, name)...)
}

func randomPartition(t *rapid.T, topic *Topic) Record {
	return &protocol.PartitionRecord{
		TopicId: topic.ID, PartitionId: rapid.Int32Range(0, int32(len(topic.Partitions))).Draw(t,
			"p"),
		Replicas: ids(t, "replicas"), Isr: ids(t, "isr"), RemovingReplicas: ids(t, "removing"),
		AddingReplicas: ids(t, "adding"),
		Leader:         rapid.Int32Range(-1, 3).Draw(t, "leader"),
		LeaderRecoveryState: rapid.Int8Range(0,
			1).Draw(t, "recovery"),
		LeaderEpoch:    rapid.Int32Range(0, 9).Draw(t, "leader epoch"),
		PartitionEpoch: rapid.Int32Range(0, 9).Draw(t, "epoch"),
		Directories:    dirIDs(t, "dirs"), EligibleLeaderReplicas: ids(t, "elr"),
		LastKnownElr: ids(t, "last elr"),
		UncleanEpoch: rapid.Int32Range(0, 9).Draw(t, "unclean epoch"),
	}
}

func randomPartitionChange(t *rapid.T, topic *Topic) Record {
	return &protocol.PartitionChangeRecord{
		TopicId: topic.ID, PartitionId: rapid.Int32Range(0, int32(len(topic.Partitions)-1)).Draw(t,
			"p"),
		Leader:              rapid.SampledFrom([]int32{-2, -1, 1, 2}).Draw(t, "leader"),
		LeaderRecoveryState: rapid.Int8Range(-1, 1).Draw(t, "recovery"),
		Isr:                 maybeIDs(t, "isr"), Replicas: maybeIDs(t, "replicas"),
		RemovingReplicas: maybeIDs(t,
			"removing"), AddingReplicas: maybeIDs(t, "adding"),
		EligibleLeaderReplicas: maybeIDs(t, "elr"), LastKnownElr: maybeIDs(t, "last elr"),
		Directories: maybeDirs(t, "dirs"),
	}
}

func randomBroker(t *rapid.T, img *Image) Record {
	r := &protocol.RegisterBrokerRecord{
		BrokerId: rapid.Int32Range(1, 3).Draw(t, "b"), BrokerEpoch: img.LastBrokerEpoch() +
			rapid.Int64Range(1, 3).Draw(t, "epoch"),
		IncarnationId:        protocol.UUID{rapid.Byte().Draw(t, "incarnation")},
		Fenced:               rapid.Bool().Draw(t, "fenced"),
		InControlledShutdown: rapid.Bool().Draw(t, "leaves"), LogDirs: dirIDs(t, "dirs"),
		CordonedLogDirs: dirIDs(t, "cordoned"),
		EndPoints: []protocol.RegisterBrokerRecordBrokerEndpoint{{
			Name: "PLAINTEXT", Host: rapid.SampledFrom([]string{"h", "i"}).Draw(t, "host"),
			Port:             rapid.Uint16().Draw(t, "port"),
			SecurityProtocol: rapid.Int16Range(0, 3).Draw(t, "protocol"),
		}},
	}
	if rapid.Bool().Draw(t, "rack?") {
		rack := rapid.SampledFrom([]string{"", "a"}).Draw(t, "rack")
		r.Rack = &rack
	}
	if rapid.Bool().Draw(t, "features?") {
		r.Features = []protocol.RegisterBrokerRecordBrokerFeature{{
			Name:                "f",
			MinSupportedVersion: 1, MaxSupportedVersion: rapid.Int16Range(1, 3).Draw(t, "max"),
		}}
	}
	return r
}

func randomBrokerChange(t *rapid.T, br *Broker) Record {
	if rapid.IntRange(0, 3).Draw(t, "unregister") == 0 {
		return &protocol.UnregisterBrokerRecord{BrokerId: int32(br.ID), BrokerEpoch: br.Epoch}
	}
	return &protocol.BrokerRegistrationChangeRecord{
		BrokerId: int32(br.ID), BrokerEpoch: br.Epoch, Fenced: rapid.Int8Range(-1, 1).Draw(t,
			"fenced"),
		InControlledShutdown: rapid.Int8Range(0, 1).Draw(t, "leaves"),
		LogDirs:              maybeDirs(t, "dirs"), CordonedLogDirs: maybeDirs(t, "cordoned"),
	}
}

// TestImageMatchesModel checks images built from records and from their snapshots.
func TestImageMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		img, m := Empty(), newModel()
		for range rapid.IntRange(1, 5).Draw(t, "batches") {
			before, beforeLines := img, m.lines()
			records := randomRecords(t, img)
			img = apply(t, img, records)
			for _, r := range records {
				m.apply(r)
			}
			expectEqual(t, "image", imageLines(img), m.lines())
			expectEqual(t, "snapshot", imageLines(apply(t, Empty(), slices.Collect(img.Records()))),
				m.lines())
			expectEqual(t, "image before", imageLines(before), beforeLines)
			if d := Diff(before, img); d.Empty() != slices.Equal(diffable(beforeLines),
				diffable(m.lines())) {
				t.Fatalf("unexpected Diff %+v between\n%q\nand\n%q", d, beforeLines, m.lines())
			}
		}
	})
}

// diffable omits the counters, which deltas do not report.
func diffable(lines []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(l string) bool {
		return l[:8] == "cluster "
	})
}

func expectEqual(t *rapid.T, what string, got, want []string) {
	if !slices.Equal(got, want) {
		t.Fatalf("%s:\n%q\nwant\n%q", what, got, want)
	}
}

// TestDiffSeesEveryField changes each field of a broker and a partition in turn. A node that catches up from a
// snapshot must be notified of each.
func TestDiffSeesEveryField(t *testing.T) {
	id := TopicID{1}
	imageOf := func(b Broker, p Partition) *Image {
		img := *Empty()
		img.brokers = img.brokers.Set(1, &b)
		topic := &Topic{Name: "t", ID: id, Partitions: []*Partition{&p}}
		img.topics, img.byID = img.topics.Set("t", topic), img.byID.Set(id, topic)
		return &img
	}
	broker, partition := Broker{ID: 1}, Partition{}
	if d := Diff(imageOf(broker, partition), imageOf(broker, partition)); !d.Empty() {
		t.Fatalf("Diff of equal images = %+v, want empty", d)
	}
	for f := range reflect.ValueOf(broker).NumField() {
		other := broker
		change := reflect.ValueOf(&other).Elem().Field(f)
		if name := reflect.TypeOf(broker).Field(f).Name; name != "ID" {
			change.Set(nonZeroValue(t, change.Type()))
			if d := Diff(imageOf(broker, partition), imageOf(other, partition)); len(d.ChangedBrokers) != 1 {
				t.Errorf("Diff missed a change of Broker.%s", name)
			}
		}
	}
	for f := range reflect.ValueOf(partition).NumField() {
		other := partition
		change := reflect.ValueOf(&other).Elem().Field(f)
		change.Set(nonZeroValue(t, change.Type()))
		if d := Diff(imageOf(broker, partition), imageOf(broker, other)); len(d.ChangedTopics) != 1 {
			t.Errorf("Diff missed a change of Partition.%s", reflect.TypeOf(partition).Field(f).Name)
		}
	}
}

// nonZeroValue returns a non-zero value of a type.
func nonZeroValue(t *testing.T, typ reflect.Type) reflect.Value {
	t.Helper()
	v := reflect.New(typ).Elem()
	switch typ.Kind() {
	case reflect.Slice:
		v.Set(reflect.MakeSlice(typ, 1, 1))
	case reflect.Pointer:
		v.Set(reflect.New(typ.Elem()))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Array:
		v.Index(0).SetUint(1)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(1)
	default:
		t.Fatalf("cannot generate a different value of type %v", typ)
	}
	return v
}
