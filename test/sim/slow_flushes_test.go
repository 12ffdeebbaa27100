package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// newSharedDiskTest returns a cluster with default settings, so each broker has its partitions and its metadata log on one disk. Each
// broker leads one of the topics.
func newSharedDiskTest(t *testing.T) (s *stallTest, topics []string) {
	c := New(t, 1, 3, config.Map{})
	t.Cleanup(c.Close)
	s = (&stallTest{T: t, c: c, written: make(map[string]int)}).start()
	s.client = s.newClient(kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond })) // as in the Java client
	for i := range int32(3) {
		topics = append(topics, fmt.Sprint("t", i+1))
		s.create(topics[i], i+1, (i+1)%3+1, (i+2)%3+1)
	}
	return s, topics
}

// produceFor writes to the topics in turn, and returns the longest time that one write has taken.
func (s *stallTest) produceFor(d time.Duration, topics []string) (longest time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, topic := range topics {
			began := time.Now()
			s.produce(topic)
			longest = max(longest, time.Since(began))
		}
	}
	return longest
}

func (s *stallTest) checkRecovered(topics []string) {
	for _, topic := range topics {
		s.await(topic, 0, 1, 2, 3)
		s.produce(topic)
		s.consume(topic)
	}
}

// TestOneBadDiskDelaysProducersBriefly impairs the disk of each broker, one of which is the controller.
func TestOneBadDiskDelaysProducersBriefly(t *testing.T) {
	t.Parallel()
	for broker := 1; broker <= 3; broker++ {
		for name, syncTime := range map[string]time.Duration{"frozen": 20 * time.Second, "slow": 2 * time.Second} {
			t.Run(fmt.Sprint(name, " disk of broker ", broker), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s, topics := newSharedDiskTest(t)
					s.produceFor(time.Second, topics)
					s.c.Machines[broker-1].setDiskHook(func(op vfs.Op) error {
						if isDataSync(op) {
							time.Sleep(syncTime)
						}
						return nil
					})
					first := s.produceFor(5*time.Second, topics)
					later := s.produceFor(10*time.Second, topics)
					t.Logf("the longest write took %v, and later %v", first, later)
					if first > 3*time.Second || later > 100*time.Millisecond {
						t.Errorf("the longest write took %v, and later %v\n%s", first, later, s.c.Log())
					}
					s.c.Machines[broker-1].setDiskHook(func(vfs.Op) error { return nil })
					s.checkRecovered(topics)
				})
			})
		}
	}
}

// All disks pause at once, so the followers fall behind a producer with acks=1. A change of leader would lose its records.
func TestPauseOfAllDisksLosesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, topics := newSharedDiskTest(t)
		s.client = s.newClient(kgo.ProducerLinger(0), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		s.produceFor(time.Second, topics)
		resumeAt := time.Now().Add(5 * time.Second)
		for i, m := range s.c.Machines {
			time.Sleep(time.Duration(i) * 30 * time.Millisecond)
			m.setDiskHook(func(op vfs.Op) error {
				if isDataSync(op) {
					time.Sleep(time.Until(resumeAt))
				}
				return nil
			})
			s.produceFor(time.Millisecond, topics)
		}
		if longest := s.produceFor(10*time.Second, topics); longest > 100*time.Millisecond {
			t.Errorf("a write with acks=1 took %v", longest)
		}
		for _, topic := range topics {
			if epoch := s.describe(topic).LeaderEpoch; epoch != 0 {
				t.Errorf("%s has reached leader epoch %d\n%s", topic, epoch, s.c.Log())
			}
		}
		s.checkRecovered(topics)
	})
}

// The broker with the slow disk leads nothing, so only its time as a follower can name it.
func TestHealthNamesDiskThatProducersWaitFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, topics := newSharedDiskTest(t)
		listNotices := func() (brokers []int32) {
			s.produceFor(10*time.Second, topics[:1])
			report, err := client.CheckHealth(t.Context(), client.Wrap(s.client))
			if err != nil {
				t.Fatal(err)
			}
			for _, cause := range report.Causes {
				for _, subject := range cause.Subjects {
					if cause.Kind == health.FlushesDominate {
						brokers = append(brokers, subject.Broker)
					}
				}
			}
			return brokers
		}
		if got := listNotices(); len(got) > 0 {
			t.Errorf("with quick disks, the report names the brokers %v", got)
		}
		s.c.Machines[2].syncLatency.Store(int64(50 * time.Millisecond))
		if got := listNotices(); !slices.Equal(got, []int32{3}) {
			t.Errorf("the report names the brokers %v, want broker 3", got)
		}
		s.c.Machines[0].syncLatency.Store(int64(80 * time.Millisecond))
		if got := listNotices(); !slices.Equal(got, []int32{1, 3}) {
			t.Errorf("the report names the brokers %v, want brokers 1 and 3", got)
		}
	})
}

// If all disks are slow, no replica is better than another, and the producers must still make progress.
func TestAllDisksAreSlow(t *testing.T) {
	t.Parallel()
	for _, syncTime := range []time.Duration{500 * time.Millisecond, 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s, topics := newSharedDiskTest(t)
			s.produceFor(time.Second, topics)
			for _, m := range s.c.Machines {
				m.syncLatency.Store(int64(syncTime))
			}
			s.produceFor(time.Minute, topics)
			if longest := s.produceFor(time.Minute, topics); longest > 4*syncTime {
				t.Errorf("with syncs of %v, a write took %v\n%s", syncTime, longest, s.c.Log())
			}
			if isReported := strings.Contains(s.c.Log(), "flushes of log directory are slow"); isReported != (syncTime > time.Second) {
				t.Errorf("with syncs of %v, slow flushes are reported: %v", syncTime, isReported)
			}
			for _, m := range s.c.Machines {
				m.syncLatency.Store(0)
			}
			s.checkRecovered(topics)
		})
	}
}
