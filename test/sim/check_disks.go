package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/journal"
	"github.com/travisjeffery/jocko/test/chaos"
)

// Each batch of a diskLedger has one record, whose value begins with batchMarker and the batch's number.
const (
	batchMarker = "#batch"
	batchDigits = 9
)

// The position and size of a batch's leader epoch, the only field that a producer does not learn.
const (
	leaderEpochPosition = 12
	leaderEpochSize     = 4
)

// diskLedger knows every acknowledged batch, and finds its copies by searching the bytes of all files. It uses neither
// the brokers' metadata nor their log format, so it also finds the copies that they have quarantined or forgotten.
type diskLedger struct {
	mu      sync.Mutex
	next    int
	batches map[int]*committedBatch // by number
}

// committedBatch is a batch that was acknowledged with acks=all.
type committedBatch struct {
	tp           chaos.Partition
	offset       int64
	bytes        []byte // with the base offset and, once hasEpoch is set, the leader epoch
	hasEpoch     bool
	acknowledged time.Time

	unattached bool // the test itself has removed or corrupted the last copy
	// mayBeUnserved is set once the cluster may have gone on without the batch, as it does while the batch is unattached.
	// It must still keep a copy that it has or that returns.
	mayBeUnserved bool
	corrupted     bool // the test has corrupted one of its copies
	// deletedByAge is set if a copy was deleted with all older ones. While no other is attached, the log start offset may
	// pass the batch, and a copy that returns is then deleted.
	deletedByAge bool
}

func (b *committedBatch) String() string { return fmt.Sprintf("%v@%d", b.tp, b.offset) }

// batchCopy is the place of an intact copy of a batch.
type batchCopy struct {
	machine  *Machine
	disk     *vfs.Mem
	path     string
	position int
}

// isLive reports whether the copy is in a replica's segment, and not in a quarantined or future one.
func (c batchCopy) isLive(tp chaos.Partition) bool {
	return strings.Contains(c.path, fmt.Sprintf("/%s-%d/", tp.Topic, tp.Index)) && strings.HasSuffix(c.path, ".log")
}

// newBatch returns a unique batch whose value has about size bytes.
func (l *diskLedger) newBatch(size int) (number int, b record.Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next++
	builder := record.NewBuilder(record.None, 0)
	builder.Append(time.Now().UnixMilli(), nil, fmt.Appendf(nil, "%s%0*d%*s", batchMarker, batchDigits, l.next, size, ""))
	return l.next, builder.Build()
}

func (l *diskLedger) commit(number int, b record.Batch, tp chaos.Partition, offset int64) {
	b.SetBaseOffset(record.Offset(offset))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.batches[number] = &committedBatch{tp: tp, offset: offset, bytes: b, acknowledged: time.Now()}
}

// list returns the batches in the order of their creation.
func (l *diskLedger) list() (all []*committedBatch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, number := range slices.Sorted(maps.Keys(l.batches)) {
		all = append(all, l.batches[number])
	}
	return all
}

// release removes the batches whose loss the operator has accepted.
func (l *diskLedger) release(accepted func(*committedBatch) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.batches, func(_ int, b *committedBatch) bool { return accepted(b) })
}

// trim removes the batches that DeleteRecords may delete.
func (l *diskLedger) trim(tp chaos.Partition, offset int64) {
	l.release(func(b *committedBatch) bool { return b.tp == tp && b.offset < offset })
}

// snapshot returns a function that takes the ledger back to its current state.
func (l *diskLedger) snapshot() (restore func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	saved := make(map[int]committedBatch)
	for number, b := range l.batches {
		saved[number] = *b
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		clear(l.batches)
		for number, b := range saved {
			l.batches[number] = &b
		}
	}
}

