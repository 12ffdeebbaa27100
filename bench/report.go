package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

// result holds the measurements of one job.
type result struct {
	Workload, Placement string
	Machine             machine
	Heap                string              // Kafka's
	HeapTrials          []heapTrial         `json:",omitempty"`
	WarmUp              float64             // of a new Kafka cluster, in seconds
	Seconds             float64             // length of a time-based run
	Bytes               int64               // size of a size-based run
	Flags               []string            `json:",omitempty"` // those that changed the default settings
	DiskLimits          []float64           `json:",omitempty"` // from probeDiskLimit, before each of Jocko's blocks
	Runs                map[string][]values // by variant, in order
	Errors              map[string][]string `json:",omitempty"` // by variant
}

// String lists the values by name.
func (v values) String() string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(v)) {
		parts = append(parts, fmt.Sprintf("%s=%s", k, formatNumber(v[k])))
	}
	return strings.Join(parts, "  ")
}

// firstLine returns an error's message without the broker's log.
func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

func (res *result) addError(variant string, err error) {
	fmt.Printf("   %s FAILED: %v\n", variant, err)
	if res.Errors == nil {
		res.Errors = map[string][]string{}
	}
	res.Errors[variant] = append(res.Errors[variant], firstLine(err))
}

func (res *result) err() error {
	if len(res.Errors) == 0 {
		return nil
	}
	return fmt.Errorf("%s: failed runs: %q", res.Workload, res.Errors)
}

// completes reports whether the result has all runs of the job.
func (res *result) completes(j job) bool {
	return !slices.ContainsFunc(j.variants, func(variant string) bool { return len(res.Runs[variant]) < j.runs })
}

// spread summarizes a variant's value. res may be nil.
func (res *result) spread(variant, name string) spread {
	if res == nil {
		return spreadOf(nil)
	}
	var xs []float64
	for _, run := range res.Runs[variant] {
		if x, ok := run[name]; ok {
			xs = append(xs, x)
		}
	}
	return spreadOf(xs)
}

// names lists the measured values.
func (res *result) names() []string {
	all := values{}
	for _, runs := range res.Runs {
		for _, run := range runs {
			maps.Copy(all, run)
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// describeGoals returns the goals of a value with their verdicts.
func (res *result) describeGoals(name string) string {
	own := res.spread(jocko, name)
	ratio := own.over(res.spread(kafka, name))
	var parts []string
	for _, g := range findWorkload(res.Workload).goals {
		if g.value != name {
			continue
		}
		for _, bound := range []float64{g.floor, g.goal} {
			if bound != 0 && ratio.measured() {
				parts = append(parts, fmt.Sprintf("%gx %s", bound, g.verdict(ratio, bound)))
			}
		}
		if g.abs != 0 && own.measured() {
			parts = append(parts, fmt.Sprintf("%g %s", g.abs, g.verdict(own, g.abs)))
		}
	}
	return strings.Join(parts, "; ")
}

// verdict is clear only if the whole range is on one side of the bound.
func (g goal) verdict(s spread, bound float64) string {
	switch {
	case g.lowerIsBetter && s.high <= bound, !g.lowerIsBetter && s.low >= bound:
		return "met"
	case g.lowerIsBetter && s.low > bound, !g.lowerIsBetter && s.high < bound:
		return "missed"
	}
	return "unclear"
}

// print writes the table as Markdown.
func (h *harness) print(w io.Writer) {
	m := h.machine
	fmt.Fprintf(w, "\n## %s, commit %s\n\n", m.When.Format("2006-01-02 15:04"), m.Commit)
	fmt.Fprintf(w, "%s, %s CPUs, %s memory, %s, %s, %s. Kafka 4.4.0. Flags: %v.\n",
		m.CPU, m.Cores, m.Memory, m.Kernel, m.FileSystem, m.Java, h.opt.overrides)
	for _, res := range h.results {
		fmt.Fprintf(w, "%s: runs of %g s or %d MiB, Kafka heap %s.\n", res.Workload, res.Seconds, res.Bytes/mib, res.Heap)
		if res.DiskLimits != nil {
			fmt.Fprintf(w, "Disk limit: %s MB/s.\n", spreadOf(res.DiskLimits))
		}
	}
	fmt.Fprintf(w, "\n| workload | placement | value | %s | jocko / kafka | goals |\n", strings.Join(h.opt.variants, " | "))
	fmt.Fprintf(w, "|%s\n", strings.Repeat("---|", 5+len(h.opt.variants)))
	for _, res := range h.results {
		for _, name := range res.names() {
			fmt.Fprintf(w, "| %s | %s | %s |", res.Workload, res.Placement, name)
			for _, variant := range h.opt.variants {
				fmt.Fprintf(w, " %s |", res.spread(variant, name))
			}
			ratio := res.spread(jocko, name).over(res.spread(kafka, name))
			fmt.Fprintf(w, " %s | %s |\n", formatNumber(ratio.median), res.describeGoals(name))
		}
	}
}
