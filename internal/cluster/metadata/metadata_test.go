package metadata

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// randomRecords draws records that are valid for the image.
func randomRecords(t *rapid.T, img *Image) []Record {
	var out []Record
	for range rapid.IntRange(1, 6).Draw(t, "records") {
		out = append(out, randomRecord(t, img))
		next, _, err := img.Apply(out[len(out)-1:])
		if err != nil {
			t.Fatalf("%T: %v", out[len(out)-1], err)
		}
		img = next
	}
	return out
}

func randomRecord(t *rapid.T, img *Image) Record {
	topics := slices.Collect(img.Topics())
	kind := rapid.IntRange(0, 10).Draw(t, "kind")
	if len(topics) == 0 && (kind == 1 || kind == 2 || kind == 3) {
		kind = 0
	}
	pick := func() *Topic { return topics[rapid.IntRange(0, len(topics)-1).Draw(t, "topic")] }
	switch kind {
	case 1:
		return randomPartition(t, pick())
	case 2:
		topic := pick()
		if len(topic.Partitions) == 0 {
			return &protocol.RemoveTopicRecord{TopicId: topic.ID}
		}
		return randomPartitionChange(t, topic)
	case 3:
		return &protocol.RemoveTopicRecord{TopicId: pick().ID}
	case 4:
		v := rapid.SampledFrom([]string{"1", "2", ""}).Draw(t, "value")
		r := &protocol.ConfigRecord{
			ResourceType: rapid.SampledFrom([]int8{2, 4, 8, 16, 32}).Draw(t, "type"),
			ResourceName: rapid.SampledFrom([]string{"", "t1", "t2"}).Draw(t, "name"),
			Name:         rapid.SampledFrom([]string{"a.b", "c"}).Draw(t, "key"),
		}
		if v != "" {
			r.Value = &v
		}
		return r
	case 5:
		return randomBroker(t, img)
	case 6:
		if all := slices.Collect(img.Brokers()); len(all) > 0 {
			return randomBrokerChange(t, rapid.SampledFrom(all).Draw(t, "broker"))
		}
		return randomBroker(t, img)
	case 7:
		return &protocol.FeatureLevelRecord{
			Name:         rapid.SampledFrom([]string{"metadata.version", "f"}).Draw(t, "feature"),
			FeatureLevel: rapid.Int16Range(0, 33).Draw(t, "level"),
		}
	case 10:
		id := rapid.Int32Range(0, 4).Draw(t, "node")
		if rapid.Bool().Draw(t, "removed") {
			return &protocol.RemoveNodeRecord{NodeId: id}
		}
		return &protocol.NodeRecord{
			NodeId: id, DirectoryId: protocol.UUID{rapid.Byte().Draw(t, "directory")},
			Address: rapid.SampledFrom([]string{"", "a:1"}).Draw(t, "address"),
			Role:    rapid.Int8Range(0, 2).Draw(t, "role"),
			NoVote:  rapid.Bool().Draw(t, "no vote"),

			BackupDirectoryId: protocol.UUID{rapid.ByteRange(0, 1).Draw(t, "backup directory")},
		}
	case 9:
		return &protocol.ClusterRecord{
			ClusterId:         rapid.SampledFrom([]string{"c", "d"}).Draw(t, "cluster"),
			Generation:        protocol.UUID{rapid.ByteMax(2).Draw(t, "generation")},
			ParentGeneration:  protocol.UUID{rapid.ByteMax(2).Draw(t, "parent")},
			BackupBrokerEpoch: rapid.Int64Range(0, 2).Draw(t, "backup epoch"),
		}
	case 8:
		return &protocol.ProducerIdsRecord{
			BrokerId: rapid.Int32Range(-1, 3).Draw(t, "b"), BrokerEpoch: img.LastBrokerEpoch(),
			NextProducerId: img.NextProducerID() + 1000,
		}
	}
	n := rapid.IntRange(1, 1<<20).Draw(t, "id")
	for {
		name, id := fmt.Sprintf("t%d", n), protocol.UUID{byte(n), byte(n >> 8), byte(n >> 16), 1}
		if img.Topic(name) == nil && img.TopicByID(id) == nil {
			return &protocol.TopicRecord{Name: name, TopicId: id, IsAutomatic: rapid.Bool().Draw(t, "automatic")}
		}
		n++
	}
}

