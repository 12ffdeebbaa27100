package chaos

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestUnreadableLogDirKeepsPartitionsOffline starts with one of two log directories unreadable. Its partitions must
// stay offline instead of being recreated empty in the other one, and must be intact when the directory returns.
func TestUnreadableLogDirKeepsPartitionsOffline(t *testing.T) {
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
		intact := 0
		for i := range int32(6) {
			tp := Partition{"t", i}
			v, err := c.ReadPartition(tp)
			var kerr protocol.Error
			if errors.As(err, &kerr) && kerr == protocol.ErrKafkaStorageError {
				continue
			}
			Must(t, err)
			intact++
			for _, p := range l.Check(tp, v, Expectation{At: EndOfTime}) {
				t.Error(p)
			}
		}
		if intact != want {
			t.Errorf("%d partitions are served, want %d", intact, want)
		}
		c.Close()
		_ = b.Stop() // a failed directory cannot be closed cleanly
	}
	served(broken, 3)
	served(m, 6)
}

// TestUnmountedLogDirLogsOneError checks that the partitions and coordinators of a directory do not bury its error.
func TestUnmountedLogDirLogsOneError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := config.Map{"log.dirs": "/data,/more", "offsets.topic.num.partitions": "4"}
		m := vfs.NewMem()
		b := MustStartBroker(t, m, cfg)
		c := b.Client(t)
		Must(t, c.Call(&protocol.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}}, 4, new(protocol.FindCoordinatorResponse)))
		c.Close()
		time.Sleep(time.Minute) // until the controller knows the replicas' directories
		Must(t, b.Stop())

		b = MustStartBroker(t, vfs.NewFault(m, func(op vfs.Op) error {
			if strings.HasPrefix(op.Path, "/more") {
				return syscall.EROFS
			}
			return nil
		}), cfg)
		time.Sleep(time.Minute)
		if log := b.Log.String(); strings.Count(log, "level=ERROR") != 1 || !strings.Contains(log, "ReadWritePaths=") {
			t.Errorf("want one error, with its remedy:\n%s", Tail(log))
		}
		_ = b.Stop() // a failed directory cannot be closed cleanly

		cfg["log.dirs"] = "/data,/empty" // like a writable mount point
		b = MustStartBroker(t, m, cfg)
		time.Sleep(time.Minute)
		if log := b.Log.String(); strings.Count(log, "level=ERROR") != 1 || !strings.Contains(log, "empty_dirs=/empty") {
			t.Errorf("want one error, with the directory:\n%s", Tail(log))
		}
		Must(t, b.Stop())
	})
}
