package serde

import (
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// First bytes of MessagePack items; see https://github.com/msgpack/msgpack/blob/master/spec.md#formats.
const (
	msgpackFixMap   = 0x80 // the low four bits are the length
	msgpackFixArray = 0x90 // likewise
	msgpackExt8     = 0xc7
	msgpackExt32    = 0xc9
	msgpackFloat32  = 0xca
	msgpackArray16  = 0xdc
	msgpackArray32  = 0xdd
	msgpackMap16    = 0xde
	msgpackMap32    = 0xdf
)

// msgpackHandle distinguishes strings from bytes, which the library calls WriteExt.
var msgpackHandle = &codec.MsgpackHandle{WriteExt: true}

// extension is a MessagePack extension other than a timestamp.
type extension struct {
	Type int8   `json:"ext"`
	Data []byte `json:"data"`
}

// startsMessagePackMap reports whether non-empty data starts with the head of a map that is not empty.
func startsMessagePackMap(data []byte) bool {
	first := data[0]
	return first > msgpackFixMap && first < msgpackFixArray || first == msgpackMap16 || first == msgpackMap32
}

// newMessagePackReader returns an itemReader that is not safe for concurrent use.
func newMessagePackReader() itemReader {
	decoder := codec.NewDecoderBytes(nil, msgpackHandle)
	return func(data []byte) (item, []byte, error) {
		switch first := data[0]; {
		case first&0xf0 == msgpackFixMap:
			return item{kind: mapItem, argument: uint64(first & 0x0f)}, data[1:], nil
		case first&0xf0 == msgpackFixArray:
			return item{kind: arrayItem, argument: uint64(first & 0x0f)}, data[1:], nil
		case first == msgpackMap16:
			return readHead(mapItem, data, 2)
		case first == msgpackMap32:
			return readHead(mapItem, data, 4)
		case first == msgpackArray16:
			return readHead(arrayItem, data, 2)
		case first == msgpackArray32:
			return readHead(arrayItem, data, 4)
		}
		if empty, rest, ok := cutEmptyExtension(data); ok {
			return item{scalar: empty}, rest, nil
		}
		return readMessagePackScalar(decoder, data)
	}
}

// cutEmptyExtension reads an extension without data, if data starts with one. The library would take the next item for
// its content, and recurse without limit.
func cutEmptyExtension(data []byte) (empty extension, rest []byte, ok bool) {
	if data[0] < msgpackExt8 || data[0] > msgpackExt32 {
		return extension{}, nil, false
	}
	head, rest, err := readHead(scalarItem, data, 1<<(data[0]-msgpackExt8))
	if err != nil || head.argument > 0 || len(rest) == 0 {
		return extension{}, nil, false
	}
	return extension{Type: int8(rest[0]), Data: []byte{}}, rest[1:], true
}

func readMessagePackScalar(decoder *codec.Decoder, data []byte) (item, []byte, error) {
	var scalar any
	decoder.ResetBytes(data)
	if err := decoder.Decode(&scalar); err != nil {
		return item{}, nil, errMalformed
	}
	switch v := scalar.(type) {
	case codec.RawExt:
		scalar = extension{Type: int8(v.Tag), Data: v.Data}
	case float64:
		if data[0] == msgpackFloat32 {
			scalar = narrowFloat(v)
		}
	}
	return item{scalar: scalar}, data[decoder.NumBytesRead():], nil
}
