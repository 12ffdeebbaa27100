package archive

import "slices"

// SelectGarbage returns those of one chain's listed objects that no retained checkpoint needs, and that no future checkpoint can need.
// oldest is the partition's position in the oldest retained checkpoint, or nil if that checkpoint lacks the partition. oldestIndex is
// the MetadataIndex of that checkpoint.
//
// The oldest checkpoint suffices, because a partition's committed position only moves forward (see Progress.Advance). Every later
// checkpoint has either a chain with a higher number, or the same chain with objects appended and its start raised. The result stays
// garbage forever, so a slow or deposed controller may delete it at any later time.
func SelectGarbage(id ChainID, listed []Object, oldest *Chain, oldestIndex int64) []Object {
	switch {
	case oldest == nil && id.Number <= oldestIndex:
		// The chain began before the checkpoint, which nevertheless lacks the partition. So the topic was deleted or excluded. An
		// excluded topic can return, but only with a higher chain number (see Progress.Exclude).
		return listed
	case oldest == nil:
		// The partition was created, or returned to the backup, after the checkpoint.
		return nil
	case id.Number < oldest.Number:
		// The chain had already been replaced when the checkpoint was written.
		return listed
	case id.Number > oldest.Number:
		// The chain replaces the one in the checkpoint. A later checkpoint may have it, or a leader may still be uploading it.
		return nil
	default:
		return selectGarbageInChain(id, listed, *oldest)
	}
}

// selectGarbageInChain is SelectGarbage for the chain that the oldest checkpoint has. It keeps every object that begins at or after
// the checkpoint's end, because such an object may belong to a later position or to an upload in progress.
func selectGarbageInChain(id ChainID, listed []Object, oldest Chain) (garbage []Object) {
	resolved, missingErr := oldest.Resolve(id, listed)
	isNeeded := make(map[Object]bool, len(resolved))
	for _, o := range resolved {
		isNeeded[o] = true
	}

	// Resolve cannot reach the objects before a missing one. They must stay, because an operator may put the missing object back.
	// The same applies to a chain that still begins in a predecessor, because the listing covers only one backup.
	// And after a repair, a later checkpoint may resolve to other objects for the same offsets.
	canRecognizeOrphans := missingErr == nil && !showsRepair(listed, resolved)
	for _, o := range listed {
		isBelowStart := o.End <= oldest.Start
		// An orphan comes from a failed upload or a deposed leader. The chain has passed its first offset with another object.
		isOrphan := canRecognizeOrphans && o.First < oldest.End && !isNeeded[o]
		if isBelowStart || isOrphan {
			garbage = append(garbage, o)
		}
	}
	return garbage
}

// showsRepair reports whether two listed objects have the same ID, or an object in the middle of a resolved chain names no previous one.
func showsRepair(listed, resolved []Object) bool {
	isListed := make(map[int64]bool, len(listed))
	for _, o := range listed {
		if isListed[o.ID] && !o.IsUnfinished {
			return true
		}
		isListed[o.ID] = isListed[o.ID] || !o.IsUnfinished
	}
	return len(resolved) > 0 && slices.ContainsFunc(resolved[1:], func(o Object) bool { return o.Previous == 0 })
}
