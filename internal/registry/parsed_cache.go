package registry

import (
	"context"
	"math"
	"sync"

	"github.com/hashicorp/golang-lru/simplelru"

	"github.com/travisjeffery/jocko/internal/registry/schema"
)

const (
	// maxParsedBytes bounds a parsedCache, in bytes of the texts that were parsed. Their parsed forms take several times as much.
	maxParsedBytes = 4 << 20
	// minParsedBytes is what even the shortest schema counts as.
	minParsedBytes = 1 << 10
)

// A parsedCache holds the stored schemas that were parsed most recently. A transitive level compares each new version with all
// earlier ones, which would otherwise be parsed again. It is safe for concurrent use.
type parsedCache struct {
	mu      sync.Mutex
	schemas *simplelru.LRU // *entry to sizedSchema
	bytes   int
}

type sizedSchema struct {
	*schema.Schema
	bytes int // of its text and its references
}

func newParsedCache() *parsedCache {
	p := new(parsedCache)
	// NewLRU fails only if the size is not positive.
	p.schemas, _ = simplelru.NewLRU(math.MaxInt32, func(_, s any) { p.bytes -= s.(sizedSchema).bytes })
	return p
}

// get returns nil if the entry is not cached.
func (p *parsedCache) get(e *entry) *schema.Schema {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s, isCached := p.schemas.Get(e); isCached {
		return s.(sizedSchema).Schema
	}
	return nil
}

func (p *parsedCache) put(e *entry, s sizedSchema) {
	s.bytes = max(s.bytes, minParsedBytes)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.schemas.Remove(e) // a concurrent request may have added it
	p.schemas.Add(e, s)
	for p.bytes += s.bytes; p.bytes > maxParsedBytes; {
		p.schemas.RemoveOldest()
	}
}

// parseStored is like parse for a registered schema, whose text and references never change.
func (c *call) parseStored(ctx context.Context, e *entry) (*schema.Schema, error) {
	if cached := c.registry.parsed.get(e); cached != nil {
		return cached, nil
	}
	parsed, err := c.parse(ctx, e.definition())
	if err == nil {
		c.registry.parsed.put(e, parsed)
	}
	return parsed.Schema, err
}
