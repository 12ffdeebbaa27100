package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/ports"
)

// The registry works while it is enabled on only one broker, which does not lead _schemas.
func TestSchemaRegistryOnOneBroker(t *testing.T) {
	t.Parallel()
	gossip := []string{ports.FreeAddr(t), ports.FreeAddr(t)}
	var nodes []*runningNode
	for i, listener := range []string{"0", ""} {
		nodes = append(nodes, launch(t, Env{FS: vfs.NewMem()}, config.Map{
			"serf.listener": gossip[i], "cluster.bootstrap.expect": "2", "cluster.join": strings.Join(gossip, ","),
			"schema.registry.listener": listener,
		}))
	}
	for _, n := range nodes {
		n.awaitReady(t)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "_schemas", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(nodes[1].store.Self())}}},
		Configs:           []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: new("compact")}},
	}}
	if created, err := req.RequestWith(testContext(t), client(t, nodes[0])); err != nil || created.Topics[0].ErrorCode != 0 {
		t.Fatal(created, err)
	}
	if nodes[1].registry.OwnsTopic() || len(nodes[1].registry.Shards()) > 0 {
		t.Error("a disabled registry is active before any request")
	}
	url := nodes[0].Report().SchemaRegistry.Advertised + "/subjects/s/versions"
	resp, err := http.Post(url, "application/json", strings.NewReader(`{"schema":"\"int\""}`))
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK || !nodes[1].registry.OwnsTopic() {
		t.Errorf("got status %d; the leader protects the topic: %t", resp.StatusCode, nodes[1].registry.OwnsTopic())
	}
}
