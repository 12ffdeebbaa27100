package sim

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

const shareGroup = "workers"

// shareFixture is a cluster with a share group.
type shareFixture struct {
	*Cluster
	client *kgo.Client
	admin  *kadm.Client
}

// withShareGroup runs test on n brokers. prepare is called before they start.
func withShareGroup(t *testing.T, seed uint64, n int, configs config.Map, test func(*testing.T, shareFixture),
	prepare ...func(*Cluster),
) {
	all := config.Map{"offsets.topic.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "3"}
	maps.Copy(all, configs)
	if n == 1 {
		all["cluster.join"] = ""
	}
	synctest.Test(t, func(t *testing.T) {
		c := New(t, seed, n, all)
		for _, f := range prepare {
			f(c)
		}
		defer c.Close()
		c.startNumbered(t)
		time.Sleep(5 * time.Second)
		cl := c.Client(c.Machines, kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer cl.Close()
		test(t, shareFixture{c, cl, kadm.NewClient(cl)})
	})
}

func (f shareFixture) connect(m *Machine) *chaos.Client {
	c, err := chaos.Connect(func() (net.Conn, error) { return f.dial(context.Background(), "tcp", m.Addr()) })
	chaos.Must(f.t, err)
	c.Timeout = 2 * time.Minute
	f.t.Cleanup(c.Close)
	return c
}

func (f shareFixture) configureGroup(configs config.Map) {
	c := f.connect(f.running()[0])
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		chaos.Must(f.t, c.SetGroupConfig(shareGroup, key, configs[key]))
	}
	time.Sleep(time.Second)
}

func (f shareFixture) createTopic(name string, partitions int32, replicas int16, configs config.Map) protocol.UUID {
	pointers := make(map[string]*string)
	for k, v := range configs {
		pointers[k] = &v
	}
	created, err := f.admin.CreateTopic(f.t.Context(), partitions, replicas, pointers, name)
	chaos.Must(f.t, err)
	time.Sleep(time.Second)
	return protocol.UUID(created.ID)
}

// produce appends n batches of one record to a topic with one partition.
func (f shareFixture) produce(topic string, n int) {
	for range n {
		chaos.Must(f.t, f.client.ProduceSync(f.t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, 1000)}).FirstErr())
	}
}

func (f shareFixture) leader(topic string) *Machine {
	return f.Machines[f.running()[0].process.node.Image().Topic(topic).Partitions[0].Leader-1]
}

// initialize creates or resets the state of a topic's partition 0, as the group coordinator would.
func (f shareFixture) initialize(topic protocol.UUID, stateEpoch int32, start int64) {
	var found protocol.FindCoordinatorResponse
	chaos.Must(f.t, f.connect(f.running()[0]).Call(&protocol.FindCoordinatorRequest{
		KeyType: 2, CoordinatorKeys: []string{share.Key{Group: shareGroup, TopicID: topic}.String()},
	}, 6, &found))
	time.Sleep(time.Second)
	var resp protocol.InitializeShareGroupStateResponse
	chaos.Must(f.t, f.connect(f.Machines[found.Coordinators[0].NodeId-1]).Call(&protocol.InitializeShareGroupStateRequest{
		GroupId: shareGroup,
		Topics: []protocol.InitializeShareGroupStateRequestInitializeStateData{{
			TopicId:    topic,
			Partitions: []protocol.InitializeShareGroupStateRequestPartitionData{{StateEpoch: stateEpoch, StartOffset: start}},
		}},
	}, 0, &resp))
	chaos.Must(f.t, chaos.CodeError(resp.Results[0].Partitions[0].ErrorCode))
}

// shareMember has a share session for partition 0 of one topic.
type shareMember struct {
	t       *testing.T
	conn    *chaos.Client
	request protocol.ShareFetchRequest
}

