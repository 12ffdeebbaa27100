package remote_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/jockotest"
)

func (s *site) findTopicID(name string) protocol.UUID {
	return protocol.UUID(must(s.newAdmin().ListTopics(s.t.Context(), name))[name].ID)
}

// newAdmin returns a client that has cached no metadata.
func (s *site) newAdmin() *kadm.Client { return kadm.NewClient(s.newClient()) }

// produceAndCreate writes like a producer that still runs after its topic was deleted.
func (s *site) produceAndCreate(topic, records string) {
	s.send(s.newClient(kgo.AllowAutoTopicCreation()), topic, records)
}

// withStuckRollback runs a test while the rollback of topic t waits at a corrupt object. The rollback omits the record "bad".
func withStuckRollback(t *testing.T, test func(s *site, rollback change, repair func()), opts ...jockotest.Option) {
	withSite(t, 3, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "a b")
		s.commitOffset("g", "t", 1)
		rollback := change{Topics: []string{"t"}, Replace: true, Checkpoint: s.checkpoint()}
		s.produce("t", "bad")
		s.commitOffset("g", "t", 3)
		path := s.listObjects()[0]
		original := corruptObject(path)
		s.do(rollback)
		s.expect(s.status().Restores[0].State, "failed")
		test(s, rollback, func() {
			check(os.WriteFile(path, original, 0o600))
			time.Sleep(time.Minute)
			s.connect()
		})
	}, append(opts, rareCheckpoints)...)
}

func TestReplacementKeepsBothTopics(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.checkpoint()
		s.CreateTopic("t", 1)
		s.produce("t", "a b")
		s.commitOffset("g", "t", 2)
		s.deleteTopic("t")
		s.CreateTopic("t", 3, jockotest.TopicConfig("max.message.bytes", "5000"))
		s.produce("t", "new")
		s.commitOffset("g", "t", 1)
		s.expectText(s.plan(change{Topics: []string{"t"}}).Blockers, "--replace")

		replace := change{Topics: []string{"t"}, Replace: true}
		s.expectText(s.plan(replace).Blockers, "someone has created the existing topic on purpose")
		replace.DiscardedIds = []protocol.UUID{s.findTopicID("t")}
		s.expectText(s.plan(replace).Notes, "the number of partitions changes from 3 to 1")
		s.expectText(s.plan(replace).Notes, "lacks these configs of the existing one: max.message.bytes=5000")
		s.duringOutage(func() {
			_, err := s.try(replace)
			s.expect(err != nil, "true")
		})
		s.expect(s.read("t"), "[0:new]")

		replaced := s.do(replace).Topics[0]
		s.expect(replaced.ReplacedOffsets, "1")
		s.connect()
		s.produce("t", "c")
		s.expect(s.read("t"), "[0:a 1:b 2:c]")
		s.expect(s.fetchOffset("g", "t"), "2")
		s.expect(len(must(s.adm.ListTopics(s.t.Context(), "t"))["t"].Partitions), "1")

		s.expect(s.do(replace).Topics[0].State, "restored") // It must not swap the two topics back.
		s.expect(s.readCopy(replaced.ReplacedId.String(), 0), "[0:new]")
	}, rareCheckpoints)
}

func TestReplacementReturnsATopicToAnEarlierState(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "good")
		before := s.checkpoint()
		s.produce("t", "bad")
		s.expectText(s.plan(change{Topics: []string{"t"}, Replace: true}).Blockers, "add --at")

		s.configure("t", "backup.enable", "false")
		s.expectText(s.plan(change{Topics: []string{"t"}, Replace: true, Checkpoint: before}).Blockers, "would lose its records")
		s.configure("t", "backup.enable", "true")

		replaced := s.do(change{Topics: []string{"t"}, Replace: true, Checkpoint: before}).Topics[0]
		s.expect(s.read("t"), "[0:good]")
		s.expect(s.readCopy(replaced.ReplacedId.String(), 0), "[0:good 1:bad]")

		s.produce("t", "new")
		repeated := s.do(change{Topics: []string{"t"}, Replace: true, Checkpoint: before}).Topics[0]
		s.expect(repeated.State, "restored")
		s.expect(s.read("t"), "[0:good 1:new]")

		deliberate := change{Topics: []string{"t"}, Replace: true, Checkpoint: before, DiscardedIds: []protocol.UUID{repeated.DiscardableId}}
		s.do(deliberate)
		s.expect(s.read("t"), "[0:good]")
		s.produce("t", "newer")
		s.expect(s.do(deliberate).Topics[0].State, "restored")
		s.expect(s.read("t"), "[0:good 1:newer]")
	}, rareCheckpoints)
}

