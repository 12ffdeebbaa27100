//go:build differential

package interop

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

// shareDeliveryScenarios cover share sessions, record locks and the share coordinator (KIP-932). They initialize the
// share partition themselves, because a partition leader does not check group membership.
var shareDeliveryScenarios = []scenario{
	{"share-state", shareState},
	{"share-sessions", shareSessions},
	{"share-acks", shareAcknowledgements},
	{"share-invalid-acks", shareInvalidAcknowledgements},
	{"share-limits", shareLimits},
	{"share-expiry", shareExpiry},
	{"share-dead-letters", shareDeadLetters},
	{"txn-share", shareReadCommitted},
}

var shareDeliveryAPIs = keysOf(
	kmsg.ShareFetch, kmsg.ShareAcknowledge, kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState,
	kmsg.WriteShareGroupState, kmsg.DeleteShareGroupState, kmsg.ReadShareGroupStateSummary,
)

// The acknowledgement types.
const (
	ackGap int8 = iota
	ackAccept
	ackRelease
	ackReject
	ackRenew
)

// sharePartition is a scenario's partition in one share group.
type sharePartition struct {
	p         *runner
	group     string
	topicID   [16]byte
	partition int32
}

// newSharePartition sets the group's configs, given as key=value, and initializes the state at offset 0.
func (p *runner) newSharePartition(configs ...string) sharePartition {
	s := sharePartition{p, p.scoped("a:b"), p.topicID(p.topic), p.partition}
	for _, c := range configs {
		name, value, _ := strings.Cut(c, "=")
		p.send(p.alterConfigRequest(s.group, name, &value, kmsg.IncrementalAlterConfigOpSet))
	}
	if len(configs) > 0 {
		sleep(300 * time.Millisecond) // Kafka applies them asynchronously
	}
	s.initialize(1, 0)
	return s
}

func (s sharePartition) initialize(stateEpoch int32, start int64) {
	s.p.send(anyVersion(s.p, &kmsg.InitializeShareGroupStateRequest{
		GroupID: s.group,
		Topics: []kmsg.InitializeShareGroupStateRequestTopic{{
			TopicID: s.topicID,
			Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{
				{Partition: s.partition, StateEpoch: stateEpoch, StartOffset: start},
			},
		}},
	}))
}

func (s sharePartition) read(leaderEpoch int32) {
	s.p.send(anyVersion(s.p, &kmsg.ReadShareGroupStateRequest{
		GroupID: s.group,
		Topics: []kmsg.ReadShareGroupStateRequestTopic{{
			TopicID:    s.topicID,
			Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: s.partition, LeaderEpoch: leaderEpoch}},
		}},
	}))
}

type stateBatch = kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch

func (s sharePartition) write(stateEpoch, leaderEpoch int32, start int64, batches ...stateBatch) {
	s.p.send(anyVersion(s.p, &kmsg.WriteShareGroupStateRequest{
		GroupID: s.group,
		Topics: []kmsg.WriteShareGroupStateRequestTopic{{
			TopicID: s.topicID,
			Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{{
				Partition: s.partition, StateEpoch: stateEpoch, LeaderEpoch: leaderEpoch, StartOffset: start,
				DeliveryCompleteCount: int32(len(batches)), StateBatches: batches,
			}},
		}},
	}))
}

func (s sharePartition) readSummary() { s.p.send(anyVersion(s.p, s.summaryRequest())) }

// readProgress records only the number of complete offsets, which determines the lag. Kafka's stored start offset is
// one write behind.
func (s sharePartition) readProgress() {
	req := s.summaryRequest()
	req.Version = 1
	resp := request[*kmsg.ReadShareGroupStateSummaryResponse](s.p, req)
	tree := map[string]string{}
	for _, t := range resp.Topics {
		tree[".Complete"] = fmt.Sprint(t.Partitions[0].StartOffset + int64(t.Partitions[0].DeliveryCompleteCount))
	}
	s.p.steps[len(s.p.steps)-1].got.tree = tree
}

// joinAcquired joins adjacent ranges with the same delivery count. Kafka keeps the boundaries of earlier acquisitions.
func joinAcquired(resp *kmsg.ShareFetchResponse) {
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			ranges := t.Partitions[i].AcquiredRecords
			for j := len(ranges) - 1; j > 0; j-- {
				if a, b := &ranges[j-1], ranges[j]; a.LastOffset+1 == b.FirstOffset && a.DeliveryCount == b.DeliveryCount {
					a.LastOffset, ranges = b.LastOffset, slices.Delete(ranges, j, j+1)
				}
			}
			t.Partitions[i].AcquiredRecords = ranges
		}
	}
}

