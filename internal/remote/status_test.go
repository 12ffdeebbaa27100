package remote_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/jockotest"
)

// corruptObject changes a byte of an object's first block, and returns the original content.
func corruptObject(path string) (original []byte) {
	original = must(os.ReadFile(path))
	changed := append([]byte(nil), original...)
	changed[30] ^= 1
	check(os.WriteFile(path, changed, 0o600))
	return original
}

// describeUndo returns the state, and the topics whose deletion the status promises to undo.
func (s *site) describeUndo(topics ...string) []any {
	status := s.status(topics...)
	return []any{status.State, status.IncludedTopics}
}

func TestOutageBetweenRoundsIsSeenAtOnce(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.CreateTopic("t", 1)
		s.checkpoint()
		s.expect(s.describeUndo("t"), "[ok [t]]")
		s.duringOutage(func() {
			time.Sleep(time.Second)
			s.expect(s.describeUndo("t"), "[retrying []]")
			s.expectText(s.status().Problem, s.dir)
			s.expect(s.listCauses(), "[]")
		})
		time.Sleep(time.Second)
		s.expect(s.describeUndo("t"), "[ok [t]]")
	}, rareCheckpoints)
}

func TestSuccessfulListingDoesNotHideAFailedUpload(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.createTiered("t")
		unblock := s.blockUploads("t")
		s.produce("t", "a")
		time.Sleep(3 * time.Second)
		s.expect(s.describeUndo("t"), "[retrying []]")
		unblock()
		time.Sleep(interval)
		s.expect(s.describeUndo("t"), "[ok [t]]")
	}, rareCheckpoints, fastRetention)
}

func TestIncompleteCheckpointIsNotOK(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.checkpoint()
		unblock := s.blockUploads("t")
		s.produce("t", "a")
		s.expectText(must(s.tryCheckpoint()).Blockers, "t-0")
		s.expect(s.status().State, "retrying")
		unblock()
		s.checkpoint()
		s.expect(s.status().State, "ok")
	}, rareCheckpoints)
}

func TestCorruptObjectIsUploadedAgainWithoutAnOperator(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		s.checkpoint()
		s.produce("t", "b")
		s.checkpoint()
		corruptObject(s.listObjects()[0])
		time.Sleep(3 * interval)
		s.expect(s.status().State, "ok")
		s.expect(s.readCopy("t", 0), "[0:a 1:b]")
	}, jockotest.Config("backup.retention.ms", "140000")) // A collection follows every second round.
}

func TestCorruptPartitionIsNotOKUntilItsUpload(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		s.checkpoint()
		corruptObject(s.listObjects()[0])
		// The new chain needs a directory with a higher number. Files occupy those names.
		partitionDir := filepath.Dir(filepath.Dir(s.listObjects()[0]))
		var obstacles []string
		for number := range 1000 {
			path := filepath.Join(partitionDir, fmt.Sprint(number))
			if os.WriteFile(path, nil, 0o600) == nil {
				obstacles = append(obstacles, path)
			}
		}
		s.checkpoint()
		s.expect([]any{s.status().State, s.status("t").TopicsCompleteMs}, "[retrying [0]]")
		for _, path := range obstacles {
			check(os.Remove(path))
		}
		time.Sleep(interval)
		s.checkpoint()
		s.expect(s.status().State, "ok")
		s.expect(s.readCopy("t", 0), "[0:a]")
	}, rareCheckpoints)
}

func TestCorruptTieredObjectIsRepairedFromAReplica(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.CreateTopic("t", 1, jockotest.TopicConfig("remote.storage.enable", "true"))
		s.produce("t", "a")
		first := s.checkpoint()
		corruptObject(s.listObjects()[0])
		s.checkpoint()
		time.Sleep(interval)
		s.expect(s.status().State, "ok")
		s.expect(s.readCopy("t", first), "[0:a]")
	}, rareCheckpoints)
}

func TestCorruptEvictedObjectStaysAndFailsTheBackup(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.checkpoint()
		s.createTiered("t")
		s.spill("t", "a", "b")
		path := s.listObjects()[0]
		original := corruptObject(path)
		s.checkpoint()
		s.expect(s.describeUndo("t"), "[failing []]")
		s.expectText(s.status().Problem, filepath.Base(path))
		s.expect(s.listCauses(), "[backup-failing]")

		// A new controller has read nothing back yet, and a later sample is another one.
		s.Stop()
		s.Start()
		for range 40 {
			s.spill("t", "more")
		}
		for range 5 {
			s.checkpoint()
			s.expect(s.status().State, "failing")
		}
		s.expect(len(must(os.ReadFile(path))), fmt.Sprint(len(original)))
		check(os.WriteFile(path, original, 0o600))
		s.checkpoint()
		s.expect(s.describeUndo("t"), "[ok [t]]")
	}, rareCheckpoints, fastRetention)
}
