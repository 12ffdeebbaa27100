package group

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// TestScriptsAfterCompaction checks that each script's log loads the same state after compaction up to any point.
func TestScriptsAfterCompaction(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T, file *script.Script) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			defer func() { r.stop() }()
			for _, b := range file.Blocks {
				for _, line := range b.Lines {
					r.run(line)
				}
			}
			r.log.Release()
			r.checkCompaction(rand.New(rand.NewPCG(0, 0)))
		})
	})
}

// TestRandomHistoriesAfterCompaction does the same for histories in which one ID passes through all kinds of group.
// Kafka failed to load such logs in KAFKA-19862, KAFKA-20254 and KAFKA-21117.
func TestRandomHistoriesAfterCompaction(t *testing.T) {
	kinds := [][]string{
		{"join g client=a version=3", "commit g x:0=1", "commit g x:1=2"},
		{
			"hb g member=a full topics=x", "hb g member=b full topics=x,y instance=i", "hb g member=b epoch=-2 instance=i",
			"hb g member=c full regex=x instance=i", "hb g member=a epoch=-1",
		},
		{
			"share-hb g member=a topics=x", "share-hb g member=b topics=x,y", "share-hb g member=a epoch=-1",
			"alter-share g y 0 1", "delete-share g x",
		},
		{
			"streams-hb g member=a topology=x,+y", "streams-hb g member=b topology=x,+y instance=i",
			"streams-hb g member=b epoch=-2 instance=i", "streams-hb g member=c topology=x,+y instance=i",
			"streams-hb g member=a epoch=-1", "streams-hb g member=d topology=y",
		},
	}
	for seed := range uint64(30) {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			rnd := rand.New(rand.NewPCG(seed, 4))
			defer func() { r.stop() }()
			history := []string{"config group.streams.num.standby.replicas=1", "topic x 2", "topic y 2"}
			for phase := range 5 {
				if phase > 0 { // let the members expire, and perhaps delete the group
					history = append(history, "advance 10m", []string{"delete-group g", "commit g y:0=3"}[rnd.IntN(2)])
				}
				lines := kinds[rnd.IntN(len(kinds))]
				for range 1 + rnd.IntN(6) {
					history = append(history, lines[rnd.IntN(len(lines))], "advance 4s")
				}
			}
			for _, line := range history {
				r.run(line)
			}
			r.checkCompaction(rnd)
			if t.Failed() {
				t.Fatalf("seed %d:\n%s", seed, strings.Join(history, "\n"))
			}
		})
	}
}

// loggedRecord is a record or transaction marker of the rig's log.
type loggedRecord struct {
	at         coordinator.Position
	id         string // the encoded key
	key, value protocol.Record
	marker     *record.Marker
}

func (r *rig) readLog() (log []loggedRecord) {
	for _, b := range r.log.Batches() {
		at := coordinator.Position{Offset: record.Offset(len(log)), ProducerID: b.ProducerID()}
		if m, ok, _ := record.ReadMarker(b); ok {
			log = append(log, loggedRecord{at: at, marker: &m})
			continue
		}
		rd := record.Read(b, record.Limits{})
		for ; rd.Next(); at.Offset++ {
			key, value, err := decodeRecord(rd.Record())
			if err != nil {
				r.t.Fatal(err)
			}
			log = append(log, loggedRecord{at: at, id: string(rd.Record().Key), key: key, value: value})
		}
		rd.Close()
	}
	return log
}

// compact keeps only the last record of each key in log[from:to]. from is above 0 for a load that read the start of
// the log before it was compacted. Keys that are used in transactions are left alone.
func compact(log []loggedRecord, from, to int, dropTombstones bool) (kept []loggedRecord) {
	last, transactional := make(map[string]int), map[string]bool{"": true}
	for i, rec := range log {
		if i < to {
			last[rec.id] = i
		}
		if rec.at.ProducerID >= 0 {
			transactional[rec.id] = true
		}
	}
	for i, rec := range log {
		if i < from || i >= to || transactional[rec.id] || last[rec.id] == i && (rec.value != nil || !dropTombstones) {
			kept = append(kept, rec)
		}
	}
	return kept
}

// checkCompaction compares the state of the full log with that of the log compacted up to each record. It leaves the
// rig without timers.
func (r *rig) checkCompaction(rnd *rand.Rand) {
	log, sh := r.readLog(), r.shard()
	load := func(records []loggedRecord) string {
		m := newStateMachine(sh, r.c.options)
		for _, rec := range records {
			if rec.marker != nil {
				m.EndTxn(rec.at, rec.marker.Type == record.Commit)
			} else {
				m.Replay(rec.at, rec.key, rec.value)
			}
		}
		return persistentState(m)
	}
	_, err := coordinator.Read(r.t.Context(), sh, func() bool {
		want := load(log)
		for to := 1; to <= len(log); to++ {
			for _, from := range []int{-1, 0, rnd.IntN(to), rnd.IntN(to)} { // -1 also drops tombstones
				if got := load(compact(log, from, to, from < 0)); got != want {
					r.t.Errorf("compacted from %d to %d\n---- want\n%s\n---- got\n%s", from, to, want, got)
					return false
				}
			}
		}
		return true
	})
	if err != nil {
		r.t.Error(err)
	}
}

// persistentState prints the groups and their indexes. It omits a classic group that has neither a record nor offsets.
func persistentState(m *StateMachine) string {
	indexes := make(map[string]string)
	for id, g := range m.groups {
		switch g := g.(type) {
		case *classicGroup:
			if g.typ == "" && len(m.offsets.all(id)) == 0 {
				delete(m.groups, id)
			}
		case *consumerGroup:
			indexes[id] = fmt.Sprint(g.metadataHash, g.assignedAt, g.instances, g.target, g.topics, g.regexes, g.votes, g.protocols)
		case *shareGroup:
			indexes[id] = fmt.Sprint(g.metadataHash, g.assignedAt, g.target, g.topics)
		case *streamsGroup:
			indexes[id] = fmt.Sprint(g.metadata, g.assignedAt, g.instances, g.target)
		}
	}
	return fmt.Sprint(strings.Join(stateOf(m, ""), "\n"), "\n", indexes, checkOwners(nil, m), checkTaskOwners(nil, m))
}
