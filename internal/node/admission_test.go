package node

import (
	"encoding/binary"
	"io"
	"maps"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// runTenants starts a node with the topic "t", where alice is a super user and bob may do anything by ACL.
func runTenants(t *testing.T, overrides config.Map) (n *saslNode, admin *saslConn) {
	t.Helper()
	cfg := config.Map{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:alice",
		"offsets.topic.num.partitions": "1", "group.initial.rebalance.delay.ms": "0", "connections.max.idle.ms": "7200000",
	}
	maps.Copy(cfg, overrides)
	n = runSASL(t, Env{}, cfg)
	admin = n.dialAs(t, "alice")
	call[*protocol.CreateTopicsResponse](admin, &protocol.CreateTopicsRequest{
		TimeoutMs: 1000, Topics: []protocol.CreateTopicsRequestCreatableTopic{{Name: "t", NumPartitions: 1, ReplicationFactor: 1}},
	})
	call[*protocol.FindCoordinatorResponse](admin, &protocol.FindCoordinatorRequest{CoordinatorKeys: []string{"g"}})
	call[*protocol.CreateAclsResponse](admin, grantAll("User:bob"))
	synctest.Wait()
	return n, admin
}

func grantAll(principal string) *protocol.CreateAclsRequest {
	m := &protocol.CreateAclsRequest{}
	for _, r := range []auth.Resource{
		{Type: auth.Topic, Name: "*"}, {Type: auth.Group, Name: "*"}, {Type: auth.Cluster, Name: auth.ClusterName},
	} {
		m.Creations = append(m.Creations, protocol.CreateAclsRequestAclCreation{
			ResourceType: int8(r.Type), ResourceName: r.Name, ResourcePatternType: int8(acl.Literal), Principal: principal,
			Host: "*", Operation: int8(auth.All), PermissionType: int8(acl.Allow),
		})
	}
	return m
}

func (c *saslConn) revokeAll(principal string) {
	call[*protocol.DeleteAclsResponse](c, &protocol.DeleteAclsRequest{Filters: []protocol.DeleteAclsRequestDeleteAclsFilter{{
		ResourceTypeFilter: acl.Any, PatternTypeFilter: acl.Any, PrincipalFilter: &principal, Operation: acl.Any,
		PermissionType: acl.Any,
	}}})
}

// pipeline sends requests in their latest versions, each followed by padding bytes, without waiting for anything.
func (c *saslConn) pipeline(padding int, requests ...protocol.Message) {
	var stream []byte
	for _, m := range requests {
		stream = append(stream, withSize(append(encodeRequest(m, m.Key().MaxVersion()), make([]byte, padding)...))...)
	}
	go c.Write(stream)
	synctest.Wait()
}

// receive returns the next response to a request of pipeline, or nil if the connection is closed.
func (c *saslConn) receive(key protocol.Key) protocol.Message {
	c.t.Helper()
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, frame); err != nil {
		return nil
	}
	d, resp := protocol.NewDecoder(frame), key.NewResponse()
	if _, err := protocol.DecodeResponseHeader(d, key, key.MaxVersion()); err != nil || resp.Decode(d, key.MaxVersion()) != nil {
		c.t.Fatalf("malformed %v response", key)
	}
	return resp
}

// longWaits returns, by name, functions that prepare a request that waits for as long as a client can request.
func longWaits() map[string]func(*saslNode, *saslConn) protocol.Message {
	return map[string]func(*saslNode, *saslConn) protocol.Message{"Fetch": newLongFetch, "JoinGroup": newLongJoin}
}

func newLongFetch(n *saslNode, _ *saslConn) protocol.Message {
	m := protocol.NewFetchRequest()
	m.MaxWaitMs = math.MaxInt32
	m.MinBytes = 1
	m.Topics = []protocol.FetchRequestFetchTopic{{
		TopicId: n.Image().Topic("t").ID,
		Partitions: []protocol.FetchRequestFetchPartition{
			{CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, PartitionMaxBytes: 1000},
		},
	}}
	return m
}

// newLongJoin creates a group whose only member never rejoins, and returns the request of a second member.
func newLongJoin(_ *saslNode, c *saslConn) protocol.Message {
	join := func(instance string) *protocol.JoinGroupRequest {
		return &protocol.JoinGroupRequest{
			GroupId: "g", GroupInstanceId: &instance, SessionTimeoutMs: 1_800_000, RebalanceTimeoutMs: math.MaxInt32,
			ProtocolType: "p", Protocols: []protocol.JoinGroupRequestProtocol{{Name: "p", Metadata: []byte("m")}},
		}
	}
	if resp := call[*protocol.JoinGroupResponse](c, join("first")); resp.ErrorCode != 0 {
		c.t.Fatal(protocol.Error(resp.ErrorCode))
	}
	return join("second")
}

