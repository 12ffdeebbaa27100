package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// unreadBatches holds the batches of one record each that a group has not read, oldest first.
type unreadBatches map[chaos.Partition][]*committedBatch

// checkLag stops the clients, leaves a group of each kind behind by known batches, and compares the lag that the metrics
// and the client report with the ledger.
func (h *aged) checkLag() {
	h.clients.stop()
	for _, jump := range h.clockJumps {
		jump.Store(0) // an age is measured by the leader's clock
	}
	groups := []string{h.createStreamsGroup()}
	for _, l := range h.clients.groups {
		groups = append(groups, l.group)
	}
	for _, l := range h.clients.shareGroups {
		groups = append(groups, l.group)
	}
	written := h.writeLastBatches(len(groups))
	want := make(map[string]unreadBatches)
	for i, group := range groups {
		want[group] = make(unreadBatches)
		for tp, batches := range written {
			want[group][tp] = batches[i:]
		}
		h.mustRun("group "+group+" is reset", func(ctx context.Context, adm client.Client) error {
			return resetGroup(ctx, adm, group, want[group])
		})
	}
	h.await("the metrics have the ledger's lag", func() error { return h.checkLagMetrics(want) })
	h.mustRun("the client reports the ledger's lag", func(ctx context.Context, adm client.Client) error {
		return checkClientLag(ctx, adm, groups, want)
	})
}

// createStreamsGroup creates a streams group whose only member commits an offset and then times out. Without the offset, the
// coordinator's periodic expiry could delete the empty group before checkLag has reset it.
func (h *aged) createStreamsGroup() string {
	rq := protocol.NewStreamsGroupHeartbeatRequest()
	rq.GroupId = h.newName("streams")
	rq.MemberId = "member"
	rq.RebalanceTimeoutMs = 10_000
	rq.ProcessId = new("process")
	rq.Topology = &protocol.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []protocol.StreamsGroupHeartbeatRequestSubtopology{{SubtopologyId: "0", SourceTopics: []string{jobsTopic}}},
	}
	rq.ActiveTasks = []protocol.StreamsGroupHeartbeatRequestTaskIds{}
	rq.StandbyTasks, rq.WarmupTasks = rq.ActiveTasks, rq.ActiveTasks
	h.await("a streams group is created", func() error {
		conn, err := h.clients.connectToCoordinator(h.r, rq.GroupId)
		if err != nil {
			return err
		}
		defer conn.Close()
		var rs protocol.StreamsGroupHeartbeatResponse
		if err := conn.Call(rq, 0, &rs); err != nil {
			return err
		}
		if err := chaos.CodeError(rs.ErrorCode); err != nil {
			return err
		}
		return commitFirstOffset(conn, rq.GroupId, rq.MemberId, rs.MemberEpoch)
	})
	return rq.GroupId
}

// commitFirstOffset commits offset 0 of the first partition of jobsTopic for a member of a group.
func commitFirstOffset(conn *chaos.Client, group, memberID string, memberEpoch int32) error {
	rq := protocol.NewOffsetCommitRequest()
	rq.GroupId, rq.MemberId, rq.GenerationIdOrMemberEpoch = group, memberID, memberEpoch
	rq.Topics = []protocol.OffsetCommitRequestTopic{{
		Name: jobsTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedLeaderEpoch: -1}},
	}}
	var rs protocol.OffsetCommitResponse
	if err := conn.Call(rq, 9, &rs); err != nil {
		return err
	}
	return chaos.CodeError(rs.Topics[0].Partitions[0].ErrorCode)
}

// writeLastBatches appends n consecutive batches, a second apart, to each partition that is online.
func (h *aged) writeLastBatches(n int) unreadBatches {
	written := make(unreadBatches)
	for _, p := range h.listPartitions() {
		tp := chaos.TP(p.Topic, p.Partition)
		if p.IsOffline() || p.Topic != jobsTopic && p.Topic != "single" && p.Topic != "double" {
			continue
		}
		h.await(fmt.Sprint(tp, " is written"), func() error {
			written[tp] = nil // a write that failed may still have taken an offset
			conn, err := h.clients.connectToLeader(h.r, tp)
			for err == nil && len(written[tp]) < n {
				_, batch := h.ledger.newBatch(10)
				b := &committedBatch{tp: tp, bytes: batch}
				b.offset, err = conn.Produce(tp, batch, -1)
				written[tp] = append(written[tp], b)
				time.Sleep(time.Second)
			}
			conn.Close()
			return err
		})
	}
	return written
}

