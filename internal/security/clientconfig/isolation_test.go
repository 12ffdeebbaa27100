package clientconfig

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

func TestReadsCommitted(t *testing.T) {
	for level, want := range map[string]bool{"": true, "read_committed": true, "read_uncommitted": false, "READ_UNCOMMITTED ": false} {
		p := config.Map{IsolationLevel: level}
		if got, err := ReadsCommitted(p); got != want || err != nil {
			t.Errorf("%q: got %v, %v, want %v", level, got, err, want)
		}
		if ignored := IgnoredProperties(p); len(ignored) > 0 {
			t.Errorf("%q: %v is reported as ignored", level, ignored)
		}
	}
	const want = "isolation.level=committed: want read_committed or read_uncommitted"
	if _, err := ReadsCommitted(config.Map{IsolationLevel: "committed"}); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
