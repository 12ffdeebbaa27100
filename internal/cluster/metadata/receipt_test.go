package metadata

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestOldestReceiptsAreForgotten(t *testing.T) {
	const fitting = 4
	s := NewStore()
	for i := range byte(fitting + 1) {
		response := make([]byte, maxReceiptBytes/fitting-receiptOverheadBytes)
		s.AddReceipts(uint64(i), []Receipt{{RequestID: protocol.UUID{i}, Response: response}})
	}
	for i := range byte(fitting + 1) {
		receipt, found := s.Receipt(protocol.UUID{i})
		if isOldest := i == 0; found == isOldest || found && receipt.Index != uint64(i) {
			t.Errorf("receipt %d: got found=%v at index %d", i, found, receipt.Index)
		}
	}
}
