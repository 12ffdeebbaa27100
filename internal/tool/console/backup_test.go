package console

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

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

func TestTieredTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 1, jockotest.Config("log.retention.check.interval.ms", "1000"),
			jockotest.Config("remote.storage.url", "file:///"+filepath.ToSlash(t.TempDir())))
		cluster.CreateTopic("orders", 1, jockotest.TopicConfig("remote.storage.enable", "true"), jockotest.TopicConfig("local.retention.ms", "1000"))
		producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...), kgo.Dialer(cluster.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer producer.Close()
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("evicted")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)

		c := newClusterConsole(t, cluster)
		awaitText(t, c, "/api/topics/partitions?topic=orders", `"tier":{"local_start":1,"end":1,`)
		awaitText(t, c, "/api/disks", "local.retention.ms evicts them")
		for _, from := range []string{"oldest", "newest"} {
			expect(t, send(c, "POST /api/records/read", `{"topic":"orders","from":"`+from+`"}`), 200, "evicted")
		}
	})
}
