package commitlog

import (
	"hash/maphash"
	"math/bits"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// offsetMap maps keys to their latest offset. Instead of the keys it stores two randomly seeded 64-bit hashes, so
// collisions cannot be constructed and are negligibly rare.
type offsetMap struct {
	slots  []offsetSlot
	used   int
	limit  int // maximum number of keys
	seeds  [2]maphash.Seed
	latest record.Offset // last offset scanned; the map does not cover higher offsets
}

// offsetSlot is a hash table slot. It is free if next is 0.
type offsetSlot struct {
	hash, second uint64
	next         int64 // the offset plus one
}

const offsetSlotSize = 24

// newOffsetMap returns a map that uses at most memory bytes and is no larger than needed for the given number of
// keys. load is the maximum load factor.
func newOffsetMap(memory int64, load float64, keys int64) *offsetMap {
	slots := max(memory/offsetSlotSize, minOffsetSlots)
	if need := float64(keys)/load + 1; need < float64(slots) {
		slots = max(int64(need), minOffsetSlots)
	}
	return &offsetMap{
		slots: make([]offsetSlot, slots), limit: max(min(int(float64(slots)*load), int(slots)-1),
			1),
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, latest: noOffset,
	}
}

// minOffsetSlots lets any configuration make progress.
const minOffsetSlots = 16

func (m *offsetMap) hashes(key []byte) (hash, second uint64) {
	return maphash.Bytes(m.seeds[0], key), maphash.Bytes(m.seeds[1], key)
}

// slot returns the slot that holds key, or the free slot where it belongs.
func (m *offsetMap) slot(key []byte) (s *offsetSlot, hash, second uint64) {
	hash, second = m.hashes(key)
	at, _ := bits.Mul64(hash, uint64(len(m.slots)))
	for {
		s := &m.slots[at]
		if s.next == 0 || s.hash == hash && s.second == second {
			return s, hash, second
		}
		if at++; at == uint64(len(m.slots)) {
			at = 0
		}
	}
}

// put records o as the latest offset of key. It returns false if the map is full.
func (m *offsetMap) put(key []byte, o record.Offset) (ok bool) {
	s, hash, second := m.slot(key)
	if s.next == 0 {
		if m.used == m.limit {
			return false
		}
		m.used++
		s.hash, s.second = hash, second
	}
	s.next = int64(o) + 1
	return true
}

// get returns the latest offset of key, or -1 if it is absent.
func (m *offsetMap) get(key []byte) record.Offset {
	s, _, _ := m.slot(key)
	return record.Offset(s.next - 1)
}
