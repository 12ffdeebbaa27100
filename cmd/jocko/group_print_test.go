package main

import (
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// TestPrintLags prints per-partition and summed lag for committed, uncommitted and deleted partitions.
func TestPrintLags(t *testing.T) {
	n := func(v int64) *int64 { return &v }
	g := client.Group{Group: "g", Partitions: []client.GroupOffset{
		{Topic: "gone", Current: n(3)},
		{Topic: "t", Current: n(7), End: n(10), Lag: n(3), LagSeconds: new(61.4)},
		{Topic: "t", Partition: 1, Current: n(4), End: n(10), Lag: n(6), LagSeconds: new(2.0), Member: "m"},
		{Topic: "t", Partition: 2, End: n(10)},
	}}
	var text strings.Builder
	for i := range g.Partitions {
		p := &g.Partitions[i]
		text.WriteString(strings.Join(append(offsetCells(p), orDash(p.Member)), " ") + "\n")
	}
	want := "gone 0 3 - - - -\nt 0 7 10 3 1m1s -\nt 1 4 10 6 2s m\nt 2 - 10 - - -\n"
	if text.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", text.String(), want)
	}
	for by, want := range map[string]string{
		"partition": "GROUP  TOPIC  PARTITION  CURRENT  END  LAG  AGE\n" +
			"g      gone   0          3        -    -    -\n" +
			"g      t      0          7        10   3    1m1s\n" +
			"g      t      1          4        10   6    2s\n" +
			"g      t      2          -        10   -    -\n" +
			"total: lag at least 9\n",
		"topic": "GROUP  TOPIC  LAG  AGE\ng      gone   -    -\ng      t      9    1m1s\ntotal: lag at least 9\n",
		"group": "GROUP  LAG  AGE\ng      9    1m1s\n",
	} {
		var out strings.Builder
		err := printLags(&out, by, client.LagsBy(by, []client.Group{g}))
		if err != nil || out.String() != want {
			t.Errorf("by %s, %v:\n%s\nwant:\n%s", by, err, out.String(), want)
		}
	}
}
