package server

import (
	"testing"
	"time"
)

func TestTransferMonitor(t *testing.T) {
	const timeout = 10 * time.Second
	at := func(s float64) int64 { return int64(s*1e9) + 1 }
	var p transferMonitor
	if p.tooSlow(at(1000), timeout) {
		t.Error("reported too slow with no transfer in progress")
	}
	p.wait(at(100))
	p.wait(at(105)) // still the same transfer
	if p.tooSlow(at(110), timeout) || !p.tooSlow(at(110.1), timeout) {
		t.Error("no progress: want too slow after 10 s")
	}
	p.progress(at(109), 20*MinRate)
	if p.tooSlow(at(119), timeout) || !p.tooSlow(at(119.1), timeout) {
		t.Error("want too slow 10 s after the last progress")
	}
	p.progress(at(119), 1)
	if p.tooSlow(at(120), timeout) || !p.tooSlow(at(120.1), timeout) {
		t.Error("want too slow when the rate falls below MinRate")
	}
	startedAt := p.suspend()
	if p.tooSlow(at(500), timeout) {
		t.Error("reported too slow while suspended")
	}
	p.resume(startedAt, at(119.5), at(519.5))
	if p.tooSlow(at(520), timeout) || !p.tooSlow(at(520.1), timeout) {
		t.Error("suspended time was counted")
	}
	p.end()
	if p.tooSlow(at(1e6), timeout) {
		t.Error("tooSlow returned true after end")
	}
}
