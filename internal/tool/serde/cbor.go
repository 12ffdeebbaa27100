package serde

import (
	"bytes"
	"math/big"

	"github.com/fxamacker/cbor/v2"
)

// The first byte of a CBOR item has its major type in the high three bits and additional information in the others
// (RFC 8949, section 3).
const (
	cborMajorArray = 4
	cborMajorMap   = 5
	cborMajorTag   = 6

	cborInfoMask       = 0x1f
	cborInfoOneByte    = 24 // from here to cborInfoEightBytes, the argument follows in 1, 2, 4 or 8 bytes
	cborInfoEightBytes = 27
	cborInfoIndefinite = 31

	cborEmptyMap       = 0xa0
	cborPositiveBignum = 0xc2
	cborNegativeBignum = 0xc3
	cborFloat32        = 0xfa
	cborBreak          = 0xff

	cborTagDateTime      = 0
	cborTagSelfDescribed = 55799
)

// cborMagic is the encoding of cborTagSelfDescribed.
var cborMagic = []byte{0xd9, 0xd9, 0xf7}

// simpleValue is a CBOR simple value other than a Boolean, null and undefined.
type simpleValue struct {
	Number uint8 `json:"simple"`
}

// startsCBORMap reports whether non-empty data starts with the head of a map that is not empty, or declares itself CBOR.
func startsCBORMap(data []byte) bool {
	return data[0]>>5 == cborMajorMap && data[0] != cborEmptyMap || bytes.HasPrefix(data, cborMagic)
}

// readCBORItem is an itemReader.
func readCBORItem(data []byte) (item, []byte, error) {
	isBignum := data[0] == cborPositiveBignum || data[0] == cborNegativeBignum
	switch major := data[0] >> 5; {
	case major == cborMajorArray:
		return readCBORHead(arrayItem, data)
	case major == cborMajorMap:
		return readCBORHead(mapItem, data)
	case major == cborMajorTag && !isBignum:
		return readCBORHead(tagItem, data)
	}
	return readCBORScalar(data)
}

func readCBORHead(kind itemKind, data []byte) (item, []byte, error) {
	switch info := data[0] & cborInfoMask; {
	case info < cborInfoOneByte:
		return item{kind: kind, argument: uint64(info)}, data[1:], nil
	case info <= cborInfoEightBytes:
		return readHead(kind, data, 1<<(info-cborInfoOneByte))
	case info == cborInfoIndefinite && kind != tagItem:
		return item{kind: kind, indefinite: true}, data[1:], nil
	}
	return item{}, nil, errMalformed
}

func readCBORScalar(data []byte) (item, []byte, error) {
	var scalar any
	rest, err := cbor.UnmarshalFirst(data, &scalar)
	if err != nil {
		return item{}, nil, errMalformed
	}
	switch v := scalar.(type) {
	case big.Int:
		scalar = &v
	case cbor.SimpleValue:
		scalar = simpleValue{uint8(v)}
	case float64:
		if data[0] == cborFloat32 {
			scalar = narrowFloat(v)
		}
	}
	return item{scalar: scalar}, rest, nil
}
