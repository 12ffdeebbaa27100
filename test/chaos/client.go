package chaos

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Dialer opens connections to one broker.
type Dialer func() (net.Conn, error)

// TCP dials an address.
func TCP(addr string) Dialer {
	return func() (net.Conn, error) { return net.DialTimeout("tcp", addr, CallTimeout) }
}

// CallTimeout is the time after which a request is considered hung.
const CallTimeout = 30 * time.Second

// Client is a synchronous Kafka client without retries or background work.
type Client struct {
	nc          net.Conn
	correlation int32
	Timeout     time.Duration // per request; 0 means CallTimeout
}

// Connect returns a client with one connection. It fails if dial does.
func Connect(dial Dialer) (*Client, error) {
	nc, err := dial()
	if err != nil {
		return nil, err
	}
	return &Client{nc: nc}, nil
}

// Close closes the connection. A nil client has none.
func (c *Client) Close() {
	if c != nil && c.nc != nil {
		c.nc.Close()
	}
}

// frame encodes a length-prefixed request.
func frame(m protocol.Message, version int16, correlation int32) []byte {
	e := protocol.NewEncoder()
	name := "sim"
	h := protocol.RequestHeader{
		Key: m.Key(), Version: version, CorrelationID: correlation,
		ClientID: &name,
	}
	h.Encode(e)
	m.Encode(e, version)
	b := e.Bytes()
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// Call sends request and decodes the reply into response. It fails if the connection breaks or times out, or if the
// reply is malformed; the connection is then unusable. Error codes in the reply are not failures.
func (c *Client) Call(request protocol.Message, version int16, response protocol.Message) error {
	c.correlation++
	if err := c.send(frame(request, version, c.correlation)); err != nil {
		return err
	}
	if response == nil {
		return nil
	}
	body, err := c.receive()
	if err != nil {
		return err
	}
	d := protocol.NewDecoder(body)
	correlation, err := protocol.DecodeResponseHeader(d, request.Key(), version)
	if err != nil {
		return err
	}
	if correlation != c.correlation {
		return fmt.Errorf("response has correlation ID %d, want %d", correlation, c.correlation)
	}
	return response.Decode(d, version)
}

func (c *Client) send(b []byte) error {
	if err := c.nc.SetDeadline(time.Now().Add(cmp.Or(c.Timeout, CallTimeout))); err != nil {
		return err
	}
	_, err := c.nc.Write(b)
	return err
}

func (c *Client) receive() ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(c.nc, size[:]); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(c.nc, body)
	return body, err
}

// CodeError returns an error code as a protocol.Error, or nil for 0.
func CodeError(n int16) error {
	if n == 0 {
		return nil
	}
	return protocol.Error(n)
}

// These are the newest API versions that identify topics by name.
const (
	produceVersion = 12
	fetchVersion   = 12
)

// Produce sends one batch and returns its base offset. It fails with a protocol.Error if the broker responded with one.
// Otherwise it fails like Call, and the batch may have been written.
func (c *Client) Produce(tp Partition, batch []byte, acks int16) (int64, error) {
	rq := protocol.ProduceRequest{
		Acks: acks, TimeoutMs: int32(CallTimeout / time.Millisecond / 2),
		TopicData: []protocol.ProduceRequestTopicProduceData{{
			Name: tp.Topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: tp.Index, Records: batch}},
		}},
	}
	var rs protocol.ProduceResponse
	if err := c.Call(&rq, produceVersion, &rs); err != nil {
		return -1, err
	}
	if len(rs.Responses) != 1 || len(rs.Responses[0].PartitionResponses) != 1 {
		return -1, fmt.Errorf("produce: response has %d topics", len(rs.Responses))
	}
	p := rs.Responses[0].PartitionResponses[0]
	return p.BaseOffset, CodeError(p.ErrorCode)
}

// Fetched is the result of one fetch.
type Fetched struct {
	Start, High int64
	Records     []byte
	Aborted     []protocol.FetchResponseAbortedTransaction
}

// Fetch reads batches from an offset on, without waiting for more. It fails like Call, or with the response's
// protocol.Error.
func (c *Client) Fetch(tp Partition, from int64, maxBytes int32) (Fetched, error) {
	return c.fetch(tp, from, maxBytes, 0)
}

// FetchCommitted is Fetch with read_committed. It fails in the same ways.
func (c *Client) FetchCommitted(tp Partition, from int64, maxBytes int32) (Fetched, error) {
	return c.fetch(tp, from, maxBytes, 1)
}

