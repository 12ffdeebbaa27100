package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// backupSite is a standalone broker or a cluster with SCRAM users and ACLs.
type backupSite struct {
	*testing.T
	dirs        []string // of each node
	addr        string
	start, stop func()
}

func siteDirs(root string, nodes int) (dirs []string) {
	if nodes == 1 {
		return []string{root}
	}
	for i := range nodes {
		dirs = append(dirs, filepath.Join(root, fmt.Sprint("broker-", i+1)))
	}
	return dirs
}

// startSite starts the brokers. password is that of the first user, admin, if there is no user yet.
func startSite(t *testing.T, root string, nodes int, password string) *backupSite {
	opts := []jockotest.Option{
		jockotest.Dir(root), jockotest.User("admin", password), jockotest.Authorizer("User:admin"),
		jockotest.Config("offsets.topic.num.partitions", "3"), jockotest.Config("transaction.state.log.num.partitions", "3"),
	}
	if nodes == 1 {
		b := jockotest.Start(t, opts...)
		return &backupSite{t, siteDirs(root, nodes), b.Addr(), b.Start, b.Stop}
	}
	c := jockotest.StartCluster(t, nodes, opts...)
	return &backupSite{t, siteDirs(root, nodes), c.Addrs()[0], c.Start, c.Stop}
}

// runJocko runs a command line in this process.
func runJocko(stdin string, args ...string) (string, error) {
	var out, errOut bytes.Buffer
	if run(args, strings.NewReader(stdin), &out, &errOut) != exitOK {
		return "", fmt.Errorf("jocko %s: %s", strings.Join(args, " "), &errOut)
	}
	return out.String(), nil
}

func (s *backupSite) local(args ...string) {
	s.Helper()
	if _, err := runJocko("", args...); err != nil {
		s.Fatal(err)
	}
}

// as runs a command as a user whose password is its name.
func (s *backupSite) as(user, stdin, command string) (string, error) {
	file := filepath.Join(s.TempDir(), "client.properties")
	err := os.WriteFile(file, fmt.Appendf(nil, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
		"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%[1]q;\n", user), 0o600)
	if err != nil {
		return "", err
	}
	return runJocko(stdin, append(strings.Fields(command), "-b", s.addr, "--command-config", file, "--timeout", "30s")...)
}

// expect repeats a command until its output contains want, because brokers apply changes at different times.
func (s *backupSite) expect(user, stdin, command, want string) {
	s.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		out, err := s.as(user, stdin, command)
		if err != nil {
			out = err.Error()
		}
		if strings.Contains(strings.Join(strings.Fields(out), " "), want) && (err == nil || want != "") {
			return
		}
		if time.Now().After(deadline) {
			s.Fatalf("%s: want %q, got %s", command, want, out)
		}
	}
}

// transact writes value to all three partitions of orders in one transaction, and ends it unless end is nil.
func (s *backupSite) transact(value string, end *kgo.TransactionEndTry) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("orders"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.SASL(scram.Auth{User: "admin", Pass: "admin"}.AsSha256Mechanism()))
	if err != nil {
		s.Fatal(err)
	}
	defer cl.Close()
	err = cl.BeginTransaction()
	for p := int32(0); p < 3 && err == nil; p++ {
		err = cl.ProduceSync(ctx, &kgo.Record{Partition: p, Value: []byte(value)}).FirstErr()
	}
	if err == nil && end != nil {
		err = cl.EndTransaction(ctx, *end)
	}
	if err != nil {
		s.Fatal(err)
	}
}

// TestBackupAndRestore follows docs/manual/backup.md, and restores to other directories and ports.
func TestBackupAndRestore(t *testing.T) {
	tier.Integration(t)
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) { backUpAndRestore(t, nodes) })
	}
}

func backUpAndRestore(t *testing.T, nodes int) {
	s, backups := startSite(t, t.TempDir(), nodes, "admin"), siteDirs(t.TempDir(), nodes)
	s.expect("admin", "", "topic create orders --partitions 3 --config retention.ms=123456789", "")
	s.transact("first", new(kgo.TryCommit))
	s.transact("aborted", new(kgo.TryAbort))
	for i, dir := range s.dirs {
		s.local("offline-backup", "create", backups[i], "--data", dir, "--prepare")
	}
	s.transact("second", new(kgo.TryCommit))
	s.transact("open", nil)
	s.expect("admin", "alice\n", "user create alice --password-file -", "")
	s.expect("admin", "", "acl create --allow-principal alice --operation describe --topic orders", "")
	s.expect("admin", "", "quota set --user alice producer_byte_rate=4242", "")
	s.expect("admin", "", "config set cluster message.max.bytes=2222222", "")
	s.expect("admin", "", "group reset-offsets billing --topic orders --to-offset 2 --execute", "")
	if _, err := runJocko("", "offline-backup", "create", backups[0], "--data", s.dirs[0]); err == nil || !strings.Contains(err.Error(), "stop the node") {
		t.Fatalf("backup of a running node: %v", err)
	}
	s.stop()
	for i, dir := range s.dirs {
		s.local("offline-backup", "create", backups[i], "--data", dir)
	}
	s.local(append([]string{"offline-backup", "verify"}, backups...)...)
	s.start()
	s.transact("too late", new(kgo.TryCommit))
	s.stop()
	if nodes > 1 {
		later := t.TempDir()
		s.local("offline-backup", "create", later, "--data", s.dirs[0])
		if _, err := runJocko("", "offline-backup", "verify", later, backups[1], backups[2]); err == nil || !strings.Contains(err.Error(), "inconsistent") {
			t.Fatalf("verification of backups from different times: %v", err)
		}
		if _, err := runJocko("", "offline-backup", "verify", backups[1], backups[2]); err == nil || !strings.Contains(err.Error(), "no backup of broker 1") {
			t.Fatalf("verification of an incomplete set: %v", err)
		}
	}

	root := t.TempDir()
	otherNode := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(otherNode, []byte("node.id=9\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for i, dir := range siteDirs(root, nodes) {
		_, err := runJocko("", "offline-backup", "restore", backups[i], "--data", dir, "--config", otherNode)
		if err == nil || !strings.Contains(err.Error(), "node.id is 9") {
			t.Fatalf("restore of another node's backup: %v", err)
		}
		s.local("offline-backup", "restore", backups[i], "--data", dir)
	}
	s = startSite(t, root, nodes, "ignored")
	s.expect("admin", "", "config describe topic orders", "123456789")
	s.expect("admin", "", "config describe cluster", "2222222")
	s.expect("admin", "", "quota list", "4242")
	s.expect("admin", "", "group lag billing --by partition", "billing orders 2 2 7 5")
	s.expect("alice", "", "topic list", "orders")
	s.expect("alice", "", "topic delete orders", "TOPIC_AUTHORIZATION_FAILED")
	s.transact("third", new(kgo.TryCommit)) // it aborts the open transaction
	for p := range 3 {
		s.expect("admin", "", "consume orders --exit --committed --format <%o:%s> --partition "+fmt.Sprint(p), "<0:first><4:second><8:third>")
	}
	s.expect("admin", "", "cluster health", "retention is suspended")
	s.expect("admin", "", "config unset cluster log.retention.hold", "--yes")
	s.expect("admin", "", "config unset cluster log.retention.hold --yes", "cluster altered")
	s.expect("admin", "", "doctor --skip balance", "No problems found.")
}
