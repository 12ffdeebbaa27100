package diskmonitor

import (
	"cmp"
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// diskState is what the monitor remembers about a disk between passes.
type diskState struct {
	commitlog.Disk
	hasTiered bool // a log on it belongs to a tiered topic
	model     retention.Disk
	settings  settings // zero before the first pass, unless restored from a checkpoint
	size      int64    // bytes of the logs, overhead included
	expired   int64    // bytes of segments below a log start offset
	// growth holds each topic's net growth in bytes. It halves with every 5% of the limit written.
	growth map[string]int64
	// writers holds the topics that have been written to or have a debt. It is empty without early deletion.
	writers map[string]writer
	// reduction is retention.Disk.Reduction.
	reduction int64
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

// writer is the source of a retention.Writer.
type writer struct {
	lastWrite    time.Time
	growth, debt int64
}

// settings are the broker configs that determine a disk's ceiling.
type settings struct {
	Ceiling  int     `json:"usage_percent"`
	Reserve  float64 `json:"reserve_percent"`
	Capacity int64   `json:"capacity_bytes"`
}

func settingsOf(broker config.Lookup) settings {
	s := settings{
		Ceiling: config.LogRetentionDiskUsagePercent.In(broker), Capacity: config.LogDirCapacityBytes.In(broker),
	}
	if config.DiskReservePercent.IsSet(broker) {
		s.Reserve = config.DiskReservePercent.In(broker)
	}
	return s
}

// trackDisk returns the state of a disk, updated with its latest size.
func (m *Monitor) trackDisk(disk commitlog.Disk) *diskState {
	d := m.disks[disk.Dirs[0]]
	if d == nil {
		d = &diskState{growth: make(map[string]int64), writers: make(map[string]writer)}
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
	demand                   map[string]bool // the topics whose new records need space
	// mayShorten reports whether a replica is catching up with the operator's consent to shorten retention.
	mayShorten bool
	hasTiered  bool
}

func (t *logTotals) add(l *logState, role retention.Role) {
	t.hasTiered = t.hasTiered || l.topic.policy.IsTiered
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
	case l.usage.WriteAttempted:
		if t.demand == nil {
			t.demand = make(map[string]bool)
		}
		t.demand[l.topic.Name] = true
	}
	t.mayShorten = t.mayShorten || l.mayShorten && !l.inISR && l.usage.Lag > 0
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
		Speculates: d.Speculates,
	}
	d.size = logs.bytes + overhead
	d.expired = logs.expired
	if d.measured.IsZero() && previous.Baseline == 0 {
		previous.Baseline = d.size
	}
	d.updateBaseline(previous, logs)
	if len(logs.demand) > 0 {
		d.lastDemand = time.Now()
	}
	if d.settings = cmp.Or(d.settings, current); current != d.settings {
		d.model.ResizeBaseline(d.settings.Ceiling)
		d.addReduction(&previous)
		d.settings = current
		d.lastDemand = time.Now()
	}
	d.updateWriters(logs)
	d.updateGrowth(logs)
	d.updateFillRate(d.model.Others + d.size - previousUsed)
}

// addReduction accounts for a change from d.settings to those of d.model. If the operator has lowered the limit or
// enabled early deletion, topics within their fair share may be shortened by the difference.
func (d *diskState) addReduction(previous *retention.Disk) {
	allowed := d.size
	if d.settings.Ceiling < 100 {
		allowed = min(allowed, previous.LogLimit())
	}
	d.reduction += max(allowed-d.model.LogLimit(), 0)
}

// updateWriters adds the latest writes to those since the previous plan.
func (d *diskState) updateWriters(logs *logTotals) {
	if !d.model.DeletesEarly() {
		clear(d.writers)
		d.reduction = 0
		return
	}
	for topic, bytes := range logs.growth {
		w := d.writers[topic]
		w.growth += bytes
		d.writers[topic] = w
	}
	for topic := range logs.demand {
		w := d.writers[topic]
		w.lastWrite = time.Now()
		d.writers[topic] = w
	}
}

// recordOutcome keeps what the next plan needs from the outcome of a plan for the given topics.
func (d *diskState) recordOutcome(topics []*topicPolicy, outcome *retention.Outcome) {
	d.reduction = outcome.Reduction
	if len(d.writers) == 0 && len(outcome.Debts) == 0 {
		return
	}
	writers := make(map[string]writer, len(d.writers))
	for i, t := range topics {
		w := writer{lastWrite: d.writers[t.Name].lastWrite, debt: outcome.Debts[i]}
		if w.debt != 0 || isRecent(w.lastWrite) {
			writers[t.Name] = w
		}
	}
	d.writers = writers
}

// revertDeletion undoes the effect of a failed deletion on recordOutcome. planned is the disk that the plan was made for.
func (d *diskState) revertDeletion(topic string, bytes int64, planned *retention.Disk) {
	w := d.writers[topic]
	w.debt += bytes
	d.writers[topic] = w
	d.reduction = min(d.reduction+bytes, planned.Reduction)
}

// isRecent reports whether a write at the given time still needs space. That lasts until the next periodic pass,
// because the latest records may not have been committed yet.
func isRecent(write time.Time) bool { return time.Since(write) <= passInterval }

// updateBaseline derives the baseline from the previous model. Replicas that catch up may raise it
// above the ceiling, so that copying deletes nothing. New records then gradually undo that. Otherwise
// the disk would stay just below the throttle threshold permanently.
func (d *diskState) updateBaseline(previous retention.Disk, logs *logTotals) {
	if logs.copied == 0 {
		repaid := min(d.overdraft, logs.written/retention.RepaymentRatio)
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

// plannerInput returns the disk's model with its demand and the writes to the given topics.
func (d *diskState) plannerInput(topics []*topicPolicy) retention.Disk {
	disk := d.model
	disk.Demand = isRecent(d.lastDemand)
	disk.Reduction = d.reduction
	disk.Writers = make(map[int]retention.Writer, len(d.writers))
	disk.Growth = make(map[int]int64, len(d.growth))
	for i, t := range topics {
		if bytes, grows := d.growth[t.Name]; grows {
			disk.Growth[i] = bytes
		}
		if w, known := d.writers[t.Name]; known {
			disk.Writers[i] = retention.Writer{Active: isRecent(w.lastWrite), Growth: w.growth, Debt: w.debt}
		}
	}
	return disk
}

// underPressure reports whether the disk is above its ceiling, throttles producers or is out of inodes.
func (d *diskState) underPressure() bool {
	return d.size+d.expired >= d.model.Thresholds().Pressure() || d.NoInodes
}

// boundsRetention reports whether this disk already limited retention when it offered about as much
// space as now. Its replicas may then continue to do so while they catch up after an outage;
// otherwise the broker with the least space could never rejoin the ISR.
func (d *diskState) boundsRetention() bool {
	return d.limitAtLastDeletion > 0 && d.model.DeletesEarly() &&
		d.model.LogLimit() >= d.limitAtLastDeletion-d.limitAtLastDeletion/10
}
