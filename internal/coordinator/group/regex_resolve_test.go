package group

import (
	"slices"
	"strconv"
	"testing"
)

func TestMatchingStopsAtLimit(t *testing.T) {
	var exprs []resolvingExpr
	for i := range 100 {
		exprs = append(exprs, resolvingExpr{expr: ".*|" + strconv.Itoa(i)})
	}
	topics := slices.Repeat([]string{"t"}, 5000)
	var r resolution
	fits := r.match(t.Context(), exprs, topics)
	if kept := len(r.exprs) * len(topics); fits || kept > maxMatches {
		t.Errorf("fits: %v, with %d matches", fits, kept)
	}
}
