package replica

import "sync"

// A Watcher collects the partitions that changed. A fetch session keeps one for its lifetime, so idle partitions
// cost nothing and a fetch examines only those that changed since the previous one.
//
// A mark only means that the partition should be checked again: the high watermark or last stable offset may have
// advanced, the leader epoch changed, or the partition was removed.
type Watcher struct {
	// C is signaled when a watch is marked. Signals are coalesced; call Drain to get the watches.
	C chan struct{}

	mu     sync.Mutex
	marked []*Watch // in the order marked, without duplicates
	muted  bool
}

// A Watch subscribes a Watcher to one partition.
type Watch struct {
	Tag any // opaque value for the owner
	// OnAppend also marks the watch on every leader append, as followers need. It must be set before the watch is
	// added.
	OnAppend bool

	watcher *Watcher
	queued  bool // guarded by watcher.mu; true while in watcher.marked

	partition *Partition // guarded by partition.watchMu once added
	index     int        // index in partition.watches; guarded by partition.watchMu
}

// NewWatcher returns a Watcher without partitions.
func NewWatcher() *Watcher { return &Watcher{C: make(chan struct{}, 1)} }

// NewWatch returns a watch that is not attached to a partition. It can still be marked, which lets the owner recheck
// partitions that have errors.
func (w *Watcher) NewWatch(tag any) *Watch { return &Watch{Tag: tag, watcher: w} }

// Mark queues the watch for the next Drain and signals C, unless the watcher is muted.
func (wt *Watch) Mark() {
	w := wt.watcher
	w.mu.Lock()
	if !wt.queued {
		wt.queued = true
		w.marked = append(w.marked, wt)
	}
	muted := w.muted
	w.mu.Unlock()
	if !muted {
		w.Signal()
	}
}

// Signal signals C, even if the watcher is muted. It does not block.
func (w *Watcher) Signal() {
	select {
	case w.C <- struct{}{}:
	default:
	}
}

// Mute stops marks from signaling C, for an owner that will call Drain anyway. They are still queued.
func (w *Watcher) Mute() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.muted = true
}

// Unmute undoes Mute, and signals C if any watch is marked.
func (w *Watcher) Unmute() {
	w.mu.Lock()
	w.muted = false
	marked := len(w.marked) > 0
	w.mu.Unlock()
	if marked {
		w.Signal()
	}
}

// Marked returns the number of watches that Drain would return.
func (w *Watcher) Marked() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.marked)
}

// Drain appends the watches marked since the last call to buf, oldest first, and clears their marks.
func (w *Watcher) Drain(buf []*Watch) []*Watch {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, wt := range w.marked {
		wt.queued = false
		buf = append(buf, wt)
		w.marked[i] = nil
	}
	w.marked = w.marked[:0]
	return buf
}

// Watch makes p mark wt on every change until Unwatch. A watch can be attached to only one partition at a time.
func (p *Partition) Watch(wt *Watch) {
	p.watchMu.Lock()
	defer p.watchMu.Unlock()
	if wt.partition != nil {
		panic("BUG: watch added to a second partition")
	}
	wt.partition = p
	wt.index = len(p.watches)
	p.watches = append(p.watches, wt)
	if wt.OnAppend {
		p.followerWatches.Add(1)
	}
}

// Unwatch detaches wt from p. It does nothing if wt is not attached to p.
func (p *Partition) Unwatch(wt *Watch) {
	p.watchMu.Lock()
	defer p.watchMu.Unlock()
	if wt.partition != p {
		return
	}
	last := len(p.watches) - 1
	moved := p.watches[last]
	p.watches[wt.index] = moved
	moved.index = wt.index
	p.watches[last] = nil
	p.watches = p.watches[:last]
	wt.partition = nil
	if wt.OnAppend {
		p.followerWatches.Add(-1)
	}
}

// markWatchesLocked marks every watch after a change made under p.mu.
func (p *Partition) markWatchesLocked() { p.markWatches() }

func (p *Partition) markWatches() {
	p.watchMu.Lock()
	defer p.watchMu.Unlock()
	for _, wt := range p.watches {
		wt.Mark()
	}
}

// WatchCount returns the number of fetch sessions and fetches that watch the partition.
func (p *Partition) WatchCount() int {
	p.watchMu.Lock()
	defer p.watchMu.Unlock()
	return len(p.watches)
}