func (f shareFixture) newMember(id string, m *Machine, topic protocol.UUID) *shareMember {
	group := shareGroup
	return &shareMember{f.t, f.connect(m), protocol.ShareFetchRequest{
		GroupId: &group, MemberId: &id, MaxWaitMs: 1000, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 100, BatchSize: 100,
		Topics: []protocol.ShareFetchRequestFetchTopic{{TopicId: topic, Partitions: make([]protocol.ShareFetchRequestFetchPartition, 1)}},
	}}
}

type acquiredRanges = []protocol.ShareFetchResponseAcquiredRecords

// fetch acknowledges ranges with one type, and fetches.
func (m *shareMember) fetch(ackType int8, ranges acquiredRanges) (acquiredRanges, error) {
	p := &m.request.Topics[0].Partitions[0]
	p.AcknowledgementBatches = nil
	for _, r := range ranges {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, protocol.ShareFetchRequestAcknowledgementBatch{
			FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: []int8{ackType},
		})
	}
	var resp protocol.ShareFetchResponse
	if err := m.conn.Call(&m.request, 2, &resp); err != nil {
		return nil, err
	}
	m.request.ShareSessionEpoch++
	if resp.ErrorCode != 0 || len(resp.Responses) == 0 {
		return nil, chaos.CodeError(resp.ErrorCode)
	}
	got := resp.Responses[0].Partitions[0]
	return got.AcquiredRecords, chaos.CodeError(max(got.ErrorCode, got.AcknowledgeErrorCode))
}

// expect is like fetch, but checks the result, formatted as [{first last count} ...].
func (m *shareMember) expect(want string, ackType int8, ranges acquiredRanges) acquiredRanges {
	m.t.Helper()
	got, err := m.fetch(ackType, ranges)
	if err != nil || fmt.Sprint(got) != want {
		m.t.Errorf("%s acquired %v, %v, want %s", *m.request.MemberId, got, err, want)
	}
	return got
}

const ackAccept, ackReject, ackRenew = 1, 3, 4

// Four consumers compete for locks that suffice for one. A consumer that fetches again immediately must not overtake
// the others.
func TestShareFetchesAreServedInArrivalOrder(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 1, nil, func(t *testing.T, f shareFixture) {
		f.configureGroup(config.Map{"share.partition.max.record.locks": "100"})
		topic := f.createTopic("jobs", 1, 1, nil)
		f.initialize(topic, 1, 0)
		f.produce("jobs", 800)
		var wg sync.WaitGroup
		for i := range 4 {
			m := f.newMember(fmt.Sprint(i), f.Machines[0], topic)
			m.request.MaxWaitMs = 60_000
			wg.Go(func() {
				var held acquiredRanges
				for first := i * 100; first < 800; first += 400 {
					held = m.expect(fmt.Sprintf("[{%d %d 1}]", first, first+99), ackAccept, held)
					time.Sleep(time.Second)
				}
				m.expect("[]", ackAccept, held)
			})
			time.Sleep(time.Millisecond)
		}
		wg.Wait()
	})
}

func TestShareLocks(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 1, config.Map{"group.share.max.size": "3", "group.share.max.share.sessions": "3"}, func(t *testing.T, f shareFixture) {
		topic, m := f.createTopic("jobs", 1, 1, nil), f.Machines[0]
		f.initialize(topic, 1, 0)
		f.produce("jobs", 2)
		a, b, c := f.newMember("a", m, topic), f.newMember("b", m, topic), f.newMember("c", m, topic)
		held := a.expect("[{0 1 1}]", 0, nil)
		time.Sleep(20 * time.Second)
		r := &a.request
		r.IsRenewAck, r.MaxWaitMs, r.MinBytes, r.MaxBytes, r.MaxRecords = true, 0, 0, 0, 0
		a.expect("[]", ackRenew, acquiredRanges{{FirstOffset: 1, LastOffset: 1}})
		b.request.MaxWaitMs = 20_000
		b.expect("[{0 0 2}]", 0, nil) // when its lock expires
		c.expect("[]", 0, nil)
		if _, err := a.fetch(ackAccept, held); err != protocol.ErrInvalidRecordState {
			t.Errorf("acknowledging an expired lock: %v", err)
		}
		if _, err := f.newMember("d", m, topic).fetch(0, nil); err != protocol.ErrShareSessionLimitReached {
			t.Errorf("opening a fourth session: %v", err)
		}
		a.conn.Close()
		held = c.expect("[{1 1 2}]", 0, nil)

		f.produce("jobs", 1)
		c.request.MinBytes, c.request.MaxWaitMs = 2000, 10_000
		time.AfterFunc(5*time.Second, func() { f.produce("jobs", 1) })
		c.expect("[{2 3 1}]", ackAccept, held)

		// The sessions keep the partition loaded while its state is reset.
		f.initialize(topic, 2, 1)
		f.newMember("d", m, topic).expect("[{1 3 1}]", 0, nil)
	})
}

