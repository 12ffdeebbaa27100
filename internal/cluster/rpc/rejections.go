package rpc

import (
	"errors"
	"net"
	"sync"
	"time"
)

// Each host and reason is logged once per rejectionLogInterval, for at most maxLoggedRejections pairs, so that
// unauthenticated peers cannot flood the log.
const (
	rejectionLogInterval = time.Hour
	maxLoggedRejections  = 1024
)

// rejectionLog rate-limits the logging of rejections.
type rejectionLog struct {
	mu     sync.Mutex
	logged map[rejectionKey]time.Time
	pruned time.Time
}

type rejectionKey struct{ host, text string }

// shouldLog reports whether a rejection should be logged, and if so records it.
func (r *rejectionLog) shouldLog(n rejectionKey, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at, found := r.logged[n]; found && now.Sub(at) < rejectionLogInterval {
		return false
	}
	if r.logged == nil {
		r.logged = make(map[rejectionKey]time.Time)
	}
	if len(r.logged) >= maxLoggedRejections && now.Sub(r.pruned) > time.Minute {
		r.pruned = now
		for old, at := range r.logged {
			if now.Sub(at) >= rejectionLogInterval {
				delete(r.logged, old)
			}
		}
	}
	if len(r.logged) >= maxLoggedRejections {
		return false
	}
	r.logged[n] = now
	return true
}

// recordRejection counts a rejection and logs it, subject to the rate limit. It ignores other errors.
func (p *Transport) recordRejection(addr string, err error) {
	var r rejection
	if !errors.As(err, &r) {
		return
	}
	p.stats.CountRejection(r.reason)
	host, _, splitErr := net.SplitHostPort(addr)
	if splitErr != nil {
		host = addr
	}
	if p.rejections.shouldLog(rejectionKey{host, r.reason.String()}, time.Now()) {
		p.log.Warn("inter-node connection rejected", "address", addr, "reason", r.text)
	}
}
