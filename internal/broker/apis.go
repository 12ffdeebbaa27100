package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/server"
)

// An api is one row of the table of what is served.
type api struct {
	key protocol.Key
	min int16 // what ApiVersions says
	// served is the lowest version really served: Produce says 0 and serves 3 (librdkafka takes a
	// broker without Produce v0 for one without codecs, KAFKA-18659).
	served int16
	max    int16

	// handle answers at once, after every earlier request of the connection was answered. An error
	// ends the connection.
	handle func(context.Context, *Broker, *Request) (protocol.Message, error)
	// overlapping begins a request whose waiting may overlap with that of the requests after it:
	// Produce and Fetch alone (design decision 21).
	overlapping func(*Broker, *Request) (server.Finish, error)

	auth access // what the handler asks the authorizer; the zero value: the row isn't served

	telemetry bool // served only where client metrics have a receiver

	metrics *metrics.API
}

// table is what is served, in the order of the keys. ApiVersions, the request metrics and
// docs/apis.md come from it.
func table() []api {
	return []api{
		{
			key: protocol.Produce, min: 0, served: 3, max: 13, overlapping: (*Broker).produce,
			auth: asks(toWriteTxnID, toWriteTopic),
		},
		{
			key: protocol.Fetch, min: 4, served: 4, max: 18, overlapping: (*Broker).fetch,
			auth: asks(toReadTopic),
		},
		{
			key: protocol.ListOffsets, min: 1, served: 1, max: 11,
			handle: on((*Broker).listOffsets),
			auth:   asks(toDescribeTopic),
		},
		{
			key: protocol.Metadata, min: 0, served: 0, max: 13, handle: on((*Broker).metadata),
			auth: asks(toDescribeTopic, toCreateInCluster, toCreateTopic, toDescribeCluster),
		},
		{
			key: protocol.OffsetCommit, min: 2, served: 2, max: 10,
			handle: on((*Broker).offsetCommit),
			auth:   asks(toReadGroup, toReadTopic),
		},
		{
			key: protocol.OffsetFetch, min: 1, served: 1, max: 10,
			handle: on((*Broker).offsetFetch),
			auth:   asks(toDescribeGroup, toDescribeTopic),
		},
		{
			key: protocol.FindCoordinator, min: 0, served: 0, max: 6,
			handle: on((*Broker).findCoordinator),
			auth:   asks(toDescribeGroup, toDescribeTxnID, toClusterAction),
		},
		{
			key: protocol.JoinGroup, min: 0, served: 0, max: 9, handle: on((*Broker).joinGroup),
			auth: asks(toReadGroup),
		},
		{
			key: protocol.Heartbeat, min: 0, served: 0, max: 4, handle: on((*Broker).heartbeat),
			auth: asks(toReadGroup),
		},
		{
			key: protocol.LeaveGroup, min: 0, served: 0, max: 5, handle: on((*Broker).leaveGroup),
			auth: asks(toReadGroup),
		},
		{
			key: protocol.SyncGroup, min: 0, served: 0, max: 5, handle: on((*Broker).syncGroup),
			auth: asks(toReadGroup),
		},
		{
			key: protocol.DescribeGroups, min: 0, served: 0, max: 6,
			handle: on((*Broker).describeGroups),
			auth:   asks(toDescribeGroup),
		},
		{
			key: protocol.ListGroups, min: 0, served: 0, max: 5, handle: on((*Broker).listGroups),
			auth: asks(toDescribeCluster, toDescribeGroup).
				silently("lists what may be described"),
		},
		{
			key: protocol.SaslHandshake, min: 0, served: 0, max: 1,
			handle: on((*Broker).saslHandshake),
			auth:   open("clients ask before they say who they are"),
		},
		{
			key: protocol.ApiVersions, min: 0, served: 0, max: 5, handle: on((*Broker).apiVersions),
			auth: open("clients ask before they say who they are"),
		},
		{
			key: protocol.CreateTopics, min: 2, served: 2, max: 7,
			handle: on((*Broker).createTopics),
			auth:   asks(toCreateInCluster, toCreateTopic, toDescribeTopicConfigs),
		},
		{
			key: protocol.DeleteTopics, min: 1, served: 1, max: 6,
			handle: on((*Broker).deleteTopics),
			auth:   asks(toDeleteInCluster, toDeleteTopic, toDescribeTopic),
		},
		{
			key: protocol.DeleteRecords, min: 0, served: 0, max: 2,
			handle: on((*Broker).deleteRecords),
			auth:   asks(toDeleteTopic),
		},
		{
			key: protocol.InitProducerId, min: 0, served: 0, max: 5,
			handle: on((*Broker).initProducerID),
			auth:   asks(toWriteTxnID, toIdempotentWrite, toWriteTopic),
		},
		{
			key: protocol.OffsetForLeaderEpoch, min: 2, served: 2, max: 4,
			handle: on((*Broker).offsetForLeaderEpoch),
			auth:   asks(toClusterAction, toDescribeTopic),
		},
		{
			key: protocol.AddPartitionsToTxn, min: 0, served: 0, max: 5,
			handle: on((*Broker).addPartitionsToTxn),
			auth:   asks(toClusterAction, toWriteTxnID, toWriteTopic),
		},
		{
			key: protocol.AddOffsetsToTxn, min: 0, served: 0, max: 4,
			handle: on((*Broker).addOffsetsToTxn),
			auth:   asks(toWriteTxnID, toReadGroup),
		},
		{
			key: protocol.EndTxn, min: 0, served: 0, max: 5, handle: on((*Broker).endTxn),
			auth: asks(toWriteTxnID),
		},
		{
			key: protocol.WriteTxnMarkers, min: 1, served: 1, max: 2,
			handle: on((*Broker).writeTxnMarkers),
			auth:   asks(toAlterCluster, toClusterAction),
		},
		{
			key: protocol.TxnOffsetCommit, min: 0, served: 0, max: 6,
			handle: on((*Broker).txnOffsetCommit),
			auth:   asks(toWriteTxnID, toReadGroup, toReadTopic),
		},
		{
			key: protocol.DescribeAcls, min: 1, served: 1, max: 3,
			handle: on((*Broker).describeACLs),
			auth:   asks(toDescribeCluster),
		},
		{
			key: protocol.CreateAcls, min: 1, served: 1, max: 3, handle: on((*Broker).createACLs),
			auth: asks(toAlterCluster),
		},
		{
			key: protocol.DeleteAcls, min: 1, served: 1, max: 3, handle: on((*Broker).deleteACLs),
			auth: asks(toAlterCluster),
		},
		{
			key: protocol.DescribeConfigs, min: 1, served: 1, max: 4,
			handle: on((*Broker).describeConfigs),
			auth:   asks(toDescribeTopicConfigs, toDescribeClusterConfigs, toDescribeGroupConfigs),
		},
		{
			key: protocol.AlterConfigs, min: 0, served: 0, max: 2,
			handle: on((*Broker).alterConfigs),
			auth:   asks(toAlterTopicConfigs, toAlterClusterConfigs, toAlterGroupConfigs),
		},
		{
			key: protocol.AlterReplicaLogDirs, min: 1, served: 1, max: 2,
			handle: on((*Broker).alterReplicaLogDirs),
			auth:   asks(toAlterCluster),
		},
		{
			key: protocol.DescribeLogDirs, min: 1, served: 1, max: 5,
			handle: on((*Broker).describeLogDirs),
			auth:   asks(toDescribeCluster),
		},
		{
			key: protocol.SaslAuthenticate, min: 0, served: 0, max: 2,
			handle: on((*Broker).saslAuthenticate),
			auth:   open("clients ask before they say who they are"),
		},
		{
			key: protocol.CreatePartitions, min: 0, served: 0, max: 3,
			handle: on((*Broker).createPartitions),
			auth:   asks(toAlterTopic),
		},
		{
			key: protocol.CreateDelegationToken, min: 1, served: 1, max: 3,
			handle: on((*Broker).createDelegationToken),
			auth:   open("tokens are refused to every client that has not authenticated"),
		},
		{
			key: protocol.RenewDelegationToken, min: 1, served: 1, max: 2,
			handle: on((*Broker).renewDelegationToken),
			auth:   open("tokens are refused to every client that has not authenticated"),
		},
		{
			key: protocol.ExpireDelegationToken, min: 1, served: 1, max: 2,
			handle: on((*Broker).expireDelegationToken),
			auth:   open("tokens are refused to every client that has not authenticated"),
		},
		{
			key: protocol.DescribeDelegationToken, min: 1, served: 1, max: 3,
			handle: on((*Broker).describeDelegationToken),
			auth:   open("tokens are refused to every client that has not authenticated"),
		},
		{
			key: protocol.DeleteGroups, min: 0, served: 0, max: 3,
			handle: on((*Broker).deleteGroups),
			auth:   asks(toDeleteGroup),
		},
		{
			key: protocol.ElectLeaders, min: 0, served: 0, max: 2,
			handle: on((*Broker).electLeaders),
			auth:   asks(toAlterCluster),
		},
		{
			key: protocol.IncrementalAlterConfigs, min: 0, served: 0, max: 1,
			handle: on((*Broker).incrementalAlterConfigs),
			auth:   asks(toAlterTopicConfigs, toAlterClusterConfigs, toAlterGroupConfigs),
		},
		{
			key: protocol.AlterPartitionReassignments, min: 0, served: 0, max: 1,
			handle: on((*Broker).alterPartitionReassignments),
			auth:   asks(toAlterCluster),
		},
		{
			key: protocol.ListPartitionReassignments, min: 0, served: 0, max: 0,
			handle: on((*Broker).listPartitionReassignments),
			auth:   asks(toDescribeCluster),
		},
		{
			key: protocol.OffsetDelete, min: 0, served: 0, max: 0,
			handle: on((*Broker).offsetDelete),
			auth:   asks(toDeleteGroup, toReadTopic),
		},
		{
			key: protocol.DescribeClientQuotas, min: 0, served: 0, max: 1,
			handle: on((*Broker).describeClientQuotas),
			auth:   asks(toDescribeClusterConfigs),
		},
		{
			key: protocol.DescribeUserScramCredentials, min: 0, served: 0, max: 0,
			handle: on((*Broker).describeUserScramCredentials),
			auth:   asks(toDescribeCluster),
		},
		{
			key: protocol.DescribeQuorum, min: 0, served: 0, max: 2,
			handle: on((*Broker).describeQuorum),
			auth:   asks(toDescribeCluster),
		},
		{
			key: protocol.UpdateFeatures, min: 0, served: 0, max: 2,
			handle: on((*Broker).updateFeatures),
			auth:   asks(toAlterCluster),
		},
		{
			key: protocol.DescribeCluster, min: 0, served: 0, max: 2,
			handle: on((*Broker).describeCluster),
			auth: asks(toDescribeCluster).
				silently("without it no operations are told"),
		},
		{
			key: protocol.DescribeProducers, min: 0, served: 0, max: 0,
			handle: on((*Broker).describeProducers),
			auth:   asks(toReadTopic),
		},
		{
			key: protocol.UnregisterBroker, min: 0, served: 0, max: 0,
			handle: on((*Broker).unregisterBroker),
			auth:   asks(toAlterCluster),
		},
		{
			key: protocol.DescribeTransactions, min: 0, served: 0, max: 0,
			handle: on((*Broker).describeTransactions),
			auth:   asks(toDescribeTxnID, toDescribeTopic),
		},
		{
			key: protocol.ListTransactions, min: 0, served: 0, max: 2,
			handle: on((*Broker).listTransactions),
			auth:   asks(toDescribeTxnID).silently("lists what may be described"),
		},
		{
			key: protocol.ConsumerGroupHeartbeat, min: 0, served: 0, max: 1,
			handle: on((*Broker).consumerGroupHeartbeat),
			auth:   asks(toReadGroup, toDescribeTopic),
		},
		{
			key: protocol.ConsumerGroupDescribe, min: 0, served: 0, max: 1,
			handle: on((*Broker).consumerGroupDescribe),
			auth:   asks(toDescribeGroup, toDescribeTopic),
		},
		{
			key: protocol.GetTelemetrySubscriptions, min: 0, served: 0, max: 0,
			handle: on((*Broker).getTelemetrySubscriptions), telemetry: true,
			auth: open("every client may send its metrics, as in Kafka"),
		},
		{
			key: protocol.PushTelemetry, min: 0, served: 0, max: 0,
			handle: on((*Broker).pushTelemetry), telemetry: true,
			auth: open("every client may send its metrics, as in Kafka"),
		},
		{
			key: protocol.ListConfigResources, min: 0, served: 0, max: 1,
			handle: on((*Broker).listConfigResources),
			auth:   asks(toDescribeClusterConfigs),
		},
		{
			key: protocol.DescribeTopicPartitions, min: 0, served: 0, max: 0,
			handle: on((*Broker).describeTopicPartitions),
			auth:   asks(toDescribeTopic),
		},
		{
			key: protocol.AddRaftVoter, min: 0, served: 0, max: 1,
			handle: on(addRaftVoter),
			auth:   asks(toAlterCluster),
		},
		{
			key: protocol.RemoveRaftVoter, min: 0, served: 0, max: 0,
			handle: on(removeRaftVoter),
			auth:   asks(toAlterCluster),
		},
		{
			key: protocol.UnregisterController, min: 0, served: 0, max: 0,
			handle: on(unregisterController),
			auth:   asks(toAlterCluster),
		},
	}
}

// message is a generated request type: a pointer to T that decodes.
type message[T any] interface {
	*T
	protocol.Message
}

// on makes a row's handle out of a method that takes the decoded request.
func on[T any, M message[T], R protocol.Message](h func(*Broker, context.Context, *Request, M) R) func(context.Context, *Broker, *Request) (protocol.Message, error) {
	return func(ctx context.Context, b *Broker, rq *Request) (protocol.Message, error) {
		m := M(new(T))
		if err := rq.decode(m); err != nil {
			return nil, err
		}
		limitDuplicates(m)
		resp := h(b, ctx, rq, m)
		b.logChange(rq, m, resp)
		return resp, nil
	}
}