func TestShareOffsetReset(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 1, nil, func(t *testing.T, f shareFixture) {
		topic, m := f.createTopic("jobs", 1, 1, nil), f.Machines[0]
		f.produce("jobs", 2)
		time.Sleep(2 * time.Minute)
		f.produce("jobs", 2)
		for i, c := range [][2]string{
			{"earliest", "[{0 3 1}]"}, {"by_duration:PT1M", "[{2 3 1}]"}, {"by_duration:PT1S", "[]"}, {"latest", "[]"},
		} {
			f.configureGroup(config.Map{"share.auto.offset.reset": c[0]})
			f.initialize(topic, int32(i), share.UninitializedOffset)
			f.newMember(fmt.Sprint(i), m, topic).expect(c[1], 0, nil)
		}
		// The position is durable although nothing was acknowledged.
		f.produce("jobs", 1)
		m.Kill()
		m.Start()
		f.awaitServing(t)
		f.newMember("a", m, topic).expect("[{4 4 1}]", 0, nil)
	})
}

// A group whose state is lost starts again at share.auto.offset.reset. The checks for that do not reset intact state.
func TestLostShareStateIsInitializedAgain(t *testing.T) {
	t.Parallel()
	configs := config.Map{"share.coordinator.state.topic.num.partitions": "1"}
	withShareGroup(t, 1, 1, configs, func(t *testing.T, f shareFixture) {
		m := f.Machines[0]
		f.createTopic("jobs", 1, 1, nil)
		f.configureGroup(config.Map{"share.auto.offset.reset": "earliest"})
		f.produce("jobs", 3)
		expectDeliveries := func(want int) {
			t.Helper()
			cl := f.Client(f.Machines, kgo.ShareGroup(shareGroup), kgo.ConsumeTopics("jobs"))
			defer cl.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
			defer cancel()
			got := 0
			for ctx.Err() == nil {
				got += cl.PollFetches(ctx).NumRecords()
				time.Sleep(time.Second)
			}
			if got != want {
				t.Fatalf("got %d deliveries, want %d\n%s", got, want, f.Log())
			}
		}
		expectDeliveries(3)
		m.Stop()
		m.Start()
		expectDeliveries(0)
		topics, err := f.admin.ListTopicsWithInternal(t.Context(), share.Topic)
		chaos.Must(t, err)
		deletion := kmsg.NewPtrDeleteTopicsRequest()
		deletion.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: topics[share.Topic].ID}}
		deleted, err := deletion.RequestWith(t.Context(), f.client)
		chaos.Must(t, err)
		chaos.Must(t, chaos.CodeError(deleted.Topics[0].ErrorCode))
		m.Stop()
		m.Start()
		expectDeliveries(3)
	})
}

func TestShareFetchQuota(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 1, nil, func(t *testing.T, f shareFixture) {
		f.configureGroup(config.Map{"share.auto.offset.reset": "earliest"})
		f.createTopic("jobs", 1, 1, nil)
		f.produce("jobs", 1000)
		setQuota(t, f.admin, "app", "consumer_byte_rate", 3000)
		cl := f.Client(f.Machines, kgo.ClientID("app"), kgo.ShareGroup(shareGroup), kgo.ConsumeTopics("jobs"),
			kgo.ShareMaxRecords(5))
		defer cl.Close()
		checkRate(t, 3000, 1, func(ctx context.Context, _ int) int { return 1070 * cl.PollFetches(ctx).NumRecords() })
	})
}

