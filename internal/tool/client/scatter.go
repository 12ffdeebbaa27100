package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// withStepDeadline bounds one step of a call by the client's retry timeout. The step leaves a quarter of the time of ctx
// to the following ones, so that a slow broker costs only its own part of the result.
func (c Client) withStepDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := c.Timeout()
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/4*3)
	}
	return c.WithRequestTimeout(ctx, timeout)
}

// isTransient reports whether a broker has responded with an error code that a retry may clear.
func isTransient(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && code.Retriable
}

// outageRetryWindow is how long transient errors are retried while a broker is down, when they are likely to last.
const outageRetryWindow = time.Second

// retryTransient repeats attempt while it returns true, until shortly before the deadline of ctx, which must have one.
func retryTransient(ctx context.Context, adm Client, attempt func() (again bool)) {
	if !attempt() {
		return
	}
	deadline, _ := ctx.Deadline()
	window := time.Until(deadline) - 3*retryBackoff
	cluster, err := describeRegistrations(ctx, adm)
	if err == nil && (cluster.Controller < 0 || slices.ContainsFunc(cluster.Brokers, isFenced)) {
		window = min(window, outageRetryWindow)
	}
	for began := time.Now(); time.Since(began) < window && timing.Sleep(ctx, retryBackoff); {
		if !attempt() {
			return
		}
	}
}

func isFenced(b Broker) bool { return b.Fenced }

// selectBrokers returns the registered brokers with the given IDs, or all for nil. It fails if one is not registered.
func selectBrokers(ctx context.Context, adm Client, ids []int32) ([]Broker, error) {
	all, err := ListRegisteredBrokers(ctx, adm)
	if err != nil || ids == nil {
		return all, err
	}
	var registered []int32
	for _, b := range all {
		registered = append(registered, b.ID)
	}
	if unknown := without(ids, registered); len(unknown) > 0 {
		return nil, fmt.Errorf("broker %d not found: the brokers are %s", unknown[0], ListIDs(registered))
	}
	return slices.DeleteFunc(all, func(b Broker) bool { return !slices.Contains(ids, b.ID) }), nil
}

// QueryBrokers calls query for all brokers concurrently, and concatenates the results in their order. query must send its
// requests to adm.ToBroker, and is repeated after a retriable error code. what names the results in the plural.
//
// It returns an *Incomplete if brokers are unavailable, and fails if one rejects the query.
func QueryBrokers[T any](ctx context.Context, adm Client, what string, brokers []Broker,
	query func(context.Context, Broker) ([]T, error),
) ([]T, error) {
	ctx, cancel := adm.withStepDeadline(ctx)
	defer cancel()
	results, errs := make([][]T, len(brokers)), make([]error, len(brokers))
	var wg sync.WaitGroup
	for i, b := range brokers {
		wg.Go(func() {
			retryTransient(ctx, adm, func() bool {
				results[i], errs[i] = query(ctx, b)
				return isTransient(errs[i])
			})
		})
	}
	wg.Wait()
	all := []T{}
	var incomplete Incomplete
	for i, b := range brokers {
		switch {
		case isUnavailable(errs[i]):
			incomplete.add(Missing{What: what, Broker: b.ID}, errs[i])
		case errs[i] != nil:
			return nil, wrapBrokerError(b.ID, errs[i])
		}
		all = append(all, results[i]...)
	}
	return all, incomplete.Err()
}

// queryCoordinators is QueryBrokers for the coordinators of an internal topic. Other brokers take over from a fenced one,
// so that counts as missing only if a partition of the topic has no leader, or if ACLs hide whether one has.
func queryCoordinators[T any](ctx context.Context, adm Client, what, topic string,
	query func(context.Context, Broker) ([]T, error),
) ([]T, error) {
	brokers, err := ListRegisteredBrokers(ctx, adm)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(brokers, isFenced) && isFullyLed(ctx, adm, topic) {
		brokers = slices.DeleteFunc(brokers, isFenced)
	}
	return QueryBrokers(ctx, adm, what, brokers, query)
}

