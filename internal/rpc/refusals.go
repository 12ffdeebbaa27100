package rpc

import (
	"errors"
	"net"
	"sync"
	"time"
)

// What refusals the log names: each address and reason once in refusalsAgain, and of at most
// maxRefusals of them, so that no stranger fills the log.
const (
	refusalsAgain = time.Hour
	maxRefusals   = 1024
)

// refusals remembers what the log has named.
type refusals struct {
	mu     sync.Mutex
	named  map[named]time.Time
	pruned time.Time
}

type named struct{ host, text string }

// first reports whether a refusal is to be named.
func (r *refusals) first(n named, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at, found := r.named[n]; found && now.Sub(at) < refusalsAgain {
		return false
	}
	if r.named == nil {
		r.named = make(map[named]time.Time)
	}
	if len(r.named) >= maxRefusals && now.Sub(r.pruned) > time.Minute {
		r.pruned = now
		for old, at := range r.named {
			if now.Sub(at) >= refusalsAgain {
				delete(r.named, old)
			}
		}
	}
	if len(r.named) >= maxRefusals {
		return false
	}
	r.named[n] = now
	return true
}

// refused counts a refusal, and names it in the log the first time. Other errors are the caller's.
func (p *Plane) refused(addr string, err error) {
	var r refusal
	if !errors.As(err, &r) {
		return
	}
	p.stats.Refused(r.why)
	host, _, splitErr := net.SplitHostPort(addr)
	if splitErr != nil {
		host = addr
	}
	if p.refusals.first(named{host, r.why.String()}, time.Now()) {
		p.log.Warn("no connection between nodes", "address", addr, "reason", r.text)
	}
}
