package main

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/declared"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// withDeclared runs a test on three brokers that have no file yet.
func withDeclared(t *testing.T, test func(s *simulation)) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		s := startSimulation(t, 3, config.Map{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
			"log.retention.hours": "1",
		})
		defer s.Close()
		test(s)
	})
}

// restartWith kills the brokers in turn, and starts them with a file. Its passwords are ${env:A} and ${env:B}.
func (s *simulation) restartWith(file string, brokers ...int) {
	resources, err := declared.Parse([]byte(file), "", []string{"A=first", "B=second"})
	chaos.Must(s.t, err)
	s.restartWithResources(resources, brokers...)
}

func (s *simulation) restartWithResources(resources *declared.Resources, brokers ...int) {
	for _, id := range brokers {
		m := s.Machines[id-1]
		m.Kill()
		m.Provisioner = &provisioner{resources: resources, logger: slog.New(slog.DiscardHandler)}
		m.Start()
		<-m.Ready()
		time.Sleep(10 * time.Second)
	}
}

func (s *simulation) expectRetention(want string) {
	s.t.Helper()
	s.expect("config get topic orders retention.ms", exitOK, want)
}

const declaredFile = `
topics: [{name: orders, configs: {retention.ms: 1111, segment.ms: 5555}}, {name: old}]
users: [{name: alice, password: "${env:A}"}, {name: bob, password: "${env:A}"}]
acls: [{principal: bob, operations: [read], topic: orders}]
quotas: [{user: bob, limits: {producer_byte_rate: 1000}}]
`

func TestRestartKeepsOperatorChanges(t *testing.T) {
	withDeclared(t, func(s *simulation) {
		s.restartWith(declaredFile, 1, 2)
		for _, line := range []string{
			"config set topic orders retention.ms=9999", "topic delete old", "user delete alice", "user create alice",
			"user delete bob", "acl delete --principal bob", "quota set --user bob producer_byte_rate=2000",
		} {
			s.expect(line, exitOK)
		}
		expectDifferences := func() {
			s.expect("doctor", exitOK, "[declared-resources-differ]", "orders differs in retention.ms", "topic old is missing",
				"alice differs in password", "user bob is missing", "from * is missing", "differs in producer_byte_rate")
		}
		s.Machines[1].Kill()
		s.Machines[1].Wipe()
		s.restartWith(declaredFile, 2, 1, 3) // with an empty disk, as before, and with the file for the first time
		expectDifferences()

		var withoutFile declared.Resources
		chaos.Must(s.t, withoutFile.AddTopicList("listed", ""))
		s.restartWithResources(&withoutFile, 1, 2, 3)
		s.restartWith(strings.Replace(declaredFile, "5555", "6666", 1), 1, 2, 3)
		s.expect("config get topic orders segment.ms", exitOK, "6666")
		expectDifferences()

		s.restartWith("topics: [{name: orders}]", 1, 2, 3)
		s.restartWith(declaredFile, 1, 2, 3) // what was removed from the file is new
		s.expect("config get topic orders segment.ms", exitOK, "5555")
		s.expect("acl list", exitOK, "User:bob")
	})
}

func TestRolloutOfFile(t *testing.T) {
	withDeclared(t, func(s *simulation) {
		next := strings.NewReplacer("1111", "2222", "env:A", "env:B").Replace(declaredFile)
		s.restartWith(declaredFile, 1, 2, 3)
		s.restartWith(next, 1)
		s.restartWith(declaredFile, 2)
		s.expectRetention("2222")
		s.expect("doctor", exitOK, "broker 2: topic orders differs in retention.ms (`jocko apply` would delete records); user alice differs in password")

		s.expect("config set topic orders retention.ms=999", exitOK)
		s.restartWith(next, 2, 3)
		s.restartWith(declaredFile, 1, 2)
		s.expectRetention("999")
		s.restartWith(declaredFile, 3) // completes the rollback
		s.expectRetention("1111")
		if _, output := s.run("doctor"); strings.Contains(output, "declared") {
			s.t.Errorf("differences after a rollback:\n%s", output)
		}
	})
}

