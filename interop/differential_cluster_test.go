//go:build differential

package interop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// startFirstOfThree starts three brokers and returns broker 1, which is compared with a single Kafka.
// The other two are cordoned, so broker 1 has all partitions and all coordinators.
// One of the other two is the active controller, so broker 1 forwards every change.
func startFirstOfThree(t *testing.T, opt brokers.Options) *brokers.Broker {
	t.Helper()
	maps.Copy(opt.Config, oneReplica)
	all, err := brokers.StartCluster(t.Context(), brokers.Jocko, 3, opt)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range all {
		t.Cleanup(b.Kill)
	}
	first := brokerOne(t, all)
	for activeController(t, first) == 1 {
		if err := errors.Join(first.Stop(), first.Restart(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() {
		if activeController(t, first) == 1 {
			t.Error("broker 1 became the active controller, so it stopped forwarding")
		}
	})
	cordonOthers(t, first)
	return first
}

// requestUntil retries a request for up to a minute until check accepts the response. It can be called from a
// cleanup.
func requestUntil[R kmsg.Response](t *testing.T, b *brokers.Broker, req kmsg.Request, check func(R) error) (resp R) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	err := wire.Retry(ctx, b.Addr, func(c *wire.Conn) (bool, error) {
		msg, err := c.Do(req)
		if err == nil {
			resp = msg.(R)
			err = check(resp)
		}
		return err != nil, err
	})
	if err != nil {
		t.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	return resp
}

// brokerOne returns the broker with the id 1.
func brokerOne(t *testing.T, all []*brokers.Broker) *brokers.Broker {
	t.Helper()
	resp := requestUntil(t, all[0], kmsg.NewPtrMetadataRequest(), func(*kmsg.MetadataResponse) error { return nil })
	for _, known := range resp.Brokers {
		for _, b := range all {
			if known.NodeID == 1 && strings.HasSuffix(b.Addr, fmt.Sprint(":", known.Port)) {
				return b
			}
		}
	}
	t.Fatalf("no broker with ID 1 in %v", resp.Brokers)
	return nil
}

// activeController returns the leader of the metadata log.
func activeController(t *testing.T, b *brokers.Broker) int32 {
	t.Helper()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
	}
	return requestUntil(t, b, req, func(r *kmsg.DescribeQuorumResponse) error {
		if r.ErrorCode != 0 {
			return kerr.ErrorForCode(r.ErrorCode)
		}
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	}).Topics[0].Partitions[0].LeaderID
}

// cordonOthers cordons brokers 2 and 3, and blocks until the controller can place only one replica.
func cordonOthers(t *testing.T, first *brokers.Broker) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(first.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	resps, err := kadm.NewClient(cl).AlterBrokerConfigs(t.Context(),
		[]kadm.AlterConfig{{Op: kadm.SetConfig, Name: "cordoned.log.dirs", Value: kmsg.StringPtr("*")}}, 2, 3)
	if err != nil || resps[0].Err != nil || resps[1].Err != nil {
		t.Fatal(err, resps)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.ValidateOnly = 5, true
	req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "two", NumPartitions: 1, ReplicationFactor: 2}}
	requestUntil(t, first, req, func(r *kmsg.CreateTopicsResponse) error {
		if code := r.Topics[0].ErrorCode; code != kerr.InvalidReplicationFactor.Code {
			return fmt.Errorf("a topic with two replicas gets the code %d", code)
		}
		return nil
	})
}
