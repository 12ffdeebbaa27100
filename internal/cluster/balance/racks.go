package balance

import (
	"fmt"
	"slices"
)

// PlaceholderRack returns the rack to assume for a broker without one if other brokers have racks. Each gets its own: as
// a single rack, they would send a replica of every partition to the first broker that has one.
func PlaceholderRack(broker int32) string { return fmt.Sprint("\x00", broker) }

// separateUnknownRacks gives each broker without a rack its PlaceholderRack if other brokers have racks.
func (p *planner) separateUnknownRacks() {
	if !slices.ContainsFunc(p.brokers, func(b *broker) bool { return b.hasRack }) {
		return
	}
	for _, b := range p.brokers {
		if !b.hasRack {
			b.Rack = PlaceholderRack(b.ID)
		}
	}
}

// listStaying returns the brokers that have or may receive replicas once the plan is applied.
func (p *planner) listStaying() []*broker {
	return slices.DeleteFunc(slices.Clone(p.brokers), func(b *broker) bool {
		return b.State != Available && (b.State != Unavailable || b.replicas == 0)
	})
}

// checkRacks reports whether the goal for racks may move replicas, and otherwise records why not. It waits for a change
// of racks that may be half finished, because it would move replicas to the first brokers of a new rack and later back.
func (p *planner) checkRacks() bool {
	staying := p.listStaying()
	withoutRack := slices.IndexFunc(staying, func(b *broker) bool { return !b.hasRack })
	if withoutRack >= 0 {
		if slices.ContainsFunc(staying, func(b *broker) bool { return b.hasRack }) {
			p.blocked = append(p.blocked, Blocked{
				Partition: -1, Broker: staying[withoutRack].ID, Reason: ReasonRacks,
				Cause: "only some brokers have a rack; set broker.rack on all of them, or on none",
			})
		}
		return false
	}
	sizes := make(map[string]int)
	for _, b := range staying {
		sizes[b.Rack]++
	}
	isUneven := slices.ContainsFunc(staying, func(b *broker) bool { return sizes[b.Rack] != sizes[staying[0].Rack] })
	if !p.RecentlyChanged || !isUneven {
		return true
	}
	racks := countRacks(p.available)
	if slices.ContainsFunc(p.partitions, func(q *partition) bool { return !q.Pinned && q.lacksRacks(racks) }) {
		p.blocked = append(p.blocked, Blocked{
			Partition: -1, Broker: -1, Reason: ReasonRacks,
			Cause: "the racks differ in size and the cluster changed recently, so more brokers may be about to change; " +
				"wait, or run `jocko cluster rebalance`",
		})
	}
	return false
}

// lacksRacks reports whether q spans fewer of the given number of racks than it could.
func (q *partition) lacksRacks(racks int) bool {
	return countRacks(q.replicas) < min(racks, len(q.replicas))
}
