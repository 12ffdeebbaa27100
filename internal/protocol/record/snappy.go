package record

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/klauspost/compress/s2"

	"github.com/travisjeffery/jocko/internal/base/pool"
)

// Snappy has two framings. franz-go and librdkafka send one raw block. Java and Python use snappy-java's big-endian
// xerial framing:
//
//	0x82 "SNAPPY" 0x00, version (4), minimum compatible version (4); versions are ignored
//	for each block: size (4), raw block
var xerialMagic = [8]byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

const (
	xerialHeaderSize = 16
	xerialBlockSize  = 32 << 10 // same as Java
)

var errSnappyBlock = errors.New("bad block")

// snappyDecoder decodes one whole block at a time, because matches may refer to any earlier part of the block.
type snappyDecoder struct {
	src     []byte // remaining input
	xerial  bool
	maxSize int64
}

var snappyDecoders = pool.NewPool(nil, func(d *snappyDecoder) { *d = snappyDecoder{} })

func (d *snappyDecoder) reset(src []byte, maxSize int64) error {
	d.src = src
	d.maxSize = maxSize
	d.xerial = len(src) >= len(xerialMagic) && [8]byte(src) == xerialMagic
	if !d.xerial && len(src) > 0 {
		return nil
	}
	if len(src) < xerialHeaderSize {
		return errTruncated
	}
	d.src = src[xerialHeaderSize:]
	return nil
}

func (d *snappyDecoder) decode(s *stream) (n int, err error) {
	for n == 0 && err == nil {
		n, err = d.next(s)
	}
	return n, err
}

// next decodes the next block, which may be empty.
func (d *snappyDecoder) next(s *stream) (int, error) {
	if len(d.src) == 0 {
		return 0, io.EOF
	}
	block, err := d.block()
	if err != nil {
		return 0, err
	}
	n, err := s2.DecodedLen(block)
	if err != nil || n != snappySize(block) {
		return 0, errSnappyBlock
	}
	if int64(n) > d.maxSize {
		return 0, errOverLimit
	}
	if _, err := s2.Decode(s.reserve(n)[:n], block); err != nil {
		return 0, errSnappyBlock
	}
	return n, nil
}

// block consumes the next block.
func (d *snappyDecoder) block() ([]byte, error) {
	block := d.src
	d.src = nil
	if !d.xerial {
		return block, nil
	}
	if len(block) < 4 {
		return nil, errTruncated
	}
	size := binary.BigEndian.Uint32(block)
	block = block[4:]
	if uint64(size) > uint64(len(block)) {
		return nil, errTruncated
	}
	d.src = block[size:]
	return block[:size], nil
}

// snappySize computes a block's decompressed size from its elements, since the declared size may be inflated. It
// returns -1 for malformed literals and for copies with offset 0. Those are an S2 extension that our decoder accepts
// but other consumers cannot read.
func snappySize(b []byte) (size int) {
	_, i := binary.Uvarint(b)
	for i >= 0 && i < len(b) {
		tag := b[i]
		n := int(tag>>2) + 1
		switch tag & 3 {
		case 0: // literal
			if n > 60 {
				more := n - 60 // bytes that hold the length
				if len(b)-i <= more {
					return -1
				}
				n = 1
				for k := more; k > 0; k-- {
					n += int(b[i+k]) << (8 * (k - 1))
				}
				i += more
			}
			if i += n + 1; i < 0 || i > len(b) {
				return -1
			}
		case 1:
			if tag>>5 == 0 && i+1 < len(b) && b[i+1] == 0 {
				return -1
			}
			n = 4 + int(tag>>2&7)
			i += 2
		case 2:
			i += 3
		case 3:
			i += 5
		}
		size += n
	}
	return size
}

func (d *snappyDecoder) release() {
	d.src = nil
	snappyDecoders.Put(d)
}

// snappyEncoder writes the xerial framing.
type snappyEncoder struct {
	out   *sink
	plain []byte // up to one block
	block []byte
}

var snappyEncoders = pool.NewPool(func() *snappyEncoder {
	return &snappyEncoder{
		plain: make([]byte, 0, xerialBlockSize),
		block: make([]byte, 4+s2.MaxEncodedLen(xerialBlockSize)),
	}
}, (*snappyEncoder).poison)

func newSnappyEncoder(out *sink) *snappyEncoder {
	e := snappyEncoders.Get()
	e.out = out
	e.plain = e.plain[:0]
	return e
}

func (e *snappyEncoder) Write(p []byte) (int, error) {
	n := len(p)
	for len(p) > 0 {
		k := copy(e.plain[len(e.plain):cap(e.plain)], p)
		e.plain = e.plain[:len(e.plain)+k]
		p = p[k:]
		if len(e.plain) == cap(e.plain) {
			if err := e.flush(); err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}

func (e *snappyEncoder) flush() error {
	if len(e.out.b) == HeaderSize {
		header := append(xerialMagic[:], 0, 0, 0, 1, 0, 0, 0, 1)
		if _, err := e.out.Write(header); err != nil {
			return err
		}
	}
	if len(e.plain) == 0 {
		return nil
	}
	block := s2.EncodeSnappy(e.block[4:], e.plain)
	binary.BigEndian.PutUint32(e.block, uint32(len(block)))
	e.plain = e.plain[:0]
	_, err := e.out.Write(e.block[:4+len(block)])
	return err
}

func (e *snappyEncoder) Close() error { return e.flush() }

func (e *snappyEncoder) release() {
	e.out = nil
	snappyEncoders.Put(e)
}

func (e *snappyEncoder) poison() {
	pool.PoisonBytes(e.plain)
	pool.PoisonBytes(e.block)
}
