package commitlog

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/tenant"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// A transactional producer is verified once per transaction. Its charge must follow its state, not its history.
func TestUsedVerificationsAreReleased(t *testing.T) {
	opt := testOptions("/data")
	d := openDirs(t, vfs.NewVolatile(), opt)
	defer d.Close()
	l, owner := createLog(t, d, "orders", opt.Config), tenant.NewLedger(1<<20, nil).Account("User:alice")
	for sequence := range int32(100) {
		verified := l.BeginVerification(1, 0, sequence, false, owner)
		// Without an owner, as a coordinator appends offsets.
		if _, err := l.AppendLeader(txnBatch(1, sequence, 1, 0), 0, AppendOptions{Verified: verified}); err != nil {
			t.Fatal(err)
		}
	}
	if charged := owner.State(); charged == 0 || charged > 4*producerCost {
		t.Errorf("one producer is charged %d bytes", charged)
	}
}
