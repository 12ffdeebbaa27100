package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestLagInSeconds moves a group through a log with a deleted record, a transaction marker and a wrong clock.
func TestLagInSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runWithMetrics(t, Env{}, nil)
		createTopic(t, n, "t")
		cl := client(t, n)
		transactional := client(t, n, kgo.TransactionalID("x"))
		now := time.Now().Add(time.Minute).Truncate(time.Second)
		write := func(cl *kgo.Client, age time.Duration) {
			t.Helper()
			if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Timestamp: now.Add(-age)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		writeTransaction := func(age time.Duration) {
			t.Helper()
			if err := transactional.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			write(transactional, age)
			if err := transactional.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // the marker is written after the response
		}
		write(cl, 900*time.Second)          // 0, which is deleted
		writeTransaction(800 * time.Second) // 1 and 2
		write(cl, 700*time.Second)          // 3
		writeTransaction(-time.Minute)      // 4 and 5
		var start kadm.Offsets
		start.AddOffset("t", 0, 1, -1)
		if _, err := kadm.NewClient(cl).DeleteRecords(t.Context(), start); err != nil {
			t.Fatal(err)
		}
		wantSeconds := []float64{800, 800, 700, 700, 0, 0, 0, 0}
		for offset := range wantSeconds {
			commit(t, cl, string(rune('a'+offset)), "t", int64(offset))
		}
		time.Sleep(time.Until(now))
		for _, elapsed := range []float64{0, 10} { // the second scrape uses the cache
			m := scrape(t, n)
			for offset, seconds := range wantSeconds {
				if seconds > 0 {
					seconds += elapsed
				}
				labels := `{group="` + string(rune('a'+offset)) + `",topic="t"`
				m.expect(t, samples{
					"jocko_group_lag_records" + labels + "}":                           float64(max(6-offset, 0)),
					"jocko_group_lag_seconds" + labels + "}":                           seconds,
					"jocko_group_lag_unknown_partitions" + labels + `,unit="seconds"}`: 0,
				})
			}
			time.Sleep(10 * time.Second)
		}
	})
}
