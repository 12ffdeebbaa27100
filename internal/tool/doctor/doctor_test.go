package doctor_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/doctor"
	"github.com/travisjeffery/jocko/jockotest"
)

// patient is a cluster under examination. Each test causes a real condition in it.
type patient struct {
	*testing.T
	adm     client.Client
	options doctor.Options
}

func connect(t *testing.T, b *jockotest.Broker, opts ...kgo.Opt) *patient {
	if timing.IsVirtual() {
		opts = append([]kgo.Opt{kgo.Dialer(b.Dial)}, opts...)
	}
	wire, err := kgo.NewClient(append(append(envelope.Enable(), opts...), kgo.SeedBrokers(b.Addr()), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	p := &patient{T: t, adm: client.Wrap(wire)}
	p.must(err)
	t.Cleanup(wire.Close)
	return p
}

func standalone(t *testing.T, opts ...jockotest.Option) *patient {
	return connect(t, jockotest.Start(t, append(opts, jockotest.Config("offsets.topic.num.partitions", "1"),
		jockotest.Config("transaction.state.log.num.partitions", "1"))...))
}

func (p *patient) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// createTopic creates a topic with the given replicas of each partition and key=value configs.
func (p *patient) createTopic(name string, replicas [][]int32, configs ...string) {
	p.Helper()
	req, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for i, ids := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: ids})
	}
	for _, c := range configs {
		key, value, _ := strings.Cut(c, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(p.Context(), p.adm.Wire)
	p.must(err)
	p.must(client.CodeError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage))
}

var onBroker1 = [][]int32{{1}}

// produce writes n batches of one record to partition 0.
func (p *patient) produce(topic string, n, size int, age time.Duration) {
	p.Helper()
	for range n {
		r := &kgo.Record{Topic: topic, Value: bytes.Repeat([]byte{'x'}, size), Timestamp: time.Now().Add(-age)}
		p.must(p.adm.Wire.ProduceSync(p.Context(), r).FirstErr())
	}
}

func (p *patient) commit(group, topic string, offset int64) {
	p.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, offset, -1)
	p.must(p.adm.CommitAllOffsets(p.Context(), group, offsets))
}

// await runs the doctor until its report satisfies ok, for up to a minute.
func (p *patient) await(want string, ok func(*doctor.Report) bool) *doctor.Report {
	p.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		report, err := doctor.Run(p.Context(), p.adm, p.options)
		if err == nil && ok(report) {
			return report
		}
		if time.Now().After(deadline) {
			text, _ := json.MarshalIndent(report, "", " ")
			p.Fatalf("want %s, got error %v and report %s", want, err, text)
		}
	}
}

// expect waits until the findings above Info are exactly those with the given IDs, and their text has all of parts.
func (p *patient) expect(ids string, parts ...string) *doctor.Report {
	p.Helper()
	return p.await(fmt.Sprintf("findings %q with %q", ids, parts), func(r *doctor.Report) bool {
		var found, text []string
		for _, f := range r.Findings {
			if f.Severity != doctor.Info {
				found = append(found, f.ID)
			}
			if f.Fix == "" || len(f.Commands) == 0 {
				p.Fatalf("finding %s has no fix", f.ID)
			}
			text = slices.Concat(text, []string{f.Summary, f.Fix}, f.Evidence, f.Commands, f.Obstacles)
			for _, s := range f.Symptoms {
				text = append(text, s.ID+": "+s.Summary)
			}
		}
		slices.Sort(found)
		return strings.Join(found, " ") == ids && r.Healthy == (ids == "") &&
			!slices.ContainsFunc(parts, func(s string) bool { return !strings.Contains(strings.Join(text, "\n"), s) })
	})
}

func TestHealthyNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := standalone(t)
		if r := p.expect(""); len(r.Findings) > 0 || len(r.Passed) != len(doctor.Checks())-1 { // all but certificates
			t.Fatalf("new node: %+v", r)
		}
		p.createTopic("orders", onBroker1)
		p.produce("orders", 10, 100, 0)
		p.commit("behind", "orders", 2)
		p.createTopic("table", onBroker1, "cleanup.policy=compact")
		for range 3 {
			old := &kgo.Record{Topic: "table", Key: []byte("k"), Timestamp: time.Now().AddDate(-1, 0, 0)}
			p.must(p.adm.Wire.ProduceSync(t.Context(), old).FirstErr())
		}
		p.commit("behind", "table", 0)
		p.expect("", "topic orders", "jocko offline-backup create")
	})
}

