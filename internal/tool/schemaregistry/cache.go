package schemaregistry

import (
	"errors"
	"fmt"
	"math/bits"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/simplelru"
)

const (
	maxSchemas     = 1000
	maxCachedBytes = 16 << 20 // of schema text
	maxFailures    = 1000
	failureTTL     = time.Minute
	maxMisses      = 16 // per range of IDs
	minBackoff     = 5 * time.Second
	maxBackoff     = time.Minute
)

var errLookupSkipped = fmt.Errorf("%w (lookup skipped after %d unknown IDs in the same range)", ErrUnknownSchema, maxMisses)

// cache holds compiled schemas, which never change, and limits the requests that fail:
//
//   - The failure of an ID is cached for failureTTL.
//   - If the registry is unavailable, no ID is requested until a backoff expires.
//   - Binary data that starts with a zero byte may have a different ID in each record. After maxMisses failures with
//     less than failureTTL between them, lookups stop for failureTTL. Registries assign IDs sequentially, so this is
//     tracked per order of magnitude, and such data rarely delays a real schema.
type cache struct {
	*store  // its mutex also guards the fields below
	outage  failure
	backoff time.Duration
	misses  [32]missCount // by the bit length of the ID
}

// store holds the entries of one or more caches within a common bound.
type store struct {
	mu       sync.Mutex
	schemas  *simplelru.LRU // cacheKey to *compiledSchema
	bytes    int            // sum of the schemas' sizes
	failures *simplelru.LRU // cacheKey to failure
}

type cacheKey struct {
	owner *cache
	id    int
}

type failure struct {
	err     error
	expires time.Time
}

type missCount struct {
	failure
	count int
}

func (f failure) active() bool { return time.Now().Before(f.expires) }

func newStore() *store {
	c := new(store)
	// NewLRU fails only if the size is not positive.
	c.schemas, _ = simplelru.NewLRU(maxSchemas, func(_, s any) { c.bytes -= s.(*compiledSchema).size })
	c.failures, _ = simplelru.NewLRU(maxFailures, nil)
	return c
}

// get returns a cached schema or error. If both are nil, the caller should request the schema.
func (c *cache) get(id int) (*compiledSchema, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s, ok := c.schemas.Get(cacheKey{c, id}); ok {
		return s.(*compiledSchema), nil
	}
	if f, ok := c.failures.Get(cacheKey{c, id}); ok && f.(failure).active() {
		return nil, f.(failure).err
	}
	if c.outage.active() {
		return nil, c.outage.err
	}
	if m := c.misses[bits.Len(uint(id))]; m.count >= maxMisses && m.active() {
		return nil, m.err
	}
	return nil, nil
}

// put records the result of a load.
func (c *cache) put(id int, s *compiledSchema, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if errors.Is(err, ErrUnavailable) {
		if !c.outage.active() { // Concurrent loads count once.
			c.backoff = min(max(2*c.backoff, minBackoff), maxBackoff)
			c.outage = failure{err, time.Now().Add(c.backoff)}
		}
		// The registry may fail for this ID only, so another ID gets the first retry.
		c.failures.Add(cacheKey{c, id}, failure{err, c.outage.expires.Add(time.Second)})
		return
	}
	c.backoff = 0
	if err == nil {
		c.schemas.Add(cacheKey{c, id}, s)
		for c.bytes += s.size; c.bytes > maxCachedBytes; {
			c.schemas.RemoveOldest()
		}
		return
	}
	expires := time.Now().Add(failureTTL)
	c.failures.Add(cacheKey{c, id}, failure{err, expires})
	m := &c.misses[bits.Len(uint(id))]
	if !m.active() {
		m.count = 0
	}
	m.count++
	m.failure = failure{errLookupSkipped, expires}
	if !errors.Is(err, ErrUnknownSchema) {
		m.err = fmt.Errorf("lookup skipped after repeated failures, most recently of schema %d: %w", id, err)
	}
}
