package diskmonitor

import (
	"cmp"
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/retention"
)

// diskState is what the monitor remembers about a disk between passes.
type diskState struct {
	commitlog.Disk
	model    retention.Disk
	settings settings // zero before the first pass, unless restored from a checkpoint
	size     int64    // bytes of the logs, overhead included
	expired  int64    // bytes of segments below a log start offset
	// growth holds each topic's net growth in bytes. It halves with every 5% of the limit written.
	growth map[string]int64
	// limitAtLastDeletion is the log limit at the last deletion for pressure, or 0 if there was none.
	limitAtLastDeletion int64
	// overdraft is the part of the baseline that replicas added above the ceiling by catching up.
	overdraft int64

	measured      time.Time // zero before the first pass
	lastDemand    time.Time
	lastRetention time.Time // when ordinary retention last ran on all logs because of pressure
	fullSince     time.Time // since when deletion has failed to free the reserve, or zero
	rejecting     bool
	loggedCause   retention.CauseKind
	causeLoggedAt time.Time

	fillRate   float64       // bytes per second
	fillWindow time.Duration // over which fillRate is averaged; at most an hour

	saved []byte // contents of the checkpoint file
}

// settings are the broker configs that determine a disk's ceiling.
type settings struct {
	Ceiling  int     `json:"usage_percent"`
	Reserve  float64 `json:"reserve_percent"`
	Capacity int64   `json:"capacity_bytes"`
}

func settingsOf(broker config.Lookup) settings {
	s := settings{Ceiling: config.DiskUsagePercent(broker), Capacity: config.LogDirCapacityBytes.In(broker)}
	if config.DiskReservePercent.IsSet(broker) {
		s.Reserve = config.DiskReservePercent.In(broker)
	}
	return s
}

// trackDisk returns the state of a disk, updated with its latest size.
func (m *Monitor) trackDisk(disk commitlog.Disk) *diskState {
	d := m.disks[disk.Dirs[0]]
	if d == nil {
		d = &diskState{growth: make(map[string]int64)}
		m.disks[disk.Dirs[0]] = d
	}
	d.Disk = disk
	return d
}

// logTotals sums up the logs on one disk. Sizes are in bytes.
type logTotals struct {
	bytes, expired, overhead int64
	copied                   int64 // growth from copying existing records
	written                  int64 // growth of all but new replicas
	growth                   map[string]int64
	demand                   bool
}

func (t *logTotals) add(l *logState, role retention.Role) {
	t.bytes += l.usage.Bytes
	t.expired += l.usage.Expired
	t.overhead += l.usage.Overhead
	// The records that an established replica missed count as new records.
	justJoined := l.role != retention.Established && l.inISR
	l.role = role
	switch {
	case l.moved:
		t.copied += l.usage.Bytes
	case role != retention.Established || justJoined:
		t.copied += max(l.growth, 0)
	default:
		t.demand = t.demand || l.usage.WriteAttempted
	}
	if role != retention.New && l.growth != 0 {
		if t.growth == nil {
			t.growth = make(map[string]int64)
		}
		t.growth[l.topic.Name] += l.growth
		t.written += max(l.growth, 0)
	}
}

// update recomputes the disk's model from the latest measurements.
func (d *diskState) update(logs *logTotals, current settings) {
	previous := d.model
	previousUsed := d.model.Others + d.size
	// If the capacity is below the file system's size, other files first use the difference.
	nonRecordBytes := max(d.Capacity-d.Free-logs.bytes-logs.expired, 0)
	overhead := min(logs.overhead, nonRecordBytes)
	d.model = retention.Disk{
		Total: d.Capacity, Reserve: d.Reserve, Ceiling: current.Ceiling, Others: nonRecordBytes - overhead, Overhead: overhead,
	}
	d.size = logs.bytes + overhead
	d.expired = logs.expired
	if d.measured.IsZero() && previous.Baseline == 0 {
		previous.Baseline = d.size
	}
	d.updateBaseline(previous, logs)
	if logs.demand {
		d.lastDemand = time.Now()
	}
	if d.settings = cmp.Or(d.settings, current); current != d.settings {
		d.model.ResizeBaseline(d.settings.Ceiling)
		d.settings = current
		d.lastDemand = time.Now()
	}
	d.updateGrowth(logs)
	d.updateFillRate(d.model.Others + d.size - previousUsed)
}

// repaymentRatio is the number of new bytes that reduce the overdraft by one byte.
const repaymentRatio = 10

// updateBaseline derives the baseline from the previous model. Replicas that catch up may raise it
// above the ceiling, so that copying deletes nothing. New records then gradually undo that. Otherwise
// the disk would stay just below the throttle threshold permanently.
func (d *diskState) updateBaseline(previous retention.Disk, logs *logTotals) {
	if logs.copied == 0 {
		repaid := min(d.overdraft, logs.written/repaymentRatio)
		previous.Baseline -= repaid
		d.overdraft -= repaid
	}
	d.model.UpdateBaseline(&previous, d.size, logs.copied)
	ceiling := d.model.Thresholds().Ceiling
	d.overdraft += max(d.model.Baseline-max(previous.LogLimit(), ceiling), 0)
	d.overdraft = min(d.overdraft, max(d.model.Baseline-ceiling, 0))
}

func (d *diskState) updateGrowth(logs *logTotals) {
	if len(logs.growth) == 0 {
		return
	}
	decay := math.Exp2(-20 * float64(logs.written) / float64(max(d.model.LogLimit(), 1)))
	for topic, bytes := range d.growth {
		logs.growth[topic] += int64(float64(bytes) * decay)
	}
	clear(d.growth)
	for topic, bytes := range logs.growth {
		if bytes > 0 {
			d.growth[topic] = bytes
		}
	}
}

func (d *diskState) updateFillRate(change int64) {
	now := time.Now()
	if !d.measured.IsZero() {
		elapsed := max(now.Sub(d.measured), time.Millisecond)
		d.fillWindow = min(d.fillWindow+elapsed, time.Hour)
		rate := float64(change) / elapsed.Seconds()
		d.fillRate += (rate - d.fillRate) * min(elapsed.Seconds()/d.fillWindow.Seconds(), 1)
	}
	d.measured = now
}

// plannerInput returns the disk's model with its demand and the growth of the given topics. Demand
// lasts until the next periodic pass, because the latest records may not have been committed yet.
func (d *diskState) plannerInput(topics []*topicPolicy) retention.Disk {
	disk := d.model
	disk.Demand = time.Since(d.lastDemand) <= passInterval
	disk.Growth = make(map[int]int64, len(d.growth))
	for i, t := range topics {
		if bytes, grows := d.growth[t.Name]; grows {
			disk.Growth[i] = bytes
		}
	}
	return disk
}

// underPressure reports whether the disk is above its ceiling or out of inodes.
func (d *diskState) underPressure() bool {
	return d.size+d.expired >= d.model.Thresholds().Ceiling || d.NoInodes
}

// boundsRetention reports whether this disk already limited retention when it offered about as much
// space as now. Its replicas may then continue to do so while they catch up after an outage;
// otherwise the broker with the least space could never rejoin the ISR.
func (d *diskState) boundsRetention() bool {
	return d.limitAtLastDeletion > 0 && d.model.Ceiling < 100 && d.model.LogLimit() >= d.limitAtLastDeletion-d.limitAtLastDeletion/10
}
