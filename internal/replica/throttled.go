package replica

import (
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/metadata"
)

// throttledReplicas is the set of a topic's replicas to which a replication throttle applies.
type throttledReplicas struct {
	all    bool
	listed map[throttledReplica]bool
}

type throttledReplica struct {
	partition int32
	broker    metadata.BrokerID
}

// parseThrottled parses a list of partition:broker pairs that package config has validated.
func parseThrottled(list []string) (t throttledReplicas) {
	for _, pair := range list {
		if pair == "*" {
			return throttledReplicas{all: true}
		}
		partition, broker, _ := strings.Cut(pair, ":")
		p, _ := strconv.ParseInt(partition, 10, 32)
		b, _ := strconv.ParseInt(broker, 10, 32)
		if t.listed == nil {
			t.listed = make(map[throttledReplica]bool)
		}
		t.listed[throttledReplica{int32(p), metadata.BrokerID(b)}] = true
	}
	return t
}

// ReplicationThrottle reports whether bytes replicated to a broker are charged to this broker's throttle, and
// whether the throttle is enforced. It is never enforced for ISR members. to is either this broker, as follower, or
// one of its followers.
func (p *Partition) ReplicationThrottle(to metadata.BrokerID) (charged, enforced bool) {
	self, config := p.replicas.store.Self(), p.config.Load()
	throttled := &config.leaderThrottled
	if to == self {
		throttled = &config.followerThrottled
	}
	if !throttled.all && !throttled.listed[throttledReplica{p.Index, self}] {
		return false, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return true, !slices.Contains(p.state.ISRState.ISR, to)
}
