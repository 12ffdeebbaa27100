package records

// Message is a record to produce. A nil key or value is null.
type Message struct {
	key, value []byte
	headers    []Header
	timestamp  int64 // Unix milliseconds
	partition  int32 // -1: by key, or round-robin
}

// Header is one header of a record.
type Header struct {
	key   string
	value []byte // nil: null
}
