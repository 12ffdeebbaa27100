package lint_test

import (
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// An importGraph maps each package directory of the main module to its imports. Packages of this module are named by
// their directory, and all others by their import path.
type importGraph map[string][]string

const layersFile = "internal/testing/lint/layers.txt"

// A layer is a row of layersFile.
type layer struct {
	dir  string
	pure bool // it performs no I/O
}

var (
	// clientPackages work with any Kafka cluster, so they know only what the protocol tells them.
	clientPackages = []string{"internal/tool/client", "internal/tool/records"}
	// brokerState holds the packages on which every stateful part of a broker builds.
	brokerState = []string{"internal/storage/commitlog", "internal/cluster/metadata", "internal/server"}
	// storagePackages do not know who is calling.
	storagePackages = []string{"internal/storage/commitlog", "internal/partition/replica", "internal/storage/diskmonitor"}
	// ioPackages omits net, which also parses addresses. TestNothingBypassesEnv covers its dialers and listeners.
	ioPackages = []string{"os", "os/exec", "syscall", "log", "log/slog", "net/http", "internal/base/vfs"}
)

func TestImports(t *testing.T) {
	enterRoot(t)
	for _, problem := range checkImports(packages(t), readLayers(t)) {
		t.Error(problem)
	}
}

func TestCheckImportsFindsViolations(t *testing.T) {
	layers := []layer{
		{dir: "internal/config"},
		{dir: "internal/cluster/balance", pure: true},
		{dir: "internal/cluster/metadata"},
		{dir: "internal/security/quota"},
		{dir: "internal/tool/client"},
		{dir: "internal/broker"},
	}
	for want, added := range map[string]importGraph{
		"":                               {"internal/broker": {"internal/cluster/metadata", "os"}},
		"is listed below it":             {"internal/config": {"internal/security/quota"}},
		"is storage":                     {"internal/partition/replica": {"internal/security/tenant"}},
		"has no row":                     {"internal/mirror": nil},
		"a broker package":               {"internal/broker": {"internal/tool/client"}},
		"imports the broker's state":     {"internal/tool/client": {"internal/security/quota"}, "internal/security/quota": {"internal/cluster/metadata"}},
		"imports I/O":                    {"internal/cluster/balance": {"internal/config"}, "internal/config": {"os"}},
		"imports a package for tests in": {"internal/broker": {"test/tier"}, "test/tier": nil},
	} {
		graph := make(importGraph)
		for _, l := range layers {
			graph[l.dir] = nil
		}
		maps.Copy(graph, added)
		got := strings.Join(checkImports(graph, layers), "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("with %v: got %q, want %q", added, got, want)
		}
	}
}

// readLayers returns the rows of layersFile, lowest layer first.
func readLayers(t *testing.T) []layer {
	t.Helper()
	text, err := os.ReadFile(layersFile)
	if err != nil {
		t.Fatal(err)
	}
	var layers []layer
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			layers = append(layers, layer{dir: words[0], pure: slices.Contains(words, "pure")})
		}
	}
	return layers
}

// checkImports returns the violations of the rules in the Layers section of ARCHITECTURE.md.
func checkImports(graph importGraph, layers []layer) []string {
	problems := checkLayerOrder(graph, layers)
	ban := func(dir, rule string, banned func(string) bool) {
		if chain := graph.findChain(dir, banned); chain != nil {
			problems = append(problems, fmt.Sprintf("%s %s: %s", dir, rule, strings.Join(chain, " -> ")))
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(graph)) {
		if isBrokerPackage(dir) {
			ban(dir, "is a broker package and imports a tool", isTool)
		}
		if slices.Contains(clientPackages, dir) {
			ban(dir, "imports the broker's state", isOneOf(brokerState))
		}
		if slices.Contains(layers, layer{dir: dir, pure: true}) {
			ban(dir, "imports I/O", isOneOf(ioPackages))
		}
		if slices.Contains(storagePackages, dir) && slices.Contains(graph[dir], "internal/security/tenant") {
			problems = append(problems, dir+" is storage and imports internal/security/tenant")
		}
		if !isTestOnly(dir) {
			ban(dir, "imports a package for tests in production code", isTestOnly)
		}
	}
	return problems
}

// checkLayerOrder returns the packages that lack a row or import a later one, and the rows that lack a package.
func checkLayerOrder(graph importGraph, layers []layer) (problems []string) {
	rank := make(map[string]int)
	for i, l := range layers {
		rank[l.dir] = i
		if _, exists := graph[l.dir]; !exists {
			problems = append(problems, fmt.Sprintf("%s lists %s, which does not exist", layersFile, l.dir))
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(graph)) {
		own, listed := rank[dir]
		if !listed {
			if needsRow(dir) {
				problems = append(problems, fmt.Sprintf("%s has no row in %s", dir, layersFile))
			}
			continue
		}
		for _, imported := range graph[dir] {
			if rank[imported] > own {
				problems = append(problems,
					fmt.Sprintf("%s imports %s, which is listed below it in %s", dir, imported, layersFile))
			}
		}
	}
	return problems
}

// findChain returns a shortest chain of imports from dir to a package that matches, or nil if there is none. It does
// not follow the imports of other modules.
func (g importGraph) findChain(dir string, matches func(string) bool) []string {
	seen := make(map[string]bool)
	queue := [][]string{{dir}}
	for len(queue) > 0 {
		chain := queue[0]
		queue = queue[1:]
		for _, imported := range g[chain[len(chain)-1]] {
			longer := append(slices.Clone(chain), imported)
			if matches(imported) {
				return longer
			}
			if !seen[imported] {
				seen[imported] = true
				queue = append(queue, longer)
			}
		}
	}
	return nil
}

func needsRow(dir string) bool {
	return !isTestOnly(dir) && !isGenerator(dir) && !isWithin(dir, "examples")
}

func isGenerator(dir string) bool { return path.Base(dir) == "gen" }

func isTool(dir string) bool { return isWithin(dir, "internal/tool") }

// isBrokerPackage reports whether the package in dir runs inside a node.
func isBrokerPackage(dir string) bool {
	return isWithin(dir, "internal") && !isTool(dir) && !isTestOnly(dir) && !isGenerator(dir)
}

func isOneOf(dirs []string) func(string) bool {
	return func(dir string) bool { return slices.Contains(dirs, dir) }
}
