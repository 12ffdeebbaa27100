package remote_test

import (
	"testing"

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
