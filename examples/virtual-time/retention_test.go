package virtualtime_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
)

// A consumer that starts after the retention period does not receive the expired order.
func TestOldOrdersExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := jockotest.Start(t)
		broker.CreateTopic("orders", 1, jockotest.TopicConfig("retention.ms", "3600000"))
		client, err := kgo.NewClient(
			kgo.SeedBrokers(broker.Addr()),
			kgo.Dialer(broker.Dial),
			kgo.DefaultProduceTopic("orders"),
		)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()

		produce := func(value string) {
			if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		produce("old")
		time.Sleep(2 * time.Hour) // takes a fraction of a second
		produce("new")

		client.AddConsumeTopics("orders")
		records := client.PollFetches(t.Context()).Records()
		if len(records) != 1 || string(records[0].Value) != "new" {
			t.Errorf("got %d records, want only the new order", len(records))
		}
	})
}
