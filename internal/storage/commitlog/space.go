package commitlog

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Disk is a file system that holds log directories. Sizes are in bytes.
type Disk struct {
	Dirs     []string // paths of its online log directories
	Device   uint64   // see vfs.FS.Device
	Total    int64
	Free     int64 // available to this process
	Capacity int64 // Total, or less if DirsOptions.Capacity is set
	Reserve  int64 // part of Capacity; see DirsOptions.Reserve
	NoInodes bool  // too few inodes are free to accept writes

	Speculates bool // see vfs.FS.Speculates
}

// Disks lists the file systems of the online log directories, in configuration order. It omits
// those whose size cannot be determined.
func (d *Dirs) Disks() []Disk {
	var disks []Disk
	index := make(map[uint64]int)
	for _, dir := range d.dirs {
		if dir.Err() != nil {
			continue
		}
		total, free, err := d.env.fs.Usage(dir.path)
		if err != nil {
			continue
		}
		device, err := d.env.fs.Device(dir.path)
		if err != nil {
			continue
		}
		i, known := index[device]
		if !known {
			i = len(disks)
			index[device] = len(disks)
			disks = append(disks, Disk{
				Device: device, Total: total, Free: free, Capacity: total, NoInodes: dir.countInodes().isExhausted(),
				Speculates: d.env.fs.Speculates(dir.path),
			})
		}
		disks[i].Dirs = append(disks[i].Dirs, dir.path)
	}
	for i := range disks {
		disk := &disks[i]
		if limit := d.opt.Capacity * int64(len(disk.Dirs)); limit > 0 {
			disk.Capacity = min(disk.Capacity, limit)
		}
		disk.Reserve = d.opt.Reserve(disk.Capacity)
	}
	return disks
}

// defaultReserve is 5% of the file system, at most 512 MiB.
func defaultReserve(total int64) int64 { return min(total/20, 512<<20) }

// dirSpace tracks the free space of a log directory. Appends trigger measurements, because a small
// disk can fill up between two timer ticks.
type dirSpace struct {
	logBytes   atomic.Int64 // approximate size of all logs; exact only if DirsOptions.Capacity is set
	unmeasured atomic.Int64 // bytes appended since the last measurement
	interval   atomic.Int64 // bytes after which the next measurement is due

	headroom atomic.Int64 // free bytes above the reserve; negative inside it
	critical atomic.Bool  // less than half of the reserve is free

	awaitsTrash atomic.Bool // writes would be rejected, but wait for the removal of deleted files instead

	waitBelow    atomic.Int64 // headroom below which writes wait for the disk monitor
	reclaimable  atomic.Bool  // DirPolicy.Reclaimable
	compact      atomic.Bool  // DirPolicy.CompactUrgently
	deletesEarly atomic.Bool  // DirPolicy.DeletesEarly
	copyBudget   atomic.Int64 // DirPolicy.CopyBudget, minus what was appended since
}

// DirPolicy is the disk monitor's decision for a log directory.
type DirPolicy struct {
	// DeletesEarly reports whether early deletion is enabled. If not, the error of a rejected write offers it.
	DeletesEarly bool
	// Reclaimable reports whether deletion is expected to keep up. If so, writes wait for it
	// instead of being rejected.
	Reclaimable bool
	// Margin is the free space above the reserve, in bytes, at which writes start to wait. They
	// can always use half of the current headroom first.
	Margin int64
	// CompactUrgently lowers min.cleanable.dirty.ratio to at most 0.1 and skips the cleaner's backoff.
	CompactUrgently bool
	// CopyBudget is the number of bytes available to new replicas and to moves between directories.
	CopyBudget int64
}

// SetPolicy applies p to the log directory at path, measures its free space, and reports whether
// it is down to its reserve and whether it rejects writes.
func (d *Dirs) SetPolicy(path string, p DirPolicy) (atReserve, full bool) {
	for _, dir := range d.dirs {
		if dir.path == path {
			dir.space.deletesEarly.Store(p.DeletesEarly)
			dir.space.reclaimable.Store(p.Reclaimable)
			dir.space.compact.Store(p.CompactUrgently)
			dir.space.copyBudget.Store(p.CopyBudget)
			dir.pollSpace()
			headroom := dir.space.headroom.Load()
			dir.space.waitBelow.Store(max(min(p.Margin, headroom/2), 0))
			atReserve = headroom < 0
			full = dir.full.Load()
		}
	}
	if p.CompactUrgently {
		d.cleaner.wake.Notify()
	}
	return atReserve, full
}

