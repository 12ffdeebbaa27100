package config

import (
	"slices"
	"strings"
)

// Append returns the effective list with the elements of values that it does not already contain. Blank values
// append an empty element, which validation then rejects.
func (k *Key) Append(in Lookup, values string) string {
	list := splitList(k.raw(in))
	if strings.TrimSpace(values) == "" && len(list) > 0 {
		list = append(list, "")
	}
	present := setOf(list)
	for _, e := range distinctStrings(splitList(values)) {
		if !present[e] {
			list = append(list, e)
		}
	}
	return strings.Join(list, ",")
}

// Subtract returns the effective list without the elements of values.
func (k *Key) Subtract(in Lookup, values string) string {
	removed := setOf(splitList(values))
	list := slices.DeleteFunc(splitList(k.raw(in)), func(e string) bool {
		return removed[e]
	})
	return strings.Join(list, ",")
}

func setOf(list []string) map[string]bool {
	set := make(map[string]bool, len(list))
	for _, e := range list {
		set[e] = true
	}
	return set
}
