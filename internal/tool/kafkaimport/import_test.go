package kafkaimport

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
	"github.com/travisjeffery/jocko/test/tier"
)

// fixture is a copy of the stopped Kafka cluster that testdata/generate.sh describes.
type fixture struct {
	*testing.T
	root string
	opt  Options // imports broker 1

	network *virtualnet.Network // connects the imported nodes
}

// newFixture returns a fixture for a parallel test in real time.
func newFixture(t *testing.T) *fixture {
	t.Parallel()
	return unpackFixture(t)
}

// testCluster runs a parallel test in virtual time, in which bootstrap delays and shutdown timeouts pass at once.
func testCluster(t *testing.T, test func(*fixture)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its probes on shutdown
		test(unpackFixture(t))
	})
}

func unpackFixture(t *testing.T) *fixture {
	f := &fixture{T: t, root: t.TempDir(), network: virtualnet.New()}
	archive, err := os.Open("testdata/kafka.tar.gz")
	f.ok(err)
	defer archive.Close()
	plain, err := gzip.NewReader(archive)
	f.ok(err)
	for r := tar.NewReader(plain); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		f.ok(err)
		if h.Typeflag == tar.TypeReg {
			data, err := io.ReadAll(r)
			f.ok(err)
			f.write(h.Name, string(data))
		}
	}
	for _, id := range []string{"1", "2", "9"} {
		f.append(id+"/server.properties", "log.dirs="+filepath.ToSlash(f.path(id+"/data"))+"\n")
	}
	f.opt = f.options("1")
	return f
}

func (f *fixture) options(id string) Options {
	return Options{From: []string{f.path(id + "/data")}, To: []string{f.path("jocko-" + id)}, Metadata: []string{f.path("9/data")}}
}

func (f *fixture) ok(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) path(name string) string { return filepath.Join(f.root, name) }

func (f *fixture) read(name string) string {
	data, err := os.ReadFile(f.path(name))
	f.ok(err)
	return string(data)
}

func (f *fixture) write(name, data string) {
	f.ok(os.MkdirAll(filepath.Dir(f.path(name)), 0o755))
	f.ok(os.WriteFile(f.path(name), []byte(data), 0o644))
}

func (f *fixture) append(name, data string) { f.write(name, f.read(name)+data) }

func (f *fixture) flip(name string, at int, mask byte) {
	data := []byte(f.read(name))
	data[(at+len(data))%len(data)] ^= mask
	f.write(name, string(data))
}

// last returns the last file that matches a pattern.
func (f *fixture) last(pattern string) string {
	names, err := fs.Glob(os.DirFS(f.root), pattern)
	f.ok(err)
	if len(names) == 0 {
		f.Fatalf("no file matches %s", pattern)
	}
	return names[len(names)-1]
}

// contents returns everything below a directory.
func (f *fixture) contents(dir string) map[string]string {
	all := make(map[string]string)
	f.ok(fs.WalkDir(os.DirFS(f.root), dir, func(name string, e fs.DirEntry, err error) error {
		all[name] = ""
		if err == nil && !e.IsDir() {
			all[name] = f.read(name)
		}
		return err
	}))
	return all
}

const controllerLog = "9/data/" + metadataLogName

// kraftRecord encodes a KRaft record of version 0. A nil body has no fields.
func kraftRecord(typ byte, body interface {
	Encode(*protocol.Encoder, int16)
},
) []byte {
	if body == nil {
		return []byte{1, typ, 0, 0}
	}
	e := protocol.GetEncoder()
	defer e.Put()
	body.Encode(e, 0)
	return append([]byte{1, typ, 0}, e.Bytes()...)
}

func topicConfig(key, value string) []byte {
	return kraftRecord(4, &protocol.ConfigRecord{ResourceType: metadata.TopicResource, ResourceName: "orders", Name: key, Value: &value})
}

