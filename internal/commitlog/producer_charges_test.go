package commitlog

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/tenant"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// A transactional producer is verified once per transaction. Its charge must follow its state, not its history.
func TestUsedVerificationsAreReleased(t *testing.T) {
	opt := testOptions("/data")
	d := openDirs(t, vfs.NewVolatile(), opt)
	defer d.Close()
	l, writer := createLog(t, d, "orders", opt.Config), tenant.NewLedger(1<<20, nil).Account("User:alice")
	for sequence := range int32(100) {
		verified := l.BeginVerification(1, 0, sequence, false, writer)
		// Without a writer, as a coordinator appends offsets.
		if _, err := l.AppendLeader(txnBatch(1, sequence, 1, 0), 0, AppendOptions{Verified: verified}); err != nil {
			t.Fatal(err)
		}
	}
	if charged := writer.State(); charged == 0 || charged > 4*producerCost {
		t.Errorf("one producer is charged %d bytes", charged)
	}
}

func TestMarkersCannotAddUnboundedProducers(t *testing.T) {
	opt := testOptions("/data")
	d := openDirs(t, vfs.NewVolatile(), opt)
	defer d.Close()
	l, writer := createLog(t, d, "orders", opt.Config), tenant.NewLedger(1<<20, nil).Account("User:alice")
	const last = 200
	for id := range record.ProducerID(last + 1) {
		endTxn(t, l, id, record.Abort, 0)
		if id > 0 {
			continue
		}
		if _, err := l.AppendLeader(txnBatch(id, 0, 1, 0), 0, AppendOptions{Writer: writer}); err != nil {
			t.Fatal(err)
		}
	}
	if charged := writer.State(); charged != producerCost {
		t.Errorf("a producer that wrote after its marker is charged %d bytes", charged)
	}
	if n := len(l.producers.byID); n > 33 || l.producers.find(0) == nil || l.producers.find(last) == nil {
		t.Errorf("%d producers remain, want the one that wrote and the newest 32", n)
	}
}