func (c *Client) fetch(tp Partition, from int64, maxBytes int32, isolation int8) (Fetched, error) {
	rq := protocol.FetchRequest{
		ReplicaId: -1, MaxWaitMs: 0, MinBytes: 0, MaxBytes: maxBytes, IsolationLevel: isolation,
		SessionEpoch: -1, Topics: []protocol.FetchRequestFetchTopic{{
			Topic: tp.Topic, Partitions: []protocol.FetchRequestFetchPartition{{
				Partition: tp.Index, CurrentLeaderEpoch: -1, FetchOffset: from,
				LastFetchedEpoch: -1,
				LogStartOffset:   -1, PartitionMaxBytes: maxBytes,
			}},
		}},
	}
	var rs protocol.FetchResponse
	if err := c.Call(&rq, fetchVersion, &rs); err != nil {
		return Fetched{}, err
	}
	if rs.ErrorCode != 0 || len(rs.Responses) != 1 || len(rs.Responses[0].Partitions) != 1 {
		return Fetched{}, fmt.Errorf("fetch: code %d, %d topics", rs.ErrorCode, len(rs.Responses))
	}
	p := &rs.Responses[0].Partitions[0]
	out := Fetched{Start: p.LogStartOffset, High: p.HighWatermark, Aborted: p.AbortedTransactions}
	for _, r := range p.Records {
		out.Records = append(out.Records, r.Bytes...)
	}
	return out, CodeError(p.ErrorCode)
}

// Offset returns the log start offset (-2), the local one (-4) or the high watermark (-1). It fails like Call, or with the
// response's protocol.Error.
func (c *Client) Offset(tp Partition, which int64) (int64, error) {
	rq := protocol.ListOffsetsRequest{
		ReplicaId: -1,
		Topics: []protocol.ListOffsetsRequestListOffsetsTopic{{
			Name: tp.Topic, Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{PartitionIndex: tp.Index, CurrentLeaderEpoch: -1, Timestamp: which}},
		}},
	}
	var rs protocol.ListOffsetsResponse
	version := int16(7)
	if which == -4 {
		version = 8
	}
	if err := c.Call(&rq, version, &rs); err != nil {
		return -1, err
	}
	p := rs.Topics[0].Partitions[0]
	return p.Offset, CodeError(p.ErrorCode)
}

// ReadPartition reads a whole partition. It fails like Offset and Fetch.
func (c *Client) ReadPartition(tp Partition) (PartitionView, error) {
	var v PartitionView
	start, err := c.Offset(tp, -2)
	if err != nil {
		return v, err
	}
	v.Start = start
	if v.High, err = c.Offset(tp, -1); err != nil {
		return v, err
	}
	v.Records, err = c.readRecords(tp, start, v.High)
	return v, err
}

// readRecords reads all records between two offsets, from a leader or a follower.
func (c *Client) readRecords(tp Partition, start, high int64) (all []ServedRecord, err error) {
	for next := start; next < high; {
		f, err := c.Fetch(tp, next, 4<<20)
		if err != nil {
			return all, fmt.Errorf("fetch at offset %d of %d to %d: %w", next, start, high, err)
		}
		from := len(all)
		if all, err = appendServedRecords(all, f.Records); err != nil {
			return all, fmt.Errorf("fetch at offset %d: %w", next, err)
		}
		if len(all) == from {
			return all, fmt.Errorf("fetch at offset %d, below the high watermark %d, is empty", next, high)
		}
		next = all[len(all)-1].Offset + 1
	}
	return all, nil
}

// appendServedRecords verifies the CRC of each batch in b and appends its records to out.
func appendServedRecords(out []ServedRecord, b []byte) ([]ServedRecord, error) {
	for len(b) > 0 {
		batch, rest, err := record.Next(b)
		if err != nil {
			return out, err
		}
		if err := batch.CheckCRC(); err != nil {
			return out, fmt.Errorf("batch at %d: %w", batch.BaseOffset(), err)
		}
		r := record.Read(batch, record.Limits{})
		for r.Next() {
			rec := r.Record()
			out = append(out, ServedRecord{
				Offset: int64(rec.Offset), Key: clone(rec.Key),
				Value: clone(rec.Value),
			})
		}
		err = r.Err()
		r.Close()
		if err != nil {
			return out, err
		}
		b = rest
	}
	return out, nil
}

func clone(b []byte) []byte { return append([]byte(nil), b...) }

// TopicInfo is a topic's entry in a Metadata response.
type TopicInfo struct {
	id         protocol.UUID
	partitions int
	offline    int // partitions that have no leader or an error
}

// Topics returns all topics by name. It fails only like Call.
func (c *Client) Topics() (map[string]TopicInfo, error) {
	var rs protocol.MetadataResponse
	if err := c.Call(&protocol.MetadataRequest{}, 12, &rs); err != nil {
		return nil, err
	}
	out := make(map[string]TopicInfo)
	for _, t := range rs.Topics {
		info := TopicInfo{id: t.TopicId, partitions: len(t.Partitions)}
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				info.offline++
			}
		}
		out[*t.Name] = info
	}
	return out, nil
}

