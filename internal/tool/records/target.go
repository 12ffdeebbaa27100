package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	defaultMaxMessage = 1048588  // used if the cluster does not report a topic's max.message.bytes
	maxBatchBytes     = 64 << 20 // caps the reported value
	// maxRequestedBatchBytes caps Plan.BatchBytes, and with it the input that is buffered for one record.
	maxRequestedBatchBytes = 128<<20 - 1<<10
)

// target describes the topic to produce to.
type target struct {
	partitions  int
	offline     []int32 // the partitions without a leader at the start, which records without a key avoid
	maxBytes    int     // maximum batch size
	retention   Retention
	partitioner Partitioner
}

// check returns an error if the topic would reject the record, which is number count of the input.
func (t *target) check(r *kgo.Record, count int64) error {
	if batchSize := record.HeaderSize + encodedSize(r); batchSize > t.maxBytes {
		return fmt.Errorf("record %d is %d bytes, above the limit of %d: %w", count, batchSize, t.maxBytes, kerr.MessageTooLarge)
	}
	if millis := r.Timestamp.UnixMilli(); millis > maxTimestamp || millis < -maxTimestamp {
		return fmt.Errorf("record %d has timestamp %d, which is not between the years 1678 and 2262", count, millis)
	}
	if t.retention.IsCompacted && r.Key == nil {
		return fmt.Errorf("record %d has no key: %w", count, kerr.InvalidRecord)
	}
	if int(r.Partition) >= t.partitions {
		return fmt.Errorf("record %d is for partition %d, but the topic has %s: --partition -1 ignores the partitions of the input",
			count, r.Partition, client.Plural(int64(t.partitions), "partition"))
	}
	return nil
}

// findTarget looks up the topic of a plan. The metadata request may auto-create it.
func findTarget(ctx context.Context, connect Connect, plan *Plan) (target, error) {
	wire, err := connect(ctx)
	if err != nil {
		return target{}, err
	}
	defer wire.Close()
	ctx, cancel := context.WithTimeout(ctx, plan.Timeout)
	defer cancel()
	topic, err := EnsureTopic(ctx, wire, plan.Topic, plan.Parser.Partition, plan.OnTopicCreated)
	if err != nil {
		return target{}, err
	}
	t, err := newTarget(ctx, wire, plan, len(topic.Partitions))
	t.offline = listOffline(topic)
	return t, err
}

// TopicShape is the size of a topic that the cluster creates with its defaults.
type TopicShape struct{ Partitions, Replicas int }

// newTarget returns the target for the plan's topic. It fails if the plan's partition is not among its partitions.
func newTarget(ctx context.Context, wire *kgo.Client, plan *Plan, partitions int) (target, error) {
	t := target{partitions: partitions, partitioner: cmp.Or(plan.Partitioner, Murmur2)}
	switch {
	case t.partitions == 0:
		return t, fmt.Errorf("topic %s has no partitions", plan.Topic)
	case int(plan.Parser.Partition) >= t.partitions:
		return t, fmt.Errorf("topic %s has %s; partition %d does not exist", plan.Topic,
			client.Plural(int64(t.partitions), "partition"), plan.Parser.Partition)
	}
	configs, _ := ReadTopicConfigs(ctx, client.Wrap(wire), plan.Topic) // A producer may lack DESCRIBE_CONFIGS.
	t.maxBytes = cmp.Or(min(plan.BatchBytes, maxRequestedBatchBytes), configs.MaxBatchBytes())
	t.retention = configs.Retention()
	if plan.Partitioner == "" && plan.Parser.Partition < 0 && t.retention.IsCompacted {
		t.followPartitioner(ctx, client.Wrap(wire), plan)
	}
	return t, nil
}

// followPartitioner adopts the partitioner of a compacted topic's keys. With another one, a record would not replace its key's value.
func (t *target) followPartitioner(ctx context.Context, adm client.Client, plan *Plan) {
	evidence, _ := SampleKeys(ctx, adm, plan.Topic, t.partitions) // A producer may lack READ.
	if fitting := evidence.ListFitting(); len(fitting) > 0 && fitting[0] != t.partitioner {
		t.partitioner = fitting[0]
		if plan.OnNote != nil {
			plan.OnNote(fmt.Sprintf("keys are placed with the partitioner %s, as those in the compacted topic %s were", t.partitioner, plan.Topic))
		}
	}
}

