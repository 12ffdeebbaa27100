package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// surveyState collects the input of health.Assess with Kafka's APIs, for a cluster that cannot assess itself. It fails
// if the metadata cannot be described, or ACLs hide a part of it.
func surveyState(ctx context.Context, adm Client) (*health.State, error) {
	s, err := describeState(ctx, adm)
	if err != nil {
		return nil, err
	}
	state := &health.State{Controller: s.Controller, ReportedBy: health.None}
	var decommissioned []int32
	if slices.ContainsFunc(s.Brokers, func(b Broker) bool { return b.Fenced }) { // only then does it matter
		decommissioned = describeOperations(ctx, adm, s.Cluster).Decommissioning
	}
	for _, b := range s.Brokers {
		state.Brokers = append(state.Brokers, health.Broker{ID: b.ID, Fenced: b.Fenced, Decommissioned: slices.Contains(decommissioned, b.ID)})
	}
	for _, n := range s.nodes {
		state.AwaitsPromotion = state.AwaitsPromotion || n.awaitsPromotion
		if n.Role != RoleObserver {
			state.Voters = append(state.Voters, health.Voter{ID: n.Node, Lagging: n.isLagging(s.nodes)})
		}
	}
	var partitions []health.Partition
	for _, p := range s.partitions {
		partitions = append(partitions, health.Partition{
			PartitionID: p.id(), Leader: p.Leader, Replicas: p.Replicas, ISR: p.ISR, Adding: p.Adding, MinISR: p.MinISR,
		})
	}
	state.Partitions = slices.Values(partitions)

	faults, errs := make([][]health.Fault, len(s.Brokers)), make([]error, len(s.Brokers))
	var wg sync.WaitGroup
	for i, b := range s.Brokers {
		if !b.Fenced {
			wg.Go(func() { faults[i], errs[i] = surveyBroker(ctx, adm, b, partitions) })
		}
	}
	wg.Wait()
	state.Faults = slices.Concat(faults...)
	return state, errors.Join(errs...)
}

// surveyBroker returns the faults that a broker's log directories show. It fails only for lack of a permission.
func surveyBroker(ctx context.Context, adm Client, b Broker, partitions []health.Partition) ([]health.Fault, error) {
	id := b.ID
	req := &protocol.DescribeLogDirsRequest{IncludeDiskStatus: true, IncludeRepairStatus: true}
	var resp protocol.DescribeLogDirsResponse
	err := sendExtended(ctx, adm.ToBroker(b), req, &resp)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return nil, err
	}
	if err != nil {
		return []health.Fault{{Kind: health.BrokerUnresponsive, Subject: health.Subject{Broker: id, Detail: ErrorText(err)}}}, nil
	}
	var faults []health.Fault
	hasLog := make(map[health.PartitionID]bool)
	topics := make(map[string]bool)
	for _, p := range partitions {
		topics[p.Topic] = true
	}
	var unlisted string // a topic that is hidden, or has just been created or deleted
	for i := range resp.Results {
		dir := newLogDir(id, &resp.Results[i])
		var replicas []health.PartitionID
		for _, p := range dir.Partitions {
			replica := health.PartitionID{Topic: p.Topic, Partition: p.Partition}
			hasLog[replica] = true
			if !topics[p.Topic] {
				unlisted = p.Topic
			}
			replicas = append(replicas, replica)
		}
		subject := health.Subject{Broker: id, Dir: dir.Dir, Detail: dir.Error}
		switch status := dir.disk.status; {
		case dir.Error != "":
			faults = append(faults, health.Fault{Kind: health.DirOffline, Subject: subject})
		case status != nil && (status.Rejecting || status.RejectingExempt):
			subject.Detail = status.DescribeCause()
			faults = append(faults, health.Fault{Kind: health.DiskFull, Subject: subject, Replicas: replicas})
		case dir.Usable != nil && *dir.Usable == 0:
			faults = append(faults, health.Fault{Kind: health.DiskFull, Subject: subject, Replicas: replicas})
		}
		faults = append(faults, listCorruptReplicas(id, &resp.Results[i])...)
	}
	if unlisted != "" {
		if err := CheckTopic(ctx, adm, unlisted, kmsg.ACLOperationDescribe); errors.Is(err, kerr.TopicAuthorizationFailed) {
			return nil, fmt.Errorf("assessing this cluster needs DESCRIBE on all topics: %w", err)
		}
	}
	for _, p := range partitions {
		if p.Leader == id && !hasLog[p.PartitionID] {
			subject := health.Subject{Broker: id, Partition: &p.PartitionID, Detail: "no online log directory has its log"}
			faults = append(faults, health.Fault{Kind: health.ReplicaUnavailable, Subject: subject})
		}
	}
	return faults, nil
}

func listCorruptReplicas(broker int32, dir *protocol.DescribeLogDirsResponseDescribeLogDirsResult) (faults []health.Fault) {
	for _, l := range dir.CorruptLogs {
		kind := health.RepairStuck // also if the broker does not say
		switch l.RepairState {
		case protocol.CorruptionRepairing:
			kind = health.ReplicaRepairing
		case protocol.CorruptionLost:
			kind = health.ReplicaCorrupt
		}
		partition := &health.PartitionID{Topic: l.Topic, Partition: l.Partition}
		subject := health.Subject{Broker: broker, Dir: dir.LogDir, Partition: partition, Detail: l.Reason}
		faults = append(faults, health.Fault{Kind: kind, Subject: subject})
	}
	return faults
}
