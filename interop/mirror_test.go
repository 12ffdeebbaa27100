package interop

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestLiveMirrorWithKills mirrors three Kafka brokers to three Jocko nodes under load, while brokers of both are killed.
// After the promotion, the applications continue with only a new bootstrap address.
func TestLiveMirrorWithKills(t *testing.T) {
	tier.Integration(t)
	source := startMigration(t, brokers.ServerJars, 3)
	from := strings.Join(source.addrs, ",")
	target := startMirrorTarget(t, 3)
	to := strings.Join(target.addrs, ",")

	payments := newLedger(t, from, mirrorPartitions, kgo.ReadCommitted(), func() {})
	writeWithNewProducers(payments)
	consumed := map[string]map[position]string{"classic": {}, "consumer": {}}
	resumeJavaGroups(payments, consumed)
	target.mirror("create", "--from", from)

	source.createTopic("compacted", 1, "cleanup.policy=compact", "segment.ms=2000", "min.cleanable.dirty.ratio=0.01")
	words := newWordCount(t, from, newReplicatedTopic(t, from, 2), newReplicatedTopic(t, from, 2))
	streamsSettings := []string{"session.timeout.ms=10000", "heartbeat.interval.ms=500", "transaction.timeout.ms=60000"}
	streams := words.start("before", streamsSettings...)
	words.write(100)
	words.read(words.words)

	loading, stopLoad := context.WithCancel(source.ctx)
	var load sync.WaitGroup
	defer load.Wait()
	defer stopLoad()
	var table map[string]string
	load.Go(func() { writeTransactions(loading, payments) })
	load.Go(func() { table = source.updateTable(loading, "compacted") })
	for i := range 3 {
		words.write(100)
		source.nodes[i].Kill()
		target.nodes[i].Kill()
		source.must(source.nodes[i].Restart(source.ctx))
		target.must(target.nodes[i].Restart(target.ctx))
		awaitFullISR(t, source.addrs)
		awaitFullISR(t, target.addrs)
		words.read(words.words)
		t.Log(target.mirror("verify"))
	}
	stopLoad()
	load.Wait()
	target.expectFailure([]string{"promote"}, words.id)
	source.must(streams.Stop())
	resumeJavaGroups(payments, consumed)
	// This leaves a backlog for each application.
	writeWithNewProducers(payments)
	words.write(100)

	t.Log(target.mirror("promote", "--wait", "2m"))
	t.Log(target.mirror("verify"))
	for _, b := range source.nodes {
		b.Kill()
	}

	payments.addrs = to
	writeWithNewProducers(payments)
	briefly, cancel := context.WithTimeout(target.ctx, 3*time.Second)
	defer cancel()
	writeTransactions(briefly, payments)
	resumeJavaGroups(payments, consumed)
	payments.checkWritten(readTopic(t, to, payments.topic, payments.level), true)
	if got := target.readTable("compacted"); len(table) == 0 || !maps.Equal(got, table) {
		t.Errorf("the compacted topic holds %v, want %v", got, table)
	}
	words.connect(to)
	words.start("after", streamsSettings...)
	words.write(100)
	words.read(words.words)
	words.checkCounts()
	t.Logf("%d payments sent, %d committed; %d words", payments.sent, len(payments.acked), words.words)
}

const mirrorPartitions = 3

// writeWithNewProducers writes one record with each of many producers. Both clusters allocate the same producer IDs, so a
// promoted partition that kept the source's IDs would drop some of these records as duplicates.
func writeWithNewProducers(l *ledger) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), migrationTimeout)
	defer cancel()
	for range 12 {
		cl := newClient(l.t, l.addrs)
		r, err := cl.ProduceSync(ctx, &kgo.Record{Topic: l.topic, Value: []byte(strconv.Itoa(l.sent))}).First()
		cl.Close()
		if err != nil {
			l.t.Fatal(err)
		}
		if earlier, ok := l.acked[position{r.Partition, r.Offset}]; ok {
			l.t.Fatalf("value %s was acknowledged at offset %d, which holds %s", r.Value, r.Offset, earlier)
		}
		l.sent++
		l.ack(r.Partition, r.Offset, string(r.Value))
	}
}

// writeTransactions writes overlapping transactions of two producers until ctx ends, and aborts every third. Only
// committed records count as acknowledged.
func writeTransactions(ctx context.Context, l *ledger) {
	var producers [2]*kgo.Client
	for i := range producers {
		producers[i] = clientOf(l.t, l.addrs, kgo.TransactionalID(fmt.Sprint("payer-", i)), kgo.TransactionTimeout(migrationTimeout),
			kgo.RetryTimeout(migrationTimeout), kgo.RequestRetries(1000), kgo.MetadataMinAge(100*time.Millisecond), retryEOF)
	}
	for round := 0; ctx.Err() == nil; round++ {
		if err := overlapTransactions(l, producers, round); err != nil {
			l.t.Errorf("round %d of transactions: %v", round, err)
			return
		}
		time.Sleep(10 * sendInterval)
	}
}

