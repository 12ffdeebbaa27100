package topiccopy

import (
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// MapProducerID returns the local ID of a source's producer. With its own ID, a new local producer that receives the same one
// would have its first batches acknowledged as duplicates, and dropped. The mapping is part of the data format, because a
// transaction and its marker may be copied by different releases.
func MapProducerID(seed uint64, id record.ProducerID) record.ProducerID {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(id))
	return record.MinMirroredProducerID | record.ProducerID(xxh3.HashSeed(b[:], seed)>>2)
}
