package mirror_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

func TestTopicsAndConfigsFollow(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.mustDo(source.adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("-1")}}))
		for _, topic := range []string{"a1", "a2", "a22", "ba"} {
			source.CreateTopic(topic, 1, jockotest.TopicConfig("segment.ms", "5000"))
		}
		local.CreateTopic("a1", 1) // as a client does that connects too early
		local.mirror(source, func(r *request) {
			r.IncludeTopics = []string{"a.*"}
			r.ExcludeTopics = []string{"a2"}
		})
		expect(t, "the source's default", local.config("a1", "retention.ms"), "-1")
		expect(t, "override", local.config("a1", "segment.ms"), "5000")
		source.CreateTopic("a3", 1)
		source.mustDo(source.adm.CreatePartitions(t.Context(), 1, "a1"))
		source.must(source.newClient().ProduceSync(t.Context(), &kgo.Record{Topic: "a1", Partition: 1}).FirstErr())
		source.mustDo(source.adm.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "segment.ms"}}, "a1"))
		settle()
		local.expectCopy(source, "a1")
		expect(t, "deleted override", local.config("a1", "segment.ms"), "604800000")
		deleted := local.do(protocol.MirrorDelete, func(r *request) { r.DeleteTopics = true })
		expect(t, "topics", fmt.Sprint(deleted.Topics), "[a1 a22 a3]")
		settle()
		topics, err := local.adm.ListTopics(t.Context())
		local.must(err)
		expect(t, "remaining topics", len(topics), 0)
	})
}

func TestGroupOffsetsFollow(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "a", "b", "c", "d")
		for _, group := range []string{"reset", "moved", "excluded"} {
			source.commit(group, "t", 2)
		}
		local.mirror(source, func(r *request) { r.ExcludeGroups = []string{"ex.*"} })
		expectText(t, local.committed("reset", "t"), "At:2 LeaderEpoch:-1 Metadata:m")
		source.commit("reset", "t", 1)
		local.commit("moved", "t", 4)
		local.Restart()
		local.expectBlocked("higher offsets in this cluster than in the source: moved")
		local.newClient(kgo.ConsumerGroup("moved"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		settle()
		expectText(t, local.do(protocol.MirrorPromote).Notes, "does not overwrite their offsets: moved")
		source.commit("reset", "t", 3)
		settle()
		for group, want := range map[string]int64{"reset": 1, "moved": 4, "excluded": 0} {
			expect(t, group, local.committed(group, "t").At, want)
		}
	})
}

// A consumer was tried on the copy with its real group ID, and the source is lost before the group has read those records.
func TestFailoverRewindsGroupThatIsAhead(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "a", "b", "c", "d")
		source.commit("tried", "t", 1)
		source.commit("moved", "t", 1)
		source.setShareStart("t", 1)
		local.mirror(source)
		local.commit("tried", "t", 4)
		local.commit("moved", "t", 3)
		local.newClient(kgo.ConsumerGroup("moved"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		trial := local.newWorker("t")
		expect(t, "jobs of the trial", local.drain(trial), "[b c d]")
		trial.Close()
		settle()
		source.Stop()
		expectText(t, local.do(protocol.MirrorPromote, force).Notes, "so that they skip no record: tried, workers")
		expect(t, "the idle group", local.committed("tried", "t").At, 1)
		expect(t, "the active group", local.committed("moved", "t").At, 3)
		expect(t, "jobs after the failover", local.drain(local.newWorker("t")), "[b c d]")
	})
}

func TestTrialInPartitionWithoutSourceOffset(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 2)
		source.produce("t", "a")
		source.must(source.newClient().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: 1}).FirstErr())
		source.commit("tried", "t", 1)
		local.mirror(source)
		var trial kadm.Offsets
		trial.AddOffset("t", 1, 1, -1)
		local.must(local.adm.CommitAllOffsets(t.Context(), "tried", trial))
		local.expectBlocked("higher offsets in this cluster than in the source: tried")
		source.Stop()
		local.do(protocol.MirrorPromote, force)
		offsets, err := local.adm.FetchOffsets(t.Context(), "tried")
		local.must(err)
		expect(t, "offsets", fmt.Sprint(offsets["t"][0].At, offsets["t"][1].At), "1 0")
	})
}

func (s *side) callRegistry(method, path, body string) string {
	s.t.Helper()
	req, err := http.NewRequest(method, s.SchemaRegistryURL()+path, strings.NewReader(body))
	s.must(err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Transport{DialContext: s.Dial, DisableKeepAlives: true}).RoundTrip(req)
	s.must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	s.must(err)
	return string(text)
}

