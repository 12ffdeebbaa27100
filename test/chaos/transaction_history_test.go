package chaos

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// outputRecord is what a consumer reads: an entry with its place, or a receipt.
type outputRecord struct {
	side, partition int
	entry           Entry
	receipt         *Receipt
}

// validTransactions returns the records of committed transactions covering all transfers, and the outcomes that the
// clients saw.
func validTransactions(transfers int64, partitions int,
	rnd *rand.Rand,
) (records []outputRecord, outcomes map[TxnID]bool) {
	outcomes = map[TxnID]bool{}
	number := int32(0)
	for n := int64(0); n < transfers; {
		t := NewTxnID(1, number)
		number++
		r := Receipt{Txn: t, Counts: make([]int32, Sides*partitions)}
		for end := min(transfers, n+1+rnd.Int64N(6)); n < end; n++ {
			for side, e := range []Entry{Transfer{n}.Debit(t), Transfer{n}.Credit(t)} {
				p := int(e.Account) % partitions
				records = append(records, outputRecord{side: side, partition: p, entry: e})
				r.Counts[side*partitions+p]++
			}
		}
		records = append(records, outputRecord{receipt: &r})
		if rnd.IntN(4) > 0 { // a client that is killed doesn't know
			outcomes[t] = true
		}
	}
	outcomes[NewTxnID(1, number)] = false // aborted, and not there
	return records, outcomes
}

func checkTransactions(transfers int64, partitions int, records []outputRecord,
	outcomes map[TxnID]bool,
) []Violation {
	b := NewTransactionHistory(transfers, partitions)
	for t, committed := range outcomes {
		b.RecordOutcome(t, committed)
	}
	for _, r := range records {
		if r.receipt != nil {
			b.AddReceipt(*r.receipt)
		} else {
			b.AddEntry(r.side, r.partition, r.entry)
		}
	}
	return b.Check()
}

// pickEntry returns the index of a random entry.
func pickEntry(records []outputRecord, rnd *rand.Rand) int {
	return pickRecord(records, rnd, func(p outputRecord) bool { return p.receipt == nil })
}

func pickReceipt(records []outputRecord, rnd *rand.Rand) int {
	return pickRecord(records, rnd, func(p outputRecord) bool { return p.receipt != nil })
}

func pickRecord(records []outputRecord, rnd *rand.Rand, wanted func(outputRecord) bool) int {
	for {
		if i := rnd.IntN(len(records)); wanted(records[i]) {
			return i
		}
	}
}

// inTransaction are the records of one transaction.
func inTransaction(t TxnID) func(outputRecord) bool {
	return func(p outputRecord) bool {
		return p.entry.Txn == t || p.receipt != nil && p.receipt.Txn == t
	}
}

func txnIDOf(p outputRecord) TxnID {
	if p.receipt != nil {
		return p.receipt.Txn
	}
	return p.entry.Txn
}

var transactionFaults = []struct {
	name    string
	kind    Anomaly
	corrupt func(records []outputRecord, outcomes map[TxnID]bool, rnd *rand.Rand) []outputRecord
}{
	{"an entry is duplicated", Duplicated, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		return append(r, r[pickEntry(r, rnd)])
	}},
	{"a transaction is duplicated", Duplicated, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		for _, p := range r {
			if inTransaction(txnIDOf(r[0]))(p) {
				r = append(r, p)
			}
		}
		return r
	}},
	{"a transfer is in two transactions", Duplicated, func(r []outputRecord, out map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		t := NewTxnID(2, 0)
		n := r[pickEntry(r, rnd)].entry.Number
		rc := Receipt{Txn: t, Counts: make([]int32, 4)}
		for side, e := range []Entry{Transfer{n}.Debit(t), Transfer{n}.Credit(t)} {
			p := int(e.Account) % 2
			r = append(r, outputRecord{side: side, partition: p, entry: e})
			rc.Counts[side*2+p]++
		}
		return append(r, outputRecord{receipt: &rc})
	}},
	{"an entry is lost", Lost, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		i := pickEntry(r, rnd)
		return slices.Delete(r, i, i+1)
	}},
	{"a transaction is lost", Lost, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		return slices.DeleteFunc(r, inTransaction(txnIDOf(r[rnd.IntN(len(r))])))
	}},
	{"a committed transaction without transfers is lost", Lost, func(r []outputRecord,
		out map[TxnID]bool,
		_ *rand.Rand,
	) []outputRecord {
		out[NewTxnID(3, 3)] = true
		return r
	}},
	{"an entry of a transaction is missing", Torn, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		i := pickEntry(r, rnd)
		return slices.Delete(r, i, i+1)
	}},
	{"a receipt is missing", Torn, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		i := pickReceipt(r, rnd)
		return slices.Delete(r, i, i+1)
	}},
	{"one partition of a transaction is missing", Torn, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		p := r[pickEntry(r, rnd)]
		return slices.DeleteFunc(r, func(q outputRecord) bool {
			return q.receipt == nil && q.entry.Txn == p.entry.Txn && q.side == p.side &&
				q.partition == p.partition
		})
	}},
	{"only the receipt is present", Torn, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		t := txnIDOf(r[rnd.IntN(len(r))])
		return slices.DeleteFunc(r, func(p outputRecord) bool {
			return p.receipt == nil && p.entry.Txn == t
		})
	}},
	{"an entry is in another partition", Torn, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		i := pickEntry(r, rnd)
		r[i].partition = 1 - r[i].partition
		return r
	}},
	{"an aborted transaction is visible", Aborted, func(r []outputRecord, out map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		out[txnIDOf(r[rnd.IntN(len(r))])] = false
		return r
	}},
	{"an amount changed", Changed, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		r[pickEntry(r, rnd)].entry.Amount++
		return r
	}},
	{"an amount changed: money was made", Unbalanced, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		r[pickEntry(r, rnd)].entry.Amount++
		return r
	}},
	{"an account changed", Unbalanced, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		i := pickEntry(r, rnd)
		r[i].entry.Account = (r[i].entry.Account + 1) % Accounts
		return r
	}},
	{"a transfer without an input record", Phantom, func(r []outputRecord, _ map[TxnID]bool,
		rnd *rand.Rand,
	) []outputRecord {
		i := pickEntry(r, rnd)
		r[i].entry = Transfer{1_000_000}.Debit(r[i].entry.Txn)
		return r
	}},
}

// TestTransactionHistoryFindsFaults checks that each injected anomaly is found and that valid transactions pass.
func TestTransactionHistoryFindsFaults(t *testing.T) {
	for _, s := range transactionFaults {
		t.Run(s.name, func(t *testing.T) {
			for seed := range uint64(60) {
				rnd := rand.New(rand.NewPCG(seed, 6))
				n := 5 + int64(seed)
				records, outcomes := validTransactions(n, 2, rnd)
				rnd.Shuffle(len(records), func(i, j int) {
					records[i], records[j] = records[j], records[i]
				})
				if p := checkTransactions(n, 2, records, outcomes); len(p) > 0 {
					t.Fatalf("seed %d: violations reported for valid transactions: %v", seed, p)
				}
				records = s.corrupt(records, outcomes, rnd)
				p := checkTransactions(n, 2, records, outcomes)
				if !slices.ContainsFunc(p, func(p Violation) bool { return p.Kind == s.kind }) {
					t.Fatalf("seed %d: injected violation was not detected, got %v", seed, p)
				}
			}
		})
	}
}
