package main

import (
	"bytes"
	"os"
	"testing"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/connectors"
	"github.com/travisjeffery/jocko/internal/tool/doctor"
	"github.com/travisjeffery/jocko/internal/tool/perf"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

const schemasFile = "testdata/schemas.golden"

// TestSchemas checks that the JSON output, which scripts rely on, has not changed. Run it with -rewrite after adding
// a field.
func TestSchemas(t *testing.T) {
	value, offset, epoch, partition := "v", int64(7), int32(3), int32(0)
	assigned := []client.TopicPartitions{{Topic: "t", Partitions: []int32{0, 1}}}
	latency := &perf.Percentiles{Mean: 1, P50: 1, P90: 1, P99: 1, P999: 1, P9999: 1, Max: 1}
	entry := client.ConfigEntry{
		Key: "k", Value: &value, Type: "LONG", Source: "DEFAULT_CONFIG",
		Synonyms: []client.ConfigSynonym{
			{Key: "s", Value: &value, Source: "DEFAULT_CONFIG"},
		}, Doc: "d",
	}
	var b bytes.Buffer
	for _, schema := range []struct {
		command string
		v       any
	}{
		{"topic create, alter, delete", []topicChange{
			{"t", "id", 3, 1, "created", "", "why it may not be enough", "how", []string{"who"}},
			{Topic: "u", Result: "failed", Error: "why"},
		}},
		{"client list", client.ClientList{Clients: []client.ConnectedClient{{
			Brokers: []int32{1}, Topics: []client.ClientTopic{{Topic: "t", WriteIdleMs: &offset}},
		}}}},
		{"connector list", connectors.Report{
			Connectors: []connectors.Connector{{Name: "c", Tasks: []connectors.Task{{}}}}, StatusTopics: []string{"t"},
		}},
		{"doctor", doctor.Report{
			Findings: []doctor.Finding{{Evidence: []string{"e"}, Commands: []string{"c"}}}, Passed: []string{"p"},
			Skipped: []doctor.Skipped{{}},
		}},
		{"partition recover", client.Recovery{Partitions: []client.PartitionRecovery{{
			Replicas: []*client.Salvage{{Losses: []client.Loss{{}}, UnknownTransactions: []client.UnknownTransaction{{}}}},
		}}}},
		{"produce", produceResult{Partitions: []writtenPartition{{}}, Skip: 1}},
		{"topic copy", copyResult{Notes: []string{"what"}, Warnings: []string{"why"}}},
		{"schema register", schemaRegistration{"s", 1, 1, "registered"}},
		{"schema get", schemaregistry.Version{
			Subject: "s", Version: 1, Definition: schemaregistry.Definition{References: []schemaregistry.Reference{{}}},
		}},
		{"schema list", []subjectListing{{Versions: []int{1}}}},
		{"schema diff", schemaDiff{To: 2}},
		{"schema check", schemaVerdict{Verdict: schemaregistry.Verdict{Reasons: []string{"why"}}}},
		{"schema delete", schemaDeletion{Versions: []int{1}}},
		{"schema config", []schemaSetting{{Result: "altered"}}},
		{"partition move-dir", []client.LogDirMove{{}}},
		{"quarantine list", []client.QuarantinedDir{{}}},
		{"quarantine remove", []quarantineRemoval{{Error: "why"}}},
		{"quarantine metadata", metadataQuarantine{}},
		{"offline-backup create, verify, restore", []backupResult{{}}},
		{"backup status", client.BackupStatus{
			Problem: "why", Restores: []client.RestoreStatus{{Problems: []string{"why"}, ReplacedID: "id"}}, Pending: []client.PendingTopic{{Problem: "why"}},
		}},
		{"backup abandon", abandonment{Topics: []client.PendingTopic{{Problem: "why"}}}},
		{"backup checkpoint, reset", backupChange{Checkpoint: 1, TimeMs: 1, Late: []string{"why"}, Untrimmed: 1}},
		{"backup verify, and each element of backup list", bucketBackup{
			Topics: []bucketTopic{{Late: []string{"why"}, Problems: []string{"why"}}}, Excluded: []string{"t"},
		}},
		{"backup list --checkpoints", []bucketCheckpoint{{}}},
		{"backup restore", restoreResult{
			Topics: []client.RestoredTopic{{Retention: []string{"retention.ms=1"}, Problems: []string{"why"}}}, Notes: []string{"what"}, Blockers: []string{"why"},
		}},
		{"topic list", []client.TopicSummary{{
			Topic: "t", ID: "id", Partitions: 3, Replicas: 1,
			Internal: false,
		}}},
		{"topic describe", []client.Topic{{
			Topic: "t", ID: "id", Internal: false,
			Configs: map[string]string{"k": "v"},
			Partitions: []client.Partition{
				{
					Partition: 0, Leader: 1, LeaderEpoch: 2, Replicas: []int32{1}, ISR: []int32{1},
					Offline: []int32{}, Start: &offset, End: &offset, Error: "",
				},
				{Partition: 1, Leader: -1, Error: "why"},
			},
		}}},
		{"config describe", client.Configs{
			Type: "topic", Name: "t",
			Configs: []client.ConfigEntry{entry},
		}},
		{"config set, unset", configResult{
			"topic", "t", "altered",
			[]configOperation{{"set", "k", "v"}, {"delete", "k", ""}},
		}},
		{"cluster describe", client.Cluster{
			ClusterID: "id", Controller: 1, Protocol: "4.4",
			Brokers:  []client.Broker{{ID: 1, Host: "h", Port: 9092, Rack: "r", Fenced: false}},
			Features: map[string]int16{"f": 1},
			Quorum: &client.Quorum{
				Leader: 1, LeaderEpoch: 2, HighWatermark: 3,
				Voters: []int32{1}, Observers: []int32{},
			},
		}},
		{"cluster voters", []client.QuorumNode{{
			Node: 1, Role: "leader", Directory: "id", Address: "h:9093", Lag: 0, CaughtUp: 7,
		}}},
		{"cluster voters --add, --remove", client.VoteChange{Node: 1, Result: "added"}},
		{"cluster recover", recovery{"data/__raft", 3, 12, []string{"host:9093"}, true}},
		{"cluster remove", client.NodeRemoval{Node: 1, Result: "removed", Lost: 0}},
		{"partition offsets", []client.PartitionOffset{{
			Topic: "t", Partition: 0, At: "latest",
			Offset: 7, Timestamp: -1, LeaderEpoch: 0, Error: "",
		}, {Error: "why"}}},
		{"group list", []client.GroupSummary{{
			Group: "g", Type: "consumer", State: "Stable",
			ProtocolType: "consumer", Coordinator: 1,
		}}},
		{"group describe", []client.Group{{
			Group: "g", Type: "consumer", State: "Stable", Coordinator: 1,
			ProtocolType: "consumer", Assignor: "uniform", Epoch: &epoch,
			AssignmentEpoch: &epoch,
			Members: []client.GroupMember{{
				Member: "m", Instance: &value, Client: "c", Host: "h", Protocol: "consumer",
				Epoch:      &epoch,
				Topics:     []string{"t"},
				TopicRegex: &value,
				Assignment: assigned, Target: assigned,
			}},
			Partitions: []client.GroupOffset{
				{
					Topic: "t", Partition: 0, Current: &offset, End: &offset, Lag: &offset,
					Metadata: "meta", Member: "m", Error: "",
				},
				{Topic: "t", Partition: 1, Error: "why"},
			},
		}}},
		{"group lag", []client.Lag{{
			Group: "g", Topic: "t", Partition: &partition,
			Current: &offset, End: &offset, Lag: &offset,
		}, {Group: "g"}}},
		{"group reset-offsets", []client.OffsetReset{
			{
				Group: "g", Topic: "t", Partition: 0, Current: &offset, Offset: 3, Note: "why",
				Result: "planned", Error: "",
			},
			{Group: "g", Result: "failed", Error: "why"},
		}},
		{"group delete-offsets", []client.OffsetDeletion{
			{Group: "g", Topic: "t", Partition: 0, Result: "deleted", Error: ""},
			{Group: "g", Topic: "t", Partition: 1, Result: "failed", Error: "why"},
		}},
		{"group delete", []client.GroupChange{
			{Group: "g", Result: "deleted", Error: ""},
			{Group: "h", Result: "failed", Error: "why"},
		}},
		{"txn list", []client.TransactionSummary{{
			TransactionalID: "x", Coordinator: 1,
			ProducerID: 2, State: "Ongoing",
		}}},
		{"txn describe", []client.Transaction{{
			TransactionalID: "x", Coordinator: 1,
			ProducerID: 2, ProducerEpoch: 3, State: "Ongoing", TimeoutMillis: 60000, Started: 7,
			Partitions: assigned,
		}}},
		{"txn describe-producers", []client.ProducerState{{
			Topic: "t", Partition: 0, Broker: 1,
			ProducerID: 2, ProducerEpoch: 3, CoordinatorEpoch: 4, LastSequence: 5,
			LastTimestamp: 6, TxnStartOffset: 7,
		}}},
		{"txn abort", client.Aborted{
			Topic: "t", Partition: 0, ProducerID: 1, ProducerEpoch: 2,
			CoordinatorEpoch: 3, Result: "aborted",
		}},
		{"txn find-hanging", []client.HangingTransaction{{
			Topic: "t", Partition: 0, ProducerID: 1,
			ProducerEpoch: 2, CoordinatorEpoch: 3, StartOffset: 4, LastTimestamp: 5,
		}}},
		{"txn force-terminate", client.Terminated{
			TransactionalID: "x", ProducerID: 1,
			ProducerEpoch: 2, Result: "terminated",
		}},
		{"records trim", []client.Trim{{
			Topic: "t", Partition: 0, Before: 5, Start: 5,
			Result: "trimmed", Error: "",
		}, {Result: "failed", Error: "why"}}},
		{"log-dirs", []client.LogDir{{
			Broker: 1, Dir: "d", Total: &offset, Usable: &offset,
			Partitions: []client.DirPartition{{
				Topic: "t", Partition: 0, Size: 1, Lag: 2,
				Future: true,
			}}, Error: "why",
		}}},
		{"api-versions", client.Versions{
			Broker: &partition, Kafka: "4.4",
			APIs: []client.APIVersion{{
				Key: 1, Name: "Fetch",
				Broker: &client.VersionRange{Min: 4, Max: 18}, Kafka: nil,
			}},
			Features: []client.Feature{{Name: "f", Min: 1, Max: 2, Level: nil}},
		}},
		{"perf", perf.Result{
			Test: "latency", Topic: "t", Records: 1, Bytes: 2, Seconds: 1, RecordsPerSecond: 1, BytesPerSecond: 2,
			Failed: 3, Latency: latency, Late: latency,
		}},
		{"version", versionInfo{"v1", "c", "d", true, "4.4", "go1", "linux", "amd64"}},
	} {
		b.WriteString("# " + schema.command + "\n")
		if err := writeJSON(&b, schema.v); err != nil {
			t.Fatal(err)
		}
	}
	if *rewrite {
		if err := os.WriteFile(schemasFile, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(schemasFile)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(want, b.Bytes()) {
		t.Errorf("the JSON has changed: see git diff after go test ./cmd/jocko -run TestSchemas "+
			"-rewrite\n%s", b.Bytes())
	}
}
