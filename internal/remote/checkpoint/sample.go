package checkpoint

import (
	"cmp"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// maxSampledObjects bounds the objects that one collection chooses at random.
const maxSampledObjects = 16

// A sample has the objects that a collection reads back. A sweep fills it, chain by chain.
type sample struct {
	// seed orders the objects at random, and differently in each collection.
	seed uint64
	// suspectedKeys has BackupRecord.UnreadableKeys, and suspects has those of their objects that are still committed.
	suspectedKeys []string
	suspects      []archive.Object
	// chosen has the other committed objects that come first in the random order.
	chosen []archive.Object
	// classes has the storage classes other than the standard one, by name.
	classes map[string]*storageClass
	// classOf has the class of each object of the current chain that is not in the standard class.
	classOf map[archive.Object]string
}

// A storageClass counts the retained objects in a class, and has the first of them in the random order.
type storageClass struct {
	count  int
	chosen archive.Object
}

func newSample(seed int64, suspectedKeys []string) *sample {
	return &sample{
		seed: uint64(seed), suspectedKeys: suspectedKeys, classes: make(map[string]*storageClass), classOf: make(map[archive.Object]string),
	}
}

func (s *sample) compare(a, b archive.Object) int {
	rank := func(o archive.Object) uint64 { return xxh3.HashSeed(nil, s.seed^uint64(o.ID)) }
	return cmp.Compare(rank(a), rank(b))
}

// addListed takes each object of a chain with its bucket.Entry.StorageClass, before endChain.
func (s *sample) addListed(o archive.Object, class string) {
	if class != "" {
		s.classOf[o] = class
	}
}

// addCommitted takes each object of a committed position.
func (s *sample) addCommitted(o archive.Object) {
	if len(s.suspectedKeys) > 0 && slices.Contains(s.suspectedKeys, o.Key()) {
		s.suspects = append(s.suspects, o)
		return
	}
	if at, _ := slices.BinarySearchFunc(s.chosen, o, s.compare); at < maxSampledObjects {
		s.chosen = slices.Insert(s.chosen, at, o)
		s.chosen = s.chosen[:min(len(s.chosen), maxSampledObjects)]
	}
}

// endChain counts the classes of the chain's objects, except for the garbage.
func (s *sample) endChain(garbage []archive.Object) {
	for _, o := range garbage {
		delete(s.classOf, o)
	}
	for o, name := range s.classOf {
		class := cmp.Or(s.classes[name], &storageClass{chosen: o})
		class.count++
		if s.compare(o, class.chosen) < 0 {
			class.chosen = o
		}
		s.classes[name] = class
	}
	clear(s.classOf)
}
