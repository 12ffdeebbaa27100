// Package upgrade_test starts the current code on a data directory of each release.
//
// A fixture is a pair of files in testdata: VERSION.tar.gz has the log directory of a standalone broker, and
// VERSION.txt what a client saw before that broker shut down. From jocko.version 7 on, VERSION.bucket.tgz has its online backup
// and, from level 8 on, the only copy of a tiered topic. A fixture of a format that no release wrote is named after its commit. Never
// change a fixture after its release.
package upgrade_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/declared"
	"github.com/travisjeffery/jocko/jockotest"
)

var addFlag = flag.String("add", "", "first create the fixture of this `version` with the current code")

func TestFixtures(t *testing.T) {
	if *addFlag != "" {
		addFixture(t, *addFlag)
	}
	archives, _ := filepath.Glob("testdata/*.tar.gz")
	if len(archives) == 0 {
		t.Fatal("no fixtures")
	}
	for _, archive := range archives {
		name := strings.TrimSuffix(archive, ".tar.gz")
		t.Run(filepath.Base(name), func(t *testing.T) { checkFixture(t, name) })
	}
}

// TestNextFixture covers the state that no release has yet.
func TestNextFixture(t *testing.T) {
	name := filepath.Join(t.TempDir(), "next")
	writeFixture(t, name)
	checkFixture(t, name)
}

func checkFixture(t *testing.T, name string) {
	dir := t.TempDir()
	must(t, extract(name+".tar.gz", dir))
	want, err := os.ReadFile(name + ".txt")
	must(t, err)
	bucket := t.TempDir()
	var opts []jockotest.Option // a URL would raise the jocko.version of an older fixture
	if err := extract(name+bucketSuffix, bucket); !errors.Is(err, os.ErrNotExist) {
		must(t, err)
		opts = append(opts, withBackup(bucket))
		want = bytes.Replace(want, []byte("jocko.version=7"), []byte("jocko.version=8"), 1) // a backup that continues needs level 8
	}
	b := startBroker(t, dir, opts...)
	b.wantContents(string(want))
	b.Restart() // on the files that the current code has written
	b.wantContents(string(want))
	b.checkWrites()
	b.Stop()
	if strings.Contains(string(want), "feature jocko.version=") { // older versions did not record what they applied
		if due := declareSettings(t, dir); due > 0 {
			t.Errorf("%d settings of the apply file would be applied again", due)
		}
	}
	b = startBroker(t, dir, withBackup(bucket)) // It continues the fixture's online backup, or begins one if the fixture has none.
	b.copyThroughBackup("payments", "payments-upgraded")
	if strings.Contains(string(want), "topic "+hiddenTopic+" ") {
		b.checkHidden()
	}
}

const bucketSuffix = ".bucket.tgz"

func withBackup(dir string) jockotest.Option {
	return jockotest.Config("remote.storage.url", formatURL(dir))
}

func formatURL(dir string) string { return "file:///" + strings.TrimPrefix(filepath.ToSlash(dir), "/") }

// copyThroughBackup writes a checkpoint, restores a topic under another name, evicts the copy, and compares the committed records.
func (b *broker) copyThroughBackup(topic, newName string) {
	failIfBlocked := func(blockers []string) error {
		if len(blockers) > 0 {
			return fmt.Errorf("blocked: %q", blockers)
		}
		return nil
	}
	b.eventually(func() error {
		result, err := client.SendBackupOperation[*protocol.CheckpointBackupResponse](b.ctx, b.admin, new(protocol.CheckpointBackupRequest))
		if err != nil {
			return err
		}
		return failIfBlocked(result.Blockers)
	})
	b.eventually(func() error {
		restore := &protocol.RestoreTopicsRequest{Topics: []string{topic}, NewName: newName}
		result, err := client.SendBackupOperation[*protocol.RestoreTopicsResponse](b.ctx, b.admin, restore)
		if err != nil {
			return err
		}
		return failIfBlocked(result.Blockers)
	})
	b.evict(newName)
	isSame := func(a, b *kgo.Record) bool { return a.Offset == b.Offset && slices.Equal(a.Value, b.Value) }
	b.eventually(func() error {
		want, wantErr := b.read(topic, 0, kgo.ReadCommitted())
		got, err := b.read(newName, 0, kgo.ReadCommitted())
		if err == nil && !slices.EqualFunc(got, want, isSame) {
			err = fmt.Errorf("the %d records of %s differ from the %d of %s", len(got), newName, len(want), topic)
		}
		return errors.Join(wantErr, err)
	})
}

