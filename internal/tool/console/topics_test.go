package console

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func TestTrimDeletesOnlyWhatWasPreviewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 2, Options{})
		c := f.console
		f.produce(textRecord(0, "a"), textRecord(0, "b"), textRecord(1, "c"))
		plan := callAPI[[]client.Trim](t, c, "POST /api/topics/plan-trim", `{"topic":"t","partition":0,"before":"latest"}`)
		if len(plan) != 1 || plan[0].Before != 2 || plan[0].Start != 0 {
			t.Fatalf("plan: %+v", plan)
		}
		expect(t, send(c, "GET /api/topics/partitions?topic=t", ""), 200, `"start":0,"end":2`)

		f.produce(textRecord(0, "later"))
		expect(t, send(c, "POST /api/topics/trim", `{"offsets":[{"topic":"t","partition":0,"offset":"2"}]}`), 200, "trimmed")
		for _, test := range []struct {
			path, body string
			status     int
			text       string
		}{
			{"plan-trim", `{"topic":"t","before":"offset","value":"2"}`, 200, `"partition":1,"before":2,"start":0,"result":"failed"`},
			{"plan-trim", `{"topic":"t","before":"time","value":"-1"}`, 400, "negative"},
			{"plan-trim", `{"topic":"t"}`, 400, "unknown trim point"},
			{"trim", `{"offsets":[{"topic":"t","partition":1,"offset":"-1"}]}`, 400, "negative"},
			{"trim", `{"offsets":[{"topic":"t","partition":1,"offset":"9"}]}`, 400, "t-1"},
			{"trim", `{"offsets":[{"topic":"t","partition":1,"offset":"0"},{"topic":"x","partition":0,"offset":"1"}]}`, 404, "x-0"},
			{"trim", `{"offsets":[{"topic":"__consumer_offsets","partition":0,"offset":"1"}]}`, 400, "internal topic"},
		} {
			expect(t, send(c, "POST /api/topics/"+test.path, test.body), test.status, test.text)
		}
		partitions := send(c, "GET /api/topics/partitions?topic=t", "")
		expect(t, partitions, 200, `"start":2,"end":3`)
		expect(t, partitions, 200, `"start":0,"end":1`)
	})
}

func TestTopicSizesConsumersAndPartitionReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 2, Options{})
		c := f.console
		f.produce(textRecord(0, "a"), textRecord(0, "b"), textRecord(1, "c"))
		sizes := callAPI[partialResponse[topicSizes]](t, c, "GET /api/topics/sizes?topic=t", "").Result
		if sizes.Partitions[1] == 0 || sizes.Bytes != sizes.Partitions[0]+sizes.Partitions[1] {
			t.Errorf("sizes: %+v", sizes)
		}

		expect(t, send(c, "POST /api/topics/create", `{"topic":"other","partitions":1}`), 200, "")
		expect(t, send(c, "POST /api/records/produce", `{"topic":"other","record":{"value":"x"}}`), 200, "")
		commit := func(group, topic string, partition int32) {
			var offsets kadm.Offsets
			offsets.AddOffset(topic, partition, 0, -1)
			f.check(kadm.NewClient(f.producer).CommitAllOffsets(t.Context(), group, offsets))
		}
		commit("both", "t", 0)
		commit("both", "t", 1)
		commit("both", "other", 0)
		commit("unrelated", "other", 0)
		consumers := callAPI[partialResponse[[]groupView]](t, c, "GET /api/groups?topic=t", "").Result
		if len(consumers) != 1 || consumers[0].Group != "both" || *consumers[0].Lag != 3 {
			t.Errorf("consumers: %+v", consumers)
		}

		plan := callAPI[[]client.OffsetReset](t, c, "POST /api/groups/plan-reset", `{"group":"both","to":"latest","topic":"t","partition":1}`)
		if len(plan) != 1 || plan[0].Partition != 1 || plan[0].Offset != 1 {
			t.Errorf("reset: %+v", plan)
		}
		expect(t, send(c, "POST /api/groups/plan-reset", `{"group":"both","to":"latest","partition":1}`), 400, "needs a topic")
	})
}
