package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// logInfoTimeout limits how long an unclean election waits for brokers to report their log end offsets.
const logInfoTimeout = time.Second

// reportTransferTime is how long a broker's report on all partitions may be in transit: 50 bytes each at 4 Mbit/s.
func reportTransferTime(img *metadata.Image) time.Duration {
	return time.Duration(img.PartitionCount()) * 100 * time.Microsecond
}

// replicaLog identifies a replica's log.
type replicaLog struct {
	topic     metadata.TopicID
	partition int32
	broker    metadata.BrokerID
}

// logEnd is the leader epoch of a log's last record and its end offset.
type logEnd struct {
	epoch int32
	end   int64
	// missing means that the broker found no log in any of its directories. epoch and end are then -1.
	missing bool
	// unusable means that the broker has a log, but cannot open it. epoch and end are then -1.
	unusable bool
}

// replicaLogs holds the known log ends.
type replicaLogs map[replicaLog]logEnd

// longest returns the first broker in ids with the longest log of a partition, comparing the epoch and then the
// offset. An unknown log ranks lowest.
//
// A log whose records were all deleted has no epoch. Everything below its end offset was committed, so shorter logs
// rank below it.
func (r replicaLogs) longest(topic metadata.TopicID, partition int32, ids []metadata.BrokerID) metadata.BrokerID {
	endOf := func(id metadata.BrokerID) logEnd { return r.end(replicaLog{topic, partition, id}) }
	deleted := int64(-1)
	for _, id := range ids {
		if log := endOf(id); log.epoch < 0 {
			deleted = max(deleted, log.end)
		}
	}
	ids = slices.DeleteFunc(slices.Clone(ids), func(id metadata.BrokerID) bool {
		log := endOf(id)
		return log.epoch >= 0 && log.end <= deleted
	})
	return slices.MaxFunc(ids, func(x, y metadata.BrokerID) int {
		a, b := endOf(x), endOf(y)
		return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.end, b.end))
	})
}

// has reports whether a replica is known to have a log.
func (r replicaLogs) has(key replicaLog) bool {
	end, ok := r[key]
	return ok && !end.missing && !end.unusable
}

func (r replicaLogs) end(key replicaLog) logEnd {
	if end, ok := r[key]; ok {
		return end
	}
	return logEnd{epoch: -1, end: -1}
}

// queryLogEnds requests the log ends of the live replicas of all offline partitions.
func (c *Controller) queryLogEnds(ctx context.Context, img *metadata.Image) replicaLogs {
	if c.Nodes == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, logInfoTimeout+reportTransferTime(img))
	defer cancel()
	var (
		calls sync.WaitGroup
		mu    sync.Mutex
		logs  = make(replicaLogs)
	)
	for broker, req := range logInfoRequests(img) {
		calls.Go(func() {
			resp, err := c.Nodes.Call(ctx, broker, req)
			if err != nil {
				c.Logger.Warn("replica log info request failed", "broker", broker, "error", err)
				return
			}
			known := parseLogInfo(resp.Message.(*protocol.GetReplicaLogInfoResponse), broker)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(logs, known)
		})
	}
	calls.Wait()
	return logs
}

// logInfoRequests builds the request for each broker.
func logInfoRequests(img *metadata.Image) map[metadata.BrokerID]*protocol.GetReplicaLogInfoRequest {
	requests := make(map[metadata.BrokerID]*protocol.GetReplicaLogInfoRequest)
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader != metadata.NoLeader {
				continue
			}
			for _, b := range p.Replicas {
				if !alive(img, b) {
					continue
				}
				if requests[b] == nil {
					requests[b] = &protocol.GetReplicaLogInfoRequest{}
				}
				topics := &requests[b].TopicPartitions
				if n := len(*topics); n == 0 || (*topics)[n-1].TopicId != t.ID {
					*topics = append(*topics, protocol.GetReplicaLogInfoRequestTopicPartitions{TopicId: t.ID})
				}
				last := &(*topics)[len(*topics)-1]
				last.Partitions = append(last.Partitions, p.ID)
			}
		}
	}
	return requests
}

// parseLogInfo returns the log ends in a response, skipping logs that are not open yet.
func parseLogInfo(m *protocol.GetReplicaLogInfoResponse, broker metadata.BrokerID) replicaLogs {
	logs := make(replicaLogs)
	for _, t := range m.TopicPartitionLogInfoList {
		for _, p := range t.PartitionLogInfo {
			key := replicaLog{t.TopicId, p.Partition, broker}
			switch {
			case p.ErrorCode == 0 || p.Missing:
				logs[key] = logEnd{epoch: p.LastWrittenLeaderEpoch, end: p.LogEndOffset, missing: p.Missing}
			case protocol.Error(p.ErrorCode) == protocol.ErrKafkaStorageError:
				logs[key] = logEnd{epoch: -1, end: -1, unusable: true}
			}
		}
	}
	return logs
}
