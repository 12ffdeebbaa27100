package archive

import (
	"errors"
	"slices"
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
		{State: StateActive, Chain: committedChain, FirstCheckpoint: 1},
		{State: StateBroken, Chain: committedChain, FirstCheckpoint: 1},
		{State: StateExcluded, Chain: Chain{Number: 60}},
		{State: StateTiered, Chain: committedChain, FirstCheckpoint: 1},
		{State: StateTieredBroken, Chain: committedChain, FirstCheckpoint: 1, Missing: NewList(Range{40, 60})},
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
		{"-         broken    -         -         -              -            ", Progress.MarkBroken},
		{"-         -         -         -         tiered-broken  tiered-broken", change(ReportMissing{ChainNumber: 40, Lost: NewList(Range{20, 30})})},
		{"-         -         -         -         -              tiered       ", change(ReportMissing{ChainNumber: 40, Found: NewList(Range{40, 60})})},
		{"-         -         -         -         -              -            ", change(ReportMissing{ChainNumber: 39, Lost: NewList(Range{20, 30})})},
		{"-         -         -         -         tiered         tiered-broken", change(ReportEviction{Eviction{LeaderStart: 50}})},
		{"-         -         -         -         tiered         tiered       ", change(TrimTier{Start: 60})},
		{"tiered    tiered    -         -         -              -            ", change(EnableTier{longerChain})},
		{"tiered    tiered    tiered    tiered    -              -            ", change(EnableTier{replacingChain})},
		{"tiered    tiered    tiered    tiered    -              -            ", change(EnableTier{})},
		{"-         -         -         -         tiered         tiered-broken", change(ExtendTier{nextLink})},
		{"-         -         -         -         tiered         tiered-broken", change(TrimTier{Start: 50})},
		{"-         -         -         -         tiered         tiered-broken", change(MeasureTier{Measured: Range{50, 100}})},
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
	excluded, err := Progress{State: StateActive, Chain: committedChain}.Exclude(replacingChain.Number)
	check(t, err)
	if _, err := excluded.Advance(replacingChain, commitPoint); !errors.Is(err, ErrChainExcluded) {
		t.Errorf("got the error %v for a chain that the collector may delete", err)
	}
}

func TestMeasuredSizeAppliesOnlyToTheMeasuredChain(t *testing.T) {
	for measuredEnd, want := range map[int64]int64{committedChain.End: 123, committedChain.End - 1: 500} {
		trim := MeasureTier{Measured: Range{50, measuredEnd}, Bytes: 123}
		after, err := trim.Apply(Progress{State: StateTiered, Chain: committedChain}, commitPoint)
		if err != nil || after.Chain.Bytes != want {
			t.Errorf("%+v: got %d bytes and the error %v, want %d", trim, after.Chain.Bytes, err, want)
		}
	}
}

func TestDelayedReportHidesNoLaterLoss(t *testing.T) {
	before := Progress{State: StateTiered, Chain: committedChain}.withMissing([]Range{{20, 50}})
	delayed := NewReportMissing(before, []Hole{{Range: Range{30, 40}}})
	after, err := delayed.Apply(before.withMissing([]Range{{20, 70}}), commitPoint)
	if want := NewList(Range{30, 40}, Range{50, 70}); err != nil || after.Missing != want {
		t.Errorf("got %v and the error %v, want %v", after.Missing.Items(), err, want.Items())
	}
}

func TestObjectsThatReturnTakePrecedenceOverTheirReplacement(t *testing.T) {
	chain := Chain{End: 30, LastObject: 3}
	first := Object{First: 0, End: 10, ID: 1, Size: 100}
	originals := []Object{first, {First: 10, End: 20, ID: 2, Previous: 1, Size: 100}, {First: 20, End: 30, ID: 3, Previous: 2, Size: 100}}
	for name, replacement := range map[string]Object{
		"a gap":            {First: 10, End: 30, ID: 3, Previous: 1, Size: 1},
		"a partial upload": {First: 15, End: 30, ID: 3, Size: 1},
	} {
		for _, listed := range [][]Object{append([]Object{replacement}, originals...), append(slices.Clone(originals), replacement)} {
			// The partial upload may stay in place of the last original, which has the same records.
			if objects, err := chain.Resolve(ChainID{}, listed); err != nil || len(objects) != 3 || !slices.Equal(objects[:2], originals[:2]) {
				t.Errorf("beside %s: got %v and the error %v", name, objects, err)
			}
			if garbage := SelectGarbage(ChainID{}, listed, &chain, 0); len(garbage) > 0 {
				t.Errorf("beside %s: %v are garbage", name, garbage)
			}
		}
	}
}