func resetGroup(ctx context.Context, adm client.Client, group string, unread unreadBatches) error {
	found, failed, err := client.LookupGroups(ctx, adm, []string{group})
	if err := errors.Join(err, failed[group]); err != nil {
		return err
	}
	r := client.Resetter{Adm: adm, Group: group, Target: client.ResetTarget{Kind: client.ResetFromFile}, File: map[string]map[int32]int64{}}
	for tp, batches := range unread {
		if r.File[tp.Topic] == nil {
			r.File[tp.Topic] = make(map[int32]int64)
		}
		r.File[tp.Topic][tp.Index] = batches[0].offset
	}
	_, err = r.Run(ctx, &found[0], nil, client.ExecuteReset)
	return err
}

// compare returns an error unless a lag in a topic that was measured between began and now matches the batches.
func (u unreadBatches) compare(topic string, began time.Time, records, seconds float64) error {
	wantRecords := 0
	oldest := began
	for tp, batches := range u {
		if tp.Topic == topic {
			wantRecords += len(batches)
			if written := time.UnixMilli(record.Batch(batches[0].bytes).MaxTimestamp()); written.Before(oldest) {
				oldest = written
			}
		}
	}
	const rounding = 0.002
	if records != float64(wantRecords) || seconds < began.Sub(oldest).Seconds()-rounding || seconds > time.Since(oldest).Seconds()+rounding {
		return fmt.Errorf("the lag in %s is %v records and %v s, want %d and %v", topic, records, seconds, wantRecords, time.Since(oldest))
	}
	return nil
}

func (h *aged) checkLagMetrics(want map[string]unreadBatches) error {
	began := time.Now()
	sums, err := h.sumMetrics("jocko_group_lag_")
	if err != nil {
		return err
	}
	for group, unread := range want {
		for tp := range unread {
			labels := fmt.Sprintf("{group=%q,topic=%q}", group, tp.Topic)
			err := unread.compare(tp.Topic, began, sums["jocko_group_lag_records"+labels], sums["jocko_group_lag_seconds"+labels])
			if err != nil {
				return fmt.Errorf("group %s: %w", group, err)
			}
		}
	}
	return nil
}

// sumMetrics scrapes all members, and adds up each series whose name has the prefix.
func (h *aged) sumMetrics(prefix string) (map[string]float64, error) {
	scraper := http.Client{Transport: &http.Transport{DialContext: h.dial, DisableKeepAlives: true}, Timeout: 10 * time.Second}
	sums := make(map[string]float64)
	for _, m := range h.members {
		resp, err := scraper.Get("http://" + m.IP + ":9680/metrics")
		if err != nil {
			return nil, err
		}
		body, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(body)) {
			series, text, _ := strings.Cut(strings.TrimSpace(line), " ")
			if value, err := strconv.ParseFloat(text, 64); err == nil && strings.HasPrefix(series, prefix) {
				sums[series] += value
			}
		}
	}
	return sums, nil
}

func checkClientLag(ctx context.Context, adm client.Client, names []string, want map[string]unreadBatches) error {
	began := time.Now()
	groups, _, err := client.LookupGroups(ctx, adm, names)
	if err != nil || len(groups) != len(names) {
		return fmt.Errorf("%d of the groups %v were found (%v)", len(groups), names, err)
	}
	if err := client.AddGroupOffsets(ctx, adm, groups); err != nil {
		return err
	}
	reported := make(map[[2]string]client.Lag)
	for _, l := range client.LagsBy("topic", groups) {
		reported[[2]string{l.Group, l.Topic}] = l
	}
	for group, unread := range want {
		for tp := range unread {
			l := reported[[2]string{group, tp.Topic}]
			if l.Lag == nil || l.LagSeconds == nil {
				return fmt.Errorf("group %s: the lag in %s is unknown", group, tp.Topic)
			}
			if err := unread.compare(tp.Topic, began, float64(*l.Lag), *l.LagSeconds); err != nil {
				return fmt.Errorf("group %s: %w", group, err)
			}
		}
	}
	return nil
}