// evict leaves all records of a topic only in tiered storage.
func (b *broker) evict(topic string) {
	configs := []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.ms", Value: new("0")}}
	b.eventually(func() error { // the restore may not have finished
		altered, err := b.admin.AlterTopicConfigs(b.ctx, configs, topic)
		if err != nil {
			return err
		}
		return altered[0].Err
	})
	b.eventually(func() error {
		local, localErr := b.admin.ListLocalLogStartOffsets(b.ctx, topic)
		ends, err := b.admin.ListEndOffsets(b.ctx, topic)
		if start := local[topic][0].Offset; start <= 0 || start != ends[topic][0].Offset {
			return errors.Join(localErr, err, fmt.Errorf("the local log of %s starts at %d", topic, start))
		}
		return nil
	})
}

// TestReleasesHaveFixtures checks that each release has one.
func TestReleasesHaveFixtures(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	must(t, err)
	for _, m := range regexp.MustCompile(`(?m)^## \[(.+)\] - \d`).FindAllStringSubmatch(string(changelog), -1) {
		if _, err := os.Stat("testdata/" + m[1] + ".tar.gz"); err != nil {
			t.Errorf("%v: run make upgrade-fixture", err)
		}
	}
}

// broker is a running broker with a client that is logged in as its super user.
type broker struct {
	*jockotest.Broker
	t     *testing.T
	ctx   context.Context
	admin client.Client
}

var brokerConfig = config.Map{
	// Nothing may expire, however old the fixture.
	"log.retention.ms":          "-1",
	"offsets.retention.minutes": "2147483647",
	"transaction.remove.expired.transaction.cleanup.interval.ms": "2147483647",
	"producer.id.expiration.check.interval.ms":                   "2147483647",

	"log.retention.check.interval.ms":              "100", // for eviction
	"offsets.topic.num.partitions":                 "2",
	"transaction.state.log.num.partitions":         "2",
	"share.coordinator.state.topic.num.partitions": "2",
}

func startBroker(t *testing.T, dir string, opts ...jockotest.Option) *broker {
	for key, value := range brokerConfig {
		opts = append(opts, jockotest.Config(key, value))
	}
	opts = append(opts, jockotest.Dir(dir), jockotest.User("admin", "admin-password"), jockotest.Authorizer("User:admin"),
		jockotest.SchemaRegistry())
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	b := &broker{Broker: jockotest.Start(t, opts...), t: t, ctx: ctx}
	var err error
	b.admin, err = client.Open(ctx, client.Options{Seeds: []string{b.Addr()}, Timeout: time.Minute, Name: "jocko-test", Version: node.Version}, login("admin"))
	must(t, err)
	t.Cleanup(b.admin.Close)
	return b
}

func login(user string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: user + "-password"}.AsSha512Mechanism())
}

func (b *broker) client(user string, opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()), login(user))...)
	must(b.t, err)
	b.t.Cleanup(cl.Close)
	return cl
}

// eventually retries f until it succeeds.
func (b *broker) eventually(f func() error) {
	b.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if err := f(); err == nil {
			return
		} else if time.Now().After(deadline) {
			b.t.Fatal(err)
		}
	}
}

func (b *broker) wantContents(want string) {
	b.t.Helper()
	b.eventually(func() error { // coordinators load in the background
		got, err := b.describe()
		if err == nil && got != want {
			err = fmt.Errorf("got contents:\n%s\nwant:\n%s", got, want)
		}
		return err
	})
}

// checkWrites checks that the users, ACLs, producers and groups of a fixture continue to work.
func (b *broker) checkWrites() {
	t := b.t
	ends, err := b.admin.ListEndOffsets(b.ctx, "orders")
	must(t, err)
	alice := b.client("alice")
	r, err := alice.ProduceSync(b.ctx, &kgo.Record{Topic: "orders", Value: []byte("upgraded")}).First()
	if want := ends["orders"][0].Offset; err != nil || r.Offset != want {
		t.Errorf("alice's record got offset %d, want %d: %v", r.Offset, want, err)
	}
	if err := alice.ProduceSync(b.ctx, &kgo.Record{Topic: "profiles", Key: []byte("k")}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("producing without an ACL returned %v", err)
	}

	b.transact(b.client("admin", kgo.TransactionalID("payer")), "upgraded", kgo.TryCommit)
	b.eventually(func() error {
		records, err := b.read("payments", 0, kgo.ReadCommitted())
		if err == nil && string(records[len(records)-1].Value) != "upgraded" {
			err = errors.New("the new transaction is not visible")
		}
		return err
	})

	for _, group := range groups {
		consumer := b.consumer(group)
		fetches := consumer.PollRecords(b.ctx, 1)
		consumer.Close() // once the broker has stopped, the client would spend a minute on attempts to leave its group
		must(t, fetches.Err())
		if r := fetches.Records()[0]; r.Offset != 2 {
			t.Errorf("group %s resumed at offset %d, want 2", group, r.Offset)
		}
	}
}

