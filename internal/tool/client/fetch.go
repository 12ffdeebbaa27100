package client

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// firstFetchByID is the first version of Fetch that identifies a topic by its ID instead of its name (KIP-516).
const firstFetchByID = 13

// ErrOmitted is the error of a partition that a Fetch response does not mention, as when Kafka throttles the client. It is retriable.
var ErrOmitted = fmt.Errorf("the partition is missing from the response: %w", kerr.ThrottlingQuotaExceeded)

// A FetchPosition is where Fetch reads a partition.
type FetchPosition struct {
	Topic     string
	TopicID   [16]byte // zero selects the topic by name, because a cluster on ZooKeeper may have no topic IDs
	Partition int32
	Offset    int64
}

// FetchOptions are the settings of one Fetch request. A broker returns the first batch even if it exceeds a limit (KIP-74).
type FetchOptions struct {
	IsolationLevel    int8
	MaxWait           time.Duration // for the first record
	MaxBytes          int32         // of the response; 0 sets no limit
	PartitionMaxBytes int32
}

// A FetchResult is the response for one FetchPosition.
type FetchResult struct {
	*kmsg.FetchResponseTopicPartition       // nil if Err is ErrOmitted
	Err                               error // the partition's error code as a *kerr.Error, or ErrOmitted
}

// Fetch sends one Fetch request to a leader, and returns the undecoded batches at each position, in the order of the positions.
// It fails if the request as a whole does, and with LEADER_NOT_AVAILABLE if leader is negative. It does not retry.
func Fetch(ctx context.Context, wire *kgo.Client, leader int32, opt FetchOptions, positions ...FetchPosition) ([]FetchResult, error) {
	if leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	resp, err := wire.Broker(int(leader)).Request(ctx, newFetchRequest(opt, positions))
	if err != nil {
		return nil, err
	}
	return matchFetchResults(resp.(*kmsg.FetchResponse), positions)
}

// fetchByName keeps to the versions with topic names.
type fetchByName struct{ *kmsg.FetchRequest }

func (fetchByName) MaxVersion() int16 { return firstFetchByID - 1 }

func newFetchRequest(opt FetchOptions, positions []FetchPosition) kmsg.Request {
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel = opt.IsolationLevel
	req.MaxWaitMillis = int32(opt.MaxWait.Milliseconds())
	req.MinBytes = 1
	if opt.MaxBytes > 0 {
		req.MaxBytes = opt.MaxBytes
	}
	lacksID := false
	topicIndexes := make(map[string]int, 1)
	for _, p := range positions {
		i, ok := topicIndexes[p.Topic]
		if !ok {
			i = len(req.Topics)
			topicIndexes[p.Topic] = i
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: p.Topic, TopicID: p.TopicID})
			lacksID = lacksID || p.TopicID == [16]byte{}
		}
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = p.Partition, p.Offset, opt.PartitionMaxBytes
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, partition)
	}
	if lacksID {
		return fetchByName{req}
	}
	return req
}

// matchFetchResults finds each position in a response. It fails with the error code of the whole response.
func matchFetchResults(resp *kmsg.FetchResponse, positions []FetchPosition) ([]FetchResult, error) {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	keyOf := func(topic string, id [16]byte, partition int32) FetchPosition {
		if resp.Version < firstFetchByID {
			return FetchPosition{Topic: topic, Partition: partition}
		}
		return FetchPosition{TopicID: id, Partition: partition}
	}
	results := make([]FetchResult, len(positions))
	indexes := make(map[FetchPosition]int, len(positions))
	for i, p := range positions {
		results[i].Err = ErrOmitted
		indexes[keyOf(p.Topic, p.TopicID, p.Partition)] = i
	}
	for _, t := range resp.Topics {
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if i, ok := indexes[keyOf(t.Topic, t.TopicID, p.Partition)]; ok {
				results[i] = FetchResult{p, kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	return results, nil
}
