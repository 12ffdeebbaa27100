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

// Throttle identifies the rate limit that replicated bytes are charged to.
type Throttle int8

// The throttles.
const (
	NoThrottle           Throttle = iota
	ConfiguredThrottle            // the replica is in the topic's throttled replicas (KIP-73)
	ReassignmentThrottle          // a reassignment is adding the replica
)

// ReplicationThrottle returns this broker's throttle for the bytes replicated to a broker, and whether it is enforced. It
// is never enforced for ISR members. to is either this broker, as follower, or one of its followers.
func (p *Partition) ReplicationThrottle(to metadata.BrokerID) (throttle Throttle, enforced bool) {
	self := p.replicas.store.Self()
	config := p.config.Load()
	throttled := &config.leaderThrottled
	if to == self {
		throttled = &config.followerThrottled
	}
	adding := p.adding.Load()
	switch {
	case throttled.all || throttled.listed[throttledReplica{p.Index, self}]:
		throttle = ConfiguredThrottle
	case adding != nil && slices.Contains(*adding, to):
		throttle = ReassignmentThrottle
	default:
		return NoThrottle, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return throttle, !p.state.ISRState.InMaximalISR(to)
}
