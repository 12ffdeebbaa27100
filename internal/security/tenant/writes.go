package tenant

import (
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// writeBurst is how far a tenant's writes may be ahead of its rate without a delay.
	writeBurst = 30 * time.Second
	// metadataWriteRate is in bytes per second. It is fixed, because snapshots free the space and every node applies the
	// records. Its burst of 7.5 MiB holds 10,000 new topics with a few configs each.
	metadataWriteRate = 256 << 10
	// minMetadataWrite is the least bytes that a change counts as, because each can cost every node an fsync and an image.
	minMetadataWrite = 1 << 10
)

// AdmitMetadataWrite returns THROTTLING_QUOTA_EXCEEDED if the tenant's earlier writes to the metadata log are too far
// ahead of their rate. It does not report a rejection, because the broker that forwarded the request retries it.
func (a *Account) AdmitMetadataWrite() error {
	if a == nil || a.metadataWrites.Credit() >= -writeBurst {
		return nil
	}
	return protocol.Reject(protocol.ErrThrottlingQuotaExceeded, "The principal changes the cluster metadata too fast. Retry later.")
}

// MarkThrottled reports that the controller has rejected a change for its rate, on the broker that forwarded it.
func (a *Account) MarkThrottled(reason error) {
	if a != nil {
		a.throttledAt.Store(new(time.Now()))
		a.ledger.Report(a.principal, MetadataWrites, reason)
	}
}

// WasThrottled reports whether MarkThrottled has been called since a time.
func (a *Account) WasThrottled(since time.Time) bool {
	if a == nil {
		return false
	}
	at := a.throttledAt.Load()
	return at != nil && !at.Before(since)
}

// CountMetadataWrite counts the bytes of the records of an admitted change, which has none if it changes nothing.
func (a *Account) CountMetadataWrite(bytes int) {
	if a == nil || bytes == 0 {
		return
	}
	a.metadataWrites.Record(max(bytes, minMetadataWrite))
	a.pin()
}

// pin keeps an unused account in the ledger until its writes are paid for. Otherwise a tenant could get a new burst by
// reconnecting.
func (a *Account) pin() {
	debt := -a.metadataWrites.Credit()
	if debt > time.Second && !a.pinned.Swap(true) {
		time.AfterFunc(debt, func() {
			a.pinned.Store(false)
			a.pin()
		})
	}
}
