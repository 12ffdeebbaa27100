package main

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// version is the part of one metadata version that concerns the partition.
type version struct {
	leader         uint8 // equals brokers if there is no leader
	leaderEpoch    uint8
	partitionEpoch uint8
	isr, elr       set
	lastELR        set
	recovering     bool
	assigned       [brokers]uint8 // the volume of each replica, or lostVolume
	brokers        [brokers]registration
}

type registration struct {
	epoch        uint8
	volume       uint8
	fenced       bool
	shuttingDown bool // in controlled shutdown
}

// image is a version expanded into the production types.
type image struct {
	version
	partition *metadata.Partition
	full      *metadata.Image // built when the controller first decides on it
	seen      [brokers]uint16 // cached result of versions.seenBy, or 0
}

// versions interns the metadata versions reached so far. There are few compared with broker states, so controller
// decisions are memoized.
type versions struct {
	all     []*image
	numbers map[version]uint16
	decided map[controllerRequest]reply
	base    *metadata.Image // without brokers and topics
	minISR  int             // effective min.insync.replicas
}

var (
	topicID  = protocol.UUID{0: 9}
	replicas = []int32{1, 2, 3}
)

// lostVolume stands for metadata.LostDir.
const lostVolume = 2

// dirOf returns the directory ID of a broker's volume.
func dirOf(id, volume uint8) protocol.UUID {
	if volume == lostVolume {
		return metadata.LostDir
	}
	return protocol.UUID{0: id + 1, 1: volume}
}

// volumeOf is the inverse of dirOf.
func volumeOf(dir protocol.UUID) uint8 {
	if dir == metadata.LostDir {
		return lostVolume
	}
	return dir[1]
}

func newVersions(minISR int) (*versions, error) {
	s := &versions{
		numbers: make(map[version]uint16), decided: make(map[controllerRequest]reply),
		minISR: config.MinISR(minISR, brokers),
	}
	var err error
	s.base, _, err = metadata.Empty().Apply(newCluster())
	s.number(version{}) // version 0 is used by brokers that are down
	return s, err
}

// number returns the number of a version.
func (s *versions) number(v version) uint16 {
	if n, ok := s.numbers[v]; ok {
		return n
	}
	if len(s.all) == 1<<16 {
		panic("BUG: too many metadata versions")
	}
	n := uint16(len(s.all))
	s.numbers[v] = n
	dirs := make([]protocol.UUID, brokers)
	for id, volume := range v.assigned {
		dirs[id] = dirOf(uint8(id), volume)
	}
	s.all = append(s.all, &image{version: v, partition: &metadata.Partition{
		Replicas: idsOf(0b111), ISR: idsOf(v.isr), ELR: idsOf(v.elr), LastKnownELR: idsOf(v.lastELR),
		Dirs: dirs, Leader: leaderID(v.leader), Recovering: v.recovering,
		LeaderEpoch: record.LeaderEpoch(v.leaderEpoch), PartitionEpoch: int32(v.partitionEpoch),
	}})
	return n
}

// seenBy reduces a version to the fields that matter to a broker that does not lead.
func (s *versions) seenBy(n uint16, id uint8) uint16 {
	v := s.all[n]
	if v.seen[id] == 0 {
		seen := version{leader: v.leader, leaderEpoch: v.leaderEpoch}
		seen.brokers[id].fenced = v.brokers[id].fenced
		v.seen[id] = s.number(seen)
	}
	return v.seen[id]
}

func brokerID(id uint8) metadata.BrokerID { return metadata.BrokerID(id) + 1 }

func leaderID(id uint8) metadata.BrokerID {
	if id == brokers {
		return metadata.NoLeader
	}
	return brokerID(id)
}

func idsOf(s set) []metadata.BrokerID {
	var ids []metadata.BrokerID
	for id := range uint8(brokers) {
		if s.has(id) {
			ids = append(ids, brokerID(id))
		}
	}
	return ids
}

func setOf(ids []metadata.BrokerID) set {
	var s set
	for _, id := range ids {
		s |= 1 << (id - 1)
	}
	return s
}

// imageOf returns the full metadata image of a version.
func (s *versions) imageOf(n uint16) (*metadata.Image, error) {
	v := s.all[n]
	if v.full != nil {
		return v.full, nil
	}
	var records []metadata.Record
	for id, b := range v.brokers {
		r := &protocol.RegisterBrokerRecord{
			BrokerId: int32(id) + 1, BrokerEpoch: int64(b.epoch), Fenced: b.fenced,
			InControlledShutdown: b.shuttingDown, IncarnationId: protocol.UUID{0: 1},
			LogDirs: []protocol.UUID{dirOf(uint8(id), b.volume)},
		}
		records = append(records, r)
	}
	p := v.partition
	r := &protocol.PartitionRecord{
		TopicId: topicID, Replicas: replicas, Isr: metadata.WireIDs(p.ISR), Leader: int32(p.Leader),
		LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch, Directories: p.Dirs,
		EligibleLeaderReplicas: metadata.WireIDs(p.ELR), LastKnownElr: metadata.WireIDs(p.LastKnownELR),
	}
	if p.Recovering {
		r.LeaderRecoveryState = 1
	}
	records = append(records, &protocol.TopicRecord{Name: "t", TopicId: topicID}, r)
	var err error
	v.full, _, err = s.base.Apply(records)
	return v.full, err
}

// versionOf extracts the version from an image.
func versionOf(img *metadata.Image) version {
	p := img.TopicByID(topicID).Partitions[0]
	v := version{
		leader: brokers, leaderEpoch: uint8(p.LeaderEpoch), partitionEpoch: uint8(p.PartitionEpoch),
		isr: setOf(p.ISR), elr: setOf(p.ELR), lastELR: setOf(p.LastKnownELR), recovering: p.Recovering,
	}
	if p.Leader != metadata.NoLeader {
		v.leader = uint8(p.Leader) - 1
	}
	for id := range v.brokers {
		b := img.Broker(brokerID(uint8(id)))
		v.brokers[id] = registration{uint8(b.Epoch), volumeOf(b.Dirs[0]), b.Fenced, b.InControlledShutdown}
		v.assigned[id] = volumeOf(p.Dirs[id])
	}
	return v
}

// violatedInvariant returns the metadata invariant that v violates, or "".
func (v *version) violatedInvariant(before *version, minISR int) string {
	switch {
	case v.leaderEpoch < before.leaderEpoch || v.partitionEpoch < before.partitionEpoch:
		return "epoch decreased"
	case v.leaderEpoch == before.leaderEpoch && v.leader != before.leader:
		return "two leaders in one epoch"
	case v.isr.len() >= minISR && v.elr != 0:
		return "ELR is not empty although the ISR satisfies min.insync.replicas"
	case v.isr&v.elr != 0:
		return "replica is in both the ISR and the ELR"
	case v.leader != brokers && !v.isr.has(v.leader):
		return "leader is not in the ISR"
	}
	for id, b := range v.brokers {
		if b.fenced && v.isr.has(uint8(id)) {
			return fmt.Sprintf("broker %d is fenced and in sync", id+1)
		}
		if b.volume != v.assigned[id] && v.isr.has(uint8(id)) {
			return fmt.Sprintf("broker %d is in sync without its assigned directory", id+1)
		}
	}
	return ""
}
