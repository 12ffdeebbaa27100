package lint_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// nonstandardTerms maps words that this project does not use to their replacements.
var nonstandardTerms = map[string]string{
	"anew":          "again, from scratch, rebuilt",
	"mend":          "fix, repair",
	"mended":        "fixed, repaired",
	"mends":         "fixes, repairs",
	"whoever":       "the noun: caller, client, follower",
	"somebody":      "the noun: caller, client, follower",
	"in hand":       "in flight, in progress, current",
	"tells whether": "reports whether",
	"for good":      "permanently",
	"orderly stop":  "clean shutdown",
	"passed over":   "skipped",
}

// exemptPaths may contain the terms, because they list them.
var exemptPaths = []string{"internal/testing/lint/vocabulary_test.go"}

// Code and documentation use the terms that a Kafka engineer would search for.
func TestStandardVocabulary(t *testing.T) {
	enterRoot(t)
	words := regexp.MustCompile(`[A-Z]?[a-z]+`) // also splits camelCase
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		exempt := slices.Contains(exemptPaths, filepath.ToSlash(path))
		switch ext := filepath.Ext(path); {
		case err != nil:
			return err
		case d.IsDir() && (exempt || d.Name() == "node_modules" || path != "." && strings.HasPrefix(d.Name(), ".")):
			return filepath.SkipDir
		case d.IsDir() || exempt || ext != ".go" && ext != ".md":
			return nil
		}
		text, err := os.ReadFile(path)
		for i, line := range strings.Split(string(text), "\n") {
			previous := ""
			for _, word := range words.FindAllString(line, -1) {
				word = strings.ToLower(word)
				for _, term := range []string{word, previous + " " + word} {
					if instead, found := nonstandardTerms[term]; found {
						t.Errorf("%s:%d: %q: use %s", path, i+1, term, instead)
					}
				}
				previous = word
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