func brokerConfig(broker, key, value string) []byte {
	return kraftRecord(4, &protocol.ConfigRecord{ResourceType: metadata.BrokerResource, ResourceName: broker, Name: key, Value: &value})
}

// addMetadata appends a batch for each value to the controller's metadata log.
func (f *fixture) addMetadata(values ...[]byte) {
	l, err := readKRaftLog(f.path(controllerLog), "")
	f.ok(err)
	for i, value := range values {
		b := record.NewBuilder(record.None, 0)
		b.SetBaseOffset(record.Offset(l.end) + record.Offset(i))
		b.SetLeaderEpoch(record.LeaderEpoch(l.epoch))
		b.Append(0, nil, value)
		f.append(f.last(controllerLog+"/*.log"), string(b.Build()))
	}
}

func (f *fixture) plan(opt Options) *Plan {
	f.Helper()
	p, err := NewPlan(f.Context(), opt)
	f.ok(err)
	return p
}

func (f *fixture) run(opt Options) *Plan {
	f.Helper()
	p := f.plan(opt)
	f.ok(p.Run(f.Context(), new(atomic.Int64)))
	return p
}

const firstSegment = "1/data/orders-0/00000000000000000000.log"

func TestRejections(t *testing.T) {
	configure := func(lines string) func(*fixture) {
		return func(f *fixture) { f.append("1/server.properties", lines+"\n") }
	}
	add := func(value []byte) func(*fixture) { return func(f *fixture) { f.addMetadata(value) } }
	for want, prepare := range map[string]func(f *fixture){
		"topic orders uses tiered storage":     add(topicConfig("remote.storage.enable", "true")),
		"dynamic config of topic":              add(topicConfig("retention.ms", "y")),
		"unknown metadata record of type 30":   add(kraftRecord(30, nil)),
		"unknown metadata record of type 13":   add(kraftRecord(13, nil)),
		"version 3: Kafka versions after":      add([]byte{1, 3, 3, 0}),
		"unknown metadata record of type 28":   add([]byte{1, 28, 0, 1, 1, 7, 1, 0}), // tagged field 7
		"corrupt metadata record of type 2":    add([]byte{1, 2, 0, 9}),
		"unmatched transaction marker":         add(kraftRecord(endTransactionType, nil)),
		"migration from ZooKeeper":             add(kraftRecord(zkMigrationStateType, &protocol.KRaftZkMigrationStateRecord{ZkMigrationState: 1})),
		"feature metadata.version at level 99": add(kraftRecord(12, &protocol.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: 99})),
		"orders-0 is being reassigned": func(f *fixture) {
			change := protocol.NewKRaftPartitionChangeRecord()
			change.TopicId, change.RemovingReplicas = f.plan(f.opt).seed.Image.Topic("orders").ID, []int32{2}
			change.PartitionId = 0
			f.addMetadata(kraftRecord(partitionChangeType, change))
		},
		"corrupt batch at position":  func(f *fixture) { f.flip(f.last(controllerLog+"/*.log"), -1, 1) },
		"the footer is missing":      func(f *fixture) { f.write(f.last(controllerLog+"/*.checkpoint"), "") },
		"separate controllers [9]":   func(f *fixture) { f.opt.Metadata = []string{f.path("2/data")} },
		"with --controller-config":   func(f *fixture) { f.ok(os.Remove(f.path("9/server.properties"))) },
		"not the configuration of a": func(f *fixture) { f.opt.ControllerConfig = f.path("1/server.properties") },
		"alter.config.policy":        func(f *fixture) { f.append("9/server.properties", "alter.config.policy.class.name=a.Policy\n") },
		"no record of partition 1":   func(f *fixture) { f.addTopic("gap", 2, 0) },
		"despite a clean shutdown":   func(f *fixture) { f.append(f.last("1/data/"+metadataLogName+"/*.log"), "torn") },
		"belongs to cluster other":   func(f *fixture) { f.append("9/data/meta.properties", "cluster.id=other\n") },
		"omit --metadata":            func(f *fixture) { f.opt.From, f.opt.Metadata = f.opt.Metadata, f.opt.From },

		"ZooKeeper mode":           func(f *fixture) { f.write("1/data/meta.properties", "version=0\nbroker.id=1\n") },
		"not a Kafka directory":    func(f *fixture) { f.opt.From[0] = f.path("1") },
		"had an unclean shutdown":  func(f *fixture) { f.ok(os.Remove(f.path("1/data/" + cleanShutdownFile))) },
		"old message format v1":    func(f *fixture) { f.flip(firstSegment, 16, 3) },
		"interrupted compaction":   func(f *fixture) { f.write(firstSegment+".swap", "") },
		"orders-1 is missing":      func(f *fixture) { f.ok(os.RemoveAll(f.path("1/data/orders-1"))) },
		"add it with --from":       func(f *fixture) { f.append("1/data/meta.properties", "directory.id=ZUDE4yzYTTGfyvVMYrCnNg\n") },
		"moving between log direc": func(f *fixture) { f.write("1/data/orders-0."+strings.Repeat("0", 32)+"-future/x", "") },
		"in use by a running broker": func(f *fixture) {
			lock, err := commitlog.LockDir(vfs.OS(), f.opt.From[0])
			f.ok(err)
			f.Cleanup(func() { lock.Close() })
		},

		"com.example.Authorizer": configure("authorizer.class.name=com.example.Authorizer"),
		"create.topic.policy":    configure("create.topic.policy.class.name=com.example.Policy"),
		"Kerberos":               configure("listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT"),
		"missing.jks":            configure("listener.security.protocol.map=PLAINTEXT:SSL\nssl.keystore.location=missing.jks\nssl.keystore.password=p"),
		"missing.users":          configure("admin.credentials.file=missing.users"),
		"missing.jwks": configure("listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT\nsasl.enabled.mechanisms=OAUTHBEARER\n" +
			"sasl.oauthbearer.jwks.endpoint.url=file:/missing.jwks\nsasl.oauthbearer.expected.audience=a\nsasl.oauthbearer.expected.issuer=i"),
		"give it with --config":   configure("node.id=7"),
		"a cluster needs a secre": configure("listeners=PLAINTEXT://:29091"),
		"1 ACLs would not be enforced": func(f *fixture) {
			f.write("1/server.properties", strings.NewReplacer("authorizer.class", "#", "super.", "#").Replace(f.read("1/server.properties")))
		},

		"cordoned.log.dirs would be ignored": func(f *fixture) { f.addMetadata(brokerConfig("1", "cordoned.log.dirs", f.opt.From[0])) },
		"delete it with kafka-configs.sh":    add(brokerConfig("1", "listeners", "PLAINTEXT://:1")),
		"cannot set log.dirs":                func(f *fixture) { f.opt.Overrides = config.Map{"log.dirs": f.opt.From[0]} },
		"Did you mean log.retention.hours":   func(f *fixture) { f.opt.Overrides = config.Map{"log.retention.hour": "1"} },
		"in use by a running controller": func(f *fixture) {
			lock, err := commitlog.LockDir(vfs.OS(), f.opt.Metadata[0])
			f.ok(err)
			f.Cleanup(func() { lock.Close() })
		},

		"is not empty": func(f *fixture) { f.write("jocko-1/x", "") },
		"overlap":      func(f *fixture) { f.opt.To[0] = f.path("1/data/jocko") },
	} {
		t.Run(want, func(t *testing.T) {
			f := newFixture(t)
			prepare(f)
			before := f.contents(".")
			_, err := NewPlan(t.Context(), f.opt)
			if err == nil || !strings.Contains(strings.ReplaceAll(err.Error(), f.root, ""), want) {
				t.Errorf("got error %v", err)
			}
			if !maps.Equal(f.contents("."), before) {
				t.Error("files changed")
			}
		})
	}
}

