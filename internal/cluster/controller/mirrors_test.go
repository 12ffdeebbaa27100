package controller

import (
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestCopyExceedsLimitOfOneRequest(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		n := s.nodes[s.leader]
		img := n.store.Image()
		configs := config.Map{"retention.ms": "-1"}
		for _, partitions := range []int{maxPartitionsPerRequest + 1, 3*maxPartitionsPerRequest + 2} { // a creation, and then growth
			id, records, err := n.active.DecideTopicCopy(img, "wide", partitions, 3, configs)
			if err != nil {
				t.Fatal(err)
			}
			img = mustApply(t, img, records)
			if got := len(img.TopicByID(id).Partitions); got != partitions {
				t.Errorf("got %d partitions, want %d", got, partitions)
			}
		}
		if _, _, err := n.active.DecideTopicCopy(img, "wider", maxCopiedPartitions+1, 3, configs); !errors.Is(err, protocol.ErrPolicyViolation) {
			t.Errorf("got %v, want POLICY_VIOLATION", err)
		}
	})
}
