package node

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

// Logs and clients leave a quarter of the file descriptors for other uses.
func TestFileDescriptorBudget(t *testing.T) {
	for _, test := range []struct {
		fdLimit           int
		set               config.Map
		logs, connections int
	}{
		{0, nil, 4096, 0},
		{1024, nil, 256, 512},
		{20_000, nil, 4096, 10_904},
		{20_000, config.Map{"max.connections": "100", "log.max.open.files": "64"}, 64, 14_936},
		{1024, config.Map{"max.connections": "1000"}, 256, 512},
	} {
		logs, connections := maxLogFiles(test.fdLimit, test.set), clientDescriptors(test.fdLimit, test.set)
		if logs != test.logs || connections != test.connections {
			t.Errorf("%d descriptors, %v: %d for logs and %d for clients, want %d and %d", test.fdLimit, test.set, logs,
				connections, test.logs, test.connections)
		}
	}
}
