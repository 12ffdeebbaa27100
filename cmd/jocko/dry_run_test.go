package main

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// commandsWithoutDryRun are the commands that change nothing, apart from the services and man, which is for packagers.
var commandsWithoutDryRun = []string{
	"acl check", "acl list", "api-versions", "backup export", "backup list", "backup status", "backup verify",
	"broker list", "broker safe-to-stop", "client list", "cluster describe",
	"cluster health", "cluster moves", "config describe", "config get", "connector list", "console", "debug bundle", "dev", "doctor",
	"dump-log", "dump-metadata",
	"explain broker", "explain disk", "explain topic", "export", "group describe", "group lag", "group list", "health", "log-dirs",
	"mirror list", "mirror status", "mirror verify", "offline-backup verify",
	"partition list", "partition offsets", "perf consume", "profile list", "quarantine list", "quota list",
	"schema check", "schema diff", "schema get", "schema list", "server",
	"simulate", "token list", "topic describe", "topic list", "txn describe", "txn describe-producers", "txn find-hanging",
	"txn list", "user list", "version",
}

// dryRunCase has command lines for one command, in the cluster of newDryRunFixture.
type dryRunCase struct {
	command string
	// accepted are arguments that succeed, or "-" if there are none on a single broker; see testdata/cluster for those.
	accepted string
	// rejected are arguments that fail.
	rejected []string
	// readerMay is set if the user "reader", who may describe everything, is not rejected for a lack of permission.
	readerMay bool
	// apply is the flag that the real command needs.
	apply string
}

