package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// imageWithRacks returns an image with one broker per rack name, numbered from 1.
func imageWithRacks(t *testing.T, names ...string) *metadata.Image {
	var records []metadata.Record
	for i, name := range names {
		b := metadata.Broker{ID: metadata.BrokerID(i + 1), Epoch: int64(i + 1)}
		if name != "" {
			b.Rack = &name
		}
		records = append(records, b.Record())
	}
	return mustApply(t, metadata.Empty(), records)
}

func mustPlace(t *testing.T, img *metadata.Image, seed uint64, n, rf int) [][]metadata.BrokerID {
	t.Helper()
	out, err := newPlacer(img, rand.New(rand.NewPCG(seed, 0)), nil).placePartitions(n, rf, nil)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestPlacementSpreadsTopic checks, for any start position, that leaders are balanced, that replicas span as many
// racks as possible, and that a failed broker's partitions go to several others.
func TestPlacementSpreadsTopic(t *testing.T) {
	for _, c := range []struct {
		imageWithRacks []string
		rf             int
		successors     int // minimum number of brokers that take over from each
		spread         int // maximum difference in replica count between brokers
	}{
		{[]string{"", "", ""}, 1, 0, 1},
		{[]string{"", "", ""}, 2, 2, 1},
		{[]string{"", "", "", "", ""}, 3, 4, 2},
		{[]string{"a", "b", "c"}, 3, 2, 0},
		{[]string{"a", "a", "b", "b", "c", "c"}, 3, 4, 1},
		{[]string{"a", "a", "a", "b", "b", "b"}, 2, 3, 1},
		{[]string{"a", "a", "a", "b"}, 2, 1, 60}, // b has one of each
	} {
		img := imageWithRacks(t, c.imageWithRacks...)
		for seed := range uint64(10) {
			name := fmt.Sprint(c.imageWithRacks, " ", c.rf, " seed ", seed)
			leads, has := map[metadata.BrokerID]int{}, map[metadata.BrokerID]int{}
			successors := map[metadata.BrokerID]map[metadata.BrokerID]bool{}
			for _, replicas := range mustPlace(t, img, seed, 60, c.rf) {
				leads[replicas[0]]++
				in := map[string]int{}
				for _, b := range replicas {
					has[b]++
					in[c.imageWithRacks[b-1]]++
				}
				all := slices.Compact(slices.Sorted(slices.Values(c.imageWithRacks)))
				if len(in) != min(len(all), c.rf) {
					t.Fatalf("%s: replicas %v span too few racks: %v", name, replicas, in)
				}
				if c.rf > 1 {
					if successors[replicas[0]] == nil {
						successors[replicas[0]] = map[metadata.BrokerID]bool{}
					}
					successors[replicas[0]][replicas[1]] = true
				}
			}
			low, high := 60, 0
			for id := range metadata.BrokerID(len(c.imageWithRacks)) {
				if leads[id+1] != 60/len(c.imageWithRacks) {
					t.Errorf("%s: leaders %v", name, leads)
				}
				low, high = min(low, has[id+1]), max(high, has[id+1])
				if len(successors[id+1]) < c.successors {
					t.Errorf("%s: too few brokers (%v) take over leadership from broker %d", name, successors[id+1], id+1)
				}
			}
			if high-low > c.spread {
				t.Errorf("%s: replicas %v", name, has)
			}
		}
	}
}

// While racks are being introduced, the first broker that has one must not receive a replica of every new partition.
func TestFirstRackGetsFairShare(t *testing.T) {
	replicas := 0
	for _, ids := range mustPlace(t, imageWithRacks(t, "", "", "", "", "", "a"), 1, 36, 2) {
		if slices.Contains(ids, 6) {
			replicas++
		}
	}
	if replicas < 11 || replicas > 13 {
		t.Errorf("the only broker with a rack has %d of 72 replicas, want about a sixth", replicas)
	}
}

// TestNewBrokerGetsFairShare checks that a new broker catches up without getting a whole topic.
func TestNewBrokerGetsFairShare(t *testing.T) {
	img := imageWithRacks(t, "", "", "")
	topic := func(id byte, n, rf int) {
		records := []metadata.Record{&protocol.TopicRecord{
			Name: fmt.Sprint(id), TopicId: protocol.UUID{id},
		}}
		for i, replicas := range mustPlace(t, img, uint64(id), n, rf) {
			records = append(records, newPartition(img, protocol.UUID{id}, int32(i), replicas))
		}
		img = mustApply(t, img, records)
	}
	topic(1, 30, 2)
	img = mustApply(t, img, []metadata.Record{(&metadata.Broker{ID: 4, Epoch: 4}).Record()})
	topic(2, 8, 2)
	if l := img.Load(4); l.Leaders != 2 || l.Replicas != 4 {
		t.Errorf("broker 4 got %+v of 8 partitions on 4 brokers, want 2 leaders and 4 replicas", l)
	}
	for id := range byte(20) {
		topic(id+3, 1, 1)
	}
	for id := range metadata.BrokerID(4) {
		if l := img.Load(id + 1); l.Leaders < 12 {
			t.Errorf("after 20 small topics: broker %d has load %+v, want at least 12 leaders", id+1, l)
		}
	}
}

// TestPlacementAvoidsFencedAndCordonedBrokers checks that a fenced broker is used only as a last resort, and a fully
// cordoned one never.
func TestPlacementAvoidsFencedAndCordonedBrokers(t *testing.T) {
	dir := protocol.UUID{9}
	for name, b := range map[string]metadata.Broker{
		"fenced": {Fenced: true}, "leaving": {InControlledShutdown: true},
		"cordoned": {Dirs: []protocol.UUID{dir}, Cordoned: []protocol.UUID{dir}},
	} {
		b.ID, b.Epoch = 3, 9
		img := mustApply(t, imageWithRacks(t, "", ""), []metadata.Record{b.Record()})
		for _, replicas := range mustPlace(t, img, 1, 20, 2) {
			if slices.Contains(replicas, 3) {
				t.Errorf("%s: %v", name, replicas)
			}
		}
		three, err := newPlacer(img, rand.New(rand.NewPCG(1, 0)), nil).placePartitions(1, 3, nil)
		if name == "cordoned" {
			if err == nil {
				t.Errorf("%s: %v", name, three)
			}
		} else if err != nil || three[0][2] != 3 {
			t.Errorf("%s: %v, %v", name, three, err)
		}
	}
}
