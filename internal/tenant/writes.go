package tenant

import (
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// spareLifetime is how long a disk's spare bytes would last at a tenant's write rate. The rate falls with them, so
	// the tenant takes 40% in the 15 minutes for which a transaction can stop compaction by default.
	spareLifetime = 30 * time.Minute
	// minWriteRate is in bytes per second. It lets a tenant commit a few offsets per second for as long as a disk can.
	minWriteRate = 1 << 10

	// writeBurst is how far a tenant's writes may be ahead of its rate without a delay.
	writeBurst = 30 * time.Second
	// maxWriteDelay is below the shortest session timeout, because a heartbeat can be queued behind a delayed response.
	maxWriteDelay = 3 * time.Second
	// maxWriteCost limits one write to about an eighth of the spare bytes.
	maxWriteCost = 4 * time.Minute

	// metadataWriteRate is in bytes per second. It is fixed, because snapshots free the space and every node applies the
	// records. Its burst of 7.5 MiB holds 10,000 new topics with a few configs each.
	metadataWriteRate = 256 << 10
	// minMetadataWrite is the least bytes that a change counts as, because each can cost every node an fsync and an image.
	minMetadataWrite = 1 << 10
)

// WriteRate returns the bytes per second that coordinators may write for one tenant to disks with the given spare bytes.
func WriteRate(spareBytes int64) int64 {
	return max(spareBytes/int64(spareLifetime/time.Second), minWriteRate)
}

// writeBucket is a token bucket whose tokens are time (the generic cell rate algorithm), so that writes at different
// rates can share it.
type writeBucket struct {
	paidAt time.Time // when the writes so far will have been spread out at their rates
	pinned bool      // a timer refers to the account
}

// A Disk is where a coordinator writes. It must be safe for concurrent use, and must not block.
type Disk interface {
	// SpareBytes returns the argument for WriteRate.
	SpareBytes() int64
}

// A writeDebt is a writeBucket that also knows the bytes that are not paid for yet. They cost less time once their disk has
// more space. They never cost more, because a disk that fills up would then stop the tenant's writes to all others.
type writeDebt struct {
	writeBucket
	bytes     float64 // at updatedAt; they drain evenly until paidAt
	updatedAt time.Time
	// slowest is the disk with the lowest rate among those that bytes went to. At the rate of any other, a tenant could
	// have its writes to a full disk forgiven by writing to an empty one.
	slowest     Disk
	slowestRate int64
}

// drain removes the bytes that have been paid for since the last call.
func (d *writeDebt) drain() {
	now := time.Now()
	if left := d.paidAt.Sub(now); left > 0 {
		d.bytes *= float64(left) / float64(d.paidAt.Sub(d.updatedAt))
	} else {
		d.bytes = 0
		d.slowest = nil
	}
	d.updatedAt = now
}

// addDebtLocked counts bytes that were written to disk at a rate. It returns how far the tenant is ahead afterwards.
func (a *Account) addDebtLocked(bytes int, rate int64, disk Disk) time.Duration {
	d := &a.coordinatorWrites
	d.drain()
	d.bytes = max(d.bytes+float64(bytes), 0)
	if d.slowest == nil || rate <= d.slowestRate {
		d.slowest = disk
		d.slowestRate = rate
	}
	return a.addWriteCostLocked(&d.writeBucket, writeCost(bytes, rate))
}

// repriceDebt lets a debt that delays the tenant drain at the current rate, if that is higher.
func (a *Account) repriceDebt() {
	d := &a.coordinatorWrites
	a.mu.Lock()
	disk, delays := d.slowest, time.Until(d.paidAt) > writeBurst
	a.mu.Unlock()
	if !delays || disk == nil {
		return
	}
	rate := WriteRate(disk.SpareBytes()) // it may acquire locks
	a.mu.Lock()
	defer a.mu.Unlock()
	d.drain()
	if d.slowest != disk || rate <= d.slowestRate {
		return
	}
	d.slowestRate = rate
	if cost := writeCost(int(d.bytes), rate); cost < d.paidAt.Sub(d.updatedAt) {
		d.paidAt = d.updatedAt.Add(cost)
	}
}

func writeCost(bytes int, rate int64) time.Duration {
	return time.Duration(float64(bytes) * float64(time.Second) / float64(rate))
}

// AdmitWrite counts bytes that a coordinator is about to write for the tenant, at the WriteRate of disk. If the tenant's
// earlier writes are too far ahead of their rates, or this one is too large for the space that is left, it counts nothing,
// reports the rejection and returns COORDINATOR_NOT_AVAILABLE, which clients retry.
func (a *Account) AdmitWrite(bytes int, rate int64, disk Disk) error {
	if a == nil {
		return nil
	}
	a.repriceDebt()
	cost := writeCost(bytes, rate)
	a.mu.Lock()
	admitted := cost <= maxWriteCost && time.Until(a.coordinatorWrites.paidAt) <= writeBurst+maxWriteDelay
	if admitted {
		a.addDebtLocked(bytes, rate, disk)
	}
	a.mu.Unlock()
	if admitted {
		return nil
	}
	return a.Reject(CoordinatorWrites, protocol.Reject(protocol.ErrCoordinatorNotAvailable,
		"The principal writes offsets, group, transaction or share state too fast for the free disk space."))
}

// CountWrite counts bytes that were written without AdmitWrite, or returns bytes that were admitted but not written if
// they are negative. The result is how long to delay the response, which slows a client down before it is rejected.
func (a *Account) CountWrite(bytes int, rate int64, disk Disk) time.Duration {
	if a == nil {
		return 0
	}
	a.repriceDebt()
	a.mu.Lock()
	defer a.mu.Unlock()
	ahead := a.addDebtLocked(bytes, rate, disk)
	return min(max(ahead-writeBurst, 0), maxWriteDelay)
}

// AdmitMetadataWrite returns THROTTLING_QUOTA_EXCEEDED if the tenant's earlier writes to the metadata log are too far
// ahead of their rate. It does not report a rejection, because the broker that forwarded the request retries it.
func (a *Account) AdmitMetadataWrite() error {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Until(a.metadataWrites.paidAt) <= writeBurst {
		return nil
	}
	return protocol.Reject(protocol.ErrThrottlingQuotaExceeded, "The principal changes the cluster metadata too fast. Retry later.")
}

// CountMetadataWrite counts the bytes of the records of an admitted change, which has none if it changes nothing.
func (a *Account) CountMetadataWrite(bytes int) {
	if a == nil || bytes == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addWriteCostLocked(&a.metadataWrites, writeCost(max(bytes, minMetadataWrite), metadataWriteRate))
}

// addWriteCostLocked returns how far the tenant is ahead of its rate afterwards.
func (a *Account) addWriteCostLocked(b *writeBucket, cost time.Duration) time.Duration {
	now := time.Now()
	ahead := max(b.paidAt.Sub(now), 0) + cost
	ahead = min(ahead, writeBurst+maxWriteDelay+maxWriteCost)
	b.paidAt = now.Add(ahead)
	if ahead > time.Second && !b.pinned {
		b.pinned = true
		time.AfterFunc(ahead, func() { a.unpin(b) })
	}
	return ahead
}

// unpin lets the ledger drop an unused account once its writes are paid for. Before that, a tenant could get a new burst
// by deleting its state and reconnecting.
func (a *Account) unpin(b *writeBucket) {
	a.mu.Lock()
	defer a.mu.Unlock()
	b.pinned = false
	a.addWriteCostLocked(b, 0)
}
