package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// result holds the measurements of one job.
type result struct {
	Workload, Placement string
	Machine             machine
	Heap                string            // Kafka's
	Config              map[string]string `json:",omitempty"` // Jocko's, from -config
	Seconds             float64           // length of a time-based run
	Bytes               int64             // size of a size-based run
	Short               bool              `json:",omitempty"`
	Note                string            `json:",omitempty"` // a caveat that was added by hand; the next measurement removes it
	// WarmUps lists, by variant, the warm-ups since its brokers started, including those of earlier workloads.
	WarmUps map[string][]warmUp
	Pairs   []pair
	Errors  map[string][]string `json:",omitempty"` // by variant
}

// pair is one run of each variant, with the machine probes taken before and after.
type pair struct {
	Runs          map[string]values // by variant
	Disk          values            `json:",omitempty"` // from probeDiskLimit
	Before, After probes
}

func (p pair) noisy() bool { return p.Before.maxDifference(p.After) > 0.15 }

func (res *result) addError(variant string, err error) {
	fmt.Printf("   %s FAILED: %v\n", variant, err)
	if res.Errors == nil {
		res.Errors = map[string][]string{}
	}
	message, _, _ := strings.Cut(err.Error(), "\n") // without the broker's log
	res.Errors[variant] = append(res.Errors[variant], message)
}

func (res *result) err() error {
	if len(res.Errors) == 0 {
		return nil
	}
	return fmt.Errorf("failed runs: %q", res.Errors)
}

func (res *result) goals() []goal {
	if w := findWorkload(res.Workload); w != nil {
		return w.goals
	}
	return nil
}

// median returns the median of a variant's value, or NaN if it was not measured. res may be nil.
func (res *result) median(variant, name string) float64 {
	if res == nil {
		return math.NaN()
	}
	var xs []float64
	for _, p := range res.Pairs {
		if x, ok := p.Runs[variant][name]; ok {
			xs = append(xs, x)
		}
	}
	return median(xs)
}

// comparisons returns the default comparison, followed by those of the other variants that were run.
func (res *result) comparisons() []comparison {
	ran := func(variant string) bool {
		return slices.ContainsFunc(res.Pairs, func(p pair) bool { return p.Runs[variant] != nil })
	}
	return slices.DeleteFunc(slices.Clone(comparisons), func(c comparison) bool { return c.extra != "" && !ran(c.extra) })
}

// row is one line of the table: one value of one workload.
type row struct {
	jocko, kafka  float64 // medians
	ratio, lo, hi float64
	pairs, noisy  int
	goal          goal
	ofDisk        float64 // Jocko's median ofDiskLimit
}

// names lists the values that have a goal, then the others.
func (res *result) names() []string {
	all := map[string]bool{}
	for _, p := range res.Pairs {
		for _, v := range p.Runs {
			for k := range v {
				all[k] = true
			}
		}
	}
	var names []string
	for _, g := range res.goals() {
		if all[g.value] {
			names = append(names, g.value)
		}
		delete(all, g.value)
	}
	return append(names, slices.Sorted(maps.Keys(all))...)
}

// row compares one value. Goals apply only to the default comparison.
func (res *result) row(c comparison, name string) row {
	if c.extra != "" { // the medians are those of the pairs in which the extra variant ran
		res = &result{Pairs: slices.DeleteFunc(slices.Clone(res.Pairs), func(p pair) bool { return p.Runs[c.extra] == nil })}
	}
	r := row{jocko: res.median(c.jocko, name), kafka: res.median(c.kafka, name), ofDisk: res.median(c.jocko, ofDiskLimit)}
	var ratios []float64
	for _, p := range res.Pairs {
		if a, ok := p.Runs[c.jocko][name]; ok && p.Runs[c.kafka][name] > 0 {
			ratios = append(ratios, a/p.Runs[c.kafka][name])
		}
		if p.noisy() {
			r.noisy++
		}
	}
	r.pairs, r.ratio = cmp.Or(len(ratios), len(res.Pairs)), median(ratios)
	r.lo, r.hi = interval(ratios)
	for _, g := range res.goals() {
		if g.value == name && c.extra == "" {
			r.goal = g
		}
	}
	return r
}