// findCopies returns the intact copies on the volumes of the machines. No broker may be running a goroutine.
func (l *diskLedger) findCopies(t *testing.T, machines []*Machine) map[*committedBatch][]batchCopy {
	l.mu.Lock()
	defer l.mu.Unlock()
	copies := make(map[*committedBatch][]batchCopy)
	for _, m := range machines {
		for _, dir := range slices.Sorted(maps.Keys(m.Volumes)) {
			disk := m.Volumes[dir].disk
			walkTree(t, disk, "", func(path string, data []byte) {
				if strings.Contains(path, "-delete/") || strings.HasSuffix(path, ".deleted") {
					return // already deleted, although its blocks are freed later
				}
				if slices.Contains(journal.FileNames[:], filepath.Base(path)) {
					return // The journal is soon overwritten, so it must not hide that a batch is in no segment.
				}
				l.searchLocked(data, func(b *committedBatch, position int) {
					copies[b] = append(copies[b], batchCopy{m, disk, path, position})
				})
			})
		}
	}
	return copies
}

// search calls found for each batch of the ledger that is intact in data.
func (l *diskLedger) search(data []byte, found func(b *committedBatch, position int)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.searchLocked(data, found)
}

func (l *diskLedger) searchLocked(data []byte, found func(b *committedBatch, position int)) {
	for at := 0; ; at += len(batchMarker) {
		skipped := bytes.Index(data[at:], []byte(batchMarker))
		if skipped < 0 {
			return
		}
		at += skipped
		digits := data[at+len(batchMarker):]
		number, _ := strconv.Atoi(string(digits[:min(batchDigits, len(digits))])) // a corrupt number matches no batch
		b := l.batches[number]
		if b == nil {
			continue
		}
		position := at - bytes.Index(b.bytes, []byte(batchMarker))
		if position >= 0 && b.matches(data[position:]) {
			found(b, position)
		}
	}
}

// matches reports whether data begins with the batch. The first copy that matches determines the leader epoch.
func (b *committedBatch) matches(data []byte) bool {
	if len(data) < len(b.bytes) {
		return false
	}
	if !b.hasEpoch {
		copy(b.bytes[leaderEpochPosition:][:leaderEpochSize], data[leaderEpochPosition:])
	}
	equal := bytes.HasPrefix(data, b.bytes)
	b.hasEpoch = b.hasEpoch || equal
	return equal
}

// findDestroyed returns the batches that have no copy although the test has not taken the last one.
func (l *diskLedger) findDestroyed(copies map[*committedBatch][]batchCopy) (destroyed []*committedBatch) {
	for _, b := range l.list() {
		if len(copies[b]) == 0 && !b.unattached && (!b.deletedByAge || !b.mayBeUnserved) {
			destroyed = append(destroyed, b)
		}
	}
	return destroyed
}

// recordAttached accepts copies as the result of the test's own change to the disks. The tiered batches need none.
func (l *diskLedger) recordAttached(copies map[*committedBatch][]batchCopy, tiered map[*committedBatch]bool) {
	for _, b := range l.list() {
		b.unattached = len(copies[b]) == 0 && !tiered[b]
		b.mayBeUnserved = b.mayBeUnserved || b.unattached
	}
}

// corrupt flips one bit of the copy, at or after position from of its batch. Half of the flips hit the header.
func (c batchCopy) corrupt(t *testing.T, r *rand.Rand, b *committedBatch, from int) (position int) {
	position = from + r.IntN([]int{record.HeaderSize, len(b.bytes)}[r.IntN(2)]-from)
	f, err := c.disk.OpenWrite(c.path)
	chaos.Must(t, err)
	_, err = f.WriteAt([]byte{b.bytes[position] ^ 1<<r.IntN(8)}, int64(c.position+position))
	chaos.Must(t, err)
	chaos.Must(t, f.Close())
	b.corrupted = true
	return position
}

// isInManifest reports whether the copy's segment has been rolled and flushed. Until then, its loss can be a lost write.
func (c batchCopy) isInManifest(t *testing.T) bool {
	dir, name := filepath.Split(c.path)
	base, err := strconv.Atoi(strings.TrimSuffix(name, ".log"))
	chaos.Must(t, err)
	entries, err := c.disk.ReadDir(filepath.Clean(dir))
	chaos.Must(t, err)
	prefix := fmt.Sprintf("jocko-segment-%d-", base)
	return slices.ContainsFunc(entries, func(e vfs.DirEntry) bool { return strings.HasPrefix(e.Name, prefix) })
}