func TestMetadataTransactions(t *testing.T) {
	f := newFixture(t)
	begin := kraftRecord(beginTransactionType, nil)
	f.addMetadata(
		begin, topicConfig("retention.ms", "1000"), kraftRecord(endTransactionType, nil),
		begin, topicConfig("retention.bytes", "1"), kraftRecord(abortTransactionType, nil),
		topicConfig("message.format.version", "3.0"),
		begin, topicConfig("retention.ms", "2000"),
	)
	p := f.plan(f.opt)
	got := p.seed.Image.Config(metadata.Resource{Type: metadata.TopicResource, Name: "orders"})
	if want := (map[string]string{"segment.ms": "1", "retention.ms": "1000"}); !maps.Equal(got, want) {
		t.Errorf("got configs %v, want %v", got, want)
	}
	if notes := strings.Join(p.Notes, "\n"); !strings.Contains(notes, "dropping message.format.version") {
		t.Errorf("got notes:\n%s", notes)
	}
}

// The snapshot and the log after it must give the same result as the whole log.
func TestSnapshotMatchesLog(t *testing.T) {
	f := newFixture(t)
	want := f.plan(f.opt).seed
	for name := f.last(controllerLog + "/*.checkpoint"); !strings.Contains(name, strings.Repeat("0", 20)); name = f.last(controllerLog + "/*.checkpoint") {
		f.ok(os.Remove(f.path(name)))
	}
	got := f.plan(f.opt).seed
	encode := func(img *metadata.Image) string {
		e := protocol.GetEncoder()
		defer e.Put()
		for r := range img.Records() {
			protocol.EncodeRecord(e, r)
		}
		return string(e.Bytes())
	}
	if got.Position != want.Position || encode(got.Image) != encode(want.Image) {
		t.Errorf("images at %s and %s differ", got.Position, want.Position)
	}
}

