package main

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The generated part of a page lies between these lines.
const (
	beginMarker = "<!-- Generated from " + resultsFile + " by `make benchmarks`. Do not edit. -->\n"
	endMarker   = "<!-- End of generated section. -->\n"
)

const (
	benchmarksPage = "docs/benchmarks.md"
	readmePage     = "README.md"
	noResults      = "No results have been recorded. Run `make benchmarks` to measure them.\n"
)

// renderPages returns the pages, by path relative to root, with their generated sections up to date.
func (set resultSet) renderPages(root string) (map[string]string, error) {
	pages := map[string]string{benchmarksPage: set.renderResults(), readmePage: set.renderSummary()}
	for page, section := range pages {
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			return nil, err
		}
		before, rest, _ := strings.Cut(string(text), beginMarker)
		_, after, found := strings.Cut(rest, endMarker)
		if !found {
			return nil, fmt.Errorf("%s has no generated section", page)
		}
		pages[page] = before + beginMarker + "\n" + section + "\n" + endMarker + after
	}
	return pages, nil
}

// renderResults returns the conditions, charts and table of the benchmarks page.
func (set resultSet) renderResults() string {
	var table strings.Builder
	var results []*result
	for _, p := range published {
		if res := set[p.workload]; res != nil {
			results = append(results, res)
			p.writeRows(&table, res)
		}
	}
	if len(results) == 0 {
		return noResults
	}
	var b strings.Builder
	writeConditions(&b, results)
	for _, c := range charts {
		if len(c.panels(set)) > 0 {
			fmt.Fprintf(&b, "\n![%s](%s/%s)\n", c.description, filepath.Base(chartDir), c.file)
		}
	}
	b.WriteString("\n| Workload | Metric | Jocko | Kafka | Ratio | Goal | Runs | Kafka warm-up |\n|---|---|---|---|---|---|---|---|\n")
	b.WriteString(table.String())
	for _, p := range published {
		if res := set[p.workload]; res == nil {
			fmt.Fprintf(&b, "| %s | Not measured | | | | | | |\n", p.title)
		}
	}
	return b.String()
}

// writeConditions lists the machines, commits, limits and deviations from the published settings.
func writeConditions(b *strings.Builder, results []*result) {
	var machines, commits, notes []string
	var diskRates, diskCPU []float64
	add := func(list *[]string, s string) {
		if !slices.Contains(*list, s) {
			*list = append(*list, s)
		}
	}
	for _, res := range results {
		m := res.Machine
		add(&machines, fmt.Sprintf("%s, %s CPUs, %s of memory, %s, Kafka heap %s", m.CPU, m.Cores, m.Memory, m.Java, res.Heap))
		add(&commits, "`"+m.Commit+"`")
		for _, p := range res.Pairs {
			if p.Disk != nil {
				diskRates, diskCPU = append(diskRates, p.Disk["MB/s"]), append(diskCPU, p.Disk["CPU s/GB"])
			}
		}
		if len(res.Errors) > 0 {
			add(&notes, fmt.Sprintf("- **Some runs of `%s` failed.** The raw results have the errors.\n", res.Workload))
		}
		if res.Note != "" {
			add(&notes, "- "+res.Note+"\n")
		}
		if res.Short || len(res.Config) > 0 {
			add(&notes, fmt.Sprintf("- **`%s` was run with `-short` or `-config`.**\n", res.Workload))
		}
	}
	fmt.Fprintf(b, "- Machine: %s.\n- Jocko commit: %s.\n", strings.Join(machines, "; "), strings.Join(commits, ", "))
	if len(diskRates) > 0 {
		fmt.Fprintf(b, "- Disk limit: %s MB/s for each of three writers (range %s-%s), at %s CPU s/GB.\n",
			formatFigure(median(diskRates)), formatFigure(slices.Min(diskRates)), formatFigure(slices.Max(diskRates)),
			formatFigure(median(diskCPU)))
	}
	fmt.Fprintf(b, "- Loopback limit: %s MB/s on one connection.\n", formatFigure(medianProbes(results).Loopback*gb/mb))
	b.WriteString(strings.Join(notes, ""))
}

