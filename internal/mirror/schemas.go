package mirror

import (
	"context"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A mirror keeps the bytes of each record, including the ID of its schema. That ID has a meaning only in the source's registry, so a
// selection of topics needs the registry's topic too.

const (
	schemasTopic = "_schemas"
	// A topic's sample begins this many offsets before its end, because the last ones may be transaction markers.
	sampleOffsets = 10
	sampleBytes   = 64 << 10
)

// omitsSchemas reports whether a source has a registry whose topic none of its mirrors copies or has copied. A pattern of --exclude that
// matches the topic shows that the operator knows.
func (s *settings) omitsSchemas(img *metadata.Image, view *sourceView) bool {
	isExcluded := slices.ContainsFunc(s.topics.exclude, func(re *regexp.Regexp) bool { return matchesWhole(re, schemasTopic) })
	if view.topics[schemasTopic] == nil || isExcluded || s.selectsTopic(img, schemasTopic) {
		return false
	}
	for r := range img.Mirrors() {
		other := settings{MirrorRecord: r}
		if r.SourceClusterId == view.clusterID && (other.findMirrored(img, schemasTopic) != nil || other.hasPromoted(schemasTopic)) {
			return false
		}
	}
	return true
}

// checkSchemas rejects a selection that adds topics whose records this cluster's registry would decode with its own schemas.
func (m *Manager) checkSchemas(ctx context.Context, set *settings, view *sourceView) error {
	img := m.Store.Image()
	hasRegistry := img.Topic(schemasTopic) != nil || config.SchemaRegistryListener.In(m.Config(img)) != ""
	if !hasRegistry || !set.omitsSchemas(img, view) {
		return nil
	}
	added := slices.DeleteFunc(set.selectTopics(img, view), func(name string) bool { return set.findMirrored(img, name) != nil })
	if encoded := listEncoded(ctx, view, added); len(encoded) > 0 {
		return rejectf("The records of %s have the IDs of schemas in the source's registry, and this cluster's registry would decode them "+
			"with other schemas. Add --include %[2]s to mirror the registry too, or use `jocko topic copy`, which translates the IDs. "+
			"If the consumers will use the source's registry, add --exclude %[2]s.", health.Abbreviate(encoded, 5), schemasTopic)
	}
	return nil
}

// listEncoded returns the topics whose last records seem to be in Confluent's wire format. It omits a topic that it cannot read.
func listEncoded(ctx context.Context, view *sourceView, topics []string) []string {
	source := listBounds(ctx, view.client, view.listPartitions(topics))
	encoded := make([]string, len(topics))
	var fetches errgroup.Group
	fetches.SetLimit(maxConcurrency)
	for i, name := range topics {
		partitions := view.listPartitions([]string{name})
		if at := slices.IndexFunc(partitions, func(tp protocol.TopicPartition) bool { return source[tp].start < source[tp].end }); at >= 0 {
			fetches.Go(func() error {
				if hasEncodedRecord(fetchSample(ctx, view, partitions[at], source[partitions[at]])) {
					encoded[i] = name
				}
				return nil
			})
		}
	}
	_ = fetches.Wait() // The functions never fail.
	return slices.DeleteFunc(encoded, func(name string) bool { return name == "" })
}

// fetchSample returns the last batches of a partition, or nil after an error.
func fetchSample(ctx context.Context, view *sourceView, tp protocol.TopicPartition, b bounds) []byte {
	topic := view.topics[tp.Topic]
	entry := kmsg.NewFetchRequestTopicPartition()
	entry.Partition, entry.FetchOffset, entry.PartitionMaxBytes = tp.Partition, max(b.start, b.end-sampleOffsets), sampleBytes
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, TopicID: topic.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{entry}}}
	var wire kmsg.Request = req
	if !view.fetchesByID {
		wire = fetchByName{req}
	}
	leader := topic.Partitions[tp.Partition].Leader
	if leader < 0 {
		return nil
	}
	resp, _ := view.client.Broker(int(leader)).Request(ctx, wire)
	if fetched, _ := resp.(*kmsg.FetchResponse); fetched != nil && len(fetched.Topics) > 0 && len(fetched.Topics[0].Partitions) > 0 {
		return fetched.Topics[0].Partitions[0].RecordBatches
	}
	return nil
}

// hasEncodedRecord examines the first record of each batch.
func hasEncodedRecord(batches []byte) bool {
	// Most outputs of Kafka's LongSerializer also begin with a zero byte, but their next four are zero or large.
	const headerBytes, longBytes = 5, 8
	isEncoded := func(data []byte) bool {
		if len(data) < headerBytes || data[0] != 0 {
			return false
		}
		return len(data) != longBytes || data[1]|data[2]|data[3] == 0 && data[4] != 0
	}
	for batch, rest, err := record.Next(batches); err == nil; batch, rest, err = record.Next(rest) {
		if batch.IsControl() {
			continue
		}
		reader := record.Read(batch, record.Limits{})
		isFound := reader.Next() && (isEncoded(reader.Record().Key) || isEncoded(reader.Record().Value))
		reader.Close()
		if isFound {
			return true
		}
	}
	return false
}