// SpaceChecks returns a channel that receives a value when the logs have grown by a significant
// part of a disk, or a write is waiting for space.
func (d *Dirs) SpaceChecks() <-chan struct{} { return d.env.spaceChecks }

// Reclaiming reports whether writes to any directory should call [LogSpace.AwaitReclaim] first. It
// does not block.
func (d *Dirs) Reclaiming() bool {
	for _, dir := range d.dirs {
		if dir.reclaiming() {
			return true
		}
	}
	return false
}

func (d *logDir) reclaiming() bool {
	s := &d.space
	awaitsMonitor := s.headroom.Load() < s.waitBelow.Load() && s.reclaimable.Load()
	return (awaitsMonitor || s.awaitsTrash.Load()) && !d.full.Load()
}

// EmptyTrash removes the deleted files in the log directory at path without waiting for
// file.delete.delay.ms. Reads in flight keep their files open.
func (d *Dirs) EmptyTrash(ctx context.Context, path string) {
	for _, dir := range d.dirs {
		if dir.path == path {
			dir.emptyTrash(ctx)
		}
	}
}

func (d *logDir) emptyTrash(ctx context.Context) {
	if d.Err() == nil {
		d.trash.removeAll(ctx, d.env.fs, d.env.opt.Logger)
	}
}

// Errors for lack of space. All wrap KAFKA_STORAGE_ERROR, which clients retry.
var (
	errNoSpace = protocol.Reject(protocol.ErrKafkaStorageError,
		"The broker's disk is full, and early deletion cannot free space. jocko explain disk shows the cause.")
	errNoSpaceWithoutDeletion = protocol.Reject(protocol.ErrKafkaStorageError,
		"The broker's disk is full. Free space, or let new records displace the oldest ones with the broker config "+
			"log.retention.disk.usage.percent=85.")
	errNoSpaceForExempt = protocol.Reject(protocol.ErrKafkaStorageError,
		"The broker's disk is nearly full, and this topic is exempt from early deletion. "+
			"jocko explain disk shows the cause.")
	errDoesNotFit = fmt.Errorf("%w: the replica does not fit on the disk without shortening retention",
		protocol.ErrKafkaStorageError)
	// ErrReclaiming means that the disk is nearly full, but deletion is about to free space.
	ErrReclaiming = fmt.Errorf("%w: waiting for disk space", protocol.ErrKafkaStorageError)
)

const (
	// rejectionThrottle is the throttle time of a rejected write. Clients without a backoff of their
	// own would otherwise exhaust their retries at once.
	rejectionThrottle = time.Second
	// spacePollInterval is the minimum time between measurements caused by rejected writes.
	spacePollInterval = 200 * time.Millisecond
)

// checkSpace rejects a producer's write if only the reserve is free. The reserve is for
// coordinators, followers, checkpoints and the metadata log.
func (d *logDir) checkSpace() error {
	if !d.full.Load() {
		return nil
	}
	now := time.Now().UnixNano()
	if last := d.polledAt.Load(); now-last >= int64(spacePollInterval) && d.polledAt.CompareAndSwap(last, now) {
		d.measureSpace()
		d.env.spaceChecks.Notify()
	}
	switch {
	case !d.full.Load():
		return nil
	case d.space.deletesEarly.Load():
		return errNoSpace
	}
	return errNoSpaceWithoutDeletion
}

// markNoSpace records that a write failed with ENOSPC.
func (d *logDir) markNoSpace() {
	d.polledAt.Store(time.Now().UnixNano())
	d.space.critical.Store(true)
	d.trash.setUrgent(true)
	d.setFull(true)
}

