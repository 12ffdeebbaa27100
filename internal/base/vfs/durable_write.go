package vfs

import (
	"errors"
	"fmt"
	"syscall"
)

// NewAlignedBuffer returns n zero bytes at an address that suits direct writes.
func NewAlignedBuffer(n int) []byte { return new(DirectBuffer).aligned(n)[:n:n] }

// EnableDirectWrites makes the writes to f bypass the page cache. They must then be whole blocks of 4 KiB from an aligned buffer. It
// may overwrite the first block of f. The error wraps errors.ErrUnsupported if the system or the file system has no such writes.
func EnableDirectWrites(f File) error {
	fd, ok := f.Fd()
	if !ok {
		return nil // A file in memory has no cache to bypass.
	}
	if err := setDirect(fd, true); err != nil {
		return fmt.Errorf("%w: direct writes: %w", errors.ErrUnsupported, err)
	}
	err := writeSynchronously(fd, NewAlignedBuffer(directAlignment), 0)
	if errors.Is(err, syscall.EINVAL) {
		return fmt.Errorf("%w: direct writes: %w", errors.ErrUnsupported, err)
	}
	return pathError("write", f.Name(), err)
}

// WriteDurably writes to a file for which EnableDirectWrites has succeeded, and returns when the bytes are durable. If they
// replace others, that takes one request to the device. Calls for different bytes may overlap.
func WriteDurably(f File, b []byte, off int64) error {
	if fd, ok := f.Fd(); ok {
		return pathError("write", f.Name(), writeSynchronously(fd, b, off))
	}
	if _, err := f.WriteAt(b, off); err != nil {
		return err
	}
	return f.Datasync()
}
