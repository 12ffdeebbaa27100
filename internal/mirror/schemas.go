package mirror

import (
	"context"
	"encoding/binary"
	"errors"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A mirror keeps the bytes of each record, including the ID of its schema. That ID has a meaning only in the source's registry. A cluster
// whose own registry is not a copy of that one would decode the record with another schema, so it must not receive the record.

const (
	schemasTopic = "_schemas"
	// recentSchemas allows for those that the source has registered since the mirror last measured its registry.
	recentSchemas = 100
	// deniedRetryInterval keeps a user who may not describe the topic from filling the source's audit log.
	deniedRetryInterval = time.Hour
	// A topic's sample begins this many offsets before its end, because the last ones may be transaction markers.
	sampleOffsets = 10
	sampleBytes   = 64 << 10

	schemasAdvice = "add --include _schemas to mirror the source's registry too, which cannot replace local schemas, or use " +
		"`jocko topic copy`, which translates the IDs; if the consumers will use the source's registry, add --exclude _schemas"
)

// hasSourceSchemas reports whether this cluster's registry is or was a copy of the source's, or the operator has declined that with a
// pattern of --exclude.
func (s *settings) hasSourceSchemas(img *metadata.Image, sourceClusterID string) bool {
	if slices.ContainsFunc(s.topics.exclude, func(re *regexp.Regexp) bool { return matchesWhole(re, schemasTopic) }) {
		return true
	}
	for r := range img.Mirrors() {
		other := settings{MirrorRecord: r}
		if r.SourceClusterId == sourceClusterID && (other.findMirrored(img, schemasTopic) != nil || other.hasPromoted(schemasTopic)) {
			return true
		}
	}
	return false
}

// omitsSchemas reports whether the source has a registry that the mirror leaves out without being told to.
func (s *settings) omitsSchemas(img *metadata.Image, view *sourceView) bool {
	return view.topics[schemasTopic] != nil && !s.selectsTopic(img, schemasTopic) && !s.hasSourceSchemas(img, view.clusterID)
}

func (o *Options) hasRegistry(img *metadata.Image) bool {
	return img.Topic(schemasTopic) != nil || config.SchemaRegistryListener.In(o.Config(img)) != ""
}

// findMaxSchemaID returns a bound on the IDs of the source's registry, or 0 if it has none. Each schema takes a record of the registry's topic.
func findMaxSchemaID(ctx context.Context, view *sourceView) uint32 {
	for _, b := range listBounds(ctx, view.client, view.listPartitions([]string{schemasTopic})) {
		return uint32(min(b.end+recentSchemas, math.MaxInt32))
	}
	return 0
}

// updateSchemaGuard decides whether the fetchers must examine records. It changes nothing while the source is unavailable.
func (c *copier) updateSchemaGuard(ctx context.Context, img *metadata.Image, r *protocol.MirrorRecord) {
	set, err := compileSettings(r)
	if err != nil || !c.hasRegistry(img) || set.hasSourceSchemas(img, r.SourceClusterId) {
		c.maxSchemaID.Store(0)
		return
	}
	if deniedAt := c.schemasDeniedAt.Load(); deniedAt != nil && time.Since(*deniedAt) < deniedRetryInterval {
		return
	}
	view, err := c.source.describe(ctx, r, []string{schemasTopic})
	if err != nil {
		return
	}
	if t := view.topics[schemasTopic]; t != nil && t.ErrorCode == kerr.TopicAuthorizationFailed.Code {
		c.schemasDeniedAt.Store(new(time.Now()))
	}
	if id := findMaxSchemaID(ctx, view); id > 0 {
		c.maxSchemaID.Store(id)
	}
}

// errForeignSchemas is not lasting, because a new mirror may be about to create the local _schemas.
var errForeignSchemas = errors.New("the next records have the IDs of schemas in the source's registry, which this cluster's registry " +
	"would decode with other schemas: " + schemasAdvice)

// checkSchemaIDs returns errForeignSchemas if the local registry would misread some of a partition's fetched batches.
func (c *copier) checkSchemaIDs(p *partition, batches []byte) error {
	if maxID := c.maxSchemaID.Load(); maxID > 0 && p.Topic != schemasTopic && hasEncodedRecord(batches, maxID) {
		return errForeignSchemas
	}
	return nil
}

// checkSchemas rejects a selection that adds topics whose last records checkSchemaIDs would hold back.
func (m *Manager) checkSchemas(ctx context.Context, set *settings, view *sourceView) error {
	img := m.Store.Image()
	if !m.hasRegistry(img) || !set.omitsSchemas(img, view) {
		return nil
	}
	added := slices.DeleteFunc(set.selectTopics(img, view), func(name string) bool { return set.findMirrored(img, name) != nil })
	if encoded := listEncoded(ctx, view, added); len(encoded) > 0 {
		return rejectf("The records of %s have the IDs of schemas in the source's registry, which this cluster's registry would decode "+
			"with other schemas: %s.", health.Abbreviate(encoded, 5), schemasAdvice)
	}
	return nil
}

// listEncoded returns the topics whose last records have the IDs of the source's schemas. It omits a topic that it cannot read.
func listEncoded(ctx context.Context, view *sourceView, topics []string) []string {
	source, maxID := listBounds(ctx, view.client, view.listPartitions(topics)), findMaxSchemaID(ctx, view)
	encoded := make([]string, len(topics))
	var fetches errgroup.Group
	fetches.SetLimit(maxConcurrency)
	for i, name := range topics {
		partitions := view.listPartitions([]string{name})
		if at := slices.IndexFunc(partitions, func(tp protocol.TopicPartition) bool { return source[tp].start < source[tp].end }); at >= 0 {
			fetches.Go(func() error {
				if hasEncodedRecord(fetchSample(ctx, view, partitions[at], source[partitions[at]]), maxID) {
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

// hasEncodedRecord reports whether a key or a value is in Confluent's wire format, with an ID of at most maxID.
func hasEncodedRecord(batches []byte, maxID uint32) bool {
	const headerBytes, longBytes = 5, 8 // Most outputs of Kafka's LongSerializer begin like the wire format.
	isEncoded := func(data []byte) bool {
		if len(data) < headerBytes || len(data) == longBytes || data[0] != 0 {
			return false
		}
		id := binary.BigEndian.Uint32(data[1:])
		return id > 0 && id <= maxID
	}
	isFound := false
	for batch, rest, err := record.Next(batches); err == nil && !isFound; batch, rest, err = record.Next(rest) {
		reader := record.Read(batch, record.Limits{})
		for !batch.IsControl() && !isFound && reader.Next() {
			isFound = isEncoded(reader.Record().Key) || isEncoded(reader.Record().Value)
		}
		reader.Close()
	}
	return isFound
}
