package replication

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// TestTruncationIsLoggedOnlyIfRecordsAreRemoved guards against log floods: a broker that led thousands of idle
// partitions truncates thousands of epochs but no records.
func TestTruncationIsLoggedOnlyIfRecordsAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder // the handler writes one line at a time
		w := newTestCluster(t, 1)
		w.logger = slog.New(slog.NewTextHandler(&log, nil))
		lines := func(want int) {
			t.Helper()
			synctest.Wait()
			if n := strings.Count(log.String(), "truncated log after divergence"); n != want {
				t.Errorf("%d lines about dropped records, want %d:\n%s", n, want, &log)
			}
		}
		leader := w.startThreeBrokers()
		leader.write(5)
		others := without(w.partition(0).Replicas, leader.id)
		w.lead(others[0])
		w.lead(leader.id)
		lines(0)

		for _, id := range others {
			w.isolate(id)
		}
		time.Sleep(time.Second) // until the pending long poll ends
		if _, err := leader.replica().Append(batch(1, 0, 0), nil, replica.AppendOptions{
			Version: 12, Now: time.UnixMilli(1000), Verified: commitlog.NotOngoing,
		}); err != nil {
			t.Fatal(err)
		}
		w.lead(others[0])
		for _, id := range others {
			w.heal(id)
		}
		w.waitFor("alike", func() bool { return leader.replica().Log().End() == 5 })
		time.Sleep(time.Second)
		lines(1)
	})
}
