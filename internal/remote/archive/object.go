package archive

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// An Object describes an immutable object with the batches of the offsets from First up to End, excluding End. Its key encodes every
// field but Size, so a listing of the bucket yields Objects without downloading any.
type Object struct {
	Chain      ChainID
	First, End int64
	// ID is random and positive. A repeated upload or another leader chooses another ID, so no write ever replaces an object. Only the
	// replacement of a missing object reuses an ID; see Hole.
	ID int64
	// Previous is the ID of the object that ends at First, or 0 if the writer knew no such object. That is the case for the first
	// object of a chain, and for a replacement that begins inside a hole. Any object with the offset First-1 can precede the latter.
	Previous int64
	// Size is the length of the object in bytes, including its index.
	Size int64
	// IsUnfinished means that the object is an unfinished file in a directory (see bucket.PartialSuffix). It is never read, only deleted.
	IsUnfinished bool
}

// objectName formats End, First, ID and Previous. End comes first, so that a listing can begin at the object that has an
// offset.
const objectName = "%020d-%020d-%016x-%016x"

// Key returns the object's key in the bucket.
func (o Object) Key() string {
	key := o.Chain.dir() + fmt.Sprintf(objectName, o.End, o.First, o.ID, o.Previous)
	if o.IsUnfinished {
		return key + bucket.PartialSuffix
	}
	return key
}

// ParseObject returns the object that a listing shows, unless its key is not a result of Object.Key.
func ParseObject(e bucket.Entry) (o Object, ok bool) {
	var topic string
	_, err := fmt.Sscanf(strings.ReplaceAll(e.Key, "/", " "), "records %s %s %d %d "+objectName,
		&o.Chain.Backup, &topic, &o.Chain.Partition, &o.Chain.Number, &o.End, &o.First, &o.ID, &o.Previous)
	o.Chain.Topic, _ = protocol.ParseUUID(topic) // An invalid ID fails the comparison of the keys below.
	o.Size = e.Size
	o.IsUnfinished = strings.HasSuffix(e.Key, bucket.PartialSuffix)
	return o, err == nil && o.First < o.End && o.Key() == e.Key
}

// An object is a sequence of blocks, followed by an Index. Each block has a checksum of its own, because the CRC of a batch does not
// cover the batch's offset.
const (
	// BlockHeaderSize covers the checksum (8 bytes), the size of the batches (4) and the offset of the next block (8).
	BlockHeaderSize = 20
	// sizeAt and nextAt are the positions of the last two fields in the header.
	sizeAt = 8
	nextAt = 12
)

// SealBlock fills in the first BlockHeaderSize bytes of a block, whose rest has the batches of the offsets from first up to next.
func (o Object) SealBlock(block []byte, first, next int64) {
	binary.BigEndian.PutUint32(block[sizeAt:], uint32(len(block)-BlockHeaderSize))
	binary.BigEndian.PutUint64(block[nextAt:], uint64(next))
	binary.BigEndian.PutUint64(block, o.checksum(block, first))
}

// checksum returns the checksum of a block that begins at the offset first. The seed depends on the object and the offset,
// so a block that has ended up in another object, or at another place, fails its check.
func (o Object) checksum(block []byte, first int64) uint64 {
	return xxh3.HashSeed(block[sizeAt:], uint64(o.ID^first))
}

func (o Object) indexChecksum(index []byte) uint64 { return xxh3.HashSeed(index, uint64(o.ID^o.End)) }

// checkBlock verifies the block that begins at an offset and a position in the object.
func (o Object) checkBlock(header, batches []byte, first, position int64) error {
	digest := xxh3.NewSeed(uint64(o.ID ^ first))
	_, _ = digest.Write(header[sizeAt:]) // Writing to a hash never fails.
	_, _ = digest.Write(batches)
	if binary.BigEndian.Uint64(header) != digest.Sum64() {
		return o.corruptf("is corrupt: the block at byte %d has a wrong checksum", position)
	}
	return nil
}

func (o Object) corruptf(format string, args ...any) error {
	return &CorruptError{Key: o.Key(), End: o.End, Reason: fmt.Sprintf(format, args...)}
}