// recordAppend accounts for n appended bytes. The caller holds the log's lock.
func (d *logDir) recordAppend(n int64) {
	d.space.logBytes.Add(n)
	d.health.backlog.Add(n)
	if d.space.unmeasured.Add(n) >= d.space.interval.Load() {
		d.measureSpace()
		d.env.spaceChecks.Notify()
	}
}

// logsPerSpacePoll is the number of logs that watchSpace sums up per second, on average.
const logsPerSpacePoll = 10_000

// watchSpace measures the free space every second until ctx ends. Between two sums of the log sizes, it counts
// appends but not deletions, and so underestimates free space if DirsOptions.Capacity is set.
func (d *logDir) watchSpace(ctx context.Context) {
	var budget int64
	every(ctx, time.Second, func(context.Context) {
		switch budget += logsPerSpacePoll; {
		case d.Err() != nil:
		case budget >= d.logCount.Load() || d.full.Load():
			budget = 0
			d.pollSpace()
		default:
			d.measureSpace()
		}
	})
}

// pollSpace is measureSpace with exact log sizes. The caller must not hold any log's lock.
func (d *logDir) pollSpace() {
	if d.env.opt.Capacity > 0 {
		var size int64
		for _, l := range d.list() {
			size += l.Size()
		}
		d.space.logBytes.Store(size)
	}
	d.measureSpace()
}

// measureSpace compares the free space with the reserve.
//
// Deleted files must not cost a write. They are removed without delay once they are larger than the headroom, and in the
// last 5% of the disk, which includes the space in which producers are throttled. If writes outpace that, they wait. They
// are also removed without delay once half of the inodes are in use.
//
// A directory that is full without them stays full, so that further deletions cannot open the reserve to producers.
func (d *logDir) measureSpace() {
	s := &d.space
	deleted := d.trash.bytes.Load() // first, because what is removed from now on may not count as free
	total, free, err := d.env.fs.Usage(d.path)
	if err != nil {
		return // a failing disk shows in the next write
	}
	if limit := d.env.opt.Capacity; limit > 0 && limit < total {
		total = limit
		free = min(free, limit-s.logBytes.Load())
	}
	reserve := d.env.opt.Reserve(total)
	inodes := d.countInodes()
	noInodes := inodes.isExhausted()
	s.copyBudget.Add(-s.unmeasured.Swap(0))
	s.interval.Store(max(min(total/50, (free-reserve)/8), 64<<10))
	s.headroom.Store(free - reserve)
	s.critical.Store(free < reserve/2 || noInodes)
	exhausted := free < reserve && !s.reclaimable.Load() || noInodes
	awaitsTrash := exhausted && deleted > 0 && !d.full.Load()
	s.awaitsTrash.Store(awaitsTrash)
	d.trash.setUrgent(free-reserve < max(deleted, total/20) || inodes.isHalfUsed())
	d.setFull(exhausted && !awaitsTrash)
}

// isSpaceScarce measures the free space, and reports whether deleted files must be removed without delay.
func (d *logDir) isSpaceScarce() bool {
	d.measureSpace()
	return d.trash.urgent.Load()
}

// inodeCount describes the inodes of a file system. The zero value stands for one without a known limit.
type inodeCount struct{ total, free int64 }

func (d *logDir) countInodes() inodeCount {
	total, free, err := d.env.fs.Inodes(d.path)
	if err != nil || total <= 0 || free < 0 {
		return inodeCount{}
	}
	return inodeCount{total, free}
}

// isExhausted reports whether fewer than 2% of the inodes, and fewer than 256, are free.
func (c inodeCount) isExhausted() bool { return c.free < min(c.total/50, 256) }

// isHalfUsed reports whether fewer than half of the inodes are free. Logs rarely need that many, whereas empty topics can
// use thousands between two measurements.
func (c inodeCount) isHalfUsed() bool { return c.free < c.total/2 }

func (d *logDir) setFull(full bool) {
	if d.full.Swap(full) == full {
		return
	}
	if full {
		d.env.opt.Logger.Warn("disk full; rejecting produce requests", "dir", d.path)
		return
	}
	d.env.opt.Logger.Info("disk space available; accepting produce requests", "dir", d.path)
	if d.env.opt.OnSpace != nil {
		go d.env.opt.OnSpace(d.path) // the caller may hold any lock
	}
}
