package console

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// follower follows a live tail as the browser does, and keeps everything.
type follower struct {
	*recordsFixture
	query tailQuery
	rows  []recordView
	gaps  []records.Gap
}

func (f *recordsFixture) follow(selection recordSelection) *follower {
	selection.Topic = "t"
	tail := &follower{recordsFixture: f, query: tailQuery{recordSelection: selection}}
	tail.step()
	return tail
}

func (f *follower) step() (step tailStep) {
	f.t.Helper()
	f.check(json.Unmarshal(f.post("records/tail", f.query).Body.Bytes(), &step))
	f.query.Cursor = step.Cursor
	for _, marker := range step.Markers {
		for i, row := range f.rows {
			isUndecided := row.Transaction == records.TransactionOpen || row.Transaction == records.TransactionUnknown
			if isUndecided && row.Partition == marker.Partition && row.ProducerID == marker.ProducerID && row.Offset < marker.Offset {
				f.rows[i].Transaction = marker.Outcome
			}
		}
	}
	f.rows = append(f.rows, step.Records...)
	f.gaps = append(f.gaps, step.Gaps...)
	return step
}

func (f *follower) catchUp() {
	f.t.Helper()
	for steps := 0; f.step().Unread > 0; steps++ {
		if steps == 1000 {
			f.t.Fatal("the tail does not catch up")
		}
	}
}

// expect checks the rows and the gaps since the last call.
func (f *follower) expect(rows string, gaps ...records.Gap) {
	f.t.Helper()
	if got := summarize(f.rows); got != rows || !slices.Equal(f.gaps, gaps) {
		f.t.Errorf("got %q and %+v, want %q and %+v", got, f.gaps, rows, gaps)
	}
	f.rows = nil
	f.gaps = nil
}

// Whatever happens between its steps, a tail returns each acknowledged record once and in order, or counts it in a gap.
func TestTailMatchesLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 2, Options{})
		admin := kadm.NewClient(f.producer)
		all := f.follow(recordSelection{})
		filtered := f.follow(recordSelection{Filter: "value.n < 10"})
		random := rand.New(rand.NewPCG(1, 2))
		partitions := int32(2)
		var ledger []*kgo.Record
		writeBurst := func() {
			var burst []*kgo.Record
			for range []int{1, 30, 3 * tailRecords}[random.IntN(3)] {
				burst = append(burst, textRecord(random.Int32N(partitions), fmt.Sprintf(`{"n":%d}`, random.IntN(100))))
			}
			f.produce(burst...)
			ledger = append(ledger, burst...)
		}
		for round := range tier.Size(12, 40) {
			writeBurst()
			switch round % 6 {
			case 2:
				last := ledger[len(ledger)-1]
				_, err := admin.DeleteRecords(t.Context(), kadm.Offsets{"t": {last.Partition: {Topic: "t", Partition: last.Partition, At: last.Offset + 1}}})
				f.check(err)
			case 3:
				_, err := admin.CreatePartitions(t.Context(), 1, "t")
				f.check(err)
				partitions++
				f.producer = f.newClient()
				writeBurst()
			}
			for _, tail := range []*follower{all, filtered} {
				tail.query.Skip = round%6 == 4
				tail.step()
				tail.query.Skip = false
			}
		}
		writeBurst()
		all.catchUp()
		filtered.catchUp()
		all.compareWithLedger(ledger, func(*kgo.Record) bool { return true })
		filtered.compareWithLedger(ledger, func(r *kgo.Record) bool { return len(r.Value) == len(`{"n":9}`) })
		for _, reason := range []records.GapReason{records.GapDeleted, records.GapSkipped} {
			if !slices.ContainsFunc(all.gaps, func(gap records.Gap) bool { return gap.Reason == reason }) {
				t.Errorf("no gap is %s", reason)
			}
		}
	})
}

