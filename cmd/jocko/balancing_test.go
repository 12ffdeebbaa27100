package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// TestOperationsAreAuthorized uses a reader, who may describe the cluster, and a stranger without ACLs.
func TestOperationsAreAuthorized(t *testing.T) {
	b := jockotest.Start(t, jockotest.Authorizer("User:admin"),
		jockotest.User("admin", "secret"), jockotest.User("reader", "secret"), jockotest.User("stranger", "secret"))
	connect := func(user string) client.Client {
		wire, err := kgo.NewClient(append(envelope.Enable(),
			kgo.SeedBrokers(b.Addr()), kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha256Mechanism()))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(wire.Close)
		return client.Wrap(wire)
	}
	admin, reader, stranger := connect("admin"), connect("reader"), connect("stranger")
	_, err := admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:reader").AllowHosts().Clusters().Operations(kadm.OpDescribe).ResourcePatternType(kadm.ACLPatternLiteral))
	if err != nil {
		t.Fatal(err)
	}
	start := balance.Operation{Kind: balance.Rebalance, Action: balance.Start, Unpin: true}
	dryRun, cancel := start, start
	dryRun.DryRun, cancel.Action = true, balance.Cancel
	for i, test := range []struct {
		user client.Client
		op   balance.Operation
		want error
	}{
		{admin, start, nil},
		{reader, dryRun, nil},
		{reader, start, kerr.ClusterAuthorizationFailed},
		{reader, cancel, kerr.ClusterAuthorizationFailed},
		{stranger, dryRun, kerr.ClusterAuthorizationFailed},
	} {
		if _, err := client.SendBalancing(t.Context(), test.user, test.op); !errors.Is(err, test.want) {
			t.Errorf("case %d: got %v, want %v", i, err, test.want)
		}
	}

	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "hidden"); err != nil {
		t.Fatal(err)
	}
	if h, err := client.CheckHealth(t.Context(), reader); err != nil || h.Partitions != 1 {
		t.Errorf("health check with a hidden topic: got %+v and %v, want its partition counted", h, err)
	}
	if c, err := client.CheckStop(t.Context(), reader, nil, false); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("stop check with a hidden topic: got %+v and %v, want TOPIC_AUTHORIZATION_FAILED", c, err)
	}

	// A change inside the request that needs only DESCRIBE.
	body := `{"kind":"rebalance","action":"start"}`
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.UnknownTags.Set(1000, append([]byte{byte(len(body) + 1)}, body...))
	if resp, err := req.RequestWith(t.Context(), reader.Wire); err != nil || resp.ErrorCode != kerr.InvalidRequest.Code {
		t.Errorf("got %+v and %v, want INVALID_REQUEST", resp, err)
	}
}

func TestOperationProgress(t *testing.T) {
	p := &operationProgress{started: time.Now().Add(-time.Minute)}
	p.update(&balance.Status{PendingMoves: 8, Bytes: 4e9})
	p.update(&balance.Status{RunningMoves: 2, PendingMoves: 4, Bytes: 3e9, EstimateMs: 3_600_000})
	if got, want := *p.line.Load(), "[=====               ]  25% 2 of 8 moves, 3.0 GB left, ETA 1h0m0s"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	p.update(&balance.Status{PendingMoves: 6, Bytes: 3e9, EstimateMs: 1000}) // slower than the rate limit
	if got := *p.line.Load(); !strings.Contains(got, "ETA 3m") {
		t.Errorf("got %q, want an ETA of three minutes", got)
	}
}
