package chaos

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// TestAbsentDir: with one of two log dirs unreadable at the start, its partitions are offline. They
// are not begun anew, empty, in the other one, and are whole when the directory is back.
func TestAbsentDir(t *testing.T) {
	cfg := config.Map{"log.dirs": "/data,/more"}
	m := vfs.NewMem()
	l := NewRecordHistory()
	b := MustStartBroker(t, m, cfg)
	c := b.Client(t)
	Must(t, c.CreateTopic("t", 6, nil))
	for i := range int32(6) {
		tp := Partition{"t", i}
		s := l.NewStream(tp, false)
		r := l.Send(s, 1, 0)
		builder := record.NewBuilder(record.None, 0)
		builder.Append(0, r.Key(), r.Value(50))
		offset, err := c.Produce(tp, builder.Build(), -1)
		Must(t, err)
		l.Acknowledge(tp, r, 1, offset, 0)
	}
	c.Close()
	Must(t, b.Stop())

	broken := vfs.NewFault(m, func(op vfs.Op) error {
		if strings.HasPrefix(op.Path, "/more") {
			return syscall.EIO
		}
		return nil
	})
	served := func(fs vfs.FS, want int) {
		t.Helper()
		b := MustStartBroker(t, fs, cfg)
		c := b.Client(t)
		whole := 0
		for i := range int32(6) {
			tp := Partition{"t", i}
			v, err := c.ReadPartition(tp)
			var answered protocol.Error
			if errors.As(err, &answered) && answered == protocol.ErrKafkaStorageError {
				continue
			}
			Must(t, err)
			whole++
			for _, p := range l.Check(tp, v, Expectation{At: EndOfTime}) {
				t.Error(p)
			}
		}
		if whole != want {
			t.Errorf("%d partitions are served, want %d", whole, want)
		}
		c.Close()
		_ = b.Stop() // a broken directory can't be closed in order
	}
	served(broken, 3)
	served(m, 6)
}
