package broker

import (
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/internal/tenant"
)

func TestManyGroupsAreCharged(t *testing.T) {
	c := connection{account: tenant.NewLedger(0, nil).Account("User:bob")}
	for _, step := range []struct {
		groups               int
		charged              int64
		guaranteed, rejected bool
	}{
		{10, 0, false, false},
		{1000, 69_000, false, false},
		{20_000, 69_000, false, true},
		{20_000, 1_380_000, true, false},
		{10, 0, false, false},
	} {
		c.groups = slices.Repeat([]string{"group"}, step.groups)
		if err := c.chargeGroups(step.guaranteed); (err != nil) != step.rejected || c.account.State() != step.charged {
			t.Errorf("%d groups: charged %d bytes, error %v", step.groups, c.account.State(), err)
		}
	}
}
