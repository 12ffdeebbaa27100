//go:build differential

package interop

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchSessions is one session for each of sessionVersions, on the broker that the runner is connected to.
type fetchSessions struct {
	p     *clusterRunner
	ids   map[int16]int32
	epoch int32
}

// sessionVersions read from leaders only, from any replica by topic name, and by topic ID.
var sessionVersions = []int16{10, 12, 16}

// openSessions starts sessions at offset 0.
func (p *clusterRunner) openSessions() *fetchSessions {
	s := &fetchSessions{p: p, ids: map[int16]int32{}}
	s.update(func(*kmsg.FetchRequestTopicPartition) {})
	return s
}

func (s *fetchSessions) fetch(edit func(*kmsg.FetchRequest)) {
	for _, v := range sessionVersions {
		req := s.p.fetchAt(v, 0)
		req.SessionID = s.ids[v]
		req.SessionEpoch = s.epoch
		edit(req)
		if id := request[*kmsg.FetchResponse](s.p.runner, req).SessionID; id != 0 {
			s.ids[v] = id
		}
	}
	s.epoch++
}

// update sends the partition with new parameters, and then polls.
func (s *fetchSessions) update(edit func(*kmsg.FetchRequestTopicPartition)) {
	s.fetch(func(req *kmsg.FetchRequest) { edit(&req.Topics[0].Partitions[0]) })
	s.poll()
}

// poll sends two fetches without changes. The second shows whether a result is repeated.
func (s *fetchSessions) poll() {
	for range 2 {
		s.fetch(func(req *kmsg.FetchRequest) { req.Topics = nil })
	}
}

var sessionScenarios = []clusterScenario{
	{"session-positions", func(p *clusterRunner) {
		p.createPartition()
		for _, broker := range []int32{leaderID, followerID} {
			p.connectTo(broker)
			s := p.openSessions()
			for _, n := range []int32{5, 0} {
				s.update(func(fp *kmsg.FetchRequestTopicPartition) { fp.FetchOffset = int64(n) })
			}
			for _, n := range []int32{5, 0} {
				s.update(func(fp *kmsg.FetchRequestTopicPartition) { fp.CurrentLeaderEpoch = n })
			}
		}
	}},
	{"session-wrong-epoch", func(p *clusterRunner) {
		p.createPartition()
		s := p.openSessions()
		s.fetch(func(req *kmsg.FetchRequest) { req.SessionEpoch += 5 })
		s.epoch--
		s.poll()
	}},
	{"session-deleted-records", func(p *clusterRunner) {
		p.createPartition()
		p.sendRecord()
		s := p.openSessions()
		p.deleteRecordsBefore(1)
		s.poll()
		s.update(func(fp *kmsg.FetchRequestTopicPartition) { fp.FetchOffset = 1 })
	}},
	{"session-recreated-topic", func(p *clusterRunner) {
		p.createPartition()
		s := p.openSessions()
		p.send(&kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{p.topic}, TimeoutMillis: 5000})
		p.awaitFetchCode(leaderID, kerr.UnknownTopicOrPartition.Code)
		s.poll()
		p.createPartition()
		s.poll()
	}},
	{"session-lost-leadership", func(p *clusterRunner) {
		p.createPartition()
		s := p.openSessions()
		fenced := p.openSessions()
		fenced.update(func(fp *kmsg.FetchRequestTopicPartition) { fp.CurrentLeaderEpoch = 0 })
		p.swapLeader()
		s.poll()
		fenced.poll()
		fenced.update(func(fp *kmsg.FetchRequestTopicPartition) { fp.CurrentLeaderEpoch = 1 })
	}},
	{"session-gained-leadership", func(p *clusterRunner) {
		p.createPartition()
		p.connectTo(followerID)
		s := p.openSessions()
		p.swapLeader()
		s.poll()
	}},
	{"session-reassigned", func(p *clusterRunner) {
		p.createPartition()
		p.connectTo(nonReplicaID)
		s := p.openSessions()
		p.reassign(leaderID, followerID, nonReplicaID)
		p.awaitFetchCode(nonReplicaID, 0)
		s.poll()
		p.reassign(leaderID, followerID)
		p.awaitFetchCode(nonReplicaID, kerr.NotLeaderForPartition.Code)
		s.poll()
	}},
}
