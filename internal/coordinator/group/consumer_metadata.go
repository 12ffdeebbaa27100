package group

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"
	"weak"

	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// topicHashes caches the hashes of subscribed topics (KIP-1101), which cover ID, name, partition count and replica
// racks. An entry stays valid while the image holds the same Topic, so a metadata change costs a group only one
// lookup per topic. The references are weak, because an idle shard must not keep old metadata alive.
type topicHashes struct {
	image weak.Pointer[metadata.Image]
	racks string // of all brokers
	known map[string]topicHash
	// pruneThreshold is the size of known at which the entries of deleted and changed topics are dropped.
	pruneThreshold int
}

type topicHash struct {
	topic weak.Pointer[metadata.Topic]
	sum   uint64
}

// setImage switches to img and clears the cache if any broker's rack changed.
func (h *topicHashes) setImage(img *metadata.Image) {
	if img == h.image.Value() {
		return
	}
	h.image = weak.Make(img)
	var racks strings.Builder
	for b := range img.Brokers() {
		racks.WriteByte(0)
		if b.Rack != nil {
			racks.WriteString(*b.Rack)
		}
		racks.WriteByte(byte(b.ID))
		racks.WriteByte(byte(b.ID >> 8))
	}
	if racks.String() != h.racks || h.known == nil {
		h.racks, h.known = racks.String(), make(map[string]topicHash)
	}
	if len(h.known) >= h.pruneThreshold {
		maps.DeleteFunc(h.known, func(name string, k topicHash) bool {
			t := img.Topic(name)
			return t == nil || t != k.topic.Value()
		})
		h.pruneThreshold = max(2*len(h.known), 16)
	}
}

// hash returns the combined hash of the named topics; names must be sorted. Unknown topics are skipped, and the hash
// of no topics is 0.
func (h *topicHashes) hash(names []string, img *metadata.Image) int64 {
	h.setImage(img)
	var sums []byte
	for _, name := range names {
		if t := img.Topic(name); t != nil {
			sums = binary.LittleEndian.AppendUint64(sums, h.topic(t, img))
		} else {
			delete(h.known, name)
		}
	}
	if len(sums) == 0 {
		return 0
	}
	return int64(xxh3.Hash(sums))
}

func (h *topicHashes) topic(t *metadata.Topic, img *metadata.Image) uint64 {
	if k := h.known[t.Name]; k.topic.Value() == t {
		return k.sum
	}
	sum := hashTopic(t, img)
	h.known[t.Name] = topicHash{weak.Make(t), sum}
	return sum
}

// hashTopic hashes a topic as Kafka does:
//
//	version (1) = 0, id (16), name, partitions (4)
//	for each partition: index (4); for each rack: its length (4), rack
//
// Numbers, including the two halves of the ID, are little-endian. Strings are UTF-16 followed by their length in
// characters.
func hashTopic(t *metadata.Topic, img *metadata.Image) uint64 {
	b := []byte{0}
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[:8]))
	b = binary.LittleEndian.AppendUint64(b, binary.BigEndian.Uint64(t.ID[8:]))
	b, _ = appendUTF16(b, t.Name)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(t.Partitions)))
	for i, p := range t.Partitions {
		b = binary.LittleEndian.AppendUint32(b, uint32(i))
		for _, rack := range racksOf(p, img) {
			at := len(b)
			b = append(b, 0, 0, 0, 0)
			var n int
			b, n = appendUTF16(b, rack)
			binary.LittleEndian.PutUint32(b[at:], uint32(n))
		}
	}
	return xxh3.Hash(b)
}

func appendUTF16(b []byte, s string) (out []byte, n int) {
	chars := utf16.Encode([]rune(s))
	for _, c := range chars {
		b = binary.LittleEndian.AppendUint16(b, c)
	}
	return binary.LittleEndian.AppendUint32(b, uint32(len(chars))), len(chars)
}

// racksOf returns the sorted racks of a partition's replicas.
func racksOf(p *metadata.Partition, img *metadata.Image) []string {
	var racks []string
	for _, id := range p.Replicas {
		if br := img.Broker(id); br != nil && br.Rack != nil {
			racks = append(racks, *br.Rack)
		}
	}
	slices.Sort(racks)
	return racks
}

// topicsWith returns the sorted topics the group would subscribe to if the members in before were replaced by those
// in after and regexes replaced the resolved regexes. A nil entry in regexes removes that regex.
func (g *consumerGroup) topicsWith(before, after []*consumerMember,
	regexes map[string]*resolvedRegex,
) []string {
	counts := maps.Clone(g.topics)
	for _, m := range before {
		count(counts, m.topics, -1)
	}
	for _, m := range after {
		count(counts, m.topics, 1)
	}
	for expr, r := range regexes {
		if old := g.resolved[expr]; old != nil {
			count(counts, old.topics, -1)
		}
		if r != nil {
			count(counts, r.topics, 1)
		}
	}
	return slices.Sorted(maps.Keys(counts))
}

// topicIDs returns the sorted IDs of the existing topics that a member subscribes to by name or regex.
func (g *consumerGroup) topicIDs(m *consumerMember, img *metadata.Image) []protocol.UUID {
	var ids []protocol.UUID
	for name := range g.namesOf(m) {
		if t := img.Topic(name); t != nil {
			ids = append(ids, t.ID)
		}
	}
	slices.SortFunc(ids, func(a, b protocol.UUID) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(ids)
}

// namesOf yields a member's subscribed topics, possibly with duplicates.
func (g *consumerGroup) namesOf(m *consumerMember) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		for _, name := range m.topics {
			if !yield(name) {
				return
			}
		}
		if r := g.resolved[m.regex]; r != nil {
			for _, name := range r.topics {
				if !yield(name) {
					return
				}
			}
		}
	}
}

// subscribes reports whether a member subscribes to the topic with the given ID.
func (g *consumerGroup) subscribes(m *consumerMember, id protocol.UUID, img *metadata.Image) bool {
	t := img.TopicByID(id)
	if t == nil {
		return false
	}
	if _, byName := slices.BinarySearch(m.topics, t.Name); byName {
		return true
	}
	r := g.resolved[m.regex]
	if r == nil {
		return false
	}
	_, byRegex := slices.BinarySearch(r.topics, t.Name)
	return byRegex
}
