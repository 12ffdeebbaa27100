package main

import (
	"strconv"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// controllerRequest is a request to the controller at a given metadata version.
type controllerRequest struct {
	version  uint16
	kind     requestKind
	from     uint8
	proposal proposal // for alter
	volume   uint8    // for register and assign
}

type requestKind uint8

const (
	alter requestKind = iota
	alterAnyEpoch
	alterFenced
	register
	registerClean
	fence
	shutDown
	unfence
	elect
	electPreferred
	electUnclean
	electLongest
	excludeStalled
	assign
	assignAsMove
)

type reply struct {
	version   uint16
	code      protocol.Error
	violation string // the invariant that the decision violates, if any
}

// newCluster returns the records that bootstrap a cluster.
func newCluster() []metadata.Record {
	records := []metadata.Record{&protocol.ClusterRecord{ClusterId: "c"}}
	for _, f := range controller.Features {
		if f.New > 0 {
			records = append(records, &protocol.FeatureLevelRecord{Name: f.Name, FeatureLevel: f.New})
		}
	}
	return records
}

func (s *versions) brokerConfig(*metadata.Image) *config.Broker {
	return config.NewBroker(config.Map{config.MinInsyncReplicas.Name: strconv.Itoa(s.minISR)})
}

// decideCached returns the controller's memoized reply to a request.
func (s *versions) decideCached(q controllerRequest) reply {
	if r, ok := s.decided[q]; ok {
		return r
	}
	r, err := s.decide(q)
	if err != nil {
		r = reply{version: q.version, violation: "cannot apply controller decision: " + err.Error()}
	}
	s.decided[q] = r
	return r
}

func (s *versions) decide(q controllerRequest) (reply, error) {
	img, err := s.imageOf(q.version)
	if err != nil {
		return reply{}, err
	}
	records, response, err := s.decideRecords(q, img)
	if err != nil {
		return reply{}, err
	}
	r := reply{version: q.version, code: codeIn(response)}
	if len(records) == 0 {
		return r, nil
	}
	next, _, err := img.Apply(records)
	if err != nil {
		return reply{}, err
	}
	v := versionOf(next)
	r.version, r.violation = s.number(v), v.violatedInvariant(&s.all[q.version].version, s.minISR)
	return r, nil
}

// decideRecords returns the metadata records and the response for a request.
func (s *versions) decideRecords(q controllerRequest, img *metadata.Image) ([]metadata.Record, protocol.Message, error) {
	if q.kind == excludeStalled {
		return s.all[q.version].excludeStalledReplica(q.from, s.minISR), nil, nil
	}
	m, seen := q.request(img)
	return controller.Decide(seen, m, s.brokerConfig)
}

// request returns the protocol message and the image that the controller decides on. The image is altered if a rule
// is disabled.
func (q controllerRequest) request(img *metadata.Image) (protocol.Message, *metadata.Image) {
	epoch := img.Broker(brokerID(q.from)).Epoch
	switch q.kind {
	case register:
		return registrationOf(q.from, q.volume, -1), img
	case registerClean:
		return registrationOf(q.from, q.volume, epoch), img
	case fence, shutDown, unfence:
		return &protocol.BrokerHeartbeatRequest{
			BrokerId: int32(q.from) + 1, BrokerEpoch: epoch, WantFence: q.kind == fence,
			WantShutDown: q.kind == shutDown,
		}, img
	case elect:
		return nil, img
	case electPreferred, electUnclean:
		return &protocol.ElectLeadersRequest{ElectionType: int8(q.kind - electPreferred)}, img
	case electLongest:
		return &protocol.ElectLeadersRequest{ElectionType: int8(electUnclean - electPreferred)}, rankFirst(img, q.from)
	case assign, assignAsMove:
		return q.assign(img, epoch)
	}
	return q.alter(img, epoch)
}

func registrationOf(id, volume uint8, previous int64) *protocol.BrokerRegistrationRequest {
	m := &protocol.BrokerRegistrationRequest{
		BrokerId: int32(id) + 1, ClusterId: "c", LogDirs: []protocol.UUID{dirOf(id, volume)},
		IncarnationId: protocol.UUID{0: 2}, PreviousBrokerEpoch: previous, LastProducerId: -1,
	}
	for _, f := range controller.Features {
		m.Features = append(m.Features, protocol.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	return m
}

// assign builds the AssignReplicasToDirs request.
func (q controllerRequest) assign(img *metadata.Image, epoch int64) (protocol.Message, *metadata.Image) {
	if q.kind == assignAsMove { // the broker seems to have both volumes
		img, _, _ = img.Apply([]metadata.Record{&protocol.BrokerRegistrationChangeRecord{
			BrokerId: int32(q.from) + 1, BrokerEpoch: epoch, LogDirs: []protocol.UUID{dirOf(q.from, 0), dirOf(q.from, 1)},
		}})
	}
	return &protocol.AssignReplicasToDirsRequest{
		BrokerId: int32(q.from) + 1, BrokerEpoch: epoch,
		Directories: []protocol.AssignReplicasToDirsRequestDirectoryData{{
			Id: dirOf(q.from, q.volume),
			Topics: []protocol.AssignReplicasToDirsRequestTopicData{{
				TopicId: topicID, Partitions: []protocol.AssignReplicasToDirsRequestPartitionData{{}},
			}},
		}},
	}, img
}

// alter builds the AlterPartition request.
func (q controllerRequest) alter(img *metadata.Image, epoch int64) (protocol.Message, *metadata.Image) {
	p := protocol.AlterPartitionRequestPartitionData{
		LeaderEpoch: int32(q.proposal.leaderEpoch), PartitionEpoch: int32(q.proposal.partitionEpoch),
	}
	if q.kind == alterAnyEpoch {
		now := img.TopicByID(topicID).Partitions[0]
		p.LeaderEpoch, p.PartitionEpoch = int32(now.LeaderEpoch), now.PartitionEpoch
	}
	for id, brokerEpoch := range q.proposal.epochs {
		if !q.proposal.isr.has(uint8(id)) {
			continue
		}
		p.NewIsrWithEpochs = append(p.NewIsrWithEpochs, protocol.AlterPartitionRequestBrokerState{
			BrokerId: int32(id) + 1, BrokerEpoch: orNone(brokerEpoch),
		})
		if b := img.Broker(brokerID(uint8(id))); q.kind == alterFenced && b.Fenced {
			img, _, _ = img.Apply([]metadata.Record{&protocol.BrokerRegistrationChangeRecord{
				BrokerId: int32(b.ID), BrokerEpoch: b.Epoch, Fenced: -1,
			}})
		}
	}
	return &protocol.AlterPartitionRequest{
		BrokerId: int32(q.from) + 1, BrokerEpoch: epoch,
		Topics: []protocol.AlterPartitionRequestTopicData{{
			TopicId: topicID, Partitions: []protocol.AlterPartitionRequestPartitionData{p},
		}},
	}, img
}

// orNone converts an epoch to its protocol form, in which -1 means none.
func orNone(epoch uint8) int64 {
	if epoch == 0 {
		return -1
	}
	return int64(epoch)
}

func codeIn(response protocol.Message) protocol.Error {
	switch m := response.(type) {
	case *protocol.AlterPartitionResponse:
		if m.ErrorCode != 0 {
			return protocol.Error(m.ErrorCode)
		}
		return protocol.Error(m.Topics[0].Partitions[0].ErrorCode)
	case *protocol.BrokerRegistrationResponse:
		return protocol.Error(m.ErrorCode)
	case *protocol.BrokerHeartbeatResponse:
		return protocol.Error(m.ErrorCode)
	}
	return 0
}
