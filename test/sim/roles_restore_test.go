package sim

import (
	"maps"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// The broker gets a retention limit after the checkpoint, of which the dedicated controller knows nothing.
func TestRestoreUsesTheDefaultsOfABroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bucket := newAgedBucket(t, vfs.NewMem(), rand.New(rand.NewPCG(1, 0)))
		bucket.setFaults(time.Millisecond, 0, 0)
		c := New(t, 1, 2, config.Map{"remote.storage.url": bucketURL, "cluster.bootstrap.expect": "1"})
		defer bucket.late.Wait()
		defer c.Close()
		c.configureEnv = func(p *nodeProcess, env *node.Env) { env.OpenBucket = bucket.openFor(p) }
		broker, controller := c.Machines[0], c.Machines[1]
		broker.Configs, controller.Configs = config.Map{"process.roles": "broker"}, config.Map{"cluster.join": ""}
		controller.makeController()
		c.startNumbered(t)
		wire := c.Client([]*Machine{broker})
		defer wire.Close()
		ctx, adm := t.Context(), kadm.NewClient(wire)

		c.createFilled("t", 1, 1, 0)
		saved, err := client.SendBackupOperation[*protocol.CheckpointBackupResponse](ctx, client.Wrap(wire), new(protocol.CheckpointBackupRequest))
		chaos.Must(t, err)
		altered, err := adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.retention.bytes", Value: new("2000000")}}, 1)
		chaos.Must(t, err)
		chaos.Must(t, altered[0].Err)

		for name, want := range map[string]config.Map{
			"unlimited": {"retention.ms": "-1", "retention.bytes": "-1", "retention.topic.bytes": "-1", "retention.percent": "-1.0"},
			"original":  {"retention.bytes": "-1"},
		} {
			request := &protocol.RestoreTopicsRequest{
				Topics: []string{"t"}, NewName: name, OriginalRetention: name == "original",
				Checkpoint: saved.Checkpoint, // Each restore is followed by a checkpoint, which has the altered default.
			}
			_, err := client.SendBackupOperation[*protocol.RestoreTopicsResponse](ctx, client.Wrap(wire), request)
			chaos.Must(t, err)
			time.Sleep(5 * time.Second)
			described, err := adm.DescribeTopicConfigs(ctx, name)
			chaos.Must(t, err)
			overrides := make(config.Map)
			for _, entry := range described[0].Configs {
				if entry.Source == kmsg.ConfigSourceDynamicTopicConfig {
					overrides[entry.Key] = entry.MaybeValue()
				}
			}
			if !maps.Equal(overrides, want) {
				t.Errorf("topic %s has the overrides %v, want %v", name, overrides, want)
			}
		}
	})
}