func (s sharePartition) summaryRequest() *kmsg.ReadShareGroupStateSummaryRequest {
	return &kmsg.ReadShareGroupStateSummaryRequest{
		GroupID: s.group,
		Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{{
			TopicID:    s.topicID,
			Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{Partition: s.partition}},
		}},
	}
}

func (s sharePartition) delete() {
	s.p.send(anyVersion(s.p, &kmsg.DeleteShareGroupStateRequest{
		GroupID: s.group,
		Topics: []kmsg.DeleteShareGroupStateRequestTopic{{
			TopicID: s.topicID, Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{Partition: s.partition}},
		}},
	}))
}

// produce appends batches with the given numbers of records.
func (s sharePartition) produce(sizes ...int) {
	for _, n := range sizes {
		b := wire.Values(0, batchTime)
		for i := range n {
			b.Records = append(b.Records, kmsg.Record{
				Key: []byte("k"), Value: fmt.Append(nil, i), Headers: []kmsg.Header{{Key: "h", Value: []byte("v")}},
			})
		}
		s.p.send(wire.ProduceRequest(9, -1, s.p.topic, s.partition, b.Encode()))
	}
}

func shareState(p *runner) {
	s := p.newSharePartition()
	batch := func(first, last int64, state int8, count int16) stateBatch {
		return stateBatch{FirstOffset: first, LastOffset: last, DeliveryState: state, DeliveryCount: count}
	}
	s.readSummary()
	s.read(2)
	s.write(1, 2, 3, batch(0, 9, 0, 1), batch(12, 14, 2, 1))
	s.write(1, 2, 5, batch(7, 8, 2, 2), batch(10, 11, 2, 1), batch(20, 20, 4, 5))
	s.write(1, 2, 4, batch(7, 9, 0, 1)) // a delayed write
	s.read(2)
	s.readSummary()
	s.write(1, 1, 9)
	s.write(0, 2, 9)
	s.write(-1, 2, 9)
	s.write(1, -1, 9)
	s.read(1)
	s.read(-1)
	s.initialize(0, 0)
	s.initialize(-1, 0)
	s.initialize(2, oneOf[int64](p, -1, 7))
	s.readSummary()
	s.write(1, 2, 9)
	s.read(2)
	for _, other := range []sharePartition{
		s, {p, s.group, s.topicID, -1}, {p, s.group, s.topicID, 1000}, {p, s.group, [16]byte{1}, 0}, {p, "", s.topicID, 0},
	} {
		other.delete()
		other.read(2)
		other.write(2, 2, 9)
		other.readSummary()
		other.initialize(0, 0)
	}
}

// shareSession is a runner's state for one member's share session.
type shareSession struct {
	sharePartition
	member string
	epoch  int32
}

func (s sharePartition) newSession(member string) *shareSession {
	return &shareSession{sharePartition: s, member: member}
}

type shareAck = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func ack(first, last int64, types ...int8) shareAck {
	return shareAck{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
}

// fetchRequest builds the session's next ShareFetch request.
func (s *shareSession) fetchRequest(maxRecords int32, acks ...shareAck) *kmsg.ShareFetchRequest {
	part := kmsg.ShareFetchRequestTopicPartition{Partition: s.partition}
	for _, a := range acks {
		part.AcknowledgementBatches = append(part.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(a))
	}
	req := &kmsg.ShareFetchRequest{
		GroupID: &s.group, MemberID: &s.member, ShareSessionEpoch: s.epoch, MaxWaitMillis: 500, MinBytes: 1,
		MaxBytes: 1 << 20, MaxRecords: maxRecords, BatchSize: maxRecords,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: s.topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{part}}},
	}
	if s.epoch++; s.epoch == 1 {
		req.MaxWaitMillis = 2000 // to load the state
	}
	return anyVersion(s.p, req)
}

func (s *shareSession) fetch(maxRecords int32, acks ...shareAck) {
	s.p.send(s.fetchRequest(maxRecords, acks...))
}

// fetchStrict fetches in record limit mode.
func (s *shareSession) fetchStrict(maxRecords int32) {
	req := s.fetchRequest(maxRecords)
	req.Version, req.ShareAcquireMode = 2, 1
	s.p.send(req)
}