func TestReplacementDoesNotGuessAmongDeletedTopics(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		deleteAndWrite := func(records string) {
			s.deleteTopic("t")
			s.produceAndCreate("t", records)
		}
		replace := change{Topics: []string{"t"}, Replace: true}
		s.CreateTopic("t", 1)
		s.produce("t", "a")
		for range 2 { // The second undo is not ambiguous, because the topic that it restores has the records of the first.
			deleteAndWrite("junk")
			s.do(replace)
			s.produce("t", "b")
		}
		s.expect(s.read("t"), "[0:a 1:b 2:b]")

		deleteAndWrite("junk")
		deleteAndWrite("junk")
		blockers := s.plan(replace).Blockers
		s.expectText(blockers, "several deleted topics")
		s.expectText(blockers, "(3 offsets at")
	}, rareCheckpoints)
}

func TestReplacementAndListingFollowTheACLs(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		for _, name := range []string{"t", "secret"} {
			s.CreateTopic(name, 1)
			s.produce(name, "a")
			s.deleteTopic(name)
		}
		s.CreateTopic("t", 1)
		s.produce("t", "new")
		id := s.plan(change{Topics: []string{"t"}}).Topics[0].SourceId.String()
		allow := func(b *kadm.ACLBuilder, op kadm.ACLOperation) {
			must(s.adm.CreateACLs(s.t.Context(), b.Allow("User:ANONYMOUS").AllowHosts("*").Operations(op).ResourcePatternType(kadm.ACLPatternLiteral)))
		}
		allow(kadm.NewACLs().Clusters(), kadm.OpAlter) // From here on, a resource with an ACL is closed to everything else.
		allow(kadm.NewACLs().Topics("t"), kadm.OpRead)
		must(s.adm.CreateACLs(s.t.Context(), kadm.NewACLs().Topics("secret").Allow("User:other").AllowHosts("*").Operations(kadm.OpRead).
			ResourcePatternType(kadm.ACLPatternLiteral)))

		s.expect(s.listDeleted(), "[t:1]")
		for _, c := range []change{{Topics: []string{"t"}}, {Topics: []string{id}, NewName: "t"}} {
			c.Replace = true
			_, err := s.try(c)
			s.expectText(err, "TOPIC_AUTHORIZATION_FAILED")
		}
		s.expectText(must(s.try(change{Topics: []string{id}, Replace: true})).Blockers, "by its ID, add --as t")
		s.expect(s.read("t"), "[0:new]")
	}, rareCheckpoints, jockotest.Authorizer(), jockotest.Config("allow.everyone.if.no.acl.found", "true"))
}

func TestFailedReplacementLeavesTheTopicAsItWas(t *testing.T) {
	withStuckRollback(t, func(s *site, _ change, _ func()) {
		id := s.findTopicID("t")
		s.produce("t", "during")
		s.expect(must(s.newAdmin().ListTopics(s.t.Context())).Names(), "[t]")
		s.expect(s.status().Restores[0].ReplacedId, id.String())

		check(s.cancel("t"))
		s.produce("t", "after")
		s.expect(s.findTopicID("t"), id.String())
		s.expect(s.read("t"), "[0:a 1:b 2:bad 3:during 4:after]")
		s.expect(s.fetchOffset("g", "t"), "3")
		s.expect(s.listLogs(), "[t t t]")
	}, jockotest.Dir(t.TempDir()))
}

func TestFailedRestoreRepairsTheBackupOfALiveTopic(t *testing.T) {
	withStuckRollback(t, func(s *site, rollback change, _ func()) {
		rollback.AcceptLoss = true
		s.expectText(s.plan(rollback).Notes, "even if it lacks most or all of its records")
		check(s.cancel("t"))
		time.Sleep(interval)
		s.expect(s.status().State, "ok")
		s.expect(s.readCopy("t", 0), "[0:a 1:b 2:bad]")
	})
}

