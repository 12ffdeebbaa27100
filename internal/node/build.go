package node

import (
	"runtime"
	"runtime/debug"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// Version is the semantic version of this source tree. It is a constant so that every build reports it, with or without
// Git tags and linker flags. A release fails unless its tag matches; see docs/internals/releasing.md.
const Version = "1.1.0"

// buildInfo returns the labels of jocko_build_info.
func buildInfo() metrics.Build {
	b := metrics.Build{Version: Version, Go: runtime.Version()}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.time":
			b.Date = s.Value
		}
	}
	return b
}
