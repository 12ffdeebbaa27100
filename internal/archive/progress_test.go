package archive

import (
	"errors"
	"strings"
	"testing"
)

var (
	committedChain = Chain{Number: 40, Start: 10, End: 100, LastObject: 0xa1, Bytes: 900}
	longerChain    = Chain{Number: 40, Start: 10, End: 250, LastObject: 0xb1}
	replacingChain = Chain{Number: 80, Start: 10, End: 250, LastObject: 0xc1}
	nextLink       = Link{ChainNumber: 40, Object: 0xb1, Previous: 0xa1, First: 100, End: 250}
	commitPoint    = CommitPoint{MetadataIndex: 90, NextCheckpoint: 8}

	progressInEachState = []Progress{
		{},
		{StateActive, committedChain, 1},
		{StateBroken, committedChain, 1},
		{StateExcluded, Chain{Number: 60}, 0},
		{StateTiered, committedChain, 1},
		{StateTieredBroken, committedChain, 1},
	}
)

// TestTransitions is the state diagram of docs/internals/backup-and-tiering.md as a table.
func TestTransitions(t *testing.T) {
	type transition func(Progress) (Progress, error)
	advance := func(c Chain) transition {
		return func(p Progress) (Progress, error) { return p.Advance(c, commitPoint) }
	}
	change := func(c TierChange) transition {
		return func(p Progress) (Progress, error) { return c.Apply(p, commitPoint) }
	}
	exclude := func(p Progress) (Progress, error) { return p.Exclude(90) }

	// The columns have the resulting state for each of progressInEachState. A dash means that the transition does not apply.
	for i, row := range []struct {
		results string
		apply   transition
	}{
		{"active    active    -         -         -              -            ", advance(longerChain)},
		{"active    active    active    active    -              -            ", advance(replacingChain)},
		{"excluded  excluded  excluded  excluded  -              -            ", exclude},
		{"-         broken    -         -         tiered-broken  -            ", Progress.MarkBroken},
		{"-         -         -         -         -              tiered       ", Progress.MarkIntact},
		{"tiered    tiered    -         -         -              -            ", change(EnableTier{longerChain})},
		{"tiered    tiered    tiered    tiered    -              -            ", change(EnableTier{replacingChain})},
		{"tiered    tiered    tiered    tiered    -              -            ", change(EnableTier{})},
		{"-         -         -         -         tiered         tiered-broken", change(ExtendTier{nextLink})},
		{"-         -         -         -         tiered         tiered-broken", change(TrimTier{Start: 50})},
		{"-         -         -         -         tiered         tiered-broken", change(TrimTierToSize{Start: 50})},
		{"-         -         -         -         active         broken       ", change(DisableTier{Start: 50})},
	} {
		for column, want := range strings.Fields(row.results) {
			before := progressInEachState[column]
			after, err := row.apply(before)
			if want == "-" {
				if err == nil || after != before {
					t.Errorf("row %d from %s: got %+v and the error %v, want a rejection", i, before.State, after, err)
				}
				continue
			}
			if err != nil || after.State.String() != want {
				t.Errorf("row %d from %s: got %s and the error %v, want %s", i, before.State, after.State, err, want)
			}
			if after.Chain.Number < before.Chain.Number || (after.FirstCheckpoint == 0) != (after.State == StateExcluded) {
				t.Errorf("row %d from %s: %+v breaks an invariant", i, before.State, after)
			}
			if again, _ := row.apply(after); again != after {
				t.Errorf("row %d from %s: a repetition changes %+v to %+v", i, before.State, after, again)
			}
		}
	}
}

func TestExclusionCoversAChainThatWasNeverReported(t *testing.T) {
	excluded, err := Progress{StateActive, committedChain, 1}.Exclude(replacingChain.Number)
	check(t, err)
	if _, err := excluded.Advance(replacingChain, commitPoint); !errors.Is(err, ErrChainExcluded) {
		t.Errorf("got the error %v for a chain that the collector may delete", err)
	}
}

func TestMeasuredSizeAppliesOnlyToTheMeasuredChain(t *testing.T) {
	for measuredEnd, want := range map[int64]int64{committedChain.End: 123, committedChain.End - 1: 500} {
		trim := TrimTierToSize{Start: 50, MeasuredEnd: measuredEnd, MeasuredBytes: 123}
		after, err := trim.Apply(Progress{StateTiered, committedChain, 1}, commitPoint)
		if err != nil || after.Chain.Bytes != want {
			t.Errorf("%+v: got %d bytes and the error %v, want %d", trim, after.Chain.Bytes, err, want)
		}
	}
}
