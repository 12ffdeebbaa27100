package restart

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/test/chaos"
)

// TestRestartPeer runs the same workload against Jocko and against the peer, which must be empty. Both must match
// the model and each other after every restart, ignoring IDs and timestamps.
func TestRestartPeer(t *testing.T) {
	if *chaos.PeerFlag == "" || *chaos.BounceFlag == "" || *chaos.RestartsFlag == 0 {
		t.Skip("control: -faults.peer, -faults.bounce and -faults.restarts")
	}
	// A new topic's partitions may appear after the CreateTopics response.
	retriable[kerr.UnknownTopicOrPartition.Code] = true
	now := time.Now().UnixMilli()
	runOn := func(b restartBroker) []map[string]string {
		h := NewRunWithBroker(t, *chaos.SeedFlag, b)
		h.w.now = now
		defer h.Close()
		h.do(h.w.setUp)
		for range *chaos.RestartsFlag {
			for range 8 + h.rnd.IntN(16) {
				h.do(h.w.step)
			}
			h.restart(StopMode(h.rnd.IntN(2)))
		}
		return h.normalized
	}
	theirs := runOn(peerBroker{})
	m, err := NewMemoryBroker(map[string]string{"log.write.caching": "true"})
	chaos.Must(t, err)
	ours := runOn(m)
	for i := range theirs {
		for _, name := range slices.Sorted(maps.Keys(merge(theirs[i], ours[i]))) {
			if theirs[i][name] != ours[i][name] {
				t.Errorf("after restart %d: %s: reference broker has %q, this broker has %q", i+1, name,
					theirs[i][name], ours[i][name])
			}
		}
	}
	t.Logf("seed %d: %d restarts, %d lines after the last", *chaos.SeedFlag, len(theirs),
		len(theirs[len(theirs)-1]))
}