func TestFencedPartition(t *testing.T) {
	ids := func(ids ...metadata.BrokerID) []metadata.BrokerID { return ids }
	dir := protocol.UUID{1}
	p := metadata.Partition{
		Replicas: ids(1, 2, 3), ISR: ids(3, 2), Leader: 3, LeaderEpoch: 7, Dirs: []protocol.UUID{{15: 1}, {15: 2}, dir},
	}
	r := fencedPartition(dir, &p)
	if got := fmt.Sprint(r.Leader, r.LeaderEpoch, r.Isr, r.EligibleLeaderReplicas, r.LastKnownElr); got != "-1 8 [] [3] [2 3]" {
		t.Errorf("with a leader: got %s", got)
	}
	if !slices.Equal(r.Directories, []protocol.UUID{{}, metadata.LostDir, dir}) {
		t.Errorf("got directories %v for unassigned, lost and assigned", r.Directories)
	}
	p.Leader, p.ISR, p.ELR, p.Dirs = metadata.NoLeader, ids(2), ids(1), nil
	if r = fencedPartition(dir, &p); !slices.Equal(r.EligibleLeaderReplicas, []int32{2, 1}) || len(r.Directories) != 3 {
		t.Errorf("without a leader: got %+v", r)
	}
}

func TestOnlyClosedSegmentsAreLinked(t *testing.T) {
	f := newFixture(t)
	isLinked := func(name, target string) bool {
		from, err1 := os.Stat(f.path(name))
		to, err2 := os.Stat(f.path(strings.Replace(name, "1/data", target, 1)))
		return err1 == nil && err2 == nil && os.SameFile(from, to)
	}
	f.run(f.opt)
	f.opt.Copy, f.opt.To = true, []string{f.path("copy")}
	f.run(f.opt)
	for name := range f.contents("1/data/orders-0") {
		want := strings.HasSuffix(name, ".log") && name != f.last("1/data/orders-0/*.log")
		if isLinked(name, "jocko-1") != want || isLinked(name, "copy") {
			t.Errorf("%s: want linked=%v, and never with Copy", name, want)
		}
	}
}

