package broker_test

import (
	"encoding/binary"
	"encoding/hex"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/jockotest"
)

// TestFrames sends the frames in testdata/kafka and compares each response with Apache Kafka's, byte for byte.
// TestWithoutSecurity in interop sends them to Kafka itself.
func TestFrames(t *testing.T) {
	text, err := os.ReadFile("testdata/kafka/without_security.frames")
	if err != nil {
		t.Fatal(err)
	}
	addr := jockotest.Start(t).Addr()
	n := 0
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		fields := strings.Split(strings.TrimSpace(line), "|")
		if got := exchangeFrame(t, addr, fields[1]); got != fields[2] {
			t.Errorf("%s\ngot  %s\nwant %s", fields[0], got, fields[2])
		}
		n++
	}
	if n < 100 {
		t.Errorf("%d frames only", n)
	}
}

// exchangeFrame sends a hex frame on a new connection and returns the response in hex, or "closed".
func exchangeFrame(t *testing.T, addr, frame string) string {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	request, err := hex.DecodeString(frame)
	if err != nil {
		t.Fatal(err)
	}
	if err := binary.Write(conn, binary.BigEndian, uint32(len(request))); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(request); err != nil {
		t.Fatal(err)
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return "closed"
	}
	response := make([]byte, size)
	if _, err := io.ReadFull(conn, response); err != nil {
		t.Fatal(err)
	}
	return hex.EncodeToString(response)
}
