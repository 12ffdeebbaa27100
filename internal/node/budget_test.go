package node

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
)

// A standalone node sends no heartbeats, but its controller still checks new topics against the disk space.
func TestStandaloneNodeChecksDiskBudget(t *testing.T) {
	n := run(t, Env{}, config.Map{"log.dir.capacity.bytes": "100000000", "disk.reserve.percent": "10"})
	adm := kadm.NewClient(client(t, n))
	for _, topic := range []string{"fits", "large"} {
		bytes := map[string]string{"fits": "10000000", "large": "90000001"}[topic]
		resp, err := adm.CreateTopic(testContext(t), 1, 1, map[string]*string{"retention.bytes": &bytes}, topic)
		if err != nil {
			t.Fatal(err)
		}
		if warned := strings.Contains(resp.ErrMessage, "which has a log capacity of 90.0 MB"); warned != (topic == "large") {
			t.Errorf("topic %s: unexpected message %q", topic, resp.ErrMessage)
		}
	}
}
