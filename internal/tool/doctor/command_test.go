package doctor

import "testing"

// A group ID must not become a flag of the suggested command.
func TestFormatCommand(t *testing.T) {
	for group, want := range map[string]string{
		"billing":      "jocko group reset-offsets billing --execute",
		"a b; c":       "jocko group reset-offsets 'a b; c' --execute",
		"--all-groups": "jocko group reset-offsets --execute -- --all-groups",
	} {
		if got := formatCommand("group reset-offsets", "--execute", group); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