func TestUnreachableListener(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := standalone(t, jockotest.Config("advertised.listeners", "PLAINTEXT://127.0.0.1:1"))
		p.options.Timeout = time.Second
		p.expect("listener-unreachable", "127.0.0.1:1", "advertised.listeners")
	})
}

func TestExpiringCertificate(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for name, tt := range map[string]struct {
		ca, leaf      time.Duration
		ids, evidence string
	}{
		"valid": {30 * day, 15 * day, "", ""},
		"leaf":  {30 * day, 13 * day, "certificate-expiring", `"CN=node" expires`},
		"CA":    {13 * day, 30 * day, "certificate-expiring", `"CN=root" expires`},
	} {
		t.Run(name, func(t *testing.T) {
			ca, err := certs.NewAuthority("root", tt.ca)
			if err != nil {
				t.Fatal(err)
			}
			pair, err := ca.Issue("node", tt.leaf, "127.0.0.1")
			if err != nil {
				t.Fatal(err)
			}
			b := jockotest.Start(t, jockotest.TLS(), jockotest.Config("ssl.keystore.key", string(pair.Key)),
				jockotest.Config("ssl.keystore.certificate.chain", string(pair.Certificate)))
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM(ca.Certificate)
			r := connect(t, b, clientconfig.WithDialer((&tls.Dialer{Config: &tls.Config{RootCAs: roots}}).DialContext)).expect(tt.ids, tt.evidence)
			if len(r.Skipped) > 0 {
				t.Errorf("skipped %v", r.Skipped)
			}
		})
	}
}

func TestExpiredCertificate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ca, err := certs.NewAuthority("root", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		pair, err := ca.Issue("node", time.Minute, "127.0.0.1")
		if err != nil {
			t.Fatal(err)
		}
		b := jockotest.Start(t, jockotest.TLS(), jockotest.Config("ssl.keystore.key", string(pair.Key)),
			jockotest.Config("ssl.keystore.certificate.chain", string(pair.Certificate)))
		p := connect(t, b, kgo.Dialer(b.TLSDialer(&tls.Config{InsecureSkipVerify: true})))
		time.Sleep(2 * time.Minute)
		p.expect("certificate-expired certificate-expiring", "the keystore of listener SSL expired at")
	})
}

func TestDiskFillsUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := standalone(t, jockotest.Config("log.dir.capacity.bytes", "16777216"))
		p.createTopic("bounded", onBroker1, "retention.bytes=1048576", "segment.bytes=1048576")
		p.produce("bounded", 1, 500<<10, 0)
		p.expect("")
		p.createTopic("growing", onBroker1, "retention.min.ms=86400000")
		p.produce("growing", 2, 500<<10, 0)
		p.expect("disk-filling", "reaches its limit in about", "jocko explain broker 1")
		time.Sleep(90 * time.Second)
		p.expect("") // it is idle
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 40 { // the last ones are rejected
			p.adm.Wire.Produce(ctx, &kgo.Record{Topic: "growing", Value: make([]byte, 500<<10)}, nil)
		}
		p.expect("disk-full", "rejects writes", "log.retention.disk.usage.percent=85", "tiered storage")
	})
}

func TestTieredTopicDoesNotFillTheDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bucket := filepath.Join(t.TempDir(), "bucket")
		p := standalone(t, jockotest.Config("log.dir.capacity.bytes", "16777216"), jockotest.Config("remote.storage.url", "file:///"+filepath.ToSlash(bucket)))
		setDefault := func(value string) {
			_, err := p.adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.remote.storage.enable", Value: &value}})
			p.must(err)
			time.Sleep(10 * time.Second)
		}
		p.createTopic("events", onBroker1, "retention.ms=-1")
		setDefault("true")
		setDefault("false") // the topic stays tiered
		const batches, size, period = 150, 200 << 10, 2 * time.Second
		for range batches {
			p.produce("events", 1, size, 0)
			time.Sleep(period)
		}
		p.expect("")

		checkSurvey := func() {
			t.Helper()
			model, err := client.Survey(t.Context(), p.adm)
			p.must(err)
			topic := model.Topics[model.Find("events")]
			part := topic.Partitions[0]
			ratio := part.Rate * period.Seconds() / size
			if !topic.IsTiered || part.TieredBytes < 2*part.Replicas[0].Size || ratio < 0.8 || ratio > 1.2 {
				t.Errorf("surveyed %+v", topic)
			}
		}
		synctest.Wait()
		checkSurvey()

		// Other records, so that no cache has them.
		_, err := p.adm.DeleteRecords(t.Context(), kadm.Offsets{"events": {0: {Topic: "events", At: 20}}})
		p.must(err)
		synctest.Wait()
		p.must(os.Rename(bucket, bucket+".away"))
		checkSurvey()
	})
}

func TestOfflineLogDir(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		broken := filepath.Join(dir, "b")
		if err := os.WriteFile(broken, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		p := standalone(t, jockotest.Dir(filepath.Join(dir, "a")+","+broken))
		p.expect("log-dir-offline", broken+" on broker 1", "not a directory", "Mount the volume")
	})
}

func TestGroupsNearRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := standalone(t)
		p.createTopic("timed", onBroker1, "retention.ms=36000000")
		p.produce("timed", 5, 10, 9*time.Hour)
		p.produce("timed", 5, 10, 7*time.Hour)
		p.createTopic("sized", onBroker1, "retention.bytes=100000")
		p.produce("sized", 10, 10_000, time.Hour)
		p.commit("g", "timed", 5)
		p.commit("g", "sized", 4)
		p.expect("")
		p.commit("g", "timed", 1)
		p.expect("group-near-retention", `group "g" is 9 offsets behind in timed-0`, "jocko config set topic timed retention.ms=72000000")
		p.commit("g", "timed", 10)
		p.commit("g", "sized", 1)
		p.expect("group-near-retention", "80% of the retention size", "jocko config set topic sized retention.bytes=")
		p.commit("g", "sized", 10)
		p.createTopic("shared", onBroker1, "retention.topic.bytes=4194304")
		p.produce("shared", 8, 500_000, time.Hour)
		p.commit("g", "shared", 6)
		p.expect("")
		p.commit("g", "shared", 0)
		p.expect("group-near-retention", "its share of the disk", "jocko explain topic shared")
	})
}

func TestGroupLostRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := standalone(t)
		p.createTopic("t", onBroker1)
		p.produce("t", 10, 10, 0)
		p.commit("a group", "t", 2)
		var offsets kadm.Offsets
		offsets.AddOffset("t", 0, 6, -1)
		_, err := p.adm.DeleteRecords(t.Context(), offsets)
		p.must(err)
		p.expect("group-lost-records", "at offset 2 of t-0, which starts at 6", "jocko group reset-offsets 'a group' --topic t-0")
	})
}

func TestGroupLeftTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.Config("offsets.topic.num.partitions", "1"))
		p := connect(t, b)
		p.createTopic("old", onBroker1)
		p.createTopic("new", onBroker1)
		p.produce("old", 10, 10, 0)
		p.commit("app", "old", 2)
		var offsets kadm.Offsets
		offsets.AddOffset("old", 0, 6, -1)
		_, err := p.adm.DeleteRecords(t.Context(), offsets)
		p.must(err)
		p.expect("group-lost-records")
		connect(t, b, kgo.ConsumerGroup("app"), kgo.ConsumeTopics("new"))
		p.expect("", `group "app" has left topic old`, "jocko group delete-offsets app --topic old")
	})
}

