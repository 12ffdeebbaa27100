package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// TestHistoryNamesMissingBrokers merges the histories of three brokers, of which one crashes and then restarts.
func TestHistoryNamesMissingBrokers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _, other := newLaggingCluster(t)
		describe := func(q client.HistoryQuery) (h *client.History) {
			t.Helper()
			err := c.command(func(ctx context.Context, adm client.Client) (err error) {
				h, err = client.DescribeHistory(ctx, adm, q)
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			return h
		}
		expectLag := func(h *client.History, at int, want string) {
			t.Helper()
			if got := fmt.Sprint(*h.Lag.Values[at], " ", h.Lag.Partial[at]); got != want {
				t.Errorf("the lag of sample %d and whether it is partial: got %s, want %s", at, got, want)
			}
		}
		expectGap := func(h *client.History, reason string) {
			t.Helper()
			if len(h.Gaps) != 1 || h.Gaps[0].Reason != reason {
				t.Errorf("got the gaps %+v, want one broker that %s", h.Gaps, reason)
			}
		}

		time.Sleep(time.Minute)
		h := describe(client.HistoryQuery{Group: "g"})
		expectLag(h, len(h.Times)-1, "3 false")
		records := describe(client.HistoryQuery{Topic: "t"}).RecordsIn.Values
		if !slices.ContainsFunc(records, func(v *float64) bool { return v != nil && *v > 0 }) || *records[len(records)-1] != 0 || h.Gaps != nil {
			t.Errorf("the topic's traffic does not begin and end, or there are gaps: %+v", h.Gaps)
		}

		other.Kill()
		time.Sleep(45 * time.Second)
		h = describe(client.HistoryQuery{})
		expectLag(h, len(h.Times)-1, "2 true")
		expectGap(h, "is down")

		other.Start()
		time.Sleep(time.Minute)
		h = describe(client.HistoryQuery{})
		expectLag(h, 2, "3 true")
		expectLag(h, len(h.Times)-1, "3 false")
		expectGap(h, "started later")
	})
}
