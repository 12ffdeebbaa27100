package vfs

import (
	"os"
	"syscall"
	_ "unsafe" // for go:linkname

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
