package mirror

import (
	"math"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

const (
	// maxFetchersPerSource bounds the fetchers, and so the connections, with which a broker copies from one source broker.
	maxFetchersPerSource = 8
	// fetcherMemory is what one fetcher may need for its response, in bytes. All fetchers of a mirror may together use
	// one fetcherMemoryDivisor-th of the broker's memory, but each source broker gets at least one.
	fetcherMemory        = 2 * maxFetchBytes
	fetcherMemoryDivisor = 8

	// measureTime is how long each fetcher must have lagged, on average, before their rate is evaluated.
	measureTime = time.Second
	// minGain is the fraction by which twice the fetchers, or more, must raise the rate to be kept. A smaller step needs a
	// smaller gain.
	minGain = 0.3
	// On a link without spare bandwidth, twice the fetchers make each fetch take twice as long, which delays the partitions
	// that do not lag. So the number at most doubles unless fetches would still take less than harmlessFetchTime. It does
	// not grow at all once a fetch takes maxFetchTimeToGrow.
	harmlessFetchTime  = 4 * time.Second
	maxFetchTimeToGrow = 6 * time.Second
	// demandPeriod is the time over which the traffic must have been low before the copy returns to one fetcher.
	demandPeriod = time.Minute
)

// growthBackoff delays the next attempt with more fetchers after one that has not helped, or that the source has rejected.
var growthBackoff = timing.Backoff{Min: 15 * time.Second, Max: 10 * time.Minute}

// A parallelism decides how many fetchers copy from one source broker. It is safe for concurrent use.
//
// A connection carries at most one response, and one TCP window, in each round trip, so a distant source needs several.
// But if the link's bandwidth is the limit, more connections only share it and delay everything else. A single connection
// cannot tell those cases apart. A lagging copy therefore tries more fetchers, and keeps them only if its rate has risen.
// Each change interrupts the copy while the new fetchers connect.
type parallelism struct {
	mu         sync.Mutex
	count      int // of fetchers; at least 1
	turn       int // counts the assignments of partitions
	partitions int // that are assigned
	// connected counts the fetchers that have received a response, and have not failed or ended since, by the count of their route.
	connected [maxFetchersPerSource + 1]int

	// lagging sums up the fetches of lagging fetchers since the last evaluation.
	lagging fetchSum
	// rates has, for each number of fetchers, their last measured rate while they lagged, in bytes per second. 0 is unknown.
	rates [maxFetchersPerSource + 1]float64
	// periodBytes is what all fetchers have received since periodStart; see demandPeriod.
	periodStart time.Time
	periodBytes int

	backoff      time.Duration // see growthBackoff
	backoffUntil time.Time
}

type fetchSum struct {
	fetches, bytes int
	time           time.Duration
}

// A fetchLoad describes a completed fetch, and the limits that apply after it.
type fetchLoad struct {
	fetcherCount int // of the fetcher's route
	bytes        int // of records
	duration     time.Duration
	// isLagging is set if this response and the previous one were full, and nothing but the connection has delayed them.
	isLagging bool

	fetcherLimit int   // see limitFetchers
	rateLimit    int64 // this broker's part of the mirror's limit in bytes per second, or throttle.Unbounded
}

func (p *parallelism) readCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count
}

// addPartition returns the index of the fetcher that gets another partition, and the number of fetchers.
func (p *parallelism) addPartition() (index, count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.turn++
	p.partitions++
	return p.turn % p.count, p.count
}

func (p *parallelism) removePartition() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.partitions--
}

// addConnected adds 1 or -1 to the number of connected fetchers whose route has that count.
func (p *parallelism) addConnected(fetcherCount, delta int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.connected[fetcherCount] += delta
}