func overlapTransactions(l *ledger, producers [2]*kgo.Client, round int) error {
	ctx, cancel := context.WithTimeout(l.t.Context(), migrationTimeout)
	defer cancel()
	var written [2][]*kgo.Record
	for i, cl := range producers {
		for n := range int32(5 * mirrorPartitions) {
			written[i] = append(written[i], &kgo.Record{Topic: l.topic, Partition: n % mirrorPartitions, Value: []byte(strconv.Itoa(l.sent))})
			l.sent++
		}
		if err := cl.BeginTransaction(); err != nil {
			return err
		}
		if err := cl.ProduceSync(ctx, written[i]...).FirstErr(); err != nil {
			return err
		}
	}
	for i, cl := range producers {
		commits := (round+i)%3 != 0
		if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commits)); err != nil {
			return err
		}
		if commits {
			for _, r := range written[i] {
				l.ack(r.Partition, r.Offset, string(r.Value))
			}
		}
	}
	return nil
}

// resumeJavaGroups runs a consumer for each group protocol in consumed, until its group has received exactly the
// acknowledged records, each once. It then commits and leaves.
func resumeJavaGroups(l *ledger, consumed map[string]map[position]string) {
	t := l.t
	t.Helper()
	java := processGroups{javaClient(t, l.addrs)}
	for protocol, seen := range consumed {
		if err := java.join(protocol, protocol, l.topic, settings{"protocol": protocol, "isolation": "read_committed"}); err != nil {
			t.Fatal(err)
		}
		retryFor(t, migrationTimeout, func() error {
			records, err := java.read(protocol)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range records {
				at := position{r.partition, r.offset}
				if seen[at] != "" || r.value != l.acked[at] {
					t.Fatalf("group %s received %+v; it had received %q there, and %q was committed", protocol, r, seen[at], l.acked[at])
				}
				seen[at] = r.value
			}
			if len(seen) < len(l.acked) {
				return fmt.Errorf("group %s has received %d of %d records", protocol, len(seen), len(l.acked))
			}
			return nil
		})
		if err := errors.Join(java.commit(protocol), java.leave(protocol)); err != nil {
			t.Fatal(err)
		}
	}
}

// updateTable overwrites and deletes keys of a compacted topic until ctx ends, and returns their last values.
func (m *migration) updateTable(ctx context.Context, topic string) map[string]string {
	cl := m.client(retryEOF)
	table := map[string]string{}
	for i := 0; ctx.Err() == nil; i++ {
		r := &kgo.Record{Topic: topic, Key: []byte(key(i % 50)), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("v")}}}
		if i%7 != 0 {
			r.Value = []byte(strconv.Itoa(i))
		}
		if err := cl.ProduceSync(m.ctx, r).FirstErr(); err != nil {
			m.t.Errorf("update %d: %v", i, err)
			break
		}
		applyUpdate(table, r)
		time.Sleep(sendInterval)
	}
	return table
}

func (m *migration) readTable(topic string) map[string]string {
	records, err := m.readTopic(topic, kgo.ReadUncommitted())
	m.must(err)
	table := map[string]string{}
	for _, r := range records {
		applyUpdate(table, r)
	}
	return table
}

func applyUpdate(table map[string]string, r *kgo.Record) {
	if r.Value == nil {
		delete(table, string(r.Key))
		return
	}
	table[string(r.Key)] = string(r.Value)
}

// TestLiveMirrorFromZooKeeper mirrors Kafka 3.9 in ZooKeeper mode, with deleted, compacted and aborted records.
func TestLiveMirrorFromZooKeeper(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	source := newMigration(t)
	source.startOnZooKeeper()
	source.fill()
	target := startMirrorTarget(t, 1)
	t.Log(target.mirror("create", "--from", source.addrs[0]))
	target.expectSame("records", source.readContents(), target.readContents)
	contains(t, target.mirror("verify"), "12 offsets in or after open transactions")
	target.expectFailure([]string{"promote"}, "payments", "transaction")

	source.must(source.open.EndTransaction(source.ctx, kgo.TryCommit))
	t.Log(target.mirror("promote", "--wait", "1m"))
	target.expectSame("records", source.readContents(), target.readContents)
	contains(t, target.jocko("acl", "list"), "User:alice")
	contains(t, target.jocko("config", "describe", "topic", "orders"), rollBySegmentRecords)
	want, err := source.adm.FetchOffsets(source.ctx, "billing")
	source.check(want, err)
	got, err := target.adm.FetchOffsets(target.ctx, "billing")
	target.check(got, err)
	want.Each(func(o kadm.OffsetResponse) {
		if copied, _ := got.Lookup(o.Topic, o.Partition); copied.At != o.At {
			t.Errorf("got the committed offset %+v, want %+v", copied, o)
		}
	})
	target.write(target.cl, "orders", 0, 0, 1)
	target.mirror("verify")
}

