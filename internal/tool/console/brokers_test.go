package console

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/jockotest"
)

// newClusterConsole returns a console whose only seed is the first broker, which a test must therefore not stop.
func newClusterConsole(t *testing.T, cluster *jockotest.Cluster) *Console {
	c := New(Options{
		Seeds:  func() []string { return cluster.Addrs()[:1] },
		Client: []kgo.Opt{kgo.Dialer(cluster.Dial)}, Log: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(c.Close)
	return c
}

// callAPI executes a request that must succeed, and returns its decoded response.
func callAPI[T any](t *testing.T, c *Console, request, body string, headers ...string) (response T) {
	t.Helper()
	w := send(c, request, body, headers...)
	if w.Code != http.StatusOK {
		t.Fatalf("%s: %d %s", request, w.Code, w.Body)
	}
	if err := json.Unmarshal(w.Body.Bytes(), &response); err != nil {
		t.Fatal(err)
	}
	return response
}

// awaitText repeats a GET request until its response contains text. It needs virtual time.
func awaitText(t *testing.T, c *Console, path, text string) {
	t.Helper()
	var body string
	for range 60 {
		body = send(c, "GET "+path, "").Body.String()
		if strings.Contains(body, text) {
			return
		}
		time.Sleep(time.Second)
	}
	t.Fatalf("%s never contained %s: %.1000s", path, text, body)
}

func TestBrokerPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 3)
		cluster.CreateTopic("orders", 3, jockotest.ReplicationFactor(2))
		c := newClusterConsole(t, cluster)
		expect(t, send(c, "GET /api/brokers", ""), 200, `"leaders":1,"replicas":2`)
		const id = 3
		query := fmt.Sprint("?broker=", id)
		describe := func() partialResponse[brokerView] {
			return callAPI[partialResponse[brokerView]](t, c, "GET /api/brokers/describe"+query, "")
		}
		view := describe().Result
		if view.Version == nil || view.Version.JockoLevel == nil || len(view.Replicas) != 2 || !view.Replicas[0].InSync {
			t.Errorf("broker: %+v", view)
		}
		awaitText(t, c, "/api/brokers/log-dirs"+query, `"replicas":2`)
		expect(t, send(c, "GET /api/brokers/configs"+query, ""), 200, `"readable":"7 days"`)
		expect(t, send(c, "GET /api/brokers/describe?broker=99", ""), 404, "no broker 99")
		expect(t, send(c, "GET /api/brokers/configs", ""), 400, "invalid broker ID")
		expect(t, send(c, "POST /api/operations/apply", `{"kind":"decommission"}`), 400, "select a broker")
		expect(t, send(c, "POST /api/operations/apply", `{"kind":"rebalance"}`), 400, "unknown operation")

		// A preview changes nothing.
		decommission := fmt.Sprintf(`{"kind":"decommission","broker":%d}`, id)
		plan := callAPI[balance.Status](t, c, "POST /api/operations/plan", decommission)
		if plan.State != balance.StatePlanned || len(plan.Moves) != 2 {
			t.Errorf("plan: %+v", plan)
		}
		expect(t, send(c, "GET /api/reassignments", ""), 200, `"decommissioning":[]`)

		expect(t, send(c, "POST /api/operations/apply", fmt.Sprintf(`{"kind":"maintenance","broker":%d}`, id)), 200, "")
		awaitText(t, c, "/api/brokers", `"state":"maintenance","controller"`)
		expect(t, send(c, "POST /api/operations/apply", fmt.Sprintf(`{"kind":"maintenance","broker":%d,"cancel":true}`, id)), 200, "")
		awaitText(t, c, "/api/reassignments", `"maintenance":[]`)

		move := `{"kind":"assignment","topic":"orders","partition":0,"replicas":[3,2,1]}`
		expect(t, send(c, "POST /api/operations/plan", move), 200, `"to":[3,2,1]`)
		expect(t, send(c, "POST /api/operations/plan", `{"kind":"assignment","topic":"orders"}`), 400, "select a partition")

		// A dead broker still has a page, which names what it lacks.
		victim := cluster.Brokers[id-1]
		victim.Kill()
		awaitText(t, c, "/api/brokers/describe"+query, `"fenced":true`)
		down := describe()
		if down.Result.Version != nil || len(down.Result.Replicas) != 2 || down.Incomplete == nil {
			t.Errorf("dead broker: %+v", down)
		}
		expect(t, send(c, "GET /api/brokers/configs"+query, ""), 200, fmt.Sprint("configs on broker ", id))

		expect(t, send(c, "POST /api/operations/apply", decommission), 200, "")
		victim.Start()
		awaitText(t, c, "/api/brokers/describe"+query, `"replicas":[]`)
	})
}