func (s *shareSession) acknowledgeRequest(acks ...shareAck) *kmsg.ShareAcknowledgeRequest {
	s.epoch++
	return anyVersion(s.p, &kmsg.ShareAcknowledgeRequest{
		GroupID: &s.group, MemberID: &s.member, ShareSessionEpoch: s.epoch - 1,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{
			TopicID:    s.topicID,
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{Partition: s.partition, AcknowledgementBatches: acks}},
		}},
	})
}

func (s *shareSession) acknowledge(acks ...shareAck) { s.p.send(s.acknowledgeRequest(acks...)) }

func (s *shareSession) renew(acks ...shareAck) {
	req := s.acknowledgeRequest(acks...)
	req.Version, req.IsRenewAck = 2, true
	s.p.send(req)
}

func (s *shareSession) close(acks ...shareAck) {
	s.epoch = -1
	s.acknowledge(acks...)
	sleep(200 * time.Millisecond) // Kafka releases the member's records asynchronously
}

func shareSessions(p *runner) {
	s := p.newSharePartition()
	s.produce(2, 2, 2)
	for _, epoch := range []int32{1, -1} {
		(&shareSession{s, "unknown", epoch}).fetch(1)
		(&shareSession{s, "unknown", epoch}).acknowledge()
	}
	s.newSession("unknown").acknowledge()
	s.newSession("").fetch(1)
	s.newSession(strings.Repeat("m", 37)).fetch(1)
	s.newSession("early").fetch(1, ack(0, 0, ackAccept))
	a := s.newSession("a")
	a.fetch(1)
	(&shareSession{s, "a", 5}).fetch(1)
	(&shareSession{s, "a", 5}).acknowledge()
	renewal := (&shareSession{s, "a", 1}).fetchRequest(1)
	renewal.Version, renewal.IsRenewAck = 2, true
	p.send(renewal)
	a.epoch = 0
	a.fetch(1) // the new session keeps the locks
	a.close(ack(0, 0, ackAccept))
	a.acknowledge()
	b := s.newSession("b")
	b.fetch(100)
	b.epoch = -1
	b.fetch(100, ack(1, 2, ackAccept))
	sleep(200 * time.Millisecond)
	s.readProgress()
	for i, unknown := range []sharePartition{
		{p, s.group, s.topicID, 1000}, {p, s.group, [16]byte{1}, 0}, {p, p.scoped("uninitialized"), s.topicID, s.partition},
	} {
		c := unknown.newSession(fmt.Sprint("c", i))
		c.fetch(1)
		c.acknowledge(ack(0, 0, ackAccept))
		c.close()
	}
}

func shareAcknowledgements(p *runner) {
	s := p.newSharePartition()
	s.produce(5, 5, 5)
	a, b := s.newSession("a"), s.newSession("b")
	a.fetch(3)
	b.fetch(5)
	a.acknowledge(ack(0, 4, ackAccept, ackRelease, ackReject, ackGap, ackRelease))
	s.readProgress()
	b.renew(ack(5, 6, ackRenew), ack(7, 9, ackAccept))
	s.readProgress()
	b.fetchStrict(1)
	a.fetchStrict(1)
	a.fetch(5)
	a.fetch(5, ack(4, 4, ackAccept), ack(10, 14, ackAccept))
	b.acknowledge(ack(1, 1, ackAccept), ack(5, 6, ackAccept))
	b.acknowledge(ack(0, 3, ackAccept)) // below the start offset
	s.readProgress()
}

func shareInvalidAcknowledgements(p *runner) {
	s := p.newSharePartition("share.renew.acknowledge.enable=false")
	s.produce(5, 5)
	a, b := s.newSession("a"), s.newSession("b")
	a.fetch(5)
	b.fetch(5)
	for _, acks := range [][]shareAck{
		{ack(3, 2, ackAccept)},
		{ack(0, 2)},
		{ack(0, 2, ackAccept, ackAccept)},
		{ack(0, 2, 5)},
		{ack(0, 2, -1)},
		{ack(0, 2, ackRenew)},
		{ack(-2, 2, ackAccept)},
		{ack(3, 4, ackAccept), ack(0, 2, ackAccept)},
		{ack(0, 2, ackAccept), ack(2, 4, ackAccept)},
		{ack(0, 2, ackAccept), ack(4, 5, ackAccept)},
		{ack(0, 2, ackAccept), ack(10, 12, ackAccept)},
		{ack(0, 1<<62, ackAccept)},
	} {
		a.acknowledge(acks...)
	}
	a.renew(ack(0, 4, ackRenew))
	a.acknowledge(ack(1, 4, ackAccept)) // none of the above changed anything
	a.acknowledge(ack(1, 4, ackAccept))
	s.readProgress()
}

