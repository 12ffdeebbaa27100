package archive

import "encoding/binary"

// A List is an immutable sequence of structs whose fields are integers of a fixed size. It consists of their big-endian encoding. Unlike
// a slice, a List can be compared with ==, so the Chain or Progress that has it remains a plain value. The zero value is empty.
type List[T any] string

// NewList returns a List with a copy of the items.
func NewList[T any](items ...T) List[T] {
	encoded, _ := binary.Append(nil, binary.BigEndian, items) // Append fails only for a type without a fixed size.
	return List[T](encoded)
}

// Items returns a new slice with the items.
func (l List[T]) Items() []T {
	if l == "" {
		return nil
	}
	items := make([]T, len(l)/binary.Size(new(T)))
	_, _ = binary.Decode([]byte(l), binary.BigEndian, items) // Decode fails only if the data is too short.
	return items
}
