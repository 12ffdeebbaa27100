package diskmonitor

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica"
)

const (
	// followerPollInterval is also the timeout of a poll.
	followerPollInterval = 5 * time.Second
	// legacyPollInterval is for a broker of an earlier version, which measures all its replicas and reports no space.
	legacyPollInterval = 5 * time.Minute
)

// followerSpace holds the spare bytes of the brokers that follow this broker's coordinators. They are polled only while
// tenants write.
type followerSpace struct {
	wanted chan struct{} // signaled when a report is due

	mu       sync.Mutex
	byBroker map[metadata.BrokerID]*followerReport
}

type followerReport struct {
	spare   int64 // math.MaxInt64 if it is unknown
	staleAt time.Time
	due     bool // it was used after staleAt, and the poll has not started
}

// SpareBytes returns how many more bytes the disks have for a partition of an internal topic that this broker leads. That
// is the least spare space of its in-sync replicas, divided by the number of replicas, because each disk also receives
// the writes of other leaders. It does not wait for followers, and ignores those that have not reported.
func (m *Monitor) SpareBytes(p *replica.Partition) int64 {
	spare := int64(math.MaxInt64)
	if log := p.Log(); log != nil {
		spare = log.Space().SpareBytes()
	}
	t := m.Store.Image().TopicByID(p.TopicID)
	if t == nil {
		return spare
	}
	state := t.Partitions[p.Index]
	for _, id := range state.ISR {
		if id != m.Store.Self() {
			spare = min(spare, m.followers.lookUp(id))
		}
	}
	return spare / int64(len(state.Replicas))
}

// lookUp returns a broker's last report, and requests a new one if that is stale.
func (f *followerSpace) lookUp(id metadata.BrokerID) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.byBroker[id]
	if r == nil {
		r = &followerReport{spare: math.MaxInt64}
		f.byBroker[id] = r
	}
	if now := time.Now(); !now.Before(r.staleAt) {
		r.staleAt = now.Add(followerPollInterval)
		r.due = true
		select {
		case f.wanted <- struct{}{}:
		default:
		}
	}
	return r.spare
}

// takeDue returns the brokers to poll.
func (f *followerSpace) takeDue() (ids []metadata.BrokerID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, r := range f.byBroker {
		if r.due {
			r.due = false
			ids = append(ids, id)
		}
	}
	return ids
}

// store records a broker's response.
func (f *followerSpace) store(id metadata.BrokerID, spare int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.byBroker[id]
	r.spare = spare
	if spare < 0 {
		r.spare = math.MaxInt64
		r.staleAt = time.Now().Add(legacyPollInterval)
	}
}

// pollFollowerSpace requests the reports that are due, until ctx ends.
func (m *Monitor) pollFollowerSpace(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.followers.wanted:
		}
		for _, id := range m.followers.takeDue() {
			wg.Go(func() { m.pollFollower(ctx, id) })
		}
	}
}

// pollFollower keeps the previous report if the broker does not respond. It then soon leaves the ISR.
func (m *Monitor) pollFollower(ctx context.Context, id metadata.BrokerID) {
	ctx, cancel := context.WithTimeout(ctx, followerPollInterval)
	defer cancel()
	reply, err := m.Nodes.Call(ctx, id, &protocol.DescribeReplicaUsageRequest{SpareOnly: true})
	if err != nil {
		m.Logger.Debug("free space of follower unavailable", "broker", int32(id), "error", err)
		return
	}
	m.followers.store(id, reply.Message.(*protocol.DescribeReplicaUsageResponse).SpareBytes)
}

// findLeastSpare returns the least spare space of the disks that hold internal topics, or math.MaxInt64. It does not
// block. A stalled disk does not count, because its replicas leave the ISR and its measurement may be old.
func (m *Monitor) findLeastSpare() int64 {
	spare := int64(math.MaxInt64)
	for _, l := range m.Dirs.Logs() {
		if metadata.IsInternal(l.TP().Topic) && l.Health().Stall() == 0 {
			spare = min(spare, l.Space().SpareBytes())
		}
	}
	return spare
}