// TestEveryFieldIsDrawn checks that randomRecord sets every field, because no property test covers one that it
// omits.
func TestEveryFieldIsDrawn(t *testing.T) {
	missing := make(map[string]bool)
	for _, r := range []Record{
		&protocol.ClusterRecord{}, &protocol.TopicRecord{}, &protocol.RemoveTopicRecord{},
		&protocol.PartitionRecord{}, &protocol.PartitionChangeRecord{}, &protocol.ConfigRecord{},
		&protocol.RegisterBrokerRecord{}, &protocol.BrokerRegistrationChangeRecord{},
		&protocol.UnregisterBrokerRecord{}, &protocol.FeatureLevelRecord{},
		&protocol.ProducerIdsRecord{}, &protocol.NodeRecord{}, &protocol.RemoveNodeRecord{},
	} {
		for f := range reflect.TypeOf(r).Elem().NumField() {
			missing[fmt.Sprintf("%T.%s", r, reflect.TypeOf(r).Elem().Field(f).Name)] = true
		}
	}
	seed := rapid.Custom(func(t *rapid.T) []Record {
		img, all := Empty(), []Record(nil)
		for range 20 {
			records := randomRecords(t, img)
			img, all = apply(t, img, records), append(all, records...)
		}
		return all
	})
	for i := 0; i < 50 && len(missing) > 0; i++ {
		for _, r := range seed.Example(i) {
			v := reflect.ValueOf(r).Elem()
			for f := range v.NumField() {
				if !v.Field(f).IsZero() {
					delete(missing, fmt.Sprintf("%T.%s", r, v.Type().Field(f).Name))
				}
			}
		}
	}
	for field := range missing {
		t.Errorf("%s is always zero", field)
	}
}

// TestDeltaListsOnlyChangedPartition changes one of 10,000 partitions.
func TestDeltaListsOnlyChangedPartition(t *testing.T) {
	id := protocol.UUID{1}
	records := []Record{&protocol.TopicRecord{Name: "a", TopicId: id}}
	for p := range int32(10_000) {
		records = append(records, &protocol.PartitionRecord{TopicId: id, PartitionId: p, Leader: 1})
	}
	img, delta, err := Empty().Apply(records)
	if err != nil || len(delta.ChangedPartitions[id]) != 10_000 {
		t.Fatalf("got error %v and %d changed partitions for a new topic, want 10,000", err, len(delta.ChangedPartitions[id]))
	}
	img, delta, err = img.Apply([]Record{&protocol.PartitionChangeRecord{
		TopicId: id, PartitionId: 77, Leader: -2, LeaderRecoveryState: -1, Isr: []int32{1},
	}})
	if err != nil {
		t.Fatal(err)
	}
	want := []*Partition{img.Topic("a").Partitions[77]}
	if got := delta.ChangedPartitions[id]; !slices.Equal(got, want) {
		t.Errorf("%d partitions changed, want only partition 77", len(got))
	}
}

// view returns the contents of an image in comparable form.
func view(i *Image) map[string]any {
	out := map[string]any{
		"cluster": i.ClusterID(), "generation": i.Generation(), "features": maps.Collect(i.Features()),
		"epoch": i.FeaturesEpoch(), "pid": i.NextProducerID(),
		"configs": maps.Collect(i.Configs()), "partitions": i.PartitionCount(),
	}
	for t := range i.Topics() {
		out["topic "+t.Name] = t
		if i.TopicByID(t.ID) != t || i.Topic(t.Name) != t {
			out["lost "+t.Name] = true
		}
	}
	for b := range i.Brokers() {
		out[fmt.Sprint("broker ", b.ID)] = b
	}
	return out
}

func normal(r Record) string { return fmt.Sprintf("%T%+v", r, r) }

func TestSnapshotRebuildsImage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		img := Empty()
		for range rapid.IntRange(1, 5).Draw(t, "batches") {
			img = apply(t, img, randomRecords(t, img))
		}
		again := apply(t, Empty(), slices.Collect(img.Records()))
		a, b := slices.Collect(img.Records()), slices.Collect(again.Records())
		if !slices.EqualFunc(a, b, func(x, y Record) bool {
			return reflect.DeepEqual(x, y) || normal(x) == normal(y)
		}) {
			t.Fatalf("snapshot differs:\n%v\n%v", view(img), view(again))
		}
		if d := Diff(img, again); !d.Empty() {
			t.Fatalf("Diff of equal images = %+v, want empty", d)
		}
	})
}

