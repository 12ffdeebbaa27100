package archive

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A State says what a partition's committed chain is good for, and so what the partition's leader does next.
// docs/internals/backup-and-tiering.md has a diagram of the transitions.
type State int8

const (
	// StateNone means that the controller has committed nothing for the partition in this backup.
	StateNone = State(protocol.ArchiveNone)
	// StateActive is the usual state of a partition that is backed up. The leader extends the chain, and each round commits the
	// new position. The local log still has every record, so the leader may also replace the chain with a new one.
	StateActive = State(protocol.ArchiveActive)
	// StateBroken means that the bucket has lost an object of the chain. Every later position in that chain would lack the same
	// records, so the leader must upload its log again, into a new chain.
	StateBroken = State(protocol.ArchiveBroken)
	// StateExcluded means that checkpoints omit the topic, because it has backup.enable=false or is being restored. The collector
	// is going to delete its objects, so the leader must begin a new chain if the topic returns to the backup.
	StateExcluded = State(protocol.ArchiveExcluded)
	// StateTiered means that replicas may evict what the chain has, and that clients read those records from the bucket. The chain
	// may be the only copy, so it is never replaced or excluded. The leader changes it with a TierChange, instead of through a round.
	StateTiered = State(protocol.ArchiveTiered)
	// StateTieredBroken is StateTiered while the bucket lacks the offsets in Progress.Missing. A replica that still has such offsets
	// keeps them, and uploads them again. For the others, an operator must put the objects back or accept their loss.
	StateTieredBroken = State(protocol.ArchiveTieredBroken)
)

var stateNames = map[State]string{
	StateNone: "none", StateActive: "active", StateBroken: "broken", StateExcluded: "excluded",
	StateTiered: "tiered", StateTieredBroken: "tiered-broken",
}

// String returns the name of the state, such as "active".
func (s State) String() string { return cmp.Or(stateNames[s], fmt.Sprintf("state %d", int8(s))) }

// IsTiered reports whether the state is StateTiered or StateTieredBroken.
func (s State) IsTiered() bool { return s == StateTiered || s == StateTieredBroken }

// Progress is what the controller has committed about one partition's objects. The metadata stores it as an ArchiveRecord.
//
// Only the active controller changes a Progress, with the transitions in this file and in tier.go. A transition returns the next
// value. If the transition does not apply, it returns the current value together with the reason. The one exception is
// `jocko backup reset`, whose BackupRecord returns all partitions that are not tiered to StateNone.
type Progress struct {
	State State

	// Chain is the committed position, which the next checkpoint records and from which the next leader continues. All of its
	// objects have been written. It only moves forward, in the order of Chain.Supersedes, except that Exclude empties it. Its
	// number never decreases.
	//
	// In StateNone, Chain is the zero value. In StateExcluded, it is an empty chain that Exclude has begun. Like any new chain, that
	// one replaces all chains with lower numbers.
	Chain Chain

	// FirstCheckpoint is the number of the first checkpoint that can have records of the partition, counted since the partition
	// last entered the backup. The status uses it to tell whether a new topic is backed up yet. It is 0 in StateNone and StateExcluded.
	FirstCheckpoint int64

	// Missing has the ranges of Chain that the bucket is known to lack, sorted and without overlaps. It has a range exactly in
	// StateTieredBroken.
	Missing List[Range]
	// Eviction is the zero value unless the partition is tiered.
	Eviction Eviction
}

// Eviction is what the replicas of a tiered partition have reported about their local logs. Its fields never decrease. Each replica evicts
// by itself and reports afterwards, so the logs may have evicted more.
type Eviction struct {
	// LeaderStart is the start of the leader's local log.
	LeaderStart int64
	// MaxTimestamp is at least the largest timestamp below LeaderStart, in Unix ms. A lookup of a later time needs only the local log.
	MaxTimestamp int64
	// HighestStart is the highest start of any replica's local log. The partition begins there if tiering is disabled.
	HighestStart int64
}

// MaxTimestampBelow returns an upper bound for the timestamps of the chain's records below an offset, in Unix ms. It returns -1 if
// the chain has no such record.
func (p Progress) MaxTimestampBelow(offset int64) int64 {
	switch {
	case offset <= p.Chain.Start:
		return -1
	case offset <= p.Eviction.LeaderStart:
		return min(p.Eviction.MaxTimestamp, p.Chain.MaxTimestamp)
	}
	return p.Chain.MaxTimestamp
}

// CommonStart returns the offset from which every replica of a tiered partition is known to have the records.
func (p Progress) CommonStart() int64 {
	return max(p.Chain.Start, min(p.Eviction.HighestStart, p.Chain.End))
}

// FindMissing returns the first missing offsets within a range, or an empty range if there are none.
func (p Progress) FindMissing(within Range) Range {
	for _, missing := range p.Missing.Items() {
		if r := missing.Intersect(within); !r.IsEmpty() {
			return r
		}
	}
	return Range{}
}