// isFullyLed reports whether a topic is known to have no partition without a leader.
func isFullyLed(ctx context.Context, adm Client, topic string) bool {
	meta, err := adm.Metadata(ctx, topic)
	if err != nil {
		return false
	}
	return !slices.ContainsFunc(meta.Topics[topic].Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return p.Leader < 0 })
}

// A route is the broker that is in charge of a key, or why there is none.
type route struct {
	broker Broker
	err    error
}

// noRoute returns the route of a key of which no broker is in charge.
func noRoute(err error) route { return route{Broker{ID: health.None}, err} }

// A scatter requests a value for each of several keys from the broker that is in charge of it: the leader of a partition,
// or the coordinator of a group or transactional ID.
type scatter[K comparable, V any] struct {
	what string // see Missing
	// locate returns a route for each key.
	locate func(context.Context, Client, []K) (map[K]route, error)
	// query returns an outcome for each key. It is called concurrently for different brokers.
	query func(context.Context, Broker, []K) (map[K]outcome[V], error)
}

// run returns the outcome of each key. It locates a key again after a retriable error code. If keys remain unavailable, it
// omits them and returns an *Incomplete. It fails if the first attempt to locate the keys does.
func (s scatter[K, V]) run(ctx context.Context, adm Client, keys []K) (map[K]outcome[V], error) {
	outcomes := make(map[K]outcome[V], len(keys))
	if len(keys) == 0 {
		return outcomes, nil
	}
	ctx, cancel := adm.withStepDeadline(ctx)
	defer cancel()
	routes := make(map[K]route, len(keys))
	var err error
	pending := keys
	retryTransient(ctx, adm, func() bool {
		var located map[K]route
		if located, err = s.locate(ctx, adm, pending); err != nil {
			return false
		}
		maps.Copy(routes, located)
		maps.Copy(outcomes, s.queryAll(ctx, pending, located))
		pending = slices.DeleteFunc(slices.Clone(pending), func(key K) bool {
			return !isTransient(outcomes[key].err) || isUnknownTopic(routes[key].err)
		})
		return len(pending) > 0
	})
	if len(outcomes) == 0 {
		return nil, err
	}
	return outcomes, s.removeUnavailable(keys, routes, outcomes)
}

// isUnknownTopic reports whether a partition does not exist. Kafka counts that error as retriable.
func isUnknownTopic(err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) }

// queryAll queries the keys' brokers concurrently, and returns an outcome for every key.
func (s scatter[K, V]) queryAll(ctx context.Context, keys []K, routes map[K]route) map[K]outcome[V] {
	outcomes := make(map[K]outcome[V], len(keys))
	byBroker := make(map[Broker][]K)
	for _, key := range keys {
		if r := routes[key]; r.err != nil {
			outcomes[key] = outcome[V]{err: r.err}
		} else {
			byBroker[r.broker] = append(byBroker[r.broker], key)
		}
	}
	responses := make(map[Broker]<-chan outcome[map[K]outcome[V]])
	for b, keys := range byBroker {
		responses[b] = start(func() (map[K]outcome[V], error) { return s.query(ctx, b, keys) })
	}
	for b, keys := range byBroker {
		response := <-responses[b]
		for _, key := range keys {
			o, found := response.value[key]
			if !found {
				o.err = cmp.Or(response.err, errOmitted)
			}
			outcomes[key] = o
		}
	}
	return outcomes
}

var errOmitted = errors.New("it is missing from the response")

