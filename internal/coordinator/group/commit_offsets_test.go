package group

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The broker has looked the topic up before its deletion, and the backup may have read the topic's last offsets since.
func TestCommitThatArrivesAfterADeletionIsRejected(t *testing.T) {
	for name, txn := range map[string]*coordinator.Txn{"plain": nil, "transactional": {ProducerID: 7}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				defer func() { r.stop() }()
				r.run("topic x 1")
				r.run("topic y 1")
				r.apply(&protocol.HiddenTopicRecord{TopicId: topicID("x"), State: protocol.HiddenDeleted, Name: "x"})
				errs, err := r.c.CommitOffsets(t.Context(), Client{}, &CommitRequest{
					Group: "g", Epoch: -1, RetentionMs: -1, Txn: txn,
					Offsets: []Commit{{Topic: "x", TopicID: topicID("x"), Offset: 5}, {Topic: "y", TopicID: topicID("y"), Offset: 5}},
				})
				if err != nil || !errors.Is(errs[0], protocol.ErrUnknownTopicOrPartition) || errs[1] != nil {
					t.Errorf("got the errors %v and %v, want only the deleted topic to be unknown", errs, err)
				}
			})
		})
	}
}
