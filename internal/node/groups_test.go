package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
)

// groupConfig disables the initial rebalance delay.
var groupConfig = config.Map{
	"group.initial.rebalance.delay.ms": "0",
	"offsets.topic.num.partitions":     "3",
}

// member is a member of group "g" that polls topic "t" until it is stopped.
type member struct {
	t       *testing.T
	cl      *kgo.Client
	owned   chan int // receives the partition count after each change
	records chan string
	stop    func() // a static member does not leave the group
}

// joinGroup starts a member. In a synctest bubble, opts must disable autocommit: it waits for a mutex that the client
// holds during a rebalance, which stops virtual time.
func joinGroup(t *testing.T, n *runningNode, opts ...kgo.Opt) *member {
	t.Helper()
	m := &member{t: t, owned: make(chan int, 100), records: make(chan string, 1000)}
	have := 0
	assigned := func(_ context.Context, _ *kgo.Client, p map[string][]int32) {
		have += len(p["t"])
		m.owned <- have
	}
	revoked := func(ctx context.Context, cl *kgo.Client, p map[string][]int32) {
		have -= len(p["t"])
		m.owned <- have
		if err := cl.CommitUncommittedOffsets(ctx); err != nil {
			t.Error(err)
		}
	}
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(n.Addr()), kgo.Dialer(n.dial), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"),
		kgo.HeartbeatInterval(100 * time.Millisecond), kgo.FetchMaxWait(200 * time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.AutoCommitInterval(100 * time.Millisecond),
		kgo.OnPartitionsAssigned(assigned), kgo.OnPartitionsRevoked(revoked),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	m.cl = cl
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			fetches := cl.PollFetches(ctx)
			fetches.EachError(func(topic string, p int32, err error) {
				if !errors.Is(err, context.Canceled) {
					t.Errorf("%s/%d: %v", topic, p, err)
				}
			})
			fetches.EachRecord(func(r *kgo.Record) { m.records <- string(r.Value) })
		}
	}()
	m.stop = func() {
		cancel()
		<-done
		if err := cl.CommitUncommittedOffsets(testContext(t)); err != nil {
			t.Error(err)
		}
		cl.Close()
	}
	return m
}

// awaitPartitions waits until the member owns n partitions.
func (m *member) awaitPartitions(n int) {
	m.t.Helper()
	timeout := time.After(testTimeout)
	for got := -1; got != n; {
		select {
		case got = <-m.owned:
		case <-timeout:
			m.t.Fatalf("timed out: member has %d partitions, want %d", got, n)
		}
	}
}

