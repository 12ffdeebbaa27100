package tenant

import (
	"testing"
	"testing/synctest"
	"time"
)

type testDisk struct{ spare int64 }

func (d *testDisk) SpareBytes() int64 { return d.spare }

func TestWriteDebtEndsWithFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewLedger(1<<20, nil).Account("User:bob")
		full, empty := &testDisk{1}, &testDisk{100 << 30}
		write := func(bytes int, d *testDisk) error { return a.AdmitWrite(bytes, WriteRate(d.spare), d) }
		if err := write(200<<10, full); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Second)
		if write(1, empty) == nil || write(1, full) == nil {
			t.Error("the debt ended while the disk was full")
		}
		full.spare = 4 << 10 * 1800 // the remaining 100 KiB take 25 s
		if err := write(1, empty); err != nil {
			t.Errorf("after space was freed: %v", err)
		}
		if delay := a.CountWrite(28<<10, WriteRate(full.spare), full); delay.Round(time.Millisecond) != 2*time.Second {
			t.Errorf("7 s of further writes are delayed by %v", delay)
		}
		full.spare = 1
		if err := write(1, empty); err != nil {
			t.Errorf("a disk that filled up made earlier writes cost more: %v", err)
		}
	})
}
