package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

const (
	// ageTimeout bounds the search for ages, which must not delay the lag in records for long.
	ageTimeout = 2 * time.Second
	// maxAgeOffsets is the number of offsets in one partition that a broker accepts.
	maxAgeOffsets = 1000
	// maxFetchedAges bounds the batches that are downloaded from brokers that do not report ages.
	maxFetchedAges = 64
	// maxSkippedMarkers bounds the further fetches for one age.
	maxSkippedMarkers = 4
)

// addLagSeconds sets LagSeconds in the partitions whose Lag is known. An age that cannot be obtained stays nil.
func addLagSeconds(ctx context.Context, adm Client, groups []Group) {
	lagging := make(map[protocol.TopicPartition][]*GroupOffset)
	for i := range groups {
		for j := range groups[i].Partitions {
			p := &groups[i].Partitions[j]
			tp := protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}
			switch {
			case p.Lag == nil || p.Current == nil || p.End == nil:
			case *p.Lag == 0:
				p.LagSeconds = new(0.0)
			case len(lagging[tp]) < maxAgeOffsets:
				lagging[tp] = append(lagging[tp], p)
			}
		}
	}
	if len(lagging) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ageTimeout)
	defer cancel()
	if unsupported := requestAges(ctx, adm, lagging); len(unsupported) > 0 {
		fetchAges(ctx, adm, unsupported)
	}
}

// requestAges requests the ages from the leaders, and returns the positions whose leaders do not know the extension.
func requestAges(ctx context.Context, adm Client, lagging map[protocol.TopicPartition][]*GroupOffset) (unsupported []*GroupOffset) {
	req := &protocol.ListOffsetsRequest{ReplicaId: -1}
	for tp, positions := range lagging {
		query := protocol.ListOffsetsRequestListOffsetsPartition{PartitionIndex: tp.Partition, CurrentLeaderEpoch: -1, Timestamp: AtLatest}
		for _, p := range positions {
			query.AgeOffsets = append(query.AgeOffsets, *p.Current)
		}
		req.Topics = append(req.Topics, protocol.ListOffsetsRequestListOffsetsTopic{
			Name: tp.Topic, Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{query},
		})
	}
	var resp protocol.ListOffsetsResponse
	if err := sendExtended(ctx, partialResponses{adm}, req, &resp); err != nil {
		return nil
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			positions := lagging[protocol.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}]
			switch {
			case p.ErrorCode != 0:
			case len(p.AgesMs) != len(positions):
				unsupported = append(unsupported, positions...)
			default:
				for i, age := range p.AgesMs {
					if age >= 0 {
						positions[i].LagSeconds = new(float64(age) / 1000)
					}
				}
			}
		}
	}
	return unsupported
}

// partialResponses sends a request that kgo splits among brokers, and ignores the brokers that fail.
type partialResponses struct{ adm Client }

// Request implements kmsg.Requestor.
func (p partialResponses) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := p.adm.Wire.Request(ctx, req)
	if resp != nil {
		return resp, nil
	}
	return nil, err
}

// fetchAges finds the ages of the largest lags by fetching one batch for each, which needs READ on the topic. It uses
// this host's clock.
func fetchAges(ctx context.Context, adm Client, positions []*GroupOffset) {
	slices.SortFunc(positions, func(a, b *GroupOffset) int { return cmp.Compare(*b.Lag, *a.Lag) })
	positions = positions[:min(len(positions), maxFetchedAges)]
	topics := kadm.TopicsSet{}
	for _, p := range positions {
		topics.Add(p.Topic)
	}
	meta, err := adm.Metadata(ctx, topics.Topics()...)
	if err != nil {
		return
	}
	starts, _ := adm.ListStartOffsets(ctx, topics.Topics()...) // without a start, the fetch of a deleted offset fails
	denied := make(map[string]bool)
	for _, p := range positions {
		topic := meta.Topics[p.Topic]
		partition, exists := topic.Partitions[p.Partition]
		if !exists || partition.Leader < 0 || denied[p.Topic] {
			continue
		}
		start, _ := starts.Lookup(p.Topic, p.Partition)
		p.LagSeconds, err = fetchAge(ctx, adm, topic.ID, partition, max(*p.Current, start.Offset), *p.End)
		denied[p.Topic] = errors.Is(err, kerr.TopicAuthorizationFailed)
	}
}

// fetchAge returns the age in seconds of the first batch with records between two offsets, as a Jocko broker would. It
// returns nil if that is unknown.
func fetchAge(ctx context.Context, adm Client, id kadm.TopicID, p kadm.PartitionDetail, from, end int64) (*float64, error) {
	for skipped := 0; from < end; skipped++ {
		batch, err := fetchBatch(ctx, adm, id, p, from)
		if err != nil {
			return nil, err
		}
		if hasRecords := !batch.IsControl() && batch.Count() > 0; !hasRecords && skipped < maxSkippedMarkers {
			from = int64(batch.NextOffset())
			continue
		}
		if batch.MaxTimestamp() < 0 {
			return nil, nil
		}
		return new(float64(max(time.Now().UnixMilli()-batch.MaxTimestamp(), 0)) / 1000), nil
	}
	return new(0.0), nil
}

// fetchBatch returns the first batch that ends at or after an offset.
func fetchBatch(ctx context.Context, adm Client, id kadm.TopicID, p kadm.PartitionDetail, offset int64) (record.Batch, error) {
	results, err := Fetch(ctx, adm.Wire, p.Leader, FetchOptions{PartitionMaxBytes: 1},
		FetchPosition{Topic: p.Topic, TopicID: id, Partition: p.Partition, Offset: offset})
	if err == nil {
		err = results[0].Err
	}
	if err != nil {
		return nil, err
	}
	batch, _, err := record.Next(results[0].RecordBatches)
	return batch, err
}

// MaxLagSeconds returns the age of the oldest unread record in the partitions whose Lag is known, which are those that a
// sum of lags covers. It returns nil if there is none, or if the age is unknown in any of them.
func MaxLagSeconds(partitions []GroupOffset) *float64 {
	var oldest *float64
	for _, p := range partitions {
		if p.Lag == nil {
			continue
		}
		if p.LagSeconds == nil {
			return nil
		}
		if oldest == nil || *p.LagSeconds > *oldest {
			oldest = p.LagSeconds
		}
	}
	return oldest
}

// addSeconds sets LagSeconds in the result of LagsBy.
func addSeconds(lags []Lag, groups []Group) []Lag {
	next := 0
	for i := range groups {
		for rest := groups[i].Partitions; len(rest) > 0; next++ {
			l := &lags[next]
			covered := 1
			for l.Partition == nil && covered < len(rest) && (l.Topic == "" || rest[covered].Topic == l.Topic) {
				covered++
			}
			l.LagSeconds = MaxLagSeconds(rest[:covered])
			rest = rest[covered:]
		}
	}
	return lags
}