func shareLimits(p *runner) {
	s := p.newSharePartition("share.partition.max.record.locks=100", "share.delivery.count.limit=5")
	s.produce(40, 40, 40, 40)
	a := s.newSession("a")
	a.fetchStrict(10)
	a.fetch(50)
	a.fetch(500)
	a.fetchStrict(500)
	a.fetch(500) // all locks are taken
	a.acknowledge(ack(0, 39, ackAccept))
	a.fetch(500)
	a.acknowledge(ack(40, 159, ackAccept))
	s.produce(8)
	for _, last := range []int64{167, 167, 167, 163, 160} { // ever fewer records, until the first is archived
		a.fetch(500)
		a.acknowledge(ack(160, last, ackRelease))
	}
	a.fetch(500)
	s.readProgress()
}

func shareExpiry(p *runner) {
	s := p.newSharePartition("share.record.lock.duration.ms=1000")
	s.produce(3, 3)
	a, b := s.newSession("a"), s.newSession("b")
	a.fetch(100)
	a.acknowledge(ack(1, 1, ackAccept))
	sleep(2 * time.Second)
	a.acknowledge(ack(0, 0, ackAccept))
	p.send(&kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: p.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.partition, Offset: 4}},
	}}})
	requestUntilAcquired(b)
	b.close(ack(4, 5, ackAccept))
	s.readProgress()
}

// requestUntilAcquired records only the last of up to three fetches, because Kafka responds without records when it
// moves its start offset.
func requestUntilAcquired(s *shareSession) {
	req := s.fetchRequest(100)
	for range 3 {
		resp := request[*kmsg.ShareFetchResponse](s.p, req)
		if len(resp.Topics) > 0 && len(resp.Topics[0].Partitions[0].AcquiredRecords) > 0 {
			break
		}
		s.p.steps = s.p.steps[:len(s.p.steps)-1]
		req.ShareSessionEpoch, s.epoch = s.epoch, s.epoch+1
	}
}

func shareReadCommitted(p *runner) {
	s := p.newSharePartition("share.isolation.level=read_committed")
	x := p.newProducer("t")
	x.init()
	for _, commit := range []bool{true, false, true} {
		x.begin()
		x.produce(2)
		x.end(commit)
		x.awaitMarkers()
	}
	x.begin()
	x.produce(2)
	a := s.newSession("a")
	a.fetch(100)
	a.acknowledge(ack(0, 2, ackAccept, ackAccept, ackGap), ack(5, 8, ackGap, ackAccept, ackAccept, ackGap))
	s.readProgress()
	x.end(false)
	x.awaitMarkers()
}

func shareDeadLetters(p *runner) {
	queue := "dlq." + p.name
	ctx, cancel := context.WithTimeout(context.Background(), responseTimeout)
	defer cancel()
	err := wire.CreateTopic(ctx, p.s.broker.Addr, queue, 3, map[string]string{"errors.deadletterqueue.group.enable": "true"})
	s := p.newSharePartition("errors.deadletterqueue.topic.name="+queue, "share.delivery.count.limit=2",
		fmt.Sprint("errors.deadletterqueue.copy.record.enable=", p.round%2 == 0))
	s.produce(3)
	a := s.newSession("a")
	a.fetch(100)
	a.acknowledge(ack(0, 2, ackReject, ackAccept, ackRelease))
	a.fetch(100)
	a.acknowledge(ack(2, 2, ackRelease))
	letters := map[string]string{"error": fmt.Sprint(err)}
	if cl, err := kgo.NewClient(kgo.SeedBrokers(p.s.broker.Addr), kgo.ConsumeTopics(queue)); err == nil {
		defer cl.Close()
		for len(letters) < 5 && ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				name := fmt.Sprint(".DeadLetter", r.Offset)
				copied := max(len(r.Headers)-6, 0) // the last six describe the failure
				letters[name+".CopiedHeaders"] = fmt.Sprintf("%s", r.Headers[:copied])
				letters[name+".Record"] = fmt.Sprintf("%d %q %q %s", r.Partition, r.Key, r.Value, r.Headers[copied:])
			})
		}
	}
	p.steps = append(p.steps, step{req: kmsg.NewPtrFetchRequest(), got: outcome{status: "response", tree: letters}})
	sleep(200 * time.Millisecond) // for the records to be archived
	s.readProgress()
}
