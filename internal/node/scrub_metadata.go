package node

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

const (
	// metadataScrubDelay and maxMetadataScrubInterval shorten log.scrub.interval.ms for the first and for later passes.
	// The metadata log is small, and only a running node can repair it.
	metadataScrubDelay       = 10 * time.Minute
	maxMetadataScrubInterval = time.Hour
	// metadataScrubBackoff is the delay before a failed pass is repeated.
	metadataScrubBackoff = 10 * time.Second
)

// scrubMetadata verifies and repairs the metadata log periodically, until ctx ends.
func (n *Node) scrubMetadata(ctx context.Context) error {
	last := time.Now()
	limit := metadataScrubDelay
	reported := false // the corruption of the previous pass was not repaired
	for {
		cfg := n.current.Load()
		var due <-chan time.Time
		if interval := config.LogScrubIntervalMs.In(cfg); interval > 0 {
			due = time.After(time.Until(last.Add(min(max(interval, time.Second), limit))))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-n.reconfigured:
			continue
		case <-due:
		}
		corruption, err := n.raft.Scrub(ctx, config.LogScrubBytesPerSecond.In(cfg))
		if corruption != nil && !reported {
			n.dirs.Counters().ScrubCorruptions.Add(1)
			n.env.Logger.Error("scrubber found corruption in the metadata log", "dir", n.raftDir(), "error", corruption)
		}
		switch {
		case ctx.Err() != nil:
		case err != nil && limit != metadataScrubBackoff:
			n.env.Logger.Warn("failed to scrub the metadata log; retrying", "dir", n.raftDir(), "error", err)
		case err == nil && corruption != nil:
			n.env.Logger.Info("metadata log repaired", "dir", n.raftDir())
		}
		last = time.Now()
		reported = corruption != nil && err != nil
		limit = maxMetadataScrubInterval
		if err != nil {
			limit = metadataScrubBackoff
		}
	}
}
