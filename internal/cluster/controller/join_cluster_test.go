package controller

import (
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestJoinCluster uses members 1 (live broker), 2 (fenced broker) and 3 (never registered), and the formerly
// standalone broker 4.
func TestJoinCluster(t *testing.T) {
	dir := func(n byte) protocol.UUID { return protocol.UUID{n} }
	broker := func(id int32, fenced bool) metadata.Record {
		return &protocol.RegisterBrokerRecord{
			BrokerId: id, BrokerEpoch: int64(id), Fenced: fenced, LogDirs: []protocol.UUID{dir(byte(id))},
		}
	}
	node := func(id metadata.BrokerID) metadata.Record {
		return (&metadata.Node{ID: id, Directory: dir(byte(id)), Address: "old"}).Record()
	}
	records := append(newCluster("c"), node(1), node(2), node(3), broker(1, false), broker(2, true),
		broker(4, false))
	img, _, err := metadata.Empty().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	type request = protocol.JoinClusterRequest
	for _, test := range []struct {
		name  string
		req   request
		local bool
		want  metadata.BrokerID
		err   error
	}{
		{"a new node gets a free id", request{DirectoryId: dir(9), NodeId: -1}, false, 5, nil},
		{"a new node keeps its configured id", request{DirectoryId: dir(9), NodeId: 7}, false, 7, nil},
		{"a member returns", request{DirectoryId: dir(1), NodeId: -1}, false, 1, nil},
		{"a member returns with its id", request{DirectoryId: dir(1), NodeId: 1, ClusterId: "c"}, false, 1, nil},
		{
			"node.id was changed",
			request{DirectoryId: dir(1), NodeId: 2},
			false, -1,
			protocol.ErrInvalidRegistration,
		},
		{
			"another cluster's disk",
			request{DirectoryId: dir(9), NodeId: 7, ClusterId: "d"},
			false, -1,
			protocol.ErrInconsistentClusterId,
		},
		{
			"the id of a broker that is alive",
			request{DirectoryId: dir(9), NodeId: 1},
			false, -1,
			protocol.ErrDuplicateBrokerRegistration,
		},
		{
			"also on the active controller's node",
			request{DirectoryId: dir(9), NodeId: 1},
			true, -1,
			protocol.ErrDuplicateBrokerRegistration,
		},
		{"a disk that was lost", request{DirectoryId: dir(9), NodeId: 2}, false, 2, nil},
		{"before broker registration", request{DirectoryId: dir(9), NodeId: 3}, false, 3, nil},
		{"a formerly standalone node", request{DirectoryId: dir(9), NodeId: 4}, true, 4, nil},
		{
			"another node claims the standalone broker's id",
			request{DirectoryId: dir(9), NodeId: 4},
			false, -1,
			protocol.ErrDuplicateBrokerRegistration,
		},
	} {
		test.req.Address = "new"
		changes, resp, err := joinCluster(img, &test.req, test.local, nil)
		if !errors.Is(err, test.err) {
			t.Errorf("%s: %v, want %v", test.name, err, test.err)
			continue
		}
		if err != nil {
			continue
		}
		next, _, err := img.Apply(changes)
		if err != nil {
			t.Fatal(err)
		}
		n := next.Node(test.want)
		if resp.NodeId != int32(test.want) || resp.ClusterId != "c" || n == nil ||
			n.Directory != test.req.DirectoryId || n.Address != "new" {
			t.Errorf("%s: unexpected response %+v or registration of node %d: %+v", test.name, resp, test.want, n)
		}
	}
}

// TestJoinNewCluster checks that a new cluster does not adopt the cluster ID of a foreign node.
func TestJoinNewCluster(t *testing.T) {
	newID := func() protocol.UUID { return protocol.UUID{5} }
	req := &protocol.JoinClusterRequest{DirectoryId: protocol.UUID{1}, NodeId: -1, ClusterId: "d"}
	_, _, err := joinCluster(metadata.Empty(), req, false, newID().String)
	if !errors.Is(err, protocol.ErrInconsistentClusterId) {
		t.Errorf("node from another cluster: got %v, want INCONSISTENT_CLUSTER_ID", err)
	}
	req.ClusterId = ""
	_, resp, err := joinCluster(metadata.Empty(), req, false, newID().String)
	if err != nil || resp.ClusterId != newID().String() || resp.NodeId != 1 {
		t.Errorf("%+v, %v", resp, err)
	}
}

// TestJoinAtMemberAddress: node 1 is alive, the others are fenced, and nodes 3 and 4 share an address.
func TestJoinAtMemberAddress(t *testing.T) {
	records := newCluster("c")
	for i, address := range []string{"live", "fenced", "shared", "shared"} {
		id := int32(i + 1)
		node := metadata.Node{ID: metadata.BrokerID(id), Directory: protocol.UUID{byte(id)}, Address: address}
		records = append(records, node.Record(),
			&protocol.RegisterBrokerRecord{BrokerId: id, BrokerEpoch: int64(id), Fenced: id > 1})
	}
	img, _, err := metadata.Empty().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		address  string
		id, want int32
		err      error
	}{
		{"fenced", -1, 2, nil},
		{"fenced", 2, 2, nil},
		{"fenced", 3, 3, nil},
		{"fenced", 9, 0, protocol.ErrInvalidRegistration},
		{"live", -1, 0, protocol.ErrDuplicateBrokerRegistration},
		{"live", 9, 0, protocol.ErrInvalidRegistration},
		{"shared", -1, 0, protocol.ErrInvalidRegistration},
		{"shared", 4, 4, nil},
	} {
		req := &protocol.JoinClusterRequest{DirectoryId: protocol.UUID{9}, NodeId: test.id, Address: test.address}
		_, resp, err := joinCluster(img, req, false, nil)
		if !errors.Is(err, test.err) || err == nil && resp.NodeId != test.want {
			t.Errorf("node.id %d at %s: got %+v, %v; want %d, %v", test.id, test.address, resp, err, test.want, test.err)
		}
	}
}
