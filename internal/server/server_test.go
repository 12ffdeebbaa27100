package server_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/server"
)

const plaintext = "PLAINTEXT"

// handler adapts a function to server.Handler.
type handler func(c *server.Conn, f *protocol.Frame) (server.Finish, error)

func (h handler) Start(c *server.Conn, f *protocol.Frame) (server.Finish, error) { return h(c, f) }

// serial is the first byte of the requests that do not overlap, if their second byte is the same.
const serial = 0xee

func (handler) MayOverlap(key protocol.Key) bool { return uint16(key) != serial<<8|serial }

func (handler) Opened(*server.Conn) error { return nil }

func (handler) Closed(*server.Conn, metrics.CloseReason, error) {}

// serialRequest is like request, but the result does not overlap with other requests.
func serialRequest(n int) []byte { return append([]byte{serial, serial}, request(0, n-2)...) }

// echo responds to every request with its own bytes, without blocking.
func echo(c *server.Conn, f *protocol.Frame) (server.Finish, error) {
	c.NoWait()
	return echoLater(c, f)
}

// echoLater is like echo, but responds on the writer goroutine.
func echoLater(_ *server.Conn, f *protocol.Frame) (server.Finish, error) {
	f.Retain()
	return func(_ context.Context, out *protocol.Encoder) server.After {
		_, _ = out.Write(f.Bytes())
		f.Release()
		return server.After{}
	}, nil
}

// fixture is a running server.
type fixture struct {
	*server.Server
	stats *metrics.Server
	stop  func() // stops the server and waits; idempotent
}

// run starts a server with defaults for unset options and stops it when the test ends.
func run(t testing.TB, opt server.Options) *fixture {
	t.Helper()
	if opt.Listen == nil {
		opt.Listen = net.Listen
	}
	if opt.Listeners == nil {
		opt.Listeners = []server.Listener{{Name: plaintext, Addr: "127.0.0.1:0"}}
	}
	if opt.Handler == nil {
		opt.Handler = handler(echo)
	}
	if opt.Log == nil {
		opt.Log = slog.New(slog.DiscardHandler)
	}
	opt.Metrics = &metrics.New(metrics.Options{}).Server
	s, err := server.Listen(opt)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	stop := sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return &fixture{s, opt.Metrics, stop}
}

func (f *fixture) dial(t testing.TB) net.Conn {
	t.Helper()
	nc, err := net.Dial("tcp", f.Addr(plaintext).String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	return nc
}

// closed returns the number of connections closed for reason.
func (f *fixture) closed(reason metrics.CloseReason) uint64 {
	return f.stats.Listener(plaintext).ClosedCount(reason)
}

// request returns n bytes derived from seed. A valid request needs at least eight.
func request(seed, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(seed + i*7 + i>>8)
	}
	return b
}

// framed adds the length prefix to a message.
func framed(message []byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...)
}

func send(t testing.TB, nc net.Conn, b []byte) {
	t.Helper()
	if _, err := nc.Write(b); err != nil {
		t.Fatal(err)
	}
}

// receive returns the next response, without its length.
func receive(nc io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(nc, size[:]); err != nil {
		return nil, err
	}
	b := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(nc, b)
	return b, err
}

// expect receives one response and compares it.
func expect(t testing.TB, nc net.Conn, want []byte) {
	t.Helper()
	got, err := receive(nc)
	if err != nil {
		t.Fatalf("no response: %v", err)
	}
	if string(got) != string(want) {
		t.Fatalf("received %s, want %s", brief(got), brief(want))
	}
}

func brief(b []byte) string { return fmt.Sprintf("%d bytes %x...", len(b), b[:min(len(b), 16)]) }

// expectClosed checks that the server closed the connection without sending more data.
func expectClosed(t testing.TB, nc net.Conn) {
	t.Helper()
	b, err := io.ReadAll(nc)
	if len(b) > 0 {
		t.Fatalf("received %s, want the connection closed without data", brief(b))
	}
	if errors.Is(err, net.ErrClosed) {
		t.Fatalf("connection was closed by the client, not the server: %v", err)
	}
}

// pipes is a net.Listener of in-memory connections.
type pipes struct {
	accept chan net.Conn
	done   chan struct{}
	once   sync.Once
}

func newPipes() *pipes { return &pipes{accept: make(chan net.Conn), done: make(chan struct{})} }

func (p *pipes) listen(string, string) (net.Listener, error) { return p, nil }

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case nc := <-p.accept:
		return nc, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error   { p.once.Do(func() { close(p.done) }); return nil }
func (p *pipes) Addr() net.Addr { return &net.UnixAddr{Name: "pipe", Net: "pipe"} }

// dial passes one end of a pipe to the server, wrapped if wrap is set, and returns the other.
func (p *pipes) dial(t testing.TB, wrap func(net.Conn) net.Conn) net.Conn {
	t.Helper()
	clientEnd, serverEnd := net.Pipe()
	t.Cleanup(func() { clientEnd.Close() })
	if wrap != nil {
		serverEnd = wrap(serverEnd)
	}
	p.accept <- serverEnd
	return clientEnd
}

// closeWatcher signals when the server closes its end.
type closeWatcher struct {
	net.Conn
	closed chan struct{}
	once   sync.Once
}

func (w *closeWatcher) Close() error {
	w.once.Do(func() { close(w.closed) })
	return w.Conn.Close()
}

// logTo writes a text log to w.
func logTo(w io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// putRecords encodes a response that ends with the ranges.
func putRecords(out *protocol.Encoder, ranges ...protocol.Range) {
	rsp := protocol.FetchResponse{Responses: []protocol.FetchResponseFetchableTopicResponse{{
		Partitions: []protocol.FetchResponsePartitionData{{Records: ranges}},
	}}}
	rsp.Encode(out, 4)
}

func (handler) CheckLargeRequest(*server.Conn, int) error { return nil }