func TestSegmentOfAnotherUserIsCopied(t *testing.T) {
	tier.Integration(t)
	f := newFixture(t)
	if err := os.Chown(f.path(firstSegment), os.Geteuid()+1, -1); err != nil {
		tier.Missing(t, "changing a file's owner requires root: %v", err)
	}
	p := f.run(f.opt)
	from, fromErr := os.Stat(f.path(firstSegment))
	to, toErr := os.Stat(f.path(strings.Replace(firstSegment, "1/data", "jocko-1", 1)))
	f.ok(errors.Join(fromErr, toErr))
	if os.SameFile(from, to) || !strings.Contains(strings.Join(p.Notes, "\n"), "another user") {
		t.Errorf("linked: %v, notes: %q", os.SameFile(from, to), p.Notes)
	}
}

func TestDynamicConfigWithoutEffectIsReported(t *testing.T) {
	f := newFixture(t)
	f.addMetadata(brokerConfig("", "log.remote.copy.lag.ms", "2"), brokerConfig("", "log.retention.ms", "1000"))
	notes := strings.Join(f.plan(f.opt).Notes, "\n")
	if !strings.Contains(notes, "log.remote.copy.lag.ms has no effect") || strings.Contains(notes, "log.retention.ms") {
		t.Errorf("got notes:\n%s", notes)
	}
}

const strongSecret = "the secret of a test cluster"

// A secret with which the broker would not start is rejected before the migration begins.
func TestWeakSecretIsRejected(t *testing.T) {
	f := newFixture(t)
	f.write("secret", "kafka")
	f.append("1/server.properties", "listeners=PLAINTEXT://:29091,CONTROLLER://:9093\n")
	f.opt.SecretFile = f.path("secret")
	if _, err := NewPlan(f.Context(), f.opt); err == nil || !strings.Contains(err.Error(), "too easy to guess") {
		t.Errorf("got %v", err)
	}
}

// Without listeners, Kafka listens on all interfaces and Jocko on loopback.
func TestDefaultListener(t *testing.T) {
	f := newFixture(t)
	f.write("secret", strongSecret)
	f.opt.SecretFile = f.path("secret")
	f.write("1/server.properties", strings.Replace(f.read("1/server.properties"), "\nlisteners=", "\n#", 1))
	if got := f.plan(f.opt).static["listeners"]; got != "PLAINTEXT://:9092" {
		t.Errorf("got listeners %q", got)
	}
}

func TestVerificationFindsLostRecords(t *testing.T) {
	f := newFixture(t)
	active := f.last("1/data/orders-0/*.log")
	f.write(active, f.read(active)[:40])
	err := f.plan(f.opt).Run(t.Context(), new(atomic.Int64))
	if err == nil || !strings.Contains(err.Error(), "verification of partition orders-0 failed") || !exists(markerPath(f.opt.To[0])) {
		t.Errorf("got error %v", err)
	}
}

// canceledLate is a context that reports its cancellation only to direct callers, not to derived contexts.
type canceledLate struct{ context.Context }

func (canceledLate) Err() error { return context.Canceled }

func TestInterruptedImport(t *testing.T) {
	f := newFixture(t)
	source := f.contents("1")
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	// The first run stops while copying, and the second after it has written everything.
	for _, ctx := range []context.Context{canceled, canceledLate{context.Background()}} {
		p := f.plan(f.opt)
		if err := p.Run(ctx, new(atomic.Int64)); !errors.Is(err, context.Canceled) || exists(p.Config) == (ctx == canceled) {
			t.Fatalf("got error %v, server.properties exists: %v", err, exists(p.Config))
		}
		n := f.start(config.Map{"log.dirs": f.opt.To[0], "listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": ""})
		if err := awaitReady(n); err == nil || !strings.Contains(err.Error(), "run `jocko import kafka` again") {
			t.Fatalf("start of a partial import: got %v", err)
		}
	}
	f.run(f.opt)
	if _, err := NewPlan(t.Context(), f.opt); err == nil {
		t.Error("a complete import can be overwritten")
	}
	if !maps.Equal(f.contents("1"), source) {
		t.Error("the source changed")
	}
}

