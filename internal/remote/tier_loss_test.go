package remote_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// These tests lose a log or objects of a tiered partition, and check what consumers receive afterwards.

var keepsLocal = jockotest.TopicConfig("local.retention.ms", "-2")

// upload writes each text as a batch in an object of its own.
func (s *site) upload(topic string, batches ...string) {
	s.t.Helper()
	for _, records := range batches {
		s.produce(topic, records)
		s.checkpoint()
	}
}

// evictAll evicts every record of a topic that keeps them locally.
func (s *site) evictAll(topic string) {
	s.t.Helper()
	s.configure(topic, "local.retention.ms", "1000")
	time.Sleep(2 * interval)
	s.expect(s.lookUp(topic, earliestLocal), fmt.Sprint(s.lookUp(topic, latest)))
}

// listReplicas returns the leader and the follower of a topic with two replicas.
func (s *site) listReplicas(topic string) (leader, follower *jockotest.Broker) {
	replicas := must(s.adm.ListTopics(s.t.Context(), topic))[topic].Partitions[0].Replicas
	return s.Brokers[replicas[0]-1], s.Brokers[replicas[1]-1]
}

func (s *site) commit(cl *kgo.Client, topic, records string) {
	check(cl.BeginTransaction())
	s.send(cl, topic, records)
	check(cl.EndTransaction(s.t.Context(), kgo.TryCommit))
	time.Sleep(100 * time.Millisecond) // The marker gets the next offset.
}

// abort returns when the marker is written. The broker responds before that, so the next record could take the marker's offset.
func (s *site) abort(cl *kgo.Client) {
	check(cl.EndTransaction(s.t.Context(), kgo.TryAbort))
	synctest.Wait()
}

// The marker that aborted the transaction is lost with the log, and the same producer then commits another one.
func TestLostOutcomeIsTheSameForEveryReader(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.createTiered("t", keepsLocal, jockotest.ReplicationFactor(2), jockotest.TopicConfig("unclean.leader.election.enable", "true"),
			jockotest.TopicConfig("min.insync.replicas", "1"))
		leader, stale := s.listReplicas("t")
		stale.Stop()
		s.connect()
		producer := s.beginTransaction("t", "aborted")
		s.checkpoint()
		s.abort(producer)
		time.Sleep(100 * time.Millisecond)
		leader.Kill()
		stale.Start()
		time.Sleep(6 * interval)
		leader.Start()
		s.connect()

		s.commit(producer, "t", "committed")
		const want = "[2:committed]"
		s.expect(s.read("t"), want)
		s.evictAll("t")
		for range 2 { // The second read finds both objects in the cache, and gets them in one response.
			s.expect(s.read("t"), want)
		}
		s.checkpoint()
		s.expect(s.readCopy("t", 0), want)

		standby := startSite(s.t, 1, "", jockotest.SameNetworkAs(leader))
		create := protocol.NewManageMirrorRequest()
		create.Action, create.Name, create.Bootstrap = protocol.MirrorCreate, "standby", s.Addrs()
		must(client.ChangeMirror(s.t.Context(), client.Wrap(standby.wire), create))
		time.Sleep(interval)
		s.expect(standby.read("t"), want)
	}, fastRetention, jockotest.Config("backup.interval.ms", "3600000"))
}

func TestMissingObjectsAreUploadedAgain(t *testing.T) {
	for name, lost := range map[string][]int{"the first": {0}, "the last": {3}, "two in a row": {1, 2}, "two apart": {0, 2}} {
		t.Log(name)
		withSite(t, 1, func(s *site) {
			s.createTiered("t", keepsLocal)
			aborted := s.beginTransaction("t", "aborted")
			s.upload("t", "a", "b")
			s.abort(aborted)
			s.upload("t", "c", "d")
			objects := s.listObjects()
			for _, i := range lost {
				check(os.Remove(objects[i]))
			}
			s.checkpoint()
			s.evictAll("t")
			time.Sleep(5 * interval) // The collector must keep the replacements.
			s.expect(s.read("t"), "[1:a 2:b 4:c 5:d]")
			s.expect(s.readCopy("t", 0), "[1:a 2:b 4:c 5:d]")
			s.expect(s.listCauses(), "[]")
			s.expect(s.status().State, "ok")
		}, fastRetention, jockotest.Config("backup.retention.ms", "20000"))
	}
}