// dryRunCases are ordered so that the accepted arguments of all of them can be applied in sequence.
var dryRunCases = []dryRunCase{
	{command: "topic create", accepted: "new", rejected: []string{"orders", "big -r 3", "bad/name"}},
	{command: "topic alter", accepted: "orders -p 4 -c retention.ms=1d --yes", rejected: []string{"orders -p 1", "orders -r 3", "mirrored -p 9"}},
	{command: "config set", accepted: "topic orders segment.ms=1d", rejected: []string{"topic orders segment.ms=x", "topic mirrored retention.ms=1h"}},
	{command: "config unset", accepted: "topic orders max.message.bytes", rejected: []string{"topic none retention.ms"}},
	{command: "produce", accepted: "created input", rejected: []string{"small input", "compacted input", "orders input -p 9 --value-format none", "a/b input", "mirrored input"}},
	{command: "topic produce", accepted: "orders input --value-format none"},
	{command: "topic copy", accepted: "orders copied", rejected: []string{
		"none copied", "orders tiny", "orders compacted", "orders mirrored", "orders big --replicas 3", "orders --to-file input", "--from-file input other",
	}},
	{command: "perf produce", accepted: "orders -n 1", rejected: []string{"small -n 1", "mirrored -n 1"}},
	{command: "perf latency", accepted: "orders -n 1"},
	{command: "consume", accepted: "orders --exit -g new", rejected: []string{"none --exit -g new"}},
	{command: "topic consume", accepted: "orders --exit -g idle"},
	{command: "group reset-offsets", accepted: "idle --topic orders --to-earliest", rejected: []string{"busy --topic orders --to-latest"}, apply: "--execute"},
	{command: "group seek", accepted: "idle --to end", rejected: []string{"none --to end"}},
	{command: "group delete-offsets", accepted: "idle --topic orders-0", rejected: []string{"busy --topic orders", "none --topic orders", "idle --topic orders:9"}},
	{command: "group delete", accepted: "idle", rejected: []string{"busy", "none"}},
	{command: "txn abort", accepted: "hanging-0 --start-offset 0", rejected: []string{"hanging-0 --start-offset 5"}},
	{command: "txn force-terminate", accepted: "open", rejected: []string{"none"}, readerMay: true},
	{command: "records trim", accepted: "orders-0 --before 1", rejected: []string{
		"orders-0 --before 99", "compacted --before 0", "mirrored --before 0", "__consumer_offsets --before 0 --force",
	}},
	{command: "partition move", accepted: "orders-0 --to 1", rejected: []string{"orders-0 --to 7"}},
	{command: "partition move-dir", accepted: "orders --broker 1 --to $WORK/data/b", rejected: []string{"orders --broker 1 --to /none"}},
	{command: "partition elect", accepted: "--all", rejected: []string{"none"}, readerMay: true},
	{command: "partition recover", accepted: "orders-0", rejected: []string{"orders-9"}},
	{command: "quarantine remove", accepted: "--all", rejected: []string{"none"}, readerMay: true},
	{command: "topic delete", accepted: "small", rejected: []string{"none"}},
	{command: "cluster rebalance", accepted: "--unpin"},
	{command: "cluster upgrade", accepted: "", rejected: []string{"--feature group.version=99"}, readerMay: true},
	{command: "cluster voters", accepted: "-", rejected: []string{"--add 1", "--remove 1", "--add 7"}},
	{command: "cluster remove", accepted: "-", rejected: []string{"1 --force", "7"}},
	{command: "broker maintenance", accepted: "1 --end", rejected: []string{"7"}},
	{command: "broker decommission", accepted: "-", rejected: []string{"1", "7"}},
	{command: "mirror create", accepted: "new --from $SOURCE --include later", rejected: []string{"old --from $SOURCE", "new --source-config none.properties"}},
	{command: "mirror alter", accepted: "old --rate-limit 1MB", rejected: []string{"old --include (", "none --adopt"}},
	{command: "mirror pause", accepted: "old", rejected: []string{"none"}},
	{command: "mirror resume", accepted: "old", rejected: []string{"none"}},
	{command: "mirror dismiss", accepted: "old", rejected: []string{"none"}},
	{command: "mirror promote", accepted: "old --force --yes", rejected: []string{"none"}},
	{command: "mirror delete", accepted: "old --delete-topics --yes", rejected: []string{"old", "none"}},
	{command: "acl create", accepted: "--allow-principal bob --producer --topic orders"},
	{command: "acl delete", accepted: "--principal carol"},
	{command: "quota set", accepted: "--user bob producer_byte_rate=1MB", rejected: []string{"--ip 10.0.0.1 producer_byte_rate=1"}},
	{command: "quota unset", accepted: "--user carol producer_byte_rate"},
	{command: "schema register", accepted: "orders-value long.avsc", rejected: []string{"orders-value string.avsc", "new input --type avro"}},
	{command: "schema config", accepted: "orders-value --compatibility full", rejected: []string{"orders-value --mode import"}},
	{command: "schema delete", accepted: "orders-value --version 1", rejected: []string{"none", "orders-value --version 9"}},
	{command: "apply", accepted: "valid.yaml", rejected: []string{"invalid.yaml", "input"}},
	{command: "user create", accepted: "bob --write-config bob.properties", rejected: []string{"carol", "dave --write-config input"}},
	{command: "user set-password", accepted: "carol", rejected: []string{"none"}},
	{command: "user delete", accepted: "carol", rejected: []string{"none"}},
	{command: "token create", accepted: "", rejected: []string{"--renewer Group:g"}, readerMay: true},
	{command: "token renew", accepted: "$TOKEN", rejected: []string{"none"}},
	{command: "token expire", accepted: "$TOKEN", rejected: []string{"none"}},
	{command: "profile save", accepted: "new", rejected: []string{"x --tls-ca none"}, readerMay: true},
	{command: "profile use", accepted: "saved", rejected: []string{"none"}, readerMay: true},
	{command: "profile delete", accepted: "saved", rejected: []string{"none"}, readerMay: true},
	{command: "security init", accepted: "localhost --dir generated", rejected: []string{"localhost", "localhost --dir none/below"}, readerMay: true},
	{command: "security issue", accepted: "bob --out bob.pem", rejected: []string{"bob --out input", "bob --out none/bob.pem"}, readerMay: true},
	{command: "offline-backup create", accepted: "second --data stopped", rejected: []string{"first --data stopped", "third --data data/a"}, readerMay: true},
	{command: "offline-backup restore", accepted: "first --data restored", rejected: []string{"first --data stopped"}, readerMay: true},
	{command: "backup checkpoint", accepted: ""},
	{command: "backup restore", accepted: "--topic orders --as copy", rejected: []string{"--topic orders", "--topic none", "--topic orders --as a/b"}},
	{command: "backup abandon", accepted: "waiting --yes", rejected: []string{"orders --yes", "none --yes"}},
	{command: "backup accept-loss", accepted: "tiered --yes", rejected: []string{"orders", "none"}},
	{command: "backup expire", accepted: "--yes"},
	{command: "backup reset", accepted: "--yes"},
	{command: "quarantine metadata", accepted: "-", rejected: []string{"--data stopped --force --yes"}},
	{command: "cluster recover", accepted: "-", rejected: []string{"none"}, apply: "--execute"},
	{command: "import kafka", accepted: "-", rejected: []string{"--from stopped --to imported"}},
}

// TestEveryChangeHasDryRun keeps a new command from changing state without --dry-run and a test of it.
func TestEveryChangeHasDryRun(t *testing.T) {
	_ = walkManCommands(newRoot(), func(cmd *cobra.Command) error {
		name := strings.TrimPrefix(cmd.CommandPath(), "jocko ")
		hasFlag := cmd.Flags().Lookup(dryRunFlag) != nil
		switch {
		case cmd.HasSubCommands() || !cmd.Runnable():
		case hasFlag == slices.Contains(commandsWithoutDryRun, name):
			t.Errorf("%s must either call addDryRunFlag or, if it changes nothing, be in commandsWithoutDryRun", name)
		case hasFlag && !slices.ContainsFunc(dryRunCases, func(c dryRunCase) bool { return c.command == name }):
			t.Errorf("%s is missing from dryRunCases", name)
		case hasFlag && cmd.Flags().Lookup("watch") != nil && name != "cluster voters":
			t.Errorf("%s must not repeat a change with --watch", name)
		}
		return nil
	})
}

