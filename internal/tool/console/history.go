package console

import (
	"context"
	"strconv"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// describeHistory returns the history of the parameter topic, group or broker, and without any that of the cluster.
func describeHistory(ctx context.Context, c *call) (*client.History, error) {
	q := client.HistoryQuery{Topic: c.param("topic"), Group: c.param("group")}
	broker := c.param("broker")
	if q.Topic != "" && q.Group != "" || broker != "" && q.Topic+q.Group != "" {
		return nil, invalidf("select only one of topic, group and broker")
	}
	if broker != "" {
		id, err := strconv.ParseInt(broker, 10, 32)
		if err != nil {
			return nil, invalidf("invalid broker ID %q", broker)
		}
		q.Broker = new(int32(id))
	}
	return client.DescribeHistory(ctx, c.adm, q)
}
