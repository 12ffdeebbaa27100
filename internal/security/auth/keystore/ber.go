package keystore

import (
	"bytes"
	"encoding/asn1"
)

const (
	tagInteger     = 0x02
	tagSequence    = 0x30
	tagContext0    = 0xa0
	constructedBit = 0x20

	maxDepth = 32
)

// value is an ASN.1 value in BER, which Bouncy Castle and Windows write and package asn1 rejects. The zero value stands
// for one that is missing or malformed.
type value struct {
	tag      byte
	encoded  []byte
	content  []byte // of a primitive value
	children []value
}

// parseBER returns the first value in data.
func parseBER(data []byte) value { return parseNested(data, 0) }

func parseNested(data []byte, depth int) value {
	if len(data) < 2 || depth > maxDepth {
		return value{}
	}
	start, length := 2, uint64(data[1])
	indefinite := length == 0x80
	if length >= 0x80 {
		size := int(length & 0x7f)
		start += size
		if size > 4 || start > len(data) {
			return value{}
		}
		length = decodeUint(data[2:start])
	}
	if length > uint64(len(data)-start) {
		return value{}
	}
	if !indefinite {
		data = data[:start+int(length)]
	}
	v := value{tag: data[0], encoded: data}
	if v.tag&constructedBit == 0 {
		v.content = data[start:]
		return v
	}
	for indefinite || start < len(data) {
		if indefinite && bytes.HasPrefix(data[start:], []byte{0, 0}) {
			v.encoded = data[:start+2]
			break
		}
		child := parseNested(data[start:], depth+1)
		if !child.exists() {
			return value{}
		}
		v.children = append(v.children, child)
		start += len(child.encoded)
	}
	return v
}

func decodeUint(bigEndian []byte) (n uint64) {
	for _, b := range bigEndian {
		n = n<<8 | uint64(b)
	}
	return n
}

func (v value) exists() bool { return v.encoded != nil }

// at returns the descendant that a path of indexes leads to.
func (v value) at(path ...int) value {
	for _, i := range path {
		if i >= len(v.children) {
			return value{}
		}
		v = v.children[i]
	}
	return v
}

// octets returns the content of a string, which may be fragmented or explicitly tagged.
func (v value) octets() []byte {
	joined := bytes.Clone(v.content)
	for _, fragment := range v.children {
		joined = append(joined, fragment.octets()...)
	}
	return joined
}

// kind returns the object identifier with which a sequence starts, or "".
func (v value) kind() string {
	var id asn1.ObjectIdentifier
	if _, err := asn1.Unmarshal(v.at(0).encoded, &id); err != nil {
		return ""
	}
	return id.String()
}
