package broker

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/quota"
)

// This file logs the changes that are recorded only if the audit log is enabled.

// logTimedOutChanges logs each resource that has the error REQUEST_TIMED_OUT in a response. If the handler was
// interrupted, which a client can cause by disconnecting, any error may hide a change.
func (b *Broker) logTimedOutChanges(rq *Request, response protocol.Message, interrupted bool) {
	isUnknown := func(code protocol.Error) bool { return code == protocol.ErrRequestTimedOut || interrupted && code != 0 }
	v := reflect.ValueOf(response).Elem()
	for _, name := range slices.Compact(errorFieldsOf(v.Type()).appendMatching(nil, v, "", isUnknown)) {
		b.logTimedOutChange(rq, name)
	}
}

// logTimedOutChange logs a change whose outcome is unknown. Clients choose their timeouts, and could otherwise make
// changes that leave no record.
func (b *Broker) logTimedOutChange(rq *Request, resource string) {
	if b.AuditChanges != nil {
		b.changeLogger(rq).Info("change timed out and may still take effect", "api", rq.Header.Key.String(),
			"resource", resource)
	}
}

// appendMatching appends the name of each resource in v whose error code matches. A struct without a name has that of
// its parent.
func (e *errorFields) appendMatching(names []string, v reflect.Value, name string, matches func(protocol.Error) bool,
) []string {
	for _, i := range e.names {
		if f := reflect.Indirect(v.Field(i)); f.IsValid() && !f.IsZero() {
			name = fmt.Sprint(f.Interface())
		}
	}
	for _, i := range e.codes {
		if matches(protocol.Error(v.Field(i).Int())) {
			names = append(names, name)
		}
	}
	for k, i := range e.lists {
		for _, item := range v.Field(i).Seq2() {
			names = e.elem[k].appendMatching(names, item, name, matches)
		}
	}
	return names
}

func (b *Broker) logACLsCreated(rq *Request, m *protocol.CreateAclsRequest, resp *protocol.CreateAclsResponse) {
	for i, r := range resp.Results {
		if r.ErrorCode == 0 {
			b.changeLogger(rq).Info("ACL created", "acl", controller.ACLFromCreation(&m.Creations[i]).String())
		}
	}
}

func (b *Broker) logACLsDeleted(rq *Request, _ *protocol.DeleteAclsRequest, resp *protocol.DeleteAclsResponse) {
	logged := make(map[acl.ACL]bool)
	for _, result := range resp.FilterResults {
		for _, m := range result.MatchingAcls {
			a := acl.ACL{
				Type: auth.ResourceType(m.ResourceType), Name: m.ResourceName, Pattern: acl.PatternType(m.PatternType),
				Principal: m.Principal, Host: m.Host, Operation: auth.Operation(m.Operation),
				Permission: acl.Permission(m.PermissionType),
			}
			if !logged[a] {
				logged[a] = true
				b.changeLogger(rq).Info("ACL deleted", "acl", a.String())
			}
		}
	}
}

func (b *Broker) logRecordsDeleted(rq *Request, _ *protocol.DeleteRecordsRequest,
	resp *protocol.DeleteRecordsResponse,
) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				b.changeLogger(rq).Info("records deleted", "topic", t.Name, "partition", p.PartitionIndex,
					"log_start_offset", p.LowWatermark)
			}
		}
	}
}

func (b *Broker) logGroupsDeleted(rq *Request, _ *protocol.DeleteGroupsRequest, resp *protocol.DeleteGroupsResponse) {
	for _, r := range resp.Results {
		if r.ErrorCode == 0 {
			b.changeLogger(rq).Info("group deleted", "group", r.GroupId)
		}
	}
}

func (b *Broker) logOffsetsDeleted(rq *Request, m *protocol.OffsetDeleteRequest, resp *protocol.OffsetDeleteResponse) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if resp.ErrorCode == 0 && p.ErrorCode == 0 {
				b.changeLogger(rq).Info("committed offset deleted", "group", m.GroupId, "topic", t.Name,
					"partition", p.PartitionIndex)
			}
		}
	}
}

func (b *Broker) logReassignments(rq *Request, m *protocol.AlterPartitionReassignmentsRequest,
	resp *protocol.AlterPartitionReassignmentsResponse,
) {
	targets := make(map[protocol.TopicPartition][]int32)
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			targets[protocol.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = p.Replicas
		}
	}
	for _, t := range resp.Responses {
		for _, p := range t.Partitions {
			switch replicas := targets[protocol.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}]; {
			case resp.ErrorCode != 0 || p.ErrorCode != 0:
			case replicas == nil:
				b.changeLogger(rq).Info("reassignment canceled", "topic", t.Name, "partition", p.PartitionIndex)
			default:
				b.changeLogger(rq).Info("reassignment requested", "topic", t.Name, "partition", p.PartitionIndex,
					"replicas", replicas)
			}
		}
	}
}

