package node

import (
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/history"
	"github.com/travisjeffery/jocko/internal/monitor/lag"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// newGroups creates the group coordinator.
func (n *Node) newGroups() *group.Coordinator {
	counts := new(metrics.Groups)
	n.metrics.GroupCoordinator(counts, group.Kinds()...)
	c := group.New(group.Options{
		Store: n.store, NewID: n.newID, Now: n.env.Now, ExpiryTime: n.clock.Now, Logger: n.env.Logger, Tenants: n.tenants,
		Log:     n.internalLog(group.Topic),
		Config:  n.current.Load,
		Metrics: counts, Offsets: n.metrics.Offsets(n.measureLag), ShareState: n.shareState,
	})
	n.registerLoadMetrics("group", c.Runtime)
	return c
}

// newTransactions creates the transaction coordinator.
func (n *Node) newTransactions(ids *controller.ProducerIDs) *txn.Coordinator {
	c := txn.New(txn.Options{
		Store: n.store, Config: n.current.Load,
		Log:           n.internalLog(txn.Topic),
		NewProducerID: ids.Next,
		WriteMarkers:  txn.NewMarkerClient(n.store, n.transport).Write,
		Metrics:       n.metrics, Now: n.env.Now, ExpiryTime: n.clock.Now, Logger: n.env.Logger, Tenants: n.tenants,
	})
	n.transport.Handle(protocol.HoldCommits, c.HandleHoldCommits)
	n.registerLoadMetrics("transaction", c.Runtime)
	return c
}

// newShareCoordinator creates the share coordinator and the client for all share coordinators.
func (n *Node) newShareCoordinator() (*share.Coordinator, *share.Client) {
	c := share.New(share.Options{
		Store: n.store, Config: n.current.Load, Now: n.env.Now, Logger: n.env.Logger, Tenants: n.tenants,
		Log: n.internalLog(share.Topic),
		Prune: func(index int32, offset record.Offset) error {
			p, err := n.replicas.ByName(share.Topic, index)
			if err == nil {
				_, err = p.DeleteRecords(offset)
			}
			return err
		},
	})
	n.registerLoadMetrics("share", c.Runtime)
	return c, share.NewClient(n.store, n.transport, func(ctx context.Context) error {
		return n.broker.CreateShareStateTopic(ctx)
	})
}

// internalLog returns a function that looks up the local replicas of a coordinator's topic.
func (n *Node) internalLog(topic string) func(int32) (coordinator.Log, error) {
	return func(index int32) (coordinator.Log, error) {
		p, err := n.replicas.ByName(topic, index)
		if err != nil {
			return nil, err
		}
		return p, nil
	}
}

// registerLoadMetrics exports a coordinator's progress in loading its state.
func (n *Node) registerLoadMetrics(name string, rt *coordinator.Runtime) {
	n.metrics.Collect(func(emit metrics.Emit) {
		l := rt.Loads()
		emit(metrics.CoordinatorLoading, float64(l.Loading), name)
		emit(metrics.CoordinatorLoadedBytes, float64(l.Bytes), name)
		emit(metrics.CoordinatorLoadDuration, l.Slowest.Seconds(), name)
	})
}

// newLagMeter creates the meter and registers its handler.
func (n *Node) newLagMeter() *lag.Meter {
	m := lag.New(lag.Options{
		Store: n.store, Nodes: n.transport, Replicas: n.replicas, Groups: n.groups, ShareState: n.shareState, Now: n.env.Now,
	})
	m.Register(n.transport)
	return m
}

// measureLag measures the lag for a scrape. The admin listener may serve one before the meter exists.
func (n *Node) measureLag() metrics.Lags {
	meter := n.lag.Load()
	if meter == nil {
		return metrics.ListedLags()
	}
	return meter.Measure(context.Background(), true)
}

// describeCluster collects the state for kafka_exporter's metrics. It fails if this node's metadata cannot be trusted.
func (n *Node) describeCluster(ctx context.Context) (*metrics.Cluster, error) {
	switch {
	case n.role == config.ControllerOnly:
		return nil, errors.New("this node is a dedicated controller: scrape a broker")
	case !n.serving.Load():
		return nil, errors.New("broker is starting")
	case n.metadataOutdated():
		return nil, errors.New("the cluster continues without this node, which does not receive its metadata")
	}
	listener := n.endpoints.Listen[n.endpoints.InterBrokerIndex()]
	return n.lag.Load().DescribeCluster(ctx, listener.Name), nil
}

// newHistory creates the recorder of the history. Its lag has no ages, so sampling reads no log.
func (n *Node) newHistory() *history.Recorder {
	meter := n.lag.Load()
	return history.New(history.Options{
		Metrics: n.metrics, MeasureLag: func(ctx context.Context) metrics.Lags { return meter.Measure(ctx, false) },
	})
}
