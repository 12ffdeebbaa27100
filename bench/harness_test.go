package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/travisjeffery/jocko/interop/brokers"
)

func TestBlocksRunOneClusterAtATime(t *testing.T) {
	var started []*brokers.Broker
	var got []string
	newJob := func(name string, restartsBroker bool) job {
		run := func(_ context.Context, e *env) (values, error) {
			if !slices.Contains(started, e.broker) {
				if slices.ContainsFunc(started, (*brokers.Broker).Running) {
					t.Error("the broker of an earlier block is still running")
				}
				started = append(started, e.broker)
			}
			got = append(got, fmt.Sprint(name, len(started)))
			return values{"block": float64(len(started))}, nil
		}
		w := &workload{name: name, restartsBroker: restartsBroker, run: run}
		return job{w: w, placement: free, variants: []string{jockoPlaintext, jocko}, runs: 2}
	}
	h := &harness{opt: options{dir: t.TempDir()}}
	groups := groupJobs([]job{newJob("restart", true), newJob("load", false)})
	results, err := h.runGroup(t.Context(), groups[0])
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"load1", "restart1", "load2", "load2", "restart2", "restart2", "load3", "restart3"}
	if !slices.Equal(got, want) {
		t.Errorf("got runs %v, want %v", got, want)
	}
	if blocks := results[0].spread(jocko, "block"); blocks.low != 1 || blocks.high != 3 {
		t.Errorf("Jocko ran in blocks %s, want the first and the last", blocks)
	}
}

func TestFindSmallestHeap(t *testing.T) {
	for want, gc := range map[string]map[string]float64{
		"512m": {"1g": 1, "640m": 1.1, "512m": 1.4, "384m": 1.6, "256m": 3},
		"384m": {"1g": 1, "512m": 1, "384m": 1},
		"1g":   {"1g": 1, "768m": 2},
		"":     {},
	} {
		got, _, err := findSmallestHeap(func(heap string) (heapTrial, error) {
			if gc[heap] == 0 {
				return heapTrial{}, errors.New("out of memory")
			}
			return heapTrial{CPU: 10, GC: gc[heap]}, nil
		})
		if got != want || (err != nil) != (want == "") {
			t.Errorf("with GC times %v: got %q, %v; want %q", gc, got, err, want)
		}
	}
}
