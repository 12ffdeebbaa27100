package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// askLogsTimeout bounds how long an unclean election waits for brokers to say how far their logs go.
const askLogsTimeout = time.Second

// replicaLog names the log of a replica.
type replicaLog struct {
	topic     metadata.TopicID
	partition int32
	broker    metadata.BrokerID
}

// logEnd is how far a log goes: the leader epoch of its last record, and its end offset.
type logEnd struct {
	epoch int32
	end   int64
}

// replicaLogs are the ends of logs, as far as they are known.
type replicaLogs map[replicaLog]logEnd

// longest returns the first of some brokers whose log of a partition has most: the later epoch counts, then the
// offset. A log that isn't known has least.
//
// A log whose records were all deleted has no epoch. All below its end was committed, so shorter logs are behind it.
func (r replicaLogs) longest(topic metadata.TopicID, partition int32, ids []metadata.BrokerID) metadata.BrokerID {
	of := func(id metadata.BrokerID) logEnd { return r.end(replicaLog{topic, partition, id}) }
	deleted := int64(-1)
	for _, id := range ids {
		if log := of(id); log.epoch < 0 {
			deleted = max(deleted, log.end)
		}
	}
	ids = slices.DeleteFunc(slices.Clone(ids), func(id metadata.BrokerID) bool {
		log := of(id)
		return log.epoch >= 0 && log.end <= deleted
	})
	return slices.MaxFunc(ids, func(one, other metadata.BrokerID) int {
		a, b := of(one), of(other)
		return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.end, b.end))
	})
}

func (r replicaLogs) end(of replicaLog) logEnd {
	if end, ok := r[of]; ok {
		return end
	}
	return logEnd{epoch: -1, end: -1}
}

// askLogs asks the living replicas of all partitions without a leader how far their logs go.
func (c *Controller) askLogs(ctx context.Context, img *metadata.Image) replicaLogs {
	if c.Nodes == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askLogsTimeout)
	defer cancel()
	var (
		calls sync.WaitGroup
		mu    sync.Mutex
		logs  = make(replicaLogs)
	)
	for broker, question := range logQuestions(img) {
		calls.Go(func() {
			answer, err := c.Nodes.Call(ctx, broker, question)
			if err != nil {
				c.Logger.Warn("a broker doesn't say how far its logs go", "broker", broker, "error", err)
				return
			}
			known := logsIn(answer.Message.(*protocol.GetReplicaLogInfoResponse), broker)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(logs, known)
		})
	}
	calls.Wait()
	return logs
}

// logQuestions are what each broker is asked.
func logQuestions(img *metadata.Image) map[metadata.BrokerID]*protocol.GetReplicaLogInfoRequest {
	ask := make(map[metadata.BrokerID]*protocol.GetReplicaLogInfoRequest)
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader != metadata.NoLeader {
				continue
			}
			for _, b := range p.Replicas {
				if !alive(img, b) {
					continue
				}
				if ask[b] == nil {
					ask[b] = &protocol.GetReplicaLogInfoRequest{}
				}
				of := &ask[b].TopicPartitions
				if n := len(*of); n == 0 || (*of)[n-1].TopicId != t.ID {
					*of = append(*of, protocol.GetReplicaLogInfoRequestTopicPartitions{TopicId: t.ID})
				}
				last := &(*of)[len(*of)-1]
				last.Partitions = append(last.Partitions, p.ID)
			}
		}
	}
	return ask
}

// logsIn are the logs that a broker can use.
func logsIn(m *protocol.GetReplicaLogInfoResponse, broker metadata.BrokerID) replicaLogs {
	logs := make(replicaLogs)
	for _, t := range m.TopicPartitionLogInfoList {
		for _, p := range t.PartitionLogInfo {
			if p.ErrorCode == 0 {
				logs[replicaLog{t.TopicId, p.Partition, broker}] = logEnd{
					epoch: p.LastWrittenLeaderEpoch, end: p.LogEndOffset,
				}
			}
		}
	}
	return logs
}
