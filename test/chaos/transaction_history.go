package chaos

import (
	"fmt"
	"slices"
)

// Transaction anomalies.
const (
	Torn       Anomaly = "torn"     // only part of a transaction is visible
	Aborted    Anomaly = "aborted"  // a record is visible whose transaction was aborted
	Unbalanced Anomaly = "unpaid"   // the sum of all accounts, or of one, is wrong
	Unstable   Anomaly = "unstable" // read_committed served something else the second time
	// Hanging means that a transaction outlived its timeout plus the expiration check interval.
	Hanging Anomaly = "hanging"
)

// The topics of entries, as indexes.
const (
	Debits = iota
	Credits
	Sides
)

// TransactionHistory checks exactly-once semantics. It compares the transaction outcomes that clients report with
// the records served under read_committed.
type TransactionHistory struct {
	transfers  int64
	partitions int // of each topic of entries

	// outcomes is true for committed transactions. A missing transaction may have ended either way.
	outcomes map[TxnID]bool

	timesSeen [Sides][]uint8 // times each transfer was seen
	balances  []int64
	seen      map[TxnID]*transactionParts
	found     []Violation
}

// transactionParts is what was seen of a transaction.
type transactionParts struct {
	counts  []int32
	receipt *Receipt
}

// NewTransactionHistory returns a history for the given number of transfers and of partitions per entry topic.
func NewTransactionHistory(transfers int64, partitions int) *TransactionHistory {
	b := &TransactionHistory{
		transfers: transfers, partitions: partitions, outcomes: map[TxnID]bool{},
		seen: map[TxnID]*transactionParts{}, balances: make([]int64, Accounts),
	}
	for s := range b.timesSeen {
		b.timesSeen[s] = make([]uint8, transfers)
	}
	return b
}

// limit reduces the number of transfers. Call it before adding entries.
func (b *TransactionHistory) limit(transfers int64) {
	b.transfers = transfers
	for s := range b.timesSeen {
		b.timesSeen[s] = b.timesSeen[s][:transfers]
	}
}

// Report adds a violation.
func (b *TransactionHistory) Report(kind Anomaly, format string, args ...any) {
	if len(b.found) < maxViolations {
		b.found = append(b.found, Violation{kind, fmt.Sprintf(format, args...)})
	}
}

// RecordOutcome records the transaction outcome that a client observed.
func (b *TransactionHistory) RecordOutcome(t TxnID, committed bool) { b.outcomes[t] = committed }

func (b *TransactionHistory) parts(t TxnID) *transactionParts {
	p := b.seen[t]
	if p == nil {
		p = &transactionParts{counts: make([]int32, Sides*b.partitions)}
		b.seen[t] = p
	}
	return p
}

// AddEntry records an entry read from a debit or credit partition.
func (b *TransactionHistory) AddEntry(side, partition int, e Entry) {
	want := e.Debit(e.Txn)
	if side == Credits {
		want = e.Credit(e.Txn)
	}
	switch {
	case e.Number < 0 || e.Number >= b.transfers:
		b.Report(Phantom, "transfer %d in transaction %v", e.Number, e.Txn)
		return
	case e != want:
		b.Report(Changed, "transfer %d in transaction %v is %+v", e.Number, e.Txn, e)
	}
	b.timesSeen[side][e.Number]++
	if b.timesSeen[side][e.Number] > 1 {
		b.Report(Duplicated, "transfer %d on side %d: %d times, last in transaction %v", e.Number,
			side, b.timesSeen[side][e.Number], e.Txn)
	}
	b.balances[e.Account%Accounts] += e.Amount
	b.parts(e.Txn).counts[side*b.partitions+partition]++
}

// AddReceipt records a receipt.
func (b *TransactionHistory) AddReceipt(r Receipt) {
	p := b.parts(r.Txn)
	if p.receipt != nil {
		b.Report(Duplicated, "the receipt of transaction %v", r.Txn)
	}
	p.receipt = &r
}

// Check returns the violations. Call it after all input is consumed and all records are added.
func (b *TransactionHistory) Check() []Violation {
	b.checkTransactions()
	b.checkTransfers()
	b.checkBalances()
	return b.found
}

func (b *TransactionHistory) checkTransactions() {
	for t, p := range b.seen {
		committed, known := b.outcomes[t]
		switch {
		case p.receipt == nil:
			b.Report(Torn, "transaction %v: %d entries and no receipt", t, p.counts)
		case !slices.Equal(p.counts, p.receipt.Counts):
			b.Report(Torn, "transaction %v: %d entries, but its receipt lists %d", t, p.counts,
				p.receipt.Counts)
		}
		if known && !committed {
			b.Report(Aborted, "transaction %v was aborted: %d entries", t, p.counts)
		}
	}
	for t, committed := range b.outcomes {
		if committed && b.seen[t] == nil {
			b.Report(Lost, "transaction %v was committed", t)
		}
	}
}

func (b *TransactionHistory) checkTransfers() {
	for side := range b.timesSeen {
		for n, times := range b.timesSeen[side] {
			if times == 0 {
				b.Report(Lost, "transfer %d on side %d", n, side)
			}
		}
	}
}

// checkBalances compares each account with what the input says: money is neither made nor lost.
func (b *TransactionHistory) checkBalances() {
	want := make([]int64, Accounts)
	for n := range b.transfers {
		t := Transfer{n}
		want[t.from()] -= t.amount()
		want[t.to()] += t.amount()
	}
	var sum int64
	for i, balance := range b.balances {
		sum += balance
		if balance != want[i] {
			b.Report(Unbalanced, "account %d has %d, not %d", i, balance, want[i])
		}
	}
	if sum != 0 {
		b.Report(Unbalanced, "all accounts together have %d", sum)
	}
}

// Committed counts the transactions seen.
func (b *TransactionHistory) Committed() int { return len(b.seen) }
