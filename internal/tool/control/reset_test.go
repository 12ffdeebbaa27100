package control_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// describe returns everything that a reset must restore, except for the records and the schemas.
func (f *fixture) describe() string {
	f.t.Helper()
	var lines []string
	img := f.cluster.Brokers[0].Node().Image()
	for t := range img.Topics() {
		if t.Name[0] == '_' {
			continue
		}
		lines = append(lines, fmt.Sprint("topic ", t.Name, img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})))
		for i, p := range t.Partitions {
			lines = append(lines, fmt.Sprint("partition ", t.Name, i, p.Leader, p.Replicas, len(p.ISR)))
		}
	}
	for resource, configs := range img.Configs() {
		if resource.Type != metadata.TopicResource {
			lines = append(lines, fmt.Sprint("configs ", resource, configs))
		}
	}
	for r := range img.ACLs() {
		lines = append(lines, fmt.Sprint("ACL ", *r))
	}
	for r := range img.SCRAMCredentials() {
		lines = append(lines, fmt.Sprint("user ", *r))
	}
	for r := range img.Quotas() {
		lines = append(lines, fmt.Sprint("quota ", metadata.QuotaEntityName(r.Entity), r.Key, r.Value))
	}
	return strings.Join(append(lines, fmt.Sprint("groups ", f.listGroups())), "\n")
}

func (f *fixture) listGroups() []string {
	f.t.Helper()
	groups, err := kadm.NewClient(f.connect("admin")).ListGroups(f.t.Context())
	f.must(err)
	return groups.Groups()
}

func TestResetRestoresTheBaseline(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			f := start(t, nodes, "delete.topic.enable", "false")
			f.run(`
				/apply topics: [{name: t, partitions: 3, configs: {retention.ms: 99999999}}, {name: unused}, {name: grown}]
				/apply {"users": [{"name": "bob", "password": "bob"}], "acls": [{"principal": "bob", "operations": ["write"], "topic": "t"}]}
				/apply quotas: [{user: bob, limits: {producer_byte_rate: 1000000}}]
				/baseline`)
			want := f.describe()
			for range 2 {
				f.run(`
					/produce {"topic": "t", "value": "tea"}
					/produce {"topic": "extra"}
					/apply topics: [{name: unused, configs: {retention.ms: 88888888}}, {name: grown, partitions: 2}]
					/apply {"users": [{"name": "bob", "password": "new"}, {"name": "eve", "password": "eve"}]}
					/apply {"acls": [{"principal": "eve", "operations": ["read"], "topic": "t"}]}
					/apply quotas: [{user: bob, limits: {producer_byte_rate: 5, consumer_byte_rate: 5}}]
					/faults {"api": "Produce", "error": "INVALID_RECORD", "count": -1}`)
				adm := kadm.NewClient(f.connect("admin"))
				var offsets kadm.Offsets
				offsets.AddOffset("unused", 0, 1, -1)
				f.must(adm.CommitAllOffsets(t.Context(), "g", offsets))
				_, err := adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "message.max.bytes", Value: new("5000")}})
				f.must(err)
				_, err = adm.DeleteACLs(t.Context(), kadm.NewACLs().Topics("t").Allow("User:bob").AllowHosts().Operations(kadm.OpAny).
					ResourcePatternType(kadm.ACLPatternAny))
				f.must(err)
				if nodes > 1 {
					f.run(`
						/move-leader {"topic": "unused"}
						/brokers/3/isolate
						/brokers/3/stop
						/brokers/2/pause`)
				}
				f.run(`
					/brokers/1/kill
					/reset
					/records {"topic": "t"} => {"records":[]}
					/produce {"topic": "t"} => "offset":0`)
				if got := f.describe(); got != want {
					t.Fatalf("%d nodes: got\n%s\nwant\n%s", nodes, got, want)
				}
				bob := f.connect("bob")
				f.produce(bob, 0)
				bob.Close()
				synctest.Wait() // otherwise the next kill could close the connection first
			}
		})
	}
}

func TestResetAfterTheOnlyDiskWasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		f.run(`
			/apply {"topics": [{"name": "t"}], "schemas": [{"subject": "t-value", "type": "avro", "schema": ` + orderSchema + `}]}
			/baseline`)
		want := f.describe()
		f.run(`
			/brokers/1/kill
			/brokers/1/lose-disk
			/reset
			/produce {"topic": "t", "value": {"id": 1}} => "value_schema_id":1`)
		if got := f.describe(); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	})
}

// startCopier starts an application that runs across resets. It copies the topic in to the topic out, with a group and an idempotent producer.
func (f *fixture) startCopier(opts ...kgo.Opt) {
	cl := f.connect("admin", append(opts, kgo.ClientID("copier"), kgo.ConsumerGroup("copier"), kgo.ConsumeTopics("in"),
		kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))...)
	var running sync.WaitGroup
	f.t.Cleanup(running.Wait)
	running.Go(func() {
		for ctx := f.t.Context(); ctx.Err() == nil; {
			for r := range cl.PollFetches(ctx).RecordsAll() {
				err := cl.ProduceSync(ctx, &kgo.Record{Topic: "out", Key: r.Key, Value: r.Value}).FirstErr()
				if err == nil {
					err = cl.CommitRecords(ctx, r)
				}
				if err != nil && ctx.Err() == nil {
					f.t.Errorf("the copier has failed: %v", err)
				}
			}
		}
	})
}

