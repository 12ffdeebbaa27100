package jockotest_test

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/jockotest"
)

func TestProduceAndReadWithoutAClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := jockotest.Start(t, jockotest.Config("node.id", "7"), jockotest.Config("advertised.listeners", "PLAINTEXT://shop:1"))
		broker.CreateTopic("orders", 2)
		at := time.UnixMilli(5)
		produced := broker.Produce("orders", map[string]string{"item": "<tea>"},
			jockotest.Key([]byte{0xff}), jockotest.Header("trace", "a"), jockotest.Partition(1), jockotest.Timestamp(at))
		want := jockotest.Record{
			Topic: "orders", Partition: 1, Timestamp: at, Key: "\xff", KeyBytes: []byte{0xff},
			Value: `{"item":"<tea>"}`, ValueBytes: []byte(`{"item":"<tea>"}`), Headers: map[string]string{"trace": "a"},
		}
		if got := broker.Records("orders"); !reflect.DeepEqual(got, []jockotest.Record{want}) || !reflect.DeepEqual(produced, want) {
			t.Errorf("produced %+v and read %+v, want %+v", produced, got, want)
		}

		time.AfterFunc(time.Second, func() { broker.Produce("orders", nil) })
		if got := broker.WaitForRecords("orders", 2); len(got) != 2 || got[1].ValueBytes != nil {
			t.Errorf("got %+v, want a tombstone as the second record", got)
		}

		broker.DeleteTopic("orders")
		broker.CreateTopic("orders", 1)
		stored := broker.ProduceAll(jockotest.NewRecord("orders", "tea", jockotest.Key("alice")), jockotest.NewRecord("orders", "cake"))
		if got := broker.Records("orders"); len(got) != 2 || got[0].Key != "alice" || got[1].Value != "cake" || !reflect.DeepEqual(got, stored) {
			t.Errorf("stored %+v and read %+v", stored, got)
		}
	})
}

func TestResetOfASharedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 3)
		cluster.CreateTopic("orders", 2)
		cluster.SetBaseline()
		for range 2 {
			cluster.CreateTopic("invoices", 1)
			if r := cluster.Produce("orders", "tea", jockotest.Partition(1)); r.Offset != 0 {
				t.Errorf("the first record has the offset %d", r.Offset)
			}
			cluster.Brokers[0].Kill()
			cluster.Brokers[1].Isolate()
			cluster.Reset()
		}
	})
}

// recordingTest records a failure instead of reporting it.
type recordingTest struct {
	testing.TB
	failure string
}

func (r *recordingTest) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestSubtestGetsItsOwnFailures(t *testing.T) {
	subtest := &recordingTest{TB: t}
	jockotest.Start(t).For(subtest).Records("orders")
	if want := `jockotest: topic "orders" does not exist`; subtest.failure != want {
		t.Errorf("got %q, want %q", subtest.failure, want)
	}
}
