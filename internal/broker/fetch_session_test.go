package broker

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/security/auth"
)

// Replacing an idle session counts as an eviction. Rejecting or closing a session does not.
func TestSessionsAreCounted(t *testing.T) {
	c := newFetchSessions(1, 1<<20, time.Minute, rand.New(rand.NewPCG(1, 1)))
	check := func(sessions, partitions, evicted int) {
		t.Helper()
		if s, p, e := c.stats(); s != sessions || p != partitions || e != evicted {
			t.Errorf("%d sessions of %d partitions, %d evicted; want %d, %d, %d",
				s, p, e, sessions, partitions, evicted)
		}
	}
	now := time.Unix(0, 0)
	first, second, third := newFetchSession(true), newFetchSession(true), newFetchSession(true)
	first.partitions, second.partitions = 3, 5
	check(0, 0, 0)
	c.add(first, now)
	check(1, 3, 0)
	c.add(second, now.Add(2*time.Minute))
	check(1, 5, 1)
	if c.add(third, now.Add(2*time.Minute)) == nil {
		t.Error("a recently used session was evicted")
	}
	second.partitions = 7
	c.resize(second, true, now.Add(2*time.Minute))
	check(1, 7, 1)
	c.remove(second.id, auth.Principal{})
	check(0, 0, 1)
}
