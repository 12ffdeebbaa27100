package archive

import (
	"errors"
	"fmt"
)

// A CorruptError means that an object or a checkpoint is missing, or is not what was written.
type CorruptError struct {
	// Key is the key in the bucket. For an object that no listing shows, the unknown parts of the key are asterisks.
	Key string
	// End is the offset at which the next object begins, and so where a reader can continue. It is 0 for a checkpoint.
	End int64
	// Reason completes a sentence about the object, such as "is missing".
	Reason string
}

const reasonMissing = "is missing"

// IsMissing reports whether the bucket lacks the object, as opposed to having a corrupt one.
func (e *CorruptError) IsMissing() bool { return e.Reason == reasonMissing }

func (e *CorruptError) Error() string { return fmt.Sprintf("object %s %s", e.Key, e.Reason) }

// IsCorrupt reports whether an error is about a missing or corrupt object.
func IsCorrupt(err error) bool {
	_, ok := errors.AsType[*CorruptError](err)
	return ok
}

// NewMissingError returns the *CorruptError for an object that is not listed, given its end and its ID. If the ID is 0, the object is
// only known to have the offset end-1.
func NewMissingError(id ChainID, end, object int64) error {
	key := fmt.Sprintf("%s%020d-*-%016x-*", id.dir(), end, object)
	if object == 0 {
		key = fmt.Sprintf("%s* with offset %d", id.dir(), end-1)
	}
	return &CorruptError{Key: key, End: end, Reason: reasonMissing}
}