func TestSchemasFollow(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		register := func(s *side, name string) string {
			return s.callRegistry("POST", "/subjects/"+name+"/versions", `{"schema":"\"`+name+`\""}`)
		}
		register(source, "int")
		expectText(t, local.callRegistry("GET", "/subjects", ""), "[]") // this creates _schemas
		local.mirror(source)
		expectText(t, register(local, "int"), `"id":1`)
		expectText(t, register(local, "string"), "read-only copy in mirror m")
		register(source, "long")
		local.do(protocol.MirrorPromote)
		expectText(t, register(local, "string"), `"id":3`)
		expectText(t, local.callRegistry("GET", "/schemas/ids/2", ""), "long")
	}, jockotest.SchemaRegistry())
}

func TestSelectionDoesNotLeaveRecordsToOtherSchemas(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.callRegistry("POST", "/subjects/orders-value/versions", `{"schema":"\"long\""}`)
		for topic, value := range map[string]string{"orders": "\x00\x00\x00\x00\x01\x0e", "counts": "\x00\x00\x00\x00\x01\x00\x00\x07", "text": "a"} {
			source.CreateTopic(topic, 1)
			source.produce(topic, value)
		}
		include := func(patterns ...string) func(*request) { return func(r *request) { r.IncludeTopics = patterns } }
		_, err := local.try(protocol.MirrorCreate, from(source), include("orders", "text"))
		expectText(t, err, "The records of orders have the IDs of schemas")
		local.do(protocol.MirrorCreate, from(source), dryRun, include("orders", "_schemas"))
		local.do(protocol.MirrorCreate, from(source), dryRun, include("orders"), func(r *request) { r.ExcludeTopics = []string{"_schemas"} })

		expectText(t, local.do(protocol.MirrorCreate, from(source), include("counts", "text")).Notes, "schemas are not copied")
		_, err = local.try(protocol.MirrorAlter, include("counts", "text", "orders"))
		expectText(t, err, "The records of orders have the IDs of schemas")

		settle()
		source.produce("text", "\x00\x00\x00\x00\x01\x0e")
		time.Sleep(time.Minute)
		expect(t, "records of text", len(local.read("text", kgo.ReadUncommitted())), 1)
		expectText(t, local.status(), "the next records have the IDs of schemas")
		local.do(protocol.MirrorAlter, include("counts", "text", "_schemas"))
		time.Sleep(time.Minute)
		local.expectCopy(source, "text")
	}, jockotest.SchemaRegistry())
}

func login(user string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: user + "-secret"}.AsSha256Mechanism())
}

func startSecured(t *testing.T, opts ...jockotest.Option) *side {
	opts = append(opts, jockotest.User("admin", "admin-secret"), jockotest.User("app", "app-secret"), jockotest.Authorizer("User:admin"))
	return newSide(t, []*jockotest.Broker{jockotest.Start(t, opts...)}, login("admin"))
}

func allow(user string, operations ...kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).AllowHosts("*").Operations(operations...).ResourcePatternType(kadm.ACLPatternLiteral)
}

// listACLs returns the sorted names of the resources on which a user may do something.
func (s *side) listACLs(user string) string {
	results, err := s.adm.DescribeACLs(s.t.Context(), allow(user, kadm.OpAny).AnyResource())
	s.must(err)
	var names []string
	for _, a := range results[0].Described {
		names = append(names, a.Name)
	}
	return fmt.Sprint(slices.Sorted(slices.Values(names)))
}

func TestSecuredClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := startSecured(t, jockotest.User("mirror", "mirror-secret"))
		local := startSecured(t, jockotest.SameNetworkAs(source.Broker))
		path := filepath.Join(t.TempDir(), "source.properties")
		setPassword := func(password string) {
			text := fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=SASL_PLAINTEXT\nsasl.username=mirror\nsasl.password=%s\n", source.Addr(), password)
			local.must(os.WriteFile(path, []byte(text), 0o600))
		}
		withFile := func(r *request) { r.ConfigFile = &path }
		setPassword("mirror-secret")
		source.CreateTopic("t", 1)
		local.CreateTopic("private", 1)
		source.mustDo(source.adm.CreateACLs(t.Context(), allow("mirror", kadm.OpDescribe).Topics("*")))
		source.mustDo(source.adm.CreateACLs(t.Context(), allow("app", kadm.OpAll).Topics("t", "private").Groups("g").Clusters()))
		local.mustDo(local.adm.CreateACLs(t.Context(), allow("app", kadm.OpAll).Topics("own").Groups("g")))

		_, err := local.try(protocol.MirrorCreate, withFile, from(local))
		expectText(t, err, "only to the addresses that the file lists")
		_, err = local.try(protocol.MirrorCreate, from(source))
		expectText(t, err, "--source-config")
		plan, err := local.try(protocol.MirrorCreate, withFile, dryRun)
		local.must(err)
		expectText(t, plan.Blockers, "needs READ", "needs DESCRIBE_CONFIGS", "needs DESCRIBE on the source cluster")
		source.mustDo(source.adm.CreateACLs(t.Context(), allow("mirror", kadm.OpRead, kadm.OpDescribeConfigs).Topics("t")))
		source.mustDo(source.adm.CreateACLs(t.Context(), allow("mirror", kadm.OpDescribe).Clusters()))
		expectText(t, local.do(protocol.MirrorCreate, withFile).Notes, "before the promotion: mirror", "principals need in this cluster: User:app")
		expect(t, "ACLs", local.listACLs("app"), "[g own t]")
		expect(t, "the wildcard ACL", local.listACLs("mirror"), "[t t t]")

		app := newSide(t, local.brokers, login("app"))
		_, err = client.ListMirrors(t.Context(), client.Wrap(app.wire))
		expect(t, "status is denied", errors.Is(err, kerr.ClusterAuthorizationFailed), true)
		for action := range protocol.MirrorDelete + 1 {
			_, err := app.try(action)
			expect(t, fmt.Sprint("action ", action, " is denied"), errors.Is(err, kerr.ClusterAuthorizationFailed), true)
		}

		setPassword("wrong")
		settle()
		source.produce("t", "a")
		source.mustDo(source.adm.DeleteACLs(t.Context(), allow("app", kadm.OpAll).Groups("g")))
		local.expectState("waiting", "rejects the credentials", health.MirrorSourceDown)
		setPassword("mirror-secret")
		settle()
		local.expectState("mirroring", "")
		app.expectRecords("t", "0:a")
		expect(t, "ACLs after a revocation", local.listACLs("app"), "[own t]")

		source.mustDo(source.adm.CreateACLs(t.Context(), allow("app", kadm.OpAll).Groups("moved")))
		local.do(protocol.MirrorPromote, only("t"))
		source.mustDo(source.adm.DeleteACLs(t.Context(), allow("app", kadm.OpAll).AnyResource()))
		settle()
		expect(t, "ACLs after the move", local.listACLs("app"), "[moved own t]")
		app.produce("t", "b")
	})
}

func TestInvalidMirrors(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		for want, edit := range map[string]func(*request){
			"is this cluster":             from(local),
			"refused":                     func(r *request) { r.Bootstrap = []string{"127.0.0.1:1"} },
			"must be HOST:PORT":           func(r *request) { r.Bootstrap = []string{"user:password@host:9092"} },
			"is not a regular expression": func(r *request) { r.IncludeTopics = []string{"*"} },
			"end in .properties":          func(r *request) { r.ConfigFile = new("/data/t-0/00000000000000000000.log") },
			"A mirror's name":             func(r *request) { r.Name = "a b" },
		} {
			_, err := local.try(protocol.MirrorCreate, from(source), edit)
			expectText(t, err, want)
		}
		local.mirror(source)
		_, err := local.try(protocol.MirrorCreate, from(source))
		expectText(t, err, "already exists")
		source.Stop()
		source.LoseDisk()
		source.Start()
		settle()
		local.expectState("waiting", "but the mirror copies cluster", health.MirrorSourceDown)
	})
}

func TestDenialsPrecedeRecords(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		local.CreateTopic("t", 1)
		denials := kadm.NewACLs().Deny("User:eve").DenyHosts("*").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral).Topics("t").Groups("g")
		source.mustDo(source.adm.CreateACLs(t.Context(), denials))
		source.mustDo(source.adm.CreateACLs(t.Context(), allow("eve", kadm.OpRead).Topics("*").Groups("*")))
		local.do(protocol.MirrorCreate, from(source), func(r *request) { r.ExcludeGroups = []string{"g"} })
		expect(t, "permissions", local.listACLs("eve"), "[* *]")
		results, err := local.adm.DescribeACLs(t.Context(), denials)
		local.must(err)
		expect(t, "denials", len(results[0].Described)+len(results[1].Described), 2)
	}, jockotest.Authorizer("User:ANONYMOUS"))
}

func TestGroupMovesOneTopicAtATime(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "a", "b")
		local.CreateTopic("own", 1)
		local.newClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("own"), kgo.DisableAutoCommit())
		local.mirror(source)
		source.commit("g", "t", 2)
		local.do(protocol.MirrorPromote)
		expect(t, "offset", local.committed("g", "t").At, 2)
	})
}

func TestCopyIgnoresLocalDefaults(t *testing.T) {
	withPair(t, func(t *testing.T, source, local *side) {
		source.CreateTopic("t", 1)
		source.produce("t", "a")
		local.mirror(source)
		source.mustDo(source.adm.CreatePartitions(t.Context(), 1, "t"))
		settle()
		local.expectState("mirroring", "PartitionCount:2")
		source.Stop() // so that no round can react
		local.mustDo(local.adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("1000")}}))
		time.Sleep(10 * time.Minute)
		local.expectRecords("t", "0:a")
	}, jockotest.Config("topic.policy", "*: configs=segment.ms")) // the stored defaults are no overrides to a policy
}
