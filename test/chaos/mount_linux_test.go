package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestFullFileSystem is TestFullDisk on a real file system, with a broker in a process of its own:
// a tmpfs, where mounting is allowed.
func TestFullFileSystem(t *testing.T) {
	tier.Integration(t)
	const size = 64 << 20
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64m"); err != nil {
		tier.Missing(t, "mounting a tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Errorf("unmounting: %v", err)
		}
	})
	p := NewProcess(t, filepath.Join(dir, "data"), map[string]string{
		"log.segment.delete.delay.ms": "100",
	})
	p.Start()
	c, err := Connect(TCP(p.Addr))
	Must(t, err)
	defer c.Close()
	Must(t, c.CreateTopic("t", 1, map[string]string{"segment.bytes": "1048576"}))
	l := NewRecordHistory()
	s := l.NewStream(tp0, false)
	write := func() error {
		r := l.Send(s, 10, 0)
		b := record.NewBuilder(record.None, 0)
		for i := range int32(10) {
			k := RecordID{r.Stream, r.Number + i}
			b.Append(time.Now().UnixMilli(), k.Key(), k.Value(20_000))
		}
		offset, err := c.Produce(tp0, b.Build(), -1)
		if err == nil {
			l.Acknowledge(tp0, r, 10, offset, 0)
		}
		return err
	}
	check := func(when string) {
		t.Helper()
		v, err := c.ReadPartition(tp0)
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		for _, p := range l.Check(tp0, v, Expectation{At: EndOfTime}) {
			t.Errorf("%s: %v", when, p)
		}
	}
	for cycle := range 3 {
		filler := filepath.Join(dir, "filler")
		if err := os.WriteFile(filler, make([]byte, size/4), 0o600); err != nil &&
			!errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
		more, err := os.OpenFile(filler, os.O_WRONLY|os.O_APPEND, 0)
		Must(t, err)
		for err == nil && cycle%2 == 1 { // to the last byte
			_, err = more.Write(make([]byte, 64<<10))
		}
		Must(t, more.Close())
		var rejection error
		for rejection == nil {
			rejection = write()
		}
		if kerr := protocol.Error(0); !errors.As(rejection, &kerr) ||
			kerr != protocol.ErrKafkaStorageError {
			t.Fatalf("write to a full disk: got %v, want ErrKafkaStorageError", rejection)
		}
		check("full")
		Must(t, os.Remove(filler))
		// The broker checks for free space periodically.
		for deadline := time.Now().Add(CallTimeout); rejection != nil; rejection = write() {
			if time.Now().After(deadline) {
				t.Fatalf("write still rejected after freeing space: %v", rejection)
			}
		}
		check("with space again")
		Must(t, c.DeleteTopic("t"))
		l.Forget("t")
		Must(t, c.CreateTopic("t", 1, map[string]string{"segment.bytes": "1048576"}))
		s = l.NewStream(tp0, false)
	}
	p.Kill()
}
