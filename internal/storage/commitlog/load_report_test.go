package commitlog

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestLongLoadIsReported checks that a slow startup logs its progress and the unclean shutdown, and that a fast
// startup after a clean shutdown logs nothing.
func TestLongLoadIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		var log bytes.Buffer
		opt := DirsOptions{Paths: []string{"/d"}, RecoveryThreads: 1}
		opt.Logger = slog.New(slog.NewTextHandler(&log, nil))
		d, err := OpenDirs(mem, opt)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 4 {
			if _, err := d.Create(TP{Topic: "t", Partition: int32(i)}, protocol.UUID{9}, opt.Config); err != nil {
				t.Fatal(err)
			}
		}
		killed := mem.Crash(vfs.Written, 0)
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		log.Reset()
		slow := vfs.NewFault(killed, func(op vfs.Op) error {
			if op.Kind == vfs.OpReadDir && strings.Contains(op.Path, "/t-") {
				time.Sleep(4 * time.Second)
			}
			return nil
		})
		if d, err = OpenDirs(slow, opt); err != nil {
			t.Fatal(err)
		}
		var logged strings.Builder
		for line := range strings.Lines(log.String()) {
			_, line, _ = strings.Cut(line, " ") // drop the timestamp
			logged.WriteString(line)
		}
		want := `level=WARN msg="unclean shutdown detected; recovering logs" ` +
			"dir=/d partitions=4\n"
		for i, loaded := range []int{1, 2, 3} {
			want += fmt.Sprintf(`level=INFO msg="still loading partitions" dir=/d loaded=%d total=4 `+
				"seconds=%d\n", loaded, 5*(i+1))
		}
		if logged.String() != want {
			t.Errorf("logged\n%s\nwant\n%s", logged.String(), want)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		log.Reset()
		if d, err = OpenDirs(killed, opt); err != nil || log.Len() > 0 {
			t.Errorf("%v, and logged %s", err, log.String())
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	})
}
