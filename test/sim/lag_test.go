package sim

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// newLaggingCluster returns three brokers that each lead one partition of topic "t" with one record, which group "g" has
// not read. It also returns the group's coordinator and another machine.
func newLaggingCluster(t *testing.T) (c *Cluster, coordinator, other *Machine) {
	c = New(t, 1, 3, config.Map{"admin.listener": "0.0.0.0:9680", "offsets.topic.num.partitions": "1"})
	t.Cleanup(c.Close)
	for _, m := range c.Machines {
		m.Start()
	}
	c.awaitServing(t)
	err := c.command(func(ctx context.Context, adm client.Client) error {
		if _, err := adm.CreateTopic(ctx, 3, 1, nil, "t"); err != nil {
			return err
		}
		time.Sleep(time.Second) // until all brokers know the topic
		var offsets kadm.Offsets
		for index := range int32(3) {
			offsets.AddOffset("t", index, 0, -1)
		}
		if err := adm.CommitAllOffsets(ctx, "g", offsets); err != nil {
			return err
		}
		found := adm.FindGroupCoordinators(ctx, "g")["g"]
		for _, m := range c.Machines {
			if m.IP == found.Host {
				coordinator = m
			} else {
				other = m
			}
		}
		return found.Err
	})
	if err != nil {
		t.Fatal(err)
	}
	ledger := new(diskLedger)
	for _, m := range c.Machines {
		conn, err := m.connect()
		if err != nil {
			t.Fatal(err)
		}
		for index := range int32(3) {
			_, batch := ledger.newBatch(10)
			_, _ = conn.Produce(chaos.TP("t", index), batch, -1) // only the leader accepts it
		}
		conn.Close()
	}
	return c, coordinator, other
}

// TestLagOfDeadLeaderIsUnknown checks the first scrape after a crash, and one after the leader has been fenced.
func TestLagOfDeadLeaderIsUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, coordinator, other := newLaggingCluster(t)
		expect := func(want string) {
			t.Helper()
			got := fmt.Sprintf("%v records, %v unknown",
				coordinator.metric(t, `jocko_group_lag_records\{group="g",topic="t"\}`),
				coordinator.metric(t, `jocko_group_lag_unknown_partitions\{group="g",topic="t",unit="records"\}`))
			if got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		expect("3 records, 0 unknown")
		other.Kill()
		expect("2 records, 1 unknown")
		time.Sleep(30 * time.Second)
		expect("2 records, 1 unknown")
	})
}
