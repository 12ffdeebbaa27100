package sim

import (
	"slices"
	"strconv"
	"sync"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/test/chaos"
)

// transaction names one. Its records have the producer as their key and the number as their value.
type transaction struct {
	producer string
	number   int64
}

// outcomes is what clients have learned about the ends of transactions. All witnesses have to agree: the coordinator,
// the group, and each replica of each partition.
type outcomes struct {
	fail func(format string, args ...any)

	mu     sync.Mutex
	wanted map[transaction]bool // its producer has asked to commit it
	known  map[transaction]outcome
}

type outcome struct {
	committed bool
	witness   string
}

func newOutcomes(fail func(string, ...any)) *outcomes {
	return &outcomes{fail: fail, wanted: map[transaction]bool{}, known: map[transaction]outcome{}}
}

func (o *outcomes) mayCommit(t transaction) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.wanted[t] = true
}

func (o *outcomes) learn(t transaction, committed bool, witness string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch was, known := o.known[t]; {
	case committed && !o.wanted[t]:
		o.fail("%s shows transaction %v, which nobody has committed", witness, t)
	case !known:
		o.known[t] = outcome{committed, witness}
	case was.committed != committed:
		o.fail("is transaction %v committed? %s says %v, and %s said %v", t, witness, committed, was.witness, was.committed)
	}
}

// lastCommitted returns the highest number of a producer's committed transactions, -1 if there is none.
func (o *outcomes) lastCommitted(producer string) int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	last := int64(-1)
	for t, is := range o.known {
		if t.producer == producer && is.committed {
			last = max(last, t.number)
		}
	}
	return last
}

// read does with the answer to a fetch what a consumer with read_committed does.
func (o *outcomes) read(f chaos.Fetched, witness string) {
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
				o.learn(transaction{string(r.Record().Key), n}, !aborting[b.ProducerID()], witness)
			}
			r.Close()
		}
	}
}
