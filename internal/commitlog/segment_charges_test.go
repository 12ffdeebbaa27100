package commitlog

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

func TestOverheadEstimateSurvivesRestart(t *testing.T) {
	disk, opt := vfs.NewVolatile(), testOptions("/data")
	d := openDirs(t, disk, opt)
	l := createLog(t, d, "orders", opt.Config)
	for id := range record.ProducerID(100) {
		mustAppend(t, l, txnBatch(id, 0, 1, 0))
		if id < 5 {
			if err := l.Roll(); err != nil {
				t.Fatal(err)
			}
		}
	}
	before := l.estimateDiskBytes()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = openDirs(t, disk, opt)
	defer d.Close()
	if after := d.Get(l.TP()).estimateDiskBytes(); after != before {
		t.Errorf("the estimate was %d bytes, and is %d after a restart", before, after)
	}
}
