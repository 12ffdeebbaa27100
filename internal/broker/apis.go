package broker

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/server"
)

// An api is an entry in the table of supported APIs.
type api struct {
	key protocol.Key
	min int16 // as advertised by ApiVersions
	// minServed is the lowest version actually served. Produce advertises 0 but serves 3, because librdkafka
	// disables compression for a broker without Produce v0 (KAFKA-18659).
	minServed int16
	max       int16

	// handle serves a request after all earlier requests on the connection have completed. An error closes the
	// connection.
	handle func(context.Context, *Broker, *Request) (protocol.Message, error)
	// overlapping starts a request that may wait concurrently with later requests. Only Produce, Fetch and
	// ShareFetch use it (decision 0001).
	overlapping func(*Broker, *Request) (server.Finish, error)

	auth access // permissions that the handler checks; the API is not served without it

	telemetry bool // served only if client metrics have a receiver

	metrics *metrics.API
}

// table returns the supported APIs in key order. ApiVersions, the request metrics and the API reference are derived
// from it.
func table() []api {
	return []api{
		{
			key: protocol.Produce, min: 0, minServed: 3, max: 13, overlapping: (*Broker).produce,
			auth: requires(toWriteTxnID, toWriteTopic),
		},
		{
			key: protocol.Fetch, min: 4, minServed: 4, max: 18, overlapping: (*Broker).fetch,
			auth: requires(toReadTopic, toClusterAction),
		},
		{
			key: protocol.ListOffsets, min: 1, minServed: 1, max: 11,
			handle: handlerFor((*Broker).listOffsets),
			auth:   requires(toDescribeTopic),
		},
		{
			key: protocol.Metadata, min: 0, minServed: 0, max: 13, handle: handlerFor((*Broker).metadata),
			auth: requires(toDescribeTopic, toCreateInCluster, toCreateTopic, toDescribeCluster),
		},
		{
			key: protocol.OffsetCommit, min: 2, minServed: 2, max: 10,
			handle: handlerFor((*Broker).offsetCommit),
			auth:   requires(toReadGroup, toReadTopic),
		},
		{
			key: protocol.OffsetFetch, min: 1, minServed: 1, max: 10,
			handle: handlerFor((*Broker).offsetFetch),
			auth:   requires(toDescribeGroup, toDescribeTopic),
		},
		{
			key: protocol.FindCoordinator, min: 0, minServed: 0, max: 6,
			handle: handlerFor((*Broker).findCoordinator),
			auth:   requires(toDescribeGroup, toDescribeTxnID, toClusterAction),
		},
		{
			key: protocol.JoinGroup, min: 0, minServed: 0, max: 9, handle: handlerFor((*Broker).joinGroup),
			auth: requires(toReadGroup),
		},
		{
			key: protocol.Heartbeat, min: 0, minServed: 0, max: 4, handle: handlerFor((*Broker).heartbeat),
			auth: requires(toReadGroup),
		},
		{
			key: protocol.LeaveGroup, min: 0, minServed: 0, max: 5, handle: handlerFor((*Broker).leaveGroup),
			auth: requires(toReadGroup),
		},
		{
			key: protocol.SyncGroup, min: 0, minServed: 0, max: 5, handle: handlerFor((*Broker).syncGroup),
			auth: requires(toReadGroup),
		},
		{
			key: protocol.DescribeGroups, min: 0, minServed: 0, max: 6,
			handle: handlerFor((*Broker).describeGroups),
			auth:   requires(toDescribeGroup),
		},
		{
			key: protocol.ListGroups, min: 0, minServed: 0, max: 5, handle: handlerFor((*Broker).listGroups),
			auth: requires(toDescribeCluster, toDescribeGroup).
				filtered("lists only authorized resources"),
		},
		{
			key: protocol.SaslHandshake, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).saslHandshake),
			auth:   public("sent before authentication"),
		},
		{
			key: protocol.ApiVersions, min: 0, minServed: 0, max: 5, handle: handlerFor((*Broker).apiVersions),
			auth: public("sent before authentication"),
		},
		{
			key: protocol.CreateTopics, min: 2, minServed: 2, max: 7,
			handle: handlerFor((*Broker).createTopics),
			auth:   requires(toCreateInCluster, toCreateTopic, toDescribeTopicConfigs, toDescribeCluster),
		},
		{
			key: protocol.DeleteTopics, min: 1, minServed: 1, max: 6,
			handle: handlerFor((*Broker).deleteTopics),
			auth:   requires(toDeleteInCluster, toDeleteTopic, toDescribeTopic),
		},
		{
			key: protocol.DeleteRecords, min: 0, minServed: 0, max: 2,
			handle: handlerFor((*Broker).deleteRecords),
			auth:   requires(toDeleteTopic),
		},
		{
			key: protocol.InitProducerId, min: 0, minServed: 0, max: 5,
			handle: handlerFor((*Broker).initProducerID),
			auth:   requires(toWriteTxnID, toIdempotentWrite, toWriteTopic),
		},
		{
			key: protocol.OffsetForLeaderEpoch, min: 2, minServed: 2, max: 4,
			handle: handlerFor((*Broker).offsetForLeaderEpoch),
			auth:   requires(toClusterAction, toDescribeTopic),
		},
		{
			key: protocol.AddPartitionsToTxn, min: 0, minServed: 0, max: 5,
			handle: handlerFor((*Broker).addPartitionsToTxn),
			auth:   requires(toClusterAction, toWriteTxnID, toWriteTopic),
		},
		{
			key: protocol.AddOffsetsToTxn, min: 0, minServed: 0, max: 4,
			handle: handlerFor((*Broker).addOffsetsToTxn),
			auth:   requires(toWriteTxnID, toReadGroup),
		},
		{
			key: protocol.EndTxn, min: 0, minServed: 0, max: 5, handle: handlerFor((*Broker).endTxn),
			auth: requires(toWriteTxnID),
		},
		{
			key: protocol.WriteTxnMarkers, min: 1, minServed: 1, max: 2,
			handle: handlerFor((*Broker).writeTxnMarkers),
			auth:   requires(toAlterCluster, toClusterAction),
		},
		{
			key: protocol.TxnOffsetCommit, min: 0, minServed: 0, max: 6,
			handle: handlerFor((*Broker).txnOffsetCommit),
			auth:   requires(toWriteTxnID, toReadGroup, toReadTopic),
		},
		{
			key: protocol.DescribeAcls, min: 1, minServed: 1, max: 3,
			handle: handlerFor((*Broker).describeACLs),
			auth:   requires(toDescribeCluster),
		},
		{
			key: protocol.CreateAcls, min: 1, minServed: 1, max: 3, handle: handlerFor((*Broker).createACLs),
			auth: requires(toAlterCluster),
		},
		{
			key: protocol.DeleteAcls, min: 1, minServed: 1, max: 3, handle: handlerFor((*Broker).deleteACLs),
			auth: requires(toAlterCluster),
		},
		{
			key: protocol.DescribeConfigs, min: 1, minServed: 1, max: 4,
			handle: handlerFor((*Broker).describeConfigs),
			auth:   requires(toDescribeTopicConfigs, toDescribeClusterConfigs, toDescribeGroupConfigs),
		},
		{
			key: protocol.AlterConfigs, min: 0, minServed: 0, max: 2,
			handle: handlerFor((*Broker).alterConfigs),
			auth:   requires(toAlterTopicConfigs, toAlterClusterConfigs, toAlterGroupConfigs),
		},
		{
			key: protocol.AlterReplicaLogDirs, min: 1, minServed: 1, max: 2,
			handle: handlerFor((*Broker).alterReplicaLogDirs),
			auth:   requires(toAlterCluster),
		},
		{
			key: protocol.DescribeLogDirs, min: 1, minServed: 1, max: 5,
			handle: handlerFor((*Broker).describeLogDirs),
			auth:   requires(toDescribeCluster),
		},
		{
			key: protocol.SaslAuthenticate, min: 0, minServed: 0, max: 2,
			handle: handlerFor((*Broker).saslAuthenticate),
			auth:   public("sent before authentication"),
		},
		{
			key: protocol.CreatePartitions, min: 0, minServed: 0, max: 3,
			handle: handlerFor((*Broker).createPartitions),
			auth:   requires(toAlterTopic, toDescribeCluster),
		},
		{
			key: protocol.CreateDelegationToken, min: 1, minServed: 1, max: 3,
			handle: handlerFor((*Broker).createDelegationToken),
			auth:   requires(toCreateTokens),
		},
		{
			key: protocol.RenewDelegationToken, min: 1, minServed: 1, max: 2,
			handle: handlerFor((*Broker).renewDelegationToken),
			auth:   public("only the token's owner and renewers may renew it"),
		},
		{
			key: protocol.ExpireDelegationToken, min: 1, minServed: 1, max: 2,
			handle: handlerFor((*Broker).expireDelegationToken),
			auth:   public("only the token's owner and renewers may expire it"),
		},
		{
			key: protocol.DescribeDelegationToken, min: 1, minServed: 1, max: 3,
			handle: handlerFor((*Broker).describeDelegationToken),
			auth: requires(toDescribeToken, toDescribeUserTokens).
				filtered("lists only authorized tokens and the client's own"),
		},
		{
			key: protocol.DeleteGroups, min: 0, minServed: 0, max: 3,
			handle: handlerFor((*Broker).deleteGroups),
			auth:   requires(toDeleteGroup),
		},
		{
			key: protocol.ElectLeaders, min: 0, minServed: 0, max: 2,
			handle: handlerFor((*Broker).electLeaders),
			auth:   requires(toAlterCluster),
		},
		{
			key: protocol.IncrementalAlterConfigs, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).incrementalAlterConfigs),
			auth:   requires(toAlterTopicConfigs, toAlterClusterConfigs, toAlterGroupConfigs),
		},
		{
			key: protocol.AlterPartitionReassignments, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).alterPartitionReassignments),
			auth:   requires(toAlterCluster),
		},
		{
			key: protocol.ListPartitionReassignments, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).listPartitionReassignments),
			auth:   requires(toDescribeCluster, toDescribeTopic),
		},
		{
			key: protocol.OffsetDelete, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).offsetDelete),
			auth:   requires(toDeleteGroup, toReadTopic),
		},
		{
			key: protocol.DescribeClientQuotas, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).describeClientQuotas),
			auth:   requires(toDescribeClusterConfigs),
		},
		{
			key: protocol.AlterClientQuotas, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).alterClientQuotas),
			auth:   requires(toAlterClusterConfigs),
		},
		{
			key: protocol.DescribeUserScramCredentials, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).describeUserScramCredentials),
			auth:   requires(toDescribeCluster),
		},
		{
			key: protocol.AlterUserScramCredentials, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).alterUserScramCredentials),
			auth:   requires(toAlterCluster),
		},
		{
			key: protocol.DescribeQuorum, min: 0, minServed: 0, max: 2,
			handle: handlerFor((*Broker).describeQuorum),
			auth:   requires(toDescribeCluster),
		},
		{
			key: protocol.UpdateFeatures, min: 0, minServed: 0, max: 2,
			handle: handlerFor((*Broker).updateFeatures),
			auth:   requires(toAlterCluster),
		},
		{
			key: protocol.DescribeCluster, min: 0, minServed: 0, max: 2,
			handle: handlerFor((*Broker).describeCluster),
			auth: requires(toDescribeCluster).
				filtered("only needed for authorized operations"),
		},
		{
			key: protocol.DescribeProducers, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).describeProducers),
			auth:   requires(toReadTopic),
		},
		{
			key: protocol.UnregisterBroker, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).unregisterBroker),
			auth:   requires(toAlterCluster),
		},
		{
			key: protocol.DescribeTransactions, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).describeTransactions),
			auth:   requires(toDescribeTxnID, toDescribeTopic),
		},
		{
			key: protocol.ListTransactions, min: 0, minServed: 0, max: 2,
			handle: handlerFor((*Broker).listTransactions),
			auth:   requires(toDescribeTxnID).filtered("lists only authorized resources"),
		},
		{
			key: protocol.ConsumerGroupHeartbeat, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).consumerGroupHeartbeat),
			auth:   requires(toReadGroup, toDescribeTopic),
		},
		{
			key: protocol.ConsumerGroupDescribe, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).consumerGroupDescribe),
			auth:   requires(toDescribeGroup, toDescribeTopic),
		},
		{
			key: protocol.GetTelemetrySubscriptions, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).getTelemetrySubscriptions), telemetry: true,
			auth: public("any client may push its metrics, as in Kafka"),
		},
		{
			key: protocol.PushTelemetry, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).pushTelemetry), telemetry: true,
			auth: public("any client may push its metrics, as in Kafka"),
		},
		{
			key: protocol.ListConfigResources, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).listConfigResources),
			auth:   requires(toDescribeClusterConfigs),
		},
		{
			key: protocol.DescribeTopicPartitions, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).describeTopicPartitions),
			auth:   requires(toDescribeTopic),
		},
		{
			key: protocol.ShareGroupHeartbeat, min: 1, minServed: 1, max: 1,
			handle: handlerFor((*Broker).shareGroupHeartbeat),
			auth:   requires(toReadGroup, toDescribeTopic),
		},
		{
			key: protocol.ShareGroupDescribe, min: 1, minServed: 1, max: 1,
			handle: handlerFor((*Broker).shareGroupDescribe),
			auth:   requires(toDescribeGroup, toDescribeTopic),
		},
		{
			key: protocol.ShareFetch, min: 1, minServed: 1, max: 2, overlapping: (*Broker).shareFetch,
			auth: requires(toReadGroup, toReadTopic),
		},
		{
			key: protocol.ShareAcknowledge, min: 1, minServed: 1, max: 2,
			handle: handlerFor((*Broker).shareAcknowledge),
			auth:   requires(toReadGroup, toReadTopic),
		},
		{
			key: protocol.AddRaftVoter, min: 0, minServed: 0, max: 1,
			handle: handlerFor(addRaftVoter),
			auth:   requires(toAlterCluster),
		},
		{
			key: protocol.RemoveRaftVoter, min: 0, minServed: 0, max: 0,
			handle: handlerFor(removeRaftVoter),
			auth:   requires(toAlterCluster),
		},
		{
			key: protocol.InitializeShareGroupState, min: 0, minServed: 0, max: 0,
			handle: shareStateHandler((*Broker).initializeShareGroupState),
			auth:   requires(toClusterAction),
		},
		{
			key: protocol.ReadShareGroupState, min: 0, minServed: 0, max: 0,
			handle: shareStateHandler((*Broker).readShareGroupState),
			auth:   requires(toClusterAction),
		},
		{
			key: protocol.WriteShareGroupState, min: 0, minServed: 0, max: 1,
			handle: shareStateHandler((*Broker).writeShareGroupState),
			auth:   requires(toClusterAction),
		},
		{
			key: protocol.DeleteShareGroupState, min: 0, minServed: 0, max: 0,
			handle: shareStateHandler((*Broker).deleteShareGroupState),
			auth:   requires(toClusterAction),
		},
		{
			key: protocol.ReadShareGroupStateSummary, min: 0, minServed: 0, max: 1,
			handle: shareStateHandler((*Broker).readShareGroupStateSummary),
			auth:   requires(toClusterAction),
		},
		{
			key: protocol.StreamsGroupHeartbeat, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).streamsGroupHeartbeat),
			auth:   requires(toReadGroup, toDescribeTopic, toCreateInCluster, toCreateTopic, toDescribeCluster),
		},
		{
			key: protocol.StreamsGroupDescribe, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).streamsGroupDescribe),
			auth:   requires(toDescribeGroup, toDescribeTopic),
		},
		{
			key: protocol.DescribeShareGroupOffsets, min: 0, minServed: 0, max: 1,
			handle: handlerFor((*Broker).describeShareGroupOffsets),
			auth:   requires(toDescribeGroup, toDescribeTopic),
		},
		{
			key: protocol.AlterShareGroupOffsets, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).alterShareGroupOffsets),
			auth:   requires(toReadGroup, toReadTopic),
		},
		{
			key: protocol.DeleteShareGroupOffsets, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).deleteShareGroupOffsets),
			auth:   requires(toDeleteGroup, toReadTopic),
		},
		{
			key: protocol.StreamsGroupTopologyDescriptionUpdate, min: 0, minServed: 0, max: 0,
			handle: handlerFor((*Broker).streamsGroupTopologyDescriptionUpdate),
			auth:   requires(toReadGroup),
		},
		{
			key: protocol.UnregisterController, min: 0, minServed: 0, max: 0,
			handle: handlerFor(unregisterController),
			auth:   requires(toAlterCluster),
		},
	}
}

// message is a pointer to a generated request type T.
type message[T any] interface {
	*T
	protocol.Message
}

// handlerFor adapts a method that takes a decoded request to api.handle.
func handlerFor[T any, M message[T], R protocol.Message](h func(*Broker, context.Context, *Request, M) R) func(context.Context, *Broker, *Request) (protocol.Message, error) {
	return func(ctx context.Context, b *Broker, rq *Request) (protocol.Message, error) {
		defer rq.chargeTime(time.Now())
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
