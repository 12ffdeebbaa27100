// Command check is a model checker for the replication protocol. It looks at every state that a partition
// with three replicas can come to while a few things go wrong, the nearest ones first.
//
// What decides is the shipped code: packages isr and epochs for the replicas, controller.Decide for the
// metadata. The checker has a broker's log and process in a few bytes (state), makes everything happen that
// can happen next (model.steps), and knows two states for the same if nothing depends on the difference
// (model.settle).
//
// The invariants: what was committed stays, at its offset, on whoever shows it; whoever may lead has all of
// it; a leader commits nothing that fewer replicas have than min.insync.replicas asks for, and tells clients
// no lower end than one before it; a leader epoch has one leader, and epochs don't go back; a broker isn't
// in sync while it is fenced, nor eligible while enough others are in sync; a follower's truncation gets it
// on; a leader that has been replaced cannot confirm its leadership.
//
//	go run ./test/modelcheck                     everything once, up to 50 million states
//	go run ./test/modelcheck -unknown 1 -stops 0 also a lost answer, but no orderly stop
//	go run ./test/modelcheck -without doubt      what goes wrong without a rule, step by step
//
// The names of the rules are in rules.go.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"time"
)

// standard is what may happen in one history.
const standard = budget(2<<(4*records) | 1<<(4*crashes) | 1<<(4*stops) | 1<<(4*fences) | 1<<(4*shrinks))

func main() {
	may := standard
	most := flag.Int("most", 50_000_000, "how many states to look at")
	for k, name := range kindNames {
		flag.Func(name, fmt.Sprintf("how many of them there may be (%d)", may.of(kind(k))), func(v string) error {
			var n uint8
			if _, err := fmt.Sscan(v, &n); err != nil || n > 7 {
				return errors.New("want 0 to 7")
			}
			may = may.with(kind(k), int(n))
			return nil
		})
	}
	var without rules
	flag.Func("without", "a rule to do without", func(name string) error {
		i := slices.IndexFunc(allRules, func(r rule) bool { return r.name == name })
		if i < 0 {
			return errors.New("no such rule")
		}
		without, may = allRules[i].without, allRules[i].may
		return nil
	})
	flag.Parse()
	debug.SetGCPercent(25)
	m, first, err := newModel(may, without)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	began := time.Now()
	took := func() time.Duration { return time.Since(began).Round(time.Millisecond) }
	res := m.search(first, *most, func(r *result) {
		fmt.Printf("%3d steps: %d states, %v\n", r.depth, r.states, took())
	})
	fmt.Printf("%d states, %d steps between them, %d versions of the metadata, closed: %t, %v\n", res.states,
		res.steps, len(m.versions.all), res.closed, took())
	if res.bad != "" {
		fmt.Printf("%s      %s\n", m.tell(first, res.trace), res.bad)
		os.Exit(1)
	}
}
