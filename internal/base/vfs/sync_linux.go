package vfs

import (
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A goroutine in an ordinary system call keeps its processor (one of GOMAXPROCS) until the runtime's monitor thread
// notices that the call blocks. In a mostly idle process, that thread checks only every 10 ms, so it misses every sync
// that takes less. Only GOMAXPROCS syncs would then run at a time, and nothing else would run beside them. The syncs in
// this file therefore release their processor before they begin.
//
// The runtime has no public API for that. It keeps these two functions available, with these signatures, for the programs
// that link to them (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// callBlocking makes a system call whose only argument is a file descriptor, without holding a processor. The stack must
// not grow, and the race detector must not run, between the two calls to the runtime.
//
//go:nosplit
//go:norace
func callBlocking(trap uintptr, fd int) error {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(trap, uintptr(fd), 0, 0, 0, 0, 0)
	exitsyscall()
	if errno != 0 {
		return errno
	}
	return nil
}

func fsync(f *os.File) error {
	return onDescriptor(f, "sync", func(fd int) error { return callBlocking(unix.SYS_FSYNC, fd) })
}

func datasync(f *os.File) error {
	return onDescriptor(f, "fdatasync", func(fd int) error { return callBlocking(unix.SYS_FDATASYNC, fd) })
}

// writeSynchronously writes b at a position, and returns when it is durable.
func writeSynchronously(fd uintptr, b []byte, off int64) error {
	for len(b) > 0 {
		vector := unix.Iovec{Base: &b[0]}
		vector.SetLen(len(b))
		n, errno := writeBlocking(fd, &vector, off)
		switch {
		case errno == unix.EINTR:
		case errno != 0:
			return errno
		case n == 0:
			return io.ErrShortWrite
		default:
			b, off = b[n:], off+int64(n)
		}
	}
	return nil
}

// writeBlocking is like callBlocking for pwritev2. A kernel with 64-bit words ignores the argument for the position's upper half.
//
//go:nosplit
//go:norace
func writeBlocking(fd uintptr, vector *unix.Iovec, off int64) (int, syscall.Errno) {
	entersyscallblock()
	n, _, errno := syscall.RawSyscall6(unix.SYS_PWRITEV2, fd, uintptr(unsafe.Pointer(vector)), 1, uintptr(off), uintptr(off>>32), unix.RWF_DSYNC)
	exitsyscall()
	return int(n), errno
}
