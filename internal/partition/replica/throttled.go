package replica

import (
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// throttledReplicas is the set of this broker's replicas of a topic to which a replication throttle applies. It must not
// need more memory than the config's text; see metadata.EstimateConfig.
type throttledReplicas struct {
	all        bool
	partitions []int32 // in ascending order
}

// parseThrottled parses a list of partition:broker pairs that package config has validated, and keeps those of self.
func parseThrottled(list []string, self metadata.BrokerID) throttledReplicas {
	var partitions []int32
	for _, pair := range list {
		if pair == "*" {
			return throttledReplicas{all: true}
		}
		partition, broker, _ := strings.Cut(pair, ":")
		p, _ := strconv.ParseInt(partition, 10, 32)
		b, _ := strconv.ParseInt(broker, 10, 32)
		if metadata.BrokerID(b) == self {
			partitions = append(partitions, int32(p))
		}
	}
	slices.Sort(partitions)
	return throttledReplicas{partitions: slices.Clone(partitions)} // without the spare capacity
}

func (t *throttledReplicas) contains(partition int32) bool {
	_, listed := slices.BinarySearch(t.partitions, partition)
	return t.all || listed
}

// Throttle identifies the rate limit that replicated bytes are charged to.
type Throttle int8

// The throttles.
const (
	NoThrottle           Throttle = iota
	ConfiguredThrottle            // the replica is in the topic's throttled replicas (KIP-73)
	ReassignmentThrottle          // a reassignment is adding the replica
)

// IsBelowMinISR reports whether the ISR is smaller than min.insync.replicas, so that nothing can be committed.
func (p *Partition) IsBelowMinISR() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.state.ISRState.ISR) < p.minISRLocked()
}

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
	case throttled.contains(p.Index):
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
