package vfs

import "golang.org/x/sys/unix"

// ReserveDescriptors makes room for n open files in the kernel's table for this process, as far as the limit allows. The kernel would
// otherwise double the table whenever it is full, and each time suspend the threads that open files for 10 to 30 ms. The call blocks for
// one such wait, during which the present table remains usable.
func ReserveDescriptors(n int) {
	// After an error, the table still grows on demand.
	if fd, err := unix.FcntlInt(uintptr(unix.Stderr), unix.F_DUPFD_CLOEXEC, min(n, MaxFiles())-1); err == nil {
		_ = unix.Close(fd)
	}
}
