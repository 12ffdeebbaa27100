package console

import (
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/jockotest"
)

func TestBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 1, jockotest.Config("backup.interval.ms", "1000"),
			jockotest.Config("remote.storage.url", "file:///"+filepath.ToSlash(t.TempDir())))
		cluster.CreateTopic("orders", 1)
		c := newClusterConsole(t, cluster)
		awaitText(t, c, "/api/backup", `"topic_count":1`)
		awaitText(t, c, "/api/topics/undo?topic=orders", "jocko backup restore --topic orders")
	})
}
