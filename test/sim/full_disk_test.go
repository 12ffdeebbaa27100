package sim

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestFullDiskMovesLeadership gives one of three brokers less capacity than a topic's retention floor. Other brokers
// must lead its partitions from when it has to reject producers until it has free space again.
func TestFullDiskMovesLeadership(t *testing.T) {
	tier.Integration(t)
	for _, percent := range []string{"85", "100"} {
		moveLeadershipOffFullDisk(t, percent)
	}
}

func moveLeadershipOffFullDisk(t *testing.T, percent string) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{usagePercent: percent})
		defer c.Close()
		c.Machines[2].Configs = config.Map{"log.dir.capacity.bytes": "10000000"}
		c.startNumbered(t)
		client := c.Client(c.Machines, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.RecordDeliveryTimeout(20*time.Second))
		defer client.Close()
		admin := kadm.NewClient(client)
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		defer cancel()
		floor := "1000000000"
		for _, name := range []string{"kept", "quiet"} {
			resp, err := admin.CreateTopic(ctx, 3, 3, map[string]*string{"retention.min.bytes": &floor}, name)
			if err != nil || resp.Err != nil {
				t.Fatal(err, resp.Err)
			}
		}
		leads := func(topic string) (n int) {
			topics, err := admin.ListTopics(ctx, topic)
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range topics[topic].Partitions {
				if p.Leader == 3 {
					n++
				}
			}
			return n
		}
		time.Sleep(time.Second) // let every broker learn of both topics
		if leads("kept") != 1 || leads("quiet") != 1 {
			t.Fatalf("broker 3 leads %d and %d partitions, want 1 and 1", leads("kept"), leads("quiet"))
		}
		var slowest time.Duration
		for n := range 200 { // 12 MB
			began := time.Now()
			for p := range int32(3) {
				r := &kgo.Record{Topic: "kept", Partition: p, Value: make([]byte, 20_000)}
				if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
					t.Fatalf("record %d: %v\n%s", n, err, c.Log())
				}
			}
			slowest = max(slowest, time.Since(began))
			time.Sleep(400 * time.Millisecond)
		}
		t.Logf("slowest write of three records took %v", slowest)
		for range 6 { // the preferred leaders are elected every 5 minutes
			if leads("kept") != 0 || leads("quiet") != 0 {
				t.Fatalf("broker with a full disk leads %d and %d partitions, want none\n%s", leads("kept"), leads("quiet"), c.Log())
			}
			time.Sleep(time.Minute)
		}
		if _, err := admin.DeleteTopics(ctx, "kept"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Minute)
		if leads("quiet") != 1 {
			t.Errorf("the broker has free space again but leads %d partitions\n%s", leads("quiet"), c.Log())
		}
	})
}