// start starts a node on the host of its listener, without waiting for it.
func (f *fixture) start(static config.Map) *node.Running {
	_, listener, _ := strings.Cut(static["listeners"], "://")
	address, _, err := net.SplitHostPort(listener)
	f.ok(err)
	host := f.network.Host(address)
	n, err := node.New(static, node.Env{
		FS: vfs.OSWithSpareSpace(), Listen: host.Listen, Dial: host.Dial, Gossip: host.Gossip,
		Logger: slog.New(slog.NewTextHandler(f.Output(), nil)),
	})
	f.ok(err)
	run := n.Launch()
	f.Cleanup(func() { run.Stop() })
	return run
}

const testTimeout = 2 * time.Minute

// awaitReady returns nil when the node is ready.
func awaitReady(n *node.Running) error {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	return n.AwaitReady(ctx)
}

// importCluster imports both brokers, calling after for each, and returns their configurations.
func (f *fixture) importCluster(after func(id string, p *Plan)) (configs []config.Map) {
	for _, id := range []string{"1", "2"} {
		host := "10.0.0." + id
		listener := "PLAINTEXT://" + host + ":9092"
		opt := f.options(id)
		opt.Overrides = config.Map{
			"listeners": listener, "advertised.listeners": listener, "admin.listener": "",
			"cluster.listener": host + ":9093", "cluster.advertised.host": host, "serf.listener": host + ":7946",
			"cluster.join": "10.0.0.1:7946,10.0.0.2:7946", "cluster.secret": strongSecret,
		}
		p := f.run(opt)
		after(id, p)
		static, err := readProperties(p.Config)
		f.ok(err)
		configs = append(configs, static)
	}
	return configs
}

// registerBroker1 adds the record that a restart of Kafka's broker 1 writes.
func (f *fixture) registerBroker1() {
	f.addMetadata(kraftRecord(registerBrokerType, &protocol.KRaftRegisterBrokerRecord{
		BrokerId: 1, BrokerEpoch: 1000,
		EndPoints: []protocol.KRaftRegisterBrokerRecordBrokerEndpoint{{Name: "PLAINTEXT", Host: "127.0.0.1", Port: 29091}},
	}))
}

func (f *fixture) wantStartError(static config.Map, want string) {
	f.Helper()
	n := f.start(static)
	defer n.Stop()
	if err := awaitReady(n); err == nil || !strings.Contains(err.Error(), want) {
		f.Fatalf("got error %v, want %q", err, want)
	}
}

// startCluster waits until all nodes are ready, and then stops them.
func (f *fixture) startCluster(configs []config.Map) {
	var nodes []*node.Running
	for _, static := range configs {
		nodes = append(nodes, f.start(static))
	}
	for _, n := range nodes {
		f.ok(awaitReady(n))
		defer n.Stop()
	}
}

// The packaged configuration has the log directory that the guide uses, but Kafka's retention and authorizer are
// only in the imported one.
func TestOtherConfigDoesNotStart(t *testing.T) {
	testCluster(t, func(f *fixture) {
		configs := f.importCluster(func(string, *Plan) {})
		packaged := config.Map{"log.dirs": f.path("jocko-1"), "listeners": "PLAINTEXT://127.0.0.1:0", "admin.listener": ""}
		const want = "lacks authorizer.class.name, log.index.size.max.bytes, log.retention.ms,"
		f.wantStartError(packaged, want)
		configs[0]["log.retention.ms"] = "1000000000000" // a different value is deliberate
		f.startCluster(configs)
		f.wantStartError(packaged, want)
		f.ok(os.Remove(f.path("jocko-1/server.properties")))
		delete(configs[0], "log.index.size.max.bytes")
		f.startCluster(configs)
	})
}