func (p publication) writeRows(b *strings.Builder, res *result) {
	names := p.values
	if names == nil {
		names = res.names()
	}
	for _, c := range res.comparisons() {
		title := p.title
		if c.extra != "" {
			title += "; " + brokerVariants[c.extra].title
		}
		for i, name := range names {
			r := res.row(c, name)
			runs, warmUp := itoa(r.pairs), res.describeWarmUp(c)
			if i > 0 {
				title, runs, warmUp = "", "", ""
			}
			fmt.Fprintf(b, "| %s | %s | %s | %s | %s | %s | %s | %s |\n", title, strings.Replace(name, "us/", "µs/", 1),
				formatFigure(r.jocko), formatFigure(r.kafka), r.describeRatio(), r.describeGoal(), runs, warmUp)
		}
	}
}

func (r row) describeRatio() string {
	switch {
	case math.IsNaN(r.ratio):
		return ""
	case r.pairs == 1:
		return formatFigure(r.ratio)
	}
	return fmt.Sprintf("%s (%s-%s)", formatFigure(r.ratio), formatFigure(r.lo), formatFigure(r.hi))
}

// describeGoal returns the row's goals with their verdicts. The floor stands in for a missing goal.
func (r row) describeGoal() string {
	var parts []string
	bound := r.goal.goal
	if bound == 0 {
		bound = r.goal.floor
	}
	if bound != 0 && !math.IsNaN(r.ratio) {
		text := fmt.Sprintf("%s %gx", map[bool]string{false: "≥", true: "≤"}[r.goal.lowerIsBetter], bound)
		if r.goal.ofDisk > 0 {
			text += fmt.Sprintf(" or %g%% of the disk limit", r.goal.ofDisk)
		}
		parts = append(parts, text+": "+r.verdict(bound))
	}
	if r.goal.abs != 0 && !math.IsNaN(r.jocko) {
		parts = append(parts, fmt.Sprintf("≤ %g: %s", r.goal.abs, map[bool]string{false: "missed", true: "met"}[r.jocko <= r.goal.abs]))
	}
	return strings.ReplaceAll(strings.Join(parts, "; "), "missed", "**missed**")
}

// formatFigure is formatNumber with thousands separators.
func formatFigure(x float64) string {
	s := formatNumber(x)
	if x >= 100 {
		for i := len(s) - 3; i > 0; i -= 3 {
			s = s[:i] + "," + s[i:]
		}
	}
	return s
}

// summary lists the figures that the README quotes.
var summary = []struct{ title, workload, value, unit string }{
	{"Startup time", "startup-standalone", "start ms", "ms"},
	{"Memory when idle", "idle-memory", "PSS MiB", "MiB"},
	{"Produce throughput, one broker", "produce-1kib", "MB/s", "MB/s"},
	{"Produce throughput, three replicas, `acks=all`", "replicated-produce", "MB/s", "MB/s"},
	{"Broker CPU for that workload", "replicated-produce", "CPU s/GB", "s/GB"},
	{"32 unbatched producers, three replicas", "replicated-unbatched", "records/s", "records/s"},
	{"Median latency at 1,000 records per second, three replicas", "replicated-low-rate", "p50 ms", "ms"},
	{"Catch-up consume, three replicas", "replicated-consume", "MB/s", "MB/s"},
	{"Memory per broker after the replicated workloads", "replicated-memory", "RSS MiB", "MiB"},
}

// renderSummary returns the README's table.
func (set resultSet) renderSummary() string {
	var b strings.Builder
	var notes []string
	for _, s := range summary {
		j, k := set[s.workload].median(jocko, s.value), set[s.workload].median(kafka, s.value)
		if !math.IsNaN(j + k) {
			fmt.Fprintf(&b, "| %s | %s %s | %s %s |\n", s.title, formatFigure(j), s.unit, formatFigure(k), s.unit)
			if note := set[s.workload].Note; note != "" {
				notes = append(notes, "\n"+note+"\n")
			}
		}
	}
	if b.Len() == 0 {
		return noResults
	}
	return "| | Jocko | Kafka 4.4 |\n|---|---|---|\n" + b.String() + strings.Join(slices.Compact(notes), "")
}