// recordFetch may change the number of fetchers after a fetch. It returns the reason for a change, and otherwise "".
func (p *parallelism) recordFetch(load fetchLoad) (reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if load.fetcherCount != p.count { // The fetcher has already been replaced.
		return ""
	}
	limit := p.findLimitLocked(load)
	if p.count > limit {
		p.setCountLocked(limit)
		return "the rate limit or the broker's memory allows no more"
	}
	if p.hasLowDemandLocked(load.bytes) {
		p.setCountLocked(1)
		p.backoff = 0
		return "one connection is enough for the traffic"
	}
	fetchTime, isMeasured := p.measureLocked(load)
	if !isMeasured {
		return ""
	}
	for fewer := 1; fewer < p.count; fewer++ {
		step := min(float64(p.count-fewer)/float64(fewer), 1)
		if p.rates[p.count] < p.rates[fewer]*(1+minGain*step) {
			p.retreatLocked(fewer)
			return "more connections did not copy faster"
		}
	}
	factor := 2
	for factor < maxFetchersPerSource && time.Duration(2*factor)*fetchTime < harmlessFetchTime {
		factor *= 2
	}
	more := min(p.count*factor, limit, p.partitions)
	if more <= p.count || fetchTime >= maxFetchTimeToGrow || time.Now().Before(p.backoffUntil) {
		return ""
	}
	p.setCountLocked(more)
	return "the copy lags"
}

// findLimitLocked returns the most fetchers that fit in memory, and that are useful under the rate limit. It allows for twice
// that rate, because a connection's rate varies.
func (p *parallelism) findLimitLocked(load fetchLoad) int {
	if p.rates[1] == 0 {
		return load.fetcherLimit
	}
	return int(min(math.Ceil(2*float64(load.rateLimit)/p.rates[1]), float64(load.fetcherLimit)))
}

// hasLowDemandLocked counts received bytes. At the end of each demandPeriod, it reports whether several fetchers have carried
// less than half of what one can.
func (p *parallelism) hasLowDemandLocked(bytes int) bool {
	p.periodBytes += bytes
	elapsed := time.Since(p.periodStart)
	if p.count == 1 || elapsed < demandPeriod {
		return false
	}
	rate := float64(p.periodBytes) / elapsed.Seconds()
	p.periodStart, p.periodBytes = time.Now(), 0
	return rate < p.rates[1]/2
}

// measureLocked adds a fetch to p.lagging. Once that has enough fetches, it updates p.rates and returns their average duration.
func (p *parallelism) measureLocked(load fetchLoad) (fetchTime time.Duration, isMeasured bool) {
	m := &p.lagging
	if !load.isLagging {
		if p.count == 1 { // The copy has caught up. With several fetchers, another one may still lag.
			*m = fetchSum{}
		}
		return 0, false
	}
	m.fetches++
	m.bytes += load.bytes
	m.time += load.duration
	if m.fetches < max(p.count, 2) || m.time < time.Duration(p.count)*measureTime {
		return 0, false
	}
	p.rates[p.count] = float64(p.count) * float64(m.bytes) / m.time.Seconds()
	fetchTime = m.time / time.Duration(m.fetches)
	*m = fetchSum{}
	return fetchTime, true
}

// recordRejection is called when one of fetcherCount fetchers has failed at its first fetch. If others are connected, the source
// probably limits the connections of a client (max.connections.per.ip), and the fetcher's partitions would never be copied.
// recordRejection then halves the number of fetchers, and reports that it has done so.
func (p *parallelism) recordRejection(fetcherCount int) (hasChanged bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if fetcherCount != p.count || p.count == 1 || p.connected[p.count] == 0 {
		return false
	}
	for count, connected := range p.connected {
		if count != p.count && connected > 0 { // Replaced fetchers still occupy connections, so a retry may succeed.
			return false
		}
	}
	p.retreatLocked(p.count / 2)
	return true
}

// retreatLocked lowers the number of fetchers, and delays the next attempt with more.
func (p *parallelism) retreatLocked(count int) {
	p.setCountLocked(count)
	p.backoff = growthBackoff.Next(p.backoff)
	p.backoffUntil = time.Now().Add(p.backoff)
}

func (p *parallelism) setCountLocked(count int) {
	p.count = count
	p.lagging = fetchSum{}
	p.periodStart, p.periodBytes = time.Now(), 0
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
