package commitlog

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

const (
	// producerBytes estimates the memory of one producer in one log.
	producerBytes = 256
	// producerCheckInterval is how often the producers are counted.
	producerCheckInterval = 30 * time.Second
	// minIdleToEvict is far above the default delivery.timeout.ms, because the retry of an evicted producer is stored twice.
	minIdleToEvict = 15 * time.Minute
)

// idleness is how long a producer has not written to a log.
type idleness struct {
	checks        int32
	lastTimestamp int64 // orders the producers that were loaded together, in ms
}

// compareIdleness puts the longest idle producer first.
func compareIdleness(a, b idleness) int {
	return cmp.Or(cmp.Compare(b.checks, a.checks), cmp.Compare(a.lastTimestamp, b.lastTimestamp))
}

func (s *producerState) measureIdleness(p *producer) (idle idleness, evictable bool) {
	idle = idleness{s.checks - p.lastCheck, p.lastTimestamp}
	return idle, p.txnStart == noOffset && time.Duration(idle.checks)*producerCheckInterval > minIdleToEvict
}

// limitProducers enforces DirsOptions.MaxProducerBytes.
func (d *Dirs) limitProducers(context.Context) {
	total, most := 0, 0
	var fullest TP
	d.visitProducers(func(tp TP, s *producerState) {
		s.checks++
		total += len(s.byID)
		if len(s.byID) > most {
			most = len(s.byID)
			fullest = tp
		}
	})
	limit := int(d.opt.MaxProducerBytes / producerBytes)
	if total <= limit {
		return
	}
	evicted := d.evictProducers(total - limit + limit/10) // the margin spares the next checks the sort
	d.env.counters.EvictedProducers.Add(int64(evicted))
	d.opt.OnProducerLimit(fmt.Errorf("partitions held %d producer IDs, the limit is %d, and %d idle ones were evicted; %s-%d had the most",
		total, limit, evicted, fullest.Topic, fullest.Partition))
}

// evictProducers removes the n longest idle of the evictable producers, and any that tie with the last. It returns their
// number.
func (d *Dirs) evictProducers(n int) (evicted int) {
	var candidates []idleness
	d.visitProducers(func(_ TP, s *producerState) {
		for _, p := range s.byID {
			if idle, evictable := s.measureIdleness(p); evictable {
				candidates = append(candidates, idle)
			}
		}
	})
	if len(candidates) == 0 {
		return 0
	}
	slices.SortFunc(candidates, compareIdleness)
	last := candidates[min(n, len(candidates))-1]
	d.visitProducers(func(_ TP, s *producerState) {
		before := len(s.byID)
		maps.DeleteFunc(s.byID, func(_ record.ProducerID, p *producer) bool {
			idle, evictable := s.measureIdleness(p)
			return evictable && compareIdleness(idle, last) <= 0
		})
		evicted += before - len(s.byID)
	})
	return evicted
}

// visitProducers calls visit for each claimed log, with the log locked. It skips stalled disks, whose locks may be held.
func (d *Dirs) visitProducers(visit func(TP, *producerState)) {
	for _, dir := range d.dirs {
		for _, l := range dir.list() {
			if !l.claimed.Load() || l.Health().Stall() != 0 {
				continue
			}
			l.mu.Lock()
			visit(l.tp, &l.producers)
			l.mu.Unlock()
		}
	}
}