// The leader dies after a rejection is committed and before the dead-letter queue is reachable.
func TestNextLeaderFinishesDeadLetters(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 3, nil, func(t *testing.T, f shareFixture) {
		f.configureGroup(config.Map{"errors.deadletterqueue.topic.name": "dlq.jobs"})
		topic := f.createTopic("jobs", 1, 3, nil)
		f.createTopic("dlq.jobs", 1, 3, config.Map{"errors.deadletterqueue.group.enable": "true", "min.insync.replicas": "3"})
		f.initialize(topic, 1, 0)
		f.produce("jobs", 2)
		leader := f.leader("jobs")
		other := f.Machines[leader.Number%3]
		other.Stop()
		time.Sleep(5 * time.Second)
		a := f.newMember("a", leader, topic)
		a.expect("[]", ackReject, a.expect("[{0 1 1}]", 0, nil))
		leader.Kill()
		f.heal()
		f.awaitServing(t)
		time.Sleep(30 * time.Second)
		f.expectEnd("dlq.jobs", 0)
		f.newMember("b", f.leader("jobs"), topic).expect("[]", 0, nil)
		f.expectEnd("dlq.jobs", 2)
	})
}

func (f shareFixture) expectEnd(topic string, want int64) {
	f.t.Helper()
	if end, err := f.connect(f.leader(topic)).EndOffset(chaos.TP(topic, 0), false); err != nil || end != want {
		f.t.Errorf("%s ends at %d, %v, want %d", topic, end, err, want)
	}
}

// A copy has the original's headers, unless they make it too large for the queue (KAFKA-21197).
func TestDeadLettersKeepHeadersKafka21197(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 1, nil, func(t *testing.T, f shareFixture) {
		f.configureGroup(config.Map{"errors.deadletterqueue.topic.name": "dlq.jobs", "errors.deadletterqueue.copy.record.enable": "true"})
		topic := f.createTopic("jobs", 1, 1, nil)
		f.createTopic("dlq.jobs", 1, 1, config.Map{"errors.deadletterqueue.group.enable": "true", "max.message.bytes": "1000"})
		f.initialize(topic, 1, 0)
		a := f.newMember("a", f.Machines[0], topic)
		queue := f.Client(f.Machines, kgo.ConsumeTopics("dlq.jobs"))
		defer queue.Close()
		for i, want := range []string{"[{type order} {trace } {__dlq.errors.topic jobs}]", "[{__dlq.errors.topic jobs}]"} {
			chaos.Must(t, f.client.ProduceSync(t.Context(), &kgo.Record{Topic: "jobs", Headers: []kgo.RecordHeader{
				{Key: "type", Value: []byte("order")},
				{Key: "__dlq.errors.topic", Value: []byte("earlier")},
				{Key: "trace", Value: make([]byte, 1000*i)},
			}}).FirstErr())
			a.expect("[]", ackReject, a.expect(fmt.Sprintf("[{%d %d 1}]", i, i), 0, nil))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			letters := queue.PollFetches(ctx)
			cancel()
			chaos.Must(t, letters.Err())
			headers := letters.Records()[0].Headers
			if got := fmt.Sprintf("%s", headers[:len(headers)-5]); got != want {
				t.Errorf("the headers of dead letter %d start with %s, want %s", i, got, want)
			}
		}
	})
}

// expectBlockedDeadLetters checks that the health report gives reason for the dead letters that wait, or has none if reason is empty.
func (f shareFixture) expectBlockedDeadLetters(reason string) {
	f.t.Helper()
	time.Sleep(2 * health.Patience)
	h, err := client.CheckHealth(f.t.Context(), client.Wrap(f.client))
	chaos.Must(f.t, err)
	cause := h.Find(health.DeadLettersBlocked)
	if (cause == nil) != (reason == "") || cause != nil && !strings.Contains(cause.Subjects[0].Detail, reason) {
		f.t.Errorf("the health report has %+v, want the reason %q", cause, reason)
	}
}

