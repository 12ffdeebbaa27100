package chaos

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/tier"
)

// flood is a broker on a small disk, with the number of records sent to each partition.
type flood struct {
	t    *testing.T
	m    *vfs.Mem
	b    *Broker
	c    *Client
	sent map[Partition]int32
	rnd  *rand.Rand
}

// earlyDeletion returns the configs of a broker that deletes early.
func earlyDeletion() config.Map { return config.Map{"log.retention.disk.usage.percent": "85"} }

func startFlood(t *testing.T, capacity int64, cfg config.Map) *flood {
	f := &flood{t: t, m: vfs.NewVolatile(), sent: make(map[Partition]int32), rnd: rand.New(rand.NewPCG(1, 1))}
	f.m.SetCapacity(capacity)
	f.b = MustStartBroker(t, f.m, cfg)
	f.c = f.b.Client(t)
	return f
}

func (f *flood) stop() {
	f.c.Close()
	if err := f.b.Stop(); err != nil || f.t.Failed() {
		f.t.Errorf("Stop returned %v; broker log:\n%s", err, Tail(f.b.Log.String()))
	}
}

func (f *flood) create(topic string, partitions int32, configs map[string]string) {
	f.t.Helper()
	configs["internal.segment.bytes"] = "600000"
	Must(f.t, f.c.CreateTopic(topic, partitions, configs))
}

// write sends one batch of 10,000-byte records with timestamp at.
func (f *flood) write(tp Partition, records int, at time.Time) error {
	b := record.NewBuilder(record.None, 0)
	for range records {
		id := RecordID{0, f.sent[tp]}
		b.Append(at.UnixMilli(), id.Key(), id.Value(10_000))
		f.sent[tp]++
	}
	_, err := f.c.Produce(tp, b.Build(), 1)
	return err
}

// check verifies that a partition holds an intact suffix of the records sent, and returns their number.
func (f *flood) check(tp Partition) int {
	f.t.Helper()
	v, err := f.c.ReadPartition(tp)
	Must(f.t, err)
	if v.High != int64(f.sent[tp]) {
		f.t.Errorf("%v: got high watermark %d, want %d (acknowledged records)", tp, v.High, f.sent[tp])
	}
	for i, r := range v.Records {
		if id, intact := r.Identify(); !intact || int64(id.Number) != v.Start+int64(i) || r.Offset != v.Start+int64(i) {
			f.t.Fatalf("%v: corrupt or misplaced record %v at offset %d, log start offset %d", tp, id, r.Offset, v.Start)
		}
	}
	return len(v.Records)
}

// TestDiskNeverFills writes many times the disk's capacity in virtual time. The oldest records are deleted
// regardless of producer timestamps, no write is rejected, and explicitly retained data survives.
func TestDiskNeverFills(t *testing.T) {
	tier.Integration(t)
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 48<<20, earlyDeletion())
		defer f.stop()
		f.create("loud", 2, map[string]string{})
		f.create("quiet", 1, map[string]string{})
		f.create("asked", 1, map[string]string{"retention.ms": "2592000000"})
		f.create("floor", 1, map[string]string{"retention.min.bytes": "1000000"})
		for range 10 {
			for _, topic := range []string{"quiet", "asked", "floor"} {
				Must(t, f.write(TP(topic, 0), 20, time.Now()))
			}
			time.Sleep(time.Second)
		}
		fullest := int64(0)
		for i := range 300 { // 300 MB
			for p := range int32(2) {
				at := time.Now()
				if p == 1 {
					at = at.Add(50 * time.Minute) // future timestamps must not pin a segment
				}
				if err := f.write(TP("loud", p), 50, at); err != nil {
					t.Fatalf("after %d MB: %v", i, err)
				}
			}
			time.Sleep(time.Second)
			total, free, err := f.m.Usage("/")
			Must(t, err)
			fullest = max(fullest, 100*(total-free)/total)
		}
		if fullest > 90 {
			t.Errorf("disk usage peaked at %d percent, want at most 90", fullest)
		}
		loud := [2]int{f.check(TP("loud", 0)), f.check(TP("loud", 1))}
		if loud[0] < 500 || loud[1] < 500 || loud[0] > 2*loud[1] || loud[1] > 2*loud[0] {
			t.Errorf("busy topic's partitions retain %v records, want at least 500 each and within a factor of 2", loud)
		}
		if n := f.check(TP("quiet", 0)); n != 200 {
			t.Errorf("small topic: got %d records, want 200", n)
		}
		if n := f.check(TP("asked", 0)); n != 200 {
			t.Errorf("topic with 30-day retention: got %d records, want 200", n)
		}
		if n := f.check(TP("floor", 0)); n != 200 {
			t.Errorf("topic with a 1 MB retention floor: got %d records, want 200", n)
		}
	})
}

// TestFastProducerIsNotRejected writes the disk's capacity every second, faster than the periodic check. The log
// must shrink in small steps, even though segment.bytes exceeds the disk size.
func TestFastProducerIsNotRejected(t *testing.T) {
	tier.Integration(t)
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 48<<20, earlyDeletion())
		defer f.stop()
		Must(t, f.c.CreateTopic("fast", 1, map[string]string{}))
		fullest, emptiest := int64(0), int64(100)
		for i := range 400 { // 200 MB
			if err := f.write(TP("fast", 0), 50, time.Now()); err != nil {
				t.Fatalf("after %d MB: %v", i/2, err)
			}
			time.Sleep(10 * time.Millisecond)
			total, free, err := f.m.Usage("/")
			Must(t, err)
			full := 100 * (total - free) / total
			fullest = max(fullest, full)
			if i > 100 {
				emptiest = min(emptiest, full)
			}
		}
		if fullest > 90 || emptiest < 65 {
			t.Errorf("disk usage ranged from %d to %d percent, want within 65 to 90", emptiest, fullest)
		}
		time.Sleep(10 * time.Second) // let deletion finish before reading
		f.check(TP("fast", 0))
	})
}