// autoCreateTimeout is how long to wait for the cluster to auto-create an unknown topic.
const autoCreateTimeout = 2 * time.Second

// EnsureTopic returns a topic's metadata once the given partition has a leader, or any if that is negative. If the cluster
// auto-creates the topic, it calls onCreated, unless that is nil. It returns the last error if that is not retriable, if
// ctx is done, or if the topic is still unknown after 2 seconds.
func EnsureTopic(ctx context.Context, wire *kgo.Client, name string, partition int32, onCreated func(TopicShape),
) (*kmsg.MetadataResponseTopic, error) {
	// The response does not say whether the request has created the topic, so the first one must not.
	_, err := requestTopic(ctx, wire, name, false)
	wasMissing := errors.Is(err, kerr.UnknownTopicOrPartition)
	topic, err := awaitTopic(ctx, wire, name, partition)
	if err != nil {
		return nil, err
	}
	if wasMissing && onCreated != nil && len(topic.Partitions) > 0 {
		onCreated(TopicShape{Partitions: len(topic.Partitions), Replicas: len(topic.Partitions[0].Replicas)})
	}
	return topic, nil
}

func awaitTopic(ctx context.Context, wire *kgo.Client, topic string, partition int32) (*kmsg.MetadataResponseTopic, error) {
	began := time.Now()
	var last error
	for {
		t, err := requestTopic(ctx, wire, topic, true)
		if err == nil {
			slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int {
				return int(a.Partition - b.Partition)
			})
			if err = checkLeader(topic, t, partition); err == nil {
				return t, nil
			}
		}
		if ctx.Err() != nil && last != nil {
			return nil, last
		}
		last = err
		missing := errors.Is(err, kerr.UnknownTopicOrPartition) && time.Since(began) > autoCreateTimeout
		if missing || !IsRetriable(err) {
			return nil, err
		}
		select {
		case <-time.After(retryBackoff):
		case <-ctx.Done():
			return nil, last
		}
	}
}

// checkLeader returns kerr.LeaderNotAvailable if a partition of a topic has no leader, or if none has.
func checkLeader(topic string, t *kmsg.MetadataResponseTopic, partition int32) error {
	offline := listOffline(t)
	if partition < 0 && len(offline) == len(t.Partitions) {
		partition = 0
	}
	if slices.Contains(offline, partition) {
		return fmt.Errorf("%s: %w", client.PartitionName(topic, partition), kerr.LeaderNotAvailable)
	}
	return nil
}

func listOffline(t *kmsg.MetadataResponseTopic) (offline []int32) {
	for _, p := range t.Partitions {
		if p.Leader < 0 {
			offline = append(offline, p.Partition)
		}
	}
	return offline
}

// IsRetriable reports whether a failed request may succeed later. An error without a Kafka error code is treated as a
// connection failure.
func IsRetriable(err error) bool {
	var code *kerr.Error
	if errors.As(err, &code) {
		return code.Retriable
	}
	return !errors.Is(err, context.Canceled)
}

// requestTopic returns a topic's metadata. If create is set, the cluster may auto-create the topic.
func requestTopic(ctx context.Context, wire *kgo.Client, topic string,
	create bool,
) (*kmsg.MetadataResponseTopic, error) {
	topics, err := requestTopics(ctx, wire, []string{topic}, create)
	if err != nil {
		return nil, err
	}
	return &topics[0], nil
}

// requestTopics returns the metadata of topics in request order. It fails if any topic has an error.
func requestTopics(ctx context.Context, wire *kgo.Client, names []string,
	create bool,
) ([]kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = create
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, wire)
	if err != nil {
		return nil, err
	}
	topics := make([]kmsg.MetadataResponseTopic, len(names))
	for i, name := range names {
		at := slices.IndexFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return t.Topic != nil && *t.Topic == name
		})
		if at < 0 {
			return nil, errors.New("response does not match the request")
		}
		topics[i] = resp.Topics[at]
		if err := kerr.ErrorForCode(topics[i].ErrorCode); err != nil {
			return nil, fmt.Errorf("topic %s: %w", name, err)
		}
	}
	return topics, nil
}
