package audit

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// hostileText is a value that grows sixfold as JSON.
var hostileText = strings.Repeat("\x01", 500)

// TestFloodStaysWithinShare floods the log for an hour. Each case logs its i-th event.
func TestFloodStaysWithinShare(t *testing.T) {
	const share = minShareBytes
	for name, c := range map[string]struct {
		log      func(l *Log, i int)
		maxBytes int // without summaries
	}{
		"changes": {func(l *Log, _ int) {
			l.Changes(slog.DiscardHandler).Info("flood", "principal", "mallory", "topic", hostileText)
		}, share},
		"unqueued changes": {func(l *Log, _ int) {
			l.UnqueuedChanges().Info("flood", "principal", "mallory", "topic", hostileText)
		}, share},
		"repeated denials from many addresses": {func(l *Log, i int) {
			l.Events().Info("flood", "principal", "mallory", "address", fmt.Sprintf("10.0.0.%d:1", i/2%256), "topic", hostileText)
		}, share},
		"one IPv6 network": {func(l *Log, i int) {
			l.Events().Info("flood", "address", fmt.Sprintf("[2001:db8::%x]:1", i), "topic", hostileText)
		}, share / addressShares},
		"many addresses": {func(l *Log, i int) {
			l.Events().Info("flood", "address", fmt.Sprintf("10.0.%d.%d:1", i/256, i%256), "topic", hostileText)
		}, share},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				out := new(sink)
				l, _ := start(t, out, new(sink))
				l.shares = newShares(share)
				const events = 1200
				for i := range events {
					c.log(l, i)
					time.Sleep(time.Hour / events)
				}
				l.Events().Info("flood", "principal", "alice", "topic", "kept")
				time.Sleep(summaryInterval + window)
				synctest.Wait()

				detailBytes, summaryBytes := 0, 0
				for text := range strings.Lines(out.text.String()) {
					if strings.Contains(text, "details_omitted") {
						summaryBytes += len(text)
					} else {
						detailBytes += len(text)
					}
				}
				if detailBytes < c.maxBytes/2 || detailBytes > c.maxBytes+c.maxBytes/20 { // an hour restores 1/24
					t.Errorf("%d bytes of details with a share of %d", detailBytes, c.maxBytes)
				}
				if summaryBytes > 61*(maxAddressSummaries+1)*450 {
					t.Errorf("%d bytes of summaries", summaryBytes)
				}
				total, summarized, kept := 0, 0, false
				for _, line := range out.drain(t) {
					total += max(line.Count, 1)
					kept = kept || line.Topic == "kept"
					if line.Omitted {
						summarized += line.Count
					}
				}
				if counted := int(l.opt.Summarized.Load()); total != events+1 || !kept || counted != summarized {
					t.Errorf("the lines stand for %d of %d events; the metric counts %d of %d; another principal has details: %t",
						total, events+1, counted, summarized, kept)
				}

				time.Sleep(refillTime)
				c.log(l, 0)
				if got := out.drain(t); len(got) != 1 || got[0].Omitted {
					t.Errorf("a day later: %+v", got)
				}
				time.Sleep(window)
				synctest.Wait()
				if len(l.shares.bySource) > 1 {
					t.Errorf("%d sources are remembered", len(l.shares.bySource))
				}
			})
		})
	}
}

func TestFloodHidesLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, mirror := new(sink), new(sink)
		l, stop := start(t, out, new(sink))
		l.shares = newShares(minShareBytes)
		changes := l.Changes(slog.NewJSONHandler(mirror, nil)).With("principal", "mallory", "client", hostileText)
		for i := range 2 * maxDistinct {
			l.Events().Info("denied", "principal", "mallory", "topic", fmt.Sprint(i))
		}
		l.Events().Info("denied", "principal", "alice", "topic", "kept")
		for range 200 {
			changes.Info("records deleted", "topic", "noise")
		}
		changes.Info("topic deleted", "topic", "payroll")
		stop()
		seen := make(map[line]int)
		for _, line := range out.drain(t) {
			seen[line]++
		}
		change := line{Msg: "records deleted", Principal: "mallory", Topic: "noise"}
		for _, want := range []line{
			change,
			{Msg: "denied", Principal: "alice", Topic: "kept"},
			{Msg: "topic deleted", Principal: "mallory", Omitted: true, First: "topic=payroll", Count: 1},
		} {
			if seen[want] == 0 {
				t.Errorf("missing %+v", want)
			}
		}
		if mirrored := len(mirror.drain(t)); mirrored != seen[change] {
			t.Errorf("the mirror has %d lines and the log %d", mirrored, seen[change])
		}
	})
}

func TestOnePrincipalCannotFillQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &sink{blocked: make(chan struct{})}
		l, stop := start(t, out, new(sink))
		changes := l.Changes(slog.DiscardHandler)
		changes.Info("change")
		synctest.Wait()
		for range maxQueued {
			changes.Info("change", "principal", "mallory")
		}
		changes.Info("change", "principal", "alice")
		if l.dropped > 0 {
			t.Errorf("%d events were dropped", l.dropped)
		}
		close(out.blocked)
		stop()
	})
}