// CreateTopic creates a topic with the default replication factor. It fails like Call, or with the response's
// protocol.Error.
func (c *Client) CreateTopic(name string, partitions int32, configs map[string]string) error {
	t := protocol.CreateTopicsRequestCreatableTopic{
		Name: name, NumPartitions: partitions,
		ReplicationFactor: -1,
	}
	for k, v := range configs {
		t.Configs = append(t.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{
			Name:  k,
			Value: &v,
		})
	}
	var rs protocol.CreateTopicsResponse
	rq := protocol.CreateTopicsRequest{
		Topics:    []protocol.CreateTopicsRequestCreatableTopic{t},
		TimeoutMs: 10_000,
	}
	if err := c.Call(&rq, 7, &rs); err != nil {
		return err
	}
	return CodeError(rs.Topics[0].ErrorCode)
}

// DeleteTopic deletes a topic by name. It fails like Call, or with the response's protocol.Error.
func (c *Client) DeleteTopic(name string) error {
	var rs protocol.DeleteTopicsResponse
	if err := c.Call(&protocol.DeleteTopicsRequest{TopicNames: []string{name}, TimeoutMs: 10_000},
		5, &rs); err != nil {
		return err
	}
	return CodeError(rs.Responses[0].ErrorCode)
}

// CreatePartitions raises the number of a topic's partitions to count. It fails like Call, or with the response's
// protocol.Error.
func (c *Client) CreatePartitions(name string, count int32) error {
	var rs protocol.CreatePartitionsResponse
	rq := protocol.CreatePartitionsRequest{
		TimeoutMs: 10_000,
		Topics: []protocol.CreatePartitionsRequestCreatePartitionsTopic{{
			Name:  name,
			Count: count,
		}},
	}
	if err := c.Call(&rq, 3, &rs); err != nil {
		return err
	}
	return CodeError(rs.Results[0].ErrorCode)
}

const topicResource = 2

// SetConfig sets one config of a topic. It fails like Call, or with the response's protocol.Error.
func (c *Client) SetConfig(topic, key, value string) error {
	var rs protocol.IncrementalAlterConfigsResponse
	rq := protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: topicResource, ResourceName: topic,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{
			Name:  key,
			Value: &value,
		}},
	}}}
	if err := c.Call(&rq, 1, &rs); err != nil {
		return err
	}
	return CodeError(rs.Responses[0].ErrorCode)
}

// Config returns the value of a topic config. It fails like Call, or if the response has an error code or no value.
func (c *Client) Config(topic, key string) (string, error) {
	var rs protocol.DescribeConfigsResponse
	rq := protocol.DescribeConfigsRequest{Resources: []protocol.DescribeConfigsRequestDescribeConfigsResource{{
		ResourceType: topicResource, ResourceName: topic, ConfigurationKeys: []string{key},
	}}}
	if err := c.Call(&rq, 4, &rs); err != nil {
		return "", err
	}
	r := rs.Results[0]
	if r.ErrorCode != 0 || len(r.Configs) != 1 || r.Configs[0].Value == nil {
		return "", fmt.Errorf("config %s of %s: code %d, %d values", key, topic, r.ErrorCode,
			len(r.Configs))
	}
	return *r.Configs[0].Value, nil
}

// DeleteRecords deletes the records before an offset and returns the new log start offset. It fails like Call, or with
// the response's protocol.Error.
func (c *Client) DeleteRecords(tp Partition, before int64) (low int64, err error) {
	var rs protocol.DeleteRecordsResponse
	rq := protocol.DeleteRecordsRequest{
		TimeoutMs: 10_000,
		Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{{
			Name: tp.Topic, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{PartitionIndex: tp.Index, Offset: before}},
		}},
	}
	if err := c.Call(&rq, 2, &rs); err != nil {
		return -1, err
	}
	p := rs.Topics[0].Partitions[0]
	return p.LowWatermark, CodeError(p.ErrorCode)
}

// InitProducerID allocates an ID for an idempotent producer. It fails like Call, or with the response's protocol.Error.
func (c *Client) InitProducerID() (id int64, epoch int16, err error) {
	var rs protocol.InitProducerIdResponse
	if err := c.Call(&protocol.InitProducerIdRequest{ProducerId: -1, ProducerEpoch: -1}, 4,
		&rs); err != nil {
		return -1, -1, err
	}
	return rs.ProducerId, rs.ProducerEpoch, CodeError(rs.ErrorCode)
}
