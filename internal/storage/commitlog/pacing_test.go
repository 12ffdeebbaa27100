package commitlog

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Each kind of background work runs on a disk whose large reads take time, beside quick appends and then beside
// slow ones.
func TestBackgroundWorkGivesWayToProducers(t *testing.T) {
	const awaitedRepair = "a repair that a reader waits for"
	for name, work := range map[string]func(*testing.T, *Dirs, *Log){
		"scrub": func(t *testing.T, d *Dirs, l *Log) {
			s := &scrubber{dirs: d, dir: l.logDir(), opt: ScrubOptions{BytesPerSecond: 1 << 40}}
			must(t, s.runPass(t.Context()))
		},
		"move": func(t *testing.T, d *Dirs, l *Log) {
			must(t, d.Move(l, "/b"))
			must(t, d.nextMove().run(t.Context()))
		},
		"compaction": func(t *testing.T, d *Dirs, l *Log) {
			must(t, d.CleanNow(t.Context(), l))
		},
		"repair": func(t *testing.T, d *Dirs, l *Log) {
			l.segments[0].corruption = errTorn
			_, err := d.Repair(t.Context(), l, nil)
			must(t, err)
		},
		awaitedRepair: func(t *testing.T, d *Dirs, l *Log) {
			corruptBatch(t, l, 0)
			l.Reverify(0)
			if _, _, err := l.ReadBytes(nil, 0, 1, 1, true); err == nil {
				t.Fatal("a corrupt batch was served")
			}
			_, err := d.Repair(t.Context(), l, nil)
			must(t, err)
		},
	} {
		measure := func(appendTime time.Duration) (took time.Duration) {
			synctest.Test(t, func(t *testing.T) {
				var d *Dirs
				d = openDirs(t, vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
					if op.Kind == vfs.OpReadAt && op.Len > 50<<10 {
						time.Sleep(time.Millisecond)
						d.Pacer().RecordProduce(time.Now().Add(-appendTime))
					}
					return nil
				}), testOptions("/a", "/b"))
				defer d.Close()
				l := createLog(t, d, "t", compactConfig())
				for i := range 100 {
					appendCommitted(t, l, keyedBatch(record.None, i, 1, 10, 65_000))
				}
				must(t, l.Roll())
				began := time.Now()
				work(t, d, l)
				took = time.Since(began)
			})
			return took
		}
		want := 6.0
		if name == awaitedRepair {
			want = 1
		}
		unpaced, paced := measure(time.Microsecond), measure(10*time.Millisecond)
		if ratio := float64(paced) / float64(unpaced); unpaced == 0 || ratio < want*2/3 || ratio > want*7/6 {
			t.Errorf("%s took %v beside quick appends and %v beside slow ones, want about %v times as long", name, unpaced, paced, want)
		}
	}
}

func TestSlowAppendPausesBackgroundWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openDirs(t, vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
			if op.Kind == vfs.OpWriteAt && op.Len > 50<<10 {
				time.Sleep(10 * time.Millisecond)
			}
			return nil
		}), testOptions("/a"))
		defer d.Close()
		l := createLog(t, d, "t", compactConfig())
		job := d.Pacer().NewJob()
		for i, size := range []int{100, 65_000} {
			appendCommitted(t, l, keyedBatch(record.None, i, 1, 10, size))
			if pause := job.Charge(time.Millisecond); (pause > 0) != (i > 0) {
				t.Errorf("got a pause of %v after an append of %d bytes", pause, size)
			}
		}
	})
}
