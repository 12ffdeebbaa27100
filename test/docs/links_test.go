package docs_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	docLink    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	docHeading = regexp.MustCompile(`(?m)^#+ +(.+?) *$`)
	notInSlug  = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	docCode    = regexp.MustCompile("(?s)```.*?```|`[^`\n]*`")
)

// TestLinks checks that the files and headings exist to which the pages link.
func TestLinks(t *testing.T) {
	checked := 0
	for _, path := range pages(t) {
		for _, link := range docLink.FindAllStringSubmatch(withoutCode(t, path), -1) {
			if strings.Contains(link[1], "://") || strings.HasPrefix(link[1], "mailto:") {
				continue
			}
			checked++
			if wrong := followLink(t, path, link[1]); wrong != "" {
				t.Errorf("%s links to %s: %s", path, link[1], wrong)
			}
		}
	}
	if checked < 30 {
		t.Errorf("found %d links: the pattern doesn't fit the pages", checked)
	}
}

// followLink returns what is wrong with a link of a page, or "".
func followLink(t *testing.T, page, link string) string {
	file, heading, _ := strings.Cut(link, "#")
	target := page
	if file != "" {
		target = filepath.Join(filepath.Dir(page), filepath.FromSlash(file))
	}
	if _, err := os.Stat(target); err != nil {
		return "there is no such file"
	}
	if heading == "" || filepath.Ext(target) != ".md" {
		return ""
	}
	for _, h := range docHeading.FindAllStringSubmatch(readDoc(t, target), -1) {
		if slug(h[1]) == heading {
			return ""
		}
	}
	return "it has no such heading"
}

// slug is what a heading is called in a link.
func slug(heading string) string {
	return strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// foreign are folders whose pages aren't ours.
var foreign = []string{"testdata", "node_modules", "jocko-data"}

// pages are the Markdown pages of the tree, other modules' included.
func pages(t *testing.T) []string {
	var out []string
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := strings.HasPrefix(d.Name(), ".")
		if d.IsDir() && path != "." && (hidden || slices.Contains(foreign, d.Name())) {
			return filepath.SkipDir
		}
		if filepath.Ext(path) == ".md" {
			out = append(out, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func withoutCode(t *testing.T, path string) string {
	return docCode.ReplaceAllString(readDoc(t, path), "")
}

func readDoc(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
