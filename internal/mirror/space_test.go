package mirror_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
)

// A small disk holds about three quarters of the records that overfill writes.
const (
	smallDisk     = "16000000"
	overfillCount = 200
)

const sourceAdmin = "127.0.0.1:9500"

// withSmallStandby runs a test on a standby that has one broker, and on one that has three. Both mirror the topic "t".
func withSmallStandby(t *testing.T, test func(t *testing.T, source, local *side), opts ...jockotest.Option) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint("brokers=", brokers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				source := newSide(t, []*jockotest.Broker{jockotest.Start(t, jockotest.Config("admin.listener", sourceAdmin))})
				source.CreateTopic("t", 1, jockotest.TopicConfig("segment.bytes", "1048576"))
				local := newSide(t, jockotest.StartCluster(t, brokers, append(opts, jockotest.SameNetworkAs(source.Broker),
					jockotest.Config("log.dir.capacity.bytes", smallDisk), jockotest.Config("offsets.topic.num.partitions", "1"))...).Brokers)
				local.mirror(source)
				test(t, source, local)
			})
		})
	}
}

func (s *side) overfill() {
	for range overfillCount {
		s.must(s.send(s.wire, "t", strings.Repeat("x", 100_000)))
		time.Sleep(100 * time.Millisecond)
	}
	settle()
	settle()
}

// bounds returns the log start offset and the last stable offset of "t".
func (s *side) bounds() (b [2]int64) {
	s.t.Helper()
	for i, list := range []func(context.Context, ...string) (kadm.ListedOffsets, error){s.adm.ListStartOffsets, s.adm.ListCommittedOffsets} {
		listed, err := list(s.t.Context(), "t")
		s.must(err)
		s.must(listed.Error())
		b[i] = listed["t"][0].Offset
	}
	return b
}

func (s *side) restartInTurn() {
	for _, b := range s.brokers {
		b.Stop()
		s.Start()
		settle()
	}
}

func TestSizeLimitsApplyToCopy(t *testing.T) {
	check := func(t *testing.T, source, local *side) {
		source.overfill()
		expect(t, "old records are deleted", local.bounds()[0] > 0, true)
		local.restartInTurn()
		source.produce("t", "last")
		settle()
		expect(t, "end", local.bounds()[1], overfillCount+1)
		expect(t, "state", local.status().State, "mirroring")
	}
	t.Run("early deletion", func(t *testing.T) {
		withSmallStandby(t, check, jockotest.Config("log.retention.disk.usage.percent", "70"))
	})
	t.Run("topic limit", func(t *testing.T) {
		withSmallStandby(t, func(t *testing.T, source, local *side) {
			local.must(local.setConfig("t", "retention.topic.bytes", "4000000"))
			check(t, source, local)
		})
	})
}

func TestFullStandbyFollowsDeletions(t *testing.T) {
	for name, start := range map[string]int64{"within the copy": 110, "beyond the copy": 190, "everything": overfillCount + 2} {
		t.Run(name, func(t *testing.T) {
			withSmallStandby(t, func(t *testing.T, source, local *side) {
				txn := source.begin("x", "t", "open when the disk fills")
				source.overfill()
				source.must(txn.EndTransaction(t.Context(), kgo.TryCommit))
				expectText(t, local.status(), "disk is full")
				local.restartInTurn()
				source.must(source.trim("t", start))
				time.Sleep(40 * time.Second)
				expect(t, "bounds", local.bounds(), source.bounds())
				source.produce("t", "last")
				settle()
				expect(t, "bounds", local.bounds(), source.bounds())
			})
		})
	}
}

func TestFullStandbyIgnoresRecreatedTopic(t *testing.T) {
	withSmallStandby(t, func(t *testing.T, source, local *side) {
		source.overfill()
		before := local.bounds()
		source.mustDo(source.adm.DeleteTopic(t.Context(), "t"))
		source.CreateTopic("t", 1)
		source.produce("t", strings.Fields(strings.Repeat("x ", overfillCount))...)
		source.must(source.trim("t", overfillCount))
		settle()
		expect(t, "bounds", local.bounds(), before)
	})
}

func TestFullStandbyDownloadsNothing(t *testing.T) {
	withSmallStandby(t, func(t *testing.T, source, _ *side) {
		readFetched := func() string {
			resp, err := (&http.Client{Transport: &http.Transport{DialContext: source.Dial, DisableKeepAlives: true}}).Get("http://" + sourceAdmin + "/metrics")
			source.must(err)
			defer resp.Body.Close()
			text, err := io.ReadAll(resp.Body)
			source.must(err)
			return regexp.MustCompile(`\njocko_fetched_bytes_total (.+)`).FindStringSubmatch(string(text))[1]
		}
		source.overfill()
		before := readFetched()
		settle()
		expect(t, "fetched bytes", readFetched(), before)
	})
}

// Followers with full disks leave the ISR too, and return only after the deletion.
func TestLogStartFollowsBelowMinISR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, local := startClusters(t)
		source.CreateTopic("t", 1, jockotest.TopicConfig("min.insync.replicas", "3"))
		source.produce("t", "a", "b")
		local.mirror(source)
		topics, err := local.adm.ListTopics(t.Context(), "t")
		local.must(err)
		follower := topics["t"].Partitions[0].Leader % 3 // IDs begin at 1
		local.brokers[follower].Isolate()
		defer local.brokers[follower].Rejoin()
		source.produce("t", "uncommitted")
		time.Sleep(time.Minute)
		source.produce("t", "rejected")
		settle()
		source.must(source.trim("t", 1))
		settle()
		expect(t, "bounds", local.bounds(), [2]int64{1, 2})
	})
}