// forEachLongWait runs test with a connection of bob, and a request that it has yet to send.
func forEachLongWait(t *testing.T, cfg config.Map,
	test func(t *testing.T, n *saslNode, admin, bob *saslConn, wait protocol.Message),
) {
	for name, prepare := range longWaits() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, admin := runTenants(t, cfg)
				bob := n.dialAs(t, "bob")
				test(t, n, admin, bob, prepare(n, bob))
			})
		})
	}
}

func TestQueuedRequestIsAdmittedWhenItRuns(t *testing.T) {
	forEachLongWait(t, nil, func(t *testing.T, n *saslNode, admin, bob *saslConn, wait protocol.Message) {
		begin := time.Now()
		bob.pipeline(1<<20, wait, grantAll("User:carol"))
		if held := n.metrics.Server.InFlightBytes.Load(); held != 0 {
			t.Errorf("the waiting requests hold %d bytes", held)
		}
		admin.revokeAll("User:bob")
		if bob.receive(wait.Key()) == nil || time.Since(begin) > 10*time.Minute {
			t.Fatalf("no response, or a late one, after %v", time.Since(begin))
		}
		resp := bob.receive(protocol.CreateAcls).(*protocol.CreateAclsResponse)
		if code := protocol.Error(resp.Results[0].ErrorCode); code != protocol.ErrClusterAuthorizationFailed {
			t.Errorf("the queued request returned %v", code)
		}
	})
}

func TestWaitEndsWithSession(t *testing.T) {
	cfg := config.Map{"connections.max.reauth.ms": "20000"}
	forEachLongWait(t, cfg, func(t *testing.T, n *saslNode, _, bob *saslConn, wait protocol.Message) {
		begin := time.Now()
		bob.pipeline(0, wait, grantAll("User:carol"))
		if bob.receive(wait.Key()) == nil || time.Since(begin) > 20*time.Second {
			t.Fatalf("no response, or a late one, after %v", time.Since(begin))
		}
		if resp := bob.receive(protocol.CreateAcls); resp != nil {
			t.Errorf("a request ran after its session had expired: %+v", resp)
		}
	})
}

func TestWaitEndsWithDisconnect(t *testing.T) {
	forEachLongWait(t, nil, func(t *testing.T, n *saslNode, _, bob *saslConn, wait protocol.Message) {
		bob.pipeline(100_000, wait, grantAll("User:carol"))
		bob.Close()
		time.Sleep(4 * time.Second)
		if pending := n.server.Stats().Pending; pending != 0 {
			t.Errorf("%d requests are pending after the disconnect", pending)
		}
	})
}

func TestRebalanceResultNeedsCurrentACLs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, nil)
		bob := n.dialAs(t, "bob")
		bob.pipeline(0, newLongJoin(n, bob))
		admin.revokeAll("User:bob")
		call[*protocol.LeaveGroupResponse](admin, &protocol.LeaveGroupRequest{
			GroupId: "g", Members: []protocol.LeaveGroupRequestMemberIdentity{{GroupInstanceId: new("first")}},
		})
		resp := bob.receive(protocol.JoinGroup).(*protocol.JoinGroupResponse)
		if protocol.Error(resp.ErrorCode) != protocol.ErrGroupAuthorizationFailed || len(resp.Members) > 0 {
			t.Errorf("got %+v", resp)
		}
	})
}

func TestAbusedConnectionIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := runTenants(t, nil)
		_, _ = n.dialAs(t, "bob").Write([]byte{0x7f, 0, 0, 0})
		_, _ = n.dialAs(t, "carol").Write([]byte{0, 0, 1, 0, 0})
		time.Sleep(time.Minute)
		n.checkOutput(t, `msg="connection closed by the broker" log=audit principal=User:bob`, "reason=bad_frame error=",
			`msg="connection closed by the broker" log=audit principal=User:carol`, `reason="slow_request"} 1`)
	})
}

// One request repeats a change that does nothing, with the longest client ID.
func TestTenantCannotFloodAuditLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, admin := runTenants(t, config.Map{"audit.log.file.max.bytes": "1048576"})
		const repeats = 2000
		m := &protocol.DeleteRecordsRequest{TimeoutMs: 1000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{{
			Name: "t", Partitions: make([]protocol.DeleteRecordsRequestDeleteRecordsPartition, repeats),
		}}}
		e := protocol.NewEncoder()
		(&protocol.RequestHeader{Key: m.Key(), ClientID: new(strings.Repeat("\x01", math.MaxInt16))}).Encode(e)
		m.Encode(e, 0)
		n.dialAs(t, "bob").exchange(e.Bytes())
		call[*protocol.CreateAclsResponse](admin, grantAll("User:carol"))
		n.checkOutput(t, `msg="records deleted" log=audit principal=User:bob client=`, "ALLOW User:carol",
			`msg="records deleted" log=audit principal=User:bob details_omitted=true`)
		if size := n.log.Len(); size > 400<<10 {
			t.Errorf("the log has %d bytes", size)
		}
	})
}
