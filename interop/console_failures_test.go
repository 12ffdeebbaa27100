package interop

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// TestWebConsoleChanges checks in `jocko console` that each change does what its preview shows, and is made only once.
func TestWebConsoleChanges(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	b, err := brokers.Start(t.Context(), brokers.Jocko, brokers.Options{Dir: t.TempDir(), Config: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		"remote.storage.url": "file://" + t.TempDir(),
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Kill)
	f.connect(b.Addr)
	f.runBrowser("changes.test.js", "CONSOLE_URL="+f.startConsole())
}

// TestWebConsoleFailures uses `jocko console` while an external registry hangs, and while brokers are down.
func TestWebConsoleFailures(t *testing.T) {
	t.Parallel()
	f := newConsoleFixture(t)
	registry := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(registry.Close)
	cluster, err := brokers.StartCluster(t.Context(), brokers.Jocko, 3, brokers.Options{Dir: t.TempDir(), Config: map[string]string{
		"default.replication.factor": "3", "offsets.topic.replication.factor": "3", "offsets.topic.num.partitions": "1",
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range cluster {
		t.Cleanup(b.Kill)
	}
	f.connect(cluster[0].Addr)
	f.addNumbers()
	f.jocko("topic create encoded --partitions 1")
	for id := range byte(20) {
		f.produce("encoded", &kgo.Record{Key: []byte("key"), Value: []byte{0, 0, 0, 0, id + 1, 2}})
	}
	type process struct{ ID, PID int }
	var processes []process
	for _, b := range cluster {
		processes = append(processes, process{int(f.findBrokerID(b.Addr)), b.PID()})
	}
	list, err := json.Marshal(processes)
	if err != nil {
		t.Fatal(err)
	}
	f.runBrowser("failures.test.js", "CONSOLE_URL="+f.startConsole(), fmt.Sprint("BROKERS=", string(list)),
		"HANGING_REGISTRY_URL="+f.startConsole("--schema-registry", registry.URL))
}
