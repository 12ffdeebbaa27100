package rpc

import (
	"crypto/x509"
	"testing"
	"time"
	"unsafe"
)

// afterSleep returns what time.Now returns after the machine has slept for d since before: only the wall clock has
// advanced. Package time cannot construct such a value.
func afterSleep(t *testing.T, before time.Time, d time.Duration) time.Time {
	type readings struct{ _, monotonic int64 }
	after := before.Add(d)
	(*readings)(unsafe.Pointer(&after)).monotonic -= int64(d)
	if after.Sub(before) != 0 || after.Round(0).Sub(before) != d {
		t.Fatal("the layout of time.Time has changed")
	}
	return after
}

func TestCertificateIsRenewedAfterSleep(t *testing.T) {
	now := time.Now()
	secrets, err := FromSecret([]byte("secret"), "node", func() time.Time { return now })
	if err != nil {
		t.Fatal(err)
	}
	for _, asleep := range []time.Duration{0, time.Hour, 60 * time.Hour} {
		now = afterSleep(t, now, asleep)
		presented, err := secrets.certificate()
		if err != nil {
			t.Fatal(err)
		}
		chain, err := x509.ParseCertificates(presented.Certificate[0])
		if err != nil {
			t.Fatal(err)
		}
		if err := secrets.verify(chain); err != nil {
			t.Errorf("after %v asleep: %v", asleep, err)
		}
	}
}