func (f *follower) compareWithLedger(ledger []*kgo.Record, matches func(*kgo.Record) bool) {
	f.t.Helper()
	rows := map[int32][]recordView{}
	for _, row := range f.rows {
		rows[row.Partition] = append(rows[row.Partition], row)
	}
	uncounted := int64(0)
	for _, gap := range f.gaps {
		uncounted += gap.Count
	}
	for _, r := range ledger {
		covers := func(gap records.Gap) bool {
			return gap.Partition == r.Partition && gap.From <= r.Offset && r.Offset < gap.To
		}
		switch next := rows[r.Partition]; {
		case slices.ContainsFunc(f.gaps, covers):
			uncounted--
		case !matches(r):
		case len(next) == 0 || next[0].Offset != r.Offset || next[0].Value.Text != string(r.Value):
			f.t.Fatalf("partition %d lacks offset %d; its next row is %q", r.Partition, r.Offset, summarize(next[:min(len(next), 1)]))
		default:
			rows[r.Partition] = next[1:]
		}
	}
	for partition, surplus := range rows {
		if len(surplus) > 0 {
			f.t.Errorf("partition %d has %d rows too many", partition, len(surplus))
		}
	}
	if uncounted != 0 {
		f.t.Errorf("the gaps count %d records too many", uncounted)
	}
}

func TestTailReportsOutcomesOfTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 1, Options{})
		tail := f.follow(recordSelection{Committed: new(false)})
		committed := f.follow(recordSelection{})
		endFirst := f.beginTransaction("first", textRecord(0, "a"))
		endSecond := f.beginTransaction("second", textRecord(0, "b"))
		tail.step()
		committed.step()
		if got := summarize(tail.rows); got != "0 open a, 1 open b" {
			t.Errorf("got %s", got)
		}
		endFirst(kgo.TryAbort)
		endSecond(kgo.TryCommit)
		f.beginTransaction("first", textRecord(0, "c"))(kgo.TryCommit)
		tail.step()
		tail.expect("0 aborted a, 1 committed b, 4 committed c")
		committed.step()
		committed.expect("1 committed b, 4 committed c")
	})
}

func TestTailReportsCompactionAndRecreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t)
		b.CreateTopic("t", 1, jockotest.TopicConfig("cleanup.policy", "compact"), jockotest.TopicConfig("segment.ms", "1000"),
			jockotest.TopicConfig("min.cleanable.dirty.ratio", "0"))
		f := newRecordsFixture(t, []string{b.Addr()}, kgo.Dialer(b.Dial), Options{})
		tail := f.follow(recordSelection{})
		for _, key := range []string{"a", "b", "c", "b", "d", "c", "e"} {
			f.produce(&kgo.Record{Key: []byte(key), Value: []byte(key)})
			time.Sleep(2 * time.Second)
		}
		time.Sleep(time.Minute)
		tail.step()
		tail.expect("0 a, 3 b, 4 d, 5 c, 6 e", records.Gap{Reason: records.GapCompacted, From: 1, To: 3, Count: 2})

		f.post("topics/delete", map[string]string{"topic": "t"})
		b.CreateTopic("t", 1)
		f.producer = f.newClient()
		f.produce(textRecord(0, "new"))
		if !tail.step().Recreated {
			t.Error("the new topic is not reported")
		}
		tail.expect("0 new")
	})
}

// A tail keeps its position in a partition that is down, and says so if it never had one.
func TestTailOutlastsUnavailablePartition(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		f, cluster := startThreePartitions(t)
		early := f.follow(recordSelection{})
		early.expect("0 a, 0 a, 0 a")
		f.produce(textRecord(0, "b"), textRecord(1, "b"), textRecord(2, "b"))
		cluster.Brokers[2].Kill()
		late := f.follow(recordSelection{Filter: "value = c"})
		step := early.step()
		early.expect("1 b, 1 b")
		if len(step.Unavailable) != 1 {
			t.Fatalf("got %+v", step)
		}
		cluster.Brokers[2].Start()
		time.Sleep(30 * time.Second)
		early.step()
		early.expect("1 b")
		late.step()
		late.expect("", records.Gap{Partition: step.Unavailable[0].Partitions[0], Reason: records.GapUnavailable, To: 2, Count: 2})
	})
}

