package diskmonitor

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// testDisk is a disk of 100,000 bytes with a ceiling of 85,000 and one log.
type testDisk struct {
	diskState
	log    logState
	others int64
}

func newTestDisk() *testDisk {
	d := &testDisk{log: logState{topic: &topicPolicy{Topic: &metadata.Topic{Name: "t"}}}}
	d.Disk, d.growth = commitlog.Disk{Capacity: 100_000, Reserve: 5000}, make(map[string]int64)
	d.writers = make(map[string]writer)
	return d
}

// pass grows the log by n bytes in the given role, and measures the disk.
func (d *testDisk) pass(n int64, role retention.Role, inISR bool) {
	d.log.growth, d.log.inISR = n, inISR
	d.log.usage.Bytes += n
	d.Free = d.Capacity - d.others - d.log.usage.Bytes
	var totals logTotals
	totals.add(&d.log, role)
	d.update(&totals, settings{Ceiling: 85})
}

// produce appends n bytes in small steps and deletes what exceeds the limit.
func (d *testDisk) produce(n int64) {
	for range n / 100 {
		d.pass(100, retention.Established, true)
		d.log.usage.Bytes = min(d.log.usage.Bytes, d.model.LogLimit())
	}
}

func (d *testDisk) wantLimit(t *testing.T, when string, want int64) {
	t.Helper()
	if got := d.model.LogLimit(); got != want {
		t.Errorf("log limit %s = %d, want %d", when, got, want)
	}
}

func TestLogsReturnToCeilingAfterCatchUp(t *testing.T) {
	for _, role := range []retention.Role{retention.New, retention.Lagging} {
		d := newTestDisk()
		d.pass(80_000, role, false)
		d.pass(8000, retention.Established, true)
		d.pass(0, retention.Established, true)
		d.wantLimit(t, "without a producer", 88_000)
		d.produce(10_000)
		d.wantLimit(t, "after 10,000 new bytes", 87_000)
		d.others = 5000
		d.produce(50_000)
		d.wantLimit(t, "after other files grew", 85_000)
	}
}

func TestEstablishedReplicaDoesNotRaiseBaseline(t *testing.T) {
	d := newTestDisk()
	d.produce(90_000)
	d.pass(1000, retention.Established, false)
	d.pass(3000, retention.Established, true)
	d.wantLimit(t, "after rejoining the ISR", 85_000)
}
