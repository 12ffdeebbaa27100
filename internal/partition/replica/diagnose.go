package replica

import (
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Diagnosis lists what keeps a replica from working. The zero value means that nothing does.
type Diagnosis struct {
	// Unavailable says why the replica has no usable log. If it is set, the other fields are not.
	Unavailable string
	// Isolated is set for a leader that rejects writes because it cannot confirm its leadership.
	Isolated bool
	// SlowFollowers lists the followers that hold up a leader's commits.
	SlowFollowers []metadata.BrokerID
}

// Diagnose examines the replica's role. It ignores delays up to patience. It blocks while a write is in progress.
func (p *Partition) Diagnose(patience time.Duration) (d Diagnosis) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log != nil && p.log.Err() != nil && !p.Removed() {
		d.Unavailable = "the log has failed: " + protocol.Detail(p.log.Err())
		return d
	}
	switch r := p.role.(type) {
	case *offline:
		d.Unavailable = r.describe(patience)
	case *leader:
		d.Isolated = p.isolatedLocked(r)
		d.SlowFollowers = r.ListSlowFollowers(&p.state, p.log.End(), p.minISRLocked(), time.Now(), patience)
	}
	return d
}

// describe returns why the replica is offline, or "" if that is intended or it has been opening for less than patience.
func (o *offline) describe(patience time.Duration) string {
	switch o.reason {
	case opening:
		if elapsed := time.Since(o.since); elapsed > patience {
			return "the log has been opening for " + config.HumanDuration(elapsed)
		}
	case failed:
		return "the log could not be opened"
	case lost:
		return "the log is missing, and no other replica has replaced it"
	case uncreated:
		return fmt.Sprint("the log could not be created: ", o.cause)
	}
	return ""
}
