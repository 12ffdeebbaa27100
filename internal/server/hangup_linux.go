package server

import "golang.org/x/sys/unix"

// isHungUp reports whether a socket has received a FIN or a reset. It does not block or read.
func isHungUp(fd uintptr) bool {
	fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}} // errors are always reported
	n, err := unix.Poll(fds, 0)
	return err == nil && n > 0
}
