package remote_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
)

// saveTrims requests a checkpoint, and returns the untrimmed one before it.
func (s *site) saveTrims() int64 {
	s.t.Helper()
	written := must(s.tryCheckpoint())
	s.finish(written.Blockers)
	s.expect(written.UntrimmedCheckpoint, fmt.Sprint(written.Checkpoint-1))
	return written.UntrimmedCheckpoint
}

func TestTrimHidesRecordsAtOnceAndKeepsThemForTheBackup(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		s.checkpoint()
		s.produce("t", "b c d")
		expectTrimmed := func() {
			t.Helper()
			s.expect(s.read("t"), "[3:d]")
			s.expect([]int64{s.lookUp("t", earliest), s.lookUp("t", earliestLocal), s.lookUp("t", 0), s.lookUp("t", newest)}, "[3 3 3 3]")
			fetches := s.follow(2, nil, "t").client.PollFetches(s.t.Context())
			s.expect(errors.Is(fetches.Err(), kerr.OffsetOutOfRange), "true")
		}
		s.duringOutage(func() {
			s.trim("t", 2)
			s.trim("t", 3)
			s.trim("t", 1)
			expectTrimmed()
			s.restartAll()
			time.Sleep(time.Minute)
			expectTrimmed()
			s.expect(s.listPending(), "[t:trimmed]")
			s.expect(s.status().Pending[0].Offsets, "3")
		})
		time.Sleep(2 * time.Minute)
		s.expect(s.listPending(), "[]")
		expectTrimmed()

		checkpoints := s.list().Checkpoints
		s.expect([]bool{checkpoints[0].IsUntrimmed, checkpoints[1].IsUntrimmed}, "[false true]")
		s.expect(s.readCopy("t", checkpoints[1].Number), "[0:a 1:b 2:c 3:d]")
		s.expect(s.readCopy("t", 0), "[3:d]")
	}, rareCheckpoints)
}

func TestReleasedTrimFreesTheDisks(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.checkpoint()
		s.CreateTopic("t", 1)
		s.expect(s.fill("t", 100, time.Minute), "100")
		measure := func() (bytes int64) {
			for _, dirs := range must(s.adm.DescribeAllLogDirs(s.t.Context(), nil)) {
				bytes += dirs.Size()
			}
			return bytes
		}
		s.trim("t", -1)
		time.Sleep(time.Minute)
		s.expect(measure() > 3_000_000, "true")
		s.saveTrims()
		time.Sleep(time.Minute)
		s.expect(measure(), "0")
	}, rareCheckpoints, fastRetention)
}

func TestLargeTrimIsSavedBeforeTheDiskNeedsItsSpace(t *testing.T) {
	for trimmed, isSavedEarly := range map[int64]bool{800: true, 1: false} {
		withSite(t, 1, func(s *site) {
			s.checkpoint()
			s.CreateTopic("t", 1)
			s.CreateTopic("other", 1)
			s.expect(s.fill("t", 800, time.Minute), "800")
			s.trim("t", trimmed)
			time.Sleep(time.Minute)
			s.expect(s.listPending(), "[t:trimmed]")

			s.expect(s.fill("other", 400, time.Minute), "400")
			time.Sleep(time.Minute)
			s.expect(len(s.listPending()) == 0, fmt.Sprint(isSavedEarly))
			if isSavedEarly {
				s.expect(len(s.readCopy("t", s.list().Checkpoints[1].Number)), "800")
			}
		}, rareCheckpoints, fastRetention, jockotest.Config("log.dir.capacity.bytes", fmt.Sprint(smallDisk)))
	}
}