// readContents is like readRecords without the leader epochs and producers, which a mirror replaces.
func (m *migration) readContents() []string {
	lines := m.readRecords()
	for i, line := range lines {
		where, rest, _ := strings.Cut(line, " epoch ")
		_, content, _ := strings.Cut(rest, " time ")
		lines[i] = where + " time " + content
	}
	return lines
}

// TestLiveMirrorFromSecuredKafka mirrors over SASL_SSL as a user with the fewest permissions, and outlasts a wrong password.
func TestLiveMirrorFromSecuredKafka(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	const password = "a-password-to-search-for"
	source := startSecuredSource(t)
	kafka := source.nodes[0]
	source.createTopic("orders", 1)
	source.write(source.cl, "orders", 0, 0, 20)
	source.consumeOrders(10)
	retryFor(t, groupTimeout, func() error { // Kafka first creates the share coordinator's topic
		altered, err := source.adm.AlterShareGroupOffsets(source.ctx, "workers", kadm.OffsetsList{{Topic: "orders", At: 7}}.Offsets())
		return errors.Join(err, altered.Error())
	})
	for _, user := range []string{"copier", "alice"} {
		source.check(source.adm.AlterUserSCRAMs(source.ctx, nil, []kadm.UpsertSCRAM{
			{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password},
		}))
	}
	allow := func(resources *kadm.ACLBuilder, ops ...kadm.ACLOperation) {
		source.check(source.adm.CreateACLs(source.ctx, resources.Allow("User:copier").ResourcePatternType(kadm.ACLPatternLiteral).Operations(ops...)))
	}
	file := filepath.Join(t.TempDir(), "source.properties")
	writeFile := func(password string) {
		source.must(os.WriteFile(file, config.FormatProperties(config.Map{
			"bootstrap.servers": kafka.TLSAddr, "security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-256",
			"sasl.jaas.config":    kafkaSecurity + `scram.ScramLoginModule required username="copier" password="` + password + `";`,
			"ssl.truststore.type": "PEM", "ssl.truststore.location": kafka.Truststore(),
		}), 0o600))
	}
	writeFile(password)
	allow(kadm.NewACLs().Topics("*"), kadm.OpDescribe)
	target := startMirrorTarget(t, 1)
	dryRun := []string{"create", "--source-config", file, "--dry-run"}
	retryFor(t, groupTimeout, func() error { // the broker applies users and ACLs after it has responded
		out, err := target.tryMirror(dryRun...)
		if !strings.Contains(fmt.Sprint(out, err), "orders") {
			return errors.Join(errors.New("the dry run does not list the topic"), err)
		}
		return nil
	})
	target.expectFailure(dryRun, "READ", "DESCRIBE_CONFIGS", "DESCRIBE on the source cluster")

	allow(kadm.NewACLs().Topics("*"), kadm.OpRead, kadm.OpDescribeConfigs)
	allow(kadm.NewACLs().Groups("*").Clusters(), kadm.OpDescribe)
	retryFor(t, groupTimeout, func() error {
		_, err := target.tryMirror(dryRun...)
		return err
	})
	contains(t, target.mirror(dryRun...), "SCRAM", "alice", "it fits")
	target.mirror("create", "--source-config", file)
	target.topics = source.topics
	target.expectSame("records", source.readContents(), target.readContents)

	writeFile(password + "-mistyped")
	target.awaitState("waiting")
	contains(t, target.mirror("status"), "the source rejects the credentials in "+file)
	source.write(source.cl, "orders", 0, 20, 5)
	writeFile(password)
	target.awaitState("mirroring")
	target.awaitShareStart(7)
	worker := source.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
	for remaining := 25 - 7; remaining > 0; {
		fetches := worker.PollFetches(source.ctx)
		source.must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckAccept) })
		remaining -= fetches.NumRecords()
	}
	source.must(worker.FlushAcks(source.ctx))
	worker.Close()
	target.mirror("promote", "--wait", "1m")
	contains(t, target.mirror("verify"), "25 identical records")
	contains(t, target.jocko("group", "list"), "billing")
	target.awaitShareStart(25) // although Kafka's start offset trails the last acknowledgement
	target.must(target.nodes[0].Stop())
	target.checkAbsent(password)
}

