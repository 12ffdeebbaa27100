package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// fetch returns broker 2's Fetch request for partition 0.
func fetch(topic metadata.TopicID, session, at int32, brokerEpoch int64, leaderEpoch int32,
	wait int32,
) *protocol.FetchRequest {
	m := protocol.NewFetchRequest()
	m.SessionId, m.SessionEpoch, m.MaxWaitMs, m.MaxBytes = session, at, wait, 1<<20
	m.ReplicaState = protocol.FetchRequestReplicaState{ReplicaId: 2, ReplicaEpoch: brokerEpoch}
	m.FetcherGeneration = 1 // like that of the running broker
	p := protocol.FetchRequestFetchPartition{}
	p.Default()
	p.CurrentLeaderEpoch, p.PartitionMaxBytes, p.FetchOffset = leaderEpoch, 1<<20, 99
	m.Topics = []protocol.FetchRequestFetchTopic{{
		TopicId: topic, Partitions: []protocol.FetchRequestFetchPartition{p},
	}}
	return m
}

// TestReorderedFetches checks that a position from an older epoch does not replace a newer one, and that a fetch
// with another broker epoch does not join the session.
func TestReorderedFetches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		w.lossless.Store(true)
		b := w.start(1, vfs.NewMem())
		w.waitFor("unfenced", func() bool {
			known := w.store.Image().Broker(1)
			return known != nil && !known.Fenced
		})
		b.client.CreateTopics(t.Context(), &protocol.CreateTopicsRequest{
			TimeoutMs: 60_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{{
				Name: "t", NumPartitions: 1, ReplicationFactor: 1,
			}},
		})
		time.Sleep(time.Second)
		id := w.store.Image().Topic("t").ID
		send := func(m *protocol.FetchRequest) *protocol.FetchResponse {
			resp, err := b.handlers[protocol.Fetch](t.Context(), 2, m)
			if err != nil {
				t.Fatal(err)
			}
			return resp.(*protocol.FetchResponse)
		}
		send(fetch(id, 1, 0, 7, 0, 0))
		send(fetch(id, 1, 1, 7, 1, 0)) // an epoch that hasn't begun here: it waits
		send(fetch(id, 1, 2, 7, 0, 0))
		if resp := send(fetch(metadata.TopicID{1}, 1, 3, 7, 0, 10)); len(resp.Responses) != 1 {
			t.Errorf("got a response for an older epoch: %+v", resp.Responses)
		}
		for _, late := range []struct {
			what string
			m    *protocol.FetchRequest
			want protocol.Error
		}{
			{"restarted follower", fetch(id, 1, 1, 8, 0, 10), protocol.ErrFetchSessionIdNotFound},
			{"duplicate of the last fetch", fetch(id, 1, 3, 7, 0, 10), protocol.ErrInvalidFetchSessionEpoch},
			{"duplicate of the first fetch", fetch(id, 1, 0, 7, 0, 0), protocol.ErrInvalidFetchSessionEpoch},
			{"an older session", fetch(id, 0, 0, 7, 0, 10), protocol.ErrFetchSessionIdNotFound},
			{"an older process", fetch(id, 9, 0, 6, 0, 10), protocol.ErrFetchSessionIdNotFound},
			{"reordered position update", fetch(id, 1, 5, 7, 0, 0), 0},
			{"fetch delayed behind the update", fetch(id, 1, 4, 7, 0, 10), 0},
		} {
			if code := protocol.Error(send(late.m).ErrorCode); code != late.want {
				t.Errorf("%s: %v, want %v", late.what, code, late.want)
			}
		}
	})
}

// TestKafka2143 covers a follower ahead of its leader that got an ambiguous OFFSET_OUT_OF_RANGE and discarded its
// whole log. The leader must return its log end offset so that only the excess is truncated; without it, the
// follower keeps its log.
func TestKafka2143(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		w.startThreeBrokers()
		w.lead(1)
		leader := w.leader()
		leader.write(5)
		m := fetch(leader.replica().TopicID, 1000, 0, w.store.Image().Broker(2).Epoch,
			int32(w.partition(0).LeaderEpoch), 100) // from 99, in another session than broker 2's own
		resp, err := leader.handlers[protocol.Fetch](t.Context(), 2, m)
		if err != nil {
			t.Fatal(err)
		}
		a := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
		if a.ErrorCode != 0 || a.DivergingEpoch.EndOffset != 5 {
			t.Errorf("got error %v and diverging offset %d", protocol.Error(a.ErrorCode), a.DivergingEpoch.EndOffset)
		}
	})
	withFetcher(t, func(s *fetcherFixture) {
		s.deliver(partitionData(0, batch(5, 0, 3), 5))
		a := partitionData(0, nil, 0)
		a.ErrorCode, a.LogStartOffset = int16(protocol.ErrOffsetOutOfRange), -1
		s.deliver(a)
		s.want(0, 5, 5)
	})
}

// TestSessionSurvivesReassignmentAwayAndBack moves a partition off its leader and back. The follower's session
// outlives the first replica and must not wait for it to lead again.
func TestSessionSurvivesReassignmentAwayAndBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		w.startThreeBrokers()
		w.lead(1)
		leader := w.leader()
		send := func(at int32) { // as broker 2, which sends nothing in between
			t.Helper()
			resp, err := leader.handlers[protocol.Fetch](t.Context(), 2, fetch(leader.replica().TopicID, 1000, at,
				w.store.Image().Broker(2).Epoch, int32(w.partition(0).LeaderEpoch), 100))
			if err != nil || len(resp.(*protocol.FetchResponse).Responses) != 1 {
				t.Fatalf("follower got no response for the partition: %v", err)
			}
		}
		send(0)
		for _, replicas := range [][]int32{{2, 3}, {1, 2, 3}} {
			leader.client.AlterPartitionReassignments(t.Context(), &protocol.AlterPartitionReassignmentsRequest{
				TimeoutMs: 1000, AllowReplicationFactorChange: true,
				Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
					Name: "t", Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: replicas}},
				}},
			})
			w.waitFor("moved", func() bool { return len(w.partition(0).ISR) == len(replicas) })
		}
		w.lead(1)
		send(1)
	})
}

// TestZeroMaxBytes: replica.fetch.response.max.bytes=0 is valid and must not stall the follower.
func TestZeroMaxBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		w.lossless.Store(true)
		b := w.start(1, vfs.NewMem())
		time.Sleep(time.Second)
		m := fetch(metadata.TopicID{1}, 1, 0, 7, 0, 10)
		m.MaxBytes = 0
		resp, err := b.handlers[protocol.Fetch](t.Context(), 2, m)
		if err != nil || len(resp.(*protocol.FetchResponse).Responses) != 1 {
			t.Errorf("got %+v, %v; want a response for the partition", resp, err)
		}
	})
}
