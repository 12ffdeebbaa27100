package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// Cluster is one end of a copy.
type Cluster struct {
	Admin    client.Client
	Connect  records.Connect
	Registry *schemaregistry.Client
}

// TopicSource reads a topic.
type TopicSource struct {
	cluster     Cluster
	reader      records.RangeReader
	description Description
	selected    records.Selected
	catalog     *schemaregistry.Catalog
}

// OpenTopic looks up the topic and the range of options, which must name one topic and have an end. It fails like records.OpenConsumer.
func OpenTopic(ctx context.Context, cluster Cluster, options records.ConsumeOptions) (*TopicSource, error) {
	s := &TopicSource{cluster: cluster, catalog: schemaregistry.NewCatalog(cluster.Registry)}
	name := options.Topics.Names[0]
	lookupCtx, cancel := context.WithTimeout(ctx, options.Timeout)
	defer cancel()
	clusterID, topic, err := lookUpTopic(lookupCtx, cluster.Admin, name)
	if err != nil {
		return nil, err
	}
	s.reader = records.RangeReader{Wire: cluster.Admin.Wire, Connect: cluster.Connect, Options: options, TopicID: topic.ID}
	s.description = Description{
		Topic: name, ID: topic.ID.String(), ClusterID: clusterID, TimeMs: time.Now().UnixMilli(),
		Partitions: len(topic.Partitions), Replicas: topic.Partitions.NumReplicas(),
	}
	if s.description.Configs, err = readConfigs(lookupCtx, cluster.Admin, name); err != nil {
		return nil, err
	}
	s.selected, err = records.SelectRanges(ctx, cluster.Admin, options)
	return s, err
}

// lookUpTopic fails with kerr.UnknownTopicOrPartition for a missing topic, and then still returns the cluster's ID.
func lookUpTopic(ctx context.Context, adm client.Client, name string) (clusterID string, _ kadm.TopicDetail, _ error) {
	meta, err := adm.Metadata(ctx, name)
	if err = cmp.Or(err, meta.Topics[name].Err); err != nil {
		err = fmt.Errorf("topic %s: %w", name, err)
	}
	return meta.Cluster, meta.Topics[name], err
}

// readConfigs returns nil if the user may not read the configs.
func readConfigs(ctx context.Context, adm client.Client, topic string) (*records.TopicConfigs, error) {
	configs, err := records.ReadTopicConfigs(ctx, adm, topic)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, nil
	}
	return &configs, err
}

// Describe implements Source.
func (s *TopicSource) Describe() *Description { return &s.description }

// Catalog implements Source.
func (s *TopicSource) Catalog() *schemaregistry.Catalog { return s.catalog }

// Select implements Source.
func (s *TopicSource) Select() records.Selected { return s.selected }

// Inspect implements Source. It fails if the registry or a broker does.
func (s *TopicSource) Inspect(ctx context.Context, subjects []string, wantsKeys bool) (err error) {
	d := &s.description
	for _, subject := range subjects {
		history, err := s.catalog.LoadHistory(ctx, subject)
		if err != nil {
			return fmt.Errorf("cannot read the subject %s (--key-format none --value-format none copies records without their schemas): %w",
				subject, err)
		}
		if len(history.Versions) > 0 {
			d.Subjects = append(d.Subjects, history)
		}
	}
	if wantsKeys {
		d.Keys, err = records.SampleKeys(ctx, s.cluster.Admin, d.Topic, d.Partitions)
	}
	return err
}

// Read implements Source. It fails like records.RangeReader.Read.
func (s *TopicSource) Read(ctx context.Context, ranges map[int32]records.OffsetRange, sink records.Sink) error {
	return s.reader.Read(ctx, ranges, sink)
}
