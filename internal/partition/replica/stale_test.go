package replica

import (
	"context"
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

const otherBroker = self + 1

// newFollower returns an ISR member with five records, and its leader epoch.
func newFollower(t *testing.T) (*fixture, *Partition, record.LeaderEpoch) {
	f := newFixture(t, fixtureOptions{})
	f.createOn("t", 1, []int32{self, otherBroker}, self)
	p := f.partition("t", 0)
	f.mustAppend(p, 5, 10)
	f.lead(p, otherBroker)
	_, epoch := p.Leader()
	return f, p, epoch
}

func (f *fixture) setISR(p *Partition, isr []int32, elr ...int32) {
	c := f.change(p)
	c.Isr, c.EligibleLeaderReplicas = isr, append([]int32{}, elr...)
	f.apply(c)
}

func (f *fixture) expectLog(when string, end record.Offset, quarantined int) {
	f.Helper()
	f.awaitReconciled()
	got, s := f.partition("t", 0).Log().End(), f.dirs.Stats()[0]
	if got != end || s.Quarantined != quarantined {
		f.Fatalf("%s: end offset %d, %d quarantined; want %d, %d", when, got, s.Quarantined, end, quarantined)
	}
}

func TestStaleLogIsKeptWhileItMayBeNeeded(t *testing.T) {
	f, p, _ := newFollower(t)
	fetch := func() {
		_, epoch := p.Leader()
		err := p.AppendAsFollower(epoch, FetchedData{Compaction: commitlog.CompactionState{CompactedTo: 9, PurgedTo: 6}})
		if !errors.Is(err, errStale) {
			t.Fatalf("got %v, want %v", err, errStale)
		}
	}
	fetch()
	f.expectLog("in the ISR", 5, 0)
	f.setISR(p, []int32{otherBroker}, self)
	f.expectLog("in the ELR", 5, 0)
	c := f.change(p)
	c.Leader, c.EligibleLeaderReplicas = -1, []int32{}
	f.apply(c)
	f.expectLog("without a leader", 5, 0)
	f.lead(p, otherBroker)
	fetch()
	f.expectLog("with a leader", 0, 1)
	f.lead(p, self)
	f.setISR(p, []int32{self})
	f.expectLog("elected during the rebuild", 0, 1)
}

func TestInheritedCompactionFollowsLeaderChanges(t *testing.T) {
	f, p, epoch := newFollower(t)
	err := commitlog.UpdateCompaction(p.Log(), func(commitlog.CompactionState) commitlog.CompactionState {
		return commitlog.CompactionState{CompactedTo: 20, PurgedTo: 10}
	})
	if err = errors.Join(err, InheritCompaction(p, epoch, commitlog.CompactionState{})); err != nil {
		t.Fatal(err)
	}
	if s := commitlog.Compaction(p.Log()); s.CompactedTo != 20 || s.PurgedTo != 5 {
		t.Errorf("following an uncompacted leader: got %+v, want CompactedTo 20 and PurgedTo 5", s)
	}
	f.lead(p, self)
	if s := commitlog.Compaction(p.Log()); s.CompactedTo != 5 {
		t.Errorf("as leader: %+v", s)
	}
}

func TestUnassignedLogIsQuarantinedAtStartup(t *testing.T) {
	f, p, _ := newFollower(t)
	f.shutdown()
	assign := func(ids ...int32) metadata.Record {
		c := f.change(p)
		c.Replicas, c.Isr, c.Directories = ids, []int32{otherBroker}, make([]metadata.TopicID, len(ids))
		return c
	}
	img, _, err := f.image.Apply([]metadata.Record{assign(otherBroker)})
	if err != nil {
		t.Fatal(err)
	}
	f = newFixture(t, fixtureOptions{fs: f.fs})
	f.image = img
	f.replicas.Apply(nil, img, metadata.Diff(metadata.Empty(), img))
	f.apply(assign(otherBroker, self))
	f.expectLog("assigned again", 0, 1)
}

func TestUntruncatableLogIsKeptWhileItMayBeRepairedOrElected(t *testing.T) {
	f, p, epoch := newFollower(t)
	p.SetRepairState(p.Log(), RepairImpossible)
	markIfUnrepairable(p, epoch)
	f.setISR(p, []int32{otherBroker}, self)
	markIfUnrepairable(p, epoch)
	f.setISR(p, []int32{otherBroker})
	f.expectLog("after failures in the ISR and the ELR", 5, 0)
	p.SetRepairState(p.Log(), RepairPending)
	markIfUnrepairable(p, epoch)
	f.expectLog("during the repair", 5, 0)
	p.SetRepairState(p.Log(), RepairBlocked)
	markIfUnrepairable(p, epoch)
	f.expectLog("after the repair has failed", 0, 1)
}

// TestTruncationAboveHighWatermark checks that records which the replica does not know to be committed are kept
// exactly if a leader since then may have lacked committed records, even if the replica saw no such election.
func TestTruncationAboveHighWatermark(t *testing.T) {
	type change = protocol.PartitionChangeRecord
	other := []int32{otherBroker}
	for name, tt := range map[string]struct {
		before      change // precedes the election
		recovery    int8
		quarantined int
	}{
		"from the ISR":   {before: change{Isr: other}},
		"from the ELR":   {before: change{Isr: []int32{}, EligibleLeaderReplicas: other, LastKnownElr: []int32{self}}},
		"unclean":        {before: change{Isr: []int32{}}, recovery: 1, quarantined: 1},
		"sole candidate": {before: change{Isr: []int32{}, EligibleLeaderReplicas: other, LastKnownElr: other}, quarantined: 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, fixtureOptions{})
			id := f.createOn("t", 1, []int32{self, otherBroker}, self)
			p := f.partition("t", 0)
			f.mustAppend(p, 2, 10)
			f.mustAppend(p, 3, 10)
			tt.before.TopicId = id
			tt.before.Leader = -1
			missed, _, err := f.image.Apply([]metadata.Record{
				&tt.before,
				&change{TopicId: id, Leader: otherBroker, Isr: other, LeaderRecoveryState: tt.recovery},
				&change{TopicId: id, Leader: otherBroker, EligibleLeaderReplicas: []int32{}, LastKnownElr: []int32{}},
			})
			mustDo(t, err)
			f.apply(missed.Topic("t").Partitions[0].Record(id)) // as in a snapshot
			_, epoch := p.Leader()
			mustDo(t, p.TruncateDiverging(epoch, isr.EpochEnd{Epoch: 0, End: 2}))
			f.expectLog("after the election", 2, tt.quarantined)

			mustDo(t, p.AppendAsFollower(epoch, FetchedData{Records: fetchedBatch(p, 3, epoch), HighWatermark: 2}))
			f.lead(p, otherBroker)
			mustDo(t, p.TruncateDiverging(epoch+1, isr.EpochEnd{Epoch: 0, End: 2}))
			f.expectLog("after a later, clean election", 2, tt.quarantined)
		})
	}
}

