package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func listBrokers(ctx context.Context, c *call) ([]client.BrokerListing, error) {
	return client.ListBrokerUsage(ctx, c.adm)
}

// brokerView describes one broker. Its replicas come from the metadata, so they are listed even if it is down.
type brokerView struct {
	client.Broker
	Version  *client.BrokerVersion `json:"version"`  // null if the broker is unavailable
	Replicas []replicaView         `json:"replicas"` // of the topics that the user may describe
}

// replicaView is one replica on a broker.
type replicaView struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Leader    int32  `json:"leader"` // of the partition; -1 if there is none
	InSync    bool   `json:"in_sync"`
}

func describeBroker(ctx context.Context, c *call) (*brokerView, error) {
	broker, err := lookupBroker(ctx, c)
	if err != nil {
		return nil, err
	}
	topics, err := c.adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	view := &brokerView{Broker: broker}
	var ordinary, internal []kadm.TopicDetail
	for _, t := range topics.Sorted() {
		if isInternal(t.Topic) {
			internal = append(internal, t)
		} else {
			ordinary = append(ordinary, t)
		}
	}
	for _, t := range slices.Concat(ordinary, internal) {
		for _, p := range t.Partitions.Sorted() {
			if slices.Contains(p.Replicas, broker.ID) {
				view.Replicas = append(view.Replicas, replicaView{
					Topic: t.Topic, Partition: p.Partition, Leader: p.Leader, InSync: slices.Contains(p.ISR, broker.ID),
				})
			}
		}
	}
	view.Version, err = client.DescribeBrokerVersion(ctx, c.adm, broker)
	return view, err
}

// lookupBroker returns the registered broker that the parameter broker names.
func lookupBroker(ctx context.Context, c *call) (client.Broker, error) {
	id, err := strconv.ParseInt(c.param("broker"), 10, 32)
	if err != nil {
		return client.Broker{}, invalidf("invalid broker ID %q", c.param("broker"))
	}
	brokers, err := client.ListRegisteredBrokers(ctx, c.adm)
	if err != nil {
		return client.Broker{}, err
	}
	for _, b := range brokers {
		if b.ID == int32(id) {
			return b, nil
		}
	}
	return client.Broker{}, statusErrorf(http.StatusNotFound, "the cluster has no broker %d", id)
}

// logDirView is one log directory of a broker.
type logDirView struct {
	Dir      string `json:"dir"`
	Replicas int    `json:"replicas"`
	Bytes    int64  `json:"bytes"`           // of its logs
	Total    *int64 `json:"total"`           // capacity of its disk in bytes; null if not reported
	Usable   *int64 `json:"usable"`          // free bytes; null if not reported
	Error    string `json:"error,omitempty"` // why it is offline
}

func describeLogDirs(ctx context.Context, c *call) ([]logDirView, error) {
	broker, err := lookupBroker(ctx, c)
	if err != nil {
		return nil, err
	}
	dirs, err := client.DescribeLogDirs(ctx, c.adm, []int32{broker.ID}, nil)
	var views []logDirView
	for _, d := range dirs {
		views = append(views, logDirView{
			Dir: d.Dir, Replicas: len(d.Partitions), Bytes: d.Size(), Total: d.Capacity(), Usable: d.Free(dirs), Error: d.Error,
		})
	}
	return views, err
}

func describeBrokerConfigs(ctx context.Context, c *call) ([]configView, error) {
	broker, err := lookupBroker(ctx, c)
	if err != nil {
		return nil, err
	}
	configs, err := client.DescribeConfigsOfBroker(ctx, c.adm, broker)
	return newConfigViews(configs), err
}

// configView is a config of a broker or a topic.
type configView struct {
	client.ConfigEntry
	Readable string `json:"readable,omitempty"` // a duration or a size with its unit
}

func newConfigViews(configs []client.ConfigEntry) []configView {
	views := make([]configView, len(configs))
	for i, e := range configs {
		views[i] = configView{e, client.FormatConfigValue(e.Key, e.ValueText())}
	}
	return views
}
