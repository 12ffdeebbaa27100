package main

import (
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func TestSalvagePlanListsUnknownTransactions(t *testing.T) {
	var out strings.Builder
	printSalvagePlan(&out, &client.Salvage{
		Topic: "orders", Losses: []client.Loss{{From: 5, To: 6}},
		UnknownTransactions: []client.UnknownTransaction{{ProducerID: 7, From: 1, To: 3, Aborted: true}, {ProducerID: 8, From: 3, To: 5}},
	})
	got := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{"7 1-2 aborted", "8 3-4 ends with the producer's next transaction"} {
		if !strings.Contains(got, want) {
			t.Errorf("the plan lacks %q:\n%s", want, out.String())
		}
	}
}
