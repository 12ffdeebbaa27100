package mirror

import (
	"sync"
	"time"
)

const (
	// maxFetchersPerSource bounds the fetchers, and so the connections, with which a broker copies from one source broker.
	maxFetchersPerSource = 8
	// fetcherMemory is what one fetcher may need for its response, in bytes. All fetchers of a mirror may together use
	// one fetcherMemoryDivisor-th of the broker's memory, but each source broker gets at least one.
	fetcherMemory        = 2 * maxFetchBytes
	fetcherMemoryDivisor = 8

	// widenAfter is how long a single fetcher must be saturated before its partitions are divided among several.
	widenAfter = time.Second
	// narrowAfter is how long several fetchers must have had no more traffic than one can carry before they are merged.
	// Each change interrupts the copy for some round trips.
	narrowAfter = time.Minute
	// rejectionBackoff is how long a single fetcher remains after the source has rejected one of several.
	rejectionBackoff = 15 * time.Second
	// slowFetchTime is the duration from which a fetch shows that the link lacks bandwidth. More connections would then
	// only share that bandwidth, and delay the mirror's other requests.
	slowFetchTime = 2 * time.Second
)

// A parallelism decides how many fetchers copy from one source broker. It is safe for concurrent use.
//
// A connection carries at most one response, and one TCP window, in each round trip. A distant source therefore needs
// several connections. But each of those costs memory here, and a slot in the source's cache of fetch sessions, so a
// copy that keeps up with one connection uses only one.
type parallelism struct {
	mu    sync.Mutex
	count int // of fetchers; at least 1
	turn  int // the number of partitions that have been assigned

	// saturatedSince is when the single fetcher began to be saturated. It is zero if the last fetch was not saturated.
	saturatedSince time.Time
	// neededAt is the last time at which several fetchers had more traffic than one can carry.
	neededAt time.Time
	rejectedAt time.Time
}

// A fetchLoad describes a completed fetch.
type fetchLoad struct {
	sentAt time.Time
	// receivedBytes is the size of the records in the response, and maxBytes is the request's limit for it.
	receivedBytes, maxBytes int
	// isLimited is set if the mirror's rate limit, a quota of the source or a nearly full disk delays the next fetch.
	isLimited bool
}

func (p *parallelism) readCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count
}

// takeTurn returns the index of the fetcher that gets the next partition, and the number of fetchers.
func (p *parallelism) takeTurn() (index, count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.turn++
	return p.turn % p.count, p.count
}

// recordFetch adjusts the number of fetchers after a fetch, and reports whether it has changed. usefulCount is the
// number that would replace a single fetcher.
func (p *parallelism) recordFetch(load fetchLoad, usefulCount int) (hasChanged bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	previous := p.count
	// A source fills a response only up to the last batch that fits, so half of the limit counts as full.
	wouldFillOneFetcher := load.receivedBytes*p.count >= load.maxBytes/2
	isSaturated := wouldFillOneFetcher && !load.isLimited && now.Sub(load.sentAt) < slowFetchTime
	switch {
	case p.count > 1 && wouldFillOneFetcher:
		p.neededAt = now
	case p.count > 1 && now.Sub(p.neededAt) > narrowAfter:
		p.count = 1
	case p.count > 1, !isSaturated, now.Sub(p.rejectedAt) < rejectionBackoff:
		p.saturatedSince = time.Time{}
	case p.saturatedSince.IsZero():
		p.saturatedSince = now
	case now.Sub(p.saturatedSince) >= widenAfter:
		p.count = max(usefulCount, 1)
		p.saturatedSince = time.Time{}
		p.neededAt = now
	}
	return p.count != previous
}

// recordRejection returns to one fetcher after one of several has failed at its first fetch. The source may limit the
// connections of a client (max.connections.per.ip), and the partitions of the rejected fetchers would otherwise never be copied.
func (p *parallelism) recordRejection() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count > 1 {
		p.count = 1
		p.rejectedAt = time.Now()
	}
}

// limitFetchers returns how many fetchers may copy from each of that many source brokers, on a broker that may use
// memory bytes. A memory of 0 is unknown.
func limitFetchers(memory int64, sourceBrokers int) int {
	if memory <= 0 {
		return maxFetchersPerSource
	}
	affordable := memory / fetcherMemoryDivisor / fetcherMemory / int64(max(sourceBrokers, 1))
	return int(min(max(affordable, 1), maxFetchersPerSource))
}
