package interop

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/ports"
)

// TestImportCluster imports a three-node Kafka cluster and continues with the same clients. The nodes stop at different
// metadata offsets, and one has a divergent log, which Jocko truncates inside a hard-linked segment.
func TestImportCluster(t *testing.T) {
	t.Parallel()
	m := startMigration(t, brokers.ServerJars, 3)
	m.fill()
	count := m.newWordCounts()
	count()
	m.createTopic("jobs", 1)
	m.setGroupConfig("workers", "share.auto.offset.reset", "earliest")
	m.consumeShared(0)
	m.topics = append(m.topics, "jobs")
	member := m.client(kgo.ConsumerGroup("live"), kgo.ConsumeTopics("jobs"), kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	m.pollJobs(member, 0)
	records := m.readRecords()
	m.diverge()
	m.createTopicOn("created-last", 3) // node 2 has no record of it
	settings := m.describe()

	m.switchToJocko(m.nodes[0], m.nodes[2])
	m.expectSame("settings", settings, m.describe)
	m.expectSame("records", records, m.readRecords)
	m.resume()
	count()
	m.consumeShared(shareRecords)
	m.pollJobs(member, shareRecords)
	member.Close()
	m.awaitISR("diverged", 1, 2)
	m.checkTruncatedCopy()

	m.switchBack()
	m.expectSame("records after returning to Kafka", records, m.readRecords)
}

// TestImportKafka39 imports a single node of the oldest supported version.
func TestImportKafka39(t *testing.T) {
	t.Parallel()
	m := startMigration(t, brokers.Server39Jars, 1)
	m.fill()
	records, settings := m.readRecords(), m.describe()
	m.switchToJocko(m.nodes[0])
	m.expectSame("settings", settings, m.describe)
	m.expectSame("records", records, m.readRecords)
	m.resume()
	m.switchBack()
	m.expectSame("records after returning to Kafka", records, m.readRecords)
}

// migration is a cluster that is first Kafka and then Jocko, at the same addresses. Each node has two log directories.
type migration struct {
	t           *testing.T
	ctx         context.Context
	options     []brokers.Options // of Kafka's brokers
	controllers []brokers.Options // of Kafka's dedicated controllers
	nodes       []*brokers.Broker // currently running
	addrs, sasl []string
	cl          *kgo.Client // a super user
	adm         *kadm.Client
	open        *kgo.Client // has a transaction open during the import
	topics      []string    // whose records are compared
	written     int         // records so far
	source      []string    // Kafka's files when it stopped
}

// migrationTimeout bounds each wait; JVMs on a busy machine are slow.
const migrationTimeout = 3 * time.Minute

func newMigration(t *testing.T) *migration {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	t.Cleanup(cancel)
	return &migration{t: t, ctx: ctx, topics: []string{"orders", "compacted", "payments"}}
}

func startMigration(t *testing.T, jars brokers.Jars, n int) *migration {
	m := newMigration(t)
	factor := strconv.Itoa(n)
	nodes, err := brokers.StartCluster(m.ctx, brokers.Kafka, n, brokers.Options{
		Dir: t.TempDir(), Jars: jars, Heap: "384m", Java: []string{"-XX:TieredStopAtLevel=1"},
		Config: map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
			"listener.security.protocol.map":                      "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENT:SASL_PLAINTEXT",
			"sasl.enabled.mechanisms":                             "SCRAM-SHA-256",
			"listener.name.client.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",

			"default.replication.factor": factor, "transaction.state.log.min.isr": "1", "share.coordinator.state.topic.min.isr": "1",
			"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
			"share.coordinator.state.topic.num.partitions": "3", "group.initial.rebalance.delay.ms": "0",
			"group.streams.min.session.timeout.ms": "10000", "group.streams.session.timeout.ms": "10000",
			"log.cleaner.backoff.ms": "200", "log.cleaner.dedupe.buffer.size": "4194304", "log.segment.delete.delay.ms": "100",
			"metadata.log.max.record.bytes.between.snapshots": "4096", // so that the import reads a snapshot and a log
		},
		PerNode: func(node int, o *brokers.Options) {
			_, controller, _ := strings.Cut(o.Config["listeners"], ",")
			sasl, err := ports.Find()
			m.must(err)
			o.Port = portWithFreeGossipPort(t)
			m.addrs, m.sasl = append(m.addrs, fmt.Sprint("127.0.0.1:", o.Port)), append(m.sasl, fmt.Sprint("127.0.0.1:", sasl))
			o.Config["advertised.listeners"] = "PLAINTEXT://" + m.addrs[node-1] + ",CLIENT://" + m.sasl[node-1]
			o.Config["listeners"] = o.Config["advertised.listeners"] + "," + controller
			o.Config["log.dirs"] = logDirs(o.Dir, "data")
			// Without a quorum, the controlled shutdown of the last node would take five minutes.
			o.Config["controlled.shutdown.enable"] = strconv.FormatBool(node < 3)
			m.options = append(m.options, *o)
		},
	})
	m.setNodes(nodes, err)
	m.connect()
	return m
}

