package record

import (
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// IsCompressed reports whether records begins with a complete, compressed batch.
func IsCompressed(records []byte) bool {
	b, _, err := Next(records)
	return err == nil && b.Codec() != None
}

// DecoderMemory returns the size of the largest window or block that validating the first batch of records with the
// default Limits can allocate, in bytes. It reads only headers. It is 0 for gzip and LZ4, whose formats bound that size.
func DecoderMemory(records []byte) int {
	b, _, err := Next(records)
	if err != nil {
		return 0
	}
	limit := Limits{}.maxDecompressed(len(b) - HeaderSize)
	switch b.Codec() {
	case Snappy:
		return int(min(findLargestSnappyBlock(b.Payload()), limit))
	case Zstd:
		return int(min(findLargestZstdWindow(b.Payload()), limit))
	}
	return 0
}

func findLargestSnappyBlock(src []byte) (largest int64) {
	var d snappyDecoder
	if d.reset(src, 0) != nil {
		return 0
	}
	for len(d.src) > 0 {
		block, err := d.block()
		if err != nil {
			break
		}
		if n, err := s2.DecodedLen(block); err == nil {
			largest = max(largest, int64(n))
		}
	}
	return largest
}

// findLargestZstdWindow stops at a malformed frame, because the decoder rejects such input before it allocates.
func findLargestZstdWindow(src []byte) (largest int64) {
	for len(src) > 0 {
		var h zstd.Header
		if h.Decode(src) != nil {
			break
		}
		end := int64(h.HeaderSize) + int64(h.SkippableSize)
		if !h.Skippable {
			bound, blocksEnd, err := scanBlocks(src, h.HeaderSize)
			if err != nil {
				break
			}
			if !h.SingleSegment {
				bound = min(bound, int64(min(h.WindowSize, zstdMaxWindow)))
			}
			largest = max(largest, bound)
			end = int64(blocksEnd)
			if h.HasCheckSum {
				end += 4
			}
		}
		src = src[min(end, int64(len(src))):]
	}
	return largest
}
