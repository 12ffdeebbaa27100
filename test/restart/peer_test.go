package restart

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/test/chaos"
)

// TestRestartPeer does the same to a broker of this tree and to the peer, which must be empty: the
// model must hold for both, and after every restart both must show the same. Ids and clocks are
// each broker's own.
func TestRestartPeer(t *testing.T) {
	if *chaos.PeerFlag == "" || *chaos.BounceFlag == "" || *chaos.RestartsFlag == 0 {
		t.Skip("control: -faults.peer, -faults.bounce and -faults.restarts")
	}
	// a new topic's partitions may come after its answer
	askAgain[kerr.UnknownTopicOrPartition.Code] = true
	now := time.Now().UnixMilli()
	life := func(b restartBroker) []map[string]string {
		h := NewRunOf(t, *chaos.SeedFlag, b)
		h.w.now = now
		defer h.Close()
		h.do(h.w.begin)
		for range *chaos.RestartsFlag {
			for range 8 + h.rnd.IntN(16) {
				h.do(h.w.step)
			}
			h.restart(Ending(h.rnd.IntN(2)))
		}
		return h.shown
	}
	theirs := life(peerBroker{})
	m, err := NewMemoryBroker(false)
	chaos.Must(t, err)
	ours := life(m)
	for i := range theirs {
		for _, name := range slices.Sorted(maps.Keys(merge(theirs[i], ours[i]))) {
			if theirs[i][name] != ours[i][name] {
				t.Errorf("after restart %d: %s: the peer shows %q, this broker %q", i+1, name,
					theirs[i][name], ours[i][name])
			}
		}
	}
	t.Logf("seed %d: %d restarts, %d lines after the last", *chaos.SeedFlag, len(theirs),
		len(theirs[len(theirs)-1]))
}
