package sim

import (
	"context"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// remove does what `jocko cluster remove` does.
func (c *Cluster) remove(m *Machine, force bool) error {
	return c.command(func(ctx context.Context, adm client.Client) error {
		_, err := client.RemoveNode(ctx, adm, int32(m.Number), force)
		return err
	})
}

// TestRemovedNodesHaveNoVote removes two of five nodes and immediately kills a third. The remaining two must be a
// majority.
func TestRemovedNodesHaveNoVote(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		withCluster(t, seed, 5, func(t *testing.T, c *Cluster) {
			for range 2 {
				m := c.running()[0]
				if seed%2 == 0 {
					m = c.Controller()
				}
				m.Stop()
				time.Sleep(time.Second) // until it is fenced
				if err := c.remove(m, false); err != nil {
					t.Fatal(err)
				}
			}
			c.Controller().Kill()
			time.Sleep(8 * time.Second)
			err := c.command(func(ctx context.Context, adm client.Client) error {
				nodes, err := client.DescribeVoters(ctx, adm)
				if err == nil && len(nodes) != 3 {
					t.Errorf("seed %d: got quorum %+v, want 3 nodes", seed, nodes)
				}
				return err
			})
			if err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
		})
	}
}