func TestRestartNeverShortensRetentionSetByHand(t *testing.T) {
	const week = "retention.ms: 604800000"
	for name, tc := range map[string]struct {
		before, command, after string // the topic's configs in the file, and what an operator does between the two
		key, want              string
	}{
		"nothing set by hand":  {week, "", "retention.ms: 7200000", "retention.ms", "7200000"},
		"first declared value": {"segment.ms: 1111", "", "retention.ms: 7200", "retention.ms", "7200"},
		"longer in the file":   {week, "config set topic orders retention.ms=30d", "retention.ms: -1", "retention.ms", "-1"},
		"other config by hand": {week, "config set topic orders max.message.bytes=5000", "retention.ms: 7200000", "retention.ms", "7200000"},

		"raised by hand": {week, "config set topic orders retention.ms=30d", "retention.ms: 7200000", "retention.ms", "2592000000"},
		"never declared": {"segment.ms: 1111", "config set topic orders retention.ms=30d", week, "retention.ms", "2592000000"},
		"unset by hand":  {"retention.ms: 60000", "config unset topic orders retention.ms", "retention.ms: 70000", "retention.ms", "3600000"},
		"raised default": {"segment.ms: 1111", "config set cluster log.retention.ms=30d", week, "retention.ms", "2592000000"},
		"new size limit": {week, "config set topic orders retention.ms=30d", week + ", retention.bytes: 1234", "retention.bytes", "-1"},
		"tombstones": {
			"cleanup.policy: compact", "config set topic orders delete.retention.ms=30d",
			"cleanup.policy: compact, delete.retention.ms: 60000", "delete.retention.ms", "2592000000",
		},
		"new policy": {week, "config set topic orders retention.ms=30d", week + ", cleanup.policy: compact", "cleanup.policy", "delete"},
	} {
		t.Run(name, func(t *testing.T) {
			withDeclared(t, func(s *simulation) {
				s.restartWith("topics: [{name: orders, configs: {"+tc.before+"}}]", 1)
				if tc.command != "" {
					s.expect(tc.command, exitOK)
				}
				s.restartWith("topics: [{name: orders, configs: {"+tc.after+", segment.index.bytes: 4444}}]", 1, 2, 1)
				s.expect("config get topic orders "+tc.key, exitOK, tc.want)
				s.expect("config get topic orders segment.index.bytes", exitOK, "4444")
				isWithheld := !strings.Contains(tc.after, tc.want)
				if code, output := s.run("doctor"); code != exitOK || strings.Contains(output, "would delete records") != isWithheld {
					s.t.Errorf("the doctor exited with %d; want 0, and a conflict only if the change was withheld:\n%s", code, output)
				}
			})
		})
	}
}

func TestRestartNeverDeletesRecords(t *testing.T) {
	const month = "retention.ms: 2592000000"
	for name, tc := range map[string]struct{ after, key, want string }{
		"forgotten unit": {"retention.ms: 30", "retention.ms", "2592000000"},
		"new size limit": {month + ", retention.bytes: 1", "retention.bytes", "-1"},
		"new policy":     {month + ", cleanup.policy: compact", "cleanup.policy", "delete"},
		"longer":         {"retention.ms: 5184000000", "retention.ms", "5184000000"},
	} {
		t.Run(name, func(t *testing.T) {
			withDeclared(t, func(s *simulation) {
				const file = "topics: [{name: orders, partitions: 3, replicas: 3, configs: {%s}}]"
				s.restartWith(fmt.Sprintf(file, month), 1)
				s.expect("produce orders --partition 2", exitOK)
				s.restartWith(fmt.Sprintf(file, tc.after+", segment.index.bytes: 4444"), 1, 2, 3)
				s.expect("config get topic orders "+tc.key, exitOK, tc.want)
				s.expect("config get topic orders segment.index.bytes", exitOK, "4444")
				isWithheld := !strings.Contains(tc.after, tc.want)
				if code, output := s.run("doctor"); code != exitOK || strings.Contains(output, "would delete records") != isWithheld {
					s.t.Errorf("the doctor exited with %d; want 0, and a conflict only if the change was withheld:\n%s", code, output)
				}
			})
		})
	}
}

