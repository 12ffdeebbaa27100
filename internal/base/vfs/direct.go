package vfs

import (
	"errors"
	"io"
	"syscall"
	"unsafe"
)

// directAlignment is the alignment of direct reads in the file and in memory. It suits sectors of up to 4 KiB.
const directAlignment = 4096

// A DirectBuffer is the memory for direct reads, which bypass the page cache: they return what is on the device, and
// evict nothing. The zero value is ready for use. It is not safe for concurrent use.
type DirectBuffer struct{ mem []byte }

// Wrap returns a read-only view of f that reads through b. The caller must be the only user of f. If the system
// does not support direct reads of f, they use the page cache.
func (b *DirectBuffer) Wrap(f File) File {
	if fd, ok := f.Fd(); !ok || setDirect(fd, true) != nil {
		return f
	}
	return &directFile{f, b}
}

// aligned returns n bytes at an aligned address.
func (b *DirectBuffer) aligned(n int) []byte {
	if len(b.mem) < n+directAlignment {
		b.mem = make([]byte, n+2*directAlignment)
	}
	skip := int(-uintptr(unsafe.Pointer(&b.mem[0])) & (directAlignment - 1))
	return b.mem[skip : skip+n]
}

type directFile struct {
	File
	buffer *DirectBuffer
}

func (f *directFile) ReadAt(p []byte, off int64) (int, error) {
	skip := int(off % directAlignment)
	buf := f.buffer.aligned((skip + len(p) + directAlignment - 1) &^ (directAlignment - 1))
	n, err := f.File.ReadAt(buf, off-int64(skip))
	if n >= skip+len(p) {
		return copy(p, buf[skip:]), nil
	}
	if fd, _ := f.Fd(); errors.Is(err, syscall.EINVAL) && setDirect(fd, false) == nil {
		return f.File.ReadAt(p, off) // the device requires another alignment, or the file ends inside a block
	}
	if err == nil {
		err = io.EOF
	}
	return copy(p, buf[min(skip, n):n]), err
}