func (m *migration) connect() {
	m.cl = m.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	m.adm = kadm.NewClient(m.cl)
}

// reservedPorts holds the ports of portWithFreeGossipPort, which are bound only later.
var reservedPorts sync.Map

// portWithFreeGossipPort returns a port such that it and the inter-node ports derived from it are free, and outside the range
// of ports.Find.
func portWithFreeGossipPort(t *testing.T) int {
	areFree := func(ports ...int) bool {
		return !slices.ContainsFunc(ports, func(port int) bool {
			_, isReserved := reservedPorts.LoadOrStore(port, true)
			if isReserved {
				return true
			}
			l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
			return err != nil || l.Close() != nil
		})
	}
	for range 100 {
		if port := 22_000 + 4*rand.IntN(2400); areFree(port, port-1146, port-1147, port+1000, port+1000-1147) {
			return port
		}
	}
	t.Fatal("no free port")
	return 0
}

func logDirs(dir, name string) string {
	return filepath.Join(dir, name) + "," + filepath.Join(dir, name+"2")
}

func (m *migration) setNodes(nodes []*brokers.Broker, err error) {
	m.t.Helper()
	m.must(err)
	m.nodes = nodes
	m.killAtEnd(nodes...)
}

func (m *migration) killAtEnd(nodes ...*brokers.Broker) {
	m.t.Cleanup(func() {
		for _, b := range nodes {
			b.Kill()
			if m.t.Failed() {
				m.t.Logf("%s:\n%s", b.LogFile(), (&daemon{log: b.LogFile()}).tail())
			}
		}
	})
}

func (m *migration) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// check takes the results of an admin request.
func (m *migration) check(result any, err error) {
	m.t.Helper()
	m.must(err)
	if r, ok := result.(interface{ Error() error }); ok {
		m.must(r.Error())
	}
}

func (m *migration) client(opts ...kgo.Opt) *kgo.Client {
	m.t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(m.addrs...), kgo.MetadataMinAge(100 * time.Millisecond), kgo.FetchMaxWait(200 * time.Millisecond),
	}, opts...)...)
	m.must(err)
	m.t.Cleanup(cl.Close)
	return cl
}

// segmentRecords is the number of records in each segment of the topics that write fills.
const segmentRecords = 10

var rollBySegmentRecords = fmt.Sprint(segmentRecords*1000 - 1)

func (m *migration) createTopic(name string, partitions int32, configs ...string) {
	m.t.Helper()
	all := map[string]string{}
	for _, c := range configs {
		k, v, _ := strings.Cut(c, "=")
		all[k] = v
	}
	m.must(wire.CreateReplicated(m.ctx, m.findController(), name, partitions, -1, all))
}

