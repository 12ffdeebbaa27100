package record

import "fmt"

// Codec is the compression of a batch's records.
type Codec int8

const (
	None   Codec = 0
	Gzip   Codec = 1
	Snappy Codec = 2
	LZ4    Codec = 3
	Zstd   Codec = 4
	// Producer is not a real codec. As a target, it keeps the producer's compression.
	Producer Codec = -1
)

var codecNames = [...]string{None: "none", Gzip: "gzip", Snappy: "snappy", LZ4: "lz4", Zstd: "zstd"}

// String returns the codec's name in Kafka's configuration, with "none" for "uncompressed".
func (c Codec) String() string {
	switch {
	case c == Producer:
		return "producer"
	case c.Valid():
		return codecNames[c]
	}
	return fmt.Sprintf("Codec(%d)", int8(c))
}

// Valid reports whether c is None or a known codec.
func (c Codec) Valid() bool { return c >= None && c <= Zstd }

// ParseCodec parses a compression.type value: a codec name, "none", "uncompressed" or "producer". Any other value
// yields an *Error of kind UnsupportedCompression.
func ParseCodec(name string) (Codec, error) {
	switch name {
	case "producer":
		return Producer, nil
	case "uncompressed":
		return None, nil
	}
	for c, n := range codecNames {
		if n == name {
			return Codec(c), nil
		}
	}
	return 0, errorf(UnsupportedCompression, "unknown compression type %q", name)
}
