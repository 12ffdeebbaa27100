package clientconfig

import (
	"fmt"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
)

// IsolationLevel is the client property that selects whether a consumer reads the records of open and aborted transactions.
const IsolationLevel = "isolation.level"

// ReadsCommitted reports whether client properties select read_committed. As in librdkafka, and unlike in the Java client,
// that is the default. It fails for an unknown level.
func ReadsCommitted(p config.Map) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(p[IsolationLevel])) {
	case "", "read_committed":
		return true, nil
	case "read_uncommitted":
		return false, nil
	}
	return false, fmt.Errorf("%s=%s: want read_committed or read_uncommitted", IsolationLevel, p[IsolationLevel])
}