func TestDryRunChangesNothing(t *testing.T) {
	f := newDryRunFixture(t)
	before := f.snapshot()
	for _, c := range dryRunCases {
		if c.accepted == "-" {
			continue
		}
		if r := f.run("admin", c.command, c.accepted, "--dry-run"); r.code != exitOK || r.stdout == "" {
			t.Errorf("want success and a plan: %v", r)
		}
	}
	if after := f.snapshot(); !slices.Equal(after, before) {
		without := func(lines, others []string) []string {
			return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(others, line) })
		}
		t.Fatalf("dry runs changed\n%s\nto\n%s", without(before, after), without(after, before))
	}
}

// TestDryRunPredictsOutcome checks that the real commands succeed and fail as their dry runs do.
func TestDryRunPredictsOutcome(t *testing.T) {
	tier.Integration(t)
	f := newDryRunFixture(t)
	for _, c := range dryRunCases {
		for _, args := range c.rejected {
			f.expectRejection("admin", c, args)
		}
		if c.accepted != "-" && !c.readerMay {
			f.expectRejection("reader", c, c.accepted)
		}
	}
	for _, c := range dryRunCases {
		if c.accepted == "-" {
			continue
		}
		for _, flag := range []string{"--dry-run", c.apply} {
			if r := f.run("admin", c.command, c.accepted, flag); r.code != exitOK {
				t.Errorf("want success: %v", r)
			}
		}
	}
}

// dryRunFixture is a broker with one of everything that commands change, and a working directory with files.
type dryRunFixture struct {
	t   *testing.T
	adm client.Client
}

