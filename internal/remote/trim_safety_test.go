package remote_test

import (
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTrimKeepsTheRecordsOfAnOpenTransactionUntilItEnds(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		cl := s.beginTransaction("t", "b c")
		s.trim("t", -1)
		untrimmed := s.saveTrims()
		s.expect(s.listPending(), "[t:trimmed]")

		check(cl.EndTransaction(s.t.Context(), kgo.TryCommit))
		afterCommit := s.saveTrims()
		s.expect(s.listPending(), "[]")
		s.expect(s.readCopy("t", untrimmed), "[0:a]")
		s.expect(s.readCopy("t", afterCommit), "[1:b 2:c]")
	}, rareCheckpoints)
}

func TestTrimRepairsAMissingObjectFirst(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		for _, key := range []string{"a", "b"} {
			s.produce("t", key)
			s.checkpoint()
		}
		check(os.Remove(s.listObjects()[0]))
		s.trim("t", -1)
		must(s.tryCheckpoint())
		time.Sleep(time.Minute)
		s.expect(s.listPending(), "[]")
		checkpoints := s.list().Checkpoints
		s.expect(checkpoints[1].IsUntrimmed, "true")
		s.expect(s.readCopy("t", checkpoints[1].Number), "[0:a 1:b]")
	}, rareCheckpoints)
}
