package main

import (
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// question is a request to the controller, in a version of the metadata.
type question struct {
	version uint16
	kind    questionKind
	from    uint8
	ask     ask // for alter
}

type questionKind uint8

const (
	alter questionKind = iota
	alterAnyEpoch
	alterFenced
	register
	registerClean
	fence
	leave
	unfence
	elect
	electPreferred
	electUnclean
)

type reply struct {
	version uint16
	code    protocol.Error
	bad     string // an invariant that the decision breaks
}

// newCluster returns the records that a cluster begins with.
func newCluster() []metadata.Record {
	records := []metadata.Record{&protocol.ClusterRecord{ClusterId: "c"}}
	for _, f := range controller.Features {
		if f.New > 0 {
			records = append(records, &protocol.FeatureLevelRecord{Name: f.Name, FeatureLevel: f.New})
		}
	}
	return records
}

func brokerConfig(*metadata.Image) *config.Broker { return config.NewBroker(nil) }

// ask returns what the controller makes of a question.
func (s *versions) ask(q question) reply {
	if r, ok := s.decided[q]; ok {
		return r
	}
	r, err := s.decide(q)
	if err != nil {
		r = reply{version: q.version, bad: "a decision can't be carried out: " + err.Error()}
	}
	s.decided[q] = r
	return r
}

func (s *versions) decide(q question) (reply, error) {
	img, err := s.imageOf(q.version)
	if err != nil {
		return reply{}, err
	}
	m, seen := q.request(img)
	records, answer, err := controller.Decide(seen, m, brokerConfig)
	if err != nil {
		return reply{}, err
	}
	r := reply{version: q.version, code: codeIn(answer)}
	if len(records) == 0 {
		return r, nil
	}
	next, _, err := img.Apply(records)
	if err != nil {
		return reply{}, err
	}
	v := versionOf(next)
	r.version, r.bad = s.number(v), v.breach(&s.all[q.version].version)
	return r, nil
}

// request is the question as the controller gets it, and the image that it decides on. It is another one
// where the checker does without a rule.
func (q question) request(img *metadata.Image) (protocol.Message, *metadata.Image) {
	epoch := img.Broker(brokerID(q.from)).Epoch
	switch q.kind {
	case register:
		return registrationOf(q.from, -1), img
	case registerClean:
		return registrationOf(q.from, epoch), img
	case fence, leave, unfence:
		return &protocol.BrokerHeartbeatRequest{
			BrokerId: int32(q.from) + 1, BrokerEpoch: epoch, WantFence: q.kind == fence,
			WantShutDown: q.kind == leave,
		}, img
	case elect:
		return nil, img
	case electPreferred, electUnclean:
		return &protocol.ElectLeadersRequest{ElectionType: int8(q.kind - electPreferred)}, img
	}
	return q.alter(img, epoch)
}

func registrationOf(id uint8, previous int64) *protocol.BrokerRegistrationRequest {
	m := &protocol.BrokerRegistrationRequest{
		BrokerId: int32(id) + 1, ClusterId: "c", LogDirs: dirs[id : id+1],
		IncarnationId: protocol.UUID{0: 2}, PreviousBrokerEpoch: previous, LastProducerId: -1,
	}
	for _, f := range controller.Features {
		m.Features = append(m.Features, protocol.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	return m
}

// alter is the AlterPartition request.
func (q question) alter(img *metadata.Image, epoch int64) (protocol.Message, *metadata.Image) {
	p := protocol.AlterPartitionRequestPartitionData{
		LeaderEpoch: int32(q.ask.leaderEpoch), PartitionEpoch: int32(q.ask.partitionEpoch),
	}
	if now := img.TopicByID(topicID).Partitions[0]; q.kind == alterAnyEpoch {
		p.LeaderEpoch, p.PartitionEpoch = int32(now.LeaderEpoch), now.PartitionEpoch
	}
	for id, of := range q.ask.epochs {
		if !q.ask.isr.has(uint8(id)) {
			continue
		}
		p.NewIsrWithEpochs = append(p.NewIsrWithEpochs, protocol.AlterPartitionRequestBrokerState{
			BrokerId: int32(id) + 1, BrokerEpoch: orNone(of),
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

// orNone is an epoch as the protocol has it, where -1 is none.
func orNone(epoch uint8) int64 {
	if epoch == 0 {
		return -1
	}
	return int64(epoch)
}

func codeIn(answer protocol.Message) protocol.Error {
	switch m := answer.(type) {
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
