package broker_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/admin"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/monitor/history"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/authz"
)

// operate sends an admin operation. After an error without a response, the response is empty.
func (c userConn) operate(request protocol.Message) (protocol.Message, protocol.Error) {
	c.t.Helper()
	answer := c.send(protocol.NewAdminEnvelope(request, 60_000), 0).(*protocol.AdminResponse)
	response := request.Key().NewResponse()
	c.check(answer.DecodeBody(response))
	return response, protocol.Error(answer.ErrorCode)
}

func isDenial(code protocol.Error) bool {
	return code != 0 && strings.HasSuffix(code.Name(), "AUTHORIZATION_FAILED")
}

// A permissionCase is a request with the ACLs that it needs. The expectations are independent of the table of operations.
type permissionCase struct {
	request protocol.Message
	needs   []acl.ACL
}

func listPermissionCases() (cases []permissionCase) {
	add := func(needs []acl.ACL, requests ...protocol.Message) {
		for _, request := range requests {
			cases = append(cases, permissionCase{request, needs})
		}
	}
	onCluster := func(op auth.Operation) acl.ACL { return allow("alice", op, auth.Cluster, auth.ClusterName) }
	add([]acl.ACL{onCluster(auth.Describe)},
		new(protocol.DescribeHealthRequest), &protocol.DescribeHistoryRequest{Scope: protocol.HistoryOfBroker},
		new(protocol.DescribeBalancingRequest), new(protocol.PreviewBalancingRequest), &protocol.PreviewBalancingRequest{IsCancellation: true},
		new(protocol.DescribeMirrorsRequest), new(protocol.DescribeBackupRequest), new(protocol.ListBackupRequest))
	add([]acl.ACL{onCluster(auth.Alter)},
		new(protocol.StartBalancingRequest), new(protocol.CancelBalancingRequest),
		&protocol.SalvageReplicaRequest{DryRun: true}, &protocol.RemoveQuarantinedRequest{DryRun: true},
		&protocol.CreateMirrorRequest{DryRun: true}, &protocol.AlterMirrorRequest{DryRun: true}, &protocol.PauseMirrorRequest{DryRun: true},
		&protocol.ResumeMirrorRequest{DryRun: true}, &protocol.PromoteMirrorRequest{DryRun: true},
		&protocol.DismissMirrorIncidentsRequest{DryRun: true}, &protocol.DeleteMirrorRequest{DryRun: true},
		&protocol.CheckpointBackupRequest{DryRun: true}, &protocol.ResetBackupRequest{DryRun: true}, &protocol.ExpireBackupRequest{DryRun: true},
		&protocol.RestoreTopicsRequest{DryRun: true}, &protocol.CancelRestoreRequest{DryRun: true}, &protocol.AcceptTierLossRequest{DryRun: true},
		&protocol.AbandonTopicsRequest{DryRun: true})
	add([]acl.ACL{onCluster(auth.Alter), allow("alice", auth.Delete, auth.Topic, "t")},
		&protocol.RestoreTopicsRequest{Topics: []string{"t"}, Replace: true},
		&protocol.RestoreTopicsRequest{Topics: []string{"other"}, NewName: "t", Replace: true})
	add([]acl.ACL{allow("alice", auth.Describe, auth.Topic, "t")}, &protocol.DescribeHistoryRequest{Scope: protocol.HistoryOfTopic, Name: "t"})
	add([]acl.ACL{allow("alice", auth.Describe, auth.Group, "g")}, &protocol.DescribeHistoryRequest{Scope: protocol.HistoryOfGroup, Name: "g"})
	// TestTiersNeedDescribeOnTheTopic, TestClientListFollowsACLs and the security tests of package registry cover what these withhold.
	add(nil, new(protocol.DescribeTiersRequest), new(protocol.ListClientsRequest), &protocol.QueryRegistryRequest{Method: "GET", Target: "/subjects"})
	return cases
}

