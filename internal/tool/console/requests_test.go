package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/jockotest"
)

type requestCounter struct{ atomic.Int64 }

func (c *requestCounter) OnBrokerWrite(kgo.BrokerMetadata, int16, int, time.Duration, time.Duration, error) {
	c.Add(1)
}

// addObjects creates a topic, a group and a subject with each name. The first group has an offset in every topic.
func addObjects(t *testing.T, b *jockotest.Broker, names []string) {
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	adm, err := client.Open(t.Context(), client.Options{Seeds: []string{b.Addr()}, Timeout: time.Minute, Name: "jocko-test", Version: "1"},
		kgo.Dialer(b.Dial))
	must(nil, err)
	defer adm.Close()
	must(adm.CreateTopics(t.Context(), 1, 1, nil, names...))
	for _, name := range names {
		var offsets kadm.Offsets
		offsets.AddOffset(name, 0, 0, -1)
		must(adm.CommitOffsets(t.Context(), name, offsets))
		must(adm.CommitOffsets(t.Context(), names[0], offsets))
		must(schemaregistry.ForCluster(adm).Register(t.Context(), name, schemaregistry.Definition{Type: "avro", Text: `"long"`}))
	}
}

// countPageRequests returns how many requests to the broker each call of a page needs.
func countPageRequests(t *testing.T, objects int) map[string]int64 {
	counts := make(map[string]int64)
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.SchemaRegistry())
		var names []string
		for i := range objects {
			names = append(names, fmt.Sprint("n", i))
		}
		addObjects(t, b, names)
		requests := new(requestCounter)
		c := newConsole(t, b.Addr(), Options{Client: []kgo.Opt{kgo.Dialer(b.Dial), kgo.WithHooks(requests)}})
		count := func(request, body string) int {
			time.Sleep(time.Second) // for the limit on admin traffic
			requests.Store(0)
			defer func() { counts[request] = requests.Load() }()
			return send(c, request, body).Code
		}
		for _, r := range c.routes() {
			if r.method == http.MethodGet { // Some lack their feature or another parameter, and fail.
				count("GET /api/"+r.path+"?topic=n0&group=n0&subject=n0&id=1&broker=1", "")
			}
		}
		rows, _ := json.Marshal(rowNames{Names: names[:min(objects, maxRows)]})
		for path, body := range map[string]string{
			"topics/counts": string(rows), "topics/policies": string(rows), "topics/retention": string(rows), "schemas/summaries": string(rows),
			"groups/plan-reset": `{"group": "n0", "to": "earliest"}`,
		} {
			if status := count("POST /api/"+path, body); status != http.StatusOK {
				t.Errorf("%s: status %d", path, status)
			}
		}
	})
	return counts
}

func TestRequestsDoNotGrowWithObjects(t *testing.T) {
	const retries = 10 // franz-go refreshes its metadata and opens connections at times that vary
	few, many := countPageRequests(t, 10), countPageRequests(t, 200)
	for call := range few {
		if many[call] > few[call]+retries {
			t.Errorf("%s: %d requests for 10 objects, and %d for 200", call, few[call], many[call])
		}
	}
}
