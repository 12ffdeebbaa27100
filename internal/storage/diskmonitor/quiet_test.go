package diskmonitor

import (
	"slices"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

func TestQuietPeriod(t *testing.T) {
	const logs = 100_000
	type observed struct {
		image *metadata.Image
		logs  int
		disks []commitlog.Disk
	}
	for name, test := range map[string]struct {
		change func(*snapshot, *observed)
		skip   bool
	}{
		"no change":         {func(*snapshot, *observed) {}, true},
		"little space used": {func(_ *snapshot, o *observed) { o.disks[0].Free -= 300 }, true},
		"half of headroom":  {func(_ *snapshot, o *observed) { o.disks[0].Free -= 350 }, false},
		"no inodes":         {func(_ *snapshot, o *observed) { o.disks[0].NoInodes = true }, false},
		"failed disk":       {func(_ *snapshot, o *observed) { o.disks = nil }, false},
		"new metadata":      {func(_ *snapshot, o *observed) { o.image = new(metadata.Image) }, false},
		"new log":           {func(_ *snapshot, o *observed) { o.logs++ }, false},
		"few logs":          {func(s *snapshot, _ *observed) { s.logs = s.logs[:10_000] }, false},
		"at the ceiling":    {func(s *snapshot, _ *observed) { s.disks[0].size = 800 }, false},
		"topic limit":       {func(s *snapshot, _ *observed) { s.state.Topics[0].Limit = 1 << 40 }, false},
		"catching up":       {func(s *snapshot, _ *observed) { s.logs[7] = &logState{} }, false},
	} {
		disk := commitlog.Disk{Free: 900}
		s := &snapshot{
			image: metadata.Empty(), logCount: logs, logs: slices.Repeat([]*logState{{inISR: true}}, logs),
			disks: []*diskState{{Disk: disk, size: 100, model: retention.Disk{Total: 1000, Ceiling: 80}}},
			state: retention.State{Topics: []retention.Topic{{Limit: -1}}},
		}
		o := observed{s.image, logs, []commitlog.Disk{disk}}
		test.change(s, &o)
		began := time.Now()
		q := newQuietPeriod(s)
		if skip := q.until.After(began.Add(passInterval)) && q.isUnchanged(o.image, o.logs, o.disks); skip != test.skip {
			t.Errorf("%s: next pass skipped: %v, want %v", name, skip, test.skip)
		}
	}
}
