package controller

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Script commands for brokers in a cluster. Scripts write IDs as numbers.

func scriptIDs(numbers []int) (ids []protocol.UUID) {
	for _, n := range numbers {
		ids = append(ids, protocol.UUID{8: 1, 15: byte(n)})
	}
	return ids
}

// join registers a broker. Previous is the epoch of its last clean shutdown.
func join(s *scriptState, body []byte) ([]metadata.Record, any, error) {
	args := struct {
		ID, Incarnation int
		Dirs            []int
		Cluster         string
		Previous        int64
		Level           int16      // highest supported metadata.version
		Later           [][3]int32 // topic, partition, and the latest leader epoch in its log
		Producer        int64      // highest producer ID in the logs
	}{Cluster: "c", Previous: -1, Level: 33, Producer: -1}
	if err := json.Unmarshal(body, &args); err != nil {
		return nil, nil, err
	}
	m := &protocol.BrokerRegistrationRequest{
		BrokerId: int32(args.ID), ClusterId: args.Cluster, LogDirs: scriptIDs(args.Dirs),
		IncarnationId: scriptIDs([]int{args.Incarnation})[0], PreviousBrokerEpoch: args.Previous,
		LastProducerId: args.Producer,
		Features: []protocol.BrokerRegistrationRequestFeature{
			{Name: MetadataVersion, MinSupportedVersion: 7, MaxSupportedVersion: args.Level},
			{Name: JockoVersion, MaxSupportedVersion: oldestPeerLevel},
		},
	}
	for _, l := range args.Later {
		m.LaterEpochs = append(m.LaterEpochs, LaterEpoch{
			TopicId: protocol.UUID{15: byte(l[0])}, PartitionIndex: l[1], LeaderEpoch: l[2],
		})
	}
	b := s.image.Broker(metadata.BrokerID(args.ID))
	records, resp := registerBroker(s.image, m, s.sessions.isIDInUse(s.image, b, m.LogDirs, s.now))
	for _, r := range records {
		if r, ok := r.(*protocol.RegisterBrokerRecord); ok {
			r.Features = nil
		}
	}
	return records, resp, nil
}

// heartbeat sends a heartbeat. By default it uses the broker's current epoch and reports all metadata as applied.
func heartbeat(s *scriptState, body []byte) ([]metadata.Record, any, error) {
	var args struct {
		ID                int
		Epoch, Applied    int64
		Fence, ShutDown   bool
		Offline, Cordoned []int
		Full              []int // log dirs
		GB                int64 // log capacity; 0 if unknown
		Disk              int64
	}
	if err := json.Unmarshal(body, &args); err != nil {
		return nil, nil, err
	}
	m := &protocol.BrokerHeartbeatRequest{
		BrokerId: int32(args.ID), BrokerEpoch: args.Epoch, CurrentMetadataOffset: args.Applied,
		WantFence: args.Fence, WantShutDown: args.ShutDown, OfflineLogDirs: scriptIDs(args.Offline),
		CordonedLogDirs: scriptIDs(args.Cordoned),
	}
	if m.CurrentMetadataOffset == 0 {
		m.CurrentMetadataOffset = int64(s.store.Applied())
	}
	b := s.image.Broker(metadata.BrokerID(args.ID))
	if b == nil || args.Epoch != 0 {
		records, resp := brokerHeartbeat(s.image, m, false)
		return records, resp, nil
	}
	m.BrokerEpoch = b.Epoch
	space := Space{LogBytes: args.GB * 1e9, Full: scriptIDs(args.Full), DiskID: args.Disk}
	if args.GB == 0 {
		space.LogBytes = -1
	}
	s.spaces = s.spaces.with(b.ID, space)
	caughtUp := s.sessions.recordHeartbeat(s.image, b, uint64(m.CurrentMetadataOffset), s.now)
	records, resp := brokerHeartbeat(s.image, m, caughtUp)
	if len(records) == 0 && m.WantShutDown && !b.Fenced {
		resp.ShouldShutDown = s.sessions.canShutDown(s.image, b, s.now)
	}
	return records, resp, nil
}

// propose sends AlterPartition, by default for topic ID 1 and the partition's current epochs. ISR holds pairs of
// broker ID and broker epoch.
func propose(s *scriptState, body []byte) ([]metadata.Record, any, error) {
	args := struct {
		From, Partition             int32
		Broker                      int64
		LeaderEpoch, PartitionEpoch int32
		Topic                       int
		ISR                         [][2]int64
	}{LeaderEpoch: -1, PartitionEpoch: -1, Topic: 1}
	if err := json.Unmarshal(body, &args); err != nil {
		return nil, nil, err
	}
	q := protocol.AlterPartitionRequestPartitionData{
		PartitionIndex: args.Partition, LeaderEpoch: args.LeaderEpoch, PartitionEpoch: args.PartitionEpoch,
	}
	id := protocol.UUID{15: byte(args.Topic)}
	if t := s.image.TopicByID(id); t != nil && int(args.Partition) < len(t.Partitions) {
		if args.LeaderEpoch < 0 {
			p := t.Partitions[args.Partition]
			q.LeaderEpoch, q.PartitionEpoch = int32(p.LeaderEpoch), p.PartitionEpoch
		}
	}
	for _, b := range args.ISR {
		q.NewIsrWithEpochs = append(q.NewIsrWithEpochs, protocol.AlterPartitionRequestBrokerState{
			BrokerId: int32(b[0]), BrokerEpoch: b[1],
		})
	}
	m := &protocol.AlterPartitionRequest{
		BrokerId: args.From, BrokerEpoch: max(args.Broker, 1),
		Topics: []protocol.AlterPartitionRequestTopicData{{
			TopicId: id, Partitions: []protocol.AlterPartitionRequestPartitionData{q},
		}},
	}
	records, resp := alterPartitions(s.image, m)
	return records, resp, nil
}

// after advances the clock and fences the brokers that have failed.
func (s *scriptState) after(text string) string {
	d, err := time.ParseDuration(text)
	if err != nil {
		return "error: " + err.Error()
	}
	for end := s.now.Add(d); s.now.Before(end); {
		_, next := s.sessions.check(s.image, s.now)
		s.now = earlier(next, end)
	}
	s.sessions.check(s.image, s.now)
	var out []string
	for b := range s.image.Brokers() {
		if reason := s.sessions.fenceReason(s.image, b, s.now); reason != "" {
			out = append(out, "broker "+strconv.Itoa(int(b.ID))+" is fenced: "+reason,
				s.show(fenceBroker(s.image, s.image.Broker(b.ID)), nil))
		}
	}
	return strings.Join(out, "\n")
}

func (s *scriptState) dead(id string) string {
	n, err := strconv.Atoi(id)
	if err != nil {
		return "error: " + err.Error()
	}
	s.sessions.recordProbe(s.image.Broker(metadata.BrokerID(n)), true)
	return s.after("0s")
}
