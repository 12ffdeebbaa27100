package main

import (
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// row is one line of the table: one value of one workload.
type row struct {
	workload, placement, value string
	jocko, kafka               float64 // medians
	ratio, lo, hi              float64
	pairs, noisy               int
	goal                       goal
	hasGoal                    bool
}

func (h *harness) rows() []row {
	var rows []row
	for _, res := range h.results {
		for _, name := range res.names() {
			rows = append(rows, res.row(name))
		}
	}
	return rows
}

// names lists the values that have a goal, then the others.
func (res result) names() []string {
	all := map[string]bool{}
	for _, p := range res.pairs {
		for _, v := range []values{p.jocko, p.kafka} {
			for k := range v {
				all[k] = true
			}
		}
	}
	var names []string
	for _, g := range res.w.goals {
		if all[g.value] && !slices.Contains(names, g.value) {
			names = append(names, g.value)
		}
		delete(all, g.value)
	}
	return append(names, slices.Sorted(maps.Keys(all))...)
}

func (res result) row(name string) row {
	r := row{workload: res.w.name, placement: res.placement, value: name}
	var jocko, kafka, ratios []float64
	for _, p := range res.pairs {
		a, okA := p.jocko[name]
		b, okB := p.kafka[name]
		if okA {
			jocko = append(jocko, a)
		}
		if okB {
			kafka = append(kafka, b)
		}
		if okA && okB && b > 0 {
			ratios = append(ratios, a/b)
		}
		if p.noisy() {
			r.noisy++
		}
	}
	r.pairs = len(res.pairs)
	r.jocko, r.kafka, r.ratio = median(jocko), median(kafka), median(ratios)
	r.lo, r.hi = interval(ratios)
	for _, g := range res.w.goals {
		if g.value == name {
			r.goal, r.hasGoal = g, true
		}
	}
	return r
}

// verdict compares a bound with the confidence interval. The bound is reached only if the whole interval satisfies
// it.
func (r row) verdict(bound float64) string {
	switch {
	case bound == 0:
		return ""
	case math.IsNaN(r.ratio):
		return "?"
	case r.goal.lowerIsBetter && r.hi <= bound, !r.goal.lowerIsBetter && r.lo >= bound:
		return "reached"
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
		return fmt.Sprintf("<= %s reached", formatNumber(r.goal.abs))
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
	fmt.Fprintf(w, "\n## %s, commit %s\n\n", m.when.Format("2006-01-02 15:04"), m.commit)
	fmt.Fprintf(w, "%s, %s CPUs, %s memory, %s, %s. Kafka 4.4.0 with a heap of %s, warmed up for %s. %d pairs",
		m.cpu, m.cores, m.memory, m.kernel, m.java, h.opt.heap, h.opt.warm, h.opt.pairs)
	fmt.Fprintf(w, "; runs of %s or %s MiB%s.\n", h.opt.seconds, formatNumber(float64(h.opt.bytes)/mib),
		map[bool]string{true: ", short form"}[h.opt.short])
	fmt.Fprintf(w, "Probes (median): %s.\n\n", h.medianProbes())
	fmt.Fprintln(w, "| workload | placement | value | Jocko | Kafka | ratio | 95 % | pairs (noisy) | floor | goal | absolute |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|---|---|")
	for _, r := range h.rows() {
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s | %s to %s | %d (%d) | %s | %s | %s |\n",
			r.workload, r.placement, r.value, formatNumber(r.jocko), formatNumber(r.kafka), formatNumber(r.ratio),
			formatNumber(r.lo), formatNumber(r.hi), r.pairs, r.noisy, r.bound(r.goal.floor),
			r.bound(r.goal.goal), r.absolute())
	}
}

func (h *harness) medianProbes() probes {
	var all []probes
	for _, res := range h.results {
		for _, p := range res.pairs {
			all = append(all, p.before, p.after)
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
		memcpy:   medianOf(func(p probes) float64 { return p.memcpy }),
		crc:      medianOf(func(p probes) float64 { return p.crc }),
		loopback: medianOf(func(p probes) float64 { return p.loopback }),
		append:   medianOf(func(p probes) float64 { return p.append }),
		fsync:    medianOf(func(p probes) float64 { return p.fsync }),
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
