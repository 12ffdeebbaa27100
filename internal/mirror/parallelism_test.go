package mirror_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/mirrorverify"
)

const (
	backlogRecords, backlogRecordBytes = 960, 100_000
	maxConnections                     = 8
	// oneConnectionRate is a window of the in-memory network in each delay of side.throttle, in bytes per second.
	oneConnectionRate = 256 << 10 * 1000 / 80
)

// fillDistantBacklog writes 96 MB to 24 partitions, behind a link on which only the round trip limits a connection.
func (s *side) fillDistantBacklog() {
	s.fillBacklog("t", 24)
	s.throttle(1_000_000_000)
}

func (s *side) fillBacklog(topic string, partitions int) {
	s.CreateTopic(topic, partitions)
	var records []*kgo.Record
	value := make([]byte, backlogRecordBytes)
	for i := range backlogRecords {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: value})
	}
	cl := s.newClient(kgo.ProducerBatchMaxBytes(backlogRecordBytes + 16<<10))
	s.must(cl.ProduceSync(s.t.Context(), records...).FirstErr())
	cl.Close()
}

// copyBacklog creates the mirror, and returns the rate of its copy in bytes per second.
func (s *side) copyBacklog(source *side, edits ...func(*request)) float64 {
	began := time.Now()
	s.do(protocol.MirrorCreate, append(edits, from(source))...)
	time.Sleep(2 * time.Second) // until the topic exists
	s.awaitHealthy(2*time.Minute, func() bool { return s.countRecords("t") == backlogRecords })
	return backlogRecords * backlogRecordBytes / time.Since(began).Seconds()
}

func (s *side) countConnections() int {
	conn, err := s.Dial(s.t.Context(), "tcp", s.Addr())
	s.must(err)
	defer conn.Close()
	return virtualnet.CountConnections(conn) - 1
}

func TestLaggingCopyUsesSeveralConnections(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.fillDistantBacklog()
		if rate := local.copyBacklog(source); rate < 5*oneConnectionRate/2 { // It begins with one connection.
			t.Errorf("copied %.0f bytes per second, and one connection carries %d", rate, oneConnectionRate)
		}
		source.expectAllConnections()

		source.produce("t", "a")
		settle()
		results, err := mirrorverify.Verify(t.Context(), client.Wrap(source.wire), client.Wrap(local.wire), local.status().Topics, new(mirrorverify.Progress))
		local.must(err)
		var identical int64
		for _, partition := range results {
			identical += partition.Identical
		}
		expect(t, "identical records", identical, backlogRecords+1)
	})
}

func TestConnectionsShareTheRateLimit(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		const limit = 3 * oneConnectionRate / 2
		source.fillDistantBacklog()
		if rate := local.copyBacklog(source, func(r *request) { r.RateLimit = limit }); rate > limit || rate < limit*3/4 {
			t.Errorf("copied %.0f bytes per second under a limit of %d", rate, limit)
		}
	})
}

func TestSourceRejectsFurtherConnections(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.fillDistantBacklog()
		local.do(protocol.MirrorCreate, from(source), func(r *request) { r.RateLimit = 100_000 })
		settle()
		limit := kadm.AlterConfig{Name: "max.connections.per.ip", Value: new(fmt.Sprint(source.countConnections() + 2))}
		source.mustDo(source.adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{limit}))
		local.do(protocol.MirrorAlter, func(r *request) { r.RateLimit = 0 })
		local.awaitHealthy(time.Minute, func() bool { return local.countRecords("t") == backlogRecords })
	})
}

// expectAllConnections checks that the mirror uses as many connections as it may, and closes them once it has caught up. The
// source also has a few connections that do not fetch.
func (s *side) expectAllConnections() {
	s.t.Helper()
	whileLagging := s.countConnections()
	time.Sleep(5 * time.Minute)
	if after := s.countConnections(); whileLagging <= maxConnections || after > maxConnections/2 {
		s.t.Errorf("the source had %d connections while the copy lagged, and has %d after it has caught up", whileLagging, after)
	}
}

// The link carries 10 Mbit/s, and a small topic is written beside the backlog.
func TestSlowLinkKeepsOtherTopicsRecent(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.fillBacklog("t", 24)
		source.CreateTopic("live", 1)
		producer := source.newClient()
		source.must(source.send(producer, "live", "a")) // It connects before the link is throttled.
		source.throttle(1_250_000)
		local.mirror(source)
		for count := int64(2); local.countRecords("t") < backlogRecords; count++ {
			source.must(source.send(producer, "live", "a"))
			local.awaitHealthy(8*time.Second, func() bool { return local.countRecords("live") == count })
		}
	})
}

func TestMorePartitionsGetMoreConnections(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.fillBacklog("narrow", 2)
		source.fillDistantBacklog()
		local.do(protocol.MirrorCreate, from(source), func(r *request) { r.IncludeTopics = []string{"narrow"} })
		time.Sleep(5 * time.Second)
		local.do(protocol.MirrorAlter, func(r *request) { r.IncludeTopics = []string{"narrow", "t"} })
		settle()
		source.expectAllConnections()
	})
}

func TestLoweredRateLimitCopiesSteadily(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.fillDistantBacklog()
		local.do(protocol.MirrorCreate, from(source))
		time.Sleep(5 * time.Second)
		local.do(protocol.MirrorAlter, func(r *request) { r.RateLimit = 200_000 })
		time.Sleep(2 * time.Second)
		for range 10 {
			before := local.countRecords("t")
			time.Sleep(2 * time.Second)
			if copied := local.countRecords("t") - before; copied < 2 || copied > 6 {
				t.Fatalf("copied %d records in two seconds, want about 4", copied)
			}
		}
	})
}