// expectRecords waits until the members have together consumed exactly want.
func expectRecords(t *testing.T, want []string, members ...*member) {
	t.Helper()
	var got []string
	timeout := time.After(testTimeout)
	for len(got) < len(want) {
		select {
		case r := <-members[0].records:
			got = append(got, r)
		case r := <-members[len(members)-1].records:
			got = append(got, r)
		case <-timeout:
			t.Fatalf("timed out: got %d records, want %d", len(got), len(want))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
}

// produceToEachPartition writes one record to each of six partitions.
func produceToEachPartition(t *testing.T, cl *kgo.Client, round int) (values []string) {
	t.Helper()
	for p := range int32(6) {
		v := fmt.Sprintf("%d/%d", round, p)
		values = append(values, v)
		if err := cl.ProduceSync(testContext(t), &kgo.Record{
			Topic: "t", Partition: p,
			Value: []byte(v),
		}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return values
}

// runWithTopic starts a node and creates topic "t" with six partitions.
func runWithTopic(t *testing.T, env Env) (*runningNode, *kgo.Client) {
	t.Helper()
	n := run(t, env, groupConfig)
	cl := client(t, n)
	if _, err := kadm.NewClient(cl).CreateTopic(testContext(t), 6, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	return n, cl
}

// Two members share a topic while one joins and leaves. Each record is consumed once.
func TestGroups(t *testing.T) {
	for name, balancer := range map[string]kgo.GroupBalancer{
		"range":              kgo.RangeBalancer(),
		"cooperative-sticky": kgo.CooperativeStickyBalancer(),
	} {
		t.Run(name, func(t *testing.T) {
			n, cl := runWithTopic(t, Env{})
			a := joinGroup(t, n, kgo.Balancers(balancer))
			a.awaitPartitions(6)
			expectRecords(t, produceToEachPartition(t, cl, 0), a)
			b := joinGroup(t, n, kgo.Balancers(balancer))
			b.awaitPartitions(3)
			a.awaitPartitions(3)
			expectRecords(t, produceToEachPartition(t, cl, 1), a, b)
			b.stop()
			a.awaitPartitions(6)
			expectRecords(t, produceToEachPartition(t, cl, 2), a)
			a.stop()
		})
	}
}

// A restarted static member gets its partitions back without affecting the other member. The group survives a broker
// restart.
func TestStaticMember(t *testing.T) {
	env := Env{FS: vfs.NewVolatile()}
	n, cl := runWithTopic(t, env)
	range2 := kgo.Balancers(kgo.RangeBalancer())
	a := joinGroup(t, n, range2, kgo.InstanceID("a"))
	a.awaitPartitions(6)
	b := joinGroup(t, n, range2, kgo.InstanceID("b"))
	b.awaitPartitions(3)
	a.awaitPartitions(3)
	before := describeGroup(t, cl)
	b.stop()
	b = joinGroup(t, n, range2, kgo.InstanceID("b"))
	b.awaitPartitions(3)
	expectRecords(t, produceToEachPartition(t, cl, 0), a, b)
	if len(a.owned) > 0 {
		t.Error("the other member lost its partitions")
	}
	if after := describeGroup(t, cl); after != before {
		t.Errorf("group changed from\n%s\nto\n%s", before, after)
	}
	a.stop()
	b.stop()
	cl.Close()
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	n = run(t, env, groupConfig)
	if after := describeGroup(t, client(t, n)); after != before {
		t.Errorf("group changed across a restart from\n%s\nto\n%s", before, after)
	}
}

// Stopping the broker fails a pending JoinGroup with NOT_COORDINATOR.
func TestStopCompletesPendingJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := run(t, Env{}, config.Map{
			"group.initial.rebalance.delay.ms": "600000",
			"offsets.topic.num.partitions":     "1",
		})
		cl := client(t, n, kgo.RequestRetries(0))
		ready := kmsg.NewPtrJoinGroupRequest() // returns immediately
		ready.Group, ready.SessionTimeoutMillis, ready.ProtocolType = "g", 10_000, "consumer"
		ready.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		first, err := ready.RequestWith(testContext(t), cl)
		if err != nil || first.ErrorCode != kerr.MemberIDRequired.Code {
			t.Fatal(err, first)
		}
		pending := *ready
		pending.MemberID, pending.RebalanceTimeoutMillis = first.MemberID, 600_000
		result := make(chan int16, 1)
		go func() {
			r, err := cl.SeedBrokers()[0].Request(context.Background(), &pending)
			if err != nil {
				t.Error(err)
				result <- 0
				return
			}
			result <- r.(*kmsg.JoinGroupResponse).ErrorCode
		}()
		synctest.Wait()
		groups, err := kadm.NewClient(client(t, n)).DescribeGroups(testContext(t), "g")
		if state := groups["g"].State; err != nil || state != "PreparingRebalance" {
			t.Fatalf("got group state %q and error %v, want PreparingRebalance", state, err)
		}
		if err := n.Stop(); err != nil {
			t.Error(err)
		}
		if code := <-result; code != kerr.NotCoordinator.Code {
			t.Errorf("JoinGroup returned error code %d", code)
		}
	})
}

// describeGroup formats group "g" without member IDs.
func describeGroup(t *testing.T, cl *kgo.Client) string {
	t.Helper()
	groups, err := kadm.NewClient(cl).DescribeGroups(testContext(t), "g")
	if err != nil || groups.Error() != nil {
		t.Fatal(err, groups.Error())
	}
	g := groups["g"]
	lines := []string{g.State + " " + g.Protocol}
	for _, m := range g.Members {
		assigned, _ := m.Assigned.AsConsumer()
		lines = append(lines, fmt.Sprintf("%s at %s: %v", *m.InstanceID, m.ClientHost,
			assigned.Topics))
	}
	slices.Sort(lines[1:])
	return strings.Join(lines, "\n")
}
