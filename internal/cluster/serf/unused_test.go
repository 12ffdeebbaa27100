package serf

import (
	"log/slog"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// TestCloseUnused closes a transport to which a peer has connected, as after a startup that failed before gossip began.
func TestCloseUnused(t *testing.T) {
	transport, err := Listen("127.0.0.1:0", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	port := transport.(*memberlist.NetTransport).GetAutoBindPort()
	for range 2 {
		conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	(<-transport.StreamCh()).Close() // the listener now accepts the second connection, and blocks
	time.Sleep(20 * time.Millisecond)
	if err := CloseUnused(transport); err != nil {
		t.Error(err)
	}
}
