package broker

import (
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/quota"
)

//go:generate go test -vet=off -run TestDocs -rewrite-docs

// table returns the supported APIs in key order. A row declares an API's handler, permissions, size limits and
// auditing, followed by any options; see api_row.go. Its key and versions are those of the handler's request in the
// schema. ApiVersions, the request metrics and the API reference are derived from the table. Jocko's own operations are in
// admin.Operations.
func table() []api {
	return buildTable(
		serveAsync(protocol.Produce, (*Broker).produce, requires(toWriteTxnID, toWriteTopic)).
			limitedInHandler("max.message.bytes per batch").
			unaudited(clientTraffic).
			quota(quota.Produce).computedLocally().
			advertiseFrom(0), // librdkafka disables compression otherwise (KAFKA-18659)
		serveAsync(protocol.Fetch, (*Broker).fetch, requires(toReadTopic, toClusterAction)).
			limitedInHandler("fetch.max.bytes").
			unaudited(readOnly).
			quota(quota.Fetch).computedLocally(),
		serve((*Broker).listOffsets, requires(toDescribeTopic)).
			unlimited(smallResults).
			unaudited(readOnly).
			computedLocally(),
		serve((*Broker).metadata, requires(toDescribeTopic, toCreateInCluster, toCreateTopic, toDescribeCluster)).
			limitedInHandler("one result per topic; see also checkAutoCreation").
			auditedInHandler().
			computedLocally().needsCurrentMetadata(),
		serve((*Broker).offsetCommit, requires(toReadGroup, toReadTopic)).
			unlimited(smallResults).
			unaudited(clientTraffic),
		serve((*Broker).offsetFetch, requires(toDescribeGroup, toDescribeTopic)).
			limitDuplicates(trimOffsetFetch).
			unaudited(readOnly),
		serve((*Broker).findCoordinator, requires(toDescribeGroup, toDescribeTxnID, toClusterAction)).
			unlimited(smallResults).
			unaudited(clientTraffic).
			needsCurrentMetadata(),
		serve((*Broker).joinGroup, requires(toReadGroup)).
			unlimited(smallResults).
			unaudited(clientTraffic),
		serve((*Broker).heartbeat, requires(toReadGroup)).
			unlimited(noArrays).
			unaudited(clientTraffic),
		serve((*Broker).leaveGroup, requires(toReadGroup)).
			unlimited(smallResults).
			unaudited(clientTraffic),
		serve((*Broker).syncGroup, requires(toReadGroup)).
			unlimited(smallResults).
			unaudited(clientTraffic),
		serve((*Broker).describeGroups, requires(toDescribeGroup)).
			limitDuplicates(trimDescribeGroups).
			unaudited(readOnly),
		serve((*Broker).listGroups,
			requires(toDescribeCluster, toDescribeGroup).filtered("lists only authorized resources")).
			unlimited(onlyFilters).
			unaudited(readOnly),
		serve((*Broker).saslHandshake, public("sent before authentication")).
			unlimited(noArrays).
			auditedInHandler().
			quotaExempt(),
		serve((*Broker).apiVersions, public("sent before authentication")).
			unlimited(noArrays).
			unaudited(readOnly),
		serve((*Broker).createTopics,
			requires(toCreateInCluster, toCreateTopic, toDescribeTopicConfigs, toDescribeCluster)).
			limitedByController().
			auditOrLog((*Broker).logTopicsCreated).
			quota(quota.Mutation),
		serve((*Broker).deleteTopics, requires(toDeleteInCluster, toDeleteTopic, toDescribeTopic)).
			limitedByController().
			auditOrLog((*Broker).logTopicsDeleted).
			quota(quota.Mutation),
		serve((*Broker).deleteRecords, requires(toDeleteTopic)).
			unlimited(smallResults).
			audit((*Broker).logRecordsDeleted),
		serve((*Broker).initProducerID, requires(toWriteTxnID, toIdempotentWrite, toWriteTopic)).
			unlimited(noArrays).
			unaudited(clientTraffic),
		serve((*Broker).offsetForLeaderEpoch, requires(toClusterAction, toDescribeTopic)).
			unlimited(smallResults).
			unaudited(readOnly),
		serve((*Broker).addPartitionsToTxn, requires(toClusterAction, toWriteTxnID, toWriteTopic)).
			unlimited(smallResults).
			unaudited(clientTraffic),
		serve((*Broker).addOffsetsToTxn, requires(toWriteTxnID, toReadGroup)).
			unlimited(noArrays).
			unaudited(clientTraffic),
		serve((*Broker).endTxn, requires(toWriteTxnID)).
			unlimited(noArrays).
			unaudited(clientTraffic),
		serve((*Broker).writeTxnMarkers, requires(toAlterCluster, toClusterAction)).
			unlimited(smallResults).
			audit((*Broker).logMarkers).
			quotaExempt(),
		serve((*Broker).txnOffsetCommit, requires(toWriteTxnID, toReadGroup, toReadTopic)).
			unlimited(smallResults).
			unaudited(clientTraffic),
		serve((*Broker).describeACLs, requires(toDescribeCluster)).
			unlimited(noArrays).
			unaudited(readOnly).
			computedLocally(),
		serve((*Broker).createACLs, requires(toAlterCluster)).
			limitedByController().
			audit((*Broker).logACLsCreated),
		serve((*Broker).deleteACLs, requires(toAlterCluster)).
			limitedByController().
			audit((*Broker).logACLsDeleted),
		serve((*Broker).describeConfigs,
			requires(toDescribeTopicConfigs, toDescribeClusterConfigs, toDescribeGroupConfigs)).
			limitDuplicates(trimDescribeConfigs).
			unaudited(readOnly).
			computedLocally(),
		serve((*Broker).alterConfigs,
			requires(toAlterTopicConfigs, toAlterClusterConfigs, toAlterGroupConfigs, toWriteTopic, toCreateInCluster, toCreateTopic)).
			limitedByController().
			auditOrLog((*Broker).logReplacedConfigs),
		serve((*Broker).alterReplicaLogDirs, requires(toAlterCluster)).
			unlimited(privileged).
			audit((*Broker).logReplicaMoves),
		serve((*Broker).describeLogDirs, requires(toDescribeCluster)).
			unlimited(onlyFilters).
			unaudited(readOnly).
			computedLocally(),
		serve((*Broker).saslAuthenticate, public("sent before authentication")).
			unlimited(noArrays).
			auditedInHandler().
			quotaExempt(),
		serve((*Broker).createPartitions, requires(toAlterTopic, toDescribeCluster)).
			limitedByController().
			auditOrLog((*Broker).logPartitionsAdded).
			quota(quota.Mutation),
		serve((*Broker).createDelegationToken, requires(toCreateTokens)).
			limitedInHandler("the controller limits the size of a token").
			audit((*Broker).logTokenCreated),
		serve((*Broker).renewDelegationToken, public("only the token's owner and renewers may renew it")).
			unlimited(noArrays).
			auditedInHandler().
			computedLocally(),
		serve((*Broker).expireDelegationToken, public("only the token's owner and renewers may expire it")).
			unlimited(noArrays).
			auditedInHandler().
			computedLocally(),
		serve((*Broker).describeDelegationToken,
			requires(toDescribeToken, toDescribeUserTokens).filtered("lists only authorized tokens and the client's own")).
			unlimited(onlyFilters).
			unaudited(readOnly).
			computedLocally(),
		serve((*Broker).deleteGroups, requires(toDeleteGroup)).
			unlimited(smallResults).
			audit((*Broker).logGroupsDeleted),
		serve((*Broker).electLeaders, requires(toAlterCluster)).
			limitedByController().
			audit((*Broker).logElections),
		serve((*Broker).incrementalAlterConfigs,
			requires(toAlterTopicConfigs, toAlterClusterConfigs, toAlterGroupConfigs, toWriteTopic, toCreateInCluster, toCreateTopic)).
			limitedByController().
			auditOrLog((*Broker).logAlteredConfigs),
		serve((*Broker).alterPartitionReassignments, requires(toAlterCluster)).
			limitedByController().
			audit((*Broker).logReassignments),
		serve((*Broker).listPartitionReassignments, requires(toDescribeCluster, toDescribeTopic)).
			unlimited(smallResults).
			unaudited(readOnly),
		serve((*Broker).offsetDelete, requires(toDeleteGroup, toReadTopic)).
			unlimited(smallResults).
			audit((*Broker).logOffsetsDeleted),
		serve((*Broker).describeClientQuotas, requires(toDescribeClusterConfigs)).
			unlimited(onlyFilters).
			unaudited(readOnly),
		serve((*Broker).alterClientQuotas, requires(toAlterClusterConfigs)).
			limitedByController().
			audit((*Broker).logQuotas),
		serve((*Broker).describeUserScramCredentials, requires(toDescribeCluster)).
			unlimited(smallResults).
			unaudited(readOnly),
		serve((*Broker).alterUserScramCredentials, requires(toAlterCluster)).
			limitedByController().
			audit((*Broker).logCredentials),
		serve((*Broker).describeQuorum, requires(toDescribeCluster)).
			unlimited(smallResults).
			unaudited(readOnly),
		serve((*Broker).updateFeatures, requires(toAlterCluster)).
			limitedByController().
			auditOrLog((*Broker).logFeatureUpdates),
		serve((*Broker).describeCluster, requires(toDescribeCluster).filtered("only needed for authorized operations and the release")).
			unlimited(noArrays).
			unaudited(readOnly),
		serve((*Broker).describeProducers, requires(toReadTopic)).
			limitDuplicates(trimDescribeProducers).
			unaudited(readOnly).
			computedLocally(),
		serve((*Broker).unregisterBroker, requires(toAlterCluster)).
			unlimited(noArrays).
			auditOrLog((*Broker).logBrokerUnregistered),
		serve((*Broker).describeTransactions, requires(toDescribeTxnID, toDescribeTopic)).
			limitDuplicates(trimDescribeTransactions).
			unaudited(readOnly),
		serve((*Broker).listTransactions, requires(toDescribeTxnID).filtered("lists only authorized resources")).
			unlimited(onlyFilters).
			unaudited(readOnly),
		serve((*Broker).consumerGroupHeartbeat, requires(toReadGroup, toDescribeTopic)).
			unlimited(smallResults).
			unaudited(clientTraffic),
		serve((*Broker).consumerGroupDescribe, requires(toDescribeGroup, toDescribeTopic)).
			limitDuplicates(trimConsumerGroupDescribe).
			unaudited(readOnly),
		serve((*Broker).getTelemetrySubscriptions, public("any client may push its metrics, as in Kafka")).
			unlimited(noArrays).
			unaudited(clientTraffic).
			needsTelemetry(),
		serve((*Broker).pushTelemetry, public("any client may push its metrics, as in Kafka")).
			limitedInHandler("telemetry.max.bytes").
			unaudited(clientTraffic).
			needsTelemetry(),
		serve((*Broker).listConfigResources, requires(toDescribeClusterConfigs)).
			unlimited(onlyFilters).
			unaudited(readOnly),
		serve((*Broker).describeTopicPartitions, requires(toDescribeTopic)).
			limitedInHandler("max.request.partition.size.limit").
			unaudited(readOnly).
			computedLocally(),
		serve((*Broker).shareGroupHeartbeat, requires(toReadGroup, toDescribeTopic)).
			unlimited(smallResults).
			unaudited(clientTraffic),
		serve((*Broker).shareGroupDescribe, requires(toDescribeGroup, toDescribeTopic)).
			limitDuplicates(trimShareGroupDescribe).
			unaudited(readOnly),
		serveAsync(protocol.ShareFetch, (*Broker).shareFetch, requires(toReadGroup, toReadTopic)).
			limitedInHandler("fetch.max.bytes").
			unaudited(clientTraffic).
			quota(quota.Fetch).computedLocally(),
		serve((*Broker).shareAcknowledge, requires(toReadGroup, toReadTopic)).
			unlimited(smallResults).
			unaudited(clientTraffic),
		serve(addRaftVoter, requires(toAlterCluster)).
			unlimited(privileged).
			auditOrLog((*Broker).logVoterAdded),
		serve(removeRaftVoter, requires(toAlterCluster)).
			unlimited(noArrays).
			auditOrLog((*Broker).logVoterRemoved),
		serve(checkClusterAction((*Broker).initializeShareGroupState), requires(toClusterAction)).
			unlimited(smallResults).
			audit((*Broker).logShareStateInitialized),
		serve(checkClusterAction((*Broker).readShareGroupState), requires(toClusterAction)).
			unlimited(privileged).
			audit((*Broker).logShareStateFenced),
		serve(checkClusterAction((*Broker).writeShareGroupState), requires(toClusterAction)).
			unlimited(smallResults).
			audit((*Broker).logShareStateWritten),
		serve(checkClusterAction((*Broker).deleteShareGroupState), requires(toClusterAction)).
			unlimited(smallResults).
			audit((*Broker).logShareStateDeleted),
		serve(checkClusterAction((*Broker).readShareGroupStateSummary), requires(toClusterAction)).
			unlimited(smallResults).
			unaudited(readOnly),
		serve((*Broker).streamsGroupHeartbeat,
			requires(toReadGroup, toDescribeTopic, toCreateInCluster, toCreateTopic, toDescribeCluster)).
			limitedInHandler("the group coordinator limits the topology and the tasks").
			auditedInHandler(),
		serve((*Broker).streamsGroupDescribe, requires(toDescribeGroup, toDescribeTopic)).
			limitDuplicates(trimStreamsGroupDescribe).
			unaudited(readOnly),
		serve((*Broker).describeShareGroupOffsets, requires(toDescribeGroup, toDescribeTopic)).
			limitDuplicates(trimDescribeShareGroupOffsets).
			unaudited(readOnly),
		serve((*Broker).alterShareGroupOffsets, requires(toReadGroup, toReadTopic)).
			unlimited(smallResults).
			audit((*Broker).logShareOffsetsAltered),
		serve((*Broker).deleteShareGroupOffsets, requires(toDeleteGroup, toReadTopic)).
			unlimited(smallResults).
			audit((*Broker).logShareOffsetsDeleted),
		serve((*Broker).streamsGroupTopologyDescriptionUpdate, requires(toReadGroup)).
			unlimited(alwaysRejected).
			unaudited(alwaysRejected),
		serve(unregisterController, requires(toAlterCluster)).
			unlimited(noArrays).
			auditOrLog((*Broker).logNodeRemoved),
	)
}