func TestRestartKeepsRetentionOfTopicWithoutLeader(t *testing.T) {
	withDeclared(t, func(s *simulation) {
		const file = "topics: [{name: orders, partitions: 3, replicas: 1, configs: {retention.ms: %d}}]"
		s.restartWith(fmt.Sprintf(file, 2592000000), 1)
		s.Machines[2].Stop()
		s.restartWith(fmt.Sprintf(file, 30), 1)
		s.expectRetention("2592000000")
	})
}

func TestRestartNeverMovesKeysOfCompactedTopic(t *testing.T) {
	withDeclared(t, func(s *simulation) {
		const file = `
topics:
  - {name: keyed, partitions: %[1]d, configs: {cleanup.policy: compact}}
  - {name: empty, partitions: %[1]d, configs: {cleanup.policy: compact}}
  - {name: plain, partitions: %[1]d}`
		s.restartWith(fmt.Sprintf(file, 3), 1)
		s.expect("produce keyed --key k", exitOK)
		s.expect("produce plain", exitOK)
		s.restartWith(fmt.Sprintf(file, 4), 1, 2, 1)
		s.expect("partition list empty-3", exitOK)
		s.expect("partition list plain-3", exitOK)
		s.expect("partition list keyed-3", exitError)
		s.expect("doctor", exitOK, "would move the keys")
	})
}

func TestRejectedEntry(t *testing.T) {
	withDeclared(t, func(s *simulation) {
		file := strings.Replace(declaredFile, "{name: old}", "{name: wide, replicas: 4, configs: {retention.ms: 3333}}", 1)
		s.restartWith(file, 1, 2)
		s.expectRetention("1111")
		s.expect("config set topic orders retention.ms=9999", exitOK)
		time.Sleep(time.Minute)
		s.expectRetention("9999")
		s.expect("doctor", exitError, "[declared-resources-not-applied]", "topic wide: INVALID_REPLICATION_FACTOR")

		// Broker 2 is still retrying, and could now apply its outdated retention.
		s.restartWith(strings.NewReplacer("replicas: 4", "replicas: 3", "3333", "4444").Replace(file), 1)
		s.expect("config get topic wide retention.ms", exitOK, "4444")
		s.expect("cluster health", exitOK)

		// Reverting an edit that was never applied changes nothing.
		s.restartWith(strings.Replace(declaredFile, "1111", "-5", 1), 1)
		s.restartWith(declaredFile, 1)
		s.expectRetention("9999")
	})
}

func TestTopicListOnlyCreates(t *testing.T) {
	withDeclared(t, func(s *simulation) {
		s.expect("topic create orders --partitions 1", exitOK)
		var resources declared.Resources
		chaos.Must(s.t, resources.AddTopicList("orders:2:3:compact,users:1:3:compact", ""))
		s.restartWithResources(&resources, 1)
		s.expect("export", exitOK, "orders\n    partitions: 1\n    replicas: 3\n  - name: users", "compact")
		s.restartWith("topics: [{name: orders, configs: {cleanup.policy: compact}}]", 1)
		s.expect("config get topic orders cleanup.policy", exitOK, "compact")
	})
}

func TestEditThatIsAlreadyInEffect(t *testing.T) {
	withDeclared(t, func(s *simulation) {
		var file atomic.Value
		file.Store("topics: [{name: orders}]")
		load := func() (*declared.Resources, error) { return declared.Parse([]byte(file.Load().(string)), "", nil) }
		resources, err := load()
		chaos.Must(s.t, err)
		m := s.Machines[0]
		m.Kill()
		m.Provisioner = &provisioner{resources: resources, reload: load, logger: slog.New(slog.DiscardHandler)}
		m.Start()

		const edited = "topics: [{name: orders, configs: {retention.ms: 1111}}]"
		file.Store(edited)
		time.Sleep(2 * time.Minute)
		s.expect("doctor", exitOK, "applies the edits at its next start")
		s.expect("config set topic orders retention.ms=1111", exitOK)
		time.Sleep(5 * time.Second)
		s.expect("config set topic orders retention.ms=1d", exitOK)
		s.restartWith(edited, 1)
		s.expectRetention("86400000")
		s.expect("config unset topic orders retention.ms --dry-run", exitOK, "older than 1 hour")
	})
}
