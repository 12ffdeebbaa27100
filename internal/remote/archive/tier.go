package archive

// A TierChange is a transition of a Progress that a replica of a tiered partition requests from the controller (decision 0080). The
// types in this file implement it. A change does not apply to its own result, so a replica may repeat a request whose outcome it does
// not know.
type TierChange interface {
	// Apply returns the changed Progress, or p and the reason why the change does not apply. The caller must check that the change
	// is from the current leader epoch.
	Apply(p Progress, at CommitPoint) (Progress, error)
}

// EnableTier leads to StateTiered from every state that is not tiered.
type EnableTier struct {
	// Chain is what the leader has uploaded for the backup so far. Tiered storage continues that chain, so nothing is uploaded twice.
	// If it has no offsets, there is nothing to continue, and the controller begins a new chain at the same offset.
	Chain Chain
}

// EnableTierAt returns the EnableTier for a log that starts at an offset, and of which nothing is uploaded.
func EnableTierAt(start int64) EnableTier { return EnableTier{Chain: Chain{Start: start, End: start}} }

// Apply implements TierChange.
func (c EnableTier) Apply(p Progress, at CommitPoint) (Progress, error) {
	if p.State.IsTiered() {
		return p, ErrAlreadyTiered
	}
	if c.Chain.IsEmpty() {
		// The chain has no objects to keep, so it gets a number above the MetadataIndex of every existing checkpoint. Those
		// checkpoints may omit the topic, and SelectGarbage would then delete the objects of a chain with a lower number.
		number := max(at.MetadataIndex, p.Chain.Number) + 1
		return p.enterBackup(StateTiered, NewChain(number, c.Chain.End), at), nil
	}
	if err := p.CheckUsable(c.Chain); err != nil {
		return p, err
	}
	if p.Chain.Supersedes(c.Chain) {
		return p, ErrNotNewer
	}
	return p.enterBackup(StateTiered, c.Chain, at), nil
}

// ExtendTier appends one uploaded object to a tiered chain. Replicas may evict the object's records only after this change.
type ExtendTier struct{ Link Link }

// Apply implements TierChange.
func (c ExtendTier) Apply(p Progress, _ CommitPoint) (Progress, error) {
	if !p.State.IsTiered() {
		return p, errWrongState
	}
	if !c.Link.Follows(p.Chain) {
		return p, errNotAtEnd
	}
	p.Chain = p.Chain.Extend(c.Link)
	return p, nil
}

// TrimTier deletes the oldest records of a tiered partition, as DeleteRecords or retention requires.
type TrimTier struct {
	// Start is the new log start offset. It may be beyond the chain's end, which then moves there too.
	Start int64
}

// Apply implements TierChange.
func (c TrimTier) Apply(p Progress, _ CommitPoint) (Progress, error) {
	if !p.State.IsTiered() {
		return p, errWrongState
	}
	if c.Start <= p.Chain.Start {
		return p, ErrNotNewer
	}
	p.Chain = p.Chain.Trim(c.Start)
	return p.withMissing(p.Missing.Items()), nil
}

// MeasureTier is the result of the leader's search of the bucket for expired records. It deletes those like TrimTier, and replaces the
// chain's estimates with exact values.
type MeasureTier struct {
	// Measured has the offsets that remain. Its end is the chain's end at the time of the search.
	Measured Range
	// These become the chain's fields of the same names, unless the chain has changed since the search.
	Bytes, FirstTimestamp int64
}

// Apply implements TierChange.
func (c MeasureTier) Apply(p Progress, at CommitPoint) (Progress, error) {
	if !p.State.IsTiered() {
		return p, errWrongState
	}
	next, _ := TrimTier{Start: c.Measured.First}.Apply(p, at) // If nothing has expired, the measurement still applies.
	if c.Measured == (Range{next.Chain.Start, next.Chain.End}) {
		next.Chain.Bytes, next.Chain.FirstTimestamp, next.Chain.IsEstimated = c.Bytes, c.FirstTimestamp, false
	}
	return requireChange(p, next)
}

