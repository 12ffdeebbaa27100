package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
)

// TestELRDisabled: without eligible leader replicas, a leader commits by its own min.insync.replicas, and
// the partition still recovers from a crash of all brokers.
func TestELRDisabled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, leader := newPartitionFixture(t, 3, config.Map{"min.insync.replicas": "3"}, 1)
		rq := kmsg.NewPtrUpdateFeaturesRequest()
		rq.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "eligible.leader.replicas.version", UpgradeType: 2}}
		if resp, err := rq.RequestWith(t.Context(), d.client); err != nil || resp.ErrorCode != 0 {
			t.Fatal(err, resp)
		}
		// The controller must not see the leader's override.
		if leader == d.c.Controller() {
			leader.Stop()
			leader.Start()
			d.awaitFullISR()
			d.elect(kadm.ElectPreferredReplica)
		}
		set := []kadm.AlterConfig{{Name: "min.insync.replicas", Value: new("1")}}
		resp, err := kadm.NewClient(d.client).AlterBrokerConfigs(t.Context(), set, int32(leader.Number))
		if err != nil || resp[0].Err != nil {
			t.Fatal(err, resp)
		}
		for _, m := range d.c.Machines {
			if m != leader && m != d.c.Controller() {
				m.Stop()
				time.Sleep(time.Second)
				if p := leader.process.node.Image().Topic("corrupt").Partitions[0]; len(p.ELR) > 0 {
					t.Fatal(describe(p))
				}
				d.produce(1, 2)
				m.Start()
				break
			}
		}
		d.awaitFullISR()
		for _, m := range d.c.Machines {
			m.Kill()
		}
		d.c.heal()
		d.awaitFullISR()
		d.consume(2)
	})
}
