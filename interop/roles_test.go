package interop

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/interop/brokers"
)

// TestDedicatedControllers starts three controllers and three brokers from files that have only Kafka's keys. It kills the
// active controller and a broker while Java's producer writes, and checks every record against the producer's output.
func TestDedicatedControllers(t *testing.T) {
	t.Parallel()
	m := newMigration(t)
	controllers := m.startWithRoles()
	bootstrap := strings.Join(m.addrs, ",")
	tool(t, "", "topics", "--bootstrap-server", bootstrap, "--create", "--topic", "load")
	status := tool(t, "", "metadata-quorum", "--bootstrap-server", bootstrap, "describe", "--status")
	leader := regexp.MustCompile(`LeaderId:\s+([0-2])\n`).FindStringSubmatch(status)
	if leader == nil {
		t.Fatalf("no dedicated controller leads:\n%s", status)
	}
	active, _ := strconv.Atoi(leader[1])

	producer := startTool(t, "producer", "verifiable-producer", "--bootstrap-server", bootstrap, "--topic", "load", "--acks", "-1",
		"--throughput", "2000", "--max-messages", "1000000", "--repeating-keys", "100")
	awaitProgress := func() {
		before := listAcknowledged(producer)
		retryFor(t, migrationTimeout, func() error {
			now := listAcknowledged(producer)
			for p := range int32(6) {
				if n := len(now[p]) - len(before[p]); n < 1000 {
					return fmt.Errorf("partition %d has acknowledged only %d more records", p, n)
				}
			}
			return nil
		})
	}
	awaitProgress()
	controllers[active].Kill()
	m.nodes[2].Kill()
	awaitProgress()
	m.createTopicOn("during-outage", 3, 4)
	m.must(controllers[active].Restart(m.ctx))
	m.must(m.nodes[2].Restart(m.ctx))
	m.awaitISR("load", 3, 4, 5)
	m.must(producer.Stop())

	missing := listAcknowledged(producer)
	records, err := m.readTopic("load", kgo.ReadUncommitted())
	m.must(err)
	for _, r := range records {
		if missing[r.Partition][r.Offset] == string(r.Value) {
			delete(missing[r.Partition], r.Offset)
		}
	}
	maps.DeleteFunc(missing, func(_ int32, offsets map[int64]string) bool { return len(offsets) == 0 })
	if len(missing) > 0 {
		t.Errorf("acknowledged records are missing: %v", missing)
	}
	t.Logf("read %d records", len(records))
}

// listAcknowledged returns the values that a verifiable producer has reported as written, by partition and offset.
func listAcknowledged(producer *daemon) map[int32]map[int64]string {
	values := make(map[int32]map[int64]string)
	for line := range strings.Lines(producer.text()) {
		var e struct {
			Name, Value string
			Partition   int32
			Offset      int64
		}
		if json.Unmarshal([]byte(line), &e) != nil || e.Name != "producer_send_success" {
			continue
		}
		if values[e.Partition] == nil {
			values[e.Partition] = make(map[int64]string)
		}
		values[e.Partition][e.Offset] += e.Value // two values at one offset cannot both be found
	}
	return values
}

// startWithRoles starts the controllers 0 to 2, which it returns, and the brokers 3 to 5.
func (m *migration) startWithRoles() (controllers []*brokers.Broker) {
	var nodes []brokers.Options
	var addresses []string
	for range 6 {
		o := m.newNodeOptions()
		nodes = append(nodes, o)
		addresses = append(addresses, fmt.Sprint("localhost:", o.Port))
	}
	for id, o := range nodes {
		own := config.Map{"process.roles": "broker", "listeners": "PLAINTEXT://" + addresses[id], "inter.broker.listener.name": "PLAINTEXT"}
		if id < 3 {
			own = config.Map{
				"process.roles": "controller", "listeners": fmt.Sprint("CONTROLLER://:", o.Port),
				"advertised.listeners": "CONTROLLER://" + addresses[id], "num.partitions": "6", "default.replication.factor": "3",
			}
		}
		own["node.id"] = strconv.Itoa(id)
		own["controller.listener.names"] = "CONTROLLER"
		own["controller.quorum.bootstrap.servers"] = strings.Join(addresses[:3], ",")
		m.configure(own, o)
	}
	for _, o := range nodes[:3] {
		controllers = append(controllers, m.start(brokers.Jocko, o))
	}
	m.addrs = addresses[3:]
	m.setNodes(brokers.StartAll(m.ctx, brokers.Jocko, nodes[3:]))
	m.connect()
	return controllers
}