// groups are the consumer groups of a fixture. Each has committed offset 2 in the topic events.
var groups = []string{"classic", "consumer"}

// consumer joins a group with the protocol that the group is named after.
func (b *broker) consumer(group string) *kgo.Client {
	opts := []kgo.Opt{kgo.ConsumerGroup(group), kgo.ConsumeTopics("events"), kgo.DisableAutoCommit()}
	if group == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	return b.client("admin", opts...)
}

func (b *broker) transact(cl *kgo.Client, value string, end kgo.TransactionEndTry) {
	must(b.t, cl.BeginTransaction())
	must(b.t, cl.ProduceSync(b.ctx, &kgo.Record{Topic: "payments", Value: []byte(value)}).FirstErr())
	must(b.t, cl.EndTransaction(b.ctx, end))
}

// read returns the data records of a partition.
func (b *broker) read(topic string, partition int32, level kgo.IsolationLevel) (records []*kgo.Record, err error) {
	ends, err := b.admin.ListCommittedOffsets(b.ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return nil, err
	}
	cl := b.client("admin", kgo.FetchIsolationLevel(level), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	defer cl.Close()
	for next := int64(0); next < ends[topic][partition].Offset; {
		fetches := cl.PollFetches(b.ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for r := range fetches.RecordsAll() {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
	}
	return records, nil
}

// describe returns the broker's contents as sorted lines. A line that is added here must not appear for older fixtures.
func (b *broker) describe() (string, error) {
	var lines []string
	var errs []error
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)+"\n") }
	check := func(err ...error) { errs = append(errs, err...) }
	addConfigs := func(resources kadm.ResourceConfigs, err error) {
		check(err)
		for _, r := range resources {
			check(r.Err)
			for _, c := range r.Configs {
				if source := c.Source.String(); strings.HasPrefix(source, "DYNAMIC") {
					add("config %s %q %s=%s", source, r.Name, c.Key, c.MaybeValue())
				}
			}
		}
	}

	cluster, err := b.admin.Metadata(b.ctx)
	check(err)
	add("cluster %s", cluster.Cluster)
	cluster.Topics.FilterInternal()
	for name, topic := range cluster.Topics {
		add("topic %s id=%s partitions=%d", name, topic.ID, len(topic.Partitions))
		addConfigs(b.admin.DescribeTopicConfigs(b.ctx, name))
		if name == "_schemas" { // compaction may remove its records, so the registry lists them below
			continue
		}
		for partition := range topic.Partitions {
			committed, err := b.read(name, partition, kgo.ReadCommitted())
			check(err)
			all, err := b.read(name, partition, kgo.ReadUncommitted())
			check(err)
			for _, r := range all {
				aborted := !slices.ContainsFunc(committed, func(c *kgo.Record) bool { return c.Offset == r.Offset })
				add("record %s-%d@%02d time=%d key=%q value=%q headers=%q codec=%d aborted=%t", name, partition, r.Offset,
					r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers, r.Attrs.CompressionType(), aborted)
			}
		}
	}
	addConfigs(b.admin.DescribeBrokerConfigs(b.ctx))

	listed, err := b.admin.ListGroups(b.ctx)
	check(err)
	for name, g := range listed {
		add("group %s protocol=%s state=%s", name, g.ProtocolType, g.State)
	}
	for _, group := range groups {
		offsets, err := b.admin.FetchOffsets(b.ctx, group)
		check(err, offsets.Error())
		offsets.Each(func(o kadm.OffsetResponse) { add("offset %s %s-%d@%d", group, o.Topic, o.Partition, o.At) })
	}
	shares, err := b.admin.DescribeShareGroupOffsets(b.ctx, "workers")
	check(err)
	for topic, partitions := range shares["workers"].Offsets {
		for _, o := range partitions {
			check(o.Err)
			add("offset workers %s-%d@%d", topic, o.Partition, o.StartOffset)
		}
	}

	transactions, err := b.admin.DescribeTransactions(b.ctx, "payer")
	check(err)
	for id, txn := range transactions {
		check(txn.Err)
		add("transaction %s producer=%d epoch=%d state=%s", id, txn.ProducerID, txn.ProducerEpoch, txn.State)
	}

	acls, err := b.admin.DescribeACLs(b.ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).
		Allow().AllowHosts().Deny().DenyHosts().Operations(kadm.OpAny))
	check(err)
	for _, result := range acls {
		check(result.Err)
		for _, a := range result.Described {
			add("acl %s %s %s %s %s %s host=%s", a.Principal, a.Permission, a.Operation, a.Type, a.Pattern, a.Name, a.Host)
		}
	}
	users, err := b.admin.DescribeUserSCRAMs(b.ctx)
	check(err)
	for name, user := range users {
		for _, c := range user.CredInfos {
			add("user %s %s iterations=%d", name, c.Mechanism, c.Iterations)
		}
	}
	quotas, err := b.admin.DescribeClientQuotas(b.ctx, false, nil)
	check(err)
	for _, q := range quotas {
		for _, v := range q.Values {
			add("quota %s %s=%.0f", q.Entity, v.Key, v.Value)
		}
	}
	if cluster.Topics.Has("_schemas") { // a request would create it
		schemas, err := b.registry().AllSchemas(sr.WithParams(b.ctx, sr.ShowDeleted))
		check(err)
		for _, s := range schemas {
			add("schema %s version=%d id=%d %s %s", s.Subject, s.Version, s.ID, s.Type, s.Schema.Schema)
		}
	}
	mirrors, err := client.ListMirrors(b.ctx, b.admin)
	check(err)
	for _, m := range mirrors {
		add("mirror %s source=%s %s exclude=%s rate=%d state=%s", m.Name, m.SourceClusterID, m.Bootstrap, m.ExcludeTopics, m.RateLimit, m.State)
		for _, topic := range m.Topics {
			add("mirror %s topic=%s state=%s", m.Name, topic.Name, topic.State)
		}
	}
	versions, err := b.admin.ApiVersions(b.ctx)
	check(err)
	for _, v := range versions {
		if v.Err != nil {
			return "", v.Err
		}
		for _, f := range v.Raw().FinalizedFeatures {
			if f.Name == "jocko.version" && f.MaxVersionLevel > 5 { // a mere start must not raise it further
				add("feature %s=%d", f.Name, f.MaxVersionLevel)
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, ""), errors.Join(errs...)
}

func addFixture(t *testing.T, version string) {
	name := "testdata/" + version
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-[\w.]+)?$`).MatchString(version) {
		t.Fatalf("-add=%s: want a version such as 1.0.0", version)
	}
	if _, err := os.Stat(name + ".tar.gz"); err == nil {
		t.Fatalf("%s.tar.gz exists; delete it first if the version is not released", name)
	}
	writeFixture(t, name)
}

// writeFixture fills a new broker and saves it.
func writeFixture(t *testing.T, name string) {
	dir, bucket := t.TempDir(), t.TempDir()
	b := startBroker(t, dir, withBackup(bucket), jockotest.Config("log.cleaner.backoff.ms", "50"),
		jockotest.Config("metadata.log.max.record.bytes.between.snapshots", "1000"))
	b.fillTopics()
	b.fillGroups()
	b.fillSecurity()
	b.fillSchemas()
	b.fillMirror()
	b.copyThroughBackup("payments", "payments-restored")
	endOutage := b.fillHidden(bucket)
	var contents string
	b.eventually(func() (err error) {
		if contents, err = b.describe(); err == nil && !strings.Contains(contents, "state=CompleteCommit") {
			err = errors.New("the last transaction is incomplete")
		}
		return err
	})
	b.Stop()
	endOutage()
	declareSettings(t, dir)
	must(t, os.WriteFile(name+".txt", []byte(contents), 0o644))
	must(t, compress(dir, name+".tar.gz"))
	must(t, compress(bucket, name+bucketSuffix))
}

func (b *broker) fillTopics() {
	t := b.t
	create := func(name string, partitions int32, configs map[string]*string) {
		_, err := b.admin.CreateTopic(b.ctx, partitions, 1, configs, name)
		must(t, err)
	}
	create("orders", 3, map[string]*string{"max.message.bytes": new("500000")})
	create("events", 1, nil)
	create("payments", 1, nil)
	create("profiles", 1, map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("1000"), "min.cleanable.dirty.ratio": new("0.01"),
	})
	create("deleted", 1, nil)
	_, err := b.admin.DeleteTopic(b.ctx, "deleted")
	must(t, err)
	_, err = b.admin.AlterBrokerConfigs(b.ctx, []kadm.AlterConfig{{Name: "max.connections.per.ip", Value: new("900")}})
	must(t, err)

	codecs := []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
	}
	for i, codec := range codecs {
		must(t, b.client("admin", kgo.ProducerBatchCompression(codec)).ProduceSync(b.ctx,
			&kgo.Record{
				Topic: "orders", Partition: int32(i % 2), Key: fmt.Append(nil, "order-", i),
				Value: []byte(strings.Repeat("ab", 40)), Headers: []kgo.RecordHeader{{Key: "source", Value: []byte("web")}},
			},
			&kgo.Record{Topic: "events", Value: fmt.Append(nil, "event-", i)}).FirstErr())
	}
	trimmed, err := b.admin.DeleteRecords(b.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}})
	must(t, errors.Join(err, trimmed.Error()))

	payer := b.client("admin", kgo.TransactionalID("payer"))
	b.transact(payer, "committed", kgo.TryCommit)
	b.transact(payer, "aborted", kgo.TryAbort)
	b.transact(payer, "committed after an abort", kgo.TryCommit)

	// Each timestamp rolls a segment. The last record keeps the others out of the active one.
	producer := b.client("admin")
	for i, key := range []string{"a", "b", "a", "c", "b", "last"} {
		must(t, producer.ProduceSync(b.ctx, &kgo.Record{
			Topic: "profiles", Key: []byte(key), Value: fmt.Append(nil, "version-", i),
			Timestamp: time.Now().Add(time.Duration(i-10) * time.Minute),
		}).FirstErr())
	}
	b.eventually(func() error {
		records, err := b.read("profiles", 0, kgo.ReadUncommitted())
		if err == nil && len(records) != 4 {
			err = fmt.Errorf("%d records remain after compaction, want 4", len(records))
		}
		return err
	})
}

func (b *broker) fillGroups() {
	for _, group := range groups {
		cl := b.consumer(group)
		for range 2 {
			fetches := cl.PollRecords(b.ctx, 1)
			must(b.t, fetches.Err())
			must(b.t, cl.CommitRecords(b.ctx, fetches.Records()...))
		}
		cl.Close()
	}
	_, err := b.admin.AlterShareGroupOffsets(b.ctx, "workers", kadm.Offsets{"events": {0: {Topic: "events", At: 3}}})
	must(b.t, err)
}

func (b *broker) fillSecurity() {
	users, err := b.admin.AlterUserSCRAMs(b.ctx, nil, []kadm.UpsertSCRAM{
		{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 8192, Password: "alice-password"},
	})
	must(b.t, errors.Join(err, users.Error()))
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:alice").Topics("orders").Operations(kadm.OpWrite, kadm.OpRead),
		kadm.NewACLs().Allow("User:alice").Groups("alice-").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpRead),
		kadm.NewACLs().Deny("User:bob").DenyHosts("192.0.2.1").Topics("*").Operations(kadm.OpAll),
	} {
		_, err := b.admin.CreateACLs(b.ctx, acl)
		must(b.t, err)
	}
	_, err = b.admin.AlterClientQuotas(b.ctx, []kadm.AlterClientQuotaEntry{
		{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}}},
		{Entity: kadm.ClientQuotaEntity{{Type: "client-id"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 5e7}}},
	})
	must(b.t, err)
}

func (b *broker) registry() *sr.Client {
	registry, err := sr.NewClient(sr.URLs(b.SchemaRegistryURL()), sr.BasicAuth("admin", "admin-password"))
	must(b.t, err)
	return registry
}

func (b *broker) fillSchemas() {
	registry := b.registry()
	for _, text := range []string{`"int"`, `"long"`, `"double"`} {
		_, err := registry.CreateSchema(b.ctx, "numbers-value", sr.Schema{Schema: text})
		must(b.t, err)
	}
	must(b.t, registry.DeleteSchema(b.ctx, "numbers-value", 2, sr.SoftDelete))
	must(b.t, registry.DeleteSchema(b.ctx, "numbers-value", 3, sr.SoftDelete))
	must(b.t, registry.DeleteSchema(b.ctx, "numbers-value", 3, sr.HardDelete))
}

// fillMirror copies two topics with a group's offset and an ACL, and promotes one. It then pauses the mirror, because the
// fixture does not include the source.
func (b *broker) fillMirror() {
	t := b.t
	source := jockotest.Start(t, jockotest.Authorizer("User:ANONYMOUS"))
	cl, err := kgo.NewClient(kgo.SeedBrokers(source.Addr()))
	must(t, err)
	defer cl.Close()
	for _, topic := range []string{"copied", "promoted"} {
		source.CreateTopic(topic, 1, jockotest.TopicConfig("retention.ms", "-1")) // the copy takes the source's retention
		must(t, cl.ProduceSync(b.ctx, &kgo.Record{Topic: topic, Value: []byte("from the source")}).FirstErr())
	}
	admin := kadm.NewClient(cl)
	must(t, admin.CommitAllOffsets(b.ctx, "classic", kadm.Offsets{"copied": {0: {Topic: "copied", At: 1}}}))
	_, err = admin.CreateACLs(b.ctx, kadm.NewACLs().Allow("User:alice").Topics("copied").Operations(kadm.OpRead))
	must(t, err)

	change := func(req protocol.ManageMirrorRequest) error {
		req.Name = "standby"
		result, err := client.ChangeMirror(b.ctx, b.admin, &req)
		if len(result.Blockers) > 0 {
			return fmt.Errorf("blocked: %q", result.Blockers)
		}
		return err
	}
	must(t, change(protocol.ManageMirrorRequest{
		Action: protocol.MirrorCreate, Bootstrap: []string{source.Addr()}, ExcludeTopics: []string{"scratch-.*"}, RateLimit: 1e6,
	}))
	b.eventually(func() error {
		contents, err := b.describe()
		if err == nil && !strings.Contains(contents, "offset classic copied-0@1") {
			err = errors.New("the group's offset is not copied")
		}
		return err
	})
	b.eventually(func() error {
		return change(protocol.ManageMirrorRequest{Action: protocol.MirrorPromote, Topics: []string{"promoted"}})
	})
	must(t, change(protocol.ManageMirrorRequest{Action: protocol.MirrorPause}))
}

// declareSettings records an apply file as applied in a stopped broker's directory, and returns how many of its settings were
// due. It starts its own node, because jockotest reads no apply file and no client can read this state.
func declareSettings(t *testing.T, dir string) int {
	resources, err := declared.Parse([]byte(`
topics: [{name: orders, partitions: 3, configs: {max.message.bytes: 500000}}]
users: [{name: alice, password: "${env:PASSWORD}"}]
acls: [{principal: alice, operations: [read], topic: orders}]
`), "", []string{"PASSWORD=alice-password"})
	must(t, err)
	cfg := config.Map{"log.dirs": dir, "listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": ""}
	maps.Copy(cfg, brokerConfig)
	n, err := node.New(cfg, node.Env{FS: vfs.OSWithSpareSpace(), Logger: slog.New(slog.DiscardHandler)})
	must(t, err)
	run := n.Launch()
	defer func() { must(t, run.Stop()) }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(t, run.AwaitReady(ctx))
	digests, err := resources.Digests(n.Image().ClusterID())
	must(t, err)
	due, err := n.DeclareSettings(ctx, digests, nil, true)
	must(t, err)
	_, err = n.DeclareSettings(ctx, digests, due, true)
	must(t, err)
	return len(due)
}

func compress(dir, archive string) error {
	f, err := os.Create(archive)
	if err != nil {
		return err
	}
	z, _ := gzip.NewWriterLevel(f, gzip.BestCompression)
	w := tar.NewWriter(z)
	return errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), z.Close(), f.Close())
}

func extract(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		name := filepath.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			err = os.Mkdir(name, h.FileInfo().Mode().Perm())
		} else if data, readErr := io.ReadAll(r); readErr != nil {
			err = readErr
		} else {
			err = os.WriteFile(name, data, h.FileInfo().Mode().Perm())
		}
		if err != nil {
			return err
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
