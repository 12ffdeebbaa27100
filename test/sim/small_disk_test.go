package sim

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestSmallDiskShortensRetention gives one of three brokers less capacity. It must ask the leaders to delete records,
// so that all replicas start at the same offset and no write is rejected.
func TestSmallDiskShortensRetention(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{usagePercent: "85"})
		defer c.Close()
		c.Machines[2].Configs = config.Map{"log.dir.capacity.bytes": "10000000"}
		c.startNumbered(t)
		client := c.Client(c.Machines, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer client.Close()
		admin := kadm.NewClient(client)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
		defer cancel()
		segments := "200000"
		resp, err := admin.CreateTopic(ctx, 3, 3, map[string]*string{"internal.segment.bytes": &segments}, "t")
		if err != nil || resp.Err != nil {
			t.Fatal(err, resp.Err)
		}
		for n := range 400 { // 24 MB
			for p := range int32(3) {
				r := &kgo.Record{Topic: "t", Partition: p, Value: append(fmt.Appendf(nil, "%d ", n), make([]byte, 20_000)...)}
				if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
					t.Fatalf("record %d: %v\n%s", n, err, c.Log())
				}
			}
			time.Sleep(400 * time.Millisecond)
		}
		time.Sleep(10 * time.Second)
		starts, err := admin.ListStartOffsets(ctx, "t")
		if err != nil {
			t.Fatal(err)
		}
		sum := int64(0)
		starts.Each(func(o kadm.ListedOffset) { sum += 400 - o.Offset })
		if held := sum * 20_000; held > 9_000_000 || held < 6_000_000 {
			t.Errorf("got %d bytes retained, want 6 to 9 MB as the smallest disk is 10 MB\n%s", held, c.Log())
		}
		sizes, err := admin.DescribeBrokerLogDirs(ctx, 3, nil)
		if err != nil {
			t.Fatal(err)
		}
		if held := sizes.Size(); held > 9_500_000 || held < 6_000_000 {
			t.Errorf("broker with the small disk retains %d bytes, want 6 to 9.5 MB", held)
		}
		// The next leader must have the same log start offset.
		c.Machines[0].Kill()
		time.Sleep(10 * time.Second)
		after, err := admin.ListStartOffsets(ctx, "t")
		if err != nil {
			t.Fatal(err)
		}
		starts.Each(func(o kadm.ListedOffset) {
			if now, _ := after.Lookup(o.Topic, o.Partition); now.Offset != o.Offset || now.Err != nil {
				t.Errorf("partition %d: log start offset after failover: got %d, want %d: %v", o.Partition, now.Offset, o.Offset, now.Err)
			}
		})
	})
}
