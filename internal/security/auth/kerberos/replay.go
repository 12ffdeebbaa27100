package kerberos

import (
	"crypto/sha256"
	"sync"
	"time"
)

// ReplayCache remembers the authenticators that a broker has accepted, so that a recorded login cannot be repeated (RFC 4120,
// section 3.2.3). All listeners of a broker must share one cache. The zero value is empty and ready for concurrent use.
//
// Only an authenticator with a valid ticket enters the cache, and only until the check of its time would reject it anyway.
type ReplayCache struct {
	mu sync.Mutex
	// byExpiry holds hashes of encrypted authenticators, grouped by the Unix time of the minute in which they expire.
	byExpiry map[int64]map[authenticatorHash]struct{}
}

type authenticatorHash [16]byte

// add records an encrypted authenticator, and reports whether it is new. expiry is the last time at which it could be accepted.
func (c *ReplayCache) add(authenticator []byte, expiry, now time.Time) (isNew bool) {
	sum := sha256.Sum256(authenticator)
	hash := authenticatorHash(sum[:])
	c.mu.Lock()
	defer c.mu.Unlock()
	// Every group is searched, because listeners can allow different clock skews.
	for minute, hashes := range c.byExpiry {
		if _, isReplay := hashes[hash]; isReplay {
			return false
		}
		// The additional minute covers a login that read the clock a moment before this one, and is waiting for the lock.
		if now.Unix() >= minute+2*60 {
			delete(c.byExpiry, minute)
		}
	}
	if c.byExpiry == nil {
		c.byExpiry = make(map[int64]map[authenticatorHash]struct{})
	}
	minute := expiry.Truncate(time.Minute).Unix()
	if c.byExpiry[minute] == nil {
		c.byExpiry[minute] = make(map[authenticatorHash]struct{})
	}
	c.byExpiry[minute][hash] = struct{}{}
	return true
}
