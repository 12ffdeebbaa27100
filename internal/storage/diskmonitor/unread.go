package diskmonitor

import (
	"context"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

const (
	// unreadCheckInterval is the minimum time between two scans of all committed offsets.
	unreadCheckInterval = time.Second
	unreadCheckTimeout  = 5 * time.Second
	// maxUnreadGroups bounds the groups recorded per history entry.
	maxUnreadGroups = 100
)

// trackUnreadOffsets records which consumer groups had not read the deleted records, until ctx ends.
// It must do so promptly: an affected consumer resets its position, and its next commit hides the gap.
func (m *Monitor) trackUnreadOffsets(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.history.added:
		}
		req, entries := m.history.drainUncheckedRanges()
		var wg sync.WaitGroup
		for b := range m.Store.Image().DataBrokers() {
			if !b.Fenced && len(entries) > 0 {
				wg.Go(func() { m.countUnreadOffsets(ctx, b.ID, req, entries) })
			}
		}
		wg.Wait()
		timing.Sleep(ctx, unreadCheckInterval)
	}
}

// drainUncheckedRanges returns a request for the unchecked ranges, and the entry that each belongs to.
func (h *history) drainUncheckedRanges() (req *protocol.CountUnreadOffsetsRequest, entries []*historyEntry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	req = &protocol.CountUnreadOffsetsRequest{}
	for _, e := range h.entries {
		for partition, r := range e.unchecked {
			req.Ranges = append(req.Ranges, protocol.CountUnreadOffsetsRequestDeletedRange{
				Topic: e.Topic, Partition: partition, FromOffset: r.From, ToOffset: r.To,
			})
			entries = append(entries, e)
		}
		e.unchecked = nil
	}
	return req, entries
}

// countUnreadOffsets queries one broker's group coordinator and adds the result to entries.
func (m *Monitor) countUnreadOffsets(ctx context.Context, broker metadata.BrokerID,
	req *protocol.CountUnreadOffsetsRequest, entries []*historyEntry,
) {
	ctx, cancel := context.WithTimeout(ctx, unreadCheckTimeout)
	defer cancel()
	reply, err := m.Nodes.Call(ctx, broker, req)
	if err != nil {
		m.Logger.Debug("committed offsets unavailable after early deletion", "broker", int32(broker), "error", err)
		return
	}
	m.history.mu.Lock()
	defer m.history.mu.Unlock()
	for _, c := range reply.Message.(*protocol.CountUnreadOffsetsResponse).Counts {
		if c.RangeIndex < 0 || int(c.RangeIndex) >= len(entries) {
			continue
		}
		e := entries[c.RangeIndex]
		if e.Unread == nil {
			e.Unread = make(map[string]int64)
		}
		if _, known := e.Unread[c.GroupId]; !known {
			if len(e.Unread) >= maxUnreadGroups {
				continue
			}
			m.Logger.Warn("early deletion removed records that a consumer group had not committed",
				"topic", e.Topic, "group", c.GroupId)
		}
		e.Unread[c.GroupId] += c.Offsets
	}
}

func (m *Monitor) handleCountUnreadOffsets(ctx context.Context, _ metadata.BrokerID, msg protocol.Message) (
	protocol.Message, error,
) {
	ranges := msg.(*protocol.CountUnreadOffsetsRequest).Ranges
	byPartition := make(map[commitlog.TP][]int32)
	for i, r := range ranges {
		tp := commitlog.TP{Topic: r.Topic, Partition: r.Partition}
		byPartition[tp] = append(byPartition[tp], int32(i))
	}
	resp := &protocol.CountUnreadOffsetsResponse{}
	for c := range m.Groups.Committed(ctx) {
		for _, i := range byPartition[commitlog.TP{Topic: c.Topic, Partition: c.Partition}] {
			if unread := ranges[i].ToOffset - max(c.Offset, ranges[i].FromOffset); unread > 0 {
				resp.Counts = append(resp.Counts, protocol.CountUnreadOffsetsResponseUnreadCount{
					RangeIndex: i, GroupId: c.Group, Offsets: unread,
				})
			}
		}
	}
	return resp, nil
}
