package client

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// PartitionProducers is one broker's DescribeProducers result for one partition.
type PartitionProducers struct {
	Topic     string
	Partition int32
	Broker    int32
	Producers []kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	Err       error
}

// describeProducersBatch is the maximum number of partitions per request.
const describeProducersBatch = 500

// DescribeProducers returns the active producers of partitions from the given broker, or from the leaders if broker
// is negative. The results are sorted and carry per-partition errors. It fails if the broker is not live or a request
// fails.
func DescribeProducers(ctx context.Context, adm Client, partitions map[string][]int32,
	broker int32,
) ([]PartitionProducers, error) {
	var found []PartitionProducers
	if err := checkBroker(ctx, adm, broker); err != nil {
		return nil, err
	}
	for _, req := range describeProducersRequests(partitions) {
		var shards []kgo.ResponseShard
		if broker >= 0 {
			resp, err := adm.Wire.Broker(int(broker)).RetriableRequest(ctx, req)
			shards = []kgo.ResponseShard{{
				Meta: kgo.BrokerMetadata{NodeID: broker}, Req: req,
				Resp: resp, Err: err,
			}}
		} else {
			shards = adm.Wire.RequestSharded(ctx, req)
		}
		for _, shard := range shards {
			if shard.Err != nil {
				return nil, shard.Err
			}
			for _, t := range shard.Resp.(*kmsg.DescribeProducersResponse).Topics {
				for _, p := range t.Partitions {
					found = append(found, PartitionProducers{
						t.Topic, p.Partition,
						shard.Meta.NodeID, p.ActiveProducers, CodeError(p.ErrorCode,
							p.ErrorMessage),
					})
				}
			}
		}
	}
	slices.SortFunc(found, func(a, b PartitionProducers) int {
		return compareTopicPartitions(a.Topic, a.Partition, b.Topic, b.Partition)
	})
	return found, nil
}

// checkBroker returns an error if id is not a live broker. A negative id means any broker.
func checkBroker(ctx context.Context, adm Client, id int32) error {
	if id < 0 {
		return nil
	}
	brokers, err := adm.ListBrokers(ctx)
	if err != nil {
		return err
	}
	ids := brokers.NodeIDs()
	if !slices.Contains(ids, id) {
		return fmt.Errorf("broker %d not found: the live brokers are %s", id, ListIDs(ids))
	}
	return nil
}

func describeProducersRequests(partitions map[string][]int32) []*kmsg.DescribeProducersRequest {
	var requests []*kmsg.DescribeProducersRequest
	req, capacity := kmsg.NewPtrDescribeProducersRequest(), describeProducersBatch
	for topic, ids := range partitions {
		for len(ids) > 0 {
			n := min(len(ids), capacity)
			t := kmsg.NewDescribeProducersRequestTopic()
			t.Topic, t.Partitions = topic, ids[:n]
			req.Topics = append(req.Topics, t)
			ids, capacity = ids[n:], capacity-n
			if capacity == 0 {
				requests = append(requests, req)
				req, capacity = kmsg.NewPtrDescribeProducersRequest(), describeProducersBatch
			}
		}
	}
	if len(req.Topics) > 0 {
		requests = append(requests, req)
	}
	return requests
}

// ProducerState is one element of `txn describe-producers --format json`.
type ProducerState struct {
	Topic            string `json:"topic"`
	Partition        int32  `json:"partition"`
	Broker           int32  `json:"broker"` // broker that reported the state
	ProducerID       int64  `json:"producer_id"`
	ProducerEpoch    int32  `json:"producer_epoch"`
	CoordinatorEpoch int32  `json:"coordinator_epoch"` // of the last marker; -1: none
	LastSequence     int32  `json:"last_sequence"`     // -1: none
	LastTimestamp    int64  `json:"last_timestamp"`    // Unix milliseconds
	TxnStartOffset   int64  `json:"txn_start_offset"`  // of the open transaction; -1: none is open
}

// States returns one ProducerState per producer.
func (p *PartitionProducers) States() []ProducerState {
	var list []ProducerState
	for _, a := range p.Producers {
		list = append(list, ProducerState{
			p.Topic, p.Partition, p.Broker, a.ProducerID, a.ProducerEpoch, a.CoordinatorEpoch,
			a.LastSequence, a.LastTimestamp, a.CurrentTxnStartOffset,
		})
	}
	return list
}

// Failure returns Err annotated with the partition and broker, or nil.
func (p *PartitionProducers) Failure() error {
	if p.Err == nil {
		return nil
	}
	return fmt.Errorf("%s on broker %d: %w", PartitionName(p.Topic, p.Partition), p.Broker, p.Err)
}
