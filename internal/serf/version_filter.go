package serf

import (
	"errors"
	"log"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Every encrypted memberlist message starts with an encryption version that is not authenticated.
// Nodes send version 1. If the byte of a captured message is changed to 0, memberlist 0.7.0 decrypts
// it, strips padding that is not there, and panics. No key is needed to do that.
const (
	paddedVersion = 0
	// streamVersionOffset is the position of the version in a stream, after the message type and the
	// 4-byte length. Each direction of a stream carries one message.
	streamVersionOffset = 5
)

var errPaddedVersion = errors.New("unsupported gossip encryption version 0")

// versionFilter is a transport for encrypted gossip that rejects messages with paddedVersion.
type versionFilter struct {
	memberlist.Transport
	packets chan *memberlist.Packet
	streams chan net.Conn
	closed  chan struct{}
	stop    func()
}

// filterVersions wraps t. The result runs a goroutine until Shutdown, and logs the packets that it
// drops in memberlist's format.
func filterVersions(t memberlist.Transport, logger *log.Logger) *versionFilter {
	f := &versionFilter{
		Transport: t, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
		closed: make(chan struct{}),
	}
	f.stop = sync.OnceFunc(func() { close(f.closed) })
	go f.forward(logger)
	return f
}

func (f *versionFilter) forward(logger *log.Logger) {
	for {
		select {
		case <-f.closed:
			return
		case p := <-f.Transport.PacketCh():
			if len(p.Buf) > 0 && p.Buf[0] == paddedVersion {
				logger.Printf("[ERR] %v %s", errPaddedVersion, memberlist.LogAddress(p.From))
				continue
			}
			select {
			case f.packets <- p:
			case <-f.closed:
			}
		case conn := <-f.Transport.StreamCh():
			select {
			case f.streams <- &filteredConn{Conn: conn}:
			case <-f.closed:
				conn.Close()
			}
		}
	}
}

func (f *versionFilter) PacketCh() <-chan *memberlist.Packet { return f.packets }

func (f *versionFilter) StreamCh() <-chan net.Conn { return f.streams }

func (f *versionFilter) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := f.Transport.DialTimeout(addr, timeout)
	if err != nil {
		return nil, err
	}
	return &filteredConn{Conn: conn}, nil
}

// Shutdown stops forwarding last, because the wrapped transport waits until its listeners have
// delivered what they received.
func (f *versionFilter) Shutdown() error {
	defer f.stop()
	return f.Transport.Shutdown()
}

// filteredConn fails all reads of a stream whose message has paddedVersion.
type filteredConn struct {
	net.Conn
	offset int // bytes read so far
	err    error
}

func (c *filteredConn) Read(b []byte) (int, error) {
	if c.err != nil {
		return 0, c.err
	}
	n, err := c.Conn.Read(b)
	if i := streamVersionOffset - c.offset; i >= 0 && i < n && b[i] == paddedVersion {
		c.err = errPaddedVersion
		return 0, c.err
	}
	c.offset += n
	return n, err
}
