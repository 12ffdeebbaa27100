package control_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/testing/fault"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
	"github.com/travisjeffery/jocko/internal/testing/presence"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
	"github.com/travisjeffery/jocko/internal/tool/control"
)

type fixture struct {
	t        *testing.T
	cluster  *localcluster.Cluster
	presence *presence.Tracker
	api      *control.API
}

// start starts a cluster with SASL and ACLs, which the API must not depend on. overrides has pairs of config keys and values.
func start(t *testing.T, nodes int, overrides ...string) *fixture {
	o := localcluster.Options{
		Nodes: nodes, Standalone: nodes == 1, Pausable: true, Faults: new(fault.Rules), Presence: new(presence.Tracker),
		Users: map[string]string{"admin": "admin"},
		Config: config.Map{
			"group.share.heartbeat.interval.ms": "200", "group.share.min.heartbeat.interval.ms": "200",
			"admin.listener": "", "schema.registry.listener": "0",
			"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:admin",
		},
		OnFailure: func(b *localcluster.Broker, err error) { t.Errorf("broker %d: %v", b.ID, err) },
	}
	for i := 0; i < len(overrides); i += 2 {
		o.Config[overrides[i]] = overrides[i+1]
	}
	o.HoldPorts = !timing.IsVirtual()
	if timing.IsVirtual() {
		o.Loopback = virtualnet.New().Host("127.0.0.1")
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for the timeouts of gossip
	}
	f := &fixture{t: t, presence: o.Presence}
	var err error
	f.cluster, err = localcluster.New(o)
	f.must(err)
	t.Cleanup(func() { f.must(f.cluster.Stop()) })
	f.api = control.New(control.Options{
		Cluster: f.cluster, Faults: o.Faults, Presence: o.Presence, Token: "token", Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(f.api.Close)
	f.must(f.api.StartCluster(t.Context()))
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// run makes one call per line: [METHOD] PATH [BODY] [=> TEXT]. The response must contain TEXT, and is a failure if that
// starts with "!".
func (f *fixture) run(script string) {
	f.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		call, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		if call == "" {
			continue
		}
		want, wantsFailure := strings.CutPrefix(want, "!")
		if call[0] == '/' {
			call = "POST " + call
		}
		parts := strings.SplitN(call+" ", " ", 3)
		r := httptest.NewRequest(parts[0], parts[1], strings.NewReader(parts[2]))
		r.Header.Set("Authorization", "Bearer token")
		w := httptest.NewRecorder()
		f.api.ServeHTTP(w, r)
		if got := strings.ReplaceAll(w.Body.String(), `\"`, `"`); wantsFailure == (w.Code == http.StatusOK) || !strings.Contains(got, want) {
			f.t.Errorf("%s: got %d %s", strings.TrimSpace(line), w.Code, got)
		}
	}
}

// connect logs in a user whose password is its name.
func (f *fixture) connect(user string, opts ...kgo.Opt) *kgo.Client {
	defaults := []kgo.Opt{
		kgo.SeedBrokers(f.cluster.Addrs()...), kgo.Dialer(f.cluster.Dial),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.SASL(plain.Auth{User: user, Pass: user}.AsMechanism()),
	}
	cl, err := kgo.NewClient(slices.Concat(envelope.Enable(), defaults, opts)...)
	f.must(err)
	f.t.Cleanup(cl.Close)
	return cl
}

func (f *fixture) produce(cl *kgo.Client, partition int32) {
	f.t.Helper()
	f.must(cl.ProduceSync(f.t.Context(), &kgo.Record{Topic: "t", Partition: partition}).FirstErr())
}

func TestMistakesFailAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		began := time.Now()
		f.run(`
			/nothing => !no call POST /nothing
			/apply {"topic": []} => !unknown field topic
			/apply {"topics": [{"name": "t", "replicas": 2}]} => !replication factor
			/apply {"topics": [{"name": "t", "configs": {"retention": 1}}]} => !retention
			/apply {"schemas": [{"subject": "s", "type": "avro", "schema": {"type": "nothing"}}]} => !nothing
			/apply topics: [{name: t}]
			/brokers/2/kill => !there is no broker 2
			/brokers/1/explode => !unknown action "explode"
			/brokers/1/isolate => !no other brokers
			/brokers/1/lose-disk => !only a stopped
			/wait/leader {"topic": "u"} => !topic "u" does not exist
			/wait/leader {"topic": "t", "partition": 1} => !no partition 1
			/wait/leader {"topic": "t", "timeout_ms": 0} => !must be positive
			/move-leader {"topic": "t"} => !no other broker
			/move-leader {"topic": "t", "partition": "0"} => !"partition: got string, want int32
			/wait/group {} => !group is missing
			/wait/lag {"group": "g", "topics": ["u"]} => !topic "u" does not exist
			/faults {"api": "Produce"} x => !not valid JSON
			/faults {"api": "Produce", "drop": true} => !unknown field "drop"
			/faults {"api": "Produce"} => !exactly one effect
			/faults {"api": "Produce", "delay_ms": 1, "drop_response": true} => !exactly one effect
			/faults {"api": "Produce", "delay_ms": -1} => !negative
			/faults {"api": "Produce", "delay_ms": 1, "partition": -1} => !negative
			/faults {"api": "Produce", "delay_ms": 1, "count": 0} => !count 0
			/faults {"api": "Produce", "delay_ms": 1, "topic": "t*"} => !t*
			/faults {"api": "Produce", "error": "NONE"} => !has no error "NONE"
			/faults {"api": "Produce", "error": "NOT_LEADER_FOR_PARTITION"} => !, NOT_ENOUGH_REPLICAS_AFTER_APPEND, NOT_LEADER_OR_FOLLOWER, 
			/faults {"api": "EndTxn", "delay_ms": 1, "topic": "t"} => !has no topic
			GET /faults/1 => !no fault rule 1
			/faults {"api": "Produce", "error": "UNKNOWN_SERVER_ERROR", "topic": null}
			/faults/1/wait {"hits": 2} => !whose count is 1
			/brokers/1/kill
			/brokers/1/pause => !a stopped broker
			/apply topics: [{name: u}] => !broker 1 is stopped`)
		if took := time.Since(began); took > time.Second {
			t.Errorf("the calls took %v", took)
		}
	})
}

func TestApplyAndFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 3)
		f.run(`
			/faults {"api": "Produce", "error": "NOT_ENOUGH_REPLICAS", "count": 2} => "id":1
			/apply {"topics": [{"name": "t", "partitions": 2, "replicas": null, "configs": {"retention.ms": 60000}}]}
			/apply {"schemas": [{"subject": "a\/\ud83d\ude00", "type": "avro", "schema": {"type": "string"}}]}
			/apply {"users": [{"name": "bob", "password": "bob"}], "acls": [{"principal": "bob", "operations": ["write"], "topic": "t"}]}
			/faults/1/wait {"timeout_ms": 5} => !timed out after 5ms: the Produce fault rule has 0 of 2 hits`)
		f.produce(f.connect("bob"), 1)
		f.run(`
			/faults/1/wait => "hits":2
			DELETE /faults/1
			GET /faults/1 => "hits":2`)
	})
}

func TestLeadersAndBrokerFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 3)
		f.run(`/apply topics: [{name: t}, {name: single, replicas: 1}]`)
		cl := f.connect("admin")
		failures := [][2]string{{"kill", "start"}, {"stop", "restart"}, {"pause", "resume"}, {"isolate", "rejoin"}}
		for _, failure := range failures {
			for id := 1; id <= 3; id++ {
				f.run(fmt.Sprintf(`
					/move-leader {"topic": "t", "broker": %[1]d} => "leader":%[1]d
					/move-leader {"topic": "single", "broker": %[1]d} => "leader":%[1]d,"replicas":[%[1]d]
					/brokers/%[1]d/%[2]s
					/apply topics: [{name: %[2]s%[1]d, replicas: 2}]
					/wait/leader {"topic": "t"}
					/wait/leader {"topic": "single", "timeout_ms": 100} => !single-0 has no
					/move-leader {"topic": "t", "broker": %[1]d} => !broker %[1]d is
					/move-leader {"topic": "t"}
					/brokers/%[1]d/%[3]s`, id, failure[0], failure[1]))
				f.produce(cl, 0)
			}
		}
		f.run(`
			/move-leader {"topic": "t", "broker": 3}
			/brokers/1/kill
			/brokers/2/kill
			/move-leader {"topic": "t"} => !needs a majority
			/brokers/3/kill
			/brokers/1/start
			/brokers/2/start
			/brokers/3/start
			/move-leader {"topic": "t", "broker": 2}
			/brokers/1/kill
			/brokers/1/lose-disk
			/brokers/1/start
			/brokers/2/kill
			/brokers/2/lose-disk
			/brokers/2/start
			/brokers/3/kill
			/move-leader {"topic": "t", "broker": 1}
			/brokers/3/start`)
		ends, err := kadm.NewClient(f.connect("admin")).ListEndOffsets(t.Context(), "t")
		if err != nil || ends["t"][0].Offset != 12 {
			t.Errorf("got %v, %v; want the end offset 12", ends, err)
		}
	})
}

func TestWaitForGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		f.run(`
			/apply topics: [{name: t, partitions: 2}]
			/wait/group {"group": "g", "timeout_ms": 100} => !Group g not found`)
		join := func() *kgo.Client {
			return f.connect("admin", kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		}
		first := join()
		f.run(`
			/wait/group {"group": "g"}
			/wait/lag {"group": "g"}
			/wait/group {"group": "g", "members": 2, "timeout_ms": 100} => !group g is Stable, with 1 member`)
		second := join()
		f.run(`/wait/group {"group": "g", "members": 2}`)
		first.Close()
		second.Close()
		f.run(`/wait/group {"group": "g", "members": 0}`)
	})
}

func TestWaitForZeroLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 3)
		f.run(`
			/apply topics: [{name: t, partitions: 3}]
			/faults {"api": "Fetch", "drop_response": true, "count": -1}`)
		cl := f.connect("admin", kgo.TransactionalID("x"))
		commit := func(partition int32) {
			var offsets kadm.Offsets
			offsets.AddOffset("t", partition, 1, -1)
			f.must(kadm.NewClient(cl).CommitAllOffsets(t.Context(), "g", offsets))
		}
		f.must(cl.BeginTransaction())
		f.produce(cl, 0)
		f.produce(cl, 1)
		f.must(cl.EndTransaction(t.Context(), kgo.TryCommit))
		commit(0)
		f.run(`/wait/lag {"group": "g", "timeout_ms": 500} => !has committed no offset in t-1: the end offset is 2`)
		commit(1)
		f.run(`/wait/lag {"group": "g"}`)
		f.must(cl.BeginTransaction())
		f.produce(cl, 0)
		f.run(`/wait/lag {"group": "g", "timeout_ms": 500} => !a transaction is open at offset 2`)
		f.must(cl.EndTransaction(t.Context(), kgo.TryAbort))
		for id := 1; id <= 3; id++ {
			f.run(fmt.Sprintf(`
				/brokers/%[1]d/pause
				/wait/lag {"group": "g", "topics": ["t"]}
				/brokers/%[1]d/resume
				/move-leader {"topic": "t", "broker": %[1]d}`, id))
		}
	})
}

func TestLagIncludesUnreplicatedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 3)
		f.run(`/apply topics: [{name: t}]`)
		cl := f.connect("admin", kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
			kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		f.run(`/wait/lag {"group": "g"}`)
		for _, b := range f.cluster.Brokers {
			b.DelayIncoming(100 * time.Millisecond)
		}
		f.produce(cl, 0)
		f.run(`/wait/lag {"group": "g", "timeout_ms": 50} => !not replicated yet`)
	})
}

func TestShareGroupGetsTheRecordAfterTheWait(t *testing.T) {
	f := start(t, 1)
	f.run(`/apply topics: [{name: t}]`)
	consumer := f.connect("admin", kgo.ShareGroup("g"), kgo.ConsumeTopics("t"))
	f.run(`/wait/group {"group": "g"}`)
	f.produce(f.connect("admin"), 0)
	f.run(`/wait/lag {"group": "g", "timeout_ms": 50} => !timed out`)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	fetches := consumer.PollFetches(ctx)
	f.must(fetches.Err())
	fetches.Records()[0].Ack(kgo.AckAccept)
	f.run(`/wait/lag {"group": "g"}`)
}

func TestStoppedBrokerKeepsItsPort(t *testing.T) {
	f := start(t, 1)
	f.run(`/apply topics: [{name: t}]`)
	addr := f.cluster.Addrs()[0]
	for _, action := range []string{"kill", "stop"} {
		f.produce(f.connect("admin"), 0)
		f.run("/brokers/1/" + action)
		if l, err := net.Listen("tcp", addr); err == nil {
			l.Close()
			if runtime.GOOS == "linux" { // see server.Bind
				t.Errorf("the port is free after %s", action)
			}
		}
		f.run("/brokers/1/start")
	}
	if got := f.cluster.Addrs()[0]; got != addr {
		t.Errorf("the address has changed from %s to %s", addr, got)
	}
}