// withMissing returns the Progress of a tiered partition whose chain lacks the given ranges, as far as the chain has those offsets.
func (p Progress) withMissing(ranges []Range) Progress {
	p.Missing = NewList(mergeRanges(ranges, Range{p.Chain.Start, p.Chain.End})...)
	p.State = StateTiered
	if p.Missing != "" {
		p.State = StateTieredBroken
	}
	return p
}

// ProgressOf returns the Progress that a metadata record stores.
func ProgressOf(r protocol.ArchiveRecord) Progress {
	return Progress{
		State: State(r.State), Chain: ChainOf(r.Chain), FirstCheckpoint: r.FirstCheckpoint, Missing: List[Range](r.Missing), Eviction: Eviction(r.Eviction),
	}
}

// Record returns the metadata record that stores p for a partition.
func (p Progress) Record(topic protocol.UUID, partition int32) *protocol.ArchiveRecord {
	return &protocol.ArchiveRecord{
		TopicId: topic, Partition: partition, State: int8(p.State), Chain: p.Chain.Record(), FirstCheckpoint: p.FirstCheckpoint,
		Missing: []byte(p.Missing), Eviction: protocol.ArchiveRecordEviction(p.Eviction),
	}
}

// A CommitPoint says when the controller makes a transition.
type CommitPoint struct {
	// MetadataIndex is the index of the last entry in the metadata log.
	MetadataIndex int64
	// NextCheckpoint is the number that the backup's next checkpoint will have.
	NextCheckpoint int64
}

// The reasons for which a transition does not apply.
var (
	ErrAlreadyTiered = errors.New("the partition is tiered, so its leader commits its positions")
	ErrNotNewer      = errors.New("the committed position is at least as new")
	ErrChainBroken   = errors.New("the bucket lacks an object of the partition")
	ErrChainExcluded = errors.New("the topic was excluded from the backup after its upload began")

	errWrongState     = errors.New("the change does not apply in the partition's state")
	errNotAtEnd       = errors.New("the object does not follow the last committed object")
	errEvictedFurther = errors.New("a replica has evicted records above the new log start offset")
)

// CheckUsable returns ErrChainBroken or ErrChainExcluded if the controller has given up a chain, and will commit no further position
// in it. Only a chain with a higher number than the committed one leads out of StateBroken and StateExcluded.
func (p Progress) CheckUsable(c Chain) error {
	switch {
	case c.Number > p.Chain.Number:
		return nil
	case p.State == StateBroken:
		return ErrChainBroken
	case p.State == StateExcluded:
		return ErrChainExcluded
	}
	return nil
}

// Advance commits the position that a leader has reported in a round. It leads to StateActive from every state that is not tiered.
// It fails like CheckUsable, and also if the position is not new.
//
// Advance cannot see whether a position continues the committed one. That holds because the caller accepts reports only from the
// current leader epoch, and each epoch has one writer, which starts at the committed position.
func (p Progress) Advance(reported Chain, at CommitPoint) (Progress, error) {
	if p.State.IsTiered() {
		return p, ErrAlreadyTiered
	}
	if err := p.CheckUsable(reported); err != nil {
		return p, err
	}
	if !reported.Supersedes(p.Chain) {
		return p, ErrNotNewer
	}
	return p.enterBackup(StateActive, reported, at), nil
}

// enterBackup returns p with a new state and position. It sets FirstCheckpoint if the partition was not in the backup.
func (p Progress) enterBackup(state State, c Chain, at CommitPoint) Progress {
	if p.State == StateNone || p.State == StateExcluded {
		p.FirstCheckpoint = at.NextCheckpoint
	}
	p.State = state
	p.Chain = c
	return p
}

// Exclude leads to StateExcluded, and fails for a tiered partition. checkpointIndex is the MetadataIndex of the checkpoint that is
// about to omit the topic. That checkpoint will let SelectGarbage delete all chains whose numbers are at most its index, including
// chains that no leader has reported yet. Exclude therefore commits an empty chain with that number, after which CheckUsable
// rejects all of them.
func (p Progress) Exclude(checkpointIndex int64) (Progress, error) {
	if p.State.IsTiered() {
		return p, ErrAlreadyTiered
	}
	return Progress{State: StateExcluded, Chain: Chain{Number: max(p.Chain.Number, checkpointIndex)}}, nil
}

// IsExcludedAt reports whether the partition is excluded by a checkpoint whose MetadataIndex is at least the given index. A round's
// request from that index is then outdated. A request from a higher index shows that the topic has returned to the backup.
func (p Progress) IsExcludedAt(metadataIndex int64) bool {
	return p.State == StateExcluded && metadataIndex <= p.Chain.Number // Exclude numbers its empty chain with the checkpoint's index.
}

// MarkBroken records that the bucket lacks an object of the committed chain. It leads from StateActive to StateBroken, and fails in
// the other states. A tiered partition has ReportMissing instead.
func (p Progress) MarkBroken() (Progress, error) {
	if p.State != StateActive {
		return p, errWrongState
	}
	p.State = StateBroken
	return p, nil
}
