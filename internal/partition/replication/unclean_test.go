package replication

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestUncleanElectionPicksLongestLog checks that among out-of-sync replicas the longest log wins over the preferred
// replica.
func TestUncleanElectionPicksLongestLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		var logged strings.Builder
		synctest.Wait()
		w.active.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
		leader := w.startThreeBrokers()
		leader.write(5)
		others := without(w.partition(0).Replicas, leader.id)
		least, most := others[0], others[1]
		inSync := func(n int) func() bool { return func() bool { return len(w.partition(0).ISR) == n } }

		w.isolate(least)
		w.waitFor("without the first", inSync(2))
		leader.write(5)
		disk := w.kill(most, vfs.Written)
		w.waitFor("alone", inSync(1))
		w.kill(leader.id, vfs.Written)
		w.waitFor("without a leader", func() bool { return w.partition(0).Leader == metadata.NoLeader })
		w.heal(least)
		w.start(most, disk)
		w.waitFor("back", func() bool {
			img := w.store.Image()
			return !img.Broker(least).Fenced && !img.Broker(most).Fenced
		})
		time.Sleep(time.Second)
		resp := w.alive()[0].client.ElectLeaders(t.Context(), &protocol.ElectLeadersRequest{
			ElectionType: 1, TimeoutMs: 10_000, TopicPartitions: []protocol.ElectLeadersRequestTopicPartitions{
				{Topic: "t", Partitions: []int32{0}},
			},
		})
		if p := w.partition(0); p.Leader != most {
			t.Errorf("got leader %d, want %d, which has the longest log: %+v", p.Leader, most, resp)
		}
		want := fmt.Sprintf("topic=t partition=0 leader=%d", most)
		if n := w.active.UncleanElections.Load(); n != 1 || !strings.Contains(logged.String(), want) {
			t.Errorf("%d unclean elections, want 1 logged with %q:\n%s", n, want, &logged)
		}
	})
}

func without(ids []metadata.BrokerID, id metadata.BrokerID) (rest []metadata.BrokerID) {
	for _, b := range ids {
		if b != id {
			rest = append(rest, b)
		}
	}
	return rest
}
