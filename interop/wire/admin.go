package wire

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateTopic creates a topic with replication factor 1 and waits until every partition serves requests. It retries
// while the broker is not ready, until ctx ends.
func CreateTopic(ctx context.Context, addr, topic string, partitions int32,
	configs map[string]string,
) error {
	return CreateReplicated(ctx, addr, topic, partitions, 1, configs)
}

// CreateReplicated is like CreateTopic with the given replication factor.
func CreateReplicated(ctx context.Context, addr, topic string, partitions int32, replicas int16,
	configs map[string]string,
) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.SetVersion(5)
	req.TimeoutMillis = 60_000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = topic, partitions, replicas
	for _, k := range slices.Sorted(maps.Keys(configs)) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = k, kmsg.StringPtr(configs[k])
		t.Configs = append(t.Configs, c)
	}
	req.Topics = append(req.Topics, t)
	attempts := 0
	err := Retry(ctx, addr, func(c *Conn) (bool, error) {
		c.Timeout = time.Minute
		attempts++
		resp, err := c.Do(req)
		if err != nil {
			return true, err
		}
		rt := resp.(*kmsg.CreateTopicsResponse).Topics[0]
		if rt.ErrorCode == kerr.TopicAlreadyExists.Code && attempts > 1 {
			return false, nil
		}
		return kerr.IsRetriable(kerr.ErrorForCode(rt.ErrorCode)), kerr.ErrorForCode(rt.ErrorCode)
	})
	if err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	_, err = EndOffsets(ctx, addr, topic, partitions)
	return err
}

// DeleteTopic deletes a topic.
func DeleteTopic(ctx context.Context, addr, topic string) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.SetVersion(4)
	req.TimeoutMillis = 60_000
	req.TopicNames = []string{topic}
	return Retry(ctx, addr, func(c *Conn) (bool, error) {
		resp, err := c.Do(req)
		if err != nil {
			return true, err
		}
		err = kerr.ErrorForCode(resp.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
		return kerr.IsRetriable(err), err
	})
}

// EndOffsets returns the end offsets of partitions 0 to n-1, waiting until all are available.
func EndOffsets(ctx context.Context, addr, topic string, n int32) ([]int64, error) {
	return Offsets(ctx, addr, topic, n, -1)
}

// Offsets sends ListOffsets to the leaders of partitions 0 to n-1 and returns their offsets for timestamp, which may
// be a sentinel value.
func Offsets(ctx context.Context, addr, topic string, n int32, timestamp int64) ([]int64, error) {
	leaders, err := Leaders(ctx, addr, topic, n)
	if err != nil {
		return nil, err
	}
	offsets := make([]int64, n)
	for _, leader := range slices.Compact(slices.Sorted(slices.Values(leaders))) {
		req := kmsg.NewPtrListOffsetsRequest()
		req.SetVersion(8)
		req.ReplicaID = -1
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = topic
		for i, addrOfLeader := range leaders {
			if addrOfLeader != leader {
				continue
			}
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp, p.CurrentLeaderEpoch = int32(i), timestamp, -1
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
		if err := listOffsets(ctx, leader, req, offsets); err != nil {
			return nil, fmt.Errorf("list offsets of %s: %w", topic, err)
		}
	}
	return offsets, nil
}

// listOffsets sends req to one broker and stores the results in offsets, indexed by partition.
func listOffsets(ctx context.Context, addr string, req *kmsg.ListOffsetsRequest,
	offsets []int64,
) error {
	return Retry(ctx, addr, func(c *Conn) (bool, error) {
		resp, err := c.Do(req)
		if err != nil {
			return true, err
		}
		for _, p := range resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return kerr.IsRetriable(err), err
			}
			offsets[p.Partition] = p.Offset
		}
		return false, nil
	})
}

// Leaders returns the addresses of the leaders of partitions 0 to n-1, waiting until each has one.
func Leaders(ctx context.Context, addr, topic string, n int32) ([]string, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(8)
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	req.Topics = append(req.Topics, t)
	leaders := make([]string, n)
	err := Retry(ctx, addr, func(c *Conn) (bool, error) {
		resp, err := c.Do(req)
		if err != nil {
			return true, err
		}
		m := resp.(*kmsg.MetadataResponse)
		addrs := make(map[int32]string)
		for _, b := range m.Brokers {
			addrs[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		}
		clear(leaders)
		for _, p := range m.Topics[0].Partitions {
			if p.Partition < n {
				leaders[p.Partition] = addrs[p.Leader]
			}
		}
		if slices.Contains(leaders, "") {
			return true, kerr.LeaderNotAvailable
		}
		return false, nil
	})
	if err != nil {
		return nil, fmt.Errorf("leaders of %s: %w", topic, err)
	}
	return leaders, nil
}

// Retry calls f until it succeeds, reports that the error is not retriable, or ctx ends. It reconnects after a
// connection error.
func Retry(ctx context.Context, addr string, f func(c *Conn) (retry bool, err error)) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	var c *Conn
	defer func() {
		if c != nil {
			c.Close()
		}
	}()
	backoff := time.NewTicker(2 * time.Millisecond)
	defer backoff.Stop()
	for {
		var err error
		retry := true
		if c == nil {
			c, err = Dial(addr)
		}
		if err == nil {
			if retry, err = f(c); err == nil {
				return nil
			}
		}
		if !retry {
			return err
		}
		if c != nil && kerr.TypedErrorForCode(codeOf(err)) == nil {
			c.Close()
			c = nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w; last attempt: %w", ctx.Err(), err)
		case <-backoff.C:
		}
	}
}

// codeOf returns the Kafka error code of err, or 0 if err is not a Kafka error.
func codeOf(err error) int16 {
	if ke, ok := err.(*kerr.Error); ok { //nolint:errorlint // kerr's errors are never wrapped here
		return ke.Code
	}
	return 0
}
