package remote_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/jockotest"
)

// A worker is a member of the share group "workers", which consumes topic t.
type worker struct {
	site   *site
	client *kgo.Client
}

func (s *site) startWorker() *worker {
	return &worker{site: s, client: s.newClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("t"))}
}

// work returns "offset:key" for the records that the worker receives and acknowledges in the next 20 seconds.
func (w *worker) work() (jobs []string) {
	ctx, cancel := context.WithTimeout(w.site.t.Context(), 20*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		w.client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { jobs = append(jobs, fmt.Sprintf("%d:%s", r.Offset, r.Key)) })
	}
	return jobs
}

// finishJobs creates topic t, in which the share group then finishes two jobs, and leaves.
func (s *site) finishJobs() {
	s.CreateTopic("t", 2)
	w := s.startWorker()
	s.expect(w.work(), "[]")
	s.produce("t", "done1 done2")
	s.expect(w.work(), "[0:done1 1:done2]")
	w.client.Close()
}

func TestUndoneDeletionKeepsAShareGroupsBacklog(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.checkpoint()
		s.finishJobs()
		s.produce("t", "a b")
		s.deleteTopic("t")

		// Like the Java client, this member stays subscribed to the deleted topic. It never fetches.
		join := kmsg.NewPtrShareGroupHeartbeatRequest()
		join.GroupID, join.MemberID, join.SubscribedTopicNames = "workers", "running", []string{"t"}
		s.expect(must(join.RequestWith(s.t.Context(), s.wire)).ErrorCode, "0")
		plan := s.plan(change{Topics: []string{"t"}})
		s.expect([]any{plan.Topics[0].GroupCount, plan.RunningGroups, plan.Topics[0].IsFinal}, "[1 [workers] true]")
		s.do(change{Topics: []string{"t"}})
		s.expect(s.status("t").Restores[0].State, "restored")
		time.Sleep(time.Minute) // The member's session expires.
		s.expect(s.startWorker().work(), "[2:a 3:b]")
	}, rareCheckpoints)
}

func TestRollbackReturnsAShareGroupToItsBacklog(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.finishJobs()
		s.produce("t", "a b")
		before := s.checkpoint()
		s.produce("t", "bad")
		w := s.startWorker()
		s.expect(w.work(), "[2:a 3:b 4:bad]")
		w.client.Close()

		s.do(change{Topics: []string{"t"}, Replace: true, Checkpoint: before})
		s.expect(s.startWorker().work(), "[2:a 3:b]")
	}, rareCheckpoints)
}

func TestRestoredClusterKeepsAShareGroupsBacklog(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.finishJobs()
		s.produce("t", "a b")
		s.checkpoint()
		s.produce("t", "lost")
		s.expect(s.startWorker().work(), "[2:a 3:b 4:lost]")
		s.Stop()

		replacement := startSite(s.t, 1, s.dir, rareCheckpoints)
		s.expect(replacement.do(change{}).Topics[0].GroupCount, "1")
		replacement.produce("t", "c")
		s.expect(replacement.startWorker().work(), "[2:a 3:b 4:c]")
	}, rareCheckpoints)
}

func TestShareGroupKeepsItsPositionWithoutItsCoordinators(t *testing.T) {
	for topic, prefix := range map[string]string{"__share_group_state": "share.coordinator.state.topic.", "__consumer_offsets": "offsets.topic."} {
		withSite(t, 3, func(s *site) {
			s.finishJobs()
			s.produce("t", "a")
			s.checkpoint()
			coordinator := s.Brokers[must(s.adm.ListTopicsWithInternal(s.t.Context(), topic))[topic].Partitions[0].Leader-1]
			coordinator.Stop()
			time.Sleep(interval)
			inexact := must(s.tryCheckpoint()).Checkpoint
			coordinator.Start()
			time.Sleep(interval)

			s.deleteTopic("t")
			s.expectText(s.do(change{Topics: []string{"t"}, Checkpoint: inexact}).Topics[0].Inexact, "coordinator was unavailable")
			s.expect(s.startWorker().work(), "[2:a]")
		}, rareCheckpoints, jockotest.Config(prefix+"replication.factor", "1"), jockotest.Config(prefix+"num.partitions", "1"))
	}
}

func TestRestoreLeavesAConsumerGroupWithAShareGroupsID(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.finishJobs()
		s.checkpoint()
		s.Stop()

		replacement := startSite(s.t, 1, s.dir, rareCheckpoints)
		replacement.CreateTopic("other", 1)
		replacement.commitOffset("workers", "other", 7)
		replacement.do(change{})
		s.expect(replacement.read("t"), "[0:done1 1:done2]")
		s.expect(replacement.fetchOffset("workers", "other"), "7")
	}, rareCheckpoints)
}
