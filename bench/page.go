package main

import (
	"cmp"
	"fmt"
	"maps"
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

// row is one figure of the benchmarks page.
type row struct {
	title, unit     string
	workload, value string
	flags           rowFlags
}

type rowFlags int

const (
	higherIsBetter rowFlags = 1 << iota
	inReadme
)

var mainRows = []row{
	{"Bulk produce", "MB/s", "replicated-produce", "MB/s", higherIsBetter},
	{"Bulk produce: broker CPU", "s/GB", "replicated-produce", "CPU s/GB", inReadme},
	{"Bulk produce with lz4: broker CPU", "s/GB", "replicated-lz4", "CPU s/GB", 0},
	{"Bulk produce with TLS, SASL and ACLs", "MB/s", "secure-produce", "MB/s", higherIsBetter},
	{"Sustained produce", "MB/s", "replicated-sustained", "MB/s", higherIsBetter | inReadme},
	{"32 unbatched producers", "records/s", "replicated-unbatched", "records/s", higherIsBetter | inReadme},
	{"1,000 records/s: broker CPU", "% of a core", "replicated-low-rate", "broker CPU %", 0},
	{"1,000 records/s: p99 latency", "ms", "replicated-low-rate", "p99 ms", inReadme},
	{"80,000 records/s: p99 latency", "ms", "replicated-load", atRate("p99 ms", 80_000), 0},
	{"Reading older records", "MB/s", "replicated-consume", "MB/s", higherIsBetter},
	{"Reading older records: broker CPU", "s/GB", "replicated-consume", "CPU s/GB", 0},
	{"Reading from disk", "MB/s", "replicated-disk-read", "MB/s", higherIsBetter | inReadme},
	{"Reading from disk: broker CPU", "s/GB", "replicated-disk-read", "CPU s/GB", 0},
	{"Follower catch-up", "MB/s", "replica-catchup", "MB/s", higherIsBetter | inReadme},
	{"Follower catch-up: p99 produce latency", "ms", "replica-catchup", "ack p99 ms", 0},
	{"Catch-up of 600 partitions", "MB/s", "replica-catchup-600", "MB/s", higherIsBetter},
	{"Catch-up of 600 partitions: p99 produce latency", "ms", "replica-catchup-600", "ack p99 ms", 0},
	{"2 ms between brokers: bulk produce", "MB/s", "distant-produce", "MB/s", higherIsBetter},
	{"2 ms between brokers: median latency", "ms", "distant-low-rate", "p50 ms", 0},
	{"Broker memory under load", "MiB", "loaded-memory", "peak RSS MiB", inReadme},
	{"Memory of an idle broker", "MiB", "idle-memory", "RSS MiB", 0},
	{"Startup", "ms", "startup-standalone", "start ms", inReadme},
	{"Restart with 10,000 partitions", "s", "restart-partitions-10000", "restart s", 0},
	{"Restart with 100,000 partitions", "s", "restart-partitions-100000", "restart s", 0},
	{"Test fixture, 1 broker: cold JVM", "ms", "fixture-standalone", "cold ms", 0},
	{"Test fixture, 1 broker: warm JVM", "ms", "fixture-standalone", "warm ms", 0},
	{"Test fixture, 1 broker: memory", "MiB", "fixture-standalone", "peak RSS MiB", 0},
	{"Test fixture, 3 brokers: cold JVM", "ms", "fixture-cluster", "cold ms", 0},
	{"Test fixture, 3 brokers: warm JVM", "ms", "fixture-cluster", "warm ms", 0},
	{"Test fixture, 3 brokers: memory", "MiB", "fixture-cluster", "peak RSS MiB", 0},
}

var crossCheckRows = []row{
	{"`kafka-producer-perf-test`", "MB/s", "replicated-perf-tools", "produce MB/s", higherIsBetter},
	{"`kafka-producer-perf-test`: broker CPU", "s/GB", "replicated-perf-tools", "produce CPU s/GB", 0},
	{"`kafka-consumer-perf-test`", "MB/s", "replicated-perf-tools", "consume MB/s", higherIsBetter},
}

// How Jocko compares with Kafka in a row.
const (
	ahead  = "ahead"
	level  = "level"
	behind = "behind"
)

// levelMargin is the factor within which two medians count as level.
const levelMargin = 1.1

// compare returns ahead, level or behind, or "" unless both brokers were measured. Noise never counts in Jocko's
// favor: overlapping ranges cancel a lead, but not a deficit.
func (r row) compare(res *result) string {
	j, k := res.spread(jocko, r.value), res.spread(kafka, r.value)
	lead := k.over(j)
	if r.flags&higherIsBetter != 0 {
		lead = j.over(k)
	}
	switch {
	case !lead.measured():
		return ""
	case lead.median < 1/levelMargin:
		return behind
	case lead.median > levelMargin && lead.low > 1:
		return ahead
	}
	return level
}

// renderResults returns the generated section of the benchmarks page.
func (set resultSet) renderResults() string {
	if len(set) == 0 {
		return noResults
	}
	sections := []string{set.renderTable(mainRows), set.renderConditions()}
	for _, c := range charts {
		if len(c.panels(set)) > 0 {
			sections = append(sections, fmt.Sprintf("![%s](%s/%s)\n", c.description, filepath.Base(chartDir), c.file))
		}
	}
	if table := set.renderTable(crossCheckRows); table != "" {
		sections = append(sections, "### Cross-check with Kafka's tools\n", table)
	}
	sections = append(sections, "### Where Jocko is level or slower\n", set.renderDeficits())
	return strings.Join(sections, "\n")
}

// renderTable returns a table of the rows that were measured, or "" if none was.
func (set resultSet) renderTable(rows []row) string {
	var b strings.Builder
	for _, r := range rows {
		res := set[r.workload]
		j, k := res.spread(jocko, r.value), res.spread(kafka, r.value)
		if j.measured() {
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %s | %s | %d | %s |\n", r.title, r.unit, j, k,
				formatFigure(j.over(k).median), r.compare(res), len(res.Runs[jocko]), res.spread(jockoCaching, r.value))
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "| Workload | Unit | Jocko | Kafka | Ratio | Jocko is | Runs | Jocko with write caching |\n|---|---|---|---|---|---|---|---|\n" + b.String()
}

// renderDeficits lists the rows in which Jocko is not ahead.
func (set resultSet) renderDeficits() string {
	var b strings.Builder
	for _, verdict := range []string{behind, level} {
		for _, r := range slices.Concat(mainRows, crossCheckRows) {
			if res := set[r.workload]; r.compare(res) == verdict {
				fmt.Fprintf(&b, "- %s is **%s**, at %s against Kafka's %s.\n", r.title, verdict, r.quote(res, jocko), r.quote(res, kafka))
			}
		}
	}
	if b.Len() == 0 {
		return "Jocko is ahead in every comparison above.\n"
	}
	return b.String()
}

// quote returns a variant's median with its unit.
func (r row) quote(res *result, variant string) string {
	return formatFigure(res.spread(variant, r.value).median) + " " + r.unit
}

// renderConditions lists the machines, commits, limits and deviations from the published settings.
func (set resultSet) renderConditions() string {
	machines, fileSystems, commits := map[string]bool{}, map[string]bool{}, map[string]bool{}
	var notes strings.Builder
	for _, name := range slices.Sorted(maps.Keys(set)) {
		res := set[name]
		m := res.Machine
		machines[fmt.Sprintf("%s, %s CPUs, %s of memory, %s", m.CPU, m.Cores, m.Memory, m.Java)] = true
		fileSystems[cmp.Or(m.FileSystem, "not recorded")] = true
		commits["`"+m.Commit+"`"] = true
		if limit := spreadOf(res.DiskLimits); limit.measured() {
			fmt.Fprintf(&notes, "- The disk limit is %s MB/s. In sustained produce, Jocko reaches %.0f%% of it and Kafka %.0f%%.\n",
				limit, 100*res.spread(jocko, "MB/s").over(limit).median, 100*res.spread(kafka, "MB/s").over(limit).median)
		}
		if name == "replicated-load" {
			reached := atRate("records/s", 80_000)
			fmt.Fprintf(&notes, "- Offered 80,000 records/s, Jocko acknowledges %s per second and Kafka %s.\n",
				res.spread(jocko, reached), res.spread(kafka, reached))
		}
		if name == "loaded-memory" {
			fmt.Fprintf(&notes, "- Kafka's memory under load is for `-Xmx%s`, with which its bulk produce reaches %s MB/s.\n",
				res.Heap, res.spread(kafka, "MB/s"))
		}
		if res.spread(kafka, jitPercent).median > maxJITPercent {
			fmt.Fprintf(&notes, "- **Kafka was still warming up in `%s`.**\n", name)
		}
		if len(res.Errors) > 0 {
			fmt.Fprintf(&notes, "- **A run of `%s` failed and was repeated.** The raw results have the error.\n", name)
		}
		if len(res.Flags) > 0 {
			fmt.Fprintf(&notes, "- **`%s` was run with `%s`.**\n", name, strings.Join(res.Flags, " "))
		}
	}
	return fmt.Sprintf("- Machine: %s.\n- File system: %s.\n- Jocko commit: %s.\n%s",
		strings.Join(slices.Sorted(maps.Keys(machines)), "; "), strings.Join(slices.Sorted(maps.Keys(fileSystems)), "; "),
		strings.Join(slices.Sorted(maps.Keys(commits)), ", "), &notes)
}

// renderSummary returns the README's table, which is an excerpt of the page's.
func (set resultSet) renderSummary() string {
	var b strings.Builder
	for _, r := range mainRows {
		if res := set[r.workload]; r.flags&inReadme != 0 && r.compare(res) != "" {
			caching := "-"
			if res.spread(jockoCaching, r.value).measured() {
				caching = r.quote(res, jockoCaching)
			}
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", r.title, r.quote(res, jocko), r.quote(res, kafka), caching)
		}
	}
	if b.Len() == 0 {
		return noResults
	}
	return "| | Jocko | Kafka 4.4, which does not flush | Jocko with write caching |\n|---|---|---|---|\n" + b.String()
}
