package broker

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/server"
)

var rewriteDocs = flag.Bool("rewrite-docs", false, "rewrite docs/reference/apis.md")

// interNodeOnly is the reason given for APIs that are not on client listeners.
const interNodeOnly = "inter-node only"

// unserved maps the Kafka 4.4 broker APIs that are not in the table to the reason.
var unserved = map[protocol.Key]string{}

func init() {
	exclude := func(reason string, keys ...protocol.Key) {
		for _, k := range keys {
			unserved[k] = reason
		}
	}
	exclude(interNodeOnly, protocol.BrokerRegistration, protocol.BrokerHeartbeat,
		protocol.JoinCluster, protocol.BootstrapCluster, protocol.AllocateProducerIds,
		protocol.AssignReplicasToDirs, protocol.AlterPartition, protocol.GetReplicaLogInfo,
		protocol.CountUnreadOffsets, protocol.CreateFirstUsers, protocol.AlterDelegationToken, protocol.DescribeReplicaUsage,
		protocol.ReadExtents, protocol.DescribeFaults, protocol.ListGroupOffsets, protocol.CallSchemaRegistry,
		protocol.ManageMirror, protocol.InspectMirror, protocol.CopyGroupOffsets, protocol.ReportMirrorIncidents, protocol.DeclareSettings,
		protocol.UploadPartitions, protocol.InspectRestore, protocol.CommitTiers, protocol.InspectTier, protocol.ReadPositions, protocol.HoldCommits,
		protocol.ReadClock, protocol.HideRecords)
}

func TestEveryAPIIsServedOrExcluded(t *testing.T) {
	rows := make(map[protocol.Key]bool)
	last := protocol.Key(-1)
	for _, a := range append(table(), adminTable()...) {
		if a.key <= last {
			t.Errorf("%v is out of order", a.key)
		}
		last, rows[a.key] = a.key, true
		if (a.handle == nil) == (a.start == nil) {
			t.Errorf("%v must have exactly one handler", a.key)
		}
	}
	for _, k := range protocol.Keys() {
		if rows[k] == (unserved[k] != "") {
			t.Errorf("%v must be either served or excluded: served %v, exclusion reason %q", k, rows[k], unserved[k])
		}
	}
}

// librdkafka disables compression for a broker that does not advertise Produce v0.
func TestKafka18659(t *testing.T) {
	if a := table()[protocol.Produce]; a.key != protocol.Produce || a.minAdvertised != 0 {
		t.Errorf("%v: got minimum advertised version %d, want 0", a.key, a.minAdvertised)
	}
}

// TestDocs compares the API reference with the table.
func TestDocs(t *testing.T) {
	const path = "../../docs/reference/apis.md"
	var b bytes.Buffer
	b.WriteString("# Kafka APIs\n\nThis page lists the APIs of a Kafka 4.4 broker listener and the versions " +
		"that Jocko supports. To query a running Jocko or Kafka broker, run:\n\n    jocko api-versions\n\n" +
		"The Permissions column lists the ACL operations and resource types that each API checks. " +
		"Without an [authorizer](../manual/secure.md#acls), every request is allowed.\n\n" +
		"The Audited column marks the APIs whose changes or logins the [audit log](../manual/secure.md#audit-log) " +
		"records. It records the denials of every API.\n\n" +
		"The table is generated from `internal/broker/apis.go`.\n\n" +
		"| Key | API | Versions | Permissions | Audited | Notes |\n|---|---|---|---|---|---|\n")
	served := make(map[protocol.Key]api)
	for _, a := range table() {
		served[a.key] = a
	}
	for _, k := range protocol.Keys() {
		a, ok := served[k]
		if !ok {
			if !k.IsInternal() && unserved[k] != interNodeOnly {
				fmt.Fprintf(&b, "| %d | %v | | | | %s |\n", k, k, unserved[k])
			}
			continue
		}
		var audited, note string
		if a.auditing.unauditedReason == "" {
			audited = "yes "
		}
		switch {
		case a.needsTelemetry:
			note = "requires `client.telemetry.otlp.endpoint` "
		case a.min != a.minAdvertised:
			note = fmt.Sprintf("advertised from version %d, as in Kafka (KAFKA-18659) ", a.minAdvertised)
		}
		fmt.Fprintf(&b, "| %d | %v | %d-%d | %v | %s| %s|\n", k, k, a.min, a.max, a.auth, audited, note)
	}
	b.WriteString("\n## Admin operations\n\nThe CLI and the console use these [operations](protocol-extensions.md#admin-operations) " +
		"for what Kafka's protocol lacks. The audit log and the request metrics name them like APIs, and the request quota applies " +
		"to them. The table is generated from `internal/admin/operations.go`.\n\n| Operation | Permissions | Audited |\n|---|---|---|\n")
	for _, a := range adminTable() {
		if a.key.IsAdminOperation() {
			fmt.Fprintf(&b, "| %v | %v | %s|\n", a.key, a.auth, map[bool]string{true: "yes "}[a.makesChanges()])
		}
	}
	if *rewriteDocs {
		if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil || !bytes.Equal(got, b.Bytes()) {
		t.Errorf("docs/reference/apis.md is not current (%v): run make gen", err)
	}
}

// Forgetting to declare an API's authorization must not make it public.
func TestAPIWithoutDeclaredAccessIsNotServed(t *testing.T) {
	e := protocol.NewEncoder()
	h := protocol.RequestHeader{Key: protocol.Heartbeat, Version: 1}
	h.Encode(e)
	frame := protocol.GetFrame(int(e.Size()))
	copy(frame.Bytes(), e.Bytes())
	row := serve((*Broker).heartbeat, access{}).build()
	b := &Broker{byKey: make([]*api, protocol.Heartbeat+1)}
	b.byKey[protocol.Heartbeat] = &row
	if _, err := b.Start(&server.Conn{State: new(connection)}, frame); !errors.Is(err, errUnsupportedRequest) {
		t.Errorf("request was not rejected: %v", err)
	}
}

// Each API has a file named after its key and name, like the generated messages.
func TestEveryAPIHasSourceFile(t *testing.T) {
	capital := regexp.MustCompile("[A-Z]")
	for _, a := range table() {
		name := capital.ReplaceAllStringFunc(a.key.String(), func(s string) string {
			return "_" + strings.ToLower(s)
		})
		file := fmt.Sprintf("%02d%s.go", a.key, name)
		if _, err := os.Stat(file); err != nil {
			t.Errorf("%v has no dedicated source file: %v", a.key, err)
		}
	}
}
