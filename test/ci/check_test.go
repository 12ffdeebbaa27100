package ci_test

import (
	"slices"
	"strings"
	"testing"
)

// listSteps returns the steps that .ci/check would run, and its output.
func (r *repository) listSteps(command string) (steps, output string) {
	r.t.Helper()
	output = r.run(command + " --list")
	var names []string
	for line := range strings.Lines(output) {
		if words := strings.Fields(line); words[0] == "run" {
			names = append(names, words[1])
		}
	}
	return strings.Join(names, " "), output
}

func TestCheckFindsEveryKindOfChange(t *testing.T) {
	for name, change := range map[string]string{
		"committed":         "echo more >>docs/page.md; git commit -qam change",
		"staged":            "echo more >>docs/page.md; git add .",
		"only in the index": "echo more >>docs/page.md; git add .; git restore --source HEAD docs",
		"unstaged":          "echo more >>docs/page.md",
		"untracked":         "echo new >'docs/new page.md'",
		"deleted":           "rm docs/page.md",
		"renamed":           "git mv docs/page.md page.txt",
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepository(t)
			r.run(change)
			if steps, output := r.listSteps("bash .ci/check"); steps != "test site" || !strings.Contains(output, "because of docs/") {
				t.Errorf("want the steps test and site, with their reason:\n%s", output)
			}
		})
	}
}

func TestCheckComparesWithTheMergeBase(t *testing.T) {
	r := newRepository(t)
	r.run(`echo 'FROM scratch' >deploy/Dockerfile; git commit -qam first; git branch first
		git switch -q main; echo more >>docs/page.md; git commit -qam upstream; git switch -q work`)
	for _, c := range []struct{ command, steps string }{
		{"bash .ci/check", "test deploy"},
		{"bash .ci/check --quick", "test"},
		{"BASE=first bash .ci/check", ""},
		{"git branch -q -u first; bash .ci/check", ""},
		{"BASE=main bash .ci/check", "test deploy"},
	} {
		if steps, output := r.listSteps(c.command); steps != c.steps {
			t.Errorf("%s: want the steps %q:\n%s", c.command, c.steps, output)
		}
	}
	r.expect("BASE=nowhere bash .ci/check 2>/dev/null || echo $?", "2")
}

func TestCheckRunsTheAffectedTests(t *testing.T) {
	r := newRepository(t)
	r.run("echo broken >docs/page.md")
	output := r.run("bash .ci/check --quick || echo status $?")
	if !strings.Contains(output, "FAIL: TestPage") || !strings.Contains(output, "status 1") || strings.Contains(output, "internal/low") {
		t.Errorf("want a failure of the page's test, and no other package:\n%s", output)
	}
}

func TestAffectedPackages(t *testing.T) {
	r := newRepository(t)
	for path, want := range map[string]string{
		"internal/low/low.go":          "./internal/high ./internal/low ./internal/middle ./internal/tester",
		"internal/middle/assets/a.css": "./internal/high ./internal/middle ./internal/tester",
		"internal/low/low_test.go":     "./internal/low",
		"internal/low/testdata/a.txt":  "./internal/low",
		"docs/page.md":                 "./internal/reader",
		"bench/main.go":                "",
		"go.sum":                       "./...",
	} {
		r.expect("echo "+path+" | bash .ci/affected-packages", want)
	}
}

func TestAffectedSteps(t *testing.T) {
	r := newRepository(t)
	r.run(`printf '#!/bin/sh\n' >deploy/new; touch docs/new.py`)
	for path, want := range map[string]string{
		"LICENSE":                             "test",
		"deploy/new":                          "test shellcheck deploy",
		"docs/new.py":                         "test ruff site",
		"kits/node/lib/index.js":              "test kit-types kits",
		"internal/remote/bucket/s3.go":        "test format vet lint s3 integration backup-applications production",
		"internal/remote/bucket/s3_test.go":   "test format vet lint stress",
		"internal/remote/bucket/testdata/a.x": "test",
	} {
		r.expect("echo "+path+" | bash .ci/affected-steps | cut -d ' ' -f 1", want)
	}
}

// A step without a row would never be selected, and neither would a row whose directory has moved.
func TestTableMatchesTheTree(t *testing.T) {
	r := openCheckout(t)
	var steps []string
	for line := range strings.Lines(r.run("bash .ci/affected-steps --table")) {
		steps = append(steps, strings.Fields(line)[0])
	}
	all := strings.Fields(r.run("bash .ci/full --list"))
	slices.Sort(all)
	slices.Sort(steps)
	if steps = slices.Compact(steps); !slices.Equal(steps, all) {
		t.Errorf("the table's steps differ from those of .ci/full:\n%v\n%v", steps, all)
	}
	r.expect(`bash .ci/affected-steps --table | cut -d ' ' -f 2- | grep -v '^[*]' | sort -u | while read -r pattern; do
		git ls-files --cached --others --exclude-standard --error-unmatch -- "$pattern" >/dev/null 2>&1 || echo "unmatched: $pattern"
	done`, "")
}