// removeUnavailable deletes the outcomes of unavailable keys, and returns an *Incomplete that names them, or nil.
func (s scatter[K, V]) removeUnavailable(keys []K, routes map[K]route, outcomes map[K]outcome[V]) error {
	var parts []Missing
	for _, key := range keys {
		err := outcomes[key].err
		if !isUnavailable(err) || isUnknownTopic(routes[key].err) {
			continue
		}
		delete(outcomes, key)
		broker := routes[key].broker.ID
		i := slices.IndexFunc(parts, func(m Missing) bool { return m.Broker == broker && m.err.Error() == err.Error() })
		if i < 0 {
			i = len(parts)
			parts = append(parts, Missing{What: s.what, Broker: broker, err: err})
		}
		switch key := any(key).(type) {
		case string:
			parts[i].Names = append(parts[i].Names, key)
		case health.PartitionID:
			parts[i].Partitions = append(parts[i].Partitions, key)
		}
	}
	slices.SortStableFunc(parts, func(a, b Missing) int { return cmp.Compare(a.Broker, b.Broker) })
	var incomplete Incomplete
	for _, m := range parts {
		incomplete.add(m, m.err)
	}
	return incomplete.Err()
}

// locateLeaders is scatter.locate for partitions.
func locateLeaders(ctx context.Context, adm Client, partitions []health.PartitionID) (map[health.PartitionID]route, error) {
	meta, err := requestMetadata(ctx, adm, slices.Sorted(maps.Keys(groupByTopic(partitions))))
	if err != nil {
		return nil, err
	}
	brokers := make(map[int32]Broker)
	for _, b := range meta.Brokers {
		brokers[b.NodeID] = Broker{ID: b.NodeID, Host: b.Host, Port: b.Port}
	}
	routes := make(map[health.PartitionID]route, len(partitions))
	for _, id := range partitions {
		topic := meta.Topics[id.Topic]
		p, exists := topic.Partitions[id.Partition]
		leader, isLive := brokers[p.Leader]
		switch {
		case !exists:
			routes[id] = noRoute(cmp.Or(topic.Err, error(kerr.UnknownTopicOrPartition)))
		case !isLive:
			routes[id] = noRoute(kerr.LeaderNotAvailable)
		default:
			routes[id] = route{broker: leader}
		}
	}
	return routes, nil
}

func groupByTopic(partitions []health.PartitionID) map[string][]int32 {
	topics := make(map[string][]int32)
	for _, p := range partitions {
		topics[p.Topic] = append(topics[p.Topic], p.Partition)
	}
	return topics
}

// PartitionIDs returns the partitions of a map from topics to partition numbers, in no particular order.
func PartitionIDs(topics map[string][]int32) (ids []health.PartitionID) {
	for topic, partitions := range topics {
		for _, p := range partitions {
			ids = append(ids, health.PartitionID{Topic: topic, Partition: p})
		}
	}
	return ids
}

// The key types of FindCoordinator.
const (
	groupKey       int8 = 0
	transactionKey int8 = 1
)

// locateCoordinators returns scatter.locate for a type of keys.
func locateCoordinators(keyType int8) func(context.Context, Client, []string) (map[string]route, error) {
	return func(ctx context.Context, adm Client, keys []string) (map[string]route, error) {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorType = keyType
		req.CoordinatorKeys = slices.Compact(slices.Sorted(slices.Values(keys)))
		resp, err := req.RequestWith(ctx, adm.AnyBroker())
		if err != nil {
			return nil, err
		}
		routes := make(map[string]route, len(keys))
		for _, key := range keys {
			routes[key] = noRoute(kerr.CoordinatorNotAvailable)
		}
		for _, c := range resp.Coordinators {
			routes[c.Key] = route{broker: Broker{ID: c.NodeID, Host: c.Host, Port: c.Port}}
			if err := kerr.ErrorForCode(c.ErrorCode); err != nil {
				routes[c.Key] = noRoute(err)
			}
		}
		return routes, nil
	}
}

