package chaos

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestFullDisk fills and frees a broker's disk at various stages, in virtual time. Errors must be retriable, reads
// must continue, and the broker must recover without a restart.
func TestFullDisk(t *testing.T) {
	tier.Integration(t)
	cycles := 18
	if testing.Short() {
		cycles = 6
	}
	fullDisk(t, 1, cycles)
}

// TestFullDiskCampaign is TestFullDisk for many cycles.
func TestFullDiskCampaign(t *testing.T) {
	if *cyclesFlag == 0 {
		t.Skip("campaign: -faults.cycles=200")
	}
	fullDisk(t, *SeedFlag, *cyclesFlag)
}

// diskSize is small: what the broker needs for itself, and a little for records.
const diskSize = 24 << 20

// fillers are ways to fill the disk, each of which runs out of space at a different stage.
var fillers = []struct {
	name string
	left int64 // bytes that stay free
	fill func(s *DiskWorkload) error
}{
	{"by records", -1, func(s *DiskWorkload) error { // until a write is rejected
		for {
			if err := s.Write(s.writers[s.rnd.IntN(len(s.writers))]); err != nil {
				return err
			}
		}
	}},
	{"to the last page, then append", 0, nil},
	{"with a page left, then append", 4096, nil},
	{"with space for an append but no new segment", 12 << 10, nil},
	{"with space for half of the later writes", 100 << 10, nil},
	{"just above the reserve", diskSize/20 + 40<<10, nil},
}

func fullDisk(t *testing.T, seed uint64, cycles int) {
	inBubble(t, func(t *testing.T) {
		m := vfs.NewVolatile() // recording every write would use too much memory
		cfg := config.Map{
			"replica.high.watermark.checkpoint.interval.ms": "1000",
			"log.retention.check.interval.ms":               "10000",
			"file.delete.delay.ms":                          "1000",
		}
		b := MustStartBroker(t, m, cfg)
		s := NewDiskWorkload(t, m, b.Client(t), seed)
		Must(t, s.CreateTopics())
		m.SetCapacity(diskSize)
		func() {
			defer func() {
				s.c.Close()
				if err := b.Stop(); err != nil || t.Failed() {
					t.Errorf("Stop returned %v; broker log:\n%s", err, Tail(b.Log.String()))
				}
			}()
			for i := 0; i < cycles && !t.Failed(); i++ {
				f := fillers[i%len(fillers)]
				s.cycle(t, f.name, f.left, f.fill)
			}
		}()
		s.restart(t, m, nil, false)
	})
}

// cycle fills the disk, tries every operation, frees the disk and checks that everything works.
func (s *DiskWorkload) cycle(t *testing.T, name string, left int64,
	fill func(*DiskWorkload) error,
) {
	filler := func(size int64) {
		f, err := s.fs.Create("/filler")
		Must(t, err)
		_, _ = f.WriteAt(make([]byte, size), 0) // as far as it goes
		Must(t, f.Close())
	}
	_, free, err := s.fs.Usage("/")
	Must(t, err)
	if fill != nil {
		filler(free - 3<<20)
		rejection := fill(s)
		checkRetriable(t, name, rejection)
	} else {
		filler(free - left)
	}
	s.tryAll(t, name)
	time.Sleep(3 * time.Second) // wait for checkpoints and the free space check
	s.tryAll(t, name)
	for tp := range s.knownPartitions(t) {
		v, err := s.c.ReadPartition(tp)
		if err != nil && strings.HasPrefix(tp.Topic, "full-") { // there was no room for its log
			checkRetriable(t, name+": read "+tp.String(), err)
			continue
		}
		if err != nil {
			t.Errorf("%s: reading %v on a full disk: %v", name, tp, err)
			continue
		}
		for _, p := range s.history.Check(tp, v, Expectation{At: EndOfTime, AllowStartRegression: true}) {
			t.Errorf("%s, still full: %v", name, p)
		}
	}
	Must(t, s.fs.Remove("/filler"))
	time.Sleep(30 * time.Second)
	s.checkRecovered(t, name)
}

// knownPartitions returns the partitions that are known to exist.
func (s *DiskWorkload) knownPartitions(t *testing.T) map[Partition]bool {
	out := map[Partition]bool{}
	for name, topic := range s.states[len(s.states)-1].topics {
		for i := range int32(topic.Partitions) {
			out[Partition{name, i}] = true
		}
	}
	return out
}

// tryAll tries every operation on a full disk. Each may succeed or fail with a retriable error.
func (s *DiskWorkload) tryAll(t *testing.T, name string) {
	for _, w := range s.writers {
		checkRetriable(t, name+": produce to "+w.s.to.String(), s.Write(w))
	}
	s.ordinal++
	topic := fmt.Sprintf("full-%d", s.ordinal)
	checkRetriable(t, name+": create a topic", s.Create(topic, 1, map[string]string{}))
	checkRetriable(t, name+": set a config", s.Configure())
	checkRetriable(t, name+": delete records", s.DeleteRecords())
}

// checkRetriable fails the test if err is not nil and not retriable.
func checkRetriable(t *testing.T, what string, err error) {
	t.Helper()
	var kerr protocol.Error
	if err != nil && (!errors.As(err, &kerr) || !kerr.Retriable()) {
		t.Errorf("%s: %v is not retriable", what, err)
	}
}

// checkRecovered runs every operation after space is freed. It ignores topics whose creation had an unknown outcome.
func (s *DiskWorkload) checkRecovered(t *testing.T, name string) {
	for _, w := range s.writers {
		if err := s.Write(w); err != nil {
			t.Errorf("%s, after freeing space: produce to %v: %v", name, w.s.to, err)
		}
	}
	s.ordinal++
	topic := fmt.Sprintf("space-%d", s.ordinal)
	if err := s.Create(topic, 1, map[string]string{}); err != nil {
		t.Errorf("%s, after freeing space: create a topic: %v", name, err)
	}
	if err := s.Configure(); err != nil {
		t.Errorf("%s, after freeing space: set a config: %v", name, err)
	}
	s.emptyTopics(t)
}

// emptyTopics deletes what a cycle made, so that cycles don't fill the disk by themselves.
func (s *DiskWorkload) emptyTopics(t *testing.T) {
	topics, err := s.c.Topics()
	Must(t, err)
	for name := range topics {
		if s.names[name] == nil || !strings.HasPrefix(name, "full-") &&
			!strings.HasPrefix(name, "space-") {
			continue
		}
		next := s.State()
		delete(next, name)
		Must(t, s.c.DeleteTopic(name))
		s.RecordState(s.Now(), next)
		kept := s.writers[:0]
		for _, w := range s.writers {
			if w.s.to.Topic != name {
				kept = append(kept, w)
			}
		}
		s.writers = kept
	}
	for tp := range s.knownPartitions(t) {
		high, err := s.c.Offset(tp, -1)
		Must(t, err)
		s.history.RequestLogStart(tp, high)
		low, err := s.c.DeleteRecords(tp, high)
		Must(t, err)
		next := s.State()
		next[tp.Topic].Starts[tp.Index] = low
		s.RecordState(s.Now(), next)
	}
	time.Sleep(time.Minute) // retention removes the segments
}

// inBubble is synctest.Test for a test that compresses with zstd. Pooled zstd coders hold channels, which must not be
// used outside the bubble that created them, so it empties the pools afterwards.
func inBubble(t *testing.T, f func(*testing.T)) {
	defer runtime.GC() // the second collection frees what the first one left in the pools' victim caches
	defer runtime.GC()
	synctest.Test(t, f)
}
