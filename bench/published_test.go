package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const repoRoot = ".."

func readFile(t *testing.T, elems ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(elems...))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestPagesMatchResults(t *testing.T) {
	set, err := loadResults(repoRoot)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range slices.Concat(mainRows, crossCheckRows) {
		if res := set[r.workload]; res != nil && !res.spread(jocko, r.value).measured() {
			t.Errorf("the results of %s lack %q", r.workload, r.value)
		}
	}
	pages, err := set.renderPages(repoRoot)
	if err != nil {
		t.Fatal(err)
	}
	for page, want := range pages {
		if readFile(t, repoRoot, page) != want {
			t.Errorf("%s does not match %s; run make benchmarks BENCH=-generate", page, resultsFile)
		}
	}
}

func TestRowsMatchPublishedWorkloads(t *testing.T) {
	shown := map[string]bool{}
	for _, r := range slices.Concat(mainRows, crossCheckRows) {
		shown[r.workload] = true
		if _, ok := published[r.workload]; !ok {
			t.Errorf("row %q needs %s, which is not published", r.title, r.workload)
		}
	}
	for name := range published {
		if findWorkload(name) == nil || !shown[name] {
			t.Errorf("%s is published, but lacks a workload or a row", name)
		}
	}
}

// Each further cluster would add several minutes of Kafka's warm-up to the published set.
func TestReplicatedWorkloadsShareOneCluster(t *testing.T) {
	jobs, err := planJobs(options{only: "replicated,replica-catchup", publish: true, runs: 1})
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range groupJobs(jobs)[1:] {
		t.Errorf("%s needs another cluster than %s", group[0].w.name, jobs[0].w.name)
	}
}

// The README has no figures except those that are generated from the rows of the benchmarks page.
func TestReadmeQuotesOnlyPublishedFigures(t *testing.T) {
	before, rest, _ := strings.Cut(readFile(t, repoRoot, readmePage), beginMarker)
	_, after, _ := strings.Cut(rest, endMarker)
	prose := regexp.MustCompile("(?s)```.*?```").ReplaceAllString(before+after, "")
	figure := regexp.MustCompile(`\b\d[\d.,]*\s?([MG]B/s|records/s|s/GB|MiB|ms|s|x|times)\b`)
	for _, found := range figure.FindAllString(prose, -1) {
		t.Errorf("the README quotes %q outside its generated section; mark its row inReadme instead", found)
	}
}

func TestPublishMergesResults(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		resultsFile: "{}", readmePage: beginMarker + endMarker, benchmarksPage: "above\n" + beginMarker + endMarker + "below\n",
	} {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	// Kafka's only run has the value 1,000.
	measured := func(workload, value string, runs ...float64) *result {
		res := &result{Workload: workload, Runs: map[string][]values{kafka: {{value: 1000}}}}
		for _, x := range runs {
			res.Runs[jocko] = append(res.Runs[jocko], values{value: x})
		}
		return res
	}
	sustained := measured("replicated-sustained", "MB/s", 1050)
	sustained.DiskLimits = []float64{2100}
	sustained.Flags = []string{"-warm=0s"}
	for _, res := range []*result{
		measured("replicated-unbatched", "records/s", 9000),
		sustained,
		measured("replicated-unbatched", "records/s", 3000, 3500, 5000),
		measured("replicated-produce", "CPU s/GB", 900, 1500, 1600),
		measured("replicated-lz4", "CPU s/GB", 400, 500, 1100),
	} {
		if err := publish(root, res); err != nil {
			t.Fatal(err)
		}
	}
	page := readFile(t, root, benchmarksPage)
	for _, want := range []string{
		"above\n", "below\n", "(charts/throughput.svg)",
		"| records/s | 3,500 (3,000-5,000) | 1,000 | 3.50 | ahead | 3 |",
		"- Bulk produce: broker CPU is **behind**, at 1,500 s/GB against Kafka's 1,000 s/GB.",
		"- Bulk produce with lz4: broker CPU is **level**", // the ranges overlap
		"- Sustained produce is **level**",                 // within the margin
		"Jocko reaches 50% of it and Kafka 48%",
		"was run with `-warm=0s`",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
	for _, unwanted := range []string{"Startup", "- 32 unbatched", "latency.svg"} {
		if strings.Contains(page, unwanted) {
			t.Errorf("the page contains %q:\n%s", unwanted, page)
		}
	}
	if readme := readFile(t, root, readmePage); !strings.Contains(readme, "| 3,500 records/s | 1,000 records/s |") {
		t.Errorf("the README lacks the latest result:\n%s", readme)
	}
	if svg := readFile(t, root, chartDir, "throughput.svg"); !strings.Contains(svg, ">3,500<") {
		t.Error("the chart lacks the latest result")
	}
}