func TestReplacementContinuesAfterARestart(t *testing.T) {
	withStuckRollback(t, func(s *site, rollback change, repair func()) {
		replaced := s.findTopicID("t")
		s.restartAll()
		s.expect(s.do(rollback).Topics[0].State, "resumed")
		s.produce("t", "during")
		repair()
		s.expect(s.read("t"), "[0:a 1:b]")
		s.expect(s.fetchOffset("g", "t"), "1")
		s.expect(s.readCopy(replaced.String(), 0), "[0:a 1:b 2:bad 3:during]")

		s.restartAll()
		s.expect(s.read("t"), "[0:a 1:b]")
		s.expect(s.fetchOffset("g", "t"), "1")
	})
}

func TestBrokerThatMissedTheExchangeFollowsIt(t *testing.T) {
	withStuckRollback(t, func(s *site, _ change, repair func()) {
		s.Brokers[2].Kill()
		repair()
		s.produce("t", "c")
		s.Brokers[2].Start()
		time.Sleep(time.Minute)
		s.connect()
		s.expect(len(must(s.adm.ListTopics(s.t.Context(), "t"))["t"].Partitions[0].ISR), "3")
		s.expect(s.read("t"), "[0:a 1:b 2:c]")
		s.expect(s.listCauses(), "[]")
	})
}

func TestReplacementSparesATopicCreatedMeanwhile(t *testing.T) {
	withStuckRollback(t, func(s *site, _ change, repair func()) {
		s.deleteTopic("t")
		s.CreateTopic("t", 1)
		s.produce("t", "other")
		repair()
		s.expect(s.read("t"), "[0:other]")
		s.expectText(s.status().Restores[0].Problems, "deleted and created again during its restore")
		s.expect([]any{s.status().Restores[0].State, s.listCauses()}, "[failed [restore-failing]]")
		s.expect(s.readCopy("t", 0), "[0:a 1:b 2:bad]") // Another restore does not wait.
		check(s.cancel("t"))
		s.expect(s.read("t"), "[0:other]")
	})
}

func TestTopicsOfOneRequestAreExchangedTogether(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("damaged", 1)
		s.produce("damaged", "a")
		s.checkpoint()
		path := s.listObjects()[0]
		s.CreateTopic("intact", 1)
		s.produce("intact", "a")
		before := s.checkpoint()
		s.produce("intact", "bad")

		original := corruptObject(path)
		both := change{Topics: []string{"damaged", "intact"}, Replace: true, Checkpoint: before}
		s.do(both)
		check(s.cancel("damaged"))
		s.expect(s.status().Restores, "[]")
		s.do(both)
		time.Sleep(interval)
		s.expect(s.read("intact"), "[0:a 1:bad]")
		check(os.WriteFile(path, original, 0o600))
		time.Sleep(time.Minute)
		s.expect(s.read("intact"), "[0:a]")
	}, rareCheckpoints)
}

// limitVersions also keeps topic IDs from a client, which would otherwise notice an exchange by itself.
func limitVersions(endTxn, produce int16) kgo.Opt {
	versions := kversion.Stable()
	for key, version := range map[kmsg.Key]int16{kmsg.EndTxn: endTxn, kmsg.Produce: produce, kmsg.Metadata: 9} {
		versions.SetMaxKeyVersion(key.Int16(), version)
	}
	return kgo.MaxVersions(versions)
}

func TestTransactionThatSpansAnExchangeCannotCommit(t *testing.T) {
	for want, versions := range map[error]kgo.Opt{kerr.TransactionAbortable: limitVersions(5, 12), kerr.UnknownProducerID: limitVersions(3, 10)} {
		withStuckRollback(t, func(s *site, _ change, repair func()) {
			replaced := s.findTopicID("t")
			s.CreateTopic("other", 1)
			unaffected := s.beginTransaction("other", "unaffected")
			cl := s.newClient(kgo.TransactionalID("spanning"), kgo.TransactionTimeout(10*time.Minute), versions)
			check(cl.BeginTransaction())
			s.send(cl, "t", "debit")
			repair()

			s.send(cl, "other", "credit")
			s.expectText(cl.EndTransaction(s.t.Context(), kgo.TryCommit), want.Error())
			s.abort(cl)
			check(unaffected.EndTransaction(s.t.Context(), kgo.TryCommit))
			time.Sleep(time.Second) // The marker is written.
			s.commit(cl, "other", "next")
			s.expect(s.read("other"), "[0:unaffected 4:next]")
			s.expect(s.readCopy(replaced.String(), 0), "[0:a 1:b 2:bad]")
		})
	}
}

