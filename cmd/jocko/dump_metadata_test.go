package main

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/jockotest"
)

// TestDumpMetadata reads a running broker's records from its disk.
func TestDumpMetadata(t *testing.T) {
	dir := t.TempDir()
	t.Setenv(bootstrapEnv, jockotest.Start(t, jockotest.Dir(dir)).Addr())
	_, wait := startCommand(t, nil, io.Discard, "topic", "create", "orders", "--config",
		"retention.ms=5")
	if stderr, err := wait(); err != nil {
		t.Fatal(err, stderr)
	}
	for _, from := range []string{dir, dir + "/" + raft.DirName} {
		var out bytes.Buffer
		_, wait = startCommand(t, nil, &out, "dump-metadata", from)
		if _, err := wait(); err != nil {
			t.Fatal(err)
		}
		want := `ConfigRecord {"ResourceType":2,"ResourceName":"orders",` +
			`"Name":"retention.ms","Value":"5"}`
		if !strings.Contains(out.String(), want) {
			t.Errorf("got:\n%s\nwant a line with %s", out.String(), want)
		}
	}
	var out bytes.Buffer
	_, wait = startCommand(t, nil, &out, "dump-metadata", dir, "--format", "json")
	if _, err := wait(); err != nil {
		t.Fatal(err)
	}
	var topicID string
	for line := range bytes.Lines(out.Bytes()) {
		var record struct {
			Index  uint64
			Type   string
			Record map[string]any
		}
		if err := json.Unmarshal(line, &record); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if record.Type == "TopicRecord" && record.Record["Name"] == "orders" {
			topicID, _ = record.Record["TopicId"].(string)
		}
	}
	if len(topicID) != 22 {
		t.Errorf("got topic ID %q, want 22 characters", topicID)
	}
	_, wait = startCommand(t, nil, io.Discard, "dump-metadata", dir+"/none")
	if _, err := wait(); err == nil {
		t.Error("want an error for a missing directory")
	}
}

func TestDumpMetadataRedactsSecrets(t *testing.T) {
	dir := t.TempDir()
	b := jockotest.Start(t, jockotest.Dir(dir), jockotest.User("alice", "secret"), jockotest.Config("node.id", "1"))
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	rs, err := kadm.NewClient(client).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "listener.name.ssl.ssl.key.password", Value: new("hunter2")},
		{Name: "plugin.password", Value: new("hunter2")},
		{Name: "listener.name.ssl.ssl.keystore.location", Value: new("/visible")},
	}, 1)
	if err != nil || rs[0].Err != nil {
		t.Fatal(rs, err)
	}
	var out bytes.Buffer
	_, wait := startCommand(t, nil, &out, "dump-metadata", dir)
	if _, err := wait(); err != nil {
		t.Fatal(err)
	}
	dump := out.String()
	if strings.Contains(dump, "hunter2") || !strings.Contains(dump, "/visible") ||
		strings.Count(dump, `"Salt":null,"StoredKey":null,"ServerKey":null`) != 2 {
		t.Errorf("want two users without keys, and no password:\n%s", dump)
	}
}
