package client

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Metadata returns the metadata of the named topics, or of all. It replaces kadm's method, which would wait for a broker
// that hangs. It fails if no broker responds, or with a *kadm.AuthError if ACLs hide a named topic.
func (c Client) Metadata(ctx context.Context, topics ...string) (kadm.Metadata, error) {
	meta, err := requestMetadata(ctx, c, topics)
	for _, t := range meta.Topics {
		if errors.Is(t.Err, kerr.TopicAuthorizationFailed) {
			return kadm.Metadata{}, &kadm.AuthError{Err: t.Err}
		}
	}
	return meta, err
}

// ListTopicsWithInternal returns the topics of Metadata, and fails like it.
func (c Client) ListTopicsWithInternal(ctx context.Context, topics ...string) (kadm.TopicDetails, error) {
	meta, err := c.Metadata(ctx, topics...)
	return meta.Topics, err
}

// requestMetadata is like Metadata, but leaves all errors of topics in the result.
func requestMetadata(ctx context.Context, adm Client, topics []string) (kadm.Metadata, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, adm.AnyBroker())
	if err != nil {
		return kadm.Metadata{}, err
	}
	meta := kadm.Metadata{
		Cluster: *cmp.Or(resp.ClusterID, new("")), Controller: resp.ControllerID, Brokers: convertBrokers(resp),
		Topics: make(kadm.TopicDetails, len(resp.Topics)),
	}
	for _, t := range resp.Topics {
		detail := kadm.TopicDetail{
			Topic: *cmp.Or(t.Topic, new("")), ID: t.TopicID, IsInternal: t.IsInternal, Err: kerr.ErrorForCode(t.ErrorCode),
			Partitions: make(kadm.PartitionDetails, len(t.Partitions)),
		}
		for _, p := range t.Partitions {
			detail.Partitions[p.Partition] = kadm.PartitionDetail{
				Topic: detail.Topic, Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
				Replicas: p.Replicas, ISR: p.ISR, OfflineReplicas: p.OfflineReplicas, Err: kerr.ErrorForCode(p.ErrorCode),
			}
		}
		meta.Topics[detail.Topic] = detail
	}
	return meta, nil
}

// requestBrokerMetadata returns the metadata without topics.
func requestBrokerMetadata(ctx context.Context, adm Client) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would mean all
	return req.RequestWith(ctx, adm.AnyBroker())
}

// findAdminBroker returns the ID of a live broker, or -1. It prefers the one that takes admin requests, which in Jocko
// is the one that has just responded.
func findAdminBroker(ctx context.Context, adm Client) (int32, error) {
	resp, err := requestBrokerMetadata(ctx, adm)
	if err != nil || len(resp.Brokers) == 0 {
		return -1, err
	}
	ids := convertBrokers(resp).NodeIDs()
	if slices.Contains(ids, resp.ControllerID) {
		return resp.ControllerID, nil
	}
	return ids[0], nil
}

func convertBrokers(resp *kmsg.MetadataResponse) (brokers kadm.BrokerDetails) {
	for _, b := range resp.Brokers {
		brokers = append(brokers, kadm.BrokerDetail{NodeID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack})
	}
	slices.SortFunc(brokers, func(a, b kadm.BrokerDetail) int { return cmp.Compare(a.NodeID, b.NodeID) })
	return brokers
}

// ListRegisteredBrokers returns the brokers sorted by ID, including the fenced ones if the cluster lists those
// (KIP-1073). It fails only if no broker responds.
func ListRegisteredBrokers(ctx context.Context, adm Client) (brokers []Broker, err error) {
	cluster, err := describeRegistrations(ctx, adm)
	if err == nil {
		return cluster.Brokers, nil
	}
	if !IsUnsupported(err) {
		return nil, err
	}
	live, err := adm.ListBrokers(ctx)
	for _, b := range live {
		brokers = append(brokers, Broker{ID: b.NodeID, Host: b.Host, Port: b.Port})
	}
	return brokers, err
}
