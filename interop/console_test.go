package interop

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/ports"
	"github.com/travisjeffery/jocko/test/s3server"
	"github.com/travisjeffery/jocko/test/tier"
)

// hostileText attempts script injection, shell injection and a reversal of the text direction.
const hostileText = "<img src=x onerror=alert(1)>\"'</code><script>alert(2)</script>$(false)\u202egnp.exe"

// TestWebConsole runs the browser tests in js/console against the console of a three-node cluster with TLS, SCRAM and
// ACLs. With CONSOLE_SCREENSHOTS set to a directory, they save a picture of every view.
func TestWebConsole(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	registry := httptest.NewServer(http.HandlerFunc(serveAvroSchema))
	defer registry.Close()
	cluster, err := brokers.StartCluster(t.Context(), brokers.Jocko, 3, brokers.Options{
		Dir: t.TempDir(), Admin: true, TLS: true, Config: map[string]string{
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SASL_SSL", "sasl.enabled.mechanisms": "SCRAM-SHA-256",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users":           "User:admin;User:ANONYMOUS", "console.schema.registry.url": registry.URL,
			"default.replication.factor": "3", "offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "3",
			"transaction.state.log.replication.factor": "3", "transaction.state.log.num.partitions": "3",
			"share.coordinator.state.topic.replication.factor": "3", "share.coordinator.state.topic.num.partitions": "3",
			"group.initial.rebalance.delay.ms": "0", "group.streams.initial.rebalance.delay.ms": "0",
			"log.dir.capacity.bytes": "2000000000", "log.retention.check.interval.ms": "1000", "log.initial.task.delay.ms": "500",
			"log.retention.disk.usage.percent": "85",
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range cluster {
		t.Cleanup(b.Kill)
	}
	first, victim := cluster[0], cluster[2]
	f.connect(first.Addr)
	f.addUsers()
	f.addNumbers()
	f.addRecords()
	f.addClients()
	f.jocko("topic create words counts")
	streams := newWordCount(t, first.Addr, "words", "counts")
	streams.startInStreamsGroup(0)

	f.env = append(f.env, fmt.Sprint("VICTIM_ID=", f.findBrokerID(victim.Addr)), fmt.Sprint("VICTIM_PID=", victim.PID()))
	f.runBrowser("cluster.test.js", "CONSOLE_URL=http://"+first.AdminAddr+"/", "READ_ONLY_URL="+f.startConsole("--read-only"),
		"HOSTILE="+hostileText, "STREAMS_GROUP="+streams.id,
		"CLIENT_CONFIG="+writeTemp(t, "security.protocol=SSL\nssl.truststore.location="+first.Truststore()))
}

// TestWebConsoleAgainstKafka checks that `jocko console` needs nothing specific to Jocko.
func TestWebConsoleAgainstKafka(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	b, err := brokers.Start(t.Context(), brokers.Kafka, brokers.Options{
		Dir: t.TempDir(), Heap: "256m", Config: map[string]string{"offsets.topic.num.partitions": "1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)
	f.connect(b.Addr)
	f.addNumbers()
	f.runBrowser("kafka.test.js", "CONSOLE_URL="+f.startConsole())
}

// TestWebConsoleSchemas manages and uses the schemas of a broker's own registry.
func TestWebConsoleSchemas(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	b, err := brokers.Start(t.Context(), brokers.Jocko, brokers.Options{
		Dir: t.TempDir(), Admin: true, Config: map[string]string{"schema.registry.listener": "127.0.0.1:0"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)
	f.connect(b.Addr)
	f.runBrowser("schemas.test.js", "CONSOLE_URL=http://"+b.AdminAddr+"/", "READ_ONLY_URL="+f.startConsole("--read-only"),
		"HOSTILE="+hostileText)
}

// TestWebConsoleMirrors shows a mirror between two Jocko brokers.
func TestWebConsoleMirrors(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	source := startMirrorTarget(t, 1).addrs[0]
	f.connect(source)
	f.addNumbers()
	f.connect(startMirrorTarget(t, 1).addrs[0])
	f.runBrowser("mirrors.test.js", "CONSOLE_URL="+f.startConsole(), "SOURCE="+source)
}

// TestWebConsoleBackup restores topics from an online backup in a directory.
func TestWebConsoleBackup(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	bucket := t.TempDir()
	options := brokers.Options{Dir: t.TempDir(), Config: map[string]string{"remote.storage.url": "file://" + bucket}}
	f.connect(newMigration(t).start(brokers.Jocko, options).Addr)
	f.addNumbers()
	f.runBrowser("backup.test.js", "CONSOLE_URL="+f.startConsole(), "READ_ONLY_URL="+f.startConsole("--read-only"), "BUCKET="+bucket)
}

// TestWebConsoleBucketFaults replaces, trims and deletes topics while an S3 server refuses requests, and while it hangs.
func TestWebConsoleBucketFaults(t *testing.T) {
	if os.Getenv(s3server.ProgramEnv) == "" {
		t.Skipf("set %s to the path of SeaweedFS's program", s3server.ProgramEnv)
	}
	t.Parallel()
	f := newConsoleFixture(t)
	server := s3server.Run(t)
	proxy := startFaultyProxy(t, server.Addr)
	f.connect(newMigration(t).start(brokers.Jocko, brokers.Options{
		Dir: t.TempDir(), Env: s3server.ReadWrite.Env(),
		Config: map[string]string{"remote.storage.url": strings.Replace(server.URL("console"), server.Addr, proxy, 1)},
	}).Addr)
	f.runBrowser("bucket-faults.test.js", "CONSOLE_URL="+f.startConsole(), "FAULT_URL=http://"+proxy+"/fault")
}

// startFaultyProxy returns the address of a proxy for an S3 server. A request for /fault?kind=KIND&path=TEXT sets the fault, refuse or
// hang, of the requests whose path contains the text. Any other kind ends the fault, and the requests that hang then continue.
func startFaultyProxy(t *testing.T, serverAddr string) string {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: serverAddr})
	// The default handler would log each request that the broker has given up.
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	var fault atomic.Pointer[url.Values]
	fault.Store(new(url.Values))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/fault" {
			fault.Store(new(r.URL.Query()))
			return
		}
		has := func(kind string) bool {
			current := fault.Load()
			return current.Get("kind") == kind && strings.Contains(r.URL.Path, current.Get("path"))
		}
		for has("hang") && r.Context().Err() == nil && t.Context().Err() == nil {
			time.Sleep(20 * time.Millisecond)
		}
		if has("refuse") {
			w.Header().Set("Content-Type", "application/xml")
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, "<Error><Code>AccessDenied</Code><Message>Access Denied.</Message></Error>")
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

// TestWebConsoleSingleSignOn logs in through oidc-provider, in a broker's console and in `jocko console`. The provider's
// host name differs from theirs, so that its redirects are cross-site.
func TestWebConsoleSingleSignOn(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	embedded := fmt.Sprint("localhost:", ports.Free(t))
	standalone := fmt.Sprint("localhost:", ports.Free(t))
	port := fmt.Sprint(ports.Free(t))
	issuer := "http://127.0.0.1:" + port
	startDaemon(t, "oidc-provider", exec.Command("node", "js/oidc/provider.js", installNPM(t, "js/oidc", "oidc-provider"),
		port, "http://"+embedded+"/", "http://"+standalone+"/"))
	(&securedBroker{tokenURL: issuer + "/token"}).fetchToken(t, "orders") // waits for the provider
	broker, saslAddr := startSASLBroker(t, "SASL_PLAINTEXT", map[string]string{
		"sasl.enabled.mechanisms": "SCRAM-SHA-256,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url": issuer + "/jwks",
		"sasl.oauthbearer.expected.issuer": issuer, "sasl.oauthbearer.expected.audience": "kafka",
		"sasl.oauthbearer.groups.claim.name": "groups", "super.users": "User:ANONYMOUS;Group:admins",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "admin.listener": embedded,
		"console.oidc.client.id": "console", "console.oidc.client.secret": "console-secret",
		"console.oidc.scopes": "openid,kafka", "console.oidc.parameters": "resource=urn:kafka",
	})
	f.addr = broker.Addr
	f.jocko("topic create invoices salaries")
	f.jocko("acl create --allow-principal Group:billing --operation read --topic invoices")
	f.addr = saslAddr
	f.startConsole("--listen", standalone, "--login --oidc-issuer", issuer,
		"--oidc-client-id public-console --oidc-scopes openid,kafka --oidc-parameter resource=urn:kafka")
	f.runBrowser("sso.test.js", "ISSUER="+issuer, "CONSOLE_URL=http://"+embedded+"/", "STANDALONE_URL=http://"+standalone+"/")
}

// consoleFixture fills a cluster with the data that the browser tests expect.
type consoleFixture struct {
	t            *testing.T
	binary, addr string
	env          []string // of the browser tests
	client       *kgo.Client
}

func newConsoleFixture(t *testing.T) *consoleFixture {
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		tier.Missing(t, "chromium is not installed")
	}
	f := &consoleFixture{t: t}
	if f.binary, err = brokers.BuildJocko(t.Context()); err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	if err := os.Symlink(f.binary, filepath.Join(bin, "jocko")); err != nil {
		t.Fatal(err)
	}
	f.env = append(os.Environ(), "CHROMIUM="+chromium, "PATH="+bin+":"+os.Getenv("PATH"),
		"NODE_PATH="+filepath.Join(installNPM(t, "js/console", "console"), "node_modules"))
	return f
}

func (f *consoleFixture) connect(addr string) {
	f.addr, f.env = addr, append(f.env, "JOCKO_BOOTSTRAP="+addr)
	f.client = f.newClient(kgo.ProducerBatchMaxBytes(20<<20), kgo.ProducerBatchCompression(kgo.NoCompression()))
}

func (f *consoleFixture) newClient(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(f.addr))...)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(cl.Close)
	return cl
}

func (f *consoleFixture) command(args string) *exec.Cmd {
	return exec.Command(f.binary, append(strings.Fields(args), "--bootstrap", f.addr, "--timeout", "60s")...)
}

func (f *consoleFixture) jocko(args string) {
	f.t.Helper()
	output(f.t, f.command(args), "")
}

func (f *consoleFixture) produce(topic string, records ...*kgo.Record) {
	f.t.Helper()
	for _, r := range records {
		r.Topic = topic
	}
	if err := f.client.ProduceSync(f.t.Context(), records...).FirstErr(); err != nil {
		f.t.Fatal(err)
	}
}

func (f *consoleFixture) addUsers() {
	for _, user := range []string{"admin", "reader"} {
		output(f.t, f.command("user create --password-file - "+user), user+"-secret")
	}
	f.jocko("acl create --allow-principal reader --operation read --topic numbers")
}

// addNumbers adds a topic whose record N is N minutes into 2020, and a group that has read 20 of its 120 records.
func (f *consoleFixture) addNumbers() {
	f.jocko("topic create numbers --partitions 1 --config retention.ms=-1")
	var records []*kgo.Record
	for i := range 120 {
		records = append(records, &kgo.Record{Value: fmt.Append(nil, "number ", i), Timestamp: time.Date(2020, 1, 1, 0, i, 0, 0, time.UTC)})
	}
	f.produce("numbers", records...)
	offsets := kadm.Offsets{"numbers": {0: {Topic: "numbers", At: 20, LeaderEpoch: -1}}}
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) { // until the coordinator is loaded
		if err := kadm.NewClient(f.client).CommitAllOffsets(f.t.Context(), "billing", offsets); err == nil {
			return
		} else if time.Now().After(deadline) {
			f.t.Fatal(err)
		}
	}
}

func (f *consoleFixture) addRecords() {
	f.jocko("topic create orders clicks --partitions 3")
	f.jocko("topic create formats payments --partitions 1")
	f.jocko("topic create archive --partitions 1 --replicas 1 --config max.message.bytes=20MB")
	f.jocko("topic create logs --partitions 1 --config segment.bytes=1MiB --config retention.topic.bytes=3MB")
	for i := range 200 {
		f.produce("orders", &kgo.Record{
			Key: fmt.Appendf(nil, "customer-%d", i%17), Timestamp: time.Now().Add(time.Duration(i-200) * time.Minute),
			Value: fmt.Appendf(nil, `{"order":%d,"status":"paid","total":%d.90,"currency":"EUR"}`, 1000+i, i*7%90),
		})
	}
	for range 12 {
		f.produce("logs", &kgo.Record{Value: make([]byte, 600_000)})
	}
	f.produce("archive", &kgo.Record{Value: bytes.Repeat([]byte("0123456789"), 1_000_000)})
	f.produce("archive", &kgo.Record{Value: []byte("end")}) // a throttle delays a move only after its first batch
	hostile := []byte(hostileText)
	avro := append(binary.AppendVarint([]byte{0, 0, 0, 0, 1}, 1<<53+1), "\x06Ada"...)
	f.produce("formats",
		&kgo.Record{Value: []byte{}},
		&kgo.Record{Key: []byte{}},
		&kgo.Record{
			Key: []byte("json"), Value: []byte(`{"id":9223372036854775807,"price":1.10,"tags":[]}`),
			Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte("4bf92f35")}, {Key: "null"}},
		},
		&kgo.Record{Key: []byte("binary"), Value: []byte{0xff, 0, 'A'}},
		&kgo.Record{Key: []byte("avro"), Value: avro},
		&kgo.Record{Key: hostile, Value: hostile, Headers: []kgo.RecordHeader{{Key: hostileText, Value: hostile}}},
	)
}

