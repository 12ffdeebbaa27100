package health

import (
	"fmt"
	"slices"
	"strings"
)

// Findings groups subjects by what is said of them, so that a thousand partitions with one cause take one line.
type Findings map[string][]string

// Add does nothing for an empty text.
func (f Findings) Add(subject, text string) {
	if text != "" {
		f[text] = append(f[text], subject)
	}
}

// Lines returns a sorted line for each text.
func (f Findings) Lines() (lines []string) {
	for text, subjects := range f {
		lines = append(lines, Abbreviate(subjects, 8)+": "+text)
	}
	slices.Sort(lines)
	return lines
}

// Abbreviate lists up to limit distinct names in order, and counts the rest.
func Abbreviate(names []string, limit int) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) <= limit {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}
