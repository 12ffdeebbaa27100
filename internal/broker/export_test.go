package broker

import "github.com/travisjeffery/jocko/internal/protocol"

// A Row is an API table entry, exported for tests.
type Row struct {
	Key         protocol.Key
	Permissions []string // the permissions that the handler may check
	Silent      bool     // a denial filters the response instead of failing
}

// Rows returns the API table.
func Rows() []Row {
	var out []Row
	for _, a := range table() {
		r := Row{Key: a.key, Silent: a.auth.silentReason != ""}
		for _, perm := range a.auth.permissions {
			r.Permissions = append(r.Permissions, perm.String())
		}
		out = append(out, r)
	}
	return out
}
