package brokers

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// A cgroup is the directory of a Linux control group that limits the memory of its processes, as a container does.
type cgroup string

// createCgroup creates a group with a limit in bytes. It fails unless this process may create groups.
func createCgroup(limit int64) (cgroup, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	// In version 2, a group that has processes, such as this process's own, cannot have children with limits.
	parent, limitFile := "/sys/fs/cgroup", "memory.max"
	if _, rest, isVersion1 := strings.Cut(string(own), ":memory:"); isVersion1 {
		path, _, _ := strings.Cut(rest, "\n")
		parent, limitFile = filepath.Join("/sys/fs/cgroup/memory", path), "memory.limit_in_bytes"
	}
	dir, err := os.MkdirTemp(parent, "jocko-")
	if err != nil {
		return "", err
	}
	g := cgroup(dir)
	if err := os.WriteFile(filepath.Join(dir, limitFile), strconv.AppendInt(nil, limit, 10), 0); err != nil {
		g.remove()
		return "", err
	}
	return g, nil
}

// wrap returns a command line that runs argv in the group, with the same process ID.
func (g *cgroup) wrap(argv []string) []string {
	return append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, string(*g)}, argv...)
}

// remove deletes the group, if there is one. Its processes must have exited.
func (g *cgroup) remove() {
	if *g != "" {
		_ = os.Remove(string(*g)) // an empty group that remains is harmless
		*g = ""
	}
}