// A group config must not grant writes to a topic that is not meant to be a dead-letter queue. The dead letter waits for a usable one.
func TestDeadLetterQueueNeedsPrefixAndOptIn(t *testing.T) {
	t.Parallel()
	configs := config.Map{"errors.deadletterqueue.auto.create.topics.enable": "true"}
	withShareGroup(t, 1, 1, configs, func(t *testing.T, f shareFixture) {
		topic := f.createTopic("jobs", 1, 1, nil)
		f.createTopic("payments", 1, 1, config.Map{"errors.deadletterqueue.group.enable": "true"})
		f.createTopic("dlq.other", 1, 1, nil)
		f.initialize(topic, 1, 0)
		a := f.newMember("a", f.Machines[0], topic)
		f.configureGroup(config.Map{"errors.deadletterqueue.topic.name": "payments"})
		f.produce("jobs", 1)
		a.expect("[]", ackReject, a.expect("[{0 0 1}]", 0, nil))
		f.expectBlockedDeadLetters(`writing to payments: its name does not have the prefix "dlq."`)
		f.expectEnd("payments", 0)

		f.configureGroup(config.Map{"errors.deadletterqueue.topic.name": "dlq.other"})
		f.expectBlockedDeadLetters("does not have errors.deadletterqueue.group.enable=true")
		f.expectEnd("dlq.other", 0)

		f.configureGroup(config.Map{"errors.deadletterqueue.topic.name": "dlq.new"})
		f.expectBlockedDeadLetters("")
		f.expectEnd("dlq.new", 1)
	})
}

// The queue is created late, and accepts smaller batches than the one that is waiting for it.
func TestDeadLettersWaitForMissingQueue(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 1, nil, func(t *testing.T, f shareFixture) {
		f.configureGroup(config.Map{"errors.deadletterqueue.topic.name": "dlq.jobs", "errors.deadletterqueue.copy.record.enable": "true"})
		topic := f.createTopic("jobs", 1, 1, nil)
		f.initialize(topic, 1, 0)
		f.produce("jobs", 3)
		a := f.newMember("a", f.Machines[0], topic)
		a.expect("[]", ackReject, a.expect("[{0 2 1}]", 0, nil))
		f.expectBlockedDeadLetters("writing to dlq.jobs: the topic does not exist")

		f.createTopic("dlq.jobs", 1, 1, config.Map{"errors.deadletterqueue.group.enable": "true", "max.message.bytes": "2000"})
		f.expectBlockedDeadLetters("")
		f.expectEnd("dlq.jobs", 3)
	})
}

// The limit of the queue is too low even for a dead letter without its job, and is then corrected.
func TestDeadLettersRegainJobsWithHigherLimit(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 1, nil, func(t *testing.T, f shareFixture) {
		f.configureGroup(config.Map{"errors.deadletterqueue.topic.name": "dlq.jobs", "errors.deadletterqueue.copy.record.enable": "true"})
		topic := f.createTopic("jobs", 1, 1, nil)
		f.createTopic("dlq.jobs", 1, 1, config.Map{"errors.deadletterqueue.group.enable": "true", "max.message.bytes": "100"})
		f.initialize(topic, 1, 0)
		f.produce("jobs", 3)
		a := f.newMember("a", f.Machines[0], topic)
		a.expect("[]", ackReject, a.expect("[{0 2 1}]", 0, nil))
		f.expectBlockedDeadLetters("MESSAGE_TOO_LARGE")

		_, err := f.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "max.message.bytes"}}, "dlq.jobs")
		chaos.Must(t, err)
		f.expectBlockedDeadLetters("")
		f.expectEnd("dlq.jobs", 3)
		queue := f.Client(f.Machines, kgo.ConsumeTopics("dlq.jobs"))
		defer queue.Close()
		if got := len(queue.PollFetches(t.Context()).Records()[0].Value); got != 1000 {
			t.Errorf("the first dead letter has %d bytes of its job, want 1000", got)
		}
	})
}

