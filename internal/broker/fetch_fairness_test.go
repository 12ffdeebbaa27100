package broker_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/jockotest"
)

// sessionClient is a consumer that uses a fetch session (KIP-227) and lists its partitions only once.
type sessionClient struct {
	t *testing.T
	*scriptState
	req       *protocol.FetchRequest
	responses [8]int // responses with records, per partition
	errors    [8]int
}

func newSessionClient(t *testing.T, maxBytes, partitionBytes int32, partitions int,
	options ...jockotest.Option,
) *sessionClient {
	c := &sessionClient{t: t, scriptState: &scriptState{
		names:  make(map[string]string),
		broker: jockotest.Start(t, options...),
	}, req: &protocol.FetchRequest{}}
	t.Cleanup(c.disconnect)
	c.req.Default()
	c.req.MinBytes, c.req.MaxBytes, c.req.SessionEpoch = 1, maxBytes, 0
	topic := protocol.FetchRequestFetchTopic{Topic: "t"}
	for i := range partitions {
		topic.Partitions = append(topic.Partitions, fetchPosition(int32(i), partitionBytes))
	}
	c.req.Topics = append(c.req.Topics, topic)
	return c
}

func fetchPosition(i, limit int32) protocol.FetchRequestFetchPartition {
	var p protocol.FetchRequestFetchPartition
	p.Default()
	p.Partition, p.PartitionMaxBytes = i, limit
	return p
}

func (c *sessionClient) create(partitions int32,
	configs ...protocol.CreateTopicsRequestCreatableTopicConfig,
) {
	c.t.Helper()
	req := &protocol.CreateTopicsRequest{}
	req.Default()
	req.Topics = []protocol.CreateTopicsRequestCreatableTopic{{
		Name: "t", NumPartitions: partitions,
		ReplicationFactor: 1, Configs: configs,
	}}
	c.must(c.send(protocol.CreateTopics, 5, req))
}

func (c *sessionClient) must(m protocol.Message, err error) protocol.Message {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	return m
}

// produce appends a batch of one record of size bytes.
func (c *sessionClient) produce(partition int32, size int) {
	c.t.Helper()
	b := record.NewBuilder(record.None, 0)
	b.Append(time.Now().UnixMilli(), nil, bytes.Repeat([]byte{'v'}, size))
	c.produceBatch(partition, b, nil)
}

func (c *sessionClient) produceBatch(partition int32, b *record.Builder, transactionalID *string) {
	c.t.Helper()
	req := &protocol.ProduceRequest{}
	req.Default()
	req.TransactionalId, req.Acks, req.TimeoutMs = transactionalID, -1, 10_000
	req.TopicData = []protocol.ProduceRequestTopicProduceData{{
		Name: "t",
		PartitionData: []protocol.ProduceRequestPartitionProduceData{
			{Index: partition, Records: b.Build()},
		},
	}}
	c.must(c.send(protocol.Produce, 8, req))
}

// fetch sends one request and returns the partitions that had records.
func (c *sessionClient) fetch() (got []int32) {
	c.t.Helper()
	m := c.must(c.send(protocol.Fetch, 11, c.req)).(*protocol.FetchResponse)
	if m.ErrorCode != 0 {
		c.t.Fatal(protocol.Error(m.ErrorCode))
	}
	c.req.SessionId, c.req.SessionEpoch, c.req.Topics = m.SessionId, c.req.SessionEpoch+1, nil
	for _, t := range m.Responses {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				c.errors[p.PartitionIndex]++
			}
			if n := p.Records.Size(); n > 0 {
				got = append(got, p.PartitionIndex)
				c.responses[p.PartitionIndex]++
			}
		}
	}
	return got
}

// A response has room for one batch, and four partitions have one each. Every partition is served once before any is
// served again.
func TestSessionRotatesPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSessionClient(t, 1, 1<<20, 4)
		c.create(4)
		for i := range int32(4) {
			c.produce(i, 1000)
		}
		for range 3 {
			seen := make(map[int32]bool)
			for range 4 {
				got := c.fetch()
				if len(got) != 1 || seen[got[0]] {
					t.Fatalf("got partitions %v after %v, want one new partition", got, seen)
				}
				seen[got[0]] = true
			}
		}
	})
}

// A partition's error is repeated in every response until the partition has records.
func TestSessionRepeatsErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newSessionClient(t, 1<<20, 1<<20, 2)
		for n := range 3 {
			c.fetch()
			if c.errors[0] != n+1 || c.errors[1] != n+1 {
				t.Fatalf("after %d fetches: got error counts %v, want one per fetch", n+1, c.errors[:2])
			}
		}
		c.create(2)
		c.produce(1, 10)
		if got := c.fetch(); len(got) != 1 || got[0] != 1 {
			t.Errorf("after creating the topic, got records of partitions %v, want 1", got)
		}
	})
}

// A response that cannot grow is sent immediately, not after the client's one-minute wait.
func TestMinBytesCountsAvailableBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tests := map[string]struct{ minBytes, maxBytes, partition int32 }{
			"the partition's limit": {100_000, 10_000_000, 100_000},
			"the response's limit":  {150_000, 70_000, 100_000},
		}
		for name, test := range tests {
			c := newSessionClient(t, test.maxBytes, test.partition, 1)
			c.create(1)
			for range 5 {
				c.produce(0, 30_000)
			}
			c.req.MinBytes, c.req.MaxWaitMs = test.minBytes, 60_000
			if got := c.fetch(); len(got) != 1 {
				t.Errorf("%s: no records", name)
			}
		}
	})
}

// A fetch from before the last segment responds immediately, however little it reads.
func TestMinBytesIgnoredBeforeLastSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size := "1048576"
		c := newSessionClient(t, 10_000_000, 10_000_000, 1)
		c.create(1, protocol.CreateTopicsRequestCreatableTopicConfig{
			Name:  "segment.bytes",
			Value: &size,
		})
		for range 2 {
			c.produce(0, 600_000)
		}
		c.req.MinBytes, c.req.MaxWaitMs = 50_000_000, 60_000
		if got := c.fetch(); len(got) != 1 {
			t.Error("no records")
		}
	})
}

// For read_committed, neither the records of an open transaction nor their segment count toward min.bytes.
func TestMinBytesCountsToTheLastStableOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for isolation, wait := range []time.Duration{0, 500 * time.Millisecond} {
			c := newSessionClient(t, 10_000_000, 100_000, 1,
				jockotest.Config("transaction.partition.verification.enable", "false"))
			id, size := "x", "1048576"
			c.create(1, protocol.CreateTopicsRequestCreatableTopicConfig{
				Name:  "segment.bytes",
				Value: &size,
			})
			c.produce(0, 10_000)
			for sequence := range int32(2) { // the second is in a new segment
				b := record.NewBuilder(record.None, 0)
				b.SetProducer(1, 0, sequence, true)
				b.Append(time.Now().UnixMilli(), nil, make([]byte, 600_000))
				c.produceBatch(0, b, &id)
			}
			c.req.MinBytes, c.req.MaxWaitMs, c.req.IsolationLevel = 40_000, 60_000, int8(isolation)
			if wait > 0 {
				c.req.MaxWaitMs = int32(wait.Milliseconds())
			}
			start := time.Now()
			if got := c.fetch(); len(got) != 1 || time.Since(start) < wait {
				t.Errorf("isolation level %d: got records from %v after %v, want one partition after the full wait", isolation, got,
					time.Since(start))
			}
		}
	})
}