// Kafka is started again after all brokers were imported, so no node has evidence of it in its metadata.
func TestKafkaRestartAfterImport(t *testing.T) {
	testCluster(t, func(f *fixture) {
		configs := f.importCluster(func(string, *Plan) {})
		f.ok(os.Remove(f.path("1/data/" + cleanShutdownFile)))
		f.wantStartError(configs[0], "was used by Apache Kafka after the import")
		f.write("1/data/"+cleanShutdownFile, `{"version":0,"brokerEpoch":1000}`)
		f.wantStartError(configs[0], "was used by Apache Kafka after the import")
		f.ok(os.Remove(f.path("jocko-1/__raft/seed-source.json")))
		f.ok(os.RemoveAll(f.path("2/data"))) // the source is not required
		f.startCluster(configs)
	})
}

// Broker 1 is imported a second time, while the cluster from the first attempt is running.
func TestImportDoesNotJoinEarlierImport(t *testing.T) {
	testCluster(t, func(f *fixture) {
		configs := f.importCluster(func(string, *Plan) {})
		configs[1]["cluster.bootstrap.expect"] = "1" // as the guide describes for a single remaining broker
		delete(configs[1], "cluster.join")
		f.ok(awaitReady(f.start(configs[1])))
		f.registerBroker1()
		f.ok(os.RemoveAll(f.path("jocko-1")))
		f.run(f.opt)
		f.wantStartError(configs[0], "their metadata is outdated")
	})
}

// Kafka is started again between the imports of two brokers, which makes the first one's logs outdated.
func TestOutdatedImportDoesNotStart(t *testing.T) {
	testCluster(t, func(f *fixture) {
		configs := f.importCluster(func(string, *Plan) {
			f.registerBroker1()
		})
		outdated, current := f.start(configs[0]), f.start(configs[1])
		if err := awaitReady(outdated); err == nil || !strings.Contains(err.Error(), "broker 1 ran again after it was imported") {
			f.Errorf("got error %v", err)
		}
		f.ok(awaitReady(current))
	})
}

// The broker with older metadata starts first and has the lower ID, but must get the other's.
func TestClusterUsesNewestMetadata(t *testing.T) {
	testCluster(t, func(f *fixture) {
		f.ok(os.RemoveAll(f.path(controllerLog)))
		f.ok(os.CopyFS(f.path(controllerLog), os.DirFS(f.path("1/data/"+metadataLogName))))
		configs := f.importCluster(func(id string, p *Plan) {
			if knows := p.seed.Image.Topic("late") != nil; knows != (id == "2") {
				f.Fatalf("node %s knows the last topic: %v", id, knows)
			}
		})
		standalone := maps.Clone(configs[0])
		maps.DeleteFunc(standalone, func(key, _ string) bool { return strings.HasPrefix(key, "cluster.") || key == "serf.listener" })
		if err := awaitReady(f.start(standalone)); err == nil || !strings.Contains(err.Error(), "imported from a cluster of 2 brokers") {
			f.Fatalf("standalone start: got %v", err)
		}
		for range 2 { // the second time from the metadata log
			nodes := []*node.Running{f.start(configs[0]), f.start(configs[1])}
			f.ok(errors.Join(awaitReady(nodes[0]), awaitReady(nodes[1])))
			if img := nodes[0].Image(); img.Topic("late") == nil || img.ClusterID() != "MkU3OEVBNTcwNTJENDM2Qg" || img.ACLCount() != 1 {
				f.Fatalf("node 1 has %d topics and %d ACLs in cluster %s", img.TopicCount(), img.ACLCount(), img.ClusterID())
			}
			f.consumeOrders(nodes[0].Addr(), 11)
			nodes[0].Stop()
			nodes[1].Stop()
		}
		if seeds, _ := filepath.Glob(f.path("jocko-*/__raft/*seed*")); len(seeds) > 0 {
			f.Errorf("seeds were kept: %v", seeds)
		}
	})
}