func TestNothingIsEvictedWhileTheBucketLacksTheBackup(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t", keepsLocal)
		s.upload("t", "a", "b")
		check(os.RemoveAll(s.dir))
		time.Sleep(2 * interval)
		s.configure("t", "local.retention.ms", "1000")
		time.Sleep(2 * interval)
		s.expect(s.lookUp("t", earliestLocal), "0")

		s.reset()
		time.Sleep(3 * interval)
		s.evictAll("t")
		s.expect(s.read("t"), "[0:a 1:b]")
	}, fastRetention)
}

func TestFollowerUploadsWhatItsLeaderHasEvicted(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.createTiered("t", keepsLocal, jockotest.ReplicationFactor(2), jockotest.TopicConfig("min.insync.replicas", "1"))
		s.upload("t", "a", "b")
		_, follower := s.listReplicas("t")
		follower.Stop()
		s.connect()
		time.Sleep(interval)
		s.upload("t", "c")
		s.evictAll("t")
		check(os.Remove(s.listObjects()[0]))
		s.checkpoint()
		s.expect(s.status().State, "failing")

		follower.Start()
		time.Sleep(3 * interval)
		s.expect(s.read("t"), "[0:a 1:b 2:c]")
		s.expect(s.listCauses(), "[]")
	}, fastRetention)
}

func TestAcceptedLossKeepsTheOtherRecords(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t", keepsLocal)
		// The marker of the first transaction is lost, and the second transaction spans the loss.
		ended, spanning := s.beginTransaction("t", "undecided"), s.beginTransaction("t", "aborted")
		s.upload("t", "a")
		s.abort(ended)
		s.upload("t", "lost lost")
		s.send(spanning, "t", "aborted")
		s.abort(spanning)
		s.commit(ended, "t", "b")
		s.commit(spanning, "t", "c")
		s.checkpoint()
		s.evictAll("t")
		objects := s.listObjects()
		path := must(filepath.Glob(filepath.Join(filepath.Dir(objects[0]), fmt.Sprintf("%020d-*", 6))))[0]
		lost := must(os.ReadFile(path))
		check(os.Remove(path))

		f := s.follow(0, []kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}, "t")
		s.expect(f.poll(interval), "[]")
		s.expect(s.status().State, "failing")
		dryRun := &protocol.AcceptTierLossRequest{Topics: []string{"t"}, DryRun: true}
		plan := must(operate[*protocol.AcceptTierLossResponse](s, dryRun)).Lost
		s.expectText(plan, "[t-0: offsets 3 to 5, and the records of the transaction that producer")
		s.expectText(plan, "began at offset 0]")
		s.expect(f.poll(interval), "[]")
		s.expect(s.acceptLoss("t"), fmt.Sprint(plan))

		const want = "[2:a 8:b 10:c]"
		s.expect(f.poll(interval), want)
		s.expect(s.read("t"), want)
		s.checkpoint()
		s.expect(s.readCopy("t", 0), want)
		s.expect(s.listCauses(), "[]")
		s.expect(s.status().State, "ok")

		check(os.WriteFile(path, lost, 0o600))
		s.expect(s.readCopy("t", 0), "[2:a 4:lost 5:lost 8:b 10:c]")
	}, fastRetention, jockotest.Config("backup.interval.ms", "3600000"))
}

