package main

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/jockotest"
)

// TestDumpLog dumps the logs of a running broker, by file and by directory.
func TestDumpLog(t *testing.T) {
	dir := t.TempDir()
	t.Setenv(bootstrapEnv, jockotest.Start(t, jockotest.Dir(dir)).Addr())
	for _, line := range [][]string{
		{"topic", "create", "orders"},
		{"produce", "orders", "--key-delimiter", ":"},
	} {
		_, wait := startCommand(t, strings.NewReader("k1:first\nk2:second\n"), io.Discard, line...)
		if stderr, err := wait(); err != nil {
			t.Fatal(err, stderr)
		}
	}
	dump := func(args ...string) (string, error) {
		var out bytes.Buffer
		_, wait := startCommand(t, nil, &out, append([]string{"dump-log"}, args...)...)
		_, err := wait()
		return out.String(), err
	}
	partition := filepath.Join(dir, "orders-0")
	segment := filepath.Join(partition, "00000000000000000000.log")
	if out, err := dump(segment); err != nil ||
		!strings.Contains(out, "baseOffset: 0 lastOffset: 1 count: 2") ||
		strings.Contains(out, "second") {
		t.Errorf("got %v\n%s", err, out)
	}
	if out, err := dump("--data", partition); err != nil ||
		!strings.Contains(out, "key: k2 payload: second") {
		t.Errorf("got %v\n%s", err, out)
	}
	_, wait := startCommand(t, nil, io.Discard, "consume", "orders", "--group", "g", "--exit")
	if stderr, err := wait(); err != nil {
		t.Fatal(err, stderr)
	}
	var offsets string
	for p := range 50 {
		// A partition without records has no file.
		out, _ := dump("--data", filepath.Join(dir, fmt.Sprintf("__consumer_offsets-%d", p)))
		offsets += out
	}
	key := `key: {"type":"1","data":{"group":"g","topic":"orders","partition":0}} `
	if !strings.Contains(offsets, key+`payload: {"version":"4","data":{"offset":2,`) {
		t.Errorf("want a line with %s in:\n%s", key, offsets)
	}
	if out, err := dump("--transaction-log-decoder", segment); err != nil ||
		!strings.Contains(out, "key: Unknown record type 27441 at offset 0, skipping.\n") {
		t.Errorf("with the wrong decoder: %v\n%s", err, out)
	}
	if _, err := dump(dir); err == nil || !strings.Contains(err.Error(), "orders-0") {
		t.Errorf("dumping a log directory: got %v, want an error naming orders-0", err)
	}
	if _, err := dump(filepath.Join(dir, "none")); err == nil {
		t.Error("want an error for a missing file")
	}
}
