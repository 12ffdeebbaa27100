package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Preview is what a Pipeline would do.
type Preview struct {
	Records  int64
	Bytes    int64       // of keys and values
	NewTopic *TopicShape // nil if the topic exists
}

// PreviewProduce is the dry run of a Pipeline. It reads and checks the inputs, whose display names are names, but sends no
// record and does not create the topic.
//
// It returns connect's error, or fails if the client may not write to the topic, if the topic is mirrored, if it is missing
// and would not be created, or if its partition has no leader. It also fails at the first record that is invalid or that the
// topic would reject, and the preview then counts those before it.
func PreviewProduce(ctx context.Context, connect Connect, plan *Plan, inputs []io.Reader, names []string) (Preview, error) {
	var preview Preview
	wire, err := connect(ctx)
	if err != nil {
		return preview, err
	}
	defer wire.Close()
	lookupCtx, cancel := context.WithTimeout(ctx, plan.Timeout)
	defer cancel()
	partitions, offline, err := preview.checkTopic(lookupCtx, client.Wrap(wire), plan)
	if err != nil {
		return preview, err
	}
	t, err := newTarget(lookupCtx, wire, plan, partitions)
	if err != nil {
		return preview, err
	}
	// This lookup needs the controller and DESCRIBE on the cluster. A producer needs neither, so its failure is no rejection,
	// and it comes last in case it uses up the time.
	mirrored, _ := client.ListMirroredTopics(lookupCtx, client.Wrap(wire))
	if err := mirrored.CheckWritable(plan.Topic); err != nil {
		return preview, fmt.Errorf("topic %s: %w", plan.Topic, err)
	}
	byKey := t.partitioner.NewFunc(partitions)

	err = parseInputs(ctx, plan, &t, inputs, names, func(r *kgo.Record) error {
		number := plan.Skip + preview.Records + 1
		if r.Partition < 0 && r.Key != nil {
			r.Partition = byKey(r.Key)
		}
		if slices.Contains(offline, r.Partition) {
			return fmt.Errorf("record %d is for %s: %w", number, client.PartitionName(plan.Topic, r.Partition), kerr.LeaderNotAvailable)
		}
		preview.Records++
		preview.Bytes += int64(len(r.Key) + len(r.Value))
		return nil
	})
	return preview, err
}

// checkTopic returns the number of partitions that the plan's topic has or would be created with, and those without a
// leader. It sets NewTopic if the topic would be created.
func (p *Preview) checkTopic(ctx context.Context, adm client.Client, plan *Plan) (partitions int, offline []int32, err error) {
	topic := plan.Topic
	err = client.CheckTopic(ctx, adm, topic, kmsg.ACLOperationWrite)
	if errors.Is(err, kerr.UnknownTopicOrPartition) && !client.BrokerConfigIs(ctx, adm, config.AutoCreateTopicsEnable.Name, "false") {
		// Auto-creation needs the same permission and has the same defaults as an explicit creation.
		const useDefault = -1
		validated, err := adm.ValidateCreateTopics(ctx, useDefault, useDefault, nil, topic)
		v := validated[topic]
		if err := cmp.Or(err, client.WithMessage(v.Err, v.ErrMessage)); err != nil {
			return 0, nil, fmt.Errorf("topic %s does not exist and cannot be created: %w", topic, err)
		}
		p.NewTopic = &TopicShape{Partitions: int(v.NumPartitions), Replicas: int(v.ReplicationFactor)}
		return p.NewTopic.Partitions, nil, nil
	}
	if err != nil {
		return 0, nil, fmt.Errorf("topic %s: %w", topic, err)
	}
	found, err := requestTopic(ctx, adm.Wire, topic, false)
	if err != nil {
		return 0, nil, err
	}
	return len(found.Partitions), listOffline(found), checkLeader(topic, found, plan.Parser.Partition)
}

// parseInputs calls f for each record of the inputs, which is valid only during the call.
func parseInputs(ctx context.Context, plan *Plan, t *target, inputs []io.Reader, names []string, f func(*kgo.Record) error) error {
	ctx, stopReading := context.WithCancel(ctx)
	defer stopReading()
	reader := plan.startReading(ctx, t, inputs, names)
	for {
		select {
		case c, ok := <-reader.chunks:
			if !ok {
				return reader.finish()
			}
			if err := reader.parse(c, func(text []byte) []byte { return text }, f); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// PreviewConsume is the dry run of a consumer. It returns the topics that it would read, without joining the group, which is
// "" if there is none. It fails if a topic or one of the partitions is missing, or if the client may not read a topic or
// the group.
func PreviewConsume(ctx context.Context, adm client.Client, selector TopicSelector, partitions []int32, group string,
) (topics []string, err error) {
	found, err := selector.find(ctx, adm, partitions)
	if err != nil {
		return nil, err
	}
	for _, t := range found {
		topics = append(topics, t.name)
	}
	denials := client.CheckTopics(ctx, adm, topics, kmsg.ACLOperationRead)
	for _, topic := range topics {
		if err := denials[topic]; err != nil {
			return nil, fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	if group == "" {
		return topics, nil
	}
	if err := client.CheckGroup(ctx, adm, group, kmsg.ACLOperationRead); err != nil {
		return nil, fmt.Errorf("group %s: %w", group, err)
	}
	return topics, nil
}
