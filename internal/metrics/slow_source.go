package metrics

import (
	"sync"
	"time"
)

// slowSourceTimeout is how long a scrape waits for all slow sources together. It is well below Prometheus's default
// scrape timeout of ten seconds.
const slowSourceTimeout = 2 * time.Second

// slowSource is a source that may block on a disk, or on a lock held during a write. If it times out, the scrape
// uses its previous samples, so monitoring continues while a disk hangs.
type slowSource struct {
	collect func(Emit)
	// onlyCurrent omits the samples after a timeout, for values that would mislead if they were old.
	onlyCurrent bool

	mu      sync.Mutex
	last    []sample
	running chan struct{} // closed when the current run ends; nil if none is in progress
}

// sample is one series emitted by a slow source.
type sample struct {
	metric *Metric
	value  float64
	labels []string
}

// CollectAsync registers a source that may block. It runs on its own goroutine, with at most one run in progress. A
// blocked run is not canceled.
func (m *Metrics) CollectAsync(source func(Emit)) { m.addSlowSource(&slowSource{collect: source}) }

func (m *Metrics) addSlowSource(s *slowSource) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.slow = append(m.slow, s)
}

// collectSlow runs all slow sources concurrently and returns how many timed out.
func collectSlow(sources []*slowSource, emit Emit) (stale int) {
	runs := make([]<-chan struct{}, len(sources))
	for i, s := range sources {
		runs[i] = s.start()
	}
	timeout := time.NewTimer(slowSourceTimeout)
	defer timeout.Stop()
	timedOut := false
	for i, s := range sources {
		if !awaitRun(runs[i], timeout.C, &timedOut) {
			stale++
			if s.onlyCurrent {
				continue
			}
		}
		for _, v := range s.samples() {
			emit(v.metric, v.value, v.labels...)
		}
	}
	return stale
}

// awaitRun waits for a run and reports whether it finished before the timeout.
func awaitRun(run <-chan struct{}, timeout <-chan time.Time, timedOut *bool) bool {
	select {
	case <-run:
		return true
	default:
	}
	if *timedOut {
		return false
	}
	select {
	case <-run:
		return true
	case <-timeout:
		*timedOut = true
		return false
	}
}

// start begins a run unless one is in progress, and returns a channel that is closed when the run ends.
func (s *slowSource) start() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil {
		s.running = make(chan struct{})
		go s.run(s.running)
	}
	return s.running
}

func (s *slowSource) run(done chan struct{}) {
	s.mu.Lock()
	samples := make([]sample, 0, len(s.last))
	s.mu.Unlock()
	s.collect(func(m *Metric, value float64, labels ...string) {
		samples = append(samples, sample{m, value, labels})
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last, s.running = samples, nil
	close(done)
}

func (s *slowSource) samples() []sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}