func TestRunningApplicationSurvivesResets(t *testing.T) {
	for name, failure := range map[string]string{"no failure": "", "kill": "/brokers/1/kill", "stop": "/brokers/1/stop"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := start(t, 1)
				f.run(`/apply topics: [{name: in, configs: {cleanup.policy: compact}}, {name: out}]`)
				f.startCopier()
				f.run(`/wait/group {"group": "copier"}`)
				time.Sleep(time.Second) // the copier looks up the end of its input
				for round := range 3 {
					f.run(fmt.Sprintf(`
					/produce {"topic": "in", "key": "k", "value": "round-%[1]d"} => "offset":%[1]d
					/produce {"topic": "extra"} => "offset":0
					/wait/lag {"group": "copier"}
					/records {"topic": "out", "count": 1} => {"records":[{"topic":"out","partition":0,"offset":%[1]d,
					/records {"topic": "out"} => "value":"round-%[1]d"
					%[2]s
					/reset
					/records {"topic": "in"} => {"records":[]}
					/records {"topic": "out"} => {"records":[]}`, round, failure))
				}
				if got := f.describe(); !strings.Contains(got, "cleanup.policy:compact") || strings.Contains(got, "extra") {
					t.Errorf("got\n%s\nwant the compacted topic in, and no topic extra", got)
				}
			})
		})
	}
}

// connectUntilCrash returns a client, and a function that closes the client's connections permanently, as the end of its process would.
func (f *fixture) connectUntilCrash(opts ...kgo.Opt) (_ *kgo.Client, crash func()) {
	alive, crash := context.WithCancel(context.Background())
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if err := alive.Err(); err != nil {
			return nil, err
		}
		conn, err := f.cluster.Dial(ctx, network, addr)
		if err == nil {
			context.AfterFunc(alive, func() { conn.Close() })
		}
		return conn, err
	}
	return f.connect("admin", append(opts, kgo.Dialer(dial))...), crash
}

func TestResetRemovesWhatCrashedClientsLeftBehind(t *testing.T) {
	f := start(t, 1)
	f.run(`
		/apply topics: [{name: t}]
		/baseline`)
	newProtocol := kgo.ServerSideBalancer()
	var crashes []func()
	for group, opts := range map[string][]kgo.Opt{
		"classic":         {kgo.ConsumerGroup("classic")},
		"classic-static":  {kgo.ConsumerGroup("classic-static"), kgo.InstanceID("a")},
		"consumer":        {kgo.ConsumerGroup("consumer"), newProtocol},
		"consumer-static": {kgo.ConsumerGroup("consumer-static"), newProtocol, kgo.InstanceID("a")},
		"share":           {kgo.ShareGroup("share")},
	} {
		_, crash := f.connectUntilCrash(append(opts, kgo.ConsumeTopics("t"), kgo.Balancers(kgo.StickyBalancer()))...)
		crashes = append(crashes, crash)
		f.run(`/wait/group {"group": "` + group + `"}`)
	}
	producer, crash := f.connectUntilCrash(kgo.TransactionalID("x"))
	f.must(producer.BeginTransaction())
	f.produce(producer, 0)
	for _, crash := range append(crashes, crash) {
		crash()
	}
	for hasNoticed := false; !hasNoticed; { // each call pauses while a connection is open
		running := f.presence.AwaitRunning(t.Context())
		hasNoticed = len(running.Connected) == 0
	}
	f.run(`
		/reset
		/produce {"topic": "t"} => "offset":0`)
	if groups := f.listGroups(); len(groups) > 0 {
		t.Errorf("the groups %v remain", groups)
	}
	open, err := kadm.NewClient(f.connect("admin")).ListTransactions(t.Context(), nil, []string{"Ongoing"})
	if err != nil || len(open) > 0 {
		t.Errorf("got the open transactions %v, %v", open, err)
	}
}

func TestOnlyClientsWithStateKeepATopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		f.run(`/apply topics: [{name: t}]`)
		f.produce(f.connect("admin", kgo.DisableIdempotentWrite()), 0)
		f.run(`/faults {"api": "Fetch", "error": "CORRUPT_MESSAGE", "count": -1}`)
		console := f.connect("admin", kgo.ClientID(protocol.ConsoleClientID), kgo.ConsumeTopics("t"))
		f.must(console.PollFetches(t.Context()).Err())
		f.run(`
			GET /faults/1 => "hits":0
			/reset
			/records {"topic": "t"} => !does not exist`)
	})
}

func TestIdleProducerKeepsItsTopicAcrossAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		f.run(`/apply topics: [{name: t}]`)
		producer := f.connect("admin")
		f.produce(producer, 0)
		f.run(`
			/brokers/1/kill
			/reset`)
		f.produce(producer, 0)
		f.run(`/records {"topic": "t"} => {"records":[{"topic":"t","partition":0,"offset":1,`)
	})
}

func TestProducerKeepsATopicWhoseLeaderHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 3)
		f.run(`
			/apply topics: [{name: t}]
			/move-leader {"topic": "t"}`)
		f.produce(f.connect("admin", kgo.DisableIdempotentWrite()), 0)
		f.run(`
			/reset
			/produce {"topic": "t"} => "offset":1`)
	})
}

func TestMembersWithTheSameClientIDAreToldApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		f.run(`/apply topics: [{name: t}]`)
		f.connect("admin", kgo.ConsumerGroup("running"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		_, crash := f.connectUntilCrash(kgo.ConsumerGroup("crashed"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		f.run(`
			/wait/group {"group": "running"}
			/wait/group {"group": "crashed"}`)
		crash()
		f.run(`/reset`)
		if groups := f.listGroups(); !slices.Equal(groups, []string{"running"}) {
			t.Errorf("got the groups %v", groups)
		}
	})
}

// The member may be idle instead of having ended, so it must be able to continue. It must also not hold up the next test's consumer.
func TestMemberThatIsMissingAfterAKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		f.run(`/apply topics: [{name: t}]`)
		_, crash := f.connectUntilCrash(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		f.run(`
			/wait/group {"group": "g"}
			/produce {"topic": "t"}
			/brokers/1/kill`)
		crash()
		f.run(`
			/reset
			/wait/group {"group": "g", "members": 0, "timeout_ms": 100}
			/produce {"topic": "t"} => "offset":1
			/reset
			/records {"topic": "t"} => !does not exist`)
		if groups := f.listGroups(); len(groups) > 0 {
			t.Errorf("the groups %v remain", groups)
		}
	})
}

func TestTopicInUseKeepsItsSchema(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		f.run(`
			/apply {"topics": [{"name": "t"}], "schemas": [{"subject": "order", "type": "avro", "schema": ` + orderSchema + `}]}
			/apply {"schemas": [{"subject": "t-value", "type": "avro", "schema": {"type": "array", "items": "Order"}, ` +
			`"references": [{"name": "Order", "subject": "order", "version": 1}]}]}`)
		f.produce(f.connect("admin"), 0)
		f.run(`
			/reset
			/produce {"topic": "t", "value": [{"id": 1}]} => "value_schema_id":2`)
	})
}

func TestResetRestoresSchemas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := start(t, 1)
		ctx := t.Context()
		registry := schemaregistry.ForCluster(client.Wrap(f.connect("admin")))
		register := func(subject, text string, references ...schemaregistry.Reference) schemaregistry.Version {
			t.Helper()
			v, err := registry.Register(ctx, subject, schemaregistry.Definition{Type: "avro", Text: text, References: references})
			f.must(err)
			return v
		}
		kept := register("kept", `"string"`)
		f.must(registry.Set(ctx, schemaregistry.Compatibility, "kept", "NONE", false))
		f.run(`/baseline`)

		var earlier []string // values that a serializer with a cache would still produce
		for round := range 3 {
			register("kept", `"long"`)
			order := register("order", orderSchema)
			if order.Version != 1 {
				t.Errorf("round %d: the first schema of a subject has the version %d", round, order.Version)
			}
			register("t-value", `{"type": "record", "name": "Sale", "fields": [{"name": "order", "type": "Order"}]}`,
				schemaregistry.Reference{Name: "Order", Subject: "order", Version: 1})
			f.run(`/produce {"topic": "t", "value": {"order": {"id": 7}}}`)
			records, err := f.api.Records(ctx, "t", 1)
			f.must(err)
			earlier = append(earlier, base64.StdEncoding.EncodeToString(records[0].Value.Bytes))
			if round > 0 {
				_, err := registry.Delete(ctx, schemaregistry.Deletion{Subject: "kept", Permanent: round == 2})
				f.must(err)
			}
			f.must(registry.Set(ctx, schemaregistry.Compatibility, "", "FULL", false))
			f.must(registry.Set(ctx, schemaregistry.Mode, "order", "READONLY", false))
			f.must(registry.Set(ctx, schemaregistry.Compatibility, "empty", "NONE", false))

			f.run(`/reset`)
			subjects, err := registry.Subjects(ctx)
			f.must(err)
			versions, err := registry.GetAll(ctx, "kept")
			f.must(err)
			if !slices.Equal(subjects, []string{"kept"}) || len(versions) != 1 || versions[0].ID != kept.ID {
				t.Fatalf("round %d: got the subjects %v and the versions %v", round, subjects, versions)
			}
			for subject, want := range map[string]string{"": "BACKWARD", "kept": "NONE", "empty": "BACKWARD"} {
				if got, err := registry.GetSetting(ctx, schemaregistry.Compatibility, subject); err != nil || got.Value != want {
					t.Errorf("round %d: subject %q has the level %v, %v; want %s", round, subject, got, err, want)
				}
			}
			for _, value := range earlier {
				f.run(`/produce {"topic": "u", "value_base64": "` + value + `"} => "value":"{"order":{"id":7}}"`)
			}
		}
	})
}