func (f *fixture) consumeOrders(addr string, n int) {
	host, _, _ := strings.Cut(addr, ":")
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.Dialer(f.network.Host(host).Dial),
		kgo.ConsumeTopics("orders"), kgo.MetadataMinAge(50*time.Millisecond))
	f.ok(err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(f.Context(), testTimeout)
	defer cancel()
	for n > 0 {
		fetches := cl.PollFetches(ctx)
		f.ok(fetches.Err())
		n -= fetches.NumRecords()
	}
}

func TestGeneratedConfig(t *testing.T) {
	f := newFixture(t)
	f.write("secret", strongSecret)
	f.append("1/server.properties", "listeners=PLAINTEXT://:29091,CONTROLLER://:9093\nlistener.name.controller.ssl.client.auth=required\n")
	f.opt.SecretFile = f.path("secret")
	got, err := readProperties(f.run(f.opt).Config)
	f.ok(err)
	for key, want := range map[string]string{
		"listeners": "PLAINTEXT://:29091", "log.dirs": f.opt.To[0], "log.retention.ms": "-1", "node.id": "1",
		"log.retention.disk.usage.percent": "", "auto.balance.enable": "false",
		"cluster.join": "127.0.0.1:27945,127.0.0.1:27946", "cluster.bootstrap.expect": "2", "cluster.secret.file": f.path("secret"),
		"serf.listener": ":27945", "cluster.listener": ":9093", "cluster.advertised.host": "127.0.0.1",
		"process.roles": "", "controller.quorum.bootstrap.servers": "", "listener.name.controller.ssl.client.auth": "",
	} {
		if got[key] != want {
			t.Errorf("%s is %q, want %q", key, got[key], want)
		}
	}
}

// A broker with a metadata.log.dir and two log directories is interrupted between the removals of its two markers.
func TestSeveralDirectories(t *testing.T) {
	f := newFixture(t)
	meta := f.read("1/data/meta.properties")
	f.write("1/metadata/meta.properties", meta)
	f.write("1/data2/meta.properties", meta+"directory.id=ZUDE4yzYTTGfyvVMYrCnNg\n")
	f.write("1/data2/"+cleanShutdownFile, f.read("1/data/"+cleanShutdownFile))
	f.ok(os.Rename(f.path("1/data/"+metadataLogName), f.path("1/metadata/"+metadataLogName)))
	f.opt.From, f.opt.To = append(f.opt.From, f.path("1/data2")), append(f.opt.To, f.path("jocko-1b"))
	f.append("1/server.properties", string(config.FormatProperties(config.Map{
		"log.dirs": strings.Join(f.opt.From, ","), "metadata.log.dir": f.path("1/metadata"),
	})))
	f.write("jocko-1/"+commitlog.ImportMarker, f.run(f.opt).markerText())
	static, err := readProperties(f.run(f.opt).Config)
	f.ok(err)
	if static["log.dirs"] != strings.Join(f.opt.To, ",") || static["metadata.log.dir"] != "" {
		t.Errorf("got config %v", static)
	}
}

func TestReferencesAreNotResolvedInTheNewConfig(t *testing.T) {
	t.Setenv("TOKEN_KEY", "secret")
	f := unpackFixture(t) // t.Setenv does not allow a parallel test
	f.append("1/server.properties", string(config.FormatProperties(config.Map{
		"config.providers": "env", "config.providers.env.class": "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
		"delegation.token.secret.key": "${env:TOKEN_KEY}",
	})))
	f.opt.Overrides = config.Map{"broker.rack": "${env:TOKEN_KEY}"}
	static, err := readProperties(f.run(f.opt).Config)
	f.ok(err)
	if static["delegation.token.secret.key"] != "${env:TOKEN_KEY}" || static["broker.rack"] != "${env:TOKEN_KEY}" {
		t.Errorf("got config %v", static)
	}
}