// findController returns the address of the broker that takes admin requests. In ZooKeeper mode, the others do not forward them.
func (m *migration) findController() (addr string) {
	m.t.Helper()
	retryFor(m.t, migrationTimeout, func() error {
		cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(m.ctx, m.cl)
		if err != nil {
			return err
		}
		for _, b := range cluster.Brokers {
			if b.NodeID == cluster.ControllerID {
				addr = net.JoinHostPort(b.Host, fmt.Sprint(b.Port))
				return nil
			}
		}
		return fmt.Errorf("controller %d is not among the brokers", cluster.ControllerID)
	})
	return addr
}

// createTopicOn creates a topic with one partition on the given brokers.
func (m *migration) createTopicOn(name string, replicas ...int32) {
	m.t.Helper()
	topic := kmsg.CreateTopicsRequestTopic{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "segment.ms", Value: &rollBySegmentRecords}},
	}
	resp, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 60_000}).RequestWith(m.ctx, m.cl)
	m.must(err)
	m.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	m.awaitISR(name, replicas...)
}

// awaitISR waits until all running brokers report the ISR of a topic's first partition, and a leader.
func (m *migration) awaitISR(topic string, isr ...int32) {
	m.t.Helper()
	for _, b := range m.nodes {
		retryFor(m.t, migrationTimeout, func() error {
			if !b.Running() {
				return nil
			}
			req := &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
			return wire.Retry(m.ctx, b.Addr, func(c *wire.Conn) (bool, error) {
				resp, err := c.Do(req)
				if err != nil {
					return false, err
				}
				p := resp.(*kmsg.MetadataResponse).Topics[0].Partitions
				if len(p) == 0 || p[0].Leader < 0 || !slices.Equal(slices.Sorted(slices.Values(p[0].ISR)), isr) {
					err = fmt.Errorf("%s: got partitions %+v, want ISR %v", topic, p, isr)
				}
				return false, err
			})
		})
	}
}

// write writes records with the keys from to from+n-1, one per batch, with timestamps one second apart.
func (m *migration) write(cl *kgo.Client, topic string, partition int32, from, n int) {
	m.t.Helper()
	for i := from; i < from+n; i++ {
		m.written++
		m.must(cl.ProduceSync(m.ctx, &kgo.Record{
			Topic: topic, Partition: partition, Key: []byte(key(i)), Value: []byte(value(m.written)),
			Timestamp: baseTime.Add(time.Duration(m.written) * time.Second),
		}).FirstErr())
	}
}

// fill creates topics, transactions, a group and security settings.
func (m *migration) fill() {
	m.createTopic("deleted", 2)
	m.must(wire.DeleteTopic(m.ctx, m.findController(), "deleted"))
	m.createTopic("orders", 3, "segment.ms="+rollBySegmentRecords, "retention.ms=-1")
	for p := range int32(3) {
		m.write(m.cl, "orders", p, 0, 35)
	}
	m.deleteOrders(5)
	m.consumeOrders(40)

	m.createTopic("compacted", 1, "segment.ms="+rollBySegmentRecords, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01")
	m.write(m.cl, "compacted", 0, 0, 25)
	m.overwriteKeys(100)

	m.createTopic("payments", 1, "segment.ms="+rollBySegmentRecords)
	m.open = m.client(kgo.TransactionalID("payer"), kgo.TransactionTimeout(15*time.Minute))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		m.must(m.open.BeginTransaction())
		m.write(m.open, "payments", 0, 0, 12)
		m.must(m.open.EndTransaction(m.ctx, end))
	}
	m.must(m.open.BeginTransaction())
	m.write(m.open, "payments", 0, 0, 12)

	m.check(m.adm.AlterUserSCRAMs(m.ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}}))
	m.check(m.adm.CreateACLs(m.ctx, kadm.NewACLs().Allow("User:alice").Topics("ord").ResourcePatternType(kadm.ACLPatternPrefixed).
		Operations(kadm.OpWrite, kadm.OpRead)))
	m.check(m.adm.AlterClientQuotas(m.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}, {Type: "client-id"}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}},
	}}))
	m.check(m.adm.AlterBrokerConfigs(m.ctx, []kadm.AlterConfig{{Name: "message.max.bytes", Value: new("2000000")}}))
	m.checkAlice()
}

