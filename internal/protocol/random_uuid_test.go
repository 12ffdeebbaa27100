package protocol_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestRandomUUID(t *testing.T) {
	r, again := rand.New(rand.NewPCG(1, 2)), rand.New(rand.NewPCG(1, 2))
	seen := make(map[protocol.UUID]bool)
	for range 1000 {
		u := protocol.RandomUUID(r)
		if u[6]>>4 != 4 || u[8]>>6 != 2 {
			t.Errorf("%x is not a version 4 UUID", u)
		}
		if strings.HasPrefix(u.String(), "-") {
			t.Errorf("%s starts with a dash", u)
		}
		if seen[u] {
			t.Errorf("%s came twice", u)
		}
		seen[u] = true
		if other := protocol.RandomUUID(again); other != u {
			t.Fatalf("same seed produced different UUIDs: %s and %s", u, other)
		}
	}
}
