package copier

import (
	"cmp"
	"errors"
	"slices"

	"github.com/travisjeffery/jocko/internal/tool/records"
)

// KeepPartitions is the value of TopicTarget.Partitioner that gives each record the number of its source partition.
const KeepPartitions records.Partitioner = "keep"

// minProvingKeys is the size of a sample that a partitioner is unlikely to fit by chance.
const minProvingKeys = 20

// placement decides the target partition of each record. It is stored with the progress, so that every run decides alike.
type placement struct {
	KeepsPartitions bool `json:"keeps_partitions"`
	// Partitioner places each key or, with KeepsPartitions, each key that has a new schema ID and so a new hash. It is "" if none is known.
	Partitioner records.Partitioner `json:"partitioner"`
}

// choosePlacement puts each key where the target's producers will put it. The target's own keys show that best, and the source's are the
// next best guess.
func choosePlacement(source *Description, partitions int, target records.KeyEvidence) placement {
	fitsSource, fitsTarget := source.Keys.ListFitting(), target.ListFitting()
	fitsBoth := slices.DeleteFunc(slices.Clone(fitsTarget), func(p records.Partitioner) bool { return !slices.Contains(fitsSource, p) })
	first := func(candidates []records.Partitioner) records.Partitioner { return append(candidates, "")[0] }
	isMisplaced := target.Keys >= minProvingKeys && len(fitsTarget) > 0 && len(fitsBoth) == 0
	if partitions == source.Partitions && !isMisplaced {
		return placement{KeepsPartitions: true, Partitioner: first(fitsBoth)}
	}
	return placement{Partitioner: cmp.Or(first(fitsBoth), first(fitsTarget))}
}

// A placer returns the target partition of a record.
type placer func(sourcePartition int32, key []byte, hasNewKey bool) (int32, error)

// newPlacer returns the placer for a number of target partitions. Records without a key stay together, and so keep their order.
func (p placement) newPlacer(partitions int) placer {
	byKey := p.Partitioner.NewFunc(partitions)
	return func(sourcePartition int32, key []byte, hasNewKey bool) (int32, error) {
		switch {
		case key == nil, partitions == 1, p.KeepsPartitions && (!hasNewKey || p.Partitioner == ""):
			return sourcePartition % int32(partitions), nil
		case p.Partitioner == "":
			return 0, errors.New("no common partitioner explains where the target's keys are, so a key could end up apart from its other " +
				"records: choose one with --partitioner")
		}
		return byKey(key), nil
	}
}
