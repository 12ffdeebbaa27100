package broker

import (
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// maxDuplicates is how many duplicate entries of a describe request get their own result. An entry of
// a few bytes can have a result of megabytes, so unlimited duplicates would exhaust the memory.
const maxDuplicates = 100

// The trim functions remove the duplicate entries of a describe request beyond maxDuplicates. Every resource in the
// request still gets a result.

func trimDescribeGroups(m *protocol.DescribeGroupsRequest) {
	m.Groups = slices.DeleteFunc(m.Groups, newRepeatFilter[string]())
}

func trimConsumerGroupDescribe(m *protocol.ConsumerGroupDescribeRequest) {
	m.GroupIds = slices.DeleteFunc(m.GroupIds, newRepeatFilter[string]())
}

func trimShareGroupDescribe(m *protocol.ShareGroupDescribeRequest) {
	m.GroupIds = slices.DeleteFunc(m.GroupIds, newRepeatFilter[string]())
}

func trimStreamsGroupDescribe(m *protocol.StreamsGroupDescribeRequest) {
	m.GroupIds = slices.DeleteFunc(m.GroupIds, newRepeatFilter[string]())
}

func trimDescribeShareGroupOffsets(m *protocol.DescribeShareGroupOffsetsRequest) {
	excess := newRepeatFilter[string]()
	m.Groups = slices.DeleteFunc(m.Groups, func(g protocol.DescribeShareGroupOffsetsRequestGroup) bool {
		return g.Topics == nil && excess(g.GroupId)
	})
}

func trimDescribeTransactions(m *protocol.DescribeTransactionsRequest) {
	m.TransactionalIds = slices.DeleteFunc(m.TransactionalIds, newRepeatFilter[string]())
}

func trimOffsetFetch(m *protocol.OffsetFetchRequest) {
	excess := newRepeatFilter[string]()
	m.Groups = slices.DeleteFunc(m.Groups, func(g protocol.OffsetFetchRequestGroup) bool {
		return g.Topics == nil && excess(g.GroupId)
	})
}

func trimDescribeConfigs(m *protocol.DescribeConfigsRequest) {
	excess := newRepeatFilter[metadata.Resource]()
	m.Resources = slices.DeleteFunc(m.Resources, func(r protocol.DescribeConfigsRequestDescribeConfigsResource) bool {
		if r.ResourceType == metadata.BrokerResource && r.ResourceName != "" {
			r.ResourceName = "0" + strings.TrimLeft(r.ResourceName, "+-0") // "1" and "01" are the same broker
		}
		return excess(metadata.Resource{Type: r.ResourceType, Name: r.ResourceName})
	})
}

func trimDescribeProducers(m *protocol.DescribeProducersRequest) {
	excess := newRepeatFilter[commitlog.TP]()
	for i := range m.Topics {
		t := &m.Topics[i]
		t.PartitionIndexes = slices.DeleteFunc(t.PartitionIndexes, func(index int32) bool {
			return excess(commitlog.TP{Topic: t.Name, Partition: index})
		})
	}
}

// newRepeatFilter returns a function that reports whether a key is a duplicate beyond maxDuplicates.
func newRepeatFilter[K comparable]() func(K) bool {
	seen, repeats := make(map[K]bool), 0
	return func(key K) bool {
		if !seen[key] {
			seen[key] = true
			return false
		}
		repeats++
		return repeats > maxDuplicates
	}
}

// checkAutoCreation applies the partition limit of CreateTopics to the topics that a Metadata
// request would create. Topics that the client may not describe do not count, or the error would reveal whether they
// exist.
func checkAutoCreation(b *Broker, rq *Request, m *protocol.MetadataRequest) error {
	missing := 0
	for _, t := range m.Topics {
		if t.Name != nil && rq.Image.Topic(*t.Name) == nil && rq.hasPermission(toDescribeTopic, *t.Name) {
			missing++
		}
	}
	if missing == 0 || !config.AutoCreateTopicsEnable.In(b.config(rq)) {
		return nil
	}
	return controller.CheckLimit(missing, controller.MaxRecordsPerRequest/config.NumPartitions.In(b.config(rq)), "new topics")
}
