package controller

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
)

// rolloutDelays is the multiple of auto.balance.delay.ms for which the automatic goals wait if the cluster looks as it
// would in the middle of a rollout. It may also be meant to stay that way, so they do not wait indefinitely.
const rolloutDelays = 20

func rolloutDelay(cfg config.Lookup) time.Duration {
	const longest = 365 * 24 * time.Hour // so that the product does not overflow
	return rolloutDelays * min(config.AutoBalanceDelayMs.In(cfg), longest)
}

// observeJoining records when the balancer first saw each node, until its broker is up.
func (b *balancer) observeJoining(img *metadata.Image, now time.Time) {
	joining := make(map[metadata.BrokerID]time.Time)
	for n := range img.Nodes() {
		since, known := b.joiningSince[n.ID]
		switch {
		case img.IsDedicatedController(n.ID): // it will receive no replicas
			continue
		case alive(img, n.ID), img.Load(n.ID).Replicas > 0: // it has joined, perhaps under an earlier controller
			since = time.Time{}
		case !known:
			since = now
		}
		joining[n.ID] = since
	}
	b.joiningSince = joining
}

// findUnfinishedChange returns why the automatic goals would plan for a cluster that is about to change, or "".
func (b *balancer) findUnfinishedChange(img *metadata.Image, cfg config.Lookup) string {
	for _, id := range slices.Sorted(maps.Keys(b.joiningSince)) {
		since := b.joiningSince[id]
		if !since.IsZero() && time.Since(since) < rolloutDelay(cfg) && !img.BrokerIntent(id).Decommission {
			return fmt.Sprintf("node %d is a member, but its broker is not up yet", id)
		}
	}
	var oldest, newest *metadata.Broker
	for broker := range img.Brokers() {
		if !alive(img, broker.ID) {
			continue // it pauses the moves if it has replicas
		}
		if oldest == nil || maxJockoVersion(broker) < maxJockoVersion(oldest) {
			oldest = broker
		}
		if newest == nil || maxJockoVersion(broker) > maxJockoVersion(newest) {
			newest = broker
		}
	}
	if oldest != nil && maxJockoVersion(oldest) < maxJockoVersion(newest) {
		return fmt.Sprintf("broker %d runs an older version than broker %d; finish the upgrade", oldest.ID, newest.ID)
	}
	return ""
}

// maxJockoVersion returns the highest level of JockoVersion that a broker supports.
func maxJockoVersion(b *metadata.Broker) int16 {
	for _, f := range b.Features {
		if f.Name == JockoVersion {
			return f.Max
		}
	}
	return 0
}
