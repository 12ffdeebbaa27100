package sim

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// withCluster runs a test on n numbered machines once the voter set is stable.
func withCluster(t *testing.T, seed uint64, n int, test func(*testing.T, *Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, seed, n, nil)
		defer c.Close()
		c.startNumbered(t)
		time.Sleep(15 * time.Second)
		test(t, c)
	})
}

// changeVote runs client.AddVoter or client.RemoveVoter as a command.
func (c *Cluster) changeVote(m *Machine,
	change func(context.Context, client.Client, int32) (*client.VoteChange, error),
) error {
	return c.command(func(ctx context.Context, adm client.Client) error {
		_, err := change(ctx, adm, int32(m.Number))
		return err
	})
}

// TestHealthyNodeBecomesVoterAgain checks that a healthy node can become a voter again immediately, even under a new
// controller. A node that just started must wait, and the command reports that.
func TestHealthyNodeBecomesVoterAgain(t *testing.T) {
	t.Parallel()
	withCluster(t, 1, 5, func(t *testing.T, c *Cluster) {
		m := c.Controller()
		if err := c.changeVote(m, client.RemoveVoter); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		if err := c.changeVote(m, client.AddVoter); err != nil {
			t.Fatal(err)
		}
		if err := c.changeVote(m, client.RemoveVoter); err != nil {
			t.Fatal(err)
		}
		m.Stop()
		time.Sleep(5 * time.Second)
		m.Start()
		c.awaitServing(t)
		if err := c.changeVote(m, client.AddVoter); err == nil || !strings.Contains(err.Error(), "may still") {
			t.Errorf("after a start: %v", err)
		}
	})
}
