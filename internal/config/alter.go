package config

import (
	"slices"
	"strings"
)

// Append returns the list that is in force with the elements of more added, but for those that it
// has. Nothing is an empty element, which the key's check refuses.
func (k *Key) Append(in Lookup, more string) string {
	list := splitList(k.raw(in))
	if strings.TrimSpace(more) == "" && len(list) > 0 {
		list = append(list, "")
	}
	present := setOf(list)
	for _, e := range distinctStrings(splitList(more)) {
		if !present[e] {
			list = append(list, e)
		}
	}
	return strings.Join(list, ",")
}

// Subtract returns the list that is in force without the elements of less.
func (k *Key) Subtract(in Lookup, less string) string {
	gone := setOf(splitList(less))
	list := slices.DeleteFunc(splitList(k.raw(in)), func(e string) bool {
		return gone[e]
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