func TestApplyReportsDelta(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		before := Empty()
		before = apply(t, before, randomRecords(t, before))
		next, delta, err := before.Apply(randomRecords(t, before))
		if err != nil {
			t.Fatal(err)
		}
		want := Diff(before, next)
		if !reflect.DeepEqual(names(want.DeletedTopics), names(delta.DeletedTopics)) {
			t.Fatalf("deleted topics differ: delta has %v, Diff has %v", names(delta.DeletedTopics),
				names(want.DeletedTopics))
		}
		for _, topic := range want.ChangedTopics { // Apply may also list a topic that was changed back
			if !slices.Contains(names(delta.ChangedTopics), topic.Name) {
				t.Fatalf("change of topic %s is missing from the delta", topic.Name)
			}
		}
		for _, topic := range delta.ChangedTopics {
			want := changedPartitions(before.TopicByID(topic.ID), topic)
			if got := delta.ChangedPartitions[topic.ID]; !slices.Equal(got, want) {
				t.Fatalf("partitions %v of topic %s changed, want %v", got, topic.Name, want)
			}
		}
		for _, r := range want.ChangedConfigs {
			if !slices.Contains(delta.ChangedConfigs, r) {
				t.Fatalf("config change of %v is missing from the delta", r)
			}
		}
	})
}

// changedPartitions compares the partitions of a topic as values.
func changedPartitions(before, after *Topic) (changed []*Partition) {
	for i, p := range after.Partitions {
		if before == nil || i >= len(before.Partitions) ||
			fmt.Sprint(*before.Partitions[i]) != fmt.Sprint(*p) {
			changed = append(changed, p)
		}
	}
	return changed
}

func names(ts []*Topic) []string {
	out := []string{}
	for _, t := range ts {
		out = append(out, t.Name)
	}
	return out
}

func apply(t *rapid.T, img *Image, records []Record) *Image {
	next, _, err := img.Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func TestImageIsImmutable(t *testing.T) {
	id := protocol.UUID{1}
	first, _, err := Empty().Apply([]Record{
		&protocol.TopicRecord{Name: "a", TopicId: id},
		&protocol.PartitionRecord{TopicId: id, Leader: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := first.Apply([]Record{&protocol.PartitionChangeRecord{
		TopicId: id,
		Leader:  2,
	}}); err != nil {
		t.Fatal(err)
	}
	if p := first.Topic("a").Partitions[0]; p.Leader != 1 || p.PartitionEpoch != 0 {
		t.Fatalf("the older image changed: %+v", p)
	}
}

func TestInvalidRecordsAreRejected(t *testing.T) {
	for _, r := range []Record{
		&protocol.RemoveTopicRecord{TopicId: protocol.UUID{9}},
		&protocol.PartitionRecord{TopicId: protocol.UUID{9}},
		&protocol.PartitionChangeRecord{TopicId: protocol.UUID{9}},
		&protocol.BrokerRegistrationChangeRecord{BrokerId: 4},
	} {
		if _, _, err := Empty().Apply([]Record{r}); err == nil {
			t.Errorf("%T was applied", r)
		}
	}
}

func TestCheckTopicName(t *testing.T) {
	for name, ok := range map[string]bool{
		"a": true, "A.b_c-9": true, "": false, ".": false, "..": false, "a/b": false,
		"a\x00": false, "é": false, "a b": false,
		string(make([]byte, 250)): false,
	} {
		if err := CheckTopicName(name); (err == nil) != ok {
			t.Errorf("CheckTopicName(%q) = %v", name, err)
		}
	}
}

func BenchmarkCreate10000Partitions(b *testing.B) {
	var records []Record
	for i := range 100 {
		id := protocol.UUID{byte(i), 1}
		records = append(records, &protocol.TopicRecord{Name: fmt.Sprint("t", i), TopicId: id})
		for p := range 100 {
			records = append(records, &protocol.PartitionRecord{
				TopicId: id, PartitionId: int32(p),
				Leader: 1, Replicas: []int32{1}, Isr: []int32{1},
			})
		}
	}
	for b.Loop() {
		if _, _, err := Empty().Apply(records); err != nil {
			b.Fatal(err)
		}
	}
}