func newDryRunFixture(t *testing.T) *dryRunFixture {
	work := t.TempDir()
	t.Chdir(work)
	for _, variable := range []string{"WORK", "HOME", "XDG_CONFIG_HOME", "AppData"} {
		t.Setenv(variable, work)
	}
	jockotest.Start(t, jockotest.Dir(filepath.Join(work, "stopped"))).Stop()
	b := jockotest.Start(t, jockotest.Dir(filepath.Join(work, "data", "a")+","+filepath.Join(work, "data", "b")),
		jockotest.SchemaRegistry(), jockotest.Authorizer("User:admin"), jockotest.User("admin", "secret"), jockotest.User("reader", "secret"),
		jockotest.Config("delegation.token.secret.key", "a key for the tokens of this test"),
		jockotest.Config("offsets.topic.num.partitions", "1"), jockotest.Config("transaction.state.log.num.partitions", "1"),
		jockotest.Config("remote.storage.url", fileURL(filepath.Join(work, "bucket"))), jockotest.Config("log.retention.check.interval.ms", "200"),
		jockotest.Config("group.initial.rebalance.delay.ms", "0"))
	t.Setenv(bootstrapEnv, b.Addr())
	source := jockotest.Start(t)
	t.Setenv("SOURCE", source.Addr())
	connect := func(opts ...kgo.Opt) *kgo.Client {
		login := kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha256Mechanism())
		wire, err := kgo.NewClient(append(append(envelope.Enable(), opts...), kgo.SeedBrokers(b.Addr()), login)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(wire.Close)
		return wire
	}
	f := &dryRunFixture{t, client.Wrap(connect())}

	files := map[string]string{"input": strings.Repeat("x", 200) + "\n"}
	for _, kind := range []string{"int", "long", "string"} {
		files[kind+".avsc"] = `"` + kind + `"`
	}
	files["invalid.yaml"] = "topics: [{name: declared}, {name: wide, replicas: 3}]"
	files["valid.yaml"] = `
topics: [{name: declared}, {name: compacted, partitions: 2, configs: {segment.ms: 1d}}]
schemas: [{subject: declared-value, file: int.avsc, compatibility: none}]
users: [{name: erin, password: "${env:WORK}"}]
acls: [{principal: erin, operations: [producer], topic: declared}]
quotas: [{user: erin, limits: {producer_byte_rate: 1MB}}]`
	for _, user := range []string{"admin", "reader"} {
		files[user] = "security.protocol=SASL_PLAINTEXT\nsasl.username=" + user + "\nsasl.password=secret\n"
	}
	for name, text := range files {
		f.check(os.WriteFile(name, []byte(text), 0o600))
	}
	if r := f.run("", "topic create mirrored later -b $SOURCE"); r.code != exitOK {
		t.Fatal(r)
	}
	for _, line := range []string{
		"topic create orders -p 2 -c max.message.bytes=100000", "topic create hanging waiting", "topic create small -c max.message.bytes=150",
		"topic create tiny -c max.message.bytes=70", // Compression fits a record into the topic small.
		"topic create compacted -c cleanup.policy=compact", "produce orders input input -p 0",
		"topic create tiered -c remote.storage.enable=true -c local.retention.ms=1",
		"group reset-offsets idle --topic orders --to-offset 1 --execute",
		"acl create --allow-principal reader --operation describe,describe-configs --cluster --topic * --group * --transactional-id *",
		"acl create --allow-principal carol --producer --topic orders", "quota set --user carol producer_byte_rate=1MB",
		"schema register orders-value int.avsc", "mirror create old --from $SOURCE --include mirrored",
		"user create carol", "profile save saved", "security init localhost", "offline-backup create first --data stopped", "backup checkpoint",
	} {
		if r := f.run("admin", line); r.code != exitOK {
			t.Fatal(r)
		}
	}
	token, err := f.adm.CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
	f.check(err)
	t.Setenv("TOKEN", "-- "+token.TokenID) // an ID may start with a dash

	producer := connect(kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	f.check(producer.BeginTransaction())
	f.check(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "hanging", Value: []byte("x")}).FirstErr())

	// A deleted topic waits for the backup while a transaction is open in it.
	producer = connect(kgo.TransactionalID("unending"), kgo.TransactionTimeout(10*time.Minute))
	f.check(producer.BeginTransaction())
	f.check(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "waiting"}).FirstErr())
	_, err = f.adm.DeleteTopic(t.Context(), "waiting")
	f.check(err)
	for deadline := time.Now().Add(30 * time.Second); !strings.Contains(f.run("admin", "backup status").stdout, "still open"); {
		if time.Now().After(deadline) {
			t.Fatal("the status does not show why the deleted topic waits")
		}
		time.Sleep(10 * time.Millisecond)
	}

	member := connect(kgo.ConsumerGroup("busy"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	f.check(member.PollRecords(t.Context(), 1).Err())
	return f
}

func (f *dryRunFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// commandResult is the outcome of a command line.
type commandResult struct {
	line, stdout, stderr string
	code                 int
}

func (r commandResult) String() string {
	return fmt.Sprintf("%s: exit code %d\n%s%s", r.line, r.code, r.stdout, r.stderr)
}

// run runs a command as a user. The flags go before the arguments, which may follow "--".
func (f *dryRunFixture) run(user, command string, argsAndFlags ...string) commandResult {
	f.t.Setenv(commandConfigEnv, user)
	slices.Reverse(argsAndFlags)
	line := os.ExpandEnv(command + " " + strings.Join(argsAndFlags, " "))
	var stdout, stderr bytes.Buffer
	code := run(strings.Fields(line), strings.NewReader(""), &stdout, &stderr)
	return commandResult{user + ": " + line, stdout.String(), stderr.String(), code}
}

// expectRejection checks that a command line fails with and without --dry-run.
func (f *dryRunFixture) expectRejection(user string, c dryRunCase, args string) {
	f.t.Helper()
	for _, flag := range []string{"--dry-run", c.apply} {
		if r := f.run(user, c.command, args, flag); r.code != exitError {
			f.t.Errorf("want a rejection: %v", r)
		}
	}
}

// snapshot describes the state of the cluster and of the working directory in lines. Every change to the cluster extends its
// metadata log or one of its partitions, trims a partition, or moves one to another directory.
func (f *dryRunFixture) snapshot() []string {
	ctx := f.t.Context()
	var text strings.Builder
	dump := f.run("admin", "dump-metadata data/a --json")
	if dump.code != exitOK {
		f.t.Fatal(dump)
	}
	for line := range strings.Lines(dump.stdout) {
		// The broker reports the directories of new partitions with these in the background.
		if !strings.Contains(line, "PartitionChangeRecord") {
			text.WriteString(line)
		}
	}
	partitions, err := client.ListPartitions(ctx, f.adm)
	f.check(err)
	fmt.Fprintln(&text, partitions)
	dirs, err := client.DescribeLogDirs(ctx, f.adm, nil, nil)
	f.check(err)
	for _, d := range dirs {
		fmt.Fprintln(&text, d.Dir, d.Partitions)
	}
	starts, err := f.adm.ListStartOffsets(ctx)
	f.check(err)
	fmt.Fprintln(&text, starts)
	f.check(filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path == "data":
			return filepath.SkipDir // the running broker writes checkpoints
		case d.IsDir():
			fmt.Fprintln(&text, path)
			return nil
		}
		data, err := os.ReadFile(path)
		fmt.Fprintln(&text, path, crc32.ChecksumIEEE(data))
		return err
	}))
	return slices.Collect(strings.Lines(text.String()))
}