func (m *migration) setGroupConfig(group, name, value string) {
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}).RequestWith(m.ctx, m.cl)
	m.must(err)
	m.must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

func (m *migration) deleteOrders(before int64) {
	m.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, before, -1)
	m.check(m.adm.DeleteRecords(m.ctx, offsets))
}

// overwriteKeys overwrites the compacted topic's first 25 keys, rolls them out of the active segment with new keys
// that start at fresh, and waits until only the latest value of each key is left.
func (m *migration) overwriteKeys(fresh int) {
	m.t.Helper()
	m.write(m.cl, "compacted", 0, 0, 25)
	m.write(m.cl, "compacted", 0, fresh, 2*segmentRecords)
	retryFor(m.t, migrationTimeout, func() error {
		records, err := m.readTopic("compacted", kgo.ReadUncommitted())
		keys := map[string]bool{}
		for _, r := range records {
			keys[string(r.Key)] = true
		}
		if err == nil && len(keys) < len(records) {
			err = fmt.Errorf("not compacted: %d records with %d keys", len(records), len(keys))
		}
		return err
	})
}

// consumeOrders consumes n records in a group and commits them.
func (m *migration) consumeOrders(n int) (records []*kgo.Record) {
	m.t.Helper()
	cl := m.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	defer cl.Close()
	for len(records) < n {
		fetches := cl.PollRecords(m.ctx, n-len(records))
		m.must(fetches.Err())
		records = append(records, fetches.Records()...)
	}
	m.must(cl.CommitRecords(m.ctx, records...))
	return records
}

// checkAlice checks that a SCRAM user can write to orders, and only there. It adds one record.
func (m *migration) checkAlice() {
	m.t.Helper()
	write := func(topic string) error {
		cl := m.client(kgo.SeedBrokers(m.sasl...), kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism()))
		defer cl.Close()
		return cl.ProduceSync(m.ctx, &kgo.Record{Topic: topic, Value: []byte("from alice")}).FirstErr()
	}
	retryFor(m.t, migrationTimeout, func() error { return write("orders") })
	if err := write("payments"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		m.t.Errorf("alice's write to payments: got %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}
}

// consumeShared writes records from an offset on, and checks that Java's share consumer gets only those.
func (m *migration) consumeShared(from int) {
	m.t.Helper()
	m.write(m.cl, "jobs", 0, from, shareRecords)
	var want []string
	for i := from; i < from+shareRecords; i++ {
		want = append(want, key(i)+" 1\n")
		if i%10 == 3 { // see TestShareConsumers
			want = append(want, key(i)+" 2\n")
		}
	}
	out := output(m.t, brokers.Java(m.ctx, javaClassPath(m.t), "ShareWorker", strings.Join(m.addrs, ","), "workers", "jobs", fmt.Sprint(len(want))), "")
	slices.Sort(want)
	if !slices.Equal(slices.Sorted(strings.Lines(out)), want) {
		m.t.Errorf("share consumer from offset %d printed:\n%s", from, out)
	}
}

// pollJobs checks that a group member, which keeps running during the import, gets the next records exactly once.
func (m *migration) pollJobs(member *kgo.Client, from int64) {
	m.t.Helper()
	for next := from; next < from+shareRecords; {
		m.must(m.ctx.Err())
		for _, r := range member.PollFetches(m.ctx).Records() { // it also reports the outage as errors
			if r.Offset != next {
				m.t.Fatalf("group member got offset %d, want %d", r.Offset, next)
			}
			next++
		}
	}
	retryFor(m.t, migrationTimeout, func() error { return member.CommitUncommittedOffsets(m.ctx) })
}

// newWordCounts creates a Streams application for each group protocol. Each call of the result starts them, counts
// more words and stops them.
func (m *migration) newWordCounts() func() {
	settings := map[string][]string{"classic": {"session.timeout.ms=10000", "heartbeat.interval.ms=500"}, "streams": nil}
	apps := map[string]*wordCount{}
	for protocol := range settings {
		in, out := "words-"+protocol, "counts-"+protocol
		m.createTopic(in, 2)
		m.createTopic(out, 2)
		m.topics = append(m.topics, in, out)
		apps[protocol] = newWordCount(m.t, strings.Join(m.addrs, ","), in, out)
	}
	return func() {
		running := map[string]*daemon{}
		for protocol, w := range apps {
			running[protocol] = w.start(protocol, append(settings[protocol], "group.protocol="+protocol, "transaction.timeout.ms=60000")...)
			w.write(100)
		}
		for protocol, w := range apps {
			w.read(w.words)
			w.checkCounts()
			m.must(running[protocol].Stop())
		}
	}
}

// readTopic returns all records that are visible at an isolation level, including transaction markers.
func (m *migration) readTopic(topic string, level kgo.IsolationLevel) (records []*kgo.Record, err error) {
	list := m.adm.ListEndOffsets
	if level == kgo.ReadCommitted() {
		list = m.adm.ListCommittedOffsets
	}
	ends, err := list(m.ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	left := maps.Clone(ends[topic])
	maps.DeleteFunc(left, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	cl := m.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords())
	defer cl.Close()
	ctx, cancel := context.WithTimeout(m.ctx, migrationTimeout)
	defer cancel()
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("%s: %w", topic, err)
		}
		for _, r := range fetches.Records() {
			records = append(records, r)
			if r.Offset+1 >= left[r.Partition].Offset {
				delete(left, r.Partition)
			}
		}
	}
	return records, nil
}

