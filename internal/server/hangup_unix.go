//go:build unix && !linux

package server

import "syscall"

// isHungUp reports whether a socket has received a FIN or a reset. Without POLLRDHUP, unread bytes hide a FIN.
func isHungUp(fd uintptr) bool {
	var first [1]byte
	n, _, err := syscall.Recvfrom(int(fd), first[:], syscall.MSG_PEEK) // the socket is non-blocking
	return err == nil && n == 0 || err == syscall.ECONNRESET || err == syscall.ETIMEDOUT
}