// Each operation is admitted with exactly its ACLs. Without one of them, it is denied although everything else is allowed.
func TestAdminOperationPermissions(t *testing.T) {
	t.Parallel()
	cases := listPermissionCases()
	for _, op := range admin.Operations() {
		if !slices.ContainsFunc(cases, func(c permissionCase) bool { return c.request.Key() == op.Key }) {
			t.Errorf("%v has no case", op.Key)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		root, alice := login(t, b, "admin"), login(t, b, "alice")
		sendWith := func(request protocol.Message, acls ...acl.ACL) protocol.Error {
			root.revoke("alice")
			root.grant(acls...)
			_, code := alice.operate(request)
			return code
		}
		for _, c := range cases {
			if code := sendWith(c.request, c.needs...); isDenial(code) {
				t.Errorf("%v %+v with %v: %v", c.request.Key(), c.request, c.needs, code)
			}
			for _, missing := range c.needs {
				missing.Permission = acl.Deny
				// DELETE on the cluster would stand in for DELETE on a topic.
				noDeletion := allow("alice", auth.Delete, auth.Cluster, auth.ClusterName)
				noDeletion.Permission = acl.Deny
				code := sendWith(c.request, missing, noDeletion, allow("alice", auth.All, auth.Cluster, auth.ClusterName),
					allow("alice", auth.All, auth.Topic, acl.Wildcard), allow("alice", auth.All, auth.Group, acl.Wildcard))
				if !isDenial(code) {
					t.Errorf("%v %+v was not denied despite %v: code %d", c.request.Key(), c.request, missing, code)
				}
			}
		}
		replace := &protocol.RestoreTopicsRequest{Topics: []string{"t"}, Replace: true}
		onCluster := func(op auth.Operation) acl.ACL { return allow("alice", op, auth.Cluster, auth.ClusterName) }
		if code := sendWith(replace, onCluster(auth.Alter), onCluster(auth.Delete)); isDenial(code) {
			t.Errorf("a replacement with DELETE on the cluster: %v", code)
		}
	})
}

func TestOnlyJockosToolsSeeTheEnvelope(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		for software, want := range map[string]string{"apache-kafka-java": "[]", "librdkafka": "[]", "jocko-cli": "[Admin]"} {
			request := &protocol.ApiVersionsRequest{ClientSoftwareName: software, ClientSoftwareVersion: "1"}
			var own []protocol.Key
			for _, api := range login(t, b, "alice").send(request, 3).(*protocol.ApiVersionsResponse).ApiKeys {
				if key := protocol.Key(api.ApiKey); key.IsInternal() {
					own = append(own, key)
				}
			}
			if got := fmt.Sprint(own); got != want {
				t.Errorf("%s sees %s, want %s", software, got, want)
			}
		}
	})
}

// A newer tool learns that it must not use the operation. The envelope carries neither Kafka's APIs nor those between nodes.
func TestUnknownOperationsAreRejected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		root := login(t, b, "admin")
		newerVersion := protocol.NewAdminEnvelope(new(protocol.DescribeHealthRequest), 0)
		newerVersion.OperationVersion++
		for _, request := range []*protocol.AdminRequest{
			{Operation: 9999},
			{Operation: -1},
			newerVersion,
			protocol.NewAdminEnvelope(new(protocol.MetadataRequest), 0),
			protocol.NewAdminEnvelope(&protocol.CallSchemaRegistryRequest{IsTrusted: true}, 0),
			protocol.NewAdminEnvelope(newerVersion, 0),
		} {
			answer := root.send(request, 0).(*protocol.AdminResponse)
			if protocol.Error(answer.ErrorCode) != protocol.ErrUnsupportedVersion || !strings.Contains(*answer.ErrorMessage, "Upgrade") {
				t.Errorf("operation %d: %s", request.Operation, authz.Summarize(answer))
			}
		}
		if response, err := root.Do(new(protocol.DescribeHealthRequest), 0); err == nil {
			t.Errorf("an operation was served without its envelope: %+v", response)
		}
	})
}

