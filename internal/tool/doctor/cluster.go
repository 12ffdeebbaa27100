package doctor

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// cluster is the state that several checks read. They do not modify it.
type cluster struct {
	adm client.Client
	opt Options
	now time.Time

	controller int32    // -1 if there is none
	brokers    []broker // the unfenced ones, sorted by ID
	fenced     []int32
	partitions []partition // of the topics that the user may describe, sorted
	// limited is non-nil if the user may not describe the cluster. Topics, groups and transactions that the user may
	// not describe are then likely to exist, and brokers omit them without an error.
	limited error

	health    *client.Health // nil if healthErr is not
	healthErr error

	// These send their requests on the first call.
	balancer func() *balance.Status               // empty if it is unavailable
	model    func() (*client.ClusterModel, error) // see client.Survey
	forecast func() forecast.Result               // of the model; valid only if there is one
}

type broker struct {
	id            int32
	address, rack string
	destination   kmsg.Requestor
}

type partition struct {
	protocol.TopicPartition
	internal      bool
	leader        int32 // -1 if there is none
	replicas, isr []int32
}

func (p *partition) state() client.PartitionState {
	return client.PartitionState{Topic: p.Topic, Partition: p.Partition, Leader: p.leader, Replicas: p.replicas, ISR: p.isr}
}

// partitionArgument returns a partition as the argument of a command that also accepts a topic there. That is its name,
// unless a topic has or may have the same one.
func (c *cluster) partitionArgument(tp protocol.TopicPartition) string {
	name := tp.String()
	_, isTopic := slices.BinarySearchFunc(c.partitions, name, func(p partition, name string) int { return cmp.Compare(p.Topic, name) })
	if c.limited == nil && !isTopic {
		return name
	}
	return tp.Topic + ":" + strconv.Itoa(int(tp.Partition))
}

// topicArgument returns a topic as the argument of a command that also accepts a partition there.
func topicArgument(topic string) string {
	if _, isAmbiguous := client.ParsePartitionName(topic); isAmbiguous {
		return topic + ":all"
	}
	return topic
}

// loadCluster reads the metadata from the first seed broker that responds, because the advertised addresses may be
// wrong. Each seed gets an equal part of the timeout, so one that hangs does not use up the time of the others.
func loadCluster(ctx context.Context, adm client.Client, opt Options) (c *cluster, err error) {
	seeds := adm.Wire.SeedBrokers()
	for _, seed := range seeds {
		attempt, cancel := context.WithTimeout(ctx, opt.Timeout/time.Duration(len(seeds)))
		for range 2 { // the console replaces the seeds of a client that is in use, which closes their connections
			c = &cluster{adm: adm, opt: opt, now: time.Now()}
			err = c.loadMetadata(attempt, seed)
			if err == nil || attempt.Err() != nil || client.IsRejected(err) {
				break
			}
		}
		cancel()
		if err == nil {
			return c, nil
		}
	}
	return nil, err
}

// describeBit is the DESCRIBE operation in a set of authorized operations (KIP-430).
const describeBit = 1 << kmsg.ACLOperationDescribe

