package client

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestAgesAgree checks that the fetches that Apache Kafka needs find the same ages as the extension.
func TestAgesAgree(t *testing.T) {
	c, ctx := connect(t), t.Context()
	fillTopic(t, c, "t", 2, 1, 1)
	for _, age := range []time.Duration{3 * time.Hour, 2 * time.Hour, time.Hour} {
		if err := c.Wire.ProduceSync(ctx, &kgo.Record{Topic: "t", Timestamp: time.Now().Add(-age)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	plan, err := PlanTrims(ctx, c, map[string][]int32{"t": {0}}, TrimPoint{At: 1, Absolute: true})
	if err != nil {
		t.Fatal(err)
	}
	if failed, err := ExecuteTrims(ctx, c, plan); failed != nil || err != nil {
		t.Fatal(failed, err)
	}
	for name, findAges := range map[string]func([]*GroupOffset){
		"extension": func(list []*GroupOffset) {
			requestAges(ctx, c, map[protocol.TopicPartition][]*GroupOffset{{Topic: "t"}: list})
		},
		"fetch": func(list []*GroupOffset) { fetchAges(ctx, c, list) },
	} {
		var positions []*GroupOffset
		for offset := range int64(3) {
			positions = append(positions, &GroupOffset{Topic: "t", Current: new(offset), End: new(int64(3)), Lag: new(3 - offset)})
		}
		findAges(positions)
		for i, want := range []float64{7200, 7200, 3600} {
			if got := positions[i].LagSeconds; got == nil || *got < want || *got > want+600 {
				t.Errorf("%s: the age at offset %d is not %v s: %+v", name, i, want, positions[i])
			}
		}
	}
}
