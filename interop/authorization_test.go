package interop

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/authz"
	"github.com/travisjeffery/jocko/test/ports"
)

// TestMinimalACLs runs each kind of application as a user that has only the ACLs in docs/reference/security.md.
func TestMinimalACLs(t *testing.T) {
	t.Parallel()
	b := startWithSASL(t, brokers.Jocko, authz.Config("producer", "consumer", "transactions", "streams", "connect"))
	addr := b.SASLAddr
	for _, topic := range []string{"orders", "invoices", "lines", "counts", "events"} {
		if err := wire.CreateTopic(t.Context(), b.Addr, topic, 1, nil); err != nil {
			t.Fatal(err)
		}
	}
	for user, section := range map[string]string{
		"producer": "Producer", "consumer": "Consumer", "transactions": "Transactions", "streams": "Kafka Streams",
		"connect": "Kafka Connect",
	} {
		grantDocumentedACLs(t, b.Addr, user, section)
	}
	t.Cleanup(func() { // some clients tolerate a denial
		log, err := os.ReadFile(b.LogFile())
		if denial := regexp.MustCompile(`.*authorization denied.*`).Find(log); denial != nil || err != nil {
			t.Errorf("%s (%v)", denial, err)
		}
	})
	t.Run("clients", func(t *testing.T) { testClientACLs(t, addr) })
	t.Run("streams", func(t *testing.T) {
		w := newWordCount(t, b.Addr, "lines", "counts")
		w.id, w.addr = "wordcount", addr
		settings := []string{"repartition.purge.interval.ms=100"}
		for k, v := range javaLogin("streams") {
			settings = append(settings, k+"="+v)
		}
		w.start("wordcount", settings...)
		w.write(100)
		w.read(w.words)
		w.checkCounts()
	})
	t.Run("connect", func(t *testing.T) { testConnectACLs(t, addr) })
	t.Run("acls tool", func(t *testing.T) {
		acls := func(args string) string {
			return tool(t, "", "acls", strings.Fields("--bootstrap-server "+b.Addr+" "+args)...)
		}
		const binding = "--deny-principal User:tool --deny-host 10.0.0.0/8 --operation READ --topic ord --resource-pattern-type prefixed"
		const entry = "principal=User:tool, host=10.0.0.0/8, operation=READ, permissionType=DENY"
		acls("--add " + binding)
		contains(t, acls("--list --topic orders --resource-pattern-type match"), entry,
			"principal=User:producer, host=*, operation=WRITE, permissionType=ALLOW")
		acls("--remove --force " + binding)
		if out := acls("--list"); strings.Contains(out, entry) || !strings.Contains(out, "User:connect") {
			t.Errorf("after the removal:\n%s", out)
		}
	})
}

// aclRow matches the resource type, name and operations in a row of the documentation's tables.
var aclRow = regexp.MustCompile("(?m)^\\| ([A-Z_]+) \\| `(.+?)` \\| (.+?) \\|")

// grantDocumentedACLs gives a user the ACLs in one section of the documentation.
func grantDocumentedACLs(t *testing.T, addr, user, section string) {
	page, err := os.ReadFile("../docs/reference/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "\n### "+section+"\n")
	text, _, _ = strings.Cut(text, "\n#")
	request := kmsg.NewPtrCreateACLsRequest()
	for _, row := range aclRow.FindAllStringSubmatch(text, -1) {
		for name := range strings.SplitSeq(row[3], ", ") {
			c := kmsg.CreateACLsRequestCreation{
				ResourceName: row[2], ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: "User:" + user,
				Host: "*", PermissionType: kmsg.ACLPermissionTypeAllow,
			}
			if prefix, ok := strings.CutSuffix(row[2], "*"); ok {
				c.ResourceName, c.ResourcePatternType = prefix, kadm.ACLPatternPrefixed
			}
			c.ResourceType, _ = kmsg.ParseACLResourceType(row[1]) // the broker rejects unknown values
			c.Operation, _ = kmsg.ParseACLOperation(name)
			request.Creations = append(request.Creations, c)
		}
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	response, err := request.RequestWith(t.Context(), cl)
	if err != nil || len(response.Results) == 0 {
		t.Fatalf("%s: %+v, %v", section, response, err)
	}
	for _, r := range response.Results {
		if r.ErrorCode != 0 {
			t.Fatalf("%s: %s", section, *r.ErrorMessage)
		}
	}
}

// javaLogin returns the settings with which a Java client authenticates as user.
func javaLogin(user string) map[string]string {
	return map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
		"sasl.jaas.config": fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;",
			user, authz.Password),
	}
}

func testClientACLs(t *testing.T, addr string) {
	ctx := t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	as := func(user string, opts ...kgo.Opt) []kgo.Opt {
		return append(opts, kgo.SeedBrokers(addr), kgo.SASL(plain.Auth{User: user, Pass: authz.Password}.AsMechanism()))
	}
	producer, err := kgo.NewClient(as("producer")...)
	check(err)
	defer producer.Close()
	check(producer.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr())

	consumer, err := kgo.NewClient(as("consumer", kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))...)
	check(err)
	defer consumer.Close()
	check(consumer.PollFetches(ctx).Err())
	check(consumer.CommitUncommittedOffsets(ctx))

	session, err := kgo.NewGroupTransactSession(as("transactions", kgo.ConsumerGroup("invoicing"),
		kgo.ConsumeTopics("orders"), kgo.TransactionalID("invoicing-1"))...)
	check(err)
	defer session.Close()
	check(session.PollFetches(ctx).Err())
	check(session.Begin())
	check(session.ProduceSync(ctx, &kgo.Record{Topic: "invoices"}).FirstErr())
	if committed, err := session.End(ctx, kgo.TryCommit); !committed {
		t.Fatal("transaction not committed: ", err)
	}
}

func testConnectACLs(t *testing.T, addr string) {
	restAddr := ports.FreeAddr(t)
	config := workerConfig(addr, "workers", restAddr)
	maps.Copy(config, map[string]string{"group.id": "workers", "session.timeout.ms": "60000"})
	for _, prefix := range []string{"", "producer.", "consumer.", "admin."} {
		for k, v := range javaLogin("connect") {
			config[prefix+k] = v
		}
	}
	startTool(t, "worker", "connect-distributed", writeProperties(t, config))
	in, out := filepath.Join(t.TempDir(), "in"), filepath.Join(t.TempDir(), "out")
	want := appendLines(t, in, 0, 10)
	putConnector(t, restAddr, "import", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
		"file":            in, "topic": "events", "exactly.once.support": "required",
	})
	putConnector(t, restAddr, "export", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector",
		"file":            out, "topics": "events", "consumer.override.isolation.level": "read_committed",
	})
	waitFile(t, out, want)
}
