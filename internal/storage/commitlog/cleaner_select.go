package commitlog

import (
	"errors"
	"io"
	"math"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// The search for the cleanable range holds Log.mu to inspect segments but not to read their files.

// cleanableRange is the cleanable range of a log: complete sealed segments in which all transactions are decided.
type cleanableRange struct {
	sources    []cleanSource // starting at the first segment
	from, to   record.Offset // the dirty section; lower offsets are already compacted
	cleanBytes int64
	dirtyBytes int64
	overdue    bool // dirty for longer than max.compaction.lag.ms
	minRatio   float64
}

// cleanSource is a snapshot of a segment's state.
type cleanSource struct {
	seg    *segment
	size   int64
	next   record.Offset // base offset of the next segment
	synced bool
}

func (p *cleanableRange) ratio() float64 {
	if p.dirtyBytes == 0 {
		return 0
	}
	return float64(p.dirtyBytes) / float64(p.cleanBytes+p.dirtyBytes)
}

// due reports whether the log should be compacted.
func (p *cleanableRange) due() bool { return p.dirtyBytes > 0 && (p.overdue || p.ratio() > p.minRatio) }

// trimUnsynced ends the range before the first segment that is not fully synced, and reports whether there was one.
func (p *cleanableRange) trimUnsynced() bool {
	for i, s := range p.sources {
		if !s.synced {
			p.sources = p.sources[:i]
			p.to = p.from
			if i > 0 {
				p.to = max(p.from, p.sources[i-1].next)
			}
			return true
		}
	}
	return false
}

// findDirtyPart returns the cleanable range. It ends at a segment boundary below the active segment, the high watermark, the
// last stable offset, CleanerLimits.Below, and the first segment with a record newer than min.compaction.lag.ms. The range is empty for
// an unclaimed log, and for a tiered one, where a purged tombstone would revive an evicted record.
func (l *Log) findDirtyPart() (cleanableRange, error) {
	if _, isTiered := l.loadTier(); isTiered || !l.claimed.Load() {
		return cleanableRange{}, nil
	}
	p, cfg := l.stableDirtyPart()
	// The limit is read after the last stable offset. If the owner sets a limit in between, the range is then below that limit too.
	below := l.cleanerLimits().Below
	p.sources = slices.DeleteFunc(p.sources, func(s cleanSource) bool { return s.next > below })
	now := l.env.expiryMs(cfg.MinCompactionLag)
	dirty := 0
	for dirty < len(p.sources) && p.sources[dirty].next <= p.from {
		dirty++
	}
	if cfg.MinCompactionLag > 0 {
		n, err := l.countOlderSources(p.sources[dirty:], now-cfg.MinCompactionLag.Milliseconds())
		if err != nil {
			return p, err
		}
		p.sources = p.sources[:dirty+n]
	}
	for i, s := range p.sources {
		if i < dirty {
			p.cleanBytes += s.size
		} else {
			p.dirtyBytes += s.size
		}
		p.to = max(p.to, s.next)
	}
	if cfg.MaxCompactionLag == math.MaxInt64 {
		return p, nil
	}
	first, err := l.firstDirtyTimestamp(p.sources[dirty:])
	lag := max(cfg.MaxCompactionLag, cfg.MinCompactionLag)
	p.overdue = first > 0 && now-first > lag.Milliseconds()
	return p, err
}

// urgentDirtyRatio caps min.cleanable.dirty.ratio under DirPolicy.CompactUrgently.
const urgentDirtyRatio = 0.1

// stableDirtyPart lists the segments in which every offset is replicated and decided.
func (l *Log) stableDirtyPart() (cleanableRange, LogConfig) {
	l.mu.Lock()
	defer l.mu.Unlock()
	stable := l.HighWatermark()
	if first, open := l.producers.firstUnstable(); open {
		stable = min(stable, first)
	}
	p := cleanableRange{from: record.Offset(l.cleanedTo.Load()), minRatio: l.cfg.MinCleanableRatio}
	if l.dir.space.compact.Load() {
		p.minRatio = min(p.minRatio, urgentDirtyRatio)
	}
	if begin := l.segments[0].base; p.from < begin || p.from > l.segments.active().base {
		p.from = begin // never compacted, or the checkpointed offset is no longer in the log
	}
	p.to = p.from
	for i, s := range l.segments[:len(l.segments)-1] {
		next := l.segments[i+1].base
		if next > stable {
			break
		}
		p.sources = append(p.sources, cleanSource{s, s.size, next, s.synced})
	}
	return p, *l.cfg
}

// countOlderSources returns the number of segments before the first one with a timestamp after latest.
func (l *Log) countOlderSources(sources []cleanSource, latest int64) (int, error) {
	for i, s := range sources {
		ts, err := l.maxTimestampOf(s.seg)
		if err != nil {
			return 0, err
		}
		if ts < 0 {
			ts = s.seg.modified
		}
		if ts > latest {
			return i, nil
		}
	}
	return len(sources), nil
}

// firstDirtyTimestamp returns the earliest timestamp of the segments' first batches, or 0 if none has one.
func (l *Log) firstDirtyTimestamp(sources []cleanSource) (int64, error) {
	earliest := int64(0)
	for _, s := range sources {
		ts, err := l.firstTimestampOf(s)
		if err != nil {
			return 0, err
		}
		if ts > 0 && (earliest == 0 || ts < earliest) {
			earliest = ts
		}
	}
	return earliest, nil
}

func (l *Log) firstTimestampOf(s cleanSource) (int64, error) {
	l.mu.Lock()
	known := s.seg.firstTimestamp
	logPath := l.path
	l.mu.Unlock()
	if known != timestampUnknown || s.size == 0 {
		return known, nil
	}
	h, err := l.env.fds.reader(l.env.fs, s.seg, logPath)
	if err != nil {
		return 0, err
	}
	defer h.Unpin()
	sc := newScan(h.file, s.size)
	defer sc.close()
	b, _, err := sc.header(0)
	if errors.Is(err, io.EOF) || errors.Is(err, errTorn) {
		return 0, nil // compaction will report the error
	}
	if err != nil {
		return 0, err
	}
	ts := b.MaxTimestamp()
	l.mu.Lock()
	defer l.mu.Unlock()
	s.seg.firstTimestamp = ts
	return ts, nil
}
