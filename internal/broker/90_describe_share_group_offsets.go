package broker

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/monitor/lag"
	"github.com/travisjeffery/jocko/internal/protocol"
)

type (
	shareTopicQuery       = protocol.DescribeShareGroupOffsetsRequestTopic
	shareTopicOffsets     = protocol.DescribeShareGroupOffsetsResponseTopic
	sharePartitionOffsets = protocol.DescribeShareGroupOffsetsResponsePartition
)

// highWatermarkTimeout bounds the wait for the partition leaders.
const highWatermarkTimeout = 10 * time.Second

// DescribeShareGroupOffsets (key 90, KIP-932)
//
//   - Returns the start offsets of share groups. Null topics select all initialized partitions of the topics that the
//     client may describe. A partition without state has start offset -1.
//   - The lag is the number of offsets between the start offset and the high watermark whose delivery is not
//     complete, or -1 if unknown.
//   - Returns UNSUPPORTED_VERSION if share.version is 0.
//
// v1 lag (KIP-1226).
func (b *Broker) describeShareGroupOffsets(ctx context.Context, rq *Request,
	m *protocol.DescribeShareGroupOffsetsRequest,
) *protocol.DescribeShareGroupOffsetsResponse {
	resp := &protocol.DescribeShareGroupOffsetsResponse{}
	for _, g := range m.Groups {
		err := checkShareGroup(rq, toDescribeGroup, g.GroupId)
		if err == nil && g.Topics == nil {
			g.Topics, err = b.initializedShareTopics(ctx, rq, g.GroupId)
		}
		out := protocol.DescribeShareGroupOffsetsResponseGroup{GroupId: g.GroupId}
		if err == nil {
			out.Topics, err = b.shareOffsets(ctx, rq, g.GroupId, g.Topics)
		}
		out.ErrorCode, out.ErrorMessage = protocol.CodeAndText(err)
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}

// initializedShareTopics returns the initialized partitions of a share group that the client may describe.
func (b *Broker) initializedShareTopics(ctx context.Context, rq *Request, group string) ([]shareTopicQuery, error) {
	partitions, err := b.Groups.SharePartitions(ctx, group)
	var topics []shareTopicQuery
	for id := range partitions {
		if t := rq.Image.TopicByID(id); t != nil && rq.hasPermission(toDescribeTopic, t.Name) &&
			rq.reserveResults(len(partitions[id])) {
			topics = append(topics, shareTopicQuery{TopicName: t.Name, Partitions: partitions[id]})
		}
	}
	slices.SortFunc(topics, func(a, b shareTopicQuery) int { return strings.Compare(a.TopicName, b.TopicName) })
	return topics, err
}

// shareOffsets returns the start offsets and lags of a share group's partitions. Kafka reports start offset -1 if the
// share coordinator is unavailable; a tool would show that as "no offset", so the group fails instead.
func (b *Broker) shareOffsets(ctx context.Context, rq *Request, group string,
	topics []shareTopicQuery,
) ([]shareTopicOffsets, error) {
	out := make([]shareTopicOffsets, len(topics))
	var entries []share.Entry
	var results []*sharePartitionOffsets // by entry
	for i, t := range topics {
		out[i] = shareTopicOffsets{TopicName: t.TopicName, Partitions: make([]sharePartitionOffsets, len(t.Partitions))}
		denied := rq.check(toDescribeTopic, t.TopicName)
		topic := rq.Image.Topic(t.TopicName)
		if denied == nil && topic != nil {
			out[i].TopicId = topic.ID
		}
		for j, index := range t.Partitions {
			p := &out[i].Partitions[j]
			p.PartitionIndex, p.StartOffset, p.Lag = index, -1, -1
			p.ErrorCode, p.ErrorMessage = protocol.CodeAndText(denied)
			if denied == nil && topic != nil && index >= 0 && int(index) < len(topic.Partitions) && group != "" {
				entries = append(entries, share.Entry{Key: share.Key{Group: group, TopicID: topic.ID, Partition: index}})
				results = append(results, p)
			}
		}
	}
	if err := rq.chargeShareKeys(group, len(entries)); err != nil {
		return nil, err
	}
	b.ShareState.ReadSummary(ctx, entries)
	// The start offsets are with the share coordinators and the high watermarks with the partition leaders, so the lag
	// takes a second round of requests.
	var queries []lag.Query
	for i, e := range entries {
		if e.Err != nil && protocol.CodeOf(e.Err) != int16(protocol.ErrUnknownTopicOrPartition) {
			return nil, protocol.ErrCoordinatorNotAvailable
		}
		if e.Err == nil {
			results[i].StartOffset, results[i].LeaderEpoch = e.StartOffset, e.LeaderEpoch
		}
		if hasLag(&e) {
			queries = append(queries, lag.Query{Topic: rq.Image.TopicByID(e.TopicID).Name, Partition: e.Partition, AgeOffset: lag.Unknown})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, highWatermarkTimeout)
	defer cancel()
	ends := b.Lag.RequestEnds(ctx, rq.Image, queries)
	for i, e := range entries {
		if !hasLag(&e) {
			continue
		}
		end := ends[0]
		ends = ends[1:]
		if end.Err != nil {
			results[i].ErrorCode, results[i].ErrorMessage = protocol.CodeAndText(end.Err)
			continue
		}
		// The two offsets were read at different times, so the difference can be negative.
		results[i].Lag = max(0, end.Offset-e.StartOffset-int64(e.DeliveryCompleteCount))
	}
	return out, nil
}

// hasLag reports whether a partition's lag can be computed. Its start offset and count are -1 until they are first
// written.
func hasLag(e *share.Entry) bool {
	return e.Err == nil && e.StartOffset >= 0 && e.DeliveryCompleteCount >= 0
}
