package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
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

// The README's figures are generated, and each is a value that the benchmarks page shows.
func TestReadmeQuotesOnlyPublishedFigures(t *testing.T) {
	for _, s := range summary {
		if !slices.ContainsFunc(published, func(p publication) bool {
			return p.workload == s.workload && (p.values == nil || slices.Contains(p.values, s.value))
		}) {
			t.Errorf("the README quotes %q of %s, which is not on the benchmarks page", s.value, s.workload)
		}
	}
	before, rest, _ := strings.Cut(readFile(t, repoRoot, readmePage), beginMarker)
	_, after, _ := strings.Cut(rest, endMarker)
	prose := regexp.MustCompile("(?s)```.*?```").ReplaceAllString(before+after, "")
	figure := regexp.MustCompile(`\b\d[\d.,]*\s?([MG]B/s|records/s|s/GB|MiB|ms|s|x|times)\b`)
	for _, found := range figure.FindAllString(prose, -1) {
		t.Errorf("the README quotes %q outside its generated section; add it to summary instead", found)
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
	unbatched := func(rates ...float64) *result {
		res := &result{Workload: "replicated-unbatched"}
		for _, rate := range rates {
			res.Pairs = append(res.Pairs, pair{Runs: map[string]values{jocko: {"records/s": rate}, kafka: {"records/s": 1000}}})
		}
		return res
	}
	produce := &result{
		Workload: "replicated-produce",
		WarmUps:  map[string][]warmUp{kafkaSSL: {{Workload: "replicated-produce", Seconds: 225}}},
		Pairs: []pair{{Runs: map[string]values{
			jocko: {"MB/s": 150, ofDiskLimit: 85, "CPU s/GB": 5}, kafka: {"MB/s": 100, "CPU s/GB": 10}, kafkaSSL: {"MB/s": 50},
		}}},
	}
	for _, res := range []*result{unbatched(9000), produce, unbatched(3000, 3500, 5000)} {
		if err := publish(root, res); err != nil {
			t.Fatal(err)
		}
	}
	page := readFile(t, root, benchmarksPage)
	for _, want := range []string{
		"above\n", "below\n", "(charts/throughput.svg)",
		"| MB/s | 150 | 100 | 1.50 | ≥ 2x or 80% of the disk limit: met |",
		"| CPU s/GB | 5.00 | 10.0 | 0.500 | ≤ 0.35x: **missed** |",
		"| MB/s | 150 | 50.0 | 3.00 |  | 1 | 225 s, **Kafka with SSL replication not converged** |",
		"| records/s | 3,500 | 1,000 | 3.50 (3.00-5.00) | ≥ 4x: unclear | 3 |",
		"| RF 3: catch-up consume | Not measured |",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
	if readme := readFile(t, root, readmePage); !strings.Contains(readme, "| 3,500 records/s | 1,000 records/s |") {
		t.Errorf("the README lacks the latest result:\n%s", readme)
	}
	if svg := readFile(t, root, chartDir, "throughput.svg"); !strings.Contains(svg, ">3,500<") {
		t.Error("the chart lacks the latest result")
	}
}

func TestWarmUpConvergence(t *testing.T) {
	for _, tc := range []struct {
		name      string
		runs      []float64 // of 10 s each; the warm-up must use all of them
		converged bool
	}{
		{"a plateau before the minimum", []float64{30, 30, 30, 49, 90, 95, 99}, true},
		{"steady", []float64{90, 90, 90, 90}, true},
		{"rising by less than 10 % per run", []float64{50, 53, 57, 61, 65, 70, 75, 80}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := 0
				u, err := repeatUntilConverged(40*time.Second, 80*time.Second, func() (float64, error) {
					time.Sleep(10 * time.Second)
					n++
					return tc.runs[min(n, len(tc.runs))-1], nil
				})
				if err != nil || u.Converged != tc.converged || !slices.Equal(u.Runs, tc.runs) || u.Seconds != float64(10*n) {
					t.Errorf("got %+v, %v; want runs %v and converged %t", u, err, tc.runs, tc.converged)
				}
			})
		})
	}
}
