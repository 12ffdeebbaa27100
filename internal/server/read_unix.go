//go:build unix

package server

import (
	"cmp"
	"io"
	"syscall"
)

// read waits until the socket is readable and only then takes a buffer.
func (in *input) read() (int, error) {
	if in.c.raw == nil || in.c.tls != nil {
		return in.readConn()
	}
	in.n, in.err = 0, nil
	if err := in.c.raw.Read(in.readable); err != nil {
		return 0, err
	}
	if in.n == 0 && in.err == nil {
		return 0, io.EOF
	}
	return in.n, in.err
}

// onReadable reads without blocking. It returns false to be called again when the socket is readable.
func (in *input) onReadable(fd uintptr) bool {
	for {
		n, err := syscall.Read(int(fd), in.buffer())
		switch err {
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			in.beforeWait()
			return false
		}
		in.n, in.err = max(n, 0), err
		return true
	}
}

const canReadAhead = true

// readAhead waits until the socket is readable, takes a buffer and reads as many records as are available.
func (t *tlsSession) readAhead() error {
	if err := t.c.raw.Read(t.readable); err != nil {
		return err
	}
	if t.w > 0 {
		return nil
	}
	t.releaseInput()
	return cmp.Or(t.readErr, io.EOF)
}

// onReadable is like input.onReadable, for ciphertext.
func (t *tlsSession) onReadable(fd uintptr) bool {
	t.in = ciphertextPool.Get()
	for {
		n, err := syscall.Read(int(fd), t.in[:])
		switch err {
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			t.releaseInput()
			return false
		}
		t.w, t.readErr = max(n, 0), err
		return true
	}
}