func TestToolsOfPreviousReleaseAreToldToUpgrade(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		root := login(t, startSecured(t, jockotest.Config("schema.registry.listener", "127.0.0.1:0")), "admin")
		operation := []byte(`{"kind": "all", "action": "describe"}`)
		for _, request := range []protocol.Message{
			&protocol.DescribeClusterRequest{EndpointType: 1, IncludeHealth: true},
			&protocol.DescribeClusterRequest{EndpointType: 1, RetiredHistory: true},
			&protocol.DescribeClusterRequest{EndpointType: 1, RetiredMirrors: true},
			&protocol.DescribeClusterRequest{EndpointType: 1, RetiredBackup: true},
			&protocol.DescribeClusterRequest{EndpointType: 1, RetiredTiers: true},
			&protocol.DescribeClusterRequest{EndpointType: 1, RegistryMethod: "GET", RegistryTarget: "/subjects"},
			&protocol.UpdateFeaturesRequest{RetiredMirror: true},
			&protocol.UpdateFeaturesRequest{RetiredBackup: true},
			&protocol.AlterPartitionReassignmentsRequest{Operation: operation},
			&protocol.ListPartitionReassignmentsRequest{Operation: operation},
			&protocol.AlterReplicaLogDirsRequest{RetiredRepairs: true},
		} {
			encoded := protocol.NewEncoder()
			response := root.send(request, request.Key().MaxVersion())
			response.Encode(encoded, request.Key().MaxVersion())
			if !strings.Contains(authz.Summarize(response), "INVALID_REQUEST") || !strings.Contains(string(encoded.Bytes()), "Upgrade the tool") {
				t.Errorf("%+v: %s", request, authz.Summarize(response))
			}
		}
	})
}

// In virtual time, the two brokers would have separate networks.
func TestMirrorChangesAreLimitedAndAudited(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "audit.log")
	source := jockotest.Start(t)
	b := startSecured(t, jockotest.Config("audit.log.file", path))
	admin := login(t, b, "admin")
	settings := protocol.NewMirrorSettings()
	settings.Bootstrap = []string{source.Addr()}
	admin.operate(&protocol.CreateMirrorRequest{Name: "m", Settings: *settings})
	admin.operate(&protocol.PauseMirrorRequest{Name: "missing"})
	admin.operate(&protocol.PauseMirrorRequest{Name: "m", DryRun: true})
	oversized := &protocol.PromoteMirrorRequest{Name: "m", Topics: slices.Repeat([]string{strings.Repeat("t", 1<<10)}, 4<<10)}
	if _, code := admin.operate(oversized); code != protocol.ErrPolicyViolation {
		t.Errorf("an oversized request returned %v, want POLICY_VIOLATION", code)
	}
	b.Stop()

	created := "action:create adopt:false config_file: exclude:[] force:false include:[] mirror:m msg:mirror changed " +
		"principal:User:admin skip_acls:false source:" + source.Addr() + " topics:"
	wantAuditEvents(t, path, map[string]int{
		"listener:SASL_PLAINTEXT mechanism:PLAIN msg:authentication succeeded principal:User:admin": 1,
		created: 1,
	})
}

func TestTiersNeedDescribeOnTheTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t, jockotest.Config("log.remote.storage.enable", "true"),
			jockotest.Config("remote.storage.url", "file:///"+filepath.ToSlash(t.TempDir())))
		admin := login(t, b, "admin")
		admin.createTopic("visible")
		admin.createTopic("hidden")
		admin.sendJSON(protocol.CreateAcls, 3, `{"Creations": [{"ResourceType": 2, "ResourceName": "visible", "ResourcePatternType": 3,
			"Principal": "User:alice", "Host": "*", "Operation": 8, "PermissionType": 3}]}`)
		time.Sleep(time.Minute)
		for user, want := range map[string]string{"alice": "visible", "admin": "hidden visible"} {
			for _, topics := range [][]string{nil, {"visible", "hidden", "visible", "unknown"}} {
				resp, _ := login(t, b, user).operate(&protocol.DescribeTiersRequest{Topics: topics})
				var shown []string
				for _, tier := range resp.(*protocol.DescribeTiersResponse).Topics {
					shown = append(shown, tier.Topic)
				}
				if got := strings.Join(shown, " "); got != want {
					t.Errorf("%s got %q for %q, want %q", user, got, topics, want)
				}
			}
		}
	})
}