func TestLocalPartOfAMissingObjectIsKept(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t", keepsLocal, jockotest.TopicConfig("segment.ms", "1000"))
		time.Sleep(interval)
		s.duringOutage(func() { // One object gets both segments.
			s.produce("t", "evicted")
			time.Sleep(time.Hour)
			s.produce("t", "local")
		})
		s.checkpoint()
		s.configure("t", "local.retention.ms", "1800000")
		time.Sleep(interval)
		s.expect(s.lookUp("t", earliestLocal), "1")
		s.expect(len(s.listObjects()), "1")
		check(os.Remove(s.listObjects()[0]))
		s.checkpoint()

		s.evictAll("t")
		s.expect(s.follow(1, nil, "t").poll(time.Second), "[1:local]")
		s.expect(s.listCauses(), "[tier-unreadable]")
		s.expect(s.acceptLoss("t"), "[t-0: offsets 0 to 0]")
		s.expect(s.follow(0, nil, "t").poll(interval), "[1:local]")
	}, fastRetention)
}

// The lost object has only one offset, with the abort marker of the second transaction. The first one commits after the loss.
func TestAcceptedLossDecidesOnlyTheTransactionsThatEndedInIt(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t", keepsLocal)
		spanning, ended := s.beginTransaction("t", "debit"), s.beginTransaction("t", "aborted")
		s.checkpoint()
		s.abort(ended)
		s.checkpoint()
		s.send(spanning, "t", "credit")
		check(spanning.EndTransaction(s.t.Context(), kgo.TryCommit))
		time.Sleep(time.Second)
		s.commit(ended, "t", "next")
		s.evictAll("t")
		check(os.Remove(s.listObjects()[1]))
		s.acceptLoss("t")
		s.checkpoint()
		s.expect(s.read("t"), "[0:debit 3:credit 5:next]")
		s.expect(s.readCopy("t", 0), "[0:debit 3:credit 5:next]")
	}, fastRetention, jockotest.Config("backup.interval.ms", "3600000"))
}

// Two objects are lost, and the leader has their records only from the middle of the first one. An aborted transaction spans that offset.
func TestOriginalCanPrecedeAPartialReplacement(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t", keepsLocal, jockotest.TopicConfig("segment.ms", "60000"))
		time.Sleep(interval)
		var spanning *kgo.Client
		s.duringOutage(func() { // One object gets both segments.
			spanning = s.beginTransaction("t", "aborted")
			s.produce("t", "a")
			time.Sleep(5 * time.Minute)
			s.produce("t", "b")
		})
		s.checkpoint()
		s.abort(spanning)
		time.Sleep(time.Second)
		s.upload("t", "c")
		s.configure("t", "local.retention.ms", "240000")
		time.Sleep(interval)
		s.expect(s.lookUp("t", earliestLocal), "2")
		objects := s.listObjects()
		original := must(os.ReadFile(objects[0]))
		for _, path := range objects {
			check(os.Remove(path))
		}
		s.checkpoint()
		s.evictAll("t")
		s.expect(s.listCauses(), "[tier-unreadable]")

		check(os.WriteFile(objects[0], original, 0o600))
		s.checkpoint()
		s.expect(s.listCauses(), "[]")
		s.expect(s.read("t"), "[1:a 2:b 4:c]")
		s.expect(s.readCopy("t", 0), "[1:a 2:b 4:c]")
	}, fastRetention)
}

func TestFollowerRejoinsWhileTheBucketIsGone(t *testing.T) {
	for _, missed := range [][]string{nil, {"b"}} {
		withSite(t, 3, func(s *site) {
			s.createTiered("t", keepsLocal, jockotest.ReplicationFactor(2), jockotest.TopicConfig("min.insync.replicas", "1"))
			s.upload("t", "a")
			_, follower := s.listReplicas("t")
			follower.Stop()
			s.connect()
			time.Sleep(interval)
			s.upload("t", missed...)
			s.evictAll("t")
			s.configure("t", "min.insync.replicas", "2")
			s.duringOutage(func() {
				time.Sleep(3 * interval)
				follower.Start()
				time.Sleep(3 * interval)
				s.expect(len(must(s.adm.ListTopics(s.t.Context(), "t"))["t"].Partitions[0].ISR), "2")
			})
		}, fastRetention)
	}
}