// serveAvroSchema is a schema registry with the schema of the Avro record in addRecords.
func serveAvroSchema(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/schemas/ids/1" {
		http.Error(w, `{"error_code":40401,"message":"not found"}`, http.StatusNotFound)
		return
	}
	_ = json.NewEncoder(w).Encode(map[string]string{
		"schema": `{"type":"record","name":"User","fields":[{"name":"id","type":"long"},{"name":"name","type":"string"}]}`,
	})
}

// addClients starts a slow producer, members of a classic, a consumer and a share group, and two open transactions.
func (f *consoleFixture) addClients() {
	ctx := f.t.Context()
	go func() {
		for i := 0; ctx.Err() == nil; i++ {
			for range 5 + i/8%5 + i%3 {
				f.client.TryProduce(ctx, &kgo.Record{Topic: "clicks", Value: []byte(`{"page":"/pricing"}`)}, nil)
			}
			time.Sleep(400 * time.Millisecond)
		}
	}()
	f.newClient(kgo.ConsumerGroup(hostileText), kgo.ClientID(hostileText), kgo.ConsumeTopics("orders"))
	f.newClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
	reader := f.command("consume clicks --group analytics --group-protocol consumer --format %k --command-config " + writeTemp(f.t, "client.id=clicks-reader"))
	startDaemon(f.t, "analytics", reader)
	for _, id := range []string{"via-console", "via-command"} {
		cl := f.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute))
		if err := cl.BeginTransaction(); err != nil {
			f.t.Fatal(err)
		}
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "payments"}).FirstErr(); err != nil {
			f.t.Fatal(err)
		}
	}
}

// startConsole runs `jocko console` and returns its URL.
func (f *consoleFixture) startConsole(flags ...string) string {
	d := startDaemon(f.t, "console", f.command("console --listen 127.0.0.1:0 "+strings.Join(flags, " ")))
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if _, printed, ok := strings.Cut(d.text(), " is at "); ok {
			return strings.TrimSpace(printed)
		}
	}
	f.t.Fatal("jocko console did not start")
	return ""
}

func (f *consoleFixture) runBrowser(script string, env ...string) {
	ctx, cancel := context.WithTimeout(f.t.Context(), 14*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", "--test-reporter=spec", filepath.Join("js/console", script))
	cmd.Env, cmd.Stdout, cmd.Stderr = append(f.env, env...), f.t.Output(), f.t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // lets Playwright stop the browser
	if err := cmd.Run(); err != nil {
		f.t.Error(err)
	}
}
