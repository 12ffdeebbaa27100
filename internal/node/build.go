package node

import (
	"runtime"
	"runtime/debug"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// buildInfo returns the labels of jocko_build_info.
func buildInfo() metrics.Build {
	b := metrics.Build{Version: Version, Go: runtime.Version()}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	b.Version = VersionOf(info)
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

// VersionOf returns Version or, if the linker has not set it, the version of the main module.
func VersionOf(info *debug.BuildInfo) string {
	if tag := info.Main.Version; Version == "dev" && tag != "" && tag != "(devel)" {
		return tag
	}
	return Version
}