// requireChange returns next, and fails if next does not differ from p.
func requireChange(p, next Progress) (Progress, error) {
	if next == p {
		return p, ErrNotNewer
	}
	return next, nil
}

// ReportEviction raises the fields of Progress.Eviction.
type ReportEviction struct{ Eviction Eviction }

// Apply implements TierChange.
func (c ReportEviction) Apply(p Progress, _ CommitPoint) (Progress, error) {
	if !p.State.IsTiered() {
		return p, errWrongState
	}
	next := p
	next.Eviction.HighestStart = max(p.Eviction.HighestStart, c.Eviction.HighestStart)
	if c.Eviction.LeaderStart > p.Eviction.LeaderStart {
		next.Eviction.LeaderStart = c.Eviction.LeaderStart
		next.Eviction.MaxTimestamp = max(p.Eviction.MaxTimestamp, c.Eviction.MaxTimestamp)
	}
	return requireChange(p, next)
}

// ReportMissing updates Progress.Missing, and so leads to StateTiered or StateTieredBroken. Any node may report what it has seen in
// the bucket. A report names only its own findings, so that a delayed report cannot hide a loss that another node has found since.
type ReportMissing struct {
	ChainNumber int64
	// Found has the ranges that were missing when the node began to list the bucket, and Lost has the ranges that the listing lacked.
	// An offset that is in both stays missing.
	Found, Lost List[Range]
}

// NewReportMissing returns the report of a listing of a whole chain. before is the partition's state from before the listing.
func NewReportMissing(before Progress, holes []Hole) ReportMissing {
	return ReportMissing{ChainNumber: before.Chain.Number, Found: before.Missing, Lost: NewList(ListRanges(holes)...)}
}

// Apply implements TierChange.
func (c ReportMissing) Apply(p Progress, _ CommitPoint) (Progress, error) {
	if !p.State.IsTiered() || c.ChainNumber != p.Chain.Number {
		return p, errWrongState
	}
	return requireChange(p, p.withMissing(append(subtractRanges(p.Missing.Items(), c.Found.Items()), c.Lost.Items()...)))
}

// DisableTier leads from StateTiered to StateActive, and from StateTieredBroken to StateBroken. The evicted records are deleted from
// the partition, and the rest of the chain continues as its backup.
type DisableTier struct {
	// Start is the new log start offset, which must be at least Progress.CommonStart.
	Start int64
}

// Apply implements TierChange.
func (c DisableTier) Apply(p Progress, _ CommitPoint) (Progress, error) {
	if !p.State.IsTiered() {
		return p, errWrongState
	}
	if c.Start < p.CommonStart() {
		return p, errEvictedFurther
	}
	next := Progress{State: StateActive, Chain: p.Chain.Trim(c.Start), FirstCheckpoint: p.FirstCheckpoint}
	if p.State == StateTieredBroken {
		next.State = StateBroken
	}
	return next, nil
}

// A LogPosition describes a replica's local log for Chain.Diverges.
type LogPosition struct {
	// The log has the offsets from Start up to End, excluding End.
	Start, End int64
	// Epoch is the leader epoch that the log has at the chain's last offset. If the log starts after that offset, Epoch is the
	// leader epoch of the log's first offset. It is negative if the log does not know the epoch.
	Epoch int32
}

// Diverges reports whether a log cannot continue c, because the log ends before c or has other records at the same offsets. Both
// can happen after an unclean leader election.
func (c Chain) Diverges(log LogPosition) bool {
	isLogEmpty := log.Start == log.End
	areEpochsKnown := log.Epoch >= 0 && c.LastEpoch >= 0
	switch {
	case log.End < c.End: // The log's next record would get an offset that the chain already has.
		return true
	case isLogEmpty || !areEpochsKnown: // There is nothing to compare.
		return false
	case log.Start < c.End: // Both have the chain's last offset. An equal epoch there proves an equal history (KIP-101).
		return log.Epoch != c.LastEpoch
	default: // The log has only later offsets. Within one history, the epoch never decreases.
		return log.Epoch < c.LastEpoch
	}
}
