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
)

var rewriteDocs = flag.Bool("rewrite-docs", false, "rewrite docs/apis.md")

// betweenNodes is the reason of APIs that brokers' clients never see.
const betweenNodes = "between nodes only"

// unserved are Kafka 4.4's broker APIs that have no row, with the reason.
var unserved = map[protocol.Key]string{}

func init() {
	why := func(reason string, keys ...protocol.Key) {
		for _, k := range keys {
			unserved[k] = reason
		}
	}
	why("needs share groups", protocol.ShareGroupHeartbeat, protocol.ShareGroupDescribe,
		protocol.ShareFetch, protocol.ShareAcknowledge,
		protocol.InitializeShareGroupState, protocol.ReadShareGroupState,
		protocol.WriteShareGroupState, protocol.DeleteShareGroupState,
		protocol.ReadShareGroupStateSummary, protocol.DescribeShareGroupOffsets,
		protocol.AlterShareGroupOffsets, protocol.DeleteShareGroupOffsets)
	why("needs streams groups", protocol.StreamsGroupHeartbeat, protocol.StreamsGroupDescribe,
		protocol.StreamsGroupTopologyDescriptionUpdate)
	why("needs SASL: a stored credential would protect nothing",
		protocol.AlterUserScramCredentials)
	why("needs quotas: a stored one would bound nothing", protocol.AlterClientQuotas)
	why(betweenNodes, protocol.BrokerRegistration, protocol.BrokerHeartbeat,
		protocol.JoinCluster, protocol.FoundCluster, protocol.AllocateProducerIds,
		protocol.AssignReplicasToDirs, protocol.AlterPartition, protocol.GetReplicaLogInfo,
		protocol.CountUnreadOffsets)
}

func TestEveryAPIHasARowOrAReason(t *testing.T) {
	rows := make(map[protocol.Key]bool)
	last := protocol.Key(-1)
	for _, a := range table() {
		if a.key <= last {
			t.Errorf("%v is out of order", a.key)
		}
		last, rows[a.key] = a.key, true
		if a.max != a.key.MaxVersion() || a.served != a.key.MinVersion() {
			t.Errorf("%v is served at %d-%d, Kafka 4.4 serves %d-%d", a.key, a.served, a.max,
				a.key.MinVersion(), a.key.MaxVersion())
		}
		if !a.auth.stated() || (len(a.auth.asks) > 0) == (a.auth.open != "") {
			t.Errorf("%v says not, or says twice, what it asks the authorizer", a.key)
		}
		if (a.handle == nil) == (a.overlapping == nil) {
			t.Errorf("%v needs one handler", a.key)
		}
	}
	for _, k := range protocol.Keys() {
		if rows[k] == (unserved[k] != "") {
			t.Errorf("%v has a row: %v, and a reason to have none: %q", k, rows[k], unserved[k])
		}
	}
}

// TestKafka18659: librdkafka takes a broker that doesn't advertise the first version of Produce for one
// without codecs.
func TestKafka18659(t *testing.T) {
	if a := table()[protocol.Produce]; a.key != protocol.Produce || a.min != 0 {
		t.Errorf("%v is advertised from version %d on", a.key, a.min)
	}
}

// TestDocs compares docs/apis.md with the table.
func TestDocs(t *testing.T) {
	const path = "../../docs/apis.md"
	var b bytes.Buffer
	b.WriteString("# APIs\n\nWhich APIs of Kafka 4.4's broker listener Jocko serves, and in which " +
		"versions. Ask a running broker, of any make:\n\n    jocko api-versions\n\n" +
		"The fourth column is what an authorizer is asked. There is none yet, so everything is " +
		"allowed. The table is that of `internal/broker/apis.go`.\n\n" +
		"| key | API | versions | asks for | |\n|---|---|---|---|---|\n")
	served := make(map[protocol.Key]api)
	for _, a := range table() {
		served[a.key] = a
	}
	for _, k := range protocol.Keys() {
		a, ok := served[k]
		switch {
		case unserved[k] == betweenNodes: // not of this listener
		case !ok:
			fmt.Fprintf(&b, "| %d | %v | | | %s |\n", k, k, unserved[k])
		case a.telemetry:
			fmt.Fprintf(&b, "| %d | %v | %d-%d | %v | with `client.telemetry.otlp.endpoint` |\n",
				k, k, a.min, a.max, a.auth)
		case a.min != a.served:
			fmt.Fprintf(&b, "| %d | %v | %d-%d | %v | advertised from %d, as Kafka does "+
				"(KAFKA-18659) |\n", k, k, a.served, a.max, a.auth, a.min)
		default:
			fmt.Fprintf(&b, "| %d | %v | %d-%d | %v | |\n", k, k, a.min, a.max, a.auth)
		}
	}
	if *rewriteDocs {
		if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil || !bytes.Equal(got, b.Bytes()) {
		t.Errorf("docs/apis.md is not current (%v): go test ./internal/broker -run TestDocs -rewrite-docs", err)
	}
}

// TestARowThatSaysNothingOfAuthorizationIsntServed: forgetting the column opens nothing.
func TestARowThatSaysNothingOfAuthorizationIsntServed(t *testing.T) {
	e := protocol.NewEncoder()
	h := protocol.RequestHeader{Key: protocol.Heartbeat, Version: 1}
	h.Encode(e)
	frame := protocol.GetFrame(int(e.Size()))
	copy(frame.Bytes(), e.Bytes())
	row := &api{key: protocol.Heartbeat, max: 4, handle: on((*Broker).heartbeat)}
	b := &Broker{byKey: make([]*api, protocol.Heartbeat+1)}
	b.byKey[protocol.Heartbeat] = row
	if _, err := b.Start(nil, frame); !errors.Is(err, errUnservable) {
		t.Errorf("it is served: %v", err)
	}
}

// TestEveryAPIHasAFile: an API is found by its key and name, as the generated messages are.
func TestEveryAPIHasAFile(t *testing.T) {
	capital := regexp.MustCompile("[A-Z]")
	for _, a := range table() {
		name := capital.ReplaceAllStringFunc(a.key.String(), func(s string) string {
			return "_" + strings.ToLower(s)
		})
		file := fmt.Sprintf("%02d%s.go", a.key, name)
		if _, err := os.Stat(file); err != nil {
			t.Errorf("%v has no file of its own: %v", a.key, err)
		}
	}
}
