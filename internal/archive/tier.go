package archive

import "github.com/travisjeffery/jocko/internal/protocol"

// A TierAction is the kind of a TierChange.
type TierAction int8

// The actions.
const (
	// TierEnable makes the partition tiered, with Chain. An empty one gets a new number.
	TierEnable TierAction = iota
	// TierExtend appends an object to the one with the ID Previous. Chain has only that object: it starts at the committed end.
	TierExtend
	// TierTrim deletes the offsets below Chain.Start. If Chain.End is the committed end, Chain.Bytes replaces the estimate.
	TierTrim
	// TierDisable ends tiering. The chain continues as the backup of a log that starts at Chain.Start.
	TierDisable
)

// A TierChange is a leader's request to change its partition's ArchiveRecord (decision 0080).
type TierChange struct {
	Action   TierAction
	Chain    Chain
	Previous int64
}

// Apply returns the changed record, or current if the change does not apply to it, such as a repeated one. index is that of the
// metadata log. The caller must check the leader epoch.
func (c TierChange) Apply(current protocol.ArchiveRecord, index int64) protocol.ArchiveRecord {
	next := current
	chain := Chain(current.Chain)
	switch {
	case current.IsTiered == (c.Action == TierEnable):
		return current
	case c.Action == TierEnable && c.Chain.Start == c.Chain.End: // no checkpoint may have the number, or the collector would delete it
		chain = NewChain(max(index, chain.Number)+1, c.Chain.End)
		next.IsBroken = false
	case c.Action == TierEnable && !chain.Supersedes(c.Chain) && (!current.IsBroken || c.Chain.Number > chain.Number):
		chain = c.Chain
		next.IsBroken = false
	case c.Action == TierExtend && c.Chain.Number == chain.Number && c.Chain.Start == chain.End && c.Previous == chain.LastObject:
		c.Chain.Start = chain.Start
		c.Chain.Bytes += chain.Bytes
		chain = c.Chain
	case c.Action == TierTrim && c.Chain.Start > chain.Start && c.Chain.End == chain.End:
		chain = chain.Trim(c.Chain.Start)
		chain.Bytes = c.Chain.Bytes
	case c.Action == TierTrim, c.Action == TierDisable:
		chain = chain.Trim(c.Chain.Start)
	default:
		return current
	}
	next.Chain = protocol.ArchiveRecordChain(chain)
	next.IsTiered = c.Action != TierDisable
	return next
}

// A LogPosition describes a replica's log for Chain.Diverges. The epochs are -1 if unknown.
type LogPosition struct {
	Start, End int64
	// Epoch is the leader epoch of the chain's last offset or, if the log starts later, of its first.
	Epoch int32
}

// Diverges reports whether a log cannot continue c, because it ends earlier or has another history.
func (c Chain) Diverges(log LogPosition) bool {
	switch {
	case log.End < c.End:
		return true
	case log.Epoch < 0 || c.LastEpoch < 0 || log.Start == log.End:
		return false
	case log.Start < c.End:
		return log.Epoch != c.LastEpoch
	}
	return log.Epoch < c.LastEpoch
}