// readRecords returns a sorted line for each record at each isolation level.
func (m *migration) readRecords() (lines []string) {
	m.t.Helper()
	for name, level := range map[string]kgo.IsolationLevel{"committed": kgo.ReadCommitted(), "uncommitted": kgo.ReadUncommitted()} {
		for _, topic := range m.topics {
			var records []*kgo.Record
			retryFor(m.t, migrationTimeout, func() (err error) {
				records, err = m.readTopic(topic, level)
				return err
			})
			for _, r := range records {
				lines = append(lines, fmt.Sprintf("%s %s-%d offset %04d epoch %d producer %d/%d time %d %q %q", name, topic, r.Partition,
					r.Offset, r.LeaderEpoch, r.ProducerID, r.ProducerEpoch, r.Timestamp.UnixMilli(), r.Key, r.Value))
			}
		}
	}
	return slices.Sorted(slices.Values(lines))
}

// describe returns sorted lines with the IDs, assignments, dynamic configs, committed offsets, ACLs, users and quotas.
func (m *migration) describe() (lines []string) {
	m.t.Helper()
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	retryFor(m.t, migrationTimeout, func() error {
		lines = nil
		cl := m.client() // without cached metadata
		defer cl.Close()
		adm := kadm.NewClient(cl)
		cluster, err1 := adm.Metadata(m.ctx)
		configs, err2 := adm.DescribeTopicConfigs(m.ctx, cluster.Topics.Names()...)
		offsets, err3 := adm.FetchOffsets(m.ctx, "billing")
		acls, err4 := adm.DescribeACLs(m.ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).
			Allow().AllowHosts().Deny().DenyHosts().Operations())
		users, err5 := adm.DescribeUserSCRAMs(m.ctx)
		quotas, err6 := adm.DescribeClientQuotas(m.ctx, false, nil)
		add("cluster %s", cluster.Cluster)
		cluster.Topics.EachPartition(func(p kadm.PartitionDetail) {
			add("partition %s-%d of %s on %v", p.Topic, p.Partition, cluster.Topics[p.Topic].ID, p.Replicas)
		})
		for _, topic := range configs {
			for _, c := range topic.Configs {
				if c.Source == kmsg.ConfigSourceDynamicTopicConfig || c.Key == "max.message.bytes" {
					add("config %s %s=%s", topic.Name, c.Key, c.MaybeValue())
				}
			}
		}
		offsets.Each(func(o kadm.OffsetResponse) { add("offset %+v", o) })
		for _, result := range acls {
			for _, a := range result.Described {
				add("ACL %+v", a)
			}
		}
		users.Each(func(u kadm.DescribedUserSCRAM) { add("user %s %v", u.User, u.CredInfos) })
		for _, q := range quotas {
			slices.SortFunc(q.Entity, func(a, b kadm.ClientQuotaEntityComponent) int { return strings.Compare(a.Type, b.Type) })
			add("quota %s %s", q.Entity, q.Values)
		}
		return errors.Join(err1, err2, err3, err4, err5, err6)
	})
	contains(m.t, strings.Join(lines, "\n"), "max.message.bytes=2000000", "offset {", "ACL {", "user alice", "producer_byte_rate")
	return slices.Sorted(slices.Values(lines))
}