// loseRest truncates the copy's segment at its position. At position 0, it deletes all files of the segment instead.
func (c batchCopy) loseRest(t *testing.T, copies map[*committedBatch][]batchCopy) {
	for b, all := range copies {
		b.corrupted = b.corrupted || slices.ContainsFunc(all, func(other batchCopy) bool {
			return other.disk == c.disk && other.path == c.path && other.position >= c.position
		})
	}
	if c.position > 0 {
		f, err := c.disk.OpenWrite(c.path)
		chaos.Must(t, err)
		chaos.Must(t, errors.Join(f.Truncate(int64(c.position)), f.Sync(), f.Close()))
		return
	}
	for _, suffix := range []string{".log", ".index", ".timeindex", ".txnindex", ".snapshot"} {
		if err := c.disk.Remove(strings.TrimSuffix(c.path, ".log") + suffix); !errors.Is(err, fs.ErrNotExist) {
			chaos.Must(t, err)
		}
	}
	chaos.Must(t, c.disk.SyncDir(filepath.Dir(c.path)))
}

// deleteUpToAge deletes the files with a suffix beside the copy that are not newer than its segment. The segments' files
// are selected by name, because the test's own changes and restores do not keep their times.
func (c batchCopy) deleteUpToAge(t *testing.T, suffix string, copies map[*committedBatch][]batchCopy) {
	dir := filepath.Dir(c.path)
	for b, all := range copies {
		b.deletedByAge = b.deletedByAge || slices.ContainsFunc(all, func(other batchCopy) bool {
			return other.disk == c.disk && filepath.Dir(other.path) == dir && other.path <= c.path
		})
		b.corrupted = b.corrupted || b.deletedByAge
	}
	baseOf := func(name string) (int, error) {
		number, _, _ := strings.Cut(strings.TrimPrefix(name, "jocko-segment-"), "-")
		return strconv.Atoi(strings.TrimSuffix(number, filepath.Ext(number)))
	}
	last, err := baseOf(filepath.Base(c.path))
	chaos.Must(t, err)
	newest, err := c.disk.Stat(c.path)
	chaos.Must(t, err)
	entries, err := c.disk.ReadDir(dir)
	chaos.Must(t, err)
	for _, e := range entries {
		info, err := c.disk.Stat(dir + "/" + e.Name)
		chaos.Must(t, err)
		isOld := !info.ModTime.After(newest.ModTime)
		if base, err := baseOf(e.Name); err == nil && filepath.Ext(e.Name) != ".snapshot" {
			isOld = base <= last
		}
		// Without the epochs, nothing shows that a shorter copy has not diverged, so only a forced recovery would help.
		if e.Name == "leader-epoch-checkpoint" && c.hasShorterCopy(copies) {
			continue
		}
		if isOld && strings.HasSuffix(e.Name, suffix) {
			chaos.Must(t, c.disk.Remove(dir+"/"+e.Name))
		}
	}
	chaos.Must(t, c.disk.SyncDir(dir))
}

// hasShorterCopy reports whether a disk has records of the copy's partition, but none that follow the copy's segment.
func (c batchCopy) hasShorterCopy(copies map[*committedBatch][]batchCopy) bool {
	var segmentLast int64
	diskLast := make(map[*vfs.Mem]int64)
	for b, all := range copies {
		if !c.isLive(b.tp) {
			continue
		}
		for _, other := range all {
			diskLast[other.disk] = max(diskLast[other.disk], b.offset)
			if other.disk == c.disk && other.path == c.path {
				segmentLast = max(segmentLast, b.offset)
			}
		}
	}
	return slices.Min(slices.Collect(maps.Values(diskLast))) <= segmentLast
}

// summarizeBatches lists batches as offset ranges by partition.
func summarizeBatches(batches []*committedBatch) string {
	offsets := make(map[string][]int64)
	for _, b := range batches {
		offsets[b.tp.String()] = append(offsets[b.tp.String()], b.offset)
	}
	var parts []string
	for _, tp := range slices.Sorted(maps.Keys(offsets)) {
		in := offsets[tp]
		parts = append(parts, fmt.Sprintf("%d of %s in %d-%d", len(in), tp, slices.Min(in), slices.Max(in)))
	}
	return strings.Join(parts, ", ")
}
