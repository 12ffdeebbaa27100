package bucket

import (
	"io"
	"sync"

	md5simd "github.com/minio/md5-simd"
)

// md5Lanes lets concurrent uploads share the CPU's vector instructions, which compute 16 sums in about the time of two. Its zero value is
// ready, and it has a goroutine only while a hasher is in use.
type md5Lanes struct {
	mu     sync.Mutex
	server md5simd.Server
	inUse  int
	idle   []md5simd.Hasher // They are used again, because the server never forgets a hasher that was closed.
}

// sum returns the MD5 of a body. It fails only with an error of the body.
func (l *md5Lanes) sum(body io.Reader) ([]byte, error) {
	hasher := l.acquire()
	defer l.release(hasher)
	hasher.Reset()
	_, err := io.Copy(hasher, body)
	return hasher.Sum(nil), err
}

func (l *md5Lanes) acquire() md5simd.Hasher {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inUse++; l.inUse == 1 {
		l.server = md5simd.NewServer()
	}
	if len(l.idle) == 0 {
		return l.server.NewHash()
	}
	hasher := l.idle[len(l.idle)-1]
	l.idle = l.idle[:len(l.idle)-1]
	return hasher
}

func (l *md5Lanes) release(hasher md5simd.Hasher) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idle = append(l.idle, hasher)
	if l.inUse--; l.inUse == 0 {
		l.server.Close()
		l.server, l.idle = nil, nil
	}
}
