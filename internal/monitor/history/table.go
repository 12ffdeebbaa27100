package history

import (
	"cmp"
	"hash/maphash"
	"slices"
)

const (
	// maxLeaders is the number of subjects in the newest sample whose names are kept.
	maxLeaders = 10
	// maxOmitted bounds the omitted subjects that a table remembers, to about 600 KiB.
	maxOmitted = 20_000
)

// A candidate is the value of one topic or group in the sample that is being taken.
type candidate[V any] struct {
	name   string
	weight int64 // the heaviest candidates are kept
	value  V
}

// An entry is a kept value. It has the hash of its subject's name, because a group ID can be 32 KiB long.
type entry[V any] struct {
	key   uint64
	value V
}

// A row holds the kept values of one sample.
type row[V any] struct {
	entries []entry[V]
	// overflowed is set if subjects were omitted that the table could not remember.
	overflowed bool
}

// A span is a range of sample numbers, inclusive.
type span struct{ first, last int32 }

// A table keeps the values of the busiest subjects of each sample. A subject that is absent from a row was idle, unless it
// may have been omitted. Deciding per sample, instead of giving subjects rings of their own, needs no eviction.
type table[V any] struct {
	limit   int // entries per row
	seed    maphash.Seed
	rows    [capacity]row[V] // by sample number modulo capacity
	omitted map[uint64]span  // the samples in which a subject may have been omitted
	leaders []candidate[V]   // of the newest sample, heaviest first
}

func newTable[V any](limit int) *table[V] {
	return &table[V]{limit: limit, seed: maphash.MakeSeed(), omitted: make(map[uint64]span)}
}

// put stores the subjects of sample n that are not idle. It reorders them.
func (t *table[V]) put(n int32, candidates []candidate[V]) {
	slices.SortFunc(candidates, func(a, b candidate[V]) int { return cmp.Compare(b.weight, a.weight) })
	t.leaders = slices.Clone(candidates[:min(len(candidates), maxLeaders)])
	kept := min(len(candidates), t.limit)
	r := row[V]{entries: make([]entry[V], kept)}
	for i, c := range candidates[:kept] {
		r.entries[i] = entry[V]{maphash.String(t.seed, c.name), c.value}
	}
	for key, s := range t.omitted {
		if s.last <= n-capacity {
			delete(t.omitted, key)
		}
	}
	for _, c := range candidates[kept:] {
		key := maphash.String(t.seed, c.name)
		s, isKnown := t.omitted[key]
		if !isKnown && len(t.omitted) >= maxOmitted {
			r.overflowed = true
			continue
		}
		if !isKnown {
			s.first = n
		}
		s.last = n
		t.omitted[key] = s
	}
	t.rows[n%capacity] = r
}

// find returns a function that looks up a subject in sample n. The value of an idle subject is zero.
func (t *table[V]) find(name string) func(n int32) (value V, isKnown bool) {
	key := maphash.String(t.seed, name)
	omitted, wasOmitted := t.omitted[key]
	return func(n int32) (value V, isKnown bool) {
		r := &t.rows[n%capacity]
		for _, e := range r.entries {
			if e.key == key {
				return e.value, true
			}
		}
		mayBeOmitted := r.overflowed || wasOmitted && omitted.first <= n && n <= omitted.last
		return value, !mayBeOmitted
	}
}