func TestRemovingQueueReleasesDeadLetters(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 1, nil, func(t *testing.T, f shareFixture) {
		f.configureGroup(config.Map{"errors.deadletterqueue.topic.name": "dlq.jobs", "share.partition.max.record.locks": "100"})
		topic := f.createTopic("jobs", 1, 1, nil)
		f.initialize(topic, 1, 0)
		f.produce("jobs", 100)
		a := f.newMember("a", f.Machines[0], topic)
		a.expect("[]", ackReject, a.expect("[{0 99 1}]", 0, nil))
		f.produce("jobs", 1)
		f.expectBlockedDeadLetters("the topic does not exist")
		a.expect("[]", 0, nil)

		f.configureGroup(config.Map{"errors.deadletterqueue.topic.name": ""})
		f.expectBlockedDeadLetters("")
		a.expect("[{100 100 1}]", 0, nil)
	})
}

// A leader that was replaced without knowing it must not deliver what was accepted at its successor.
func TestDeposedLeaderDeliversNothing(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 3, nil, func(t *testing.T, f shareFixture) {
		topic := f.createTopic("jobs", 1, 3, nil)
		f.initialize(topic, 1, 0)
		old := f.leader("jobs")
		a := f.newMember("a", old, topic)
		a.expect("[]", 0, nil)
		f.produce("jobs", 1)
		f.eachOther(old, func(o *Machine) {
			f.Net.Cut(old.IP, o.IP)
			f.Net.Cut(o.IP, old.IP)
		})
		time.Sleep(20 * time.Second)
		img := f.Machines[old.Number%3].process.node.Image()
		b := f.newMember("b", f.Machines[img.Topic("jobs").Partitions[0].Leader-1], topic)
		b.expect("[]", ackAccept, b.expect("[{0 0 1}]", 0, nil))
		if got, _ := a.fetch(0, nil); len(got) > 0 {
			t.Errorf("the deposed leader delivered %v", got)
		}
	})
}

// While the share coordinator cannot commit, an acceptance fails, and its record is delivered again later.
func TestAcknowledgementWaitsForCommit(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 3, config.Map{"share.coordinator.state.topic.min.isr": "3"}, func(t *testing.T, f shareFixture) {
		topic := f.createTopic("jobs", 1, 3, nil)
		f.initialize(topic, 1, 0)
		f.produce("jobs", 1)
		leader := f.leader("jobs")
		a := f.newMember("a", leader, topic)
		held := a.expect("[{0 0 1}]", 0, nil)
		f.Machines[leader.Number%3].Stop()
		time.Sleep(5 * time.Second)
		if _, err := a.fetch(ackAccept, held); err != protocol.ErrCoordinatorNotAvailable {
			t.Errorf("accepting without a share coordinator: %v", err)
		}
		f.heal()
		a.request.MaxWaitMs = 60_000
		a.expect("[{0 0 1}]", 0, nil)
	})
}

// A fetch that wants no records, or more bytes than there are, must not hold up the queue.
func TestShareFetchThatCannotAcquireBlocksNobody(t *testing.T) {
	t.Parallel()
	withShareGroup(t, 1, 1, nil, func(t *testing.T, f shareFixture) {
		topic, m := f.createTopic("jobs", 1, 1, nil), f.Machines[0]
		f.initialize(topic, 1, 0)
		a, b := f.newMember("a", m, topic), f.newMember("b", m, topic)
		a.request.MaxWaitMs, a.request.MaxRecords = 10_000, 0
		b.request.MaxWaitMs, b.request.MinBytes = 10_000, 1<<20
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { a.expect("[]", 0, nil) })
		wg.Go(func() { b.expect("[{1 1 1}]", 0, nil) }) // at its deadline
		time.Sleep(time.Second)
		f.produce("jobs", 1)
		f.newMember("c", m, topic).expect("[{0 0 1}]", 0, nil)
		f.produce("jobs", 1)
	})
}
