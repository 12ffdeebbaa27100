package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// quotaClient returns a client of the first machine, which is closed at the end of the test.
func (c *Cluster) quotaClient(opts ...kgo.Opt) *kgo.Client {
	cl := c.Client(c.Machines[:1], opts...)
	c.t.Cleanup(cl.Close)
	return cl
}

// setQuota sets a quota for a client ID on all brokers.
func setQuota(t *testing.T, adm *kadm.Client, clientID, key string, value float64) {
	t.Helper()
	altered, err := adm.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &clientID}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: key, Value: value}},
	}})
	if err != nil || altered[0].Err != nil {
		t.Fatal(err, altered)
	}
	time.Sleep(time.Second)
}

// checkRate runs step in a loop on several goroutines. After the burst, the bytes that it returns must add up to want
// per second, within 10 %.
func checkRate(t *testing.T, want float64, clients int, step func(ctx context.Context, client int) int) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var total atomic.Int64
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			for ctx.Err() == nil && total.Load() < int64(1000*want) {
				total.Add(int64(step(ctx, i)))
			}
		})
	}
	time.Sleep(20 * time.Second)
	before := total.Load()
	time.Sleep(200 * time.Second)
	got := float64(total.Load()-before) / 200
	cancel()
	wg.Wait()
	if math.Abs(got/want-1) > 0.1 {
		t.Errorf("got %.0f bytes/s, want %.0f", got, want)
	}
}

func TestByteRateQuotas(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 2, func(t *testing.T, c *Cluster) {
		connect := func(id string, opts ...kgo.Opt) *kgo.Client {
			return c.quotaClient(append(opts, kgo.ClientID(id), kgo.DefaultProduceTopic("t"),
				kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))...)
		}
		adm := kadm.NewClient(connect("admin"))
		if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		setQuota(t, adm, "app", "producer_byte_rate", 20_000)
		setQuota(t, adm, "app", "consumer_byte_rate", 10_000)

		producers := []*kgo.Client{connect("app"), connect("app"), connect("app")}
		checkRate(t, 20_000, len(producers), func(ctx context.Context, i int) int {
			if producers[i].ProduceSync(ctx, &kgo.Record{Value: make([]byte, 10_000)}).FirstErr() != nil {
				return 0
			}
			return 10_000
		})

		consume := func(ctx context.Context, cl *kgo.Client) (bytes int) {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { bytes += len(r.Value) })
			return bytes
		}
		consumers := []*kgo.Client{connect("app", kgo.ConsumeTopics("t")), connect("app", kgo.ConsumeTopics("t"))}
		checkRate(t, 10_000, len(consumers), func(ctx context.Context, i int) int { return consume(ctx, consumers[i]) })
		for _, cl := range consumers {
			cl.Close()
		}

		// A consumer cannot evade its quota by reconnecting.
		checkRate(t, 10_000, 1, func(ctx context.Context, _ int) int {
			cl := connect("app", kgo.ConsumeTopics("t"))
			defer cl.Close()
			ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			return consume(ctx, cl)
		})

		start, other := time.Now(), connect("other", kgo.ConsumeTopics("t"))
		for bytes := 0; bytes < 4_000_000; {
			bytes += consume(t.Context(), other)
		}
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("a client without a quota took %v to consume", took)
		}
	})
}

func TestMutationQuota(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 2, func(t *testing.T, c *Cluster) {
		adm := kadm.NewClient(c.quotaClient())
		setQuota(t, adm, "app", "controller_mutation_rate", 1) // a burst of 11 partitions
		// Each request uses a new connection, because the previous one is paused.
		create := func(partitions int32, replicas int16, topics ...string) *kmsg.CreateTopicsResponse {
			req := kmsg.NewPtrCreateTopicsRequest()
			for _, name := range topics {
				req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
					Topic: name, NumPartitions: partitions, ReplicationFactor: replicas,
				})
			}
			resp, err := req.RequestWith(t.Context(), c.quotaClient(kgo.ClientID("app")))
			if err != nil {
				t.Fatal(err)
			}
			return resp
		}
		if resp := create(100, 3, "invalid"); resp.ThrottleMillis != 0 {
			t.Errorf("a rejected topic was charged: throttled for %d ms", resp.ThrottleMillis)
		}
		resp := create(20, 1, "a", "b")
		got := make(map[string]int16)
		for _, topic := range resp.Topics {
			got[topic.Topic] = topic.ErrorCode
		}
		if fmt.Sprint(got) != "map[a:0 b:89]" || resp.ThrottleMillis < 8000 || resp.ThrottleMillis > 9000 {
			t.Errorf("got error codes %v and %d ms, want THROTTLING_QUOTA_EXCEEDED for b and 9 s", got, resp.ThrottleMillis)
		}
		app := func() *kadm.Client { return kadm.NewClient(c.quotaClient(kgo.ClientID("app"))) }
		added, err := app().CreatePartitions(t.Context(), 1, "a")
		if err != nil || !errors.Is(added["a"].Err, kerr.ThrottlingQuotaExceeded) {
			t.Errorf("CreatePartitions: got %v, %v, want THROTTLING_QUOTA_EXCEEDED", added, err)
		}
		if _, err := app().DeleteTopic(t.Context(), "a"); !errors.Is(err, kerr.ThrottlingQuotaExceeded) {
			t.Errorf("DeleteTopics: got %v, want THROTTLING_QUOTA_EXCEEDED", err)
		}
		time.Sleep(9 * time.Second)
		if _, err := app().DeleteTopic(t.Context(), "a"); err != nil {
			t.Errorf("DeleteTopics after the throttle time: %v", err)
		}
		time.Sleep(time.Minute)
		if resp := create(20, 1, "c"); resp.Topics[0].ErrorCode != 0 || resp.ThrottleMillis != 0 {
			t.Errorf("a topic that exceeds the burst: got %+v, want neither an error nor a throttle time", resp)
		}
		// A client that does not know THROTTLING_QUOTA_EXCEEDED can only be delayed.
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.TopicNames = []string{"c"}
		for _, exists := range []bool{true, false} {
			resp, err := req.RequestWith(t.Context(), c.quotaClient(kgo.ClientID("app"), kgo.MaxVersions(kversion.V2_6_0())))
			if err != nil || (resp.Topics[0].ErrorCode == 0) != exists || (resp.ThrottleMillis > 0) != exists {
				t.Errorf("DeleteTopics v4: got %+v, %v, want deleted and throttled: %v", resp, err, exists)
			}
		}
	})
}

func TestConnectionCreationRate(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 2, func(t *testing.T, c *Cluster) {
		adm := kadm.NewClient(c.quotaClient())
		altered, err := adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{
			{Name: "max.connection.creation.rate", Value: new("2")},
		})
		if err != nil || altered[0].Err != nil {
			t.Fatal(err, altered)
		}
		time.Sleep(time.Second)
		start := time.Now()
		for range 60 { // a burst of 20, then 20 s
			cl := c.quotaClient()
			if err := cl.Ping(t.Context()); err != nil {
				t.Fatal(err)
			}
			cl.Close()
		}
		if took := time.Since(start); took < 18*time.Second || took > 22*time.Second {
			t.Errorf("60 connections took %v, want 20s", took)
		}
	})
}
