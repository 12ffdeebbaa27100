package jockotest_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/jockotest"
)

// describeQuorum sends DescribeQuorum for the metadata log.
func describeQuorum(t *testing.T, cl *kgo.Client) *kmsg.DescribeQuorumResponse {
	t.Helper()
	rq := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = "__cluster_metadata"
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	rq.Topics = append(rq.Topics, topic)
	resp, err := rq.RequestWith(testContext(t), cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// voterIDs returns the sorted IDs of the voters.
func voterIDs(resp *kmsg.DescribeQuorumResponse) (ids []int32) {
	for _, v := range resp.Topics[0].Partitions[0].CurrentVoters {
		ids = append(ids, v.ReplicaID)
	}
	slices.Sort(ids)
	return ids
}

// Every broker can describe the quorum, although only the leader has that state.
func TestClusterQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		for _, b := range c.Brokers {
			resp := describeQuorum(t, client(t, b))
			p := resp.Topics[0].Partitions[0]
			if ids := voterIDs(resp); !slices.Equal(ids, []int32{1, 2, 3}) || len(p.Observers) > 0 ||
				!slices.Contains(ids, p.LeaderID) || len(resp.Nodes) != 3 {
				t.Fatalf("%+v", resp)
			}
			for _, v := range p.CurrentVoters {
				age := time.Since(time.UnixMilli(v.LastCaughtUpTimestamp))
				if v.LogEndOffset <= 0 || v.ReplicaDirectoryID == [16]byte{} || age > 10*time.Second {
					t.Errorf("%+v", v)
				}
			}
			for _, n := range resp.Nodes {
				if len(n.Listeners) != 1 || n.Listeners[0].Port != 9093 {
					t.Errorf("%+v", n)
				}
			}
		}
	})
}

// TestClusterVoters removes the quorum leader as a voter and adds it back.
func TestClusterVoters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		cl := client(t, c.Brokers[0])
		before := describeQuorum(t, cl).Topics[0].Partitions[0]
		at := slices.IndexFunc(before.CurrentVoters,
			func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
				return v.ReplicaID == before.LeaderID
			})
		leader := before.CurrentVoters[at]
		remove := kmsg.NewPtrRemoveRaftVoterRequest()
		remove.VoterID, remove.VoterDirectoryID = leader.ReplicaID, leader.ReplicaDirectoryID
		removed, err := remove.RequestWith(testContext(t), cl)
		if err != nil || removed.ErrorCode != 0 {
			t.Fatal(err, removed)
		}
		if ids := voterIDs(describeQuorum(t, cl)); len(ids) != 2 || slices.Contains(ids, leader.ReplicaID) {
			t.Fatalf("got voters %v after removing voter %d, want the other two", ids, leader.ReplicaID)
		}
		unknown := kmsg.NewPtrRemoveRaftVoterRequest()
		unknown.VoterID = leader.ReplicaID
		if resp, err := unknown.RequestWith(testContext(t), cl); err != nil ||
			kerr.ErrorForCode(resp.ErrorCode) != kerr.VoterNotFound {
			t.Error(err, resp)
		}
		add := kmsg.NewPtrAddRaftVoterRequest()
		add.VoterID, add.VoterDirectoryID = leader.ReplicaID, leader.ReplicaDirectoryID
		add.TimeoutMillis, add.AckWhenCommitted = 25_000, true
		added, err := add.RequestWith(testContext(t), cl)
		if err != nil || added.ErrorCode != 0 {
			t.Fatal(err, added)
		}
		if ids := voterIDs(describeQuorum(t, cl)); len(ids) != 3 {
			t.Errorf("%v vote", ids)
		}
		again, err := add.RequestWith(testContext(t), cl)
		if err != nil || kerr.ErrorForCode(again.ErrorCode) != kerr.DuplicateVoter {
			t.Error(err, again)
		}
	})
}
