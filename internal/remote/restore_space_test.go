package remote_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
)

func TestRestoreEvictsItsLastBatch(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t")
		s.spill("t", "a", "b")
		s.checkpoint()
		check(os.WriteFile(s.listObjects()[1], []byte("The restore waits at this object."), 0o600))
		s.do(change{Topics: []string{"t"}, NewName: "copy"})
		time.Sleep(interval)

		s.expect(s.status("copy").Restores[0].RestoredOffsets, "1")
		replicas := must(s.adm.DescribeBrokerLogDirs(s.t.Context(), 1, nil)).SortedPartitions()
		s.expect([]any{replicas[0].Topic, replicas[0].Size}, "[copy 0]")
	}, fastRetention)
}

func TestPlanCountsTheSpaceOfTieredPartitions(t *testing.T) {
	withSite(t, 1, func(s *site) {
		// Both topics exceed the small disk, but only the second has more partitions than the disk has space for.
		for topic, partitions := range map[string]int{"few": 8, "many": 80} {
			s.CreateTopic(topic, partitions, jockotest.TopicConfig("remote.storage.enable", "true"))
			cl := s.newClient()
			for i := range 80 {
				check(cl.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: make([]byte, 300_000)}).FirstErr())
			}
		}
		s.checkpoint()
		s.Stop()

		small := startSite(s.t, 1, s.dir, jockotest.Config("log.dir.capacity.bytes", fmt.Sprint(smallDisk)))
		backupID := small.plan(change{}).BackupId
		s.expect(small.plan(change{BackupId: backupID, Topics: []string{"few"}}).Blockers, "[]")
		s.expectText(small.plan(change{BackupId: backupID, Topics: []string{"many"}}).Blockers, "does not fit")
	})
}