func TestBackupNeedsClusterACLsAndIsAudited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		b := startSecured(t, jockotest.Config("audit.log.file", path), jockotest.Config("remote.storage.url", "file:///"+filepath.ToSlash(t.TempDir())))
		login(t, b, "admin").createTopic("t")
		for user, want := range map[string]protocol.Error{"alice": protocol.ErrClusterAuthorizationFailed, "admin": 0} {
			c := login(t, b, user)
			restore := &protocol.RestoreTopicsRequest{Topics: []string{"t"}, NewName: "u"}
			for _, request := range []protocol.Message{new(protocol.CheckpointBackupRequest), restore, new(protocol.ResetBackupRequest)} {
				if _, code := c.operate(request); code != want {
					t.Errorf("%v of %s returned %v, want %v", request.Key(), user, code, want)
				}
			}
			status, _ := c.operate(new(protocol.DescribeBackupRequest))
			if isShown := status.(*protocol.DescribeBackupResponse).State != ""; isShown != (want == 0) {
				t.Errorf("%s got the status %+v", user, status)
			}
		}
		b.Stop()

		events, err := os.ReadFile(path)
		if n := strings.Count(string(events), `"backup changed"`); n != 3 {
			t.Errorf("%d changes were audited, want 3: %s, %v", n, events, err)
		}
	})
}

// TestHistoryNeedsDescribe checks each scope, and that the ranks name only what the client may describe.
func TestHistoryNeedsDescribe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := startSecured(t)
		admin, alice := login(t, b, "admin"), login(t, b, "alice")
		time.Sleep(timing.UntilNextTick(history.Interval) + 3*time.Second)
		for _, topic := range []string{"own", "foreign"} {
			admin.createTopic(topic)
			admin.produce(topic)
		}
		admin.grant(allow("alice", auth.Describe, auth.Topic, "own"), allow("alice", auth.Describe, auth.Group, "own"))
		time.Sleep(history.Interval)
		describe := func(scope int8, name string) (*protocol.DescribeHistoryResponse, protocol.Error) {
			response, code := alice.operate(&protocol.DescribeHistoryRequest{Scope: scope, Name: name})
			return response.(*protocol.DescribeHistoryResponse), code
		}
		for _, c := range []struct {
			scope int8
			name  string
			want  protocol.Error
		}{
			{protocol.HistoryOfTopic, "own", 0},
			{protocol.HistoryOfGroup, "own", 0},
			{protocol.HistoryOfTopic, "foreign", protocol.ErrTopicAuthorizationFailed},
			{protocol.HistoryOfGroup, "foreign", protocol.ErrGroupAuthorizationFailed},
			{protocol.HistoryOfBroker, "", protocol.ErrClusterAuthorizationFailed},
			{99, "own", protocol.ErrInvalidRequest},
		} {
			if got, code := describe(c.scope, c.name); code != c.want || (got.IntervalMs > 0) != (c.want == 0) {
				t.Errorf("scope %d of %q: got %+v and %d, want error code %d", c.scope, c.name, got, code, c.want)
			}
		}
		admin.grant(allow("alice", auth.Describe, auth.Cluster, auth.ClusterName))
		if got, _ := describe(protocol.HistoryOfBroker, ""); len(got.Ranks) != 1 || got.Ranks[0].Name != "own" {
			t.Errorf("got the ranks %+v, want only the topic own", got.Ranks)
		}
	})
}
