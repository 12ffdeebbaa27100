package group

import (
	"slices"
	"strconv"
	"testing"

	"github.com/travisjeffery/jocko/internal/tenant"
)

func TestMatchingStopsAtShare(t *testing.T) {
	const share = 1 << 20
	var exprs []resolvingExpr
	for i := range 100 {
		exprs = append(exprs, resolvingExpr{expr: ".*|" + strconv.Itoa(i)})
	}
	topics := slices.Repeat([]string{"t"}, 1000)
	var r resolution
	fits := r.match(t.Context(), exprs, topics, tenant.NewLedger(2*share, nil).Account("User:mallory"))
	if kept := len(r.exprs) * len(topics) * resolvedTopicCost; fits || kept > share {
		t.Errorf("fits: %v, with matches of %d bytes", fits, kept)
	}
}
