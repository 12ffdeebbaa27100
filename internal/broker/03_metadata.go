package broker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// Metadata (key 3)
//
//   - Returns the brokers, with their addresses on the request's listener, and the partitions of the requested
//     topics. A null list (in v0, an empty one) means all topics, and an empty list none.
//   - The controller ID is that of this broker; see adminBrokerID.
//   - If the request contains a topic ID, topics given by name are neither returned nor created.
//   - A missing topic is created with the broker's defaults if both the request and auto.create.topics.enable allow
//     it. This happens before the response, whereas Kafka responds first and lets the client retry. The request
//     waits for at most autoCreateTimeout, and not at all without a controller; the topic is then reported as
//     UNKNOWN_TOPIC_OR_PARTITION.
//   - A new topic is returned once its local partitions are open, or after a second, so that the client can produce
//     immediately.
//   - A topic that is being restored is reported as missing.
//   - Without an authorizer, all operations are reported as authorized, even for a missing topic.
//   - A topic with neither name nor ID, or identified in a way that the version lacks, fails the whole request with
//     INVALID_REQUEST and no brokers.
//
// v0 omits unreachable replicas. v1 controller, rack, internal. v2 cluster ID. v4 the client controls auto-creation.
// v5 offline replicas. v7 leader epochs. v8 authorized operations. v9 flexible. v10 topic IDs in responses, v12 in
// requests. v13 top-level error.
func (b *Broker) metadata(ctx context.Context, rq *Request,
	m *protocol.MetadataRequest,
) *protocol.MetadataResponse {
	if hasInvalidTopicRef(m, rq.Version()) {
		return metadataError(m, protocol.ErrInvalidRequest)
	}
	rq.memory.unlimited = true // a repeated topic is described once
	img := rq.Image
	resp := &protocol.MetadataResponse{
		ControllerId:                int32(b.adminBrokerID(rq)),
		ClusterAuthorizedOperations: noOperations, Topics: []protocol.MetadataResponseTopic{},
	}
	id := img.ClusterID()
	resp.ClusterId = &id
	for br := range img.Brokers() {
		if l, ok := br.Listener(rq.Conn.Listener()); ok && !br.Fenced {
			resp.Brokers = append(resp.Brokers,
				protocol.MetadataResponseBroker{
					NodeId: int32(br.ID), Host: l.Host, Port: l.Port,
					Rack: br.Rack,
				})
		}
	}
	if m.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = authorizedClusterOperations(rq)
	}
	all := m.Topics == nil || rq.Version() == 0 && len(m.Topics) == 0
	if all {
		visible := slices.DeleteFunc(slices.Collect(img.Topics()), func(t *metadata.Topic) bool {
			return !rq.hasPermission(toDescribeTopic, t.Name) || img.IsRestoring(t.ID)
		})
		if !rq.reserveResults(len(visible) / 2) { // a topic is smaller than a partition
			return nil
		}
		resp.Topics = slices.Grow(resp.Topics, len(visible))
		for _, t := range visible {
			resp.Topics = append(resp.Topics, b.describeOpenTopic(ctx, rq, t))
		}
	} else {
		b.describeRequestedTopics(ctx, rq, m, resp)
	}
	if m.IncludeTopicAuthorizedOperations {
		for i := range resp.Topics {
			t := &resp.Topics[i]
			if t.Name != nil && t.ErrorCode != int16(protocol.ErrTopicAuthorizationFailed) {
				t.TopicAuthorizedOperations = rq.operations(topicOperations, auth.Topic, *t.Name)
			}
		}
	}
	return resp
}

// Bit sets of the operations defined for each resource type. Kafka returns them when everything is allowed.
const (
	noOperations      = -1 << 31
	topicOperations   = 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8 | 1<<10 | 1<<11
	groupOperations   = 1<<3 | 1<<6 | 1<<8 | 1<<10 | 1<<11
	clusterOperations = 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12
)

// authorizedClusterOperations returns the client's operations on the cluster, or none if it may not describe the
// cluster.
func authorizedClusterOperations(rq *Request) int32 {
	if !rq.hasPermission(toDescribeCluster, "") {
		return 0
	}
	return rq.operations(clusterOperations, auth.Cluster, "")
}

