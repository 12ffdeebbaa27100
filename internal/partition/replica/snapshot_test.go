package replica

import (
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// TestTopicMissingFromSnapshotIsQuarantined installs a snapshot that lacks a topic without recording its deletion.
// The topic is removed but its records are kept.
func TestTopicMissingFromSnapshotIsQuarantined(t *testing.T) {
	f := newFixture(t, fixtureOptions{})
	before := f.image
	f.create("t", 1)
	if _, err := f.append(f.partition("t", 0), 3, 10, false); err != nil {
		t.Fatal(err)
	}
	f.replicas.Apply(f.image, before, metadata.Diff(f.image, before))
	f.image = before
	f.awaitReconciled()
	if _, err := f.replicas.ByName("t", 0); err == nil {
		t.Error("deleted topic still exists")
	}
	dirNames := (&script{f}).partitionDirs()
	if !strings.HasPrefix(dirNames, "t-0.") || !strings.HasSuffix(dirNames, "-stray") {
		t.Errorf("directories: %s", dirNames)
	}
	f.create("t", 1)
	if end := f.partition("t", 0).Log().End(); end != 0 {
		t.Errorf("log end offset of the recreated topic: got %d, want 0", end)
	}
}