func TestRestoreNamesTheCheckpointWithTrimmedRecords(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		before := s.checkpoint()
		s.produce("t", "b c")
		s.trim("t", 2)
		s.commitOffset("g", "t", 3)
		earlier := change{Topics: []string{"t"}, NewName: "copy", Checkpoint: before}
		s.expectText(s.plan(earlier).Notes, "`jocko backup checkpoint` writes one with all trimmed records")
		untrimmed := s.saveTrims()
		s.expectText(s.plan(earlier).Notes, fmt.Sprintf("--at %d has the trimmed records", untrimmed))
		s.expect(must(s.tryCheckpoint()).UntrimmedCheckpoint, "0")

		s.expectText(s.do(change{Topics: []string{"t"}, Replace: true, Checkpoint: untrimmed}).Notes, "check g, and move such a group back")
		s.expect(s.read("t"), "[0:a 1:b 2:c]")
	}, rareCheckpoints)
}

func TestTrimBeforeADeletionCanBeUndone(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.CreateTopic("t", 1)
		s.produce("t", "a b")
		s.trim("t", 1)
		s.deleteTopic("t")
		plan := s.plan(change{Topics: []string{"t"}})
		s.expectText(plan.Notes, "trimmed by 1 offset shortly before its deletion")
		s.expect(s.readCopy("t", 0), "[1:b]")
		s.do(change{Topics: []string{"t"}, AtMs: plan.TimeMs - 1})
		s.expect(s.read("t"), "[0:a 1:b]")
	}, rareCheckpoints)
}

// The final checkpoint of a topic that has waited long for the bucket outlives the ordinary ones from the time of its deletion.
func TestTrimBeforeADeletionOutlastsEarlierCheckpoints(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		earlier := must(filepath.Glob(filepath.Join(s.dir, "checkpoints", "*", "*.json.gz")))
		s.CreateTopic("t", 1)
		s.produce("t", "a b")
		s.trim("t", 1)
		s.deleteTopic("t")
		time.Sleep(time.Second)
		s.checkpoint()
		for _, path := range earlier {
			check(os.Remove(path))
		}
		s.do(change{Topics: []string{"t"}, AtMs: s.plan(change{Topics: []string{"t"}}).TimeMs - 1})
		s.expect(s.read("t"), "[0:a 1:b]")
	}, rareCheckpoints)
}

func TestTrimOfATieredTopicCanBeUndone(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.checkpoint()
		s.createTiered("t")
		s.spill("t", "a", "b c", "d")
		s.trim("t", 2)
		s.expect(s.read("t"), "[2:c 3:d]")
		s.expect([]int64{s.lookUp("t", earliest), s.lookUp("t", 0)}, "[2 2]")
		untrimmed := s.saveTrims()
		for range 3 {
			s.checkpoint()
		}
		s.expect(s.read("t"), "[2:c 3:d]")
		s.expect(s.readCopy("t", 0), "[2:c 3:d]")
		s.expect(s.readCopy("t", untrimmed), "[0:a 1:b 2:c 3:d]")
	}, rareCheckpoints, fastRetention)
}

func TestTrimInsideAnOpenTransactionLeavesAValidRange(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.CreateTopic("t", 1)
		cl := s.beginTransaction("t", "a b")
		s.trim("t", 1)
		s.expect(must(s.adm.ListCommittedOffsets(s.t.Context(), "t"))["t"][0].Offset, "1")
		check(cl.EndTransaction(s.t.Context(), kgo.TryCommit))
		s.expect(s.read("t"), "[1:b]")
		s.expect(s.readCopy("t", s.saveTrims()), "[0:a 1:b]")
	}, rareCheckpoints)
}

func TestTrimOutsideTheBackupDeletesAtOnce(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.CreateTopic("excluded", 1, jockotest.TopicConfig("backup.enable", "false"))
		s.CreateTopic("app-by-key-repartition", 1)
		for _, name := range []string{"excluded", "app-by-key-repartition"} {
			s.produce(name, "a b")
			s.trim(name, 1)
			s.expect(s.read(name), "[1:b]")
		}
		s.expect(s.listPending(), "[]")
	}, rareCheckpoints)
}
