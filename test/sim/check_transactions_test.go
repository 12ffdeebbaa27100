package sim

import (
	"slices"
	"strconv"
	"sync"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
)

// transaction identifies a transaction. Its records have the producer as their key and the number as their value.
type transaction struct {
	producer string
	number   int64
}

// outcomes tracks the transaction outcomes that clients observed. All sources must agree: the coordinator, the group
// and every replica of every partition.
type outcomes struct {
	fail func(format string, args ...any)

	mu              sync.Mutex
	commitRequested map[transaction]bool // its producer has asked to commit it
	known           map[transaction]outcome
}

type outcome struct {
	committed bool
	source    string
}

func newOutcomes(fail func(string, ...any)) *outcomes {
	return &outcomes{fail: fail, commitRequested: map[transaction]bool{}, known: map[transaction]outcome{}}
}

func (o *outcomes) requestCommit(t transaction) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.commitRequested[t] = true
}

func (o *outcomes) observe(t transaction, committed bool, source string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch was, known := o.known[t]; {
	case committed && !o.commitRequested[t]:
		o.fail("%s shows transaction %v, whose commit was never requested", source, t)
	case !known:
		o.known[t] = outcome{committed, source}
	case was.committed != committed:
		o.fail("transaction %v: committed=%[3]v according to %[2]s, but %[5]v according to %[4]s", t, source, committed, was.source, was.committed)
	}
}

// lastCommitted returns the highest number of a producer's committed transactions, -1 if there is none.
func (o *outcomes) lastCommitted(producer string) int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	last := int64(-1)
	for t, got := range o.known {
		if t.producer == producer && got.committed {
			last = max(last, t.number)
		}
	}
	return last
}

// read processes a fetch response as a read_committed consumer does.
func (o *outcomes) read(f chaos.Fetched, source string) {
	aborting := map[record.ProducerID]bool{}
	for b, rest, err := record.Next(f.Records); err == nil; b, rest, err = record.Next(rest) {
		f.Aborted = slices.DeleteFunc(f.Aborted, func(a protocol.FetchResponseAbortedTransaction) bool {
			begun := a.FirstOffset <= int64(b.LastOffset())
			if begun {
				aborting[record.ProducerID(a.ProducerId)] = true
			}
			return begun
		})
		switch {
		case b.IsControl():
			delete(aborting, b.ProducerID())
		case b.IsTransactional():
			r := record.Read(b, record.Limits{})
			for r.Next() {
				n, _ := strconv.ParseInt(string(r.Record().Value), 10, 64) // the ledger compares the bytes
				o.observe(transaction{string(r.Record().Key), n}, !aborting[b.ProducerID()], source)
			}
			r.Close()
		}
	}
}