func TestHangingTransaction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.Config("transaction.partition.verification.enable", "false"),
			jockotest.Config("transaction.state.log.num.partitions", "1"))
		p := connect(t, b)
		p.createTopic("t", onBroker1)
		open := connect(t, b, kgo.TransactionalID("open"))
		p.must(open.adm.Wire.BeginTransaction())
		open.produce("t", 1, 1, time.Hour)
		p.expect("") // its coordinator will end it

		// Before KIP-890, a producer can write to a transaction that it never started.
		batch := record.NewBuilder(record.None, 0)
		batch.SetProducer(1<<40, 0, 0, true)
		batch.Append(time.Now().Add(-time.Hour).UnixMilli(), nil, nil)
		req := kmsg.NewPtrProduceRequest()
		req.TransactionID, req.Acks = new("unknown"), -1
		req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}}}
		_, err := req.RequestWith(t.Context(), connect(t, b, kgo.MaxVersions(kversion.V3_7_0())).adm.Wire)
		p.must(err)
		p.expect("transaction-hanging", "jocko txn abort t-0 --start-offset 1")
	})
}

// TestHiddenTransactionDoesNotHang runs the doctor as a user from whom ACLs hide a live transaction's ID.
func TestHiddenTransactionDoesNotHang(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.Authorizer("User:admin"), jockotest.User("admin", "secret"), jockotest.User("ops", "secret"),
			jockotest.Config("transaction.state.log.num.partitions", "1"))
		as := func(user string) kgo.Opt { return kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha256Mechanism()) }
		admin := connect(t, b, as("admin"), kgo.TransactionalID("live"))
		admin.createTopic("t", onBroker1)
		_, err := admin.adm.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:ops").AllowHosts("*").Clusters().Topics("*").Groups("*").
			ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll))
		admin.must(err)
		admin.must(admin.adm.Wire.BeginTransaction())
		admin.produce("t", 1, 1, time.Hour)
		connect(t, b, as("ops")).await("a skipped transactions check", func(r *doctor.Report) bool {
			return slices.ContainsFunc(r.Skipped, func(s doctor.Skipped) bool {
				return s.Check == "transactions" && strings.Contains(s.Detail, "all transactional IDs")
			}) && r.Status == health.Unknown
		})
	})
}

// corrupt changes a byte in the first record of t-0 in a log directory.
func (p *patient) corrupt(dir string) {
	f, err := os.OpenFile(filepath.Join(dir, "t-0", "00000000000000000000.log"), os.O_WRONLY, 0)
	p.must(err)
	defer f.Close()
	_, err = f.WriteAt([]byte{'!'}, 100)
	p.must(err)
}

var scrubOften = jockotest.Config("log.scrub.interval.ms", "100")

func TestCorruptSoleReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		p := standalone(t, jockotest.Dir(dir), scrubOften)
		p.createTopic("t", onBroker1)
		p.produce("t", 3, 100, 0)
		p.corrupt(dir)
		p.expect("replica-corrupt", "checksum mismatch", "\njocko partition recover t")
		p.options.AvoidLogScans = true
		if actions := p.expect("replica-corrupt", "recover t --dry-run").Findings[0].Actions; actions[len(actions)-1].Effect != doctor.Shows {
			t.Errorf("a change is suggested without a dry run: %+v", actions)
		}
		p.options.AvoidLogScans = false
		plan, err := client.PlanSalvage(t.Context(), p.adm, 1, "t", 0, false)
		p.must(err)
		_, err = client.ExecuteSalvage(t.Context(), p.adm, plan)
		p.must(err)
		p.expect("quarantined", "-stray", "jocko quarantine remove")
	})
}

// TestMissingPermissions checks that the report names what it could not examine instead of passing it.
func TestMissingPermissions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := standalone(t, jockotest.Authorizer("User:admin")).await("an unknown status", func(r *doctor.Report) bool {
			return r.Status == health.Unknown && !r.Healthy
		})
		var denied []string
		for _, s := range r.Skipped {
			if s.Reason == doctor.Unauthorized {
				denied = append(denied, s.Check)
			}
		}
		if got := strings.Join(denied, " "); got != "brokers quorum partitions replication-factor balance disks corruption groups transactions clients mirrors" {
			t.Errorf("unauthorized checks: %s", got)
		}
	})
}

