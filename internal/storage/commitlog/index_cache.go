package commitlog

import (
	"container/list"
	"sync"
)

// indexCache is an LRU cache of offset indexes and transaction indexes, limited in bytes. Time indexes are searched in their files.
type indexCache struct {
	budget int64

	mu    sync.Mutex
	used  int64
	order *list.List // of *cachedIndex, most recently used first
	byKey map[indexKey]*list.Element

	rebuild diskLock // serializes index rebuilds
}

// An indexKey names one index file of a segment.
type indexKey struct {
	seg    *segment
	suffix string // indexSuffix or txnIndexSuffix
}

// A cachedIndex has either entries or txns, as its key says.
type cachedIndex struct {
	key     indexKey
	entries []offsetEntry
	txns    []AbortedTxn
	version txnFileVersion // of txns
}

func (x *cachedIndex) countBytes() int64 {
	return int64(cap(x.entries))*offsetEntrySize + int64(cap(x.txns))*txnEntrySize
}

func newIndexCache(budget int64) *indexCache {
	return &indexCache{
		budget: budget, order: list.New(), byKey: make(map[indexKey]*list.Element),
		rebuild: newDiskLock(),
	}
}

// get returns a segment's offset index.
func (c *indexCache) get(s *segment) ([]offsetEntry, bool) {
	if x := c.find(indexKey{s, indexSuffix}); x != nil {
		return x.entries, true
	}
	return nil, false
}

// put adds or replaces a segment's offset index.
func (c *indexCache) put(s *segment, entries []offsetEntry) {
	c.add(&cachedIndex{key: indexKey{s, indexSuffix}, entries: entries})
}

// getTxns returns the entries of that version of a segment's transaction index.
func (c *indexCache) getTxns(s *segment, version txnFileVersion) ([]AbortedTxn, bool) {
	if x := c.find(indexKey{s, txnIndexSuffix}); x != nil && x.version == version {
		return x.txns, true
	}
	return nil, false
}

func (c *indexCache) putTxns(s *segment, version txnFileVersion, txns []AbortedTxn) {
	c.add(&cachedIndex{key: indexKey{s, txnIndexSuffix}, txns: txns, version: version})
}

// find returns nil if the index is not cached.
func (c *indexCache) find(key indexKey) *cachedIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byKey[key]
	if e == nil {
		return nil
	}
	c.order.MoveToFront(e)
	return e.Value.(*cachedIndex)
}

func (c *indexCache) add(x *cachedIndex) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropLocked(x.key)
	c.byKey[x.key] = c.order.PushFront(x)
	c.used += x.countBytes()
	for c.used > c.budget && c.order.Len() > 1 {
		c.dropLocked(c.order.Back().Value.(*cachedIndex).key)
	}
}

// drop forgets both indexes of a segment.
func (c *indexCache) drop(s *segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropLocked(indexKey{s, indexSuffix})
	c.dropLocked(indexKey{s, txnIndexSuffix})
}

func (c *indexCache) dropLocked(key indexKey) {
	if e := c.byKey[key]; e != nil {
		c.used -= e.Value.(*cachedIndex).countBytes()
		c.order.Remove(e)
		delete(c.byKey, key)
	}
}
