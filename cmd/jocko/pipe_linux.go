package main

import (
	"golang.org/x/sys/unix"
)

// maxPipeSize is the largest pipe buffer an unprivileged user can request, 16 times the default.
const maxPipeSize = 1 << 20

// growPipe enlarges a pipe's buffer to reduce context switches. It is best effort and ignores streams that are not
// pipes.
func growPipe(stream any) {
	if f := streamFile(stream); f != nil {
		_, _ = unix.FcntlInt(f.Fd(), unix.F_SETPIPE_SZ, maxPipeSize)
	}
}