// describeRequestedTopics adds the topics listed in the request to resp.
func (b *Broker) describeRequestedTopics(ctx context.Context, rq *Request, m *protocol.MetadataRequest,
	resp *protocol.MetadataResponse,
) {
	create := rq.Version() < 4 || m.AllowAutoTopicCreation
	tooMany := checkAutoCreation(b, rq, m)
	creating, cancel := context.WithTimeout(ctx, autoCreateTimeout)
	defer cancel()
	created := 0
	seen := make(map[string]bool, len(m.Topics))
	unknown := make(map[protocol.UUID]bool)
	byID := slices.ContainsFunc(m.Topics, func(q protocol.MetadataRequestTopic) bool {
		return q.TopicId != protocol.UUID{}
	})
	for i := range m.Topics {
		q := &m.Topics[i]
		if q.TopicId != (protocol.UUID{}) {
			t := rq.Image.TopicByID(q.TopicId)
			if rq.Image.IsRestoring(q.TopicId) {
				t = nil
			}
			switch {
			case t == nil && !unknown[q.TopicId]:
				unknown[q.TopicId] = true
				resp.Topics = append(resp.Topics, unknownTopic(q, protocol.ErrUnknownTopicId))
			case t != nil && !seen[t.Name] && !rq.authorized(toDescribeTopic, t.Name):
				seen[t.Name] = true
				resp.Topics = append(resp.Topics,
					unknownTopic(q, protocol.ErrTopicAuthorizationFailed))
			case t != nil && !seen[t.Name]:
				seen[t.Name] = true
				resp.Topics = append(resp.Topics, b.describeOpenTopic(ctx, rq, t))
			}
			continue
		}
		if byID || seen[*q.Name] {
			continue
		}
		seen[*q.Name] = true
		t := rq.Image.Topic(*q.Name)
		err := rq.check(toDescribeTopic, *q.Name)
		if t == nil && err == nil && create {
			err = tooMany
		}
		if t == nil && err == nil {
			t, err = b.autoCreate(creating, rq, *q.Name, create && created < maxAutoCreations)
			if err == nil {
				created++
			}
		}
		if err == nil && b.image().IsRestoring(t.ID) { // autoCreate may have found it in a later image
			err = protocol.ErrUnknownTopicOrPartition
		}
		if err != nil {
			resp.Topics = append(resp.Topics, unknownTopic(q, protocol.Error(b.code(err))))
			continue
		}
		resp.Topics = append(resp.Topics, b.describeOpenTopic(ctx, rq, t))
	}
}

// autoCreateTimeout bounds the time that one Metadata request spends creating topics.
const autoCreateTimeout = 2 * time.Second

// maxAutoCreations bounds the topics that one Metadata request creates, because each is a metadata change of its own. The
// client's retry creates the next ones.
const maxAutoCreations = 500

// partitionOpenTimeout bounds how long a response waits for a topic's partitions to open.
const partitionOpenTimeout = time.Second

// describeOpenTopic describes a topic after waiting for its local partitions to open.
func (b *Broker) describeOpenTopic(ctx context.Context, rq *Request,
	t *metadata.Topic,
) protocol.MetadataResponseTopic {
	if !rq.reserveResults(len(t.Partitions)) {
		return protocol.MetadataResponseTopic{}
	}
	b.Replicas.Wait(ctx, t.ID, partitionOpenTimeout)
	return b.describeTopic(rq, t)
}

// hasInvalidTopicRef reports whether a topic has neither name nor ID or, before v12, has an ID.
func hasInvalidTopicRef(m *protocol.MetadataRequest, version int16) bool {
	for i := range m.Topics {
		q := &m.Topics[i]
		byID := q.TopicId != (protocol.UUID{})
		if q.Name == nil && !byID || version < 12 && (q.Name == nil || byID) {
			return true
		}
	}
	return false
}

// metadataError returns a response that fails the whole request.
func metadataError(m *protocol.MetadataRequest, err protocol.Error) *protocol.MetadataResponse {
	resp := &protocol.MetadataResponse{
		ErrorCode: int16(err), ControllerId: -1, ClusterAuthorizedOperations: noOperations,
		Brokers: []protocol.MetadataResponseBroker{}, Topics: []protocol.MetadataResponseTopic{},
	}
	for i := range m.Topics {
		resp.Topics = append(resp.Topics, unknownTopic(&m.Topics[i], err))
	}
	return resp
}

func unknownTopic(q *protocol.MetadataRequestTopic,
	err protocol.Error,
) protocol.MetadataResponseTopic {
	return protocol.MetadataResponseTopic{
		ErrorCode: int16(err), Name: q.Name, TopicId: q.TopicId,
		TopicAuthorizedOperations: noOperations,
		Partitions:                []protocol.MetadataResponsePartition{},
	}
}

// describeTopic lists a topic's partitions. Those whose leader is unreachable get an error.
func (b *Broker) describeTopic(rq *Request, t *metadata.Topic) protocol.MetadataResponseTopic {
	name := t.Name
	out := protocol.MetadataResponseTopic{
		Name: &name, TopicId: t.ID, IsInternal: metadata.IsInternal(name),
		TopicAuthorizedOperations: noOperations,
		Partitions:                make([]protocol.MetadataResponsePartition, len(t.Partitions)),
	}
	for i, p := range t.Partitions {
		a := b.partitionAvailability(rq, t, p)
		if errors.Is(a.err, protocol.ErrListenerNotFound) && rq.Version() < 6 {
			a.err = protocol.ErrLeaderNotAvailable
		}
		out.Partitions[i] = protocol.MetadataResponsePartition{
			ErrorCode: protocol.CodeOf(a.err), PartitionIndex: p.ID, LeaderId: int32(a.leader),
			LeaderEpoch: int32(p.LeaderEpoch), ReplicaNodes: metadata.WireIDs(p.Replicas),
			IsrNodes: metadata.WireIDs(p.ISR), OfflineReplicas: metadata.WireIDs(a.offline),
		}
		if rq.Version() == 0 {
			omitUnreachableReplicas(rq, &out.Partitions[i])
		}
	}
	return out
}

