package controller

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// What brokers of a cluster do in scripts. Ids are numbers there.

func scriptIDs(numbers []int) (ids []protocol.UUID) {
	for _, n := range numbers {
		ids = append(ids, protocol.UUID{8: 1, 15: byte(n)})
	}
	return ids
}

// join registers a broker. Previous is the epoch that it stopped in, in order.
func join(s *scriptState, body []byte) ([]metadata.Record, any, error) {
	ask := struct {
		ID, Incarnation int
		Dirs            []int
		Cluster         string
		Previous        int64
		Level           int16      // of metadata.version, the highest that it knows
		Later           [][3]int32 // topic, partition, and the latest leader epoch that its log knows
		Producer        int64      // the largest producer id that the logs know
	}{Cluster: "c", Previous: -1, Level: 33, Producer: -1}
	if err := json.Unmarshal(body, &ask); err != nil {
		return nil, nil, err
	}
	m := &protocol.BrokerRegistrationRequest{
		BrokerId: int32(ask.ID), ClusterId: ask.Cluster, LogDirs: scriptIDs(ask.Dirs),
		IncarnationId: scriptIDs([]int{ask.Incarnation})[0], PreviousBrokerEpoch: ask.Previous,
		LastProducerId: ask.Producer,
		Features: []protocol.BrokerRegistrationRequestFeature{
			{Name: MetadataVersion, MinSupportedVersion: 7, MaxSupportedVersion: ask.Level},
		},
	}
	for _, l := range ask.Later {
		m.LaterEpochs = append(m.LaterEpochs, LaterEpoch{
			TopicId: protocol.UUID{15: byte(l[0])}, PartitionIndex: l[1], LeaderEpoch: l[2],
		})
	}
	b := s.image.Broker(metadata.BrokerID(ask.ID))
	records, resp := registerBroker(s.image, m, s.sessions.holds(s.image, b, m.LogDirs, s.now))
	for _, r := range records {
		if r, ok := r.(*protocol.RegisterBrokerRecord); ok {
			r.Features = nil
		}
	}
	return records, resp, nil
}

// heartbeat is one of a broker's present registration, unless it says another epoch, that has
// applied everything, unless it says less.
func heartbeat(s *scriptState, body []byte) ([]metadata.Record, any, error) {
	var ask struct {
		ID                int
		Epoch, Applied    int64
		Fence, ShutDown   bool
		Offline, Cordoned []int
		Full              []int // log dirs
		GB                int64 // that logs may fill; 0: unknown
		Disk              int64
	}
	if err := json.Unmarshal(body, &ask); err != nil {
		return nil, nil, err
	}
	m := &protocol.BrokerHeartbeatRequest{
		BrokerId: int32(ask.ID), BrokerEpoch: ask.Epoch, CurrentMetadataOffset: ask.Applied,
		WantFence: ask.Fence, WantShutDown: ask.ShutDown, OfflineLogDirs: scriptIDs(ask.Offline),
		CordonedLogDirs: scriptIDs(ask.Cordoned),
	}
	if m.CurrentMetadataOffset == 0 {
		m.CurrentMetadataOffset = int64(s.store.Applied())
	}
	b := s.image.Broker(metadata.BrokerID(ask.ID))
	if b == nil || ask.Epoch != 0 {
		records, resp := brokerHeartbeat(s.image, m, false)
		return records, resp, nil
	}
	m.BrokerEpoch = b.Epoch
	space := Space{LogBytes: ask.GB * 1e9, Full: scriptIDs(ask.Full), DiskID: ask.Disk}
	if ask.GB == 0 {
		space.LogBytes = -1
	}
	s.spaces = s.spaces.with(b.ID, space)
	caughtUp := s.sessions.hear(s.image, b, uint64(m.CurrentMetadataOffset), s.now)
	records, resp := brokerHeartbeat(s.image, m, caughtUp)
	if len(records) == 0 && m.WantShutDown && !b.Fenced {
		resp.ShouldShutDown = s.sessions.mayGo(s.image, b, s.now)
	}
	return records, resp, nil
}

// propose is a leader's, for a partition of topic id 1, in the epochs that the partition has unless it
// says others. ISR are pairs of broker and broker epoch.
func propose(s *scriptState, body []byte) ([]metadata.Record, any, error) {
	ask := struct {
		From, Partition             int32
		Broker                      int64
		LeaderEpoch, PartitionEpoch int32
		Topic                       int
		ISR                         [][2]int64
	}{LeaderEpoch: -1, PartitionEpoch: -1, Topic: 1}
	if err := json.Unmarshal(body, &ask); err != nil {
		return nil, nil, err
	}
	q := protocol.AlterPartitionRequestPartitionData{
		PartitionIndex: ask.Partition, LeaderEpoch: ask.LeaderEpoch, PartitionEpoch: ask.PartitionEpoch,
	}
	id := protocol.UUID{15: byte(ask.Topic)}
	if t := s.image.TopicByID(id); t != nil && int(ask.Partition) < len(t.Partitions) {
		if p := t.Partitions[ask.Partition]; ask.LeaderEpoch < 0 {
			q.LeaderEpoch, q.PartitionEpoch = int32(p.LeaderEpoch), p.PartitionEpoch
		}
	}
	for _, b := range ask.ISR {
		q.NewIsrWithEpochs = append(q.NewIsrWithEpochs, protocol.AlterPartitionRequestBrokerState{
			BrokerId: int32(b[0]), BrokerEpoch: b[1],
		})
	}
	m := &protocol.AlterPartitionRequest{
		BrokerId: ask.From, BrokerEpoch: max(ask.Broker, 1),
		Topics: []protocol.AlterPartitionRequestTopicData{{
			TopicId: id, Partitions: []protocol.AlterPartitionRequestPartitionData{q},
		}},
	}
	records, resp := alterPartitions(s.image, m)
	return records, resp, nil
}

// after lets time pass and fences who is gone then.
func (s *scriptState) after(text string) string {
	d, err := time.ParseDuration(text)
	if err != nil {
		return "error: " + err.Error()
	}
	for end := s.now.Add(d); s.now.Before(end); {
		_, next := s.sessions.look(s.image, s.now)
		s.now = earlier(next, end)
	}
	s.sessions.look(s.image, s.now)
	var out []string
	for b := range s.image.Brokers() {
		if why := s.sessions.gone(s.image, b, s.now); why != "" {
			out = append(out, "broker "+strconv.Itoa(int(b.ID))+" is fenced: "+why,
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
	s.sessions.found(s.image.Broker(metadata.BrokerID(n)), true)
	return s.after("0s")
}
