package records

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareBytes is a hook that counts the bytes of ShareFetch responses.
type shareBytes struct{ atomic.Int64 }

func (b *shareBytes) OnBrokerRead(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if key == int16(kmsg.ShareFetch) {
		b.Add(int64(bytes))
	}
}

// The records are in one batch. The slow sink blocks in its first flush for longer than a lock lasts, and is slow afterwards.
func TestShareConsumerReceivesEachRecordOnce(t *testing.T) {
	const records, maxStoredBytes = 5000, 5000 * 12
	for _, delay := range []time.Duration{0, 25 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			b, connect := startBroker(t, 1)
			fillTopic(t, connect, "t", records)
			earliest := kmsg.NewPtrIncrementalAlterConfigsRequest()
			earliest.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kadm.StringPtr("earliest")}},
			}}
			if _, err := earliest.RequestWith(t.Context(), mustConnect(t, connect).Wire); err != nil {
				t.Fatal(err)
			}
			received := new(shareBytes)
			next := int64(0)
			sink := &testSink{onWrite: func(r *Record) error {
				if r.Offset != next {
					t.Errorf("delay %v: got offset %d, want %d", delay, r.Offset, next)
					return ErrStop
				}
				time.Sleep(delay)
				next++
				switch next {
				case records:
					b.Produce("t", "last") // A record whose lock has expired would precede it.
				case records + 1:
					return ErrStop
				}
				return nil
			}}
			block := sync.OnceFunc(func() { time.Sleep(2000 * delay) })
			sink.onFlush = func() error {
				block()
				return nil
			}
			o := ShareOptions{Group: "g", Topics: TopicSelector{Names: []string{"t"}}, Timeout: time.Minute, OnAckError: func(err error) { t.Error(err) }}
			err := ConsumeShared(t.Context(), newConnect(b.Addr(), kgo.Dialer(b.Dial), kgo.WithHooks(received)), o, sink)
			if err != nil || received.Load() > maxStoredBytes {
				t.Errorf("delay %v: received %d bytes, want at most %d; error %v", delay, received.Load(), maxStoredBytes, err)
			}
		})
	}
}
