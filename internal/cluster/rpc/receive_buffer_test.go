package rpc

import "testing"

func TestReceiveBuffer(t *testing.T) {
	var b receiveBuffer
	first := b.take(10<<20 + 100)
	first.Release()
	second := b.take(10<<20 + 5000)
	if second != first || len(second.Bytes()) != 10<<20+5000 {
		t.Errorf("a slightly larger response has another frame, or one of %d bytes", len(second.Bytes()))
	}

	// The second response is still referenced, as by an append to a slow disk.
	third := b.take(8 << 20)
	if third == second {
		t.Error("a frame that is in use was taken again")
	}
	second.Release()
	third.Release()

	b.releaseIfUnneeded()
	if b.frame != third {
		t.Error("the buffer was released although the last response has filled it")
	}
	b.take(100 << 10).Release()
	b.releaseIfUnneeded()
	if b.frame != nil {
		t.Error("a buffer of 8 MiB is kept for responses of 100 KiB")
	}
}