// omitUnreachableReplicas removes the replicas that are not in the response's broker list, as Metadata v0
// requires. If it removes any, a partition without another error gets REPLICA_NOT_AVAILABLE.
func omitUnreachableReplicas(rq *Request, p *protocol.MetadataResponsePartition) {
	unreachable := func(id int32) bool {
		br := rq.Image.Broker(metadata.BrokerID(id))
		if br == nil || br.Fenced {
			return true
		}
		_, ok := br.Listener(rq.Conn.Listener())
		return !ok
	}
	if p.ErrorCode == 0 && slices.ContainsFunc(p.ReplicaNodes, unreachable) {
		p.ErrorCode = int16(protocol.ErrReplicaNotAvailable)
	}
	p.ReplicaNodes = slices.DeleteFunc(p.ReplicaNodes, unreachable)
	p.IsrNodes = slices.DeleteFunc(p.IsrNodes, unreachable)
}

// newAutoCreatedTopic leaves a topic's size to the controller, except for the defaults that a node without the controller
// role sets itself (KAFKA-19655).
func newAutoCreatedTopic(name string, cfg config.Lookup) protocol.CreateTopicsRequestCreatableTopic {
	t := protocol.CreateTopicsRequestCreatableTopic{Name: name, NumPartitions: -1, ReplicationFactor: -1, IsAutomatic: true}
	if config.RoleOf(cfg) != config.BrokerOnly {
		return t
	}
	if config.NumPartitions.IsSet(cfg) {
		t.NumPartitions = int32(config.NumPartitions.In(cfg))
	}
	if config.DefaultReplicationFactor.IsSet(cfg) {
		t.ReplicationFactor = int16(config.DefaultReplicationFactor.In(cfg))
	}
	return t
}

// autoCreate creates a topic with the broker's defaults and returns it. A recently deleted topic is reported as
// unknown, as it always is in Kafka, because clients use Metadata to confirm a deletion.
func (b *Broker) autoCreate(ctx context.Context, rq *Request, name string,
	allowed bool,
) (*metadata.Topic, error) {
	allowed = allowed && config.AutoCreateTopicsEnable.In(b.config(rq))
	if allowed && !rq.hasPermission(toCreateInCluster, "") && !rq.authorized(toCreateTopic, name) {
		return nil, protocol.ErrTopicAuthorizationFailed
	}
	if err := metadata.CheckTopicName(name); err != nil {
		return nil, protocol.ErrInvalidTopicException
	}
	if metadata.IsInternal(name) || b.isRegistryTopic(name) || !allowed {
		// Coordinators create their own topics, with their own settings.
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	if ctx.Err() != nil || b.Controller.Active() == metadata.NoLeader {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	budget := b.automaticMutations(rq)
	if !budget.admit(name, config.NumPartitions.In(b.config(rq))) {
		return nil, protocol.ErrUnknownTopicOrPartition // the client retries
	}
	ctx, stop := b.Controller.WhileActive(ctx)
	defer stop()
	deleted := b.deletions.recent(name)
	req := &protocol.CreateTopicsRequest{
		TimeoutMs: 30_000,
		Topics:    []protocol.CreateTopicsRequestCreatableTopic{newAutoCreatedTopic(name, b.config(rq))},
	}
	resp := b.Controller.CreateTopics(ctx, req)
	budget.refundRejected(name, resp.Topics[0].ErrorCode)
	switch code := protocol.Error(resp.Topics[0].ErrorCode); code {
	case 0, protocol.ErrTopicAlreadyExists:
	case protocol.ErrThrottlingQuotaExceeded:
		return nil, protocol.ErrUnknownTopicOrPartition // the client retries
	case protocol.ErrRequestTimedOut:
		b.logTimedOutChange(rq, name)
		return nil, protocol.ErrUnknownTopicOrPartition
	default:
		return nil, code
	}
	t := b.awaitCreatedTopic(ctx, rq, name)
	if t == nil {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	if resp.Topics[0].ErrorCode == 0 {
		b.logAutoCreated(rq, t)
	}
	if !deleted {
		return t, nil
	}
	return nil, protocol.ErrUnknownTopicOrPartition
}

// deletions tracks recently deleted topics.
type deletions struct {
	mu sync.Mutex
	at map[string]time.Time
}

// recentDeletionWindow is longer than a client takes to confirm a deletion, and shorter than a user takes to reuse
// the name.
const recentDeletionWindow = 5 * time.Second

// record adds deleted topics and expires old entries.
func (d *deletions) record(topics []*metadata.Topic) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(d.at, func(_ string, at time.Time) bool {
		return now.Sub(at) >= recentDeletionWindow
	})
	if d.at == nil {
		d.at = make(map[string]time.Time)
	}
	for _, t := range topics {
		d.at[t.Name] = now
	}
}

func (d *deletions) recent(name string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	at, ok := d.at[name]
	return ok && time.Since(at) < recentDeletionWindow
}
