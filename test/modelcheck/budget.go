package main

// A budget is how often each thing may still happen, at most 7 times: four bits for each kind.
type budget uint32

// A kind of thing that happens a few times in a history. Everything else may happen at any time.
type kind int

const (
	records   kind = iota // that clients produce
	crashes               // power cuts and kills: a process ends, and its log may have lost its end
	stops                 // orderly stops
	fences                // brokers that live and are fenced
	shrinks               // followers that live and lag
	elections             // of the preferred leader, though nothing is wrong
	unknown               // proposals whose answer is lost
	delays                // answers to followers that are late
	kinds
)

var kindNames = [kinds]string{
	"records", "crashes", "stops", "fences", "shrinks", "elections", "unknown", "delays",
}

func (b budget) of(k kind) int { return int(b >> (4 * k) & 15) }

func (b budget) with(k kind, n int) budget { return b&^(15<<(4*k)) | budget(n)<<(4*k) }

// spend takes one away, and returns false if there is none.
func (b *budget) spend(k kind) bool {
	if b.of(k) == 0 {
		return false
	}
	*b -= 1 << (4 * k)
	return true
}

// covers tells whether b leaves at least as much of each kind as other: whatever may follow with the other
// budget may follow with b.
func (b budget) covers(other budget) bool {
	const tops = 0x88888888
	return ((b|tops)-other)&tops == tops
}
