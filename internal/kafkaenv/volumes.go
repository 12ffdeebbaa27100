package kafkaenv

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/vfs"
)

const jockoDataDir = "/var/lib/jocko"

// kafkaDataDirs are the paths at which Compose files mount a volume for the data of the Kafka images.
var kafkaDataDirs = []string{"/var/lib/kafka/data", "/bitnami/kafka/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs"}

// selectLogDir sets log.dirs, unless it is configured: to the well-known directory that has this node's data, else to
// one that is on a volume. It rejects starting without data while a volume holds Apache Kafka's.
func (l *loader) selectLogDir() error {
	var own, mounted []string
	var kafka error
	for _, dir := range append(slices.Clone(kafkaDataDirs), jockoDataDir) {
		c, err := commitlog.InspectDir(vfs.OS(), l.Root+dir)
		switch {
		case c.Kafka != "":
			kafka = fmt.Errorf("%s is an Apache Kafka directory (it contains %s), which cannot be opened in place. Convert it "+
				"with `jocko import kafka`, or mount an empty volume. Nothing was changed. See docs/getting-started/containers.md",
				c.Path, c.Kafka)
		case c.Meta || c.Partitions > 0 || err != nil: // The node reports what is wrong with it.
			own = append(own, c.Path)
		case l.isOnVolume(dir):
			mounted = append(mounted, c.Path)
		}
	}
	if config.LogDirs.IsSet(l.values) || config.LogDir.IsSet(l.values) {
		for _, dir := range config.Dirs(l.values) {
			if c, _ := commitlog.InspectDir(vfs.OS(), dir); c.Meta && c.Kafka == "" {
				return nil
			}
		}
		return kafka
	}
	switch {
	case len(own) > 1:
		return fmt.Errorf("there is data in %s: set KAFKA_LOG_DIRS to the directories to use", strings.Join(own, " and "))
	case len(own) == 0 && kafka != nil:
		return kafka
	}
	l.setDefault(config.LogDirs.Name, slices.Concat(own, mounted, []string{l.Root + jockoDataDir})[0], "the image's default")
	return nil
}

// isOnVolume reports whether dir, or a parent other than / and /tmp, is a mount point.
func (l *loader) isOnVolume(dir string) bool {
	table, _ := os.ReadFile(l.Root + "/proc/self/mountinfo") // Without it, there are no containers.
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > 4 && f[4] != "/tmp" && strings.HasPrefix(dir+"/", f[4]+"/") {
			return true
		}
	}
	return false
}
