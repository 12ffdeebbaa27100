package protocol

// EncodeEmbedded returns version 0 of a message, for a bytes field of another one.
func EncodeEmbedded(m Message) []byte {
	e := NewEncoder()
	m.Encode(e, 0)
	return e.Bytes()
}

// DecodeEmbedded overwrites m with a result of EncodeEmbedded, which it does not alias. It fails if b is malformed.
func DecodeEmbedded(b []byte, m Message) error {
	d := NewDecoder(b)
	d.Copy = true
	return m.Decode(d, 0)
}
