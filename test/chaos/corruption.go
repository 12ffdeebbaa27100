package chaos

import (
	"math/rand/v2"
	"slices"
)

// Corruption is a way to corrupt a file.
type Corruption struct {
	Name  string
	Apply func(b []byte, rnd *rand.Rand) []byte // a nil result removes the file; a nil function: reads of it fail
}

// Corruptions lists all kinds of corruption.
var Corruptions = []Corruption{
	{"a flipped bit", func(b []byte, rnd *rand.Rand) []byte {
		if len(b) > 0 {
			b[rnd.IntN(len(b))] ^= 1 << rnd.IntN(8)
		}
		return b
	}},
	{"a flipped bit at its beginning", func(b []byte, rnd *rand.Rand) []byte {
		if len(b) > 0 {
			b[rnd.IntN(min(len(b), 16))] ^= 1 << rnd.IntN(8)
		}
		return b
	}},
	{"zeroed range", func(b []byte, rnd *rand.Rand) []byte {
		from := rnd.IntN(len(b) + 1)
		clear(b[from:min(len(b), from+512)])
		return b
	}},
	{"garbage range", func(b []byte, rnd *rand.Rand) []byte {
		for i := rnd.IntN(len(b) + 1); i < len(b) && rnd.IntN(300) > 0; i++ {
			b[i] = byte(rnd.Uint32())
		}
		return b
	}},
	{"truncated", func(b []byte, rnd *rand.Rand) []byte { return b[:rnd.IntN(len(b)+1)] }},
	{"truncated to zero", func([]byte, *rand.Rand) []byte { return []byte{} }},
	{"trailing garbage", func(b []byte, rnd *rand.Rand) []byte {
		for range 100 {
			b = append(b, byte(rnd.Uint32()))
		}
		return b
	}},
	{"duplicate block", func(b []byte, rnd *rand.Rand) []byte {
		from := rnd.IntN(len(b) + 1)
		block := clone(b[from:min(len(b), from+256)])
		return slices.Insert(b, from, block...)
	}},
	{"missing", func([]byte, *rand.Rand) []byte { return nil }},
	{"unreadable", nil},
}