func TestClusterLayout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := connect(t, jockotest.StartCluster(t, 3).Brokers[0])
		_, err := p.adm.CreateTopic(t.Context(), 10, -1, nil, "even")
		p.must(err)
		time.Sleep(time.Second) // the coordinator learns of the topic with the next Raft heartbeat
		p.commit("g", "even", 0)
		p.expect("")

		maintenance := balance.Operation{Kind: balance.Maintenance, Action: balance.Start, Broker: 3}
		_, err = client.SendBalancing(t.Context(), p.adm, maintenance)
		p.must(err)
		p.await("no leaders on broker 3", func(*doctor.Report) bool {
			all, err := client.ListPartitions(t.Context(), p.adm)
			return err == nil && !slices.ContainsFunc(all, func(s client.PartitionState) bool { return s.Leader == 3 })
		})
		p.expect("")

		alter := func(op kadm.IncrementalOp) {
			_, err := p.adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Op: op, Name: "message.max.bytes", Value: new("2000000")}}, 2)
			p.must(err)
		}
		alter(kadm.SetConfig)
		p.expect("config-drift", `"2000000" on broker 2`, "jocko config unset broker 2 message.max.bytes")
		alter(kadm.DeleteConfig)

		maintenance.Action = balance.Cancel
		_, err = client.SendBalancing(t.Context(), p.adm, maintenance)
		p.must(err)
		p.createTopic("single", onBroker1)
		p.expect("single-replica", "jocko topic alter single --replication-factor 3")
		p.createTopic("lopsided", slices.Repeat([][]int32{{1, 2}}, 60))
		p.expect("single-replica", "broker 3 has 60 replicas", "jocko cluster rebalance")

		p.options.Skip = []string{"balance", "replication-factor"}
		voters, err := client.DescribeVoters(t.Context(), p.adm)
		p.must(err)
		follower := voters[slices.IndexFunc(voters, func(n client.QuorumNode) bool { return n.Role == client.RoleVoter })].Node
		_, err = client.RemoveVoter(t.Context(), p.adm, follower)
		p.must(err)
		p.expect("quorum-fragile", fmt.Sprint("jocko cluster voters --add ", follower))
	})
}

func TestClusterFailures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := jockotest.StartCluster(t, 3, jockotest.Dir(dir), scrubOften)
		p := connect(t, c.Brokers[0])
		p.options.Timeout = 5 * time.Second
		p.createTopic("t", [][]int32{{1, 2, 3}})
		p.produce("t", 3, 100, 0)
		p.createTopic("strict", [][]int32{{2, 3}}, "min.insync.replicas=2")
		p.createTopic("single", [][]int32{{3}})
		p.expect("single-replica")

		c.Brokers[2].Stop()
		const partitions = "broker-down "
		r := p.expect(partitions+"single-replica", "broker 3 is down", "partitions-offline: 1 partition offline (single-0)",
			"partitions-under-min-isr: 1 partition below min.insync.replicas (strict-0)",
			"partitions-under-replicated: 1 partition under-replicated (t-0)", "tolerates 0 more failures",
			"`jocko broker decommission 3` would not work now")
		if f := r.Findings[0]; f.ID != "broker-down" || *f.Subjects[0].Broker != 3 ||
			slices.ContainsFunc(f.Actions, func(a doctor.Action) bool { return a.Effect != doctor.Shows }) {
			t.Errorf("the first finding is %+v", f)
		}
		for _, s := range r.Skipped {
			if s.Reason == doctor.Failed && s.Cause != "broker-down" {
				t.Errorf("%+v is not attributed to the broker", s)
			}
		}
		p.corrupt(filepath.Join(dir, "broker-1"))
		p.corrupt(filepath.Join(dir, "broker-2"))
		p.expect(partitions+"replica-repair-stuck single-replica", "t-0 in "+dir, "the replica on broker 3 cannot be read")
		if _, err := client.PlanSalvage(t.Context(), p.adm, 1, "t", 0, false); err == nil {
			t.Error("a salvage was planned although broker 3 has the records")
		}

		c.Brokers[2].Start()
		p.expect("single-replica")

		c.Brokers[2].Stop()
		c.Brokers[1].Stop()
		p.options.Timeout = time.Second
		p.await("no-controller", func(r *doctor.Report) bool {
			return r.Findings[0].ID == "no-controller" &&
				!slices.ContainsFunc(r.Findings, func(f doctor.Finding) bool { return f.ID == "listener-unreachable" })
		})
	})
}
