package replication

import (
	"testing"
	"time"
)

func TestISRScanInterval(t *testing.T) {
	for _, test := range []struct {
		name            string
		replicas        int
		maxLag          time.Duration
		metadataChanges bool
		want            time.Duration
	}{
		{"small broker", 1999, 30 * time.Second, false, 500 * time.Millisecond},
		{"large broker", 6000, 30 * time.Second, false, 2 * time.Second},
		{"a tenth of the maximum lag", 100_000, 30 * time.Second, false, 3 * time.Second},
		{"short maximum lag", 30_000, 500 * time.Millisecond, false, 500 * time.Millisecond},
		{"metadata change", 30_000, 30 * time.Second, true, 500 * time.Millisecond},
	} {
		var scan isrScan
		applied := uint64(1)
		scan.record(applied, test.replicas, test.maxLag)
		if test.metadataChanges {
			applied++
		}
		got := isrCheckInterval
		for !scan.advance(applied) {
			got += isrCheckInterval
		}
		if got != test.want {
			t.Errorf("%s: next scan after %v, want %v", test.name, got, test.want)
		}
	}
}
