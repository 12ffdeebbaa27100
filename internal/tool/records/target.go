package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// defaultMaxMessage is used if the cluster does not report a topic's max.message.bytes. MaxBatchBytes caps the
// reported value.
const (
	defaultMaxMessage = 1048588
	MaxBatchBytes     = 64 << 20
)

// Target holds the topic metadata and producer identity needed to produce to a topic.
type Target struct {
	Topic    string
	id       [16]byte
	leaders  []int32 // by partition
	maxBytes int     // maximum batch size
	identity ProducerIdentity
}

// TargetOptions configures FindTarget.
type TargetOptions struct {
	Partition  int32 // must exist, unless negative
	BatchBytes int   // maximum batch size; 0 uses the topic's limit
	Idempotent bool
}

// FindTarget returns the Target for a topic. The metadata request may auto-create the topic.
func FindTarget(ctx context.Context, wire *kgo.Client, topic string,
	o TargetOptions,
) (*Target, error) {
	t, err := AwaitTopic(ctx, wire, topic)
	if err != nil {
		return nil, err
	}
	if len(t.Partitions) == 0 {
		return nil, fmt.Errorf("topic %s has no partitions", topic)
	}
	if int(o.Partition) >= len(t.Partitions) {
		return nil, fmt.Errorf("topic %s has %s; partition %d does not exist", topic,
			client.Plural(int64(len(t.Partitions)), "partition"), o.Partition)
	}
	target := &Target{
		Topic: topic, id: t.TopicID, leaders: make([]int32, len(t.Partitions)),
		identity: ProducerIdentity{-1, -1},
	}
	for _, p := range t.Partitions {
		target.leaders[p.Partition] = p.Leader
	}
	if target.maxBytes = o.BatchBytes; target.maxBytes == 0 {
		target.maxBytes = maxMessageBytes(ctx, client.Wrap(wire), topic)
	}
	if o.Idempotent {
		target.identity, err = initProducer(ctx, wire)
	}
	return target, err
}

// autoCreateTimeout is how long to wait for the cluster to auto-create an unknown topic.
const autoCreateTimeout = 2 * time.Second

// AwaitTopic returns a topic's metadata once every partition has a leader. The request may auto-create the topic.
func AwaitTopic(ctx context.Context, wire *kgo.Client,
	topic string,
) (*kmsg.MetadataResponseTopic, error) {
	began := time.Now()
	var last error
	for {
		t, err := requestTopic(ctx, wire, topic, true)
		if err == nil {
			slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int {
				return int(a.Partition - b.Partition)
			})
			if !slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
				return p.Leader < 0
			}) {
				return t, nil
			}
			err = fmt.Errorf("topic %s: %w", topic, kerr.LeaderNotAvailable)
		}
		if ctx.Err() != nil && last != nil {
			return nil, last
		}
		if last = err; !isRetriable(err) || errors.Is(err, kerr.UnknownTopicOrPartition) &&
			time.Since(began) > autoCreateTimeout {
			return nil, err
		}
		select {
		case <-time.After(sendBackoff):
		case <-ctx.Done():
			return nil, last
		}
	}
}

// maxMessageBytes returns the topic's maximum batch size, or the default if it cannot be described, for example
// without authorization.
func maxMessageBytes(ctx context.Context, adm client.Client, topic string) int {
	const key = "max.message.bytes"
	resources := []client.ConfigResource{{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}}
	found, err := client.DescribeConfigs(ctx, adm, resources, []string{key}, false)
	if err == nil {
		for _, e := range found[0].Configs {
			if n, err := strconv.Atoi(e.ValueText()); e.Key == key && err == nil && n > 0 {
				return min(n, MaxBatchBytes)
			}
		}
	}
	return defaultMaxMessage
}

func initProducer(ctx context.Context, wire *kgo.Client) (ProducerIdentity, error) {
	for {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, wire)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err == nil {
			return ProducerIdentity{resp.ProducerID, resp.ProducerEpoch}, nil
		}
		if ctx.Err() != nil || !isRetriable(err) {
			return ProducerIdentity{},
				fmt.Errorf("init producer ID (not needed with --idempotent=false): %w", err)
		}
		select {
		case <-time.After(sendBackoff):
		case <-ctx.Done():
		}
	}
}
