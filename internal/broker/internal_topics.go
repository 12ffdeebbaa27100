package broker

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
)

// internalTopic is the specification of a coordinator's topic.
type internalTopic struct {
	name              string
	partitions        int
	replicationFactor config.Int
	configs           [][2]string
}

// offsetsTopic and transactionTopic use the same configs as Kafka.
func offsetsTopic(cfg config.Lookup) internalTopic {
	return internalTopic{
		name:              group.Topic,
		partitions:        config.OffsetsTopicNumPartitions.In(cfg),
		replicationFactor: config.OffsetsTopicReplicationFactor,
		configs: [][2]string{
			{"cleanup.policy", "compact"},
			{"compression.type", "producer"},
			{"segment.bytes", strconv.FormatInt(config.OffsetsTopicSegmentBytes.In(cfg), 10)},
		},
	}
}

func transactionTopic(cfg config.Lookup) internalTopic {
	return internalTopic{
		name:              txn.Topic,
		partitions:        config.TransactionStateLogNumPartitions.In(cfg),
		replicationFactor: config.TransactionStateLogReplicationFactor,
		configs: [][2]string{
			{"cleanup.policy", "compact"},
			{"compression.type", "uncompressed"},
			{"min.insync.replicas", strconv.Itoa(config.TransactionStateLogMinISR.In(cfg))},
			{"segment.bytes", strconv.FormatInt(config.TransactionStateLogSegmentBytes.In(cfg),
				10)},
			{"unclean.leader.election.enable", "false"},
		},
	}
}

// shareStateTopic is pruned by its coordinator. Unlike in Kafka, the broker's log.retention.bytes does not apply to it.
func shareStateTopic(cfg config.Lookup) internalTopic {
	return internalTopic{
		name:              share.Topic,
		partitions:        config.ShareCoordinatorStateTopicNumPartitions.In(cfg),
		replicationFactor: config.ShareCoordinatorStateTopicReplicationFactor,
		configs: [][2]string{
			{"cleanup.policy", "delete"},
			{"compression.type", "producer"},
			{"min.insync.replicas", strconv.Itoa(config.ShareCoordinatorStateTopicMinISR.In(cfg))},
			{"retention.bytes", "-1"},
			{"retention.ms", "-1"},
			{"segment.bytes", strconv.FormatInt(config.ShareCoordinatorStateTopicSegmentBytes.In(cfg), 10)},
		},
	}
}

// initialFactor returns the replication factor, capped at the number of registered brokers, because the controller adds
// replicas as the cluster grows. It does so by its own configuration, so a node that is only a broker and sets the factor
// waits for enough brokers instead, like Kafka.
func (t internalTopic) initialFactor(cfg config.Lookup, img *metadata.Image) int16 {
	factor := t.replicationFactor.In(cfg)
	if config.RoleOf(cfg) == config.BrokerOnly && t.replicationFactor.IsSet(cfg) {
		return int16(factor)
	}
	return int16(max(1, min(factor, img.RemainingBrokerCount())))
}

// internalTopicTimeout bounds the creation of a coordinator's topic, which blocks the first client that needs it.
const internalTopicTimeout = 30_000 // ms

// createInternal creates a coordinator's topic and returns it.
func (b *Broker) createInternal(ctx context.Context, rq *Request,
	t internalTopic,
) (*metadata.Topic, error) {
	req := &protocol.CreateTopicsRequest{
		TimeoutMs: internalTopicTimeout,
		Topics: []protocol.CreateTopicsRequestCreatableTopic{{
			Name: t.name, NumPartitions: int32(t.partitions),
			ReplicationFactor: t.initialFactor(b.config(rq), rq.Image),
		}},
	}
	for _, kv := range t.configs {
		req.Topics[0].Configs = append(req.Topics[0].Configs,
			protocol.CreateTopicsRequestCreatableTopicConfig{Name: kv[0], Value: &kv[1]})
	}
	ctx, stop := b.Controller.WhileActive(ctx)
	defer stop()
	resp := b.Controller.CreateTopics(ctx, req)
	if code := protocol.Error(resp.Topics[0].ErrorCode); code != 0 &&
		code != protocol.ErrTopicAlreadyExists {
		b.Logger.Warn("internal topic creation failed", "topic", t.name, "error", code)
		if code != protocol.ErrRequestTimedOut && code != protocol.ErrNotController { // health reports a missing controller
			b.failedCreations.Store(t.name, failedCreation{time.Now(), *cmp.Or(resp.Topics[0].ErrorMessage, new(code.Error()))})
		}
		return nil, protocol.ErrCoordinatorNotAvailable
	}
	if topic := b.awaitCreatedTopic(ctx, rq, t.name); topic != nil {
		b.Replicas.Wait(ctx, topic.ID, internalTopicTimeout*time.Millisecond)
		return topic, nil
	}
	return nil, protocol.ErrCoordinatorNotAvailable
}

// A failedCreation is the controller's rejection of an internal topic.
type failedCreation struct {
	at     time.Time
	reason string
}

// failureMemory is how long a failedCreation is a fault. A client that needs the coordinator retries within that time.
const failureMemory = 15 * time.Second

// Faults returns a fault for each internal topic that clients need and that could not be created. It does not block.
func (b *Broker) Faults() (faults []health.Fault) {
	for _, name := range []string{group.Topic, txn.Topic, share.Topic, registry.Topic} {
		value, hasFailed := b.failedCreations.Load(name)
		if !hasFailed || b.Store.Image().Topic(name) != nil {
			continue
		}
		if failure := value.(failedCreation); time.Since(failure.at) < failureMemory {
			subject := health.Subject{Broker: int32(b.Store.Self()), Detail: name + ": " + failure.reason}
			faults = append(faults, health.Fault{Kind: health.InternalTopicMissing, Subject: subject})
		}
	}
	return faults
}

// awaitCreatedTopic waits until a new topic is in the local image, switches the request to that image, and returns
// the topic. It returns nil on timeout or if the topic was deleted again.
func (b *Broker) awaitCreatedTopic(ctx context.Context, rq *Request, name string) *metadata.Topic {
	ctx, cancel := context.WithTimeout(ctx, internalTopicTimeout*time.Millisecond)
	defer cancel()
	for {
		applied := b.Store.Applied()
		if img := b.Store.Image(); img.Topic(name) != nil {
			rq.Image = img.Visible()
			return img.Topic(name)
		}
		isController := b.Controller.Active() == b.Store.Self() // on the controller, a missing topic was deleted
		if isController || b.Store.WaitApplied(ctx, applied+1) != nil {
			return nil
		}
	}
}
