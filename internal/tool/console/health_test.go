package console

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// The banner and the overview need a cause with its subject and symptoms and, without a quorum, the age of the state.
func TestHealthDuringIncidents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 3)
		cluster.CreateTopic("orders", 1, jockotest.ReplicationFactor(3))
		c := newClusterConsole(t, cluster)
		awaitText(t, c, "/api/health", `"status":"healthy"`)

		cluster.Brokers[2].Kill()
		awaitText(t, c, "/api/health", `"condition":"under_replicated","partitions":[{"topic":"orders","partition":0}]`)
		report := callAPI[client.Health](t, c, "GET /api/health", "")
		if down := report.Find(health.BrokerDown); down == nil || down.Subjects[0].Broker != 3 {
			t.Errorf("with a dead broker: %+v", report)
		}

		cluster.Brokers[1].Kill()
		time.Sleep(20 * time.Second)
		report = callAPI[client.Health](t, c, "GET /api/health", "")
		if report.Status != health.Critical || report.MetadataAgeMs < 10_000 {
			t.Errorf("without a quorum: %+v", report)
		}
		expect(t, send(c, "GET /api/brokers", ""), 200, "last known state")
		expect(t, send(c, "GET /api/brokers/describe?broker=2", ""), 200, `"topic":"orders"`)
	})
}