func (b *Broker) logReplicaMoves(rq *Request, m *protocol.AlterReplicaLogDirsRequest,
	resp *protocol.AlterReplicaLogDirsResponse,
) {
	dirs := make(map[protocol.TopicPartition]string)
	for _, d := range m.Dirs {
		for _, t := range d.Topics {
			for _, index := range t.Partitions {
				dirs[protocol.TopicPartition{Topic: t.Name, Partition: index}] = d.Path
			}
		}
	}
	for _, t := range resp.Results {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				b.changeLogger(rq).Info("replica move requested", "topic", t.TopicName, "partition", p.PartitionIndex,
					"dir", dirs[protocol.TopicPartition{Topic: t.TopicName, Partition: p.PartitionIndex}])
			}
		}
	}
}

func (b *Broker) logElections(rq *Request, m *protocol.ElectLeadersRequest, resp *protocol.ElectLeadersResponse) {
	for _, t := range resp.ReplicaElectionResults {
		for _, p := range t.PartitionResult {
			if resp.ErrorCode == 0 && p.ErrorCode == 0 {
				b.changeLogger(rq).Info("leader elected on request", "topic", t.Topic, "partition", p.PartitionId,
					"unclean", m.ElectionType == 1)
			}
		}
	}
}

func (b *Broker) logMarkers(rq *Request, m *protocol.WriteTxnMarkersRequest, resp *protocol.WriteTxnMarkersResponse) {
	commits := make(map[int64]bool)
	for _, marker := range m.Markers {
		commits[marker.ProducerId] = marker.TransactionResult
	}
	for _, marker := range resp.Markers {
		for _, t := range marker.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					b.changeLogger(rq).Info("transaction marker written on request", "topic", t.Name,
						"partition", p.PartitionIndex, "producer", marker.ProducerId, "commit", commits[marker.ProducerId])
				}
			}
		}
	}
}

func (b *Broker) logFeatureUpdates(rq *Request, m *protocol.UpdateFeaturesRequest, resp *protocol.UpdateFeaturesResponse) {
	if m.ValidateOnly || resp.ErrorCode != 0 {
		return
	}
	for _, f := range m.FeatureUpdates {
		b.changeLogger(rq).Info("feature updated", "feature", f.Feature, "feature_level", f.MaxVersionLevel)
	}
}

func (b *Broker) logTokenCreated(rq *Request, _ *protocol.CreateDelegationTokenRequest,
	resp *protocol.CreateDelegationTokenResponse,
) {
	if resp.ErrorCode == 0 {
		b.changeLogger(rq).Info("delegation token created", "token", resp.TokenId,
			"owner", resp.PrincipalType+":"+resp.PrincipalName, "expiry_ms", resp.ExpiryTimestampMs)
	}
}

func (b *Broker) logQuotas(rq *Request, m *protocol.AlterClientQuotasRequest,
	resp *protocol.AlterClientQuotasResponse,
) {
	if m.ValidateOnly {
		return
	}
	for i, e := range m.Entries {
		if resp.Entries[i].ErrorCode != 0 { // the results are in request order
			continue
		}
		var entity, changes []string
		for _, part := range e.Entity {
			entity = append(entity, quota.FormatComponent(part.EntityType, part.EntityName, nil))
		}
		for _, op := range e.Ops {
			if op.Remove {
				changes = append(changes, op.Key+" deleted")
			} else {
				changes = append(changes, fmt.Sprintf("%s=%.15g", op.Key, op.Value))
			}
		}
		b.changeLogger(rq).Info("quotas altered", "entity", joinSorted(entity), "changes", joinSorted(changes))
	}
}

// scramMechanismNames maps the mechanism codes of the SCRAM APIs to their names (KIP-554).
var scramMechanismNames = map[int8]string{sasl.SCRAMSHA256Type: sasl.SCRAMSHA256, sasl.SCRAMSHA512Type: sasl.SCRAMSHA512}

func (b *Broker) logCredentials(rq *Request, m *protocol.AlterUserScramCredentialsRequest,
	resp *protocol.AlterUserScramCredentialsResponse,
) {
	altered := make(map[string]bool)
	for _, r := range resp.Results {
		altered[r.User] = r.ErrorCode == 0
	}
	for _, d := range m.Deletions {
		if altered[d.Name] {
			b.changeLogger(rq).Info("SCRAM credential deleted", "user", d.Name, "mechanism", scramMechanismNames[d.Mechanism])
		}
	}
	for _, u := range m.Upsertions {
		if altered[u.Name] {
			b.changeLogger(rq).Info("SCRAM credential set", "user", u.Name, "mechanism", scramMechanismNames[u.Mechanism])
		}
	}
}