// loadMetadata reads the brokers and partitions, and what the user may describe. A cluster without DescribeCluster
// leaves fenced and limited unset.
func (c *cluster) loadMetadata(ctx context.Context, seed *kgo.Broker) error {
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, seed)
	if err != nil {
		return err
	}
	c.controller = meta.ControllerID
	for _, b := range meta.Brokers {
		to := client.Broker{ID: b.NodeID, Host: b.Host, Port: b.Port}
		c.brokers = append(c.brokers, broker{b.NodeID, to.Address(), *cmp.Or(b.Rack, new("")), c.adm.ToBroker(to)})
	}
	slices.SortFunc(c.brokers, func(a, b broker) int { return cmp.Compare(a.id, b.id) })
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			if slices.Contains(p.OfflineReplicas, p.Leader) { // named as leader, but unable to serve
				p.Leader = -1
			}
			tp := protocol.TopicPartition{Topic: *cmp.Or(t.Topic, new("")), Partition: p.Partition}
			c.partitions = append(c.partitions, partition{tp, t.IsInternal, p.Leader, p.Replicas, p.ISR})
		}
	}
	slices.SortFunc(c.partitions, func(a, b partition) int { return a.Compare(b.TopicPartition) })
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true // Metadata omits them (KIP-1073)
	req.IncludeClusterAuthorizedOperations = true
	described, err := req.RequestWith(ctx, seed)
	if err != nil && client.IsUnsupported(err) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, b := range described.Brokers {
		if b.IsFenced {
			c.fenced = append(c.fenced, b.NodeID)
		}
	}
	if described.ClusterAuthorizedOperations&describeBit == 0 {
		c.limited = client.WithMessage(kerr.ClusterAuthorizationFailed, "examined only what this user may describe")
	}
	return nil
}

// shareRequests sets up the requests whose responses several checks need.
func (c *cluster) shareRequests(ctx context.Context) {
	var surveyErr error
	survey := shareResult(func() (model *client.ClusterModel) {
		model, surveyErr = client.Survey(ctx, c.adm)
		return model
	})
	c.model = func() (*client.ClusterModel, error) {
		model := survey()
		return model, surveyErr
	}
	c.forecast = shareResult(func() forecast.Result {
		model, _ := c.model()
		return model.Forecast()
	})
	c.balancer = shareResult(func() (status *balance.Status) {
		if c.controller >= 0 {
			status, _ = client.SendBalancing(ctx, c.adm, balance.Operation{Kind: balance.All, Action: balance.Describe})
		}
		return cmp.Or(status, new(balance.Status))
	})
}

// shareResult is like sync.OnceValue for a function that sends requests. The other callers wait on a channel, because a
// goroutine that waits for a mutex stops the virtual time of a simulation.
func shareResult[T any](f func() T) func() T {
	var result T
	var started atomic.Bool
	done := make(chan struct{})
	return func() T {
		if !started.Swap(true) {
			result = f()
			close(done)
		}
		<-done
		return result
	}
}

// isDown reports whether a broker is fenced, is not registered, or does not respond to the other brokers.
func (c *cluster) isDown(id int32) bool {
	_, found := slices.BinarySearchFunc(c.brokers, id, func(b broker, id int32) int { return cmp.Compare(b.id, id) })
	return !found || c.health != nil && slices.Contains(c.health.BrokersDown, id)
}

// listDismissed returns the fenced brokers whose absence is no fault, because they are decommissioned.
func (c *cluster) listDismissed() []int32 {
	return slices.DeleteFunc(slices.Clone(c.fenced), func(id int32) bool {
		return c.health == nil || slices.Contains(c.health.BrokersDown, id)
	})
}

// onlinePartitions returns the partitions that have a leader, by topic.
func (c *cluster) onlinePartitions() kadm.TopicsSet {
	var set kadm.TopicsSet
	for i := range c.partitions {
		if p := &c.partitions[i]; p.leader >= 0 {
			set.Add(p.Topic, p.Partition)
		}
	}
	return set
}

// queryBrokers calls query for all brokers that are up, concurrently. The results and errors are parallel to c.brokers,
// and zero for the others.
func queryBrokers[T any](c *cluster, query func(broker) (T, error)) (results []T, errs []error) {
	results, errs = make([]T, len(c.brokers)), make([]error, len(c.brokers))
	var wg sync.WaitGroup
	for i, b := range c.brokers {
		if !c.isDown(b.id) {
			wg.Go(func() { results[i], errs[i] = query(b) })
		}
	}
	wg.Wait()
	return results, errs
}

// skipAll records each of errs.
func (r *result) skipAll(errs []error) {
	for _, err := range errs {
		r.skip(err)
	}
}
