package sim

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// TestRemovingTheLastEligibleReplica: both replicas of a partition stop. Removing the last one with all records needs force.
func TestRemovingTheLastEligibleReplica(t *testing.T) {
	t.Parallel()
	for _, minISR := range []string{"1", "2"} {
		withCluster(t, 1, 5, func(t *testing.T, c *Cluster) {
			var replicas []*Machine
			err := c.command(func(ctx context.Context, adm client.Client) error {
				if _, err := adm.CreateTopic(ctx, 1, 2, map[string]*string{"min.insync.replicas": &minISR}, "t"); err != nil {
					return err
				}
				time.Sleep(time.Second)
				topics, err := adm.ListTopics(ctx, "t")
				for _, id := range topics["t"].Partitions[0].Replicas {
					replicas = append(replicas, c.Machines[id-1])
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range replicas {
				m.Stop()
				time.Sleep(5 * time.Second)
			}
			if minISR == "2" { // both are eligible, so removing one loses no records
				if err := c.remove(replicas[0], false); err == nil || !strings.Contains(err.Error(), "under-replicated") {
					t.Fatalf("removing the first replica without force: got %v, want an under-replicated error", err)
				}
				if err := c.remove(replicas[0], true); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
			}
			if err := c.remove(replicas[1], false); err == nil || !strings.Contains(err.Error(), "only eligible leader") {
				t.Fatalf("min.insync.replicas=%s, removing without force: got %v, want an only eligible leader error", minISR, err)
			}
			if err := c.remove(replicas[1], true); err != nil {
				t.Error(err)
			}
		})
	}
}