// startSecuredSource starts Kafka with an authorizer, and SASL_SSL at its TLSAddr.
func startSecuredSource(t *testing.T) *migration {
	m := newMigration(t)
	m.topics = []string{"orders"}
	b := m.start(brokers.Kafka, brokers.Options{Dir: t.TempDir(), Heap: "384m", TLS: true, Java: []string{"-XX:TieredStopAtLevel=1"}, Config: config.Map{
		"listener.security.protocol.map":                   "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SASL_SSL",
		"listener.name.ssl.scram-sha-256.sasl.jaas.config": kafkaSecurity + "scram.ScramLoginModule required;",

		"sasl.enabled.mechanisms": "SCRAM-SHA-256", "authorizer.class.name": standardAuthorizerClass, "super.users": "User:ANONYMOUS",
		"share.coordinator.state.topic.num.partitions": "1",
		"offsets.topic.num.partitions":                 "1", "group.initial.rebalance.delay.ms": "0",
	}})
	m.nodes = []*brokers.Broker{b}
	m.addrs = []string{b.Addr}
	m.connect()
	return m
}

// mirrorTarget is a Jocko cluster with one mirror, which is managed with the command line.
type mirrorTarget struct {
	*migration
	printed strings.Builder // by all commands
}

func startMirrorTarget(t *testing.T, nodes int) *mirrorTarget {
	m := newMigration(t)
	o := brokers.Options{Dir: t.TempDir(), Config: config.Map{
		"authorizer.class.name": standardAuthorizerClass, "super.users": "User:ANONYMOUS", "log.cleaner.backoff.ms": "200",
		"offsets.topic.num.partitions": "5", "transaction.state.log.num.partitions": "5", "group.initial.rebalance.delay.ms": "0",
	}}
	if nodes == 1 {
		m.nodes = []*brokers.Broker{m.start(brokers.Jocko, o)}
	} else {
		m.setNodes(brokers.StartCluster(m.ctx, brokers.Jocko, nodes, o))
	}
	for _, b := range m.nodes {
		m.addrs = append(m.addrs, b.Addr)
	}
	m.connect()
	return &mirrorTarget{migration: m}
}

func (m *mirrorTarget) tryJocko(args ...string) (string, error) {
	binary, err := brokers.BuildJocko(m.ctx)
	m.must(err)
	cmd := exec.CommandContext(m.ctx, binary, args...)
	cmd.Args = append(cmd.Args, "--bootstrap", strings.Join(m.addrs, ","), "--timeout", "30s")
	out, err := tryOutput(cmd, "")
	fmt.Fprintln(&m.printed, out, err)
	return out, err
}

func (m *mirrorTarget) jocko(args ...string) string {
	m.t.Helper()
	out, err := m.tryJocko(args...)
	m.must(err)
	return out
}

// tryMirror runs a subcommand of jocko mirror, and adds the mirror's name.
func (m *mirrorTarget) tryMirror(args ...string) (string, error) {
	return m.tryJocko(append([]string{"mirror", args[0], "kafka"}, args[1:]...)...)
}

func (m *mirrorTarget) mirror(args ...string) string {
	m.t.Helper()
	out, err := m.tryMirror(args...)
	m.must(err)
	return out
}

func (m *mirrorTarget) expectFailure(args []string, parts ...string) {
	m.t.Helper()
	out, err := m.tryMirror(args...)
	if err == nil {
		m.t.Fatalf("%v succeeded:\n%s", args, out)
	}
	contains(m.t, err.Error(), parts...)
}

func (m *mirrorTarget) awaitState(state string) {
	m.t.Helper()
	retryFor(m.t, time.Minute, func() error {
		out, err := m.tryMirror("status", "--json")
		if err != nil {
			return err
		}
		var mirrors []struct{ State string }
		m.must(json.Unmarshal([]byte(out), &mirrors))
		if mirrors[0].State != state {
			return fmt.Errorf("want the state %s:\n%s", state, out)
		}
		return nil
	})
}

func (m *mirrorTarget) awaitShareStart(want int64) {
	m.t.Helper()
	retryFor(m.t, groupTimeout, func() error {
		described, err := m.adm.DescribeShareGroupOffsets(m.ctx, "workers")
		if got := described["workers"].Offsets["orders"][0]; err == nil && got.StartOffset != want {
			return fmt.Errorf("got the share group's offset %+v, want %d", got, want)
		}
		return err
	})
}

// checkAbsent fails the test if a command has printed secret, or the first node has logged or stored it.
func (m *mirrorTarget) checkAbsent(secret string) {
	if strings.Contains(m.printed.String(), secret) {
		m.t.Errorf("a command printed the secret:\n%s", &m.printed)
	}
	m.must(filepath.WalkDir(m.nodes[0].Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte(secret)) {
			m.t.Errorf("%s contains the secret", path)
		}
		return err
	}))
}