// After an unclean election, the log has grown past the tail's position with other records.
func TestTailReportsTruncation(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		cluster := jockotest.StartCluster(t, 3)
		cluster.CreateTopic("t", 1, jockotest.ReplicationFactor(2), jockotest.TopicConfig("min.insync.replicas", "1"),
			jockotest.TopicConfig("unclean.leader.election.enable", "true"))
		f := newRecordsFixture(t, cluster.Addrs(), kgo.Dialer(cluster.Dial), Options{})
		topics, err := kadm.NewClient(f.producer).ListTopics(t.Context(), "t")
		f.check(err)
		replicas := topics["t"].Partitions[0].Replicas
		leader := cluster.Brokers[replicas[0]-1]
		follower := cluster.Brokers[replicas[1]-1]

		f.produce(textRecord(0, "kept"))
		follower.Stop()
		time.Sleep(time.Minute)
		f.produce(textRecord(0, "lost"))
		tail := f.follow(recordSelection{})
		tail.expect("0 kept, 1 lost")
		leader.Kill()
		follower.Start()
		time.Sleep(6 * time.Minute) // unclean elections are periodic
		f.producer = f.newClient()
		f.produce(textRecord(0, "x"), textRecord(0, "y"))
		tail.step()
		tail.expect("1 x, 2 y", records.Gap{Reason: records.GapTruncated, From: 1, To: 2, Count: 1})
	})
}

func TestWaitEndsWithARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startRecordsFixture(t, 2, Options{})
		f.produce(textRecord(1, "old"))
		tail := f.follow(recordSelection{})
		began := time.Now()
		f.post("records/wait", tail.query)
		if took := time.Since(began); took < maxWaitTime || took > maxWaitTime+time.Second {
			t.Errorf("without a record, the wait took %v", took)
		}
		began = time.Now()
		time.AfterFunc(time.Second, func() { f.producer.Produce(t.Context(), textRecord(1, "new"), nil) })
		f.post("records/wait", tail.query)
		if took := time.Since(began); took < time.Second || took > time.Second+2*minTailInterval {
			t.Errorf("with a record after one second, the wait took %v", took)
		}
	})
}

// Waiting tails take none of the slots of other calls, one user has only a few, and they end with their session.
func TestWaitsAreLimitedAndRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := jockotest.Start(t, jockotest.User("alice", "secret"), jockotest.User("bob", "secret"))
		b.CreateTopic("t", 1)
		c := newConsole(t, b.Addr(), Options{Mechanisms: []string{"SCRAM-SHA-256"}, Client: []kgo.Opt{kgo.Dialer(b.Dial)}})
		alice := logInAs(c, "SCRAM-SHA-256", "alice", "secret")
		bob := logInAs(c, "SCRAM-SHA-256", "bob", "secret")
		var first tailStep
		if err := json.Unmarshal(send(c, "POST /api/records/tail", `{"topic":"t"}`, "Cookie", bob).Body.Bytes(), &first); err != nil {
			t.Fatal(err)
		}
		query := fmt.Sprintf(`{"topic":"t","cursor":%q}`, first.Cursor)
		var alicesWaits, bobsWait sync.WaitGroup
		wait := func(cookie string) {
			expect(t, send(c, "POST /api/records/wait", query, "Cookie", cookie), http.StatusUnauthorized, "")
		}
		for range maxUserTails {
			alicesWaits.Go(func() { wait(alice) })
		}
		synctest.Wait()
		expect(t, send(c, "POST /api/records/wait", query, "Cookie", alice), http.StatusServiceUnavailable, "busy")
		bobsWait.Go(func() { wait(bob) })
		synctest.Wait()
		if c.requests.used+c.classes[pageScan].slots.used+c.classes[tailScan].slots.used > 0 {
			t.Fatal("a wait holds a shared slot")
		}

		began := time.Now()
		expect(t, send(c, "POST /api/users/set", `{"user":"bob"}`, "Cookie", alice), 200, "password")
		bobsWait.Wait()
		expect(t, send(c, "POST /api/logout", "{}", "Cookie", alice), 200, "")
		alicesWaits.Wait()
		if took := time.Since(began); took > time.Second {
			t.Errorf("the waits outlived their sessions by %v", took)
		}
	})
}
