package kafkaenv

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

const jockoDataDir = "/var/lib/jocko"

// kafkaDataDirs are the paths at which Compose files mount a volume for the data of the Kafka images.
var kafkaDataDirs = []string{
	"/var/lib/kafka/data", "/bitnami/kafka/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs", "/kafka/kafka-logs",
}

// selectLogDir sets log.dirs, unless it is configured: to the well-known directory that has this node's data, else to
// one that is on a volume. It rejects starting without data while another directory holds Jocko's or Apache Kafka's.
func (l *loader) selectLogDir() error {
	var own []string       // hold this node's data, or cannot be read
	var formatted []string // those of own that have a meta.properties
	var mounted []string   // hold no data, and are on a volume
	var kafkaErr error
	// The image wurstmeister/kafka appends the container's host name.
	perHost, _ := filepath.Glob(l.Root + "/kafka/kafka-logs-*")
	for _, dir := range slices.Concat(kafkaDataDirs, []string{jockoDataDir}, perHost) {
		dir = strings.TrimPrefix(dir, l.Root)
		c, err := commitlog.InspectDir(vfs.OS(), l.Root+dir)
		switch {
		case c.Kafka != "":
			kafkaErr = fmt.Errorf("%s is an Apache Kafka directory (it contains %s), which cannot be opened in place. Convert it "+
				"with `jocko import kafka`, or mount an empty volume. %s", c.Path, c.Kafka, unchangedHint)
		case c.Meta:
			own = append(own, c.Path)
			formatted = append(formatted, c.Path)
		case c.Partitions > 0 || c.Err != nil || err != nil: // The node reports what is wrong with it.
			own = append(own, c.Path)
		case l.isOnVolume(dir):
			mounted = append(mounted, c.Path)
		}
	}
	if config.LogDirs.IsSet(l.values) || config.LogDir.IsSet(l.values) {
		return l.checkLogDirs(formatted, kafkaErr)
	}
	switch {
	case len(own) > 1:
		return fmt.Errorf("there is data in %s: set KAFKA_LOG_DIRS to the directories to use", strings.Join(own, " and "))
	case len(own) == 0 && kafkaErr != nil:
		return kafkaErr
	}
	selected := slices.Concat(own, mounted, []string{l.Root + jockoDataDir})[0]
	for _, dir := range mounted {
		// Every container has a volume at jockoDataDir. If that one is anonymous, it is removed with the container.
		if dir != selected && dir != l.Root+jockoDataDir {
			l.Notices = append(l.Notices, config.Notice{Key: "volume", From: dir, Text: "The data is in " + selected + "."})
		}
	}
	l.setDefault(config.LogDirs.Name, selected, "the image's default")
	return nil
}

const unchangedHint = "Nothing was changed. See docs/reference/container-image.md#volumes"

// checkLogDirs returns an error if the configured directories are new and the node would abandon other data: Jocko's in
// the formatted directories, or Kafka's as kafkaErr describes.
func (l *loader) checkLogDirs(formatted []string, kafkaErr error) error {
	dirs := config.Dirs(l.values)
	for _, dir := range append(slices.Clone(dirs), config.MetadataLogDir.In(l.values)) {
		if c, _ := commitlog.InspectDir(vfs.OS(), dir); c.Meta && c.Kafka == "" {
			return nil
		}
	}
	if len(formatted) > 0 {
		return fmt.Errorf("log.dirs is %s, but this node's data is in %s. Change log.dirs, move the data, or remove that "+
			"volume to discard it. %s", strings.Join(dirs, ","), strings.Join(formatted, " and "), unchangedHint)
	}
	return kafkaErr
}

// isOnVolume reports whether dir, or a parent other than / and /tmp, is a mount point.
func (l *loader) isOnVolume(dir string) bool {
	table, _ := os.ReadFile(l.Root + "/proc/self/mountinfo") // Without it, there are no containers.
	for line := range strings.Lines(string(table)) {
		// The fifth field is the mount point; see proc(5). "/" never matches, because it becomes the prefix "//".
		if f := strings.Fields(line); len(f) > 4 && f[4] != "/tmp" && strings.HasPrefix(dir+"/", f[4]+"/") {
			return true
		}
	}
	return false
}
