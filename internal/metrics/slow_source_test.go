package metrics

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// gathered returns one line per series of the given metrics: its name, label values and value.
func gathered(t *testing.T, m *Metrics, wanted ...*Metric) []string {
	t.Helper()
	families, err := m.Gatherer().Gather()
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, f := range families {
		if !slices.ContainsFunc(wanted, func(m *Metric) bool { return m.Name == f.GetName() }) {
			continue
		}
		for _, series := range f.GetMetric() {
			line := f.GetName()
			for _, l := range series.GetLabel() {
				line += " " + l.GetValue()
			}
			out = append(out, fmt.Sprint(line, " ", series.GetGauge().GetValue()))
		}
	}
	return out
}

// TestScrapeWhileADiskHangs checks that blocked sources delay a scrape by two seconds in total. The scrape uses
// their previous values and fresh values from the other sources, and starts no second goroutine for a blocked
// source.
func TestScrapeWhileADiskHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(Options{})
		hang, calls := make(chan struct{}), 0
		close(hang)
		dirs := 1.0
		m.CollectAsync(func(emit Emit) {
			calls++
			<-hang
			emit(LogDirs, dirs)
		})
		m.CollectAsync(func(emit Emit) {
			<-hang
			emit(LogDirTotal, 100*dirs, "/data")
		})
		m.CollectAsync(func(emit Emit) { emit(Topics, dirs) })
		check := func(want ...string) {
			t.Helper()
			if got := gathered(t, m, LogDirs, LogDirTotal, Topics, StaleSources); !slices.Equal(
				got,
				want,
			) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		check(
			"jocko_log_dir_total_bytes /data 100",
			"jocko_log_dirs 1",
			"jocko_metrics_stale_sources 0",
			"jocko_topics 1",
		)

		hang, dirs = make(chan struct{}), 2
		for range 3 {
			began := time.Now()
			check(
				"jocko_log_dir_total_bytes /data 100",
				"jocko_log_dirs 1",
				"jocko_metrics_stale_sources 2",
				"jocko_topics 2",
			)
			if took := time.Since(began); took != slowSourceTimeout {
				t.Errorf("scrape took %v, want slowSourceTimeout", took)
			}
		}
		if calls != 2 {
			t.Errorf("hung source was called %d times, want 1", calls-1)
		}
		close(hang)
		synctest.Wait()
		dirs = 3
		check(
			"jocko_log_dir_total_bytes /data 300",
			"jocko_log_dirs 3",
			"jocko_metrics_stale_sources 0",
			"jocko_topics 3",
		)
	})
}