// ListLeaderOffsets returns the offset of each partition at its topic's timestamp, which may be a special one. A partition
// that does not exist, or that ACLs hide, has an error in the result.
//
// It omits the partitions whose leader is unavailable, and then returns an *Incomplete. It fails if no broker responds.
func ListLeaderOffsets(ctx context.Context, adm Client, partitions []health.PartitionID, timestamp func(topic string) int64,
	isolation int8,
) (kadm.ListedOffsets, error) {
	return listLeaderOffsets(ctx, adm, partitions, timestamp, protocol.ListOffsetsRequest{IsolationLevel: isolation})
}

// EstimateLeaderOffsets is ListLeaderOffsets for monitoring. It causes no request to the bucket of tiered storage, and instead
// returns estimates for evicted records. Apache Kafka returns exact results.
func EstimateLeaderOffsets(ctx context.Context, adm Client, partitions []health.PartitionID, timestamp func(topic string) int64) (kadm.ListedOffsets, error) {
	return listLeaderOffsets(ctx, adm, partitions, timestamp, protocol.ListOffsetsRequest{EstimateEvicted: true})
}

// listLeaderOffsets implements ListLeaderOffsets, with requests that have the options of the template.
func listLeaderOffsets(ctx context.Context, adm Client, partitions []health.PartitionID, timestamp func(topic string) int64,
	template protocol.ListOffsetsRequest,
) (kadm.ListedOffsets, error) {
	query := func(ctx context.Context, leader Broker, partitions []health.PartitionID) (map[health.PartitionID]outcome[kadm.ListedOffset], error) {
		req := template
		req.ReplicaId = -1
		req.TimeoutMs = kmsg.NewListOffsetsRequest().TimeoutMillis
		for topic, indexes := range groupByTopic(partitions) {
			t := protocol.ListOffsetsRequestListOffsetsTopic{Name: topic}
			for _, index := range indexes {
				t.Partitions = append(t.Partitions, protocol.ListOffsetsRequestListOffsetsPartition{
					PartitionIndex: index, CurrentLeaderEpoch: -1, Timestamp: timestamp(topic),
				})
			}
			req.Topics = append(req.Topics, t)
		}
		var resp protocol.ListOffsetsResponse
		if err := sendExtended(ctx, adm.ToBroker(leader), &req, &resp); err != nil {
			return nil, err
		}
		outcomes := make(map[health.PartitionID]outcome[kadm.ListedOffset], len(partitions))
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				outcomes[health.PartitionID{Topic: t.Name, Partition: p.PartitionIndex}] = outcome[kadm.ListedOffset]{
					kadm.ListedOffset{Offset: p.Offset, Timestamp: p.Timestamp, LeaderEpoch: p.LeaderEpoch}, kerr.ErrorForCode(p.ErrorCode),
				}
			}
		}
		return outcomes, nil
	}
	distinct := make(map[health.PartitionID]bool, len(partitions)) // a broker rejects duplicates
	for _, id := range partitions {
		distinct[id] = true
	}
	request := scatter[health.PartitionID, kadm.ListedOffset]{"offsets", locateLeaders, query}
	outcomes, err := request.run(ctx, adm, slices.Collect(maps.Keys(distinct)))
	listed := kadm.ListedOffsets{}
	for id, o := range outcomes {
		if listed[id.Topic] == nil {
			listed[id.Topic] = map[int32]kadm.ListedOffset{}
		}
		o.value.Topic, o.value.Partition, o.value.Err = id.Topic, id.Partition, o.err
		listed[id.Topic][id.Partition] = o.value
	}
	return listed, err
}

// At returns the argument of ListLeaderOffsets that selects the same timestamp for all topics.
func At(timestamp int64) func(topic string) int64 { return func(string) int64 { return timestamp } }

// PartitionsOf returns the partitions of topics, in no particular order.
func PartitionsOf(topics kadm.TopicDetails) (ids []health.PartitionID) {
	for name, t := range topics {
		for index := range t.Partitions {
			ids = append(ids, health.PartitionID{Topic: name, Partition: index})
		}
	}
	return ids
}
