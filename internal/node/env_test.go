package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestSameSeedGeneratesSameIDs compares the IDs of nodes started with equal and different seeds.
func TestSameSeedGeneratesSameIDs(t *testing.T) {
	generateIDs := func(seed uint64) []string {
		env := Env{Rand: rand.New(rand.NewPCG(seed, seed))}
		n := run(t, env, config.Map{"log.dirs": "/a,/b", "metadata.log.dir": "/m"})
		ids := []string{"cluster " + n.ClusterID()}
		adm := kadm.NewClient(client(t, n))
		for i := range 3 {
			topic, err := adm.CreateTopic(testContext(t), 1, 1, nil, fmt.Sprint("t", i))
			if err != nil {
				t.Fatal(err)
			}
			// The last four bytes are the metadata index, which depends on when directory assignments are committed.
			ids = append(ids, fmt.Sprintf("topic %x", topic.ID[:12]))
		}
		for _, d := range n.raft.Image().Broker(n.store.Self()).Dirs {
			ids = append(ids, "directory "+d.String())
		}
		ids = append(ids, "server "+n.raft.Status().Voters[0].DirectoryID.String())
		ids = append(ids, "incarnation "+n.raft.Image().Broker(n.store.Self()).Incarnation.String())
		session := fetchSession(t, n, "t0")
		ids = append(ids, fmt.Sprint("session ", session))
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
		return ids
	}
	first, again, other := generateIDs(7), generateIDs(7), generateIDs(8)
	for i, id := range first {
		if again[i] != id {
			t.Errorf("same seed generated %s and %s", id, again[i])
		}
		if slices.Contains(other, id) {
			t.Errorf("different seed also generated %s", id)
		}
	}
}

// fetchSession creates a fetch session for a topic and returns its ID.
func fetchSession(t *testing.T, n *runningNode, topic string) int32 {
	t.Helper()
	rq := kmsg.NewPtrFetchRequest()
	rq.Version, rq.MaxBytes, rq.SessionEpoch = 12, 1<<20, 0
	ft := kmsg.NewFetchRequestTopic()
	ft.Topic = topic
	ft.TopicID = [16]byte(n.raft.Image().Topic(topic).ID)
	fp := kmsg.NewFetchRequestTopicPartition()
	fp.PartitionMaxBytes = 1 << 20
	ft.Partitions = append(ft.Partitions, fp)
	rq.Topics = append(rq.Topics, ft)
	rsp, err := client(t, n).Request(testContext(t), rq)
	if err != nil {
		t.Fatal(err)
	}
	id := rsp.(*kmsg.FetchResponse).SessionID
	if id == 0 {
		t.Fatalf("no session: %+v", rsp)
	}
	return id
}

// Drawing from one random stream must not affect another.
func TestStreamsAreIndependent(t *testing.T) {
	a, b := newRandom(rand.New(rand.NewPCG(1, 2))), newRandom(rand.New(rand.NewPCG(1, 2)))
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 1000 {
				a.dirs.Uint64()
				a.placement.IntN(3)
			}
		})
	}
	all.Wait()
	if x, y := protocol.RandomUUID(a.ids), protocol.RandomUUID(b.ids); x != y {
		t.Errorf("got %s, but %s after drawing from another stream; want the same UUID", y, x)
	}
	if a.sessions.Uint64() == b.ids.Uint64() {
		t.Error("two random streams produced the same value")
	}
}

// The receiver in this test is reachable only through Env.Dial.
func TestClientMetricsAreDialledThroughEnv(t *testing.T) {
	received := make(chan string, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, rq *http.Request) {
		received <- rq.URL.Path
	}))
	defer receiver.Close()
	var dialled atomic.Value
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		dialled.Store(addr)
		return new(net.Dialer).DialContext(ctx, network, receiver.Listener.Addr().String())
	}
	n := run(t, Env{Dial: dial}, config.Map{
		"client.telemetry.otlp.endpoint": "http://receiver.invalid:4318/v1/metrics",
	})
	pushTelemetry(t, n)
	if path := <-received; path != "/v1/metrics" {
		t.Errorf("received at %s", path)
	}
	if addr, _ := dialled.Load().(string); !strings.HasPrefix(addr, "receiver.invalid:") {
		t.Errorf("dialled %q", addr)
	}
}

// pushTelemetry subscribes a client and pushes some of its metrics.
func pushTelemetry(t *testing.T, n *runningNode) {
	t.Helper()
	cl := client(t, n)
	request := func(rq kmsg.Request) kmsg.Response {
		rsp, err := cl.Request(testContext(t), rq)
		if err != nil {
			t.Fatal(err)
		}
		return rsp
	}
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeClientMetrics, "all"
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	c.Name, c.Value = "metrics", kmsg.StringPtr("*")
	resource.Configs = append(resource.Configs, c)
	alter.Resources = append(alter.Resources, resource)
	request(alter)
	subscribe := kmsg.NewPtrGetTelemetrySubscriptionsRequest()
	sub := request(subscribe).(*kmsg.GetTelemetrySubscriptionsResponse)
	push := kmsg.NewPtrPushTelemetryRequest()
	push.ClientInstanceID, push.SubscriptionID = sub.ClientInstanceID, sub.SubscriptionID
	push.Metrics = []byte("otlp")
	if rsp := request(push).(*kmsg.PushTelemetryResponse); rsp.ErrorCode != 0 {
		t.Fatalf("push: %+v", rsp)
	}
}