// verdict compares a bound with the confidence interval. The bound is met only if the whole interval satisfies
// it.
func (r row) verdict(bound float64) string {
	switch {
	case bound == 0:
		return ""
	case r.goal.ofDisk > 0 && r.ofDisk >= r.goal.ofDisk:
		return "met"
	case math.IsNaN(r.ratio):
		return "?"
	case r.goal.lowerIsBetter && r.hi <= bound, !r.goal.lowerIsBetter && r.lo >= bound:
		return "met"
	case r.goal.lowerIsBetter && r.lo > bound, !r.goal.lowerIsBetter && r.hi < bound:
		return "missed"
	}
	return "unclear"
}

func (r row) absolute() string {
	if r.goal.abs == 0 || math.IsNaN(r.jocko) {
		return ""
	}
	if r.jocko <= r.goal.abs {
		return fmt.Sprintf("<= %s met", formatNumber(r.goal.abs))
	}
	return fmt.Sprintf("<= %s missed", formatNumber(r.goal.abs))
}

func (r row) bound(b float64) string {
	if b == 0 {
		return ""
	}
	sign := ">="
	if r.goal.lowerIsBetter {
		sign = "<="
	}
	return fmt.Sprintf("%s %sx %s", sign, formatNumber(b), r.verdict(b))
}

// print writes the table as Markdown.
func (h *harness) print(w io.Writer) {
	m := h.machine
	fmt.Fprintf(w, "\n## %s, commit %s\n\n", m.When.Format("2006-01-02 15:04"), m.Commit)
	fmt.Fprintf(w, "%s, %s CPUs, %s memory, %s, %s. Kafka 4.4.0 with a heap of %s.\n",
		m.CPU, m.Cores, m.Memory, m.Kernel, m.Java, h.opt.heap)
	for _, res := range h.results {
		fmt.Fprintf(w, "%s: runs of %g s or %d MiB%s; Kafka's warm-up: %s.\n", res.Workload, res.Seconds, res.Bytes/mib,
			map[bool]string{true: ", short form"}[res.Short], res.describeWarmUp(comparisons[0]))
	}
	fmt.Fprintf(w, "Probes (median): %s.\n\n", medianProbes(h.results))
	fmt.Fprintln(w, "| workload | placement | value | Jocko | Kafka | ratio | 95 % | pairs (noisy) | floor | goal | absolute |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|---|---|")
	for _, res := range h.results {
		for _, c := range res.comparisons() {
			for _, name := range res.names() {
				r := res.row(c, name)
				fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s | %s to %s | %d (%d) | %s | %s | %s |\n",
					strings.TrimSpace(res.Workload+" "+c.extra), res.Placement, name, formatNumber(r.jocko),
					formatNumber(r.kafka), formatNumber(r.ratio), formatNumber(r.lo), formatNumber(r.hi), r.pairs, r.noisy,
					r.bound(r.goal.floor), r.bound(r.goal.goal), r.absolute())
			}
		}
	}
}

func medianProbes(results []*result) probes {
	var all []probes
	for _, res := range results {
		for _, p := range res.Pairs {
			all = append(all, p.Before, p.After)
		}
	}
	medianOf := func(f func(probes) float64) float64 {
		var xs []float64
		for _, p := range all {
			xs = append(xs, f(p))
		}
		return median(xs)
	}
	return probes{
		Memcpy:   medianOf(func(p probes) float64 { return p.Memcpy }),
		CRC:      medianOf(func(p probes) float64 { return p.CRC }),
		Loopback: medianOf(func(p probes) float64 { return p.Loopback }),
		Append:   medianOf(func(p probes) float64 { return p.Append }),
		Fsync:    medianOf(func(p probes) float64 { return p.Fsync }),
	}
}

// appendTo adds the table to the end of a file.
func (h *harness) appendTo(name string) error {
	if len(h.results) == 0 {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	var b strings.Builder
	h.print(&b)
	if _, err := io.WriteString(f, b.String()); err != nil {
		return err
	}
	return f.Close()
}