// Before transaction version 2, a producer's sequence continues after a transaction, whose marker is all that the restored topic has of it.
func TestProducerContinuesItsSequenceAfterAnExchange(t *testing.T) {
	withStuckRollback(t, func(s *site, _ change, repair func()) {
		cl := s.newClient(kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute), limitVersions(3, 10))
		check(cl.BeginTransaction())
		s.send(cl, "t", "aborted")
		repair()
		s.abort(cl)
		time.Sleep(time.Second)
		s.commit(cl, "t", "next")
		s.expect(s.read("t"), "[0:a 1:b 3:next]")
	})
}

// Each rollback that the plan accepts must leave room for the replaced topic, which here waits for an open transaction.
func TestReplacementDoesNotDisplaceTheReplacedTopic(t *testing.T) {
	for count, fits := range map[int]bool{650: true, 760: false} {
		withSite(t, 1, func(s *site) {
			s.CreateTopic("t", 1)
			s.expect(s.fill("t", count, time.Minute), fmt.Sprint(count))
			rollback := change{Topics: []string{"t"}, Replace: true, Checkpoint: s.checkpoint()}
			if !fits {
				s.expect(s.plan(change{Topics: []string{"t"}, NewName: "copy"}).Blockers, "[]")
				s.expectText(s.plan(rollback).Blockers, "does not fit")
				return
			}
			s.beginTransaction("t", "open")
			s.do(rollback)
			time.Sleep(2 * time.Minute)
			s.expect(s.listPending(), "[t:replaced]")
		}, rareCheckpoints, jockotest.Config("log.dir.capacity.bytes", fmt.Sprint(smallDisk)))
	}
}

func TestRepeatedRollbackByAgeDiscardsNothing(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1)
		s.produce("t", "good")
		time.Sleep(time.Minute)
		s.produce("t", "bad")
		rollBack := func() *protocol.RestoreTopicsResponse {
			return must(s.try(change{Topics: []string{"t"}, Replace: true, IsAtRelative: true, AtMs: time.Now().Add(-30 * time.Second).UnixMilli()}))
		}
		s.finish(rollBack().Blockers)
		s.produce("t", "new")
		s.expect(rollBack().Topics[0].State, "restored")
		time.Sleep(time.Minute) // The age now selects a checkpoint of the restored topic.
		s.produce("t", "newer")
		s.expectText(rollBack().Blockers, "--discard")
		s.expect(s.read("t"), "[0:good 1:new 2:newer]")
	})
}

func TestReplacementDoesNotDiscardALargerTopicUnasked(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.produceAndCreate("t", "test")
		s.deleteTopic("t")
		s.produceAndCreate("t", "a b c d e f g h")
		blockers := s.plan(change{Topics: []string{"t"}, Replace: true}).Blockers
		s.expectText(blockers, "smaller than the existing topic")
		s.expectText(blockers, "--discard "+s.findTopicID("t").String())
		s.expectText(s.plan(change{Topics: []string{"t"}, Replace: true, DiscardedIds: []protocol.UUID{{1}}}).Blockers, "does not have the ID")
	}, rareCheckpoints)
}

// A producer has created the deleted topic again, an undo has replaced that one, and a bad write follows before the next checkpoint.
func TestTimeAfterAnUndoNeverSelectsTheReplacedTopic(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.CreateTopic("t", 1)
		s.produce("t", "a b")
		s.deleteTopic("t")
		s.produceAndCreate("t", "junk")
		s.checkpoint()
		s.do(change{Topics: []string{"t"}, Replace: true})
		time.Sleep(5 * time.Second)
		beforeBadWrite := time.Now().UnixMilli()
		s.produce("t", "bad")

		s.do(change{Topics: []string{"t"}, Replace: true, AtMs: beforeBadWrite})
		s.expect(s.read("t"), "[0:a 1:b]")
	}, rareCheckpoints)
}

func TestListingMarksRestoredAndReplacedTopics(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.checkpoint()
		s.produceAndCreate("t", "a b")
		s.deleteTopic("t")
		s.produceAndCreate("t", "junk")
		s.do(change{Topics: []string{"t"}, Replace: true})
		var listed []string
		for _, t := range s.list().Topics {
			listed = append(listed, fmt.Sprint(t.Offsets, t.WasReplaced, t.RestoredAs))
		}
		s.expect(listed, "[1 true [] 2 false [t]]")
	}, rareCheckpoints)
}
