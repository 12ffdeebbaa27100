package txn

// State is the state of a transactional ID. The values are persisted.
type State int8

// Transaction states. An ID starts as Empty. Dead and PrepareEpochFence are never written; they exist because
// ListTransactions may filter on them.
const (
	Empty State = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
	Dead
	PrepareEpochFence
	numStates
)

var stateNames = [numStates]string{
	"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead",
	"PrepareEpochFence",
}

// String returns Kafka's name for the state.
func (s State) String() string { return stateNames[s] }

func stateOf(name string) (State, bool) {
	for s, n := range stateNames {
		if n == name {
			return State(s), true
		}
	}
	return 0, false
}

// preparing reports whether the outcome is decided and the markers are being written. No other change is allowed
// until they are.
func (s State) preparing() bool { return s == PrepareCommit || s == PrepareAbort }

// idle reports whether no transaction is in progress. An ID that stays idle expires.
func (s State) idle() bool { return s == Empty || s == CompleteCommit || s == CompleteAbort }
