package archive

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// storedCheckpoint has every field of the format. Buckets contain this text, so a change to the code must not require editing it,
// except to add a field.
const storedCheckpoint = `{
	"version": 3, "cluster_id": "cluster", "metadata_index": 90, "cut_ms": 1000,
	"predecessors": ["00000000000000a1"], "former_predecessors": ["00000000000000a0"],
	"topics": [{
		"name": "orders", "id": "AQAAAAAAAAAAAAAAAAAAAA", "replication_factor": 3, "configs": {"retention.ms": "-1"},
		"partitions": [{
			"chain": {"number": 40, "start": 1, "end": 250, "last_epoch": 2, "last_object": "177", "bytes": 4096},
			"excess": 7, "time_ms": 1000, "partial": true
		}],
		"groups": {"billing": [{"partition": 0, "offset": 180, "metadata": "bm90ZQ=="}]}, "inexact": "late", "replaced": true,
		"restored_from": "BAAAAAAAAAAAAAAAAAAAAA"
	}],
	"topic_defaults": {"cleanup.policy": "delete"},
	"excluded": ["logs"], "spared": ["AgAAAAAAAAAAAAAAAAAAAA"],
	"removed": [{"name": "old", "id": "AwAAAAAAAAAAAAAAAAAAAA", "checkpoint": 6}],
	"offsets_ms": 1000,
	"acls": [{
		"resource_type": "TRANSACTIONAL_ID", "resource_name": "billing-", "pattern_type": "PREFIXED",
		"principal": "User:alice", "host": "*", "operation": "WRITE", "permission": "DENY"
	}],
	"quotas": [{"entity": [{"type": "client-id", "name": null}, {"type": "user", "name": "alice"}], "key": "producer_byte_rate", "value": 1000}],
	"group_configs": {"billing": {"consumer.session.timeout.ms": "50000"}}, "cluster_configs": {"log.retention.ms": "1"}, "users": ["alice"]
}`

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// readStored puts a JSON text into a bucket as a checkpoint, and reads it back.
func readStored(t *testing.T, text string) (*Checkpoint, error) {
	store, err := bucket.Open("file:///bucket", bucket.Options{FS: vfs.NewMem(), Create: true})
	check(t, err)
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err = io.WriteString(w, text)
	check(t, errors.Join(err, w.Close()))
	name := Name{Backup: "b", Number: 7}
	check(t, store.Put(t.Context(), name.Key(), int64(compressed.Len()), func() io.Reader { return bytes.NewReader(compressed.Bytes()) }))
	return ReadCheckpoint(t.Context(), store, name)
}

func TestCheckpointFormatIsStable(t *testing.T) {
	c, err := readStored(t, storedCheckpoint)
	check(t, err)

	wantACL := acl.ACL{
		Type: auth.TransactionalID, Name: "billing-", Pattern: acl.Prefixed, Principal: "User:alice", Host: "*", Operation: auth.Write, Permission: acl.Deny,
	}
	if got, err := c.ACLs[0].Parse(); got != wantACL || err != nil {
		t.Errorf("got the ACL %v (%v), want %v", got, err, wantACL)
	}
	wantQuota := &protocol.ClientQuotaRecord{
		Entity: []protocol.ClientQuotaRecordEntityData{{EntityType: "client-id"}, {EntityType: "user", EntityName: new("alice")}},
		Key:    "producer_byte_rate", Value: 1000,
	}
	if got := c.Quotas[0].Record(); !reflect.DeepEqual(got, wantQuota) {
		t.Errorf("got the quota %+v, want %+v", got, wantQuota)
	}

	c.ACLs = []ACL{NewACL(wantACL)}
	c.Quotas = []Quota{NewQuota(wantQuota)}
	got, err := json.Marshal(c)
	check(t, err)
	if want := strings.Join(strings.Fields(storedCheckpoint), ""); string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestOtherFormatIsNotReportedAsCorruption(t *testing.T) {
	for text, want := range map[string]string{
		`{"version": 2}`:              "too old: only the development build",
		`{"version": 4, "topics": 1}`: "later version",
	} {
		_, err := readStored(t, text)
		if err == nil || errors.As(err, new(*CorruptError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want one about a %s", text, err, want)
		}
	}
}

func TestUnknownOperationAffectsOnlyItsACL(t *testing.T) {
	for _, operation := range []string{"FUTURE", ""} {
		c, err := readStored(t, strings.Replace(storedCheckpoint, "WRITE", operation, 1))
		check(t, err)
		if a, err := c.ACLs[0].Parse(); err == nil {
			t.Errorf("the operation %q was parsed as %v", operation, a)
		}
	}
}

func TestKeysOfCheckpointsAreStable(t *testing.T) {
	const stem = "checkpoints/b/000000000007-20260102T030405.006Z-900-00000000000000ab"
	ordinary := Name{Backup: "b", Number: 7, Time: time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC), ClockMs: 900, Nonce: 0xab}
	inexact, final := ordinary, ordinary
	inexact.IsInexact = true
	final.Final = NewFinalTopic(protocol.UUID{1}, "orders")
	for key, want := range map[string]Name{
		stem + ".json.gz":         ordinary,
		stem + "-inexact.json.gz": inexact,
		stem + "-final-01000000000000000000000000000000-a88ccdc9fa4974fb.json.gz": final,
	} {
		if got, ok := ParseName(key); !ok || got != want {
			t.Errorf("%s is parsed as %+v (%v), want %s", key, got, ok, want.Key())
		}
		if _, ok := ParseName(key + bucket.PartialSuffix); ok {
			t.Errorf("an unfinished copy of %s is accepted", key)
		}
	}
}

func TestCutSelectsItsOffsetsFromALaterPosition(t *testing.T) {
	before := Chain{Number: 5, Start: 10, End: 50}
	cut := Range{First: 20, End: 60}
	for name, c := range map[string]struct {
		uploaded   Chain
		want       Range
		lacksStart bool
	}{
		"later records":                      {Chain{Number: 5, Start: 20, End: 90}, cut, false},
		"a late upload":                      {before, Range{10, 50}, false},
		"a deletion of uploaded records":     {Chain{Number: 5, Start: 50, End: 90}, cut, false},
		"a deletion beyond the earlier end":  {Chain{Number: 5, Start: 55, End: 90}, Range{55, 60}, true},
		"a new chain after a deletion":       {Chain{Number: 6, Start: 30, End: 90}, Range{30, 60}, true},
		"a new chain that is beyond the cut": {Chain{Number: 6, Start: 70, End: 90}, Range{60, 60}, true},
	} {
		if p, lacksStart := NewPartition(before, c.uploaded, cut); p.Range() != c.want || lacksStart != c.lacksStart {
			t.Errorf("%s: got %#v and %v, want %#v and %v", name, p.Range(), lacksStart, c.want, c.lacksStart)
		}
	}
}
