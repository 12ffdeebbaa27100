package hostile

import (
	"errors"
	"strconv"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/authz"
)

// A Bystander is a tenant that must not notice an attack. Its Target must be prepared, with all permissions on its
// prefix, and that broker must lead its partitions and coordinators.
type Bystander struct{ *Target }

// Check connects and uses every resource that tenants share, each time with new state: it produces a large compressed
// batch as a new producer, opens a fetch session, commits an offset and registers a transactional ID. It returns the
// errors of all requests.
func (b Bystander) Check() error {
	raw, err := b.Dial()
	if err != nil {
		return err
	}
	defer raw.Close()
	c, serial := authz.Conn{Conn: raw}, b.serial.Add(1)
	name := b.Prefix + strconv.FormatInt(serial, 10)
	produce := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 60_000, TopicData: []protocol.ProduceRequestTopicProduceData{{
		Name: b.Topic(), PartitionData: []protocol.ProduceRequestPartitionProduceData{
			{Index: 0, Records: newBatch(record.Gzip, record.ProducerID(serial), []byte("value"))},
			{Index: 1, Records: newBatch(record.None, record.NoProducerID, make([]byte, 100<<10))},
		},
	}}}
	commit := &protocol.OffsetCommitRequest{
		GroupId: name, GenerationIdOrMemberEpoch: -1,
		Topics: []protocol.OffsetCommitRequestTopic{{Name: b.Topic(), Partitions: make([]protocol.OffsetCommitRequestPartition, 1)}},
	}
	initProducer := &protocol.InitProducerIdRequest{
		TransactionalId: &name, TransactionTimeoutMs: 60_000, ProducerId: -1, ProducerEpoch: -1,
	}
	return errors.Join(c.MustSucceed(produce, 9), b.checkFetch(c), c.MustSucceed(commit, 8), c.MustSucceed(initProducer, 4))
}

func (b Bystander) checkFetch(c authz.Conn) error {
	fetch := protocol.NewFetchRequest()
	fetch.SessionEpoch = 0
	fetch.Topics = []protocol.FetchRequestFetchTopic{{Topic: b.Topic(), Partitions: []protocol.FetchRequestFetchPartition{
		{PartitionMaxBytes: 1000, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1},
	}}}
	m, err := c.Do(fetch, 12)
	if err != nil {
		return err
	}
	response := m.(*protocol.FetchResponse)
	if response.SessionId == 0 || response.Responses[0].Partitions[0].Records.Size() == 0 {
		return errors.New("fetch got no session or no records: " + authz.Summarize(response))
	}
	fetch.SessionId = response.SessionId
	fetch.SessionEpoch = -1
	return c.MustSucceed(fetch, 12)
}