// TestWhollyDivergedLogIsRenamed checks that a log is not copied if its leader has restarted empty, unless the replica
// is electable and could therefore not be rebuilt.
func TestWhollyDivergedLogIsRenamed(t *testing.T) {
	for _, tt := range []struct {
		elr      []int32
		want     error
		rebuilds int64
	}{{nil, errCommittedDiverged, 1}, {[]int32{self}, nil, 0}} {
		f, p, epoch := newFollower(t)
		mustDo(t, p.AppendAsFollower(epoch, FetchedData{HighWatermark: 5}))
		f.setISR(p, []int32{otherBroker}, tt.elr...)
		err := p.TruncateDiverging(epoch, isr.EpochEnd{Epoch: 0, End: 0})
		f.expectLog("after the divergence", 0, 1)
		if rebuilds := f.replicas.Rebuilds.Load(); !errors.Is(err, tt.want) || rebuilds != tt.rebuilds {
			t.Errorf("ELR %v: got error %v and %d rebuilds, want %v and %d", tt.elr, err, rebuilds, tt.want, tt.rebuilds)
		}
	}
}

// TestDivergedRecordsStayUnique moves the leader's log start offset past the records of a quarantined log. That accounts
// for them only if the leader ever had them.
func TestDivergedRecordsStayUnique(t *testing.T) {
	reassign := func(recovery int8) func(*fixture, *Partition) *fixture {
		return func(f *fixture, p *Partition) *fixture {
			f.shutdown()
			other := []int32{otherBroker}
			image, _, err := f.image.Apply([]metadata.Record{&protocol.PartitionChangeRecord{
				TopicId: p.TopicID, Leader: otherBroker, LeaderRecoveryState: recovery, Replicas: other, Isr: other,
			}})
			mustDo(t, err)
			g := newFixture(t, fixtureOptions{fs: f.fs})
			g.replicas.Apply(nil, image, metadata.Diff(metadata.Empty(), image))
			mustDo(t, g.replicas.FinishStartup(t.Context()))
			return g
		}
	}
	for name, tt := range map[string]struct {
		quarantine func(*fixture, *Partition) *fixture
		unique     int64
	}{
		"reassigned":                           {reassign(0), 0},
		"reassigned after an unclean election": {reassign(1), 5},
		"diverged": {func(f *fixture, p *Partition) *fixture {
			f.setISR(p, []int32{otherBroker})
			_, epoch := p.Leader()
			_ = p.TruncateDiverging(epoch, isr.EpochEnd{Epoch: 0, End: 0}) // it schedules the rebuild
			return f
		}, 5},
	} {
		f, p, epoch := newFollower(t)
		mustDo(t, p.AppendAsFollower(epoch, FetchedData{HighWatermark: 5}))
		f = tt.quarantine(f, p)
		f.awaitReconciled()
		leader := func(context.Context, commitlog.ExtentQuery) []commitlog.Extent {
			return []commitlog.Extent{{Online: true, LogStart: 9}}
		}
		unique, err := f.dirs.FindUniqueOffsets(t.Context(), "/logs", f.dirs.Quarantined("/logs")[0].Name,
			commitlog.ExtentQuery{TP: p.tp(), TopicID: p.TopicID}, []commitlog.Source{leader})
		if err != nil || commitlog.CountOffsets(unique) != tt.unique {
			t.Errorf("%s: got %v and error %v, want %d offsets", name, unique, err, tt.unique)
		}
	}
}
