// Command modelcheck is a model checker for the replication protocol. It explores, breadth first, every state that a
// partition with three replicas can reach under a bounded number of faults.
//
// Decisions are made by the production code: packages isr and epochs for the replicas, and controller.Decide for the
// metadata. The checker encodes each broker's log and process in a few bytes (state), tries every enabled step
// (model.steps), and merges equivalent states (model.canonicalize). Two decisions of the controller are
// restated instead, in controller_restated.go.
//
// It checks these invariants:
//   - A committed record keeps its offset on every broker that exposes it.
//   - A committed record is in the log of some broker.
//   - Every electable replica has all committed records, whichever volume its broker runs on.
//   - A leader commits a record only once min.insync.replicas replicas have it.
//   - The latest offset reported to clients never decreases.
//   - Each leader epoch has one leader, and epochs never decrease.
//   - A fenced broker is not in the ISR, and the ELR is empty while the ISR is large enough.
//   - Every truncation makes progress.
//   - A replaced leader cannot confirm its leadership.
//
// In the durable mode, they must hold however many brokers lose power. Otherwise they hold only while fewer than
// min.insync.replicas brokers do.
//
// Usage:
//
//	go run ./test/modelcheck                     default faults, up to 50 million states
//	go run ./test/modelcheck -unknown 1 -stops 0 add a lost response, omit clean shutdowns
//	go run ./test/modelcheck -durable -outages 1 add a power failure of all brokers, in the durable mode
//	go run ./test/modelcheck -without doubt      print a counterexample with a rule disabled
//
// The rule names are in rules.go. The tests also have a model of the online backup, in backup_test.go.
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

// defaultBudget bounds the events in one history.
const defaultBudget = budget(2<<(4*records) | 1<<(4*crashes) | 1<<(4*stops) | 1<<(4*fences) | 1<<(4*shrinks))

func main() {
	limits := defaultBudget
	maxStates := flag.Int("most", 50_000_000, "maximum number of states to explore")
	for k, name := range kindNames {
		flag.Func(name, fmt.Sprintf("maximum number of these events per history (default %d)", limits.remaining(kind(k))), func(v string) error {
			var n uint8
			if _, err := fmt.Sscan(v, &n); err != nil || n > 7 {
				return errors.New("want 0 to 7")
			}
			limits = limits.with(kind(k), int(n))
			return nil
		})
	}
	var topic topicConfig
	flag.IntVar(&topic.minISR, "min-isr", 0,
		"min.insync.replicas; with 1, a crash can lose committed records unless -durable is set (default 2)")
	flag.BoolVar(&topic.durable, "durable", false, "acknowledge only flushed records, so that any number of brokers may crash")
	var disabled rules
	flag.Func("without", "protocol rule to disable", func(name string) error {
		i := slices.IndexFunc(allRules, func(r rule) bool { return r.name == name })
		if i < 0 {
			return errors.New("no such rule")
		}
		disabled, limits = allRules[i].disabled, allRules[i].limits
		topic = allRules[i].topic()
		return nil
	})
	flag.Parse()
	debug.SetGCPercent(25)
	m, first, err := newModel(limits, disabled, topic)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	started := time.Now()
	elapsed := func() time.Duration { return time.Since(started).Round(time.Millisecond) }
	res, err := m.searchAfter(first, disabled.opening(), *maxStates, func(r *result) {
		fmt.Printf("%3d steps: %d states, %v\n", r.depth, r.states, elapsed())
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Printf("%d states, %d steps between them, %d versions of the metadata, closed: %t, %v\n", res.states,
		res.steps, len(m.versions.all), res.exhausted, elapsed())
	if res.violation != "" {
		fmt.Printf("%s      %s\n", m.formatTrace(first, res.trace), res.violation)
		os.Exit(1)
	}
}
