package commitlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// TestCloseWithSyncAll shuts down a broker with many logs and then simulates a power failure. If the clean shutdown
// marker is durable, all logs must be, whether or not the file system sync succeeded.
func TestCloseWithSyncAll(t *testing.T) {
	const logs = 20
	for name, tc := range map[string]struct {
		all   error // returned by file system syncs
		one   error // returned by any fsync of topic many7
		syncs bool  // each log is synced individually
		clean bool
	}{
		"works":                        {clean: true},
		"not supported":                {all: errors.ErrUnsupported, syncs: true, clean: true},
		"sync error in unrelated file": {all: syscall.EIO, syncs: true, clean: true},
		"sync error in own log":        {all: syscall.EIO, one: syscall.EIO, syncs: true},
	} {
		t.Run(name, func(t *testing.T) {
			disk, opt := vfs.NewMem(), testOptions("/a")
			opt.SyncAllFrom = logs
			var mu sync.Mutex
			closing, synced := false, make(map[string]bool)
			d := openDirs(t, vfs.NewFault(disk, func(op vfs.Op) error {
				mu.Lock()
				defer mu.Unlock()
				if !closing {
					return nil
				}
				switch op.Kind {
				case vfs.OpSyncAll:
					return tc.all
				case vfs.OpSync, vfs.OpDatasync, vfs.OpSyncDir:
					if dirName := filepath.Base(filepath.Dir(op.Path)); strings.HasPrefix(dirName, "many") {
						synced[dirName] = true
						if dirName == "many7-0" {
							return tc.one
						}
					}
				}
				return nil
			}), opt)
			for i := range logs {
				mustAppend(t, createLog(t, d, fmt.Sprint("many", i), opt.Config), batch(1, 10, 1))
			}
			closing = true
			_ = d.Close()
			if got := len(synced) > 0; got != tc.syncs {
				t.Errorf("synced individually: %v", synced)
			}
			after := openDirs(t, disk.Crash(vfs.Synced, 1), opt)
			if _, clean := after.CleanShutdown(); clean != tc.clean {
				t.Errorf("clean shutdown: %v", clean)
			}
			for i := range logs {
				if l := after.Get(TP{Topic: fmt.Sprint("many", i), Partition: 0}); tc.clean && (l == nil || l.Err() != nil || l.End() != 1) {
					t.Errorf("many%d: %v", i, l)
				}
			}
		})
	}
}
