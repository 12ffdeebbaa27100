package server

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// sendfileMin is the range size above which sendfile is cheaper than reading the range and sending it with its
	// neighbors. See BenchmarkFileRange.
	sendfileMin = 64 << 10

	// sendfileStep limits one call, so progress is visible and other connections get a disk slot.
	sendfileStep = 1 << 20

	// maxVec is the maximum number of byte ranges per sendmsg call.
	maxVec = 128
)

// sender writes one response to a socket. Adjacent byte ranges and small file ranges are sent together. Large file
// ranges use sendfile with an explicit offset, because the descriptor and its position are shared.
type sender struct {
	c *Conn

	vec   [maxVec]unix.Iovec // to be sent: vec[:n]
	n     int
	msg   unix.Msghdr
	flags int
	buf   *[copySize]byte // buffer for small file ranges; nil until needed
	used  int             // of buf

	from      *protocol.Range // file range being sent, from descriptor in at offset pos
	in        int
	pos       int64
	remaining int64
	err       error
	onVec     func(fd uintptr) bool // sendVec and sendFile, bound once to avoid allocations
	onFile    func(fd uintptr) bool
}

var senders = pool.NewPool(func() *sender {
	s := new(sender)
	s.onVec, s.onFile = s.sendVec, s.sendFile
	return s
}, func(s *sender) { s.in, s.pos, s.remaining = -1, -1, -1 })

func (c *Conn) sendRanges(ranges []protocol.Range) error {
	if c.raw == nil {
		return c.sendCopied(ranges)
	}
	s := senders.Get()
	s.c = c
	err := s.send(ranges)
	s.reset()
	senders.Put(s)
	return err
}

// reset drops all references to the response.
func (s *sender) reset() {
	clear(s.vec[:s.n])
	s.msg = unix.Msghdr{}
	s.n, s.used, s.c, s.from, s.err = 0, 0, nil, nil, nil
	if s.buf != nil {
		copyPool.Put(s.buf)
		s.buf = nil
	}
}

func (s *sender) send(ranges []protocol.Range) error {
	for i := range ranges {
		if err := s.add(&ranges[i]); err != nil {
			return err
		}
	}
	return s.flush(false)
}

// add sends a range or queues it for the next flush.
func (s *sender) add(r *protocol.Range) error {
	if r.File == nil {
		return s.bytes(r.Bytes)
	}
	if fd, ok := r.File.Fd(); ok && r.Len >= sendfileMin {
		return s.file(r, int(fd))
	}
	return s.bufferFile(r)
}

func (s *sender) bytes(p []byte) error {
	if len(p) == 0 {
		return nil
	}
	if s.n == maxVec {
		if err := s.flush(true); err != nil {
			return err
		}
	}
	s.vec[s.n].Base = unsafe.SliceData(p)
	s.vec[s.n].SetLen(len(p))
	s.n++
	return nil
}

// bufferFile reads a file range into memory, to be sent with the adjacent bytes.
func (s *sender) bufferFile(r *protocol.Range) error {
	if s.buf == nil {
		s.buf = copyPool.Get()
	}
	for pos, end := r.Pos, r.Pos+r.Len; pos < end; {
		if s.used == copySize || s.n == maxVec { // flush before reading, because flush frees the buffer
			if err := s.flush(true); err != nil {
				return err
			}
		}
		n := int(min(end-pos, int64(copySize-s.used)))
		p := s.buf[s.used : s.used+n]
		if err := readFull(r, p, pos); err != nil {
			return err
		}
		if err := s.bytes(p); err != nil {
			return err
		}
		s.used += n
		pos += int64(n)
	}
	return nil
}

// flush sends the queued byte ranges. If more is set, the kernel holds back the last partial segment.
func (s *sender) flush(more bool) error {
	if s.n == 0 {
		return nil
	}
	s.flags = unix.MSG_NOSIGNAL
	if more {
		s.flags |= unix.MSG_MORE
	}
	s.msg.Iov = &s.vec[0]
	s.msg.SetIovlen(s.n)
	err := s.c.raw.Write(s.onVec)
	if err == nil {
		err = s.err
	}
	clear(s.vec[:s.n])
	s.n, s.used = 0, 0
	return err
}

// sendVec sends without blocking. It returns false to be called again when the socket is writable.
func (s *sender) sendVec(fd uintptr) bool {
	for s.msg.Iovlen > 0 {
		n, _, errno := unix.Syscall(unix.SYS_SENDMSG, fd, uintptr(unsafe.Pointer(&s.msg)),
			uintptr(s.flags))
		switch errno {
		case 0:
			s.sent(int(n))
			s.advance(int(n))
		case unix.EINTR:
		case unix.EAGAIN:
			s.c.writes.wait(s.c.srv.clock.now())
			return false
		default:
			s.err = errno
			return true
		}
	}
	return true
}

// advance moves the message past n sent bytes.
func (s *sender) advance(n int) {
	for s.msg.Iovlen > 0 {
		v := s.msg.Iov
		if n < int(v.Len) {
			v.Base = (*byte)(unsafe.Add(unsafe.Pointer(v.Base), n))
			v.SetLen(int(v.Len) - n)
			return
		}
		n -= int(v.Len)
		if s.msg.Iovlen--; s.msg.Iovlen > 0 {
			s.msg.Iov = (*unix.Iovec)(unsafe.Add(unsafe.Pointer(v), unsafe.Sizeof(*v)))
		}
	}
}

func (s *sender) sent(n int) { s.c.writes.progress(s.c.srv.clock.now(), n) }

// file sends a range of a file without copying it through this process.
func (s *sender) file(r *protocol.Range, fd int) error {
	if err := s.flush(true); err != nil {
		return err
	}
	s.from, s.in, s.pos, s.remaining = r, fd, r.Pos, r.Len
	if err := s.c.raw.Write(s.onFile); err != nil {
		return err
	}
	return s.err
}

// sendFile sends without blocking on the socket. It returns false to be called again when the socket is writable.
func (s *sender) sendFile(fd uintptr) bool {
	for s.remaining > 0 {
		n, err := withDiskSlot(s.from, func() (int, error) {
			return unix.Sendfile(int(fd), s.in, &s.pos, int(min(s.remaining, sendfileStep)))
		})
		switch {
		case err == unix.EINTR:
		case err == unix.EAGAIN:
			s.c.writes.wait(s.c.srv.clock.now())
			return false
		case err != nil:
			s.err = err
			return true
		case n == 0:
			s.err = errShortFile
			return true
		default:
			s.sent(n)
			s.remaining -= int64(n)
		}
	}
	return true
}
