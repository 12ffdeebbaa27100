package chaos

import (
	"encoding/binary"
	"fmt"
)

// A Transfer is an input record that moves money between two accounts. The consume-transform-produce clients write a
// debit and a credit for each transfer to two topics, and a receipt for each transaction to a third. All of a
// transfer's values derive from its number.
type Transfer struct {
	Number int64
}

// Accounts is the number of accounts. It is prime so that debits and credits are uncorrelated.
const Accounts = 997

func (t Transfer) from() uint32  { return uint32(t.Number % Accounts) }
func (t Transfer) to() uint32    { return uint32((t.Number*7 + 3) % Accounts) }
func (t Transfer) amount() int64 { return 1 + t.Number*31%1000 }

// Input is the record's value in the input topic.
func (t Transfer) Input() []byte { return binary.BigEndian.AppendUint64(nil, uint64(t.Number)) }

func readTransfer(b []byte) (Transfer, error) {
	if len(b) != 8 {
		return Transfer{}, fmt.Errorf("an input of %d bytes", len(b))
	}
	return Transfer{int64(binary.BigEndian.Uint64(b))}, nil
}

// TxnID identifies a transaction: the client process's run in the high 32 bits and a sequence number in the low 32
// bits.
type TxnID int64

// NewTxnID names a transaction by a process's run and its number there.
func NewTxnID(run int32, number int32) TxnID { return TxnID(int64(run)<<32 | int64(number)) }

func (t TxnID) String() string { return fmt.Sprintf("%d/%d", int64(t)>>32, int32(t)) }

// Entry is a debit (negative) or a credit of one transfer, written by one transaction.
type Entry struct {
	Transfer
	Txn     TxnID
	Account uint32
	Amount  int64
}

func (t Transfer) Debit(txn TxnID) Entry  { return Entry{t, txn, t.from(), -t.amount()} }
func (t Transfer) Credit(txn TxnID) Entry { return Entry{t, txn, t.to(), t.amount()} }

func (e Entry) value() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(e.Number))
	b = binary.BigEndian.AppendUint64(b, uint64(e.Txn))
	b = binary.BigEndian.AppendUint32(b, e.Account)
	return binary.BigEndian.AppendUint64(b, uint64(e.Amount))
}

// ReadEntry is the reverse of Entry.value. It fails if b has the wrong length.
func ReadEntry(b []byte) (Entry, error) {
	if len(b) != 28 {
		return Entry{}, fmt.Errorf("an entry of %d bytes", len(b))
	}
	return Entry{
		Transfer{int64(binary.BigEndian.Uint64(b))},
		TxnID(binary.BigEndian.Uint64(b[8:])),
		binary.BigEndian.Uint32(b[16:]), int64(binary.BigEndian.Uint64(b[20:])),
	}, nil
}

// Receipt says how many entries a transaction wrote to each partition of the two topics of entries.
type Receipt struct {
	Txn    TxnID
	Counts []int32 // debits of partition 0, 1, ..., then credits
}

func (r Receipt) value() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(r.Txn))
	for _, n := range r.Counts {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	}
	return b
}

// ReadReceipt is the reverse of Receipt.value. It fails if b has the wrong length.
func ReadReceipt(b []byte) (Receipt, error) {
	if len(b) < 8 || len(b)%4 != 0 {
		return Receipt{}, fmt.Errorf("a receipt of %d bytes", len(b))
	}
	r := Receipt{Txn: TxnID(binary.BigEndian.Uint64(b))}
	for b = b[8:]; len(b) > 0; b = b[4:] {
		r.Counts = append(r.Counts, int32(binary.BigEndian.Uint32(b)))
	}
	return r, nil
}
