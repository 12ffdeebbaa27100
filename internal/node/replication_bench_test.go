package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// BenchmarkReplicated produces records of 1 KiB to a topic of three replicas, with acks=all.
func BenchmarkReplicated(b *testing.B) {
	cl := client(b, runThreeNodes(b)[0], kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedRecords(50_000), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if _, err := kadm.NewClient(cl).CreateTopic(testContext(b), 6, 3, nil, "t"); err != nil {
		b.Fatal(err)
	}
	value := make([]byte, 1024)
	b.SetBytes(1024)
	b.ResetTimer()
	for b.Loop() {
		cl.Produce(b.Context(), &kgo.Record{Topic: "t", Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	if err := cl.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.StopTimer()
}
