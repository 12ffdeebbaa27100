package client

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/monitor/health"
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
// is negative. The results are sorted and carry per-partition errors.
//
// It omits the partitions whose broker is unavailable, and then returns an *Incomplete. It fails if the given broker is
// unknown or no broker responds.
func DescribeProducers(ctx context.Context, adm Client, partitions map[string][]int32,
	broker int32,
) ([]PartitionProducers, error) {
	const what = "producers"
	var found []PartitionProducers
	var err error
	if broker >= 0 {
		var selected []Broker
		if selected, err = selectBrokers(ctx, adm, []int32{broker}); err != nil {
			return nil, err
		}
		found, err = QueryBrokers(ctx, adm, what, selected, func(ctx context.Context, b Broker) ([]PartitionProducers, error) {
			return describeProducersAt(ctx, adm, b, partitions)
		})
	} else {
		query := func(ctx context.Context, leader Broker, ids []health.PartitionID) (map[health.PartitionID]outcome[PartitionProducers], error) {
			described, err := describeProducersAt(ctx, adm, leader, groupByTopic(ids))
			outcomes := make(map[health.PartitionID]outcome[PartitionProducers], len(described))
			for _, p := range described {
				outcomes[health.PartitionID{Topic: p.Topic, Partition: p.Partition}] = outcome[PartitionProducers]{p, p.Err}
			}
			return outcomes, err
		}
		var outcomes map[health.PartitionID]outcome[PartitionProducers]
		outcomes, err = scatter[health.PartitionID, PartitionProducers]{what, locateLeaders, query}.run(ctx, adm, PartitionIDs(partitions))
		for id, o := range outcomes {
			o.value.Topic, o.value.Partition, o.value.Err = id.Topic, id.Partition, o.err
			found = append(found, o.value)
		}
	}
	slices.SortFunc(found, func(a, b PartitionProducers) int {
		return compareTopicPartitions(a.Topic, a.Partition, b.Topic, b.Partition)
	})
	return found, err
}

func describeProducersAt(ctx context.Context, adm Client, b Broker, partitions map[string][]int32) (found []PartitionProducers, err error) {
	for _, req := range describeProducersRequests(partitions) {
		resp, err := req.RequestWith(ctx, adm.ToBroker(b))
		if err != nil {
			return found, err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				found = append(found, PartitionProducers{t.Topic, p.Partition, b.ID, p.ActiveProducers, CodeError(p.ErrorCode, p.ErrorMessage)})
			}
		}
	}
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