// expectSame waits until get returns want. A high watermark may lag until the followers are in sync.
func (m *migration) expectSame(what string, want []string, get func() []string) {
	m.t.Helper()
	retryFor(m.t, migrationTimeout, func() error {
		got := get()
		for i := range max(len(got), len(want)) {
			if i >= len(got) || i >= len(want) || got[i] != want[i] {
				return fmt.Errorf("%s differ at line %d of %d:\ngot  %q\nwant %q", what, i, len(want),
					got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
			}
		}
		return nil
	})
}

// diverge leaves node 2 stopped, with records in closed segments that an unclean election has discarded.
func (m *migration) diverge() {
	m.createTopicOn("diverged", 1, 2)
	m.write(m.cl, "diverged", 0, 0, segmentRecords*3/2)
	m.must(m.nodes[0].Stop())
	m.write(m.cl, "diverged", 0, 0, segmentRecords*2)
	m.must(m.nodes[1].Stop())
	m.must(m.nodes[0].Restart(m.ctx))
	retryFor(m.t, migrationTimeout, func() error {
		results, err := m.adm.ElectLeaders(m.ctx, kadm.ElectLiveReplica, kadm.TopicsSet{"diverged": {0: {}}})
		if err == nil && !errors.Is(results["diverged"][0].Err, kerr.ElectionNotNeeded) {
			err = fmt.Errorf("no leader yet: %+v", results)
		}
		return err
	})
	m.awaitISR("diverged", 1)
	m.awaitISR("orders", 1, 3)
}

// checkTruncatedCopy checks that Jocko truncated its copy of the segment in which node 2 diverged.
func (m *migration) checkTruncatedCopy() {
	size := func(dirs string) int64 {
		names, err := filepath.Glob(filepath.Join(m.options[1].Dir, dirs, "diverged-0", fmt.Sprintf("%020d.log", segmentRecords)))
		if err != nil || len(names) != 1 {
			m.t.Fatalf("found segments %v in %s: %v", names, dirs, err)
		}
		info, err := os.Stat(names[0])
		m.must(err)
		return info.Size()
	}
	if jocko, kafka := size("jocko*"), size("data*"); jocko == 0 || jocko >= kafka {
		m.t.Errorf("the diverged segment has %d bytes in Jocko's directory and %d in Kafka's", jocko, kafka)
	}
}

// switchToJocko stops the running nodes in the given order, imports all nodes and starts them.
func (m *migration) switchToJocko(running ...*brokers.Broker) {
	binary, err := brokers.BuildJocko(m.ctx)
	m.must(err)
	command := func(o brokers.Options, flags ...string) *exec.Cmd {
		from := o.Config["log.dirs"]
		to := strings.ReplaceAll(from, filepath.Join(o.Dir, "data"), filepath.Join(o.Dir, "jocko"))
		args := []string{"import", "kafka", "--from", from, "--to", to, "--override", "admin.listener="}
		return exec.CommandContext(m.ctx, binary, append(args, flags...)...)
	}
	for _, o := range slices.Concat(m.options[:1], m.controllers) {
		var out string
		retryFor(m.t, time.Minute, func() (err error) { // the end of a migration takes a moment to reach a broker
			out, err = tryOutput(command(o, "--dry-run"), "")
			return err
		})
		contains(m.t, out, "Kafka is running")
	}
	if _, err := tryOutput(command(m.options[0]), ""); err == nil || !strings.Contains(err.Error(), "in use by a running broker") {
		m.t.Fatalf("import of a running broker: got %v", err)
	}
	for _, b := range running {
		m.must(b.Stop())
	}
	m.source = m.listSource()
	for _, o := range m.controllers {
		m.t.Log(output(m.t, command(o), ""))
		m.start(brokers.Jocko, importedOptions(o))
	}
	var options []brokers.Options
	for _, o := range m.options {
		out := output(m.t, command(o), "")
		m.t.Log(out)
		if strings.Contains(out, "hard-linked: 0 B") {
			m.t.Error("no segment was hard-linked")
		}
		options = append(options, importedOptions(o))
	}
	m.setNodes(brokers.StartAll(m.ctx, brokers.Jocko, options))
}

func importedOptions(kafka brokers.Options) brokers.Options {
	return brokers.Options{
		Dir: filepath.Join(kafka.Dir, "process"), Port: kafka.Port, Properties: filepath.Join(kafka.Dir, "jocko", "server.properties"),
	}
}

// resume continues the work of fill, and makes Jocko delete and compact imported segments.
func (m *migration) resume() {
	committed, err := m.adm.FetchOffsets(m.ctx, "billing")
	m.must(err)
	all, err := m.readTopic("orders", kgo.ReadUncommitted())
	m.must(err)
	for _, r := range m.consumeOrders(len(all) - 40) {
		if o, ok := committed.Lookup("orders", r.Partition); ok && r.Offset < o.At {
			m.t.Errorf("group got offset %d of partition %d again after committing %d", r.Offset, r.Partition, o.At)
		}
	}
	m.write(m.open, "payments", 0, 0, 3)
	m.must(m.open.EndTransaction(m.ctx, kgo.TryCommit))
	retryFor(m.t, migrationTimeout, func() error {
		records, err := m.readTopic("payments", kgo.ReadCommitted())
		records = slices.DeleteFunc(records, func(r *kgo.Record) bool { return r.Attrs.IsControl() })
		if want := 3*12 + 3; err == nil && len(records) != want {
			err = fmt.Errorf("got %d committed payments, want %d", len(records), want)
		}
		return err
	})
	m.checkAlice()
	m.write(m.cl, "orders", 0, 0, 15)
	m.deleteOrders(30)
	m.overwriteKeys(200)
}

// switchBack stops Jocko, checks that Kafka's files are unchanged, and starts Kafka.
func (m *migration) switchBack() {
	m.stopBrokers()
	m.checkSource()
	m.setNodes(brokers.StartAll(m.ctx, brokers.Kafka, m.options))
}

func (m *migration) stopBrokers() {
	for _, b := range m.nodes {
		m.must(b.Stop())
	}
}

func (m *migration) checkSource() {
	if now := m.listSource(); !slices.Equal(now, m.source) {
		m.t.Fatalf("Kafka's files changed from\n%s\nto\n%s", strings.Join(m.source, "\n"), strings.Join(now, "\n"))
	}
}

// listSource returns a line for everything in Kafka's log directories, with its mode, time and checksum.
func (m *migration) listSource() (lines []string) {
	for _, o := range slices.Concat(m.options, m.controllers) {
		for dir := range strings.SplitSeq(o.Config["log.dirs"], ",") {
			m.must(filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
				var data []byte
				if err == nil && !info.IsDir() {
					data, err = os.ReadFile(path)
				}
				if err == nil {
					lines = append(lines, fmt.Sprintf("%s %v %v %x", path, info.Mode(), info.ModTime(), sha256.Sum256(data)))
				}
				return err
			}))
		}
	}
	return lines
}
