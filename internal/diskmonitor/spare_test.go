package diskmonitor

import (
	"context"
	"log/slog"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

func TestSpareSpaceIsReportedDuringStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resumed := make(chan struct{})
		disk := vfs.NewVolatile()
		disk.SetCapacity(1 << 30)
		dirs, err := commitlog.OpenDirs(vfs.NewFault(disk, func(op vfs.Op) error {
			if op.Kind == vfs.OpWriteAt && strings.HasSuffix(op.Path, ".log") {
				<-resumed
			}
			return nil
		}), commitlog.DirsOptions{
			Paths: []string{"/data"}, ClusterID: "test", NodeID: 1, Logger: slog.New(slog.DiscardHandler),
			StallTimeout: 80 * time.Millisecond, // before any background task needs the log's lock
		})
		if err != nil {
			t.Fatal(err)
		}
		log, err := dirs.Create(commitlog.TP{Topic: "__consumer_offsets"}, protocol.UUID{1}, commitlog.DefaultLogConfig())
		if err != nil {
			t.Fatal(err)
		}
		dirs.SetPolicy("/data", commitlog.DirPolicy{}) // measures the disk
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer close(resumed)
		defer cancel()
		go dirs.Run(ctx)
		b := record.NewBuilder(record.None, 0)
		b.Append(0, nil, nil)
		go log.AppendLeader(b.Build(), 0, commitlog.AppendOptions{})
		synctest.Wait()

		m := &Monitor{Options: Options{Dirs: dirs}}
		if spare := m.findLeastSpare(); spare > 1<<30 {
			t.Errorf("while a write holds the log's lock: got %d bytes", spare)
		}
		time.Sleep(200 * time.Millisecond)
		if spare := m.findLeastSpare(); spare != math.MaxInt64 {
			t.Errorf("a stalled disk counts with %d bytes", spare)
		}
	})
}
