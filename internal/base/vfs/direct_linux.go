package vfs

import "golang.org/x/sys/unix"

// setDirect turns direct I/O on or off for a descriptor.
func setDirect(fd uintptr, on bool) error {
	flags := 0
	if on {
		flags = unix.O_DIRECT
	}
	_, err := unix.FcntlInt(fd, unix.F_SETFL, flags)
	return err
}
