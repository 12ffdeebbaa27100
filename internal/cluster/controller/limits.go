package controller

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Limits of one admin request. The controller processes requests on one goroutine and every node
// applies their records on one goroutine, so an unbounded request would stall the cluster.
const (
	// MaxRecordsPerRequest limits the topics, partitions or configs that one request changes. It is
	// Kafka's MAX_RECORDS_PER_USER_OP.
	MaxRecordsPerRequest = 10_000
	// maxEntriesPerRequest limits the partitions or configs that a request lists, changed or not.
	maxEntriesPerRequest = 100_000
	// maxRequestBytes limits the encoded request, and maxRecordBytes its encoded records.
	maxRequestBytes = 4 << 20
	maxRecordBytes  = 8 << 20
	// maxPatternBytes limits client metrics patterns, which can grow a thousandfold when compiled.
	maxPatternBytes = 4 << 10
	// maxConfigValueBytes is the longest string that a record can hold.
	maxConfigValueBytes = math.MaxInt16
)

// CheckLimit returns POLICY_VIOLATION, Kafka's error for an oversized operation, if n exceeds limit.
// unit is the plural noun for what n counts.
func CheckLimit(n, limit int, unit string) error {
	if n <= limit {
		return nil
	}
	return protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
		"Unable to perform excessively large batch operation. The limit is %d %s.", limit, unit))
}

// CheckRequestSize returns POLICY_VIOLATION for an oversized admin request, before it is forwarded or queued. Its
// cases are the APIs that the broker's table declares as limitedByController, which a test checks. Requests of
// constant size, and those that brokers send about their own replicas, always pass.
func CheckRequestSize(request protocol.Message) error {
	var err error
	n := 0
	switch m := request.(type) {
	case *protocol.CreateTopicsRequest: // createTopics limits the partitions, and so the topics
		for i := range m.Topics {
			n += len(m.Topics[i].Configs)
		}
		err = CheckLimit(n, MaxRecordsPerRequest, "configs")
	case *protocol.DeleteTopicsRequest:
		err = CheckLimit(len(m.Topics)+len(m.TopicNames), MaxRecordsPerRequest, "topics")
	case *protocol.CreatePartitionsRequest:
		err = CheckLimit(len(m.Topics), MaxRecordsPerRequest, "topics")
	case *protocol.UpdateFeaturesRequest:
		err = CheckLimit(len(m.FeatureUpdates), MaxRecordsPerRequest, "features")
	case *protocol.AlterUserScramCredentialsRequest:
		err = CheckLimit(len(m.Deletions)+len(m.Upsertions), MaxRecordsPerRequest, "credentials")
	case *protocol.AlterConfigsRequest, *protocol.IncrementalAlterConfigsRequest:
		err = checkChangesSize(configChanges(m))
	case *protocol.AlterClientQuotasRequest:
		err = CheckLimit(len(m.Entries), MaxRecordsPerRequest, "entities")
	case *protocol.CreateAclsRequest:
		err = CheckLimit(len(m.Creations), maxEntriesPerRequest, "ACLs")
	case *protocol.DeleteAclsRequest:
		err = CheckLimit(len(m.Filters), maxEntriesPerRequest, "filters")
	case *protocol.ElectLeadersRequest:
		for i := range m.TopicPartitions {
			n += max(len(m.TopicPartitions[i].Partitions), 1)
		}
		err = CheckLimit(n, maxEntriesPerRequest, "partitions")
	case *protocol.AlterPartitionReassignmentsRequest:
		for i := range m.Topics {
			n += max(len(m.Topics[i].Partitions), 1)
		}
		err = CheckLimit(n, maxEntriesPerRequest, "partitions")
	case *protocol.AdminRequest, *protocol.ManageMirrorRequest: // only their bytes are limited
	default:
		return nil
	}
	if err != nil {
		return err
	}
	e := protocol.GetEncoder()
	defer e.Put()
	request.Encode(e, request.Key().MaxVersion())
	return CheckLimit(int(e.Size()), maxRequestBytes, "bytes")
}

func checkChangesSize(changes []resourceChange) error {
	configs, patterns := 0, 0
	for _, ch := range changes {
		configs += len(ch.ops)
		for _, op := range ch.ops {
			if op.name == config.ClientMatch.Name && op.value != nil {
				patterns += len(*op.value)
			}
		}
	}
	return cmp.Or(
		CheckLimit(len(changes), MaxRecordsPerRequest, "resources"),
		CheckLimit(configs, maxEntriesPerRequest, "configs"),
		CheckLimit(patterns, maxPatternBytes, "bytes of match patterns"))
}

// checkRecords limits the number and the encoded size of the records of one request.
func checkRecords(count, bytes int) error {
	return cmp.Or(
		CheckLimit(count, MaxRecordsPerRequest, "metadata records"),
		CheckLimit(bytes, maxRecordBytes, "bytes of metadata records"))
}

// encodedSize returns the size of records in the metadata log, in bytes.
func encodedSize(records []metadata.Record) (bytes int) {
	e := protocol.GetEncoder()
	defer e.Put()
	for _, r := range records {
		protocol.EncodeRecord(e, r)
		bytes += int(e.Size())
		e.Reset()
	}
	return bytes
}

// checkConfigBytes returns POLICY_VIOLATION if records, which turn before into after, make the configs grow beyond
// Options.MaxConfigBytes.
func (c *Controller) checkConfigBytes(before, after *metadata.Image, records []metadata.Record) error {
	fits := c.MaxConfigBytes == 0 || after.ConfigBytes() <= max(c.MaxConfigBytes, before.ConfigBytes())
	if fits || !slices.ContainsFunc(records, isOptionalConfig) {
		return nil
	}
	return protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
		"The configs of all topics and groups would exceed %s=%d.", config.MetadataConfigsMaxBytes.Name, c.MaxConfigBytes))
}

// isOptionalConfig reports whether r changes a config other than those with which brokers create the topics that they need.
func isOptionalConfig(r metadata.Record) bool {
	c, ok := r.(*protocol.ConfigRecord)
	return ok && !metadata.IsInternal(c.ResourceName) && c.Name != config.ErrorsDeadletterqueueGroupEnable.Name
}
