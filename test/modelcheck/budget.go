package main

// A budget holds how many more times each kind of event may occur, at most 7, in four bits per kind.
type budget uint64

// A kind is a type of event that is limited per history. All other steps are unlimited.
type kind int

const (
	records   kind = iota // records produced by clients
	crashes               // power failures and kills, which may lose the log's tail
	stops                 // clean shutdowns
	fences                // live brokers that are fenced
	shrinks               // live followers that lag
	elections             // preferred leader elections
	unknown               // proposals whose response is lost
	delays                // delayed fetch responses
	swaps                 // restarts of broker 1 on its other volume, which is empty at first
	outages               // power failures of all running brokers at once
	stalls                // stalled disks that the controller reacts to
	kinds
)

var kindNames = [kinds]string{
	"records", "crashes", "stops", "fences", "shrinks", "elections", "unknown", "delays", "swaps", "outages", "stalls",
}

func (b budget) remaining(k kind) int { return int(b >> (4 * k) & 15) }

func (b budget) with(k kind, n int) budget { return b&^(15<<(4*k)) | budget(n)<<(4*k) }

// spend decrements the count of k and returns false if it is exhausted.
func (b *budget) spend(k kind) bool {
	if b.remaining(k) == 0 {
		return false
	}
	*b -= 1 << (4 * k)
	return true
}

// covers reports whether b has at least as much of each kind as other, so that it allows every history that other
// allows.
func (b budget) covers(other budget) bool {
	const tops = 0x8888888888888888
	return ((b|tops)-other)&tops == tops
}
