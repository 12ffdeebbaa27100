package restart

import (
	"fmt"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestRestart repeatedly stops brokers in every mode and compares all observable state with the model before and
// after each restart.
func TestRestart(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	restarts := 40
	if testing.Short() {
		restarts = 10
	}
	runRestarts(t, 1, restarts)
}

// TestRestartCampaign is the long form of TestRestart.
func TestRestartCampaign(t *testing.T) {
	if *chaos.RestartsFlag == 0 {
		t.Skip("campaign: -faults.restarts=2000")
	}
	runRestarts(t, *chaos.SeedFlag, *chaos.RestartsFlag)
}

func runRestarts(t *testing.T, seed uint64, restarts int) {
	begin, done, histories := time.Now(), 0, 0
	// Each history has a restart, unless -run leaves it out.
	for last := seed + uint64(restarts); seed < last && done < restarts && !t.Failed(); seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			h := NewRun(t, seed)
			defer h.Close()
			h.Execute()
			done += h.restarts
			histories++
		})
	}
	t.Logf("%d restarts in %d histories took %v", done, histories,
		time.Since(begin).Round(time.Millisecond))
}
