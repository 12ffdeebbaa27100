package metadata

import (
	"sync"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Receipt shows that the controller has applied a request, and holds the response. It is committed in the same log
// entry as the request's records, so a broker that has lost the response in a failover finds it in its own copy of the
// log (decision 0081). Receipts are not part of the Image or of a snapshot.
type Receipt struct {
	RequestID protocol.UUID
	Response  []byte // encoded by package controller
	Index     uint64 // of the log entry; set by Store.AddReceipts
}

const (
	// maxReceiptBytes bounds the memory of a node's receipts. It holds those of about 25,000 ordinary requests, and a
	// receipt is needed only until the timeout of its request.
	maxReceiptBytes = 4 << 20
	// receiptOverheadBytes estimates the memory of a receipt, apart from its response.
	receiptOverheadBytes = 128
)

// recentReceipts holds the newest receipts that fit into maxReceiptBytes. The zero value is empty.
type recentReceipts struct {
	mu    sync.Mutex
	byID  map[protocol.UUID]Receipt
	order []protocol.UUID // the keys of byID, oldest first
	bytes int
}

// AddReceipts remembers the receipts of the log entry at index, and forgets the oldest ones if memory is short. Call it
// before Publish, so that a caller of WaitApplied finds them. It retains their responses.
func (s *Store) AddReceipts(index uint64, receipts []Receipt) {
	r := &s.receipts
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, receipt := range receipts {
		if r.byID == nil {
			r.byID = make(map[protocol.UUID]Receipt)
		}
		if _, isKnown := r.byID[receipt.RequestID]; isKnown {
			continue
		}
		receipt.Index = index
		r.byID[receipt.RequestID] = receipt
		r.order = append(r.order, receipt.RequestID)
		r.bytes += receiptOverheadBytes + len(receipt.Response)
	}
	for r.bytes > maxReceiptBytes {
		oldest := r.order[0]
		r.order = r.order[1:]
		r.bytes -= receiptOverheadBytes + len(r.byID[oldest].Response)
		delete(r.byID, oldest)
	}
}

// Receipt returns the receipt of a request. It is not found if the request has not been applied on this node, but also if
// the receipt was forgotten, or if this node received a snapshot instead of that log entry.
func (s *Store) Receipt(requestID protocol.UUID) (_ Receipt, found bool) {
	s.receipts.mu.Lock()
	defer s.receipts.mu.Unlock()
	receipt, found := s.receipts.byID[requestID]
	return receipt, found
}
