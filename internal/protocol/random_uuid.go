package protocol

import (
	"encoding/binary"
	"math/rand/v2"
)

// RandomUUID returns a version 4 UUID. As in Kafka, it is never zero and never starts with a dash, which a command
// line would parse as an option.
func RandomUUID(r *rand.Rand) UUID {
	for {
		var u UUID
		binary.BigEndian.PutUint64(u[:], r.Uint64())
		binary.BigEndian.PutUint64(u[8:], r.Uint64())
		u[6], u[8] = u[6]&0x0f|0x40, u[8]&0x3f|0x80
		if u.String()[0] != '-' {
			return u
		}
	}
}