// retainedBytes returns the bytes served by each partition, at 10,000 per record.
func (f *flood) retainedBytes(topic string, partitions int32) (bytes []int) {
	for p := range partitions {
		bytes = append(bytes, f.check(TP(topic, p))*10_000)
	}
	return bytes
}

// TestTopicSizeLimitIsSharedByPartitions checks that busier partitions get more of a topic's size limit, that adding
// partitions does not raise it, and that a reduction is spread over the grace period.
func TestTopicSizeLimitIsSharedByPartitions(t *testing.T) {
	tier.Integration(t)
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 1<<30, config.Map{})
		defer f.stop()
		f.create("sized", 2, map[string]string{"retention.topic.bytes": "20000000", "retention.resize.grace.ms": "60000"})
		f.create("percent", 1, map[string]string{"retention.percent": "1", "retention.resize.grace.ms": "0"})
		for range 50 {
			Must(t, f.write(TP("sized", 0), 50, time.Now()))
			Must(t, f.write(TP("sized", 1), 5, time.Now()))
			Must(t, f.write(TP("percent", 0), 50, time.Now()))
			time.Sleep(2 * time.Second)
		}
		time.Sleep(2 * time.Minute)
		got := f.retainedBytes("sized", 2)
		if sum := got[0] + got[1]; sum < 18_000_000 || sum > 20_000_000 || got[0] < 15_000_000 || got[1] < 2_000_000 {
			t.Errorf("partitions retain %v bytes, want 18 to 20 MB in total, at least 15 MB and 2 MB", got)
		}
		// a hundredth of 1 GiB without its reserve of 5 percent
		if got := f.retainedBytes("percent", 1)[0]; got < 9_000_000 || got > 10_200_000 {
			t.Errorf("got %d bytes retained, want 9 to 10.2 MB (the topic's share)", got)
		}
		Must(t, f.c.CreatePartitions("sized", 4))
		Must(t, f.c.SetConfig("sized", "retention.topic.bytes", "8000000"))
		time.Sleep(30 * time.Second)
		got = f.retainedBytes("sized", 4)
		if sum := got[0] + got[1]; sum < 12_000_000 || sum > 16_000_000 {
			t.Errorf("halfway through the grace period: partitions retain %v bytes, want 12 to 16 MB in total", got)
		}
		time.Sleep(40 * time.Second)
		if got = f.retainedBytes("sized", 4); got[0]+got[1] > 8_000_000 {
			t.Errorf("after the grace period: partitions retain %v bytes, want at most 8 MB in total", got)
		}
	})
}

// TestProducersAreThrottledBeforeDiskFills checks that, when nothing may be deleted, producers are throttled as the
// disk fills and rejected before it is full. They resume without a restart once space is freed.
func TestProducersAreThrottledBeforeDiskFills(t *testing.T) {
	for _, percent := range []string{"85", "100"} {
		throttleUntilRejected(t, percent)
	}
}

func throttleUntilRejected(t *testing.T, percent string) {
	inBubble(t, func(t *testing.T) {
		f := startFlood(t, 48<<20, config.Map{
			"log.retention.ms": "-1", "disk.reserve.percent": "4", "log.retention.disk.usage.percent": percent,
		})
		defer f.stop()
		f.create("kept", 1, map[string]string{})
		waits := int32(0)
		rejection := error(nil)
		for range 100 {
			var wait int32
			if wait, rejection = f.produceOnce(TP("kept", 0)); rejection != nil {
				if wait != 1000 { // some clients would retry immediately
					t.Errorf("rejected with a throttle of %d ms", wait)
				}
				break
			}
			if wait < waits {
				t.Errorf("throttle time dropped to %d ms from %d ms as the disk filled", wait, waits)
			}
			waits = wait
			time.Sleep(3 * time.Second)
		}
		total, free, err := f.m.Usage("/")
		Must(t, err)
		if !errors.Is(rejection, protocol.ErrKafkaStorageError) || waits < 500 || free < total*3/100 {
			t.Errorf("got %v after a throttle of %d ms with %d of %d bytes free, want a storage error after at least "+
				"500 ms with 3 percent free", rejection, waits, free, total)
		}
		Must(t, f.c.SetConfig("kept", "retention.ms", "60000"))
		time.Sleep(time.Minute)
		if wait, err := f.produceOnce(TP("kept", 0)); err != nil || wait != 0 {
			t.Errorf("after freeing space: got %v and a throttle of %d ms, want no error or throttle", err, wait)
		}
	})
}

// produceOnce sends half a megabyte and returns the throttle time.
func (f *flood) produceOnce(tp Partition) (waitMs int32, err error) {
	b := record.NewBuilder(record.None, 0)
	for range 50 {
		b.Append(time.Now().UnixMilli(), nil, make([]byte, 10_000))
	}
	rq := protocol.ProduceRequest{
		Acks: 1, TimeoutMs: 1000, TopicData: []protocol.ProduceRequestTopicProduceData{{
			Name: tp.Topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: tp.Index, Records: b.Build()}},
		}},
	}
	var rs protocol.ProduceResponse
	if err := f.c.Call(&rq, produceVersion, &rs); err != nil {
		return 0, err
	}
	result := rs.Responses[0].PartitionResponses[0]
	if result.ErrorMessage != nil {
		return rs.ThrottleTimeMs, protocol.Reject(protocol.Error(result.ErrorCode), *result.ErrorMessage)
	}
	return rs.ThrottleTimeMs, CodeError(result.ErrorCode)
}
